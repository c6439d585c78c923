//! Most tests of the program, in one binary, so that `tests/common` is compiled and the library is
//! linked only once. Most modules are named after a module of `src`.

#[cfg(feature = "mount")]
mod bolt;
mod cli;
#[path = "../common/mod.rs"]
mod common;
#[cfg(feature = "mount")]
mod datadir;
#[cfg(feature = "mount")]
mod docs;
#[cfg(feature = "mount")]
mod etcd;
#[cfg(feature = "mount")]
mod etcd_ops;
#[cfg(feature = "mount")]
mod fs;
#[cfg(feature = "mount")]
mod k8s;
#[cfg(feature = "mount")]
mod mount;
mod ops;
#[cfg(feature = "mount")]
mod story;
#[cfg(feature = "mount")]
mod value;
