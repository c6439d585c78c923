//! The file system operations, one file for each group of system calls.

pub mod attr;
pub mod by_key;
pub mod create;
pub mod dir;
pub mod file;
pub mod rename;
pub mod xattr;
