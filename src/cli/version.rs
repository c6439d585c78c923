//! The version of the program.

/// The crate version. `release/build` and `scripts/install` add the commit.
pub const VERSION: &str = match option_env!("BOLTFS_VERSION") {
    Some(version) => version,
    None => env!("CARGO_PKG_VERSION"),
};
