//! Operations on whole databases and data directories. A command parses its arguments, calls one
//! of these, and prints the result.

pub mod compact;
pub mod diff;
pub mod direct;
pub mod dump;
pub mod export;
pub mod job;
pub mod load;
pub mod repair;
pub mod salvage;
pub mod snapshot;
pub mod wipe;
