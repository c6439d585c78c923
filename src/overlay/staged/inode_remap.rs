//! New inode numbers for files whose content was discarded.
//!
//! The kernel remembers how long a file is, and takes the length from us only at certain moments.
//! If a file fell back to shorter content under its old number, a READ that is under way just then
//! would be filled up with zeros to the old length, and an append would leave a gap. So the file
//! gets a new number. Requests with the old one are refused from that moment on, and whoever looks
//! the name up meets a file that the kernel knows nothing of.
//!
//! The tree itself goes on with the first number of a node, which says where its element is.

use crate::overlay::ino::Ino;
use std::collections::HashMap;

/// The numbers that the kernel has for files, where they are not those of the tree.
#[derive(Debug, Clone, Default)]
pub struct InodeRemap {
    /// The latest number of each file that got a new one.
    latest: HashMap<Ino, Ino>,
    /// The file of each new number, including numbers that a later one has replaced.
    files: HashMap<Ino, Ino>,
}

impl InodeRemap {
    /// Gives the file `ino` the number `number`, which nothing ever had.
    pub fn renumber(&mut self, ino: Ino, number: Ino) {
        self.latest.insert(ino, number);
        self.files.insert(number, ino);
    }

    /// The number that the kernel has for the node `ino`.
    pub fn of(&self, ino: Ino) -> Ino {
        self.latest.get(&ino).copied().unwrap_or(ino)
    }

    /// The node for which the kernel got `number`; `None` if it has another number now.
    pub fn node(&self, number: Ino) -> Option<Ino> {
        let ino = self.first(number);
        (self.of(ino) == number).then_some(ino)
    }

    /// The node that has, or once had, this number.
    pub fn first(&self, number: Ino) -> Ino {
        self.files.get(&number).copied().unwrap_or(number)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_latest_number_leads_to_a_file() {
        let mut numbers = InodeRemap::default();
        let (file, other) = (Ino(5000), Ino(6000));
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
