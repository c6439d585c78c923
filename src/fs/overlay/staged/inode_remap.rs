//! New inode numbers for files whose content was discarded.
//!
//! The kernel caches a file's size and refreshes it only at certain points. If a file reverted to
//! shorter content under its old number, a READ in flight would be padded with zeros to the old
//! size, and an append would leave a gap. So the file gets a new number. Requests for the old one
//! are refused, and the next lookup returns an inode for which the kernel has cached nothing.
//!
//! The tree itself keeps using a node's original number, which locates its element.

use std::collections::HashMap;

use crate::fs::overlay::ino::Ino;

/// The kernel's inode numbers for files, where they differ from the tree's inode numbers.
#[derive(Debug, Clone, Default)]
pub struct InodeRemap {
    /// The latest number of each file that got a new one.
    latest: HashMap<Ino, Ino>,
    /// The file of each new number, including numbers that a later one has replaced.
    files: HashMap<Ino, Ino>,
}

impl InodeRemap {
    /// Assigns `number`, which must never have been used, to the file `ino`.
    pub fn renumber(&mut self, ino: Ino, number: Ino) {
        self.latest.insert(ino, number);
        self.files.insert(number, ino);
    }

    /// Returns the kernel's number for the node `ino`.
    pub fn of(&self, ino: Ino) -> Ino {
        self.latest.get(&ino).copied().unwrap_or(ino)
    }

    /// Returns the node with the kernel's `number`; `None` if it was renumbered since.
    pub fn node(&self, number: Ino) -> Option<Ino> {
        let ino = self.original(number);
        (self.of(ino) == number).then_some(ino)
    }

    /// Returns the node that has, or once had, `number`.
    pub fn original(&self, number: Ino) -> Ino {
        self.files.get(&number).copied().unwrap_or(number)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_latest_number_leads_to_a_file() {
        let mut numbers = InodeRemap::default();
        let file = Ino(5000);
        let other = Ino(6000);
        let [first, second] = [1, 2].map(|serial| Ino::of_staged(serial, file));
        assert_eq!(numbers.node(file), Some(file));
        numbers.renumber(file, first);
        assert_eq!(
            (numbers.node(file), numbers.node(first)),
            (None, Some(file))
        );
        numbers.renumber(file, second);
        assert_eq!(
            (numbers.node(first), numbers.node(second)),
            (None, Some(file))
        );
        assert_eq!(numbers.of(file), second);
        assert_eq!(
            (numbers.of(other), numbers.node(other)),
            (other, Some(other))
        );
    }
}
