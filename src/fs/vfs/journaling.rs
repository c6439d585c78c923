//! Writes edits to the journal before they are acknowledged, and replays them after a crash.

pub mod append;
pub mod journal_file;
pub mod lifecycle;
pub mod partial;
mod rendering;
pub mod replay;
