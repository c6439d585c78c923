//! Most tests of the program, in one binary, so that `tests/common` is compiled and the library is
//! linked only once. Each module is a directory of `tests/`. Most are named after a module of
//! `src`.

#[cfg(feature = "mount")]
#[path = "../bolt/mod.rs"]
mod bolt;
#[path = "../cli/mod.rs"]
mod cli;
#[path = "../common/mod.rs"]
mod common;
#[cfg(feature = "mount")]
#[path = "../docs/mod.rs"]
mod docs;
#[cfg(feature = "mount")]
#[path = "../etcd/mod.rs"]
mod etcd;
#[cfg(feature = "mount")]
#[path = "../fs/mod.rs"]
mod fs;
#[cfg(feature = "mount")]
#[path = "../k8s/mod.rs"]
mod k8s;
#[cfg(feature = "mount")]
#[path = "../mount/mod.rs"]
mod mount;
#[path = "../ops/mod.rs"]
mod ops;
#[cfg(feature = "mount")]
#[path = "../story/mod.rs"]
mod story;
#[cfg(feature = "mount")]
#[path = "../value/mod.rs"]
mod value;
