//! The input of a commit: the edits of each bucket, in key order.

use super::error::Result;
use super::page::Element;
use std::borrow::Cow;
use std::collections::HashSet;
use std::fmt;

/// The edits of one bucket, with strictly ascending keys. The commit consumes them lazily, so their
/// values need not be copied in advance.
pub type Edits<'a> = Box<dyn Iterator<Item = Result<(Cow<'a, [u8]>, Edit<'a>)>> + 'a>;

/// An edit of one key of a bucket.
pub enum Edit<'a> {
    /// Deletes the key, or the bucket with all its content. Does nothing if neither exists.
    Delete,
    /// Sets the key's value.
    Put(Cow<'a, [u8]>),
    /// Creates, moves or edits a bucket at this key.
    Bucket(BucketEdit<'a>),
}

/// The origin of a bucket's content, before its edits are applied.
pub enum Source<'a> {
    /// The bucket that is at this key already.
    Existing,
    /// An empty bucket, which replaces whatever is at this key.
    New,
    /// A bucket from elsewhere in the same snapshot. Its pages are reused, not copied.
    Moved(Element<'a>),
}

/// A bucket and the edits of its content.
pub struct BucketEdit<'a> {
    /// The initial content.
    pub source: Source<'a>,
    /// The new sequence number. `None` keeps the current one, which is 0 for a new bucket.
    pub sequence: Option<u64>,
    /// The edits of the content.
    pub edits: Edits<'a>,
}

/// All edits of one commit.
pub struct Changes<'a> {
    /// The edits of the root bucket.
    pub edits: Edits<'a>,
    /// The [offsets](Element::offset) of the bucket elements that [`Source::Moved`] refers to.
    /// Removing them from their old location does not free their pages.
    pub moved: HashSet<u64>,
}

impl fmt::Debug for Edit<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Edit::Delete => f.write_str("Delete"),
            Edit::Put(value) => write!(f, "Put({} bytes)", value.len()),
            Edit::Bucket(edit) => f.debug_tuple("Bucket").field(edit).finish(),
        }
    }
}

impl fmt::Debug for Source<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Source::Existing => f.write_str("Existing"),
            Source::New => f.write_str("New"),
            Source::Moved(element) => write!(f, "Moved(from offset {})", element.offset),
        }
    }
}

impl fmt::Debug for BucketEdit<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BucketEdit")
            .field("source", &self.source)
            .field("sequence", &self.sequence)
            .finish_non_exhaustive()
    }
}

impl fmt::Debug for Changes<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Changes").field("moved", &self.moved).finish_non_exhaustive()
    }
}
