//! The staged content of a file.
//!
//! Written bytes are in the journal before the write returns. Sequentially written content is
//! therefore not held in memory as well: it is a list of pieces (extents) of the journal. A short
//! head may be held in memory before the pieces, since many programs write a header line first. All
//! other content is held in memory.

use std::borrow::Cow;
use std::sync::Arc;

use crate::fs::journal::{ContentReader, Piece, ReadError};

/// The minimum average length of a piece, in bytes. Content with shorter pieces is held in memory,
/// because the list of pieces would save little.
const MIN_AVERAGE_PIECE: usize = 128;

/// The maximum length of the head, which is held in memory before the pieces, in bytes.
const MAX_HEAD: usize = 64 << 10;

/// The content of a file, as it is shown. Shorter than 2 GiB.
#[derive(Debug, Clone)]
pub struct Content(Bytes);

#[derive(Debug, Clone)]
enum Bytes {
    InMemory(Vec<u8>),
    /// Boxed, so that content in memory takes no more than its vector.
    InJournal(Box<Pieces>),
}

/// Content that lies in a journal, except for its start.
#[derive(Debug, Clone)]
struct Pieces {
    reader: Arc<ContentReader>,
    /// The first bytes, held in memory.
    head: Vec<u8>,
    /// The rest; at least one piece.
    pieces: Vec<Piece>,
}

impl Pieces {
    /// Length of all of the content in bytes.
    fn len(&self) -> usize {
        self.pieces.last().map_or(self.head.len(), |last| last.end() as usize)
    }

    /// Returns the offset of the first piece in the content. [`MAX_HEAD`] fits a `u32`.
    fn start(&self) -> u32 {
        self.head.len() as u32
    }
}

impl Default for Content {
    fn default() -> Self {
        Content(Bytes::InMemory(Vec::new()))
    }
}

impl From<Vec<u8>> for Content {
    fn from(bytes: Vec<u8>) -> Self {
        Content(Bytes::InMemory(bytes))
    }
}

impl Content {
    /// Length in bytes.
    pub fn len(&self) -> usize {
        match &self.0 {
            Bytes::InMemory(bytes) => bytes.len(),
            Bytes::InJournal(pieces) => pieces.len(),
        }
    }

    /// Returns true if the content is empty.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns all bytes, reading them from the journal if necessary.
    ///
    /// # Errors
    /// The bytes cannot be read back from the journal, or there is no memory for them.
    pub fn bytes(&self) -> Result<Cow<'_, [u8]>, ReadError> {
        match &self.0 {
            Bytes::InMemory(bytes) => Ok(Cow::Borrowed(bytes)),
            Bytes::InJournal(..) => Ok(Cow::Owned(self.copy_all(self.len())?)),
        }
    }

    /// Checks whether the content starts with `bytes`. Reads the journal one piece at a time.
    ///
    /// # Errors
    /// As [`bytes`](Self::bytes).
    pub fn starts_with(&self, bytes: &[u8]) -> Result<bool, ReadError> {
        let content = match &self.0 {
            Bytes::InMemory(held) => return Ok(held.starts_with(bytes)),
            Bytes::InJournal(content) => content,
        };
        if bytes.len() > content.len() {
            return Ok(false);
        }
        let (first, mut rest) = bytes.split_at(bytes.len().min(content.head.len()));
        if !content.head.starts_with(first) {
            return Ok(false);
        }
        let mut piece_start = content.start();
        let mut piece_bytes = Vec::new();
        for piece in &content.pieces {
            if rest.is_empty() {
                break;
            }
            piece_bytes.clear();
            content.reader.read(*piece, piece_start, &mut piece_bytes)?;
            piece_start = piece.end();
            let (first, after) = rest.split_at(rest.len().min(piece_bytes.len()));
            if !piece_bytes.starts_with(first) {
                return Ok(false);
            }
            rest = after;
        }
        Ok(true)
    }

    /// Checks whether the content equals `bytes`.
    ///
    /// # Errors
    /// As [`bytes`](Self::bytes).
    pub fn equals(&self, bytes: &[u8]) -> Result<bool, ReadError> {
        Ok(self.len() == bytes.len() && self.starts_with(bytes)?)
    }

    /// Returns true if the last attempt to read the content failed. Reads nothing.
    pub fn is_known_lost(&self) -> bool {
        match &self.0 {
            Bytes::InMemory(_) => false,
            Bytes::InJournal(content) => content.reader.has_lost(&content.pieces),
        }
    }

    /// Returns all bytes, if they are in memory.
    pub fn in_memory(&self) -> Option<&[u8]> {
        match &self.0 {
            Bytes::InMemory(bytes) => Some(bytes),
            Bytes::InJournal(..) => None,
        }
    }

    /// Returns the part to read from the journal for `size` bytes at `offset`; `None` if the
    /// content is in memory.
    pub fn part(&self, offset: u64, size: usize) -> Option<ContentSlice> {
        let end = offset.saturating_add(size as u64);
        let content = match &self.0 {
            Bytes::InMemory(_) => return None,
            Bytes::InJournal(content) => content,
        };
        let pieces = &content.pieces;
        let first = pieces.partition_point(|piece| u64::from(piece.end()) <= offset);
        let previous_piece = first.checked_sub(1).and_then(|index| pieces.get(index));
        let mut piece_start = previous_piece.map_or(content.start(), Piece::end);
        // The wanted part may begin in the head.
        let is_in_head = offset < u64::from(content.start());
        let start = if is_in_head { 0 } else { piece_start };
        let head = if is_in_head { content.head.clone() } else { Vec::new() };
        let mut needed_pieces = Vec::new();
        for piece in pieces.iter().skip(first) {
            if u64::from(piece_start) >= end {
                break;
            }
            needed_pieces.push(*piece);
            piece_start = piece.end();
        }
        Some(ContentSlice {
            reader: Arc::clone(&content.reader),
            head,
            pieces: needed_pieces,
            start,
        })
    }

    /// Copies all bytes to a buffer with at least this `capacity`.
    fn copy_all(&self, capacity: usize) -> Result<Vec<u8>, ReadError> {
        self.copy_prefix(self.len(), capacity)
    }

    /// Copies the first `len` bytes to a buffer with at least this `capacity`.
    fn copy_prefix(&self, len: usize, capacity: usize) -> Result<Vec<u8>, ReadError> {
        let mut bytes = Vec::new();
        match &self.0 {
            Bytes::InMemory(held) => {
                let held = held.get(..len).unwrap_or(held);
                bytes.try_reserve_exact(capacity.max(held.len()))?;
                bytes.extend_from_slice(held);
            }
            Bytes::InJournal(content) => {
                // A piece is read as a whole.
                let pieces = &content.pieces;
                let last_index = pieces.partition_point(|piece| (piece.end() as usize) < len);
                let pieces = pieces.get(..=last_index).unwrap_or(pieces);
                let end = pieces.last().map_or(0, |last| last.end() as usize);
                bytes.try_reserve_exact(capacity.max(end))?;
                bytes.extend_from_slice(&content.head);
                let mut piece_start = content.start();
                for piece in pieces {
                    content.reader.read(*piece, piece_start, &mut bytes)?;
                    piece_start = piece.end();
                }
                bytes.truncate(len);
                let needed_capacity = len.max(capacity);
                shrink_if_oversized(&mut bytes, needed_capacity);
            }
        }
        Ok(bytes)
    }

    /// Returns an in-memory copy of the first `len` bytes.
    ///
    /// # Errors
    /// As [`bytes`](Self::bytes).
    pub fn prefix(&self, len: usize) -> Result<Content, ReadError> {
        self.copy_prefix(len, 0).map(Content::from)
    }

    /// Returns true if the content can remain a list of pieces when `data` is written at `start`
    /// and appended to the journal of `reader`.
    pub fn can_append(&self, start: u64, data: &[u8], reader: &Arc<ContentReader>) -> bool {
        let len = self.len();
        let (can_extend, old_piece_count) = match &self.0 {
            Bytes::InMemory(head) => (head.len() <= MAX_HEAD, 0),
            Bytes::InJournal(content) => {
                (Arc::ptr_eq(&content.reader, reader), content.pieces.len())
            }
        };
        let piece_count = old_piece_count.saturating_add(Piece::count(data.len()));
        let new_len = len.saturating_add(data.len());
        let is_append = start == len as u64 && !data.is_empty();
        let are_pieces_long = piece_count.saturating_mul(MIN_AVERAGE_PIECE) <= new_len;
        can_extend && is_append && are_pieces_long
    }

    /// Reserves the memory that [`append`](Self::append) needs for `len` bytes.
    ///
    /// # Errors
    /// [`ReadError::NoMemory`].
    pub fn reserve_pieces(&mut self, len: usize) -> Result<(), ReadError> {
        if let Bytes::InJournal(content) = &mut self.0 {
            content.pieces.try_reserve(Piece::count(len))?;
        }
        Ok(())
    }

    /// Appends `data`, which is at offset `at` in the journal of `reader`.
    /// [`can_append`](Self::can_append) must have returned true for it.
    pub fn append(&mut self, reader: &Arc<ContentReader>, at: u64, data: &[u8]) {
        let start = self.len() as u32;
        let new = Piece::split(data, at, start);
        match &mut self.0 {
            Bytes::InJournal(content) => content.pieces.extend(new),
            Bytes::InMemory(head) => {
                self.0 = Bytes::InJournal(Box::new(Pieces {
                    reader: Arc::clone(reader),
                    head: std::mem::take(head),
                    pieces: new.collect(),
                }));
            }
        }
    }

    /// Loads the bytes into memory, with capacity for `len`.
    ///
    /// # Errors
    /// As [`bytes`](Self::bytes). On error the content is unchanged.
    pub fn load(&mut self, len: usize) -> Result<(), ReadError> {
        match &mut self.0 {
            Bytes::InMemory(bytes) => bytes.try_reserve(len.saturating_sub(bytes.len()))?,
            Bytes::InJournal(..) => self.0 = Bytes::InMemory(self.copy_all(len)?),
        }
        Ok(())
    }

    /// Returns an in-memory copy with capacity for `len` bytes.
    ///
    /// # Errors
    /// As [`bytes`](Self::bytes).
    pub fn copy_into_memory(&self, len: usize) -> Result<Content, ReadError> {
        self.copy_all(len).map(Content::from)
    }

    /// Returns the bytes for modification, if they [are in memory](Self::load).
    pub fn in_memory_mut(&mut self) -> Option<&mut Vec<u8>> {
        match &mut self.0 {
            Bytes::InMemory(bytes) => Some(bytes),
            Bytes::InJournal(..) => None,
        }
    }
}

/// Frees the spare memory of `bytes` if its capacity is far above `needed_capacity`.
pub(crate) fn shrink_if_oversized(bytes: &mut Vec<u8>, needed_capacity: usize) {
    const MAX_OVERSIZE_FACTOR: usize = 4;
    if bytes.capacity() / MAX_OVERSIZE_FACTOR > needed_capacity {
        bytes.shrink_to(needed_capacity);
    }
}

/// The pieces of a [`Content`] that cover one read request.
pub struct ContentSlice {
    reader: Arc<ContentReader>,
    /// The head of the content if the part begins in it, otherwise empty.
    head: Vec<u8>,
    pieces: Vec<Piece>,
    start: u32,
}

impl ContentSlice {
    /// Returns the offset of the part in the content.
    pub fn start(&self) -> u64 {
        self.start.into()
    }

    /// Appends the bytes of the part to `out`.
    ///
    /// # Errors
    /// As [`Content::bytes`].
    pub fn read(&self, out: &mut Vec<u8>) -> Result<(), ReadError> {
        out.extend_from_slice(&self.head);
        let mut piece_start = self.start + self.head.len() as u32;
        for piece in &self.pieces {
            self.reader.read(*piece, piece_start, out)?;
            piece_start = piece.end();
        }
        Ok(())
    }
}
