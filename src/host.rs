//! The operating system: files, processes, mount points and the terminal. A database is only a file
//! here.

pub(crate) mod failure;
pub mod file;
pub(crate) mod mount;
pub(crate) mod process;
pub(crate) mod sync;
pub(crate) mod terminal;
pub mod text;
