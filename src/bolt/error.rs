//! The details of an [`Error`]. Errors about corruption name the affected page or meta page.

use std::{fmt, io};

/// A result with this library's [`Error`].
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// An error while opening, reading or changing a database. Use [`kind`](Self::kind) to tell the
/// cases apart; the variants hold the details.
#[derive(Debug)]
pub enum Error {
    /// An I/O operation failed.
    Io {
        /// The operation, as a verb phrase: "write page 12".
        doing: String,
        /// The underlying error.
        source: io::Error,
    },
    /// The file cannot be opened as a bbolt database.
    Open(OpenError),
    /// A page or one of its elements is corrupted. The rest of the database may be intact.
    Page {
        /// The first page of the damaged run.
        pgid: u64,
        /// The kind of corruption.
        damage: Damage,
    },
    /// An edit exceeds a limit of the format or conflicts with the existing content, or a bucket
    /// that must exist is missing.
    Edit {
        /// The key, or the name of the bucket.
        key: Vec<u8>,
        /// The reason for the refusal.
        why: EditError,
    },
    /// The caller cannot read back a value that one of its edits was to store. The database itself
    /// is intact.
    LostEdit {
        /// A description of the lost value, for messages.
        what: String,
        /// The underlying error.
        source: io::Error,
    },
    /// The database would exceed a limit of the format.
    Limit(Limit),
    /// The edits of a transaction contradict each other or their base snapshot. This is a bug in
    /// the caller.
    Contradiction(String),
    /// An error of the caller ([`Error::other`]), or the outcome of a failed commit
    /// ([`Error::as_commit_error`]).
    Other(Box<dyn std::error::Error + Send + Sync>),
}

/// The category of an [`Error`], from [`Error::kind`]. Later releases may add kinds.
///
/// Import it as `boltfs::bolt::error::ErrorKind`. It is not in `boltfs::bolt` itself, where a glob
/// import would make it collide with [`std::io::ErrorKind`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum ErrorKind {
    /// Another program holds the file lock, or another `Db` in this program does.
    Locked,
    /// The file does not exist, or a directory in its path does not.
    NoSuchFile,
    /// The bucket does not exist, or this transaction has deleted it.
    NoSuchBucket,
    /// A file or a bucket cannot be created, because its name is in use.
    AlreadyExists,
    /// The file is empty, holds only zeros, or is not a bbolt database.
    NotADatabase,
    /// The database has another format version or another byte order.
    Unsupported,
    /// A page or the meta pages are corrupted, or the file was already truncated when it was opened.
    Corrupted,
    /// A program that ignores the lock has truncated the open file, or has committed to it. Open
    /// the database again.
    Changed,
    /// The commit was refused, because it would destroy the earlier state to which `boltfs repair`
    /// can roll back. See
    /// [`Db::allow_commit_after_lost_write`](super::Db::allow_commit_after_lost_write).
    NeedsRollback,
    /// The transaction is durable, but a later step failed. Open the database again, and do not
    /// repeat the transaction.
    AfterCommit,
    /// The transaction may or may not be durable. Open the database again, and read it before you
    /// repeat the transaction.
    OutcomeUnknown,
    /// No transaction can begin, because a commit of this `Db` has ended with
    /// [`AfterCommit`](Self::AfterCommit) or [`OutcomeUnknown`](Self::OutcomeUnknown).
    NeedsReopen,
    /// No write transaction can begin, because the database was opened read-only.
    ReadOnly,
    /// The format does not allow the edit: for example, the key is empty or is a bucket.
    InvalidEdit,
    /// The database would exceed a [`Limit`] of the format.
    LimitExceeded,
    /// Any other I/O error, such as a full disk or a page that the disk cannot read.
    Io,
    /// An error of the caller: one from [`Error::other`], or edits that contradict each other.
    Other,
}

/// The payload of an [`io::Error`] that this library creates for a case without a variant in
/// [`Error`]. The `io::ErrorKind` cannot identify such a case: for example, `mmap(2)` can fail with
/// `WouldBlock` although nobody holds the lock.
pub(super) struct KindMarker {
    kind: ErrorKind,
    message: String,
}

impl KindMarker {
    pub(super) fn new(kind: ErrorKind, message: impl Into<String>) -> KindMarker {
        KindMarker { kind, message: message.into() }
    }

    /// Returns the kind with which `source` is marked, if any.
    pub(super) fn kind_of(source: &io::Error) -> Option<ErrorKind> {
        let marker: &KindMarker = source.get_ref()?.downcast_ref()?;
        Some(marker.kind)
    }
}

impl fmt::Display for KindMarker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.message, f)
    }
}

// A `main` that returns the error prints this form, so it shows only the message.
impl fmt::Debug for KindMarker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.message, f)
    }
}

impl std::error::Error for KindMarker {}

/// The reason why an edit of a key or bucket is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EditError {
    /// The key or bucket name is empty.
    EmptyKey,
    /// The key is longer than 32,768 bytes.
    KeyTooLong {
        /// The key's length in bytes.
        len: usize,
        /// The maximum length that bbolt accepts.
        most: usize,
    },
    /// The value is longer than bbolt can read back together with its key.
    ValueTooLong {
        /// The value's length in bytes.
        len: usize,
    },
    /// The root bucket holds only buckets.
    KeyInRoot,
    /// The key is a bucket, but the operation needs a plain key.
    IsBucket,
    /// There is no bucket with this name.
    NoBucket,
    /// There is a key or a bucket with this name already.
    Exists,
}

/// A limit of the format that a whole database can reach.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Limit {
    /// Transaction IDs are exhausted.
    Transactions,
    /// The file would have more than 2^64 bytes.
    FileSize,
    /// One page would be longer than bbolt can read.
    PageSize {
        /// The page's length in bytes, including overflow pages.
        len: usize,
    },
}

/// The reason why a file cannot be opened as a bbolt database.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OpenError {
    /// The file is empty.
    Empty,
    /// The meta pages are all zeros: creation of the database was interrupted.
    NeverInitialised,
    /// Both meta pages are zeroed, but data follows them.
    MetasLost {
        /// Offset of the first non-zero byte.
        data: u64,
    },
    /// No meta page has bbolt's magic number.
    NotBolt,
    /// Written on a big-endian machine (s390x, ppc64): every number has the other byte order.
    BigEndian,
    /// The format version is not 2.
    Version(u32),
    /// Both meta pages have the magic number, but neither has a valid checksum.
    Checksum,
    /// The page size is not a power of two from 512 B to 16 MiB.
    PageSize(u32),
    /// The two meta pages specify different page sizes.
    PageSizeConflict(u32, u32),
    /// The file ends before the high-water mark of the meta.
    Truncated {
        /// Bytes in use according to the meta page.
        need: u64,
        /// Length of the file in bytes.
        have: u64,
        /// True if the state of the other meta page lies entirely inside the file.
        other_fits: bool,
    },
    /// The high-water mark in the meta page is implausible.
    HighWaterMark(u64),
    /// The root bucket's page is outside the pages in use.
    Root {
        /// The root page according to the meta page.
        root: u64,
        /// The first page never allocated.
        hwm: u64,
    },
    /// The requested meta page is invalid.
    NoSuchMeta(u8),
}

/// A kind of corruption of a page or of one of its elements.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Damage {
    /// The page number is below 2 or not below the high-water mark.
    OutOfRange {
        /// The first page never allocated.
        hwm: u64,
    },
    /// The file ends before the page does.
    PastEndOfFile,
    /// All zero: a write that never reached the disk.
    Zeroed,
    /// The header carries another page's number.
    WrongId {
        /// The number found.
        found: u64,
    },
    /// The header's flags do not match the expected page type.
    WrongKind {
        /// The flags found.
        found: u16,
        /// The expected page type: "a leaf or branch page".
        want: &'static str,
    },
    /// The overflow pages extend past the high-water mark.
    OverflowPastEnd {
        /// The overflow count found.
        overflow: u32,
    },
    /// The header array of `count` elements does not fit the run.
    CountPastEnd {
        /// The count found.
        count: usize,
    },
    /// The page holds more elements than its header's count.
    CountTooLow {
        /// The count found.
        count: usize,
    },
    /// A branch page without a child.
    NoChild,
    /// The key or value of an element is outside its run.
    ElementOutside {
        /// The element's index on the page.
        index: usize,
    },
    /// An element with an empty key.
    EmptyKey {
        /// The element's index on the page.
        index: usize,
    },
    /// A key that is not greater than the one before it.
    Unsorted {
        /// The index of the offending element.
        index: usize,
    },
    /// A key outside the page's key range, where a lookup would miss it.
    Displaced,
    /// Part of a B+tree whose shape bbolt never produces, and which cannot be edited here.
    Misshapen,
    /// A page that is its own ancestor.
    Cycle,
    /// A page that is part of two buckets, or of one twice.
    Shared,
    /// More levels of branch pages than any database has.
    TooDeep,
    /// A bucket's value is too short for its header or its inline page.
    BucketValue {
        /// The length found.
        len: usize,
    },
    /// A bucket that contains itself.
    BucketCycle,
    /// The page is no longer readable, because another program truncated the file.
    Gone,
    /// Reading the page from disk failed.
    Unreadable,
}

impl fmt::Display for Damage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Damage::OutOfRange { hwm } => {
                write!(f, "is outside the pages in use (2 to {})", hwm.saturating_sub(1))
            }
            Damage::PastEndOfFile => write!(f, "lies past the end of the file"),
            Damage::Zeroed => write!(f, "is all zeros (a write that never reached the disk)"),
            Damage::WrongId { found } => write!(f, "carries the number of page {found}"),
            Damage::WrongKind { found, want } => {
                write!(f, "has flags {found:#x} where {want} must be")
            }
            Damage::OverflowPastEnd { overflow } => {
                write!(f, "claims {overflow} overflow pages, more than the database has")
            }
            Damage::CountPastEnd { count } => {
                write!(f, "claims {count} elements, more than it has room for")
            }
            Damage::CountTooLow { count: 0 } => write!(f, "says it is empty but holds data"),
            Damage::CountTooLow { count } => {
                let s = if count == 1 { "" } else { "s" };
                write!(f, "says it has {count} element{s} but holds more")
            }
            Damage::NoChild => write!(f, "is a branch page without a child"),
            Damage::ElementOutside { index } => {
                write!(f, "has element {index} reaching outside the page")
            }
            Damage::EmptyKey { index } => write!(f, "has an empty key (element {index})"),
            Damage::Unsorted { index } => {
                write!(f, "has its keys out of order (element {index})")
            }
            Damage::Displaced => write!(f, "holds a key that belongs to another page"),
            Damage::Misshapen => {
                write!(f, "is part of a tree of a shape that bbolt does not build")
            }
            Damage::Cycle => write!(f, "is its own ancestor"),
            Damage::Shared => write!(f, "is used in two places"),
            Damage::TooDeep => write!(f, "lies below more branch levels than a database can have"),
            Damage::BucketValue { len } => {
                write!(f, "holds a bucket whose value is damaged ({len} bytes)")
            }
            Damage::BucketCycle => write!(f, "is the root of a bucket that contains itself"),
            Damage::Gone => {
                write!(f, "cannot be read any more: the file was truncated by another program")
            }
            Damage::Unreadable => write!(f, "cannot be read from the disk (input/output error)"),
        }
    }
}

impl fmt::Display for OpenError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            OpenError::Empty => write!(f, "the file is empty (0 bytes)"),
            OpenError::NeverInitialised => write!(
                f,
                "the file holds zeros only: its creation as a database was never finished"
            ),
            OpenError::MetasLost { data } => write!(
                f,
                "starts with {data} zero bytes: its meta pages are lost, or it is no bbolt database"
            ),
            OpenError::NotBolt => write!(f, "not a bbolt database"),
            OpenError::BigEndian => {
                write!(f, "a bbolt database written on a big-endian machine (such as s390x)")
            }
            OpenError::Version(v) => {
                write!(f, "version mismatch: the file has format version {v}, bbolt's is 2")
            }
            OpenError::Checksum => write!(f, "checksum error: both meta pages are damaged"),
            OpenError::PageSize(n) => write!(
                f,
                "invalid page size {n} in the meta page (must be a power of two, 512 to 16777216)"
            ),
            OpenError::PageSizeConflict(a, b) => {
                write!(f, "the two meta pages name different page sizes ({a} and {b})")
            }
            OpenError::Truncated { need, have, .. } => write!(
                f,
                "truncated: the meta page says {need} bytes are in use, the file has {have}"
            ),
            OpenError::HighWaterMark(n) => {
                write!(f, "the meta page's high-water mark {n} cannot be right")
            }
            OpenError::Root { root, hwm } => {
                write!(f, "the meta page names page {root} as the root, and pages end at {hwm}")
            }
            OpenError::NoSuchMeta(slot) => write!(f, "meta page {slot} is not valid"),
        }
    }
}

impl fmt::Display for EditError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            EditError::EmptyKey => write!(f, "a key has at least one byte"),
            EditError::KeyTooLong { len, most } => {
                write!(f, "a key of {len} bytes is too long; bbolt takes {most}")
            }
            EditError::ValueTooLong { len } => write!(
                f,
                "a value of {len} bytes is too long; with its key it must stay below 2 GiB"
            ),
            EditError::KeyInRoot => write!(f, "the root bucket holds only buckets"),
            EditError::IsBucket => write!(f, "is a bucket"),
            EditError::NoBucket => write!(f, "there is no such bucket"),
            EditError::Exists => write!(f, "exists already"),
        }
    }
}

impl fmt::Display for Limit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Limit::Transactions => write!(f, "transaction numbers are exhausted"),
            Limit::FileSize => write!(f, "the file would have more than 2^64 bytes"),
            Limit::PageSize { len } => {
                write!(f, "a page would have {len} bytes; bbolt reads none longer than 2 GiB")
            }
        }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Error::Io { doing, source } => write!(f, "cannot {doing}: {source}"),
            Error::Open(e) => e.fmt(f),
            Error::Page { pgid, damage } => write!(f, "page {pgid} {damage}"),
            Error::Edit { key, why } => {
                // The start of a long key is enough to find it.
                let (start, rest) = key.split_at(key.len().min(60));
                let more = if rest.is_empty() { "" } else { "…" };
                write!(f, "\"{}{more}\": {why}", start.escape_ascii())
            }
            Error::LostEdit { what, source } => {
                write!(f, "cannot read {what} back from the journal: {source}")
            }
            Error::Limit(limit) => limit.fmt(f),
            Error::Contradiction(what) => write!(f, "the edits contradict each other: {what}"),
            Error::Other(e) => e.fmt(f),
        }
    }
}

// The message includes that of the cause, so the chain of sources continues below the cause.
impl std::error::Error for Error {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        match self {
            Error::Io { source, .. } | Error::LostEdit { source, .. } => source.source(),
            Error::Other(e) => e.source(),
            _ => None,
        }
    }
}

impl From<OpenError> for Error {
    fn from(e: OpenError) -> Self {
        Error::Open(e)
    }
}

impl Error {
    /// Creates an I/O error. `doing` names the operation as a verb phrase.
    pub fn io(doing: impl Into<String>, source: io::Error) -> Self {
        Error::Io { doing: doing.into(), source }
    }

    /// Wraps a caller's error, to abort a transaction.
    pub fn other(e: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> Self {
        Error::Other(e.into())
    }

    /// Creates the error for a refused edit of `key`.
    #[doc(hidden)]
    pub fn edit(key: &[u8], why: EditError) -> Self {
        Error::Edit { key: key.to_vec(), why }
    }

    /// Creates the error for a file that was truncated or became unreadable while in use.
    #[doc(hidden)]
    pub fn lost() -> Self {
        Error::lost_as(ErrorKind::Io)
    }

    /// Like [`lost`](Self::lost), for a caller that knows the cause.
    pub(super) fn lost_as(kind: ErrorKind) -> Self {
        let why = "it was cut short by another program, or its disk fails";
        Error::io("rely on what the file holds", io::Error::other(KindMarker::new(kind, why)))
    }

    /// Creates the error for corruption on page `pgid`.
    #[doc(hidden)]
    pub fn page(pgid: u64, damage: Damage) -> Self {
        Error::Page { pgid, damage }
    }
}
