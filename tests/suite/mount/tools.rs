//! Runs common shell tools in a real mount, and verifies the resulting database with bbolt. Each
//! test runs as the caller (root in CI) and, in the full tier, again as an ordinary user.

mod harness;
mod terminal;

/// Defines two tests for each function: one as the caller, and one as an ordinary user.
macro_rules! as_everybody {
    ($($(#[$doc:meta])* fn $name:ident($user:ident) $body:block)*) => {
        $($(#[$doc])* fn $name($user: $crate::mount::tools::harness::User) $body)*

        mod as_the_caller {
            $(#[test] fn $name() { super::$name($crate::mount::tools::harness::User::Caller) })*
        }

        mod as_an_ordinary_user {
            $(
                #[test]
                #[ignore = "slow: scripts/test --all"]
                fn $name() { super::$name($crate::mount::tools::harness::User::Ordinary) }
            )*
        }
    };
}

mod concurrency;
mod copies;
mod editors;
mod in_place;
mod many_keys;
mod mistakes;
mod moves;
mod names;
mod read_only;
mod rsync;
mod stray_files;
