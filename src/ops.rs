//! Operations on any bbolt file, without a mount. A command parses its arguments, opens the database,
//! calls one of these modules, and prints the result.

pub mod compact;
pub mod diff;
pub mod direct;
pub mod dump;
pub mod export;
pub mod job;
pub mod load;
pub mod notes;
pub mod repair;
pub mod revert;
pub mod salvage;
pub mod sequence_xattr;
pub mod snapshot;
pub mod undo;
pub mod wipe;
