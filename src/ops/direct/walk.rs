//! Visits all paths or all values below a bucket, without an allocation for each key.
//!
//! Names are never shortened. Entries are read in batches, and passed on once the batch is known to
//! be valid. A bucket is read with [`Vfs::scan`](crate::fs::vfs::Vfs::scan) as far as that works, and
//! from there with [`Vfs::readdir`](crate::fs::vfs::Vfs::readdir), which reports damage.

mod keys;
mod name;
mod paths;
mod values;

pub use keys::{FoundKey, KeyWalk, Unreadable};
pub use paths::{Listed, for_each_path};
pub use values::{ValueFilter, for_each_value};
