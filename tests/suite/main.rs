//! Most tests of the program, in one binary, so that `tests/common` is compiled and the library is
//! linked only once. Each module is a directory of `tests/`.

#[path = "../common/mod.rs"]
mod common;

#[cfg(feature = "mount")]
#[path = "../bolt/mod.rs"]
mod bolt;
#[path = "../commands/mod.rs"]
mod commands;
#[cfg(feature = "mount")]
#[path = "../etcd/mod.rs"]
mod etcd;
#[cfg(feature = "mount")]
#[path = "../mount/mod.rs"]
mod mount;
#[cfg(feature = "mount")]
#[path = "../story/mod.rs"]
mod story;
#[cfg(feature = "mount")]
#[path = "../tools/mod.rs"]
mod tools;
#[cfg(feature = "mount")]
#[path = "../vfs/mod.rs"]
mod vfs;
