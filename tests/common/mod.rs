//! Helpers that the test binaries share: the real bbolt as an oracle, a model of a database as
//! nested maps, temporary directories and seeded random numbers.

// Each test binary compiles this module for itself and uses its own part of it.
#![allow(dead_code, unused_imports)]

pub mod build;
pub mod case;
pub mod cgroup;
pub mod commands;
pub mod commits;
pub mod disk;
pub mod environment;
pub mod etcd;
pub mod fixture;
pub mod fs;
pub mod journal;
pub mod masks;
pub mod mount;
pub mod oracle;
pub mod process;
pub mod read;
pub mod rng;
pub mod round_trip;
mod splitmix;
pub mod staged;
pub mod steps;
pub mod temp;
pub mod tier;
pub mod tree;

pub use etcd::Etcd;
pub use fixture::Fixture;
pub use fs::Fs;
pub use mount::Mount;
pub use oracle::{Bulk, Options, Oracle};
pub use rng::Rng;
pub use temp::TempDir;
pub use tree::{Edit, Node, Tree};
