//! The decoded form of an object: its usual text, followed by the fields that this text has in Base64.

use super::out::MAX_OUTPUT;
use super::searched::{Base64Field, Searched, searched};

/// The decoded form of an object.
pub struct DecodedObject {
    /// What `cat --decoded` prints.
    pub text: Vec<u8>,
    unshown: Vec<u8>,
    originals: Vec<u8>,
    is_cut: bool,
}

impl DecodedObject {
    /// Appends the decoded `fields` to the `text` of an object, which ends in a newline.
    pub fn new(text: Vec<u8>, fields: &[Base64Field<'_>]) -> DecodedObject {
        // Each of many small fields can decompress to megabytes.
        let limit = text.len() + MAX_OUTPUT;
        let mut object =
            DecodedObject { text, unshown: Vec::new(), originals: Vec::new(), is_cut: false };
        for field in fields {
            if object.text.len() + object.unshown.len() > limit {
                let limit = MAX_OUTPUT >> 20;
                object.push_line(
                    format!("--- more fields exceed the limit of {limit} MiB").as_bytes(),
                );
                object.is_cut = true;
                break;
            }
            let content = searched(&field.content);
            let parts = Searched::split(&content);
            object.push_line(format!("--- {}, decoded:", field.path.escape_debug()).as_bytes());
            object.push_line(parts.text);
            object.unshown.extend_from_slice(parts.unshown);
            object.originals.extend_from_slice(parts.originals);
            object.is_cut |= parts.is_cut;
        }
        object
    }

    fn push_line(&mut self, line: &[u8]) {
        self.text.extend_from_slice(line);
        if !self.text.ends_with(b"\n") {
            self.text.push(b'\n');
        }
    }

    /// Prepares the object for [`Searched::split`].
    pub fn searched(&self) -> Vec<u8> {
        let DecodedObject { text, unshown, originals, is_cut } = self;
        Searched { unshown, originals, is_cut: *is_cut, ..Searched::plain(text) }.joined()
    }
}
