//! The operating system: files, processes, mount points and the terminal, with the error type and the
//! text helpers of all messages. A database is only a file here.

pub mod command_line;
pub mod failure;
pub mod file;
pub mod invocation;
pub mod mount;
pub mod parallel;
pub mod pipeline;
pub mod process;
pub mod sync;
pub mod terminal;
pub mod text;
