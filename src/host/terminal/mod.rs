//! Output for the user: standard output, log messages and progress.

pub mod logging;
pub mod message;
pub mod progress;
pub mod stdout;
