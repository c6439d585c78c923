//! Output for the user: standard output, log messages, progress and questions.

pub mod backlog;
pub mod input;
pub mod logging;
pub mod message;
pub mod printer;
pub mod progress;
pub mod prompt;
pub mod stdout;
