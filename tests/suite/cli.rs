//! Tests of the command line: arguments, help, messages, and the rules that every command follows.

mod advice;
#[cfg(feature = "mount")]
mod aliases;
mod check_json;
#[cfg(feature = "mount")]
mod consent;
#[cfg(feature = "mount")]
mod containers;
#[cfg(feature = "mount")]
mod defaults;
#[cfg(feature = "mount")]
mod doubts;
mod exact;
mod false_alarms;
mod fast_paths;
#[cfg(feature = "mount")]
mod grep;
mod grep_generated;
mod harness;
#[cfg(feature = "mount")]
pub mod help;
mod hints;
#[cfg(feature = "mount")]
mod in_use;
#[cfg(feature = "mount")]
mod installed;
#[cfg(feature = "mount")]
mod keys_without_slash;
#[cfg(feature = "mount")]
mod messages;
#[cfg(feature = "mount")]
mod missing_database;
mod names;
mod opening_options;
#[cfg(feature = "mount")]
mod owners;
mod paths;
mod pipes;
mod printer;
#[cfg(feature = "mount")]
mod progress;
mod ranges;
#[path = "../released/program.rs"]
mod released;
mod retries;
mod script_mistakes;
#[cfg(feature = "mount")]
mod scripts;
mod selection;
#[cfg(feature = "mount")]
mod suggestions;
#[cfg(feature = "mount")]
mod system_calls;
mod times;
mod without_fuse;
