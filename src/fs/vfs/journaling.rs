//! Writes edits to the journal before they are acknowledged, and replays them after a crash.
//!
//! Readers never wait for a sync, a backup, a commit or a discard. Edits wait for backups, commits
//! and discards. The only sync that an edit waits for is the first one of a new
//! journal. <!-- T92 -->
//!
//! If you write a file from start to end, as `cp` does, its content is kept in the journal instead
//! of in memory. It occupies that disk space even after a commit. All other pending content is in
//! memory, including up to 64 KiB at the start of a file, and files written in pieces of less than
//! 128 bytes on average. <!-- T23 -->

pub mod append;
pub mod journal_file;
pub mod lifecycle;
pub mod partial;
mod rendering;
pub mod replay;
