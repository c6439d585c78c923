//! A pending change: its line in `.boltfs/pending`, and its form for `boltfs status` and `diff`.

use std::borrow::Cow;
use std::fmt;
use std::io::{self, Read};
use std::ops::ControlFlow;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use crate::fs::overlay::form::{Form, Objects};
use crate::fs::overlay::ino::Ino;
use crate::fs::overlay::naming;
use crate::fs::overlay::options::ViewOptions;
use crate::host::text::visible::line;
use crate::value::warning::{Class, Warning};

/// The kind of change to a key or bucket.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ChangeKind {
    /// The key or bucket is new.
    Added,
    /// A key's value or a bucket's sequence number changes.
    Changed,
    /// The key is deleted, or the bucket with all its content.
    Deleted,
    /// A bucket is moved here with all its content.
    Moved,
}

impl ChangeKind {
    /// Returns the word used in `.boltfs/pending`.
    pub fn name(self) -> &'static str {
        match self {
            ChangeKind::Added => "added",
            ChangeKind::Changed => "changed",
            ChangeKind::Deleted => "deleted",
            ChangeKind::Moved => "moved",
        }
    }

    /// Returns the kind with this [`name`](Self::name).
    fn of_name(name: &str) -> Option<ChangeKind> {
        [ChangeKind::Added, ChangeKind::Changed, ChangeKind::Deleted, ChangeKind::Moved]
            .into_iter()
            .find(|kind| kind.name() == name)
    }
}

/// One change.
#[derive(Debug, Clone)]
pub struct Pending<'a> {
    /// The kind of change.
    pub kind: ChangeKind,
    /// Keys from the root down.
    pub path: Cow<'a, [Vec<u8>]>,
    /// True for a bucket, false for a key.
    pub bucket: bool,
    /// Length of the value in the database, in bytes.
    pub old_len: Option<u64>,
    /// Length of the value to be stored, in bytes.
    pub new_len: Option<u64>,
    /// Warnings on an unsafe edit, and on content that is not stored as written.
    pub warnings: Vec<Warning>,
    /// The old path of a moved bucket.
    pub from: Option<Vec<Vec<u8>>>,
    /// The sequence number that a bucket has in the database and the one to be stored, where they
    /// differ.
    pub sequence: Option<SequenceChange>,
    /// The sequences that the commit raises because of this change.
    pub raises: SequenceRaises,
    /// The view options, for formatting names.
    pub view: &'a ViewOptions,
}

/// The sequences that a commit stores in addition to one change.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SequenceRaises {
    /// The sequence of the parent bucket, if the new key is an ID that it had not reached.
    pub of_parent: Option<u64>,
    /// The sequence of a new bucket, if the user has stated none.
    pub of_new_bucket: Option<u64>,
}

impl Pending<'_> {
    /// Returns the path in the mount; a bucket's ends in `/`.
    pub fn shown_path(&self) -> String {
        let slash = if self.bucket { "/" } else { "" };
        format!("{}{slash}", naming::shown_path(&self.path, self.view))
    }

    /// Like [`shown_path`](Self::shown_path), but no name is shortened.
    pub fn whole_path(&self) -> String {
        let slash = if self.bucket { "/" } else { "" };
        format!("{}{slash}", naming::whole_path(&self.path, self.view))
    }

    /// Returns the old path of a moved bucket, formatted like [`shown_path`](Self::shown_path).
    fn shown_from(&self) -> Option<String> {
        let from = self.from.as_ref()?;
        Some(format!("{}/", naming::shown_path(from, self.view)))
    }

    /// Returns the warnings, the old path of a moved bucket, and any new sequence number.
    pub fn details(&self) -> Vec<String> {
        let mut details = self.remarks();
        if let Some(from) = self.shown_from() {
            details.push(format!("from {from}"));
        }
        if let Some(SequenceChange { old, new }) = self.sequence {
            details.push(format!("sequence {new} (was {old})"));
        }
        details
    }

    /// Returns the raised sequences, and the short form of each warning.
    fn remarks(&self) -> Vec<String> {
        let SequenceRaises { of_parent, of_new_bucket } = self.raises;
        let mut remarks = Vec::new();
        remarks.extend(of_parent.map(|id| format!("raises the sequence to {id}")));
        remarks.extend(of_new_bucket.map(|id| format!("gets the sequence {id}")));
        remarks.extend(self.warnings.iter().map(|warning| warning.short().into_owned()));
        remarks
    }

    /// Returns the gravest class among the warnings, if there are any.
    pub fn class(&self) -> Option<Class> {
        // The gravest class sorts first.
        self.warnings.iter().map(Warning::class).min()
    }
}

impl fmt::Display for Pending<'_> {
    /// Writes one line of five tab-separated columns: the kind, the path (a bucket's ends in `/`),
    /// the old and the new length (`-` for none), and the comma-separated details.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}\t{}", self.kind.name(), self.shown_path())?;
        for len in [self.old_len, self.new_len] {
            match len {
                Some(len) => write!(f, "\t{len}")?,
                None => write!(f, "\t-")?,
            }
        }
        write!(f, "\t{}", self.details().join(", "))
    }
}

/// A change with its old and new value.
pub struct Change<'a> {
    /// The description of the change.
    pub pending: Pending<'a>,
    /// The value that is stored now, if there is one.
    pub old: Option<&'a [u8]>,
    /// The value to be stored.
    pub new: Option<&'a [u8]>,
    /// The inode number that a deleted bucket has in the old tree.
    pub deleted_bucket: Option<Ino>,
    /// The old and the new sequence of a bucket. Only [`ChangeFilter::ForDiff`] reads them.
    pub sequences: [Option<u64>; 2],
    /// The objects and their format, if the values belong to a key tree.
    pub objects: Option<Objects>,
}

impl<'a> Change<'a> {
    /// Returns the old and the new value: rendered in a key tree, otherwise as stored.
    pub fn values(&self) -> [Option<Cow<'_, [u8]>>; 2] {
        let form = self.objects.map_or(Form::Raw, Form::Objects);
        [self.old, self.new].map(|value| value.map(|value| form.shown(value)))
    }

    /// Creates a change without values.
    pub fn of(pending: Pending<'a>) -> Change<'a> {
        Change {
            pending,
            old: None,
            new: None,
            deleted_bucket: None,
            sequences: [None, None],
            objects: None,
        }
    }
}

/// The changes to report.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ChangeFilter {
    /// All changes.
    All,
    /// All changes, in the order of `ls -R`: the entries of a bucket precede the content of its buckets.
    ForDiff,
    /// Omit deletions that need no warning. Each would cost a lookup in the base.
    WithoutDeletions,
}

/// A callback that takes one change and returns whether to continue.
pub type ChangeVisitor<'f> = dyn FnMut(Change<'_>) -> ControlFlow<()> + 'f;

// The old and the new value of a change, as they are sent to the command that shows them.

/// The longest value that is sent, in bytes. A longer one is sent as its length and hash.
const LARGEST_SENT: usize = 4 << 20;

/// The number of hex digits in a SHA-256.
const SHA256_HEX_LEN: usize = 64;

/// The old or the new value of a change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ChangeValue<'a> {
    /// The whole value.
    Whole(Cow<'a, [u8]>),
    /// A value that is too long to be shown.
    Long {
        /// The value's length in bytes.
        len: u64,
        /// The value's SHA-256, in hex.
        sha256: String,
    },
}

/// The announcement of a [`ChangeValue`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
#[allow(missing_docs)] // The fields are those of `ChangeValue`.
pub enum ValueHeader {
    /// This many bytes follow.
    Whole { sent: usize },
    /// Nothing follows.
    Long { len: u64, sha256: String },
}

impl<'a> ChangeValue<'a> {
    /// Wraps `value`, or hashes it if it is too long to send.
    pub fn of(value: &'a [u8]) -> ChangeValue<'a> {
        if value.len() <= LARGEST_SENT {
            return ChangeValue::Whole(Cow::Borrowed(value));
        }
        ChangeValue::Long { len: value.len() as u64, sha256: sha256(value) }
    }

    /// Returns the header that is sent before the value.
    pub fn header(&self) -> ValueHeader {
        match self {
            ChangeValue::Whole(bytes) => ValueHeader::Whole { sent: bytes.len() },
            ChangeValue::Long { len, sha256 } => {
                ValueHeader::Long { len: *len, sha256: sha256.clone() }
            }
        }
    }

    /// Reads the value that follows `header` in `reader`. Neither is trusted.
    ///
    /// # Errors
    /// A read error, or `InvalidData` for a malformed header.
    pub fn read(header: ValueHeader, reader: &mut impl Read) -> io::Result<ChangeValue<'static>> {
        match header {
            ValueHeader::Whole { sent } if sent <= LARGEST_SENT => {
                let mut bytes = Vec::new();
                if reader.take(sent as u64).read_to_end(&mut bytes)? < sent {
                    return Err(io::ErrorKind::UnexpectedEof.into());
                }
                Ok(ChangeValue::Whole(Cow::Owned(bytes)))
            }
            ValueHeader::Long { len, sha256 } if is_sha256(&sha256) => {
                Ok(ChangeValue::Long { len, sha256 })
            }
            _ => Err(io::ErrorKind::InvalidData.into()),
        }
    }

    /// Returns the length in bytes.
    pub fn length(&self) -> u64 {
        match self {
            ChangeValue::Whole(bytes) => bytes.len() as u64,
            ChangeValue::Long { len, .. } => *len,
        }
    }

    /// Returns the SHA-256 in hex.
    pub fn sha256(&self) -> String {
        match self {
            ChangeValue::Whole(bytes) => sha256(bytes),
            ChangeValue::Long { sha256, .. } => sha256.clone(),
        }
    }
}

fn is_sha256(text: &str) -> bool {
    text.len() == SHA256_HEX_LEN && text.bytes().all(|b| b.is_ascii_hexdigit())
}

fn sha256(bytes: &[u8]) -> String {
    format!("{:x}", Sha256::digest(bytes))
}

// One pending change, as a mount daemon sends it to `boltfs status` and `boltfs diff`.

/// A change of the sequence number of a bucket.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SequenceChange {
    /// The number in the database.
    pub old: u64,
    /// The number to be stored.
    pub new: u64,
}

/// A change, as commands show it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShownChange {
    /// The kind of change.
    pub kind: ChangeKind,
    /// The path in the mount; a bucket's path ends in `/`.
    pub path: String,
    /// A bucket, not a key.
    pub bucket: bool,
    /// The previous path of a moved bucket.
    pub from: Option<String>,
    /// Length of the value in the database, in bytes.
    pub old_len: Option<u64>,
    /// Length of the value to be stored, in bytes.
    pub new_len: Option<u64>,
    /// Old and new sequence number of a bucket, where they differ.
    pub sequence: Option<SequenceChange>,
    /// Warnings about the content.
    pub warnings: Vec<String>,
}

impl From<&Pending<'_>> for ShownChange {
    /// Converts a change of this process. Its strings are escaped as [`from_json`] escapes them.
    fn from(pending: &Pending<'_>) -> ShownChange {
        let escape = |text: String| line(&text).into_owned();
        ShownChange {
            kind: pending.kind,
            path: escape(pending.shown_path()),
            bucket: pending.bucket,
            from: pending.shown_from().map(escape),
            old_len: pending.old_len,
            new_len: pending.new_len,
            sequence: pending.sequence,
            warnings: pending.remarks().into_iter().map(escape).collect(),
        }
    }
}

/// Serializes a change.
pub fn to_json(pending: &Pending) -> Value {
    json!({
        "kind": pending.kind.name(),
        "path": pending.shown_path(),
        "bucket": pending.bucket,
        "from": pending.shown_from(),
        "old_len": pending.old_len,
        "new_len": pending.new_len,
        "sequence": pending.sequence.map(|change| [change.old, change.new]),
        "remarks": pending.remarks(),
    })
}

/// Parses a change. It may come from another user's process, so its strings are escaped for the
/// terminal. Returns `None` if `value` is not a change.
pub fn from_json(value: &Value) -> Option<ShownChange> {
    let text = |value: &Value| value.as_str().map(|text| line(text).into_owned());
    let sequence = match &value["sequence"] {
        Value::Array(pair) => {
            Some(SequenceChange { old: pair.first()?.as_u64()?, new: pair.get(1)?.as_u64()? })
        }
        _ => None,
    };
    Some(ShownChange {
        kind: ChangeKind::of_name(value["kind"].as_str()?)?,
        path: text(&value["path"])?,
        bucket: value["bucket"].as_bool()?,
        from: text(&value["from"]),
        old_len: value["old_len"].as_u64(),
        new_len: value["new_len"].as_u64(),
        sequence,
        warnings: value["remarks"].as_array()?.iter().filter_map(text).collect(),
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::fs::overlay::{ChangeKind, ViewOptions};
    use crate::value::warning::Warning;

    fn sent(side: &ChangeValue<'_>) -> Vec<u8> {
        match side {
            ChangeValue::Whole(bytes) => bytes.to_vec(),
            ChangeValue::Long { .. } => Vec::new(),
        }
    }

    #[test]
    fn a_value_arrives_whole_or_as_its_hash() {
        let long = vec![7; LARGEST_SENT + 1];
        for value in [&b""[..], b"abc", &long[1..], &long] {
            let side = ChangeValue::of(value);
            let read = ChangeValue::read(side.header(), &mut &sent(&side)[..]).unwrap();
            assert_eq!(read.length(), value.len() as u64);
            assert_eq!(read.sha256(), sha256(value));
            assert_eq!(read, side);
        }
        assert_eq!(
            ChangeValue::of(b"abc").sha256(),
            "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"
        );
    }

    #[test]
    fn a_malformed_header_is_rejected() {
        for header in [
            json!({ "sent": LARGEST_SENT + 1 }),
            json!({ "sent": 4 }),
            json!({ "sent": -1 }),
            json!({}),
            json!([]),
            json!({ "len": 7 }),
            json!({ "len": 7, "sha256": "\u{1b}[2J" }),
        ] {
            assert!(
                !ValueHeader::deserialize(&header).is_ok_and(|header| ChangeValue::read(
                    header,
                    &mut &b"abc"[..]
                )
                .is_ok()),
                "{header}"
            );
        }
    }

    #[test]
    fn a_change_round_trips_through_json() {
        let pending = Pending {
            kind: ChangeKind::Moved,
            path: vec![b"new".to_vec(), vec![0xff]].into(),
            bucket: true,
            old_len: None,
            new_len: Some(7),
            warnings: vec![Warning::NoLongerJson],
            from: Some(vec![b"o/d".to_vec()]),
            sequence: Some(SequenceChange { old: 3, new: u64::MAX }),
            raises: SequenceRaises::default(),
            view: &ViewOptions::default(),
        };
        let parsed = from_json(&to_json(&pending)).unwrap();
        let wanted = ShownChange {
            kind: ChangeKind::Moved,
            path: "new/0xff/".to_owned(),
            bucket: true,
            from: Some("o%2Fd/".to_owned()),
            old_len: None,
            new_len: Some(7),
            sequence: Some(SequenceChange { old: 3, new: u64::MAX }),
            warnings: vec!["no longer JSON".to_owned()],
        };
        assert_eq!(parsed, wanted);
        assert_eq!(ShownChange::from(&pending), wanted);
    }

    #[test]
    fn untrusted_json_is_escaped_or_rejected() {
        let value = json!({
            "kind": "added", "path": "a\nb\x1b[2J", "bucket": false, "remarks": ["\r", 7]
        });
        let parsed = from_json(&value).unwrap();
        assert_eq!(parsed.path, "a b^[[2J");
        assert_eq!(parsed.warnings, ["^M"]);
        for no_change in [
            json!(null),
            json!({}),
            json!({ "kind": "added", "path": 7, "bucket": false, "remarks": [] }),
            json!({ "kind": "added\x1b]0;", "path": "", "bucket": false, "remarks": [] }),
            json!({ "kind": "added", "path": "", "bucket": true, "remarks": [], "sequence": [1] }),
        ] {
            assert_eq!(from_json(&no_change), None);
        }
    }
}
