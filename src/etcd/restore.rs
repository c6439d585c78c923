//! Builds a data directory that etcd starts from, out of a snapshot, a copy of the database, or
//! another data directory.

mod installed;
mod later_writes;
mod members;
mod recovered;
mod replaced;
mod request;
mod source;
mod steps;
mod write;

pub use installed::{Installed, Purpose};
pub use members::MemberOptions;
pub use request::{Bump, Restore};
