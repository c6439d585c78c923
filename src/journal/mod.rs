//! The edits on disk until they are committed: `DB.boltfs-journal`, beside the database.
//!
//! Every operation is appended before it returns to its caller. So the process can die at any
//! moment and lose no edit that was acknowledged. `fsync` makes the journal durable. The mount
//! reads written content back from here ([`ContentReader`]). The journal holds operations and not
//! their results, since the result of an edit is only known when all edits are turned into a change
//! set.
//!
//! ```text
//! header   0 magic (16 bytes) | 16 u8 flags | 17 u8 objects | 18 u48 bump | 24 u64 txid
//!          32 u64 checksum of the meta | 40 u32 crc32 of the 40 bytes before it | 44 u32 0
//! record   0 u32 length of the payload | 4 u32 crc32 of the payload | 8 payload
//! payload  operation; or: u8 10 | length of the operation | operation | payload
//! operation  u8 code, then numbers (LEB128) and places (number of a directory, length, key)
//! ```
//!
//! What a user does at once is one record, so that a journal ends before it or after it: the
//! content that a write starts from and the cut that makes room for it, or the two renames of a
//! replaced file. With the first operation on a value goes a mark of it ([`Op::Stored`]).
//!
//! A record of its own gives a directory a number before the first operation in it. The root is
//! number 0. The directory keeps its number when it is moved, and records need no long paths.
//!
//! All fixed numbers are little-endian. The header names the committed state that the operations
//! start from. A record that is cut short or does not match its checksum ends the journal. It was
//! being written when the machine stopped, unless more follows it ([`Reader::is_damaged`]).

mod content_reader;
mod movable;
mod name;
mod reader;
mod record;
mod search;
mod writer;

pub use content_reader::{ContentReader, Piece, ReadError};
pub use movable::Mover;
pub use name::{SUFFIX, database_of, path_of};
pub use reader::{Reader, without_header};
pub use record::{DirKey, MARKED, MAX_BUMP, Op, Origin, ROOT, is_begun, mark};
pub use search::Search;
pub use writer::{ExpectedJournal, Journal, Need, Syncing};

#[cfg(test)]
mod tests;
