//! The machine: mounting and unmounting, `/proc`, processes, locks, signals, the terminal, new
//! files, the log. Knows databases only as files.

pub mod failure;
pub mod file;
pub mod mount;
pub mod process;
pub mod terminal;
