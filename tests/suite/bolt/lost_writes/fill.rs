//! The bytes that a bad block has in place of its content.

use std::fs;

use super::Database;
use crate::common::Rng;

pub const SECTOR: usize = 512;

#[derive(Debug, Clone, Copy)]
pub enum Fill {
    Zeros,
    /// 0xFF, as on erased flash memory.
    Erased,
    Random,
    /// The text of another file.
    Text,
    /// The bytes at this offset of the file, as after a misdirected write.
    CopyOf(usize),
}

impl Fill {
    /// Returns each kind of fill. The copy is one of the page at the offset `other_page`.
    pub fn all(other_page: usize) -> [Fill; 5] {
        [Fill::Zeros, Fill::Erased, Fill::Random, Fill::Text, Fill::CopyOf(other_page)]
    }
}

impl Database {
    /// Replaces `len` bytes from `offset` on.
    pub(super) fn overwrite(&self, offset: usize, len: usize, fill: Fill) {
        let mut bytes = self.bytes();
        let block = match fill {
            Fill::Zeros => vec![0; len],
            Fill::Erased => vec![0xff; len],
            Fill::Random => Rng::new(offset as u64).bytes(len),
            Fill::Text => b"started\n".iter().copied().cycle().take(len).collect(),
            Fill::CopyOf(source) => bytes[source..][..len].to_vec(),
        };
        bytes[offset..][..len].copy_from_slice(&block);
        fs::write(self.directory.join("db"), bytes).unwrap();
    }
}
