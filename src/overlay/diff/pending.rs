//! One pending change, in words for a person.

use crate::keyspace::objects::ObjectFormat;
use crate::overlay::form::Form;
use crate::overlay::ino::Ino;
use crate::overlay::naming;
use crate::overlay::options::ViewOptions;
use crate::view::remark::Remark;
use std::borrow::Cow;
use std::fmt;
use std::ops::ControlFlow;

/// What happens to a key or bucket.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// It is new.
    Added,
    /// Its value changes, or a bucket's sequence number.
    Changed,
    /// It is deleted, a bucket with all that is in it.
    Deleted,
    /// A bucket is moved here from another place, with all that is in it.
    Moved,
}

impl Kind {
    /// The word for it.
    pub fn name(self) -> &'static str {
        match self {
            Kind::Added => "added",
            Kind::Changed => "changed",
            Kind::Deleted => "deleted",
            Kind::Moved => "moved",
        }
    }
}

/// One change.
#[derive(Debug, Clone)]
pub struct Pending<'a> {
    /// What happens.
    pub kind: Kind,
    /// Keys from the root down.
    pub path: Cow<'a, [Vec<u8>]>,
    /// A bucket, not a key.
    pub bucket: bool,
    /// Length of the value in the database, in bytes.
    pub old_len: Option<u64>,
    /// Length of the value to be stored, in bytes.
    pub new_len: Option<u64>,
    /// Remarks on what may be a mistake, or is not stored as it was written.
    pub remarks: Vec<Remark>,
    /// Where a moved bucket comes from.
    pub from: Option<Vec<Vec<u8>>>,
    /// The sequence number that a bucket has in the database and the one to be stored, where they
    /// differ.
    pub sequence: Option<[u64; 2]>,
    /// How the mount shows names.
    pub view: &'a ViewOptions,
}

impl Pending<'_> {
    /// Where it is, by the names of the mount; a bucket's ends in `/`.
    pub fn shown_path(&self) -> String {
        let slash = if self.bucket { "/" } else { "" };
        format!("{}{slash}", naming::shown_path(&self.path, self.view))
    }

    /// Where a moved bucket comes from, as [`shown_path`](Self::shown_path).
    pub fn shown_from(&self) -> Option<String> {
        let from = self.from.as_ref()?;
        Some(format!("{}/", naming::shown_path(from, self.view)))
    }

    /// Details beside the kind: the remarks, where a moved bucket comes from, and a new sequence
    /// number.
    pub fn details(&self) -> Vec<String> {
        let mut details = self.short_remarks();
        details.extend(self.shown_from().map(|from| format!("from {from}")));
        if let Some([old, new]) = self.sequence {
            details.push(format!("sequence {new} (was {old})"));
        }
        details
    }

    /// Its remarks in a few words each.
    pub fn short_remarks(&self) -> Vec<String> {
        self.remarks.iter().map(|r| r.short().into()).collect()
    }

    /// What the report of a commit says about it, if there is a remark.
    pub fn note(&self) -> Option<String> {
        if self.remarks.is_empty() {
            return None;
        }
        let advice: Vec<_> = self.remarks.iter().map(Remark::advice).collect();
        Some(format!("{}: {}", self.shown_path(), advice.join("; ")))
    }
}

impl fmt::Display for Pending<'_> {
    /// One line, five columns divided by tabs: what happens, the path (a bucket's ends in `/`), the
    /// length in the database and the length to be stored (`-` where there is none), remarks
    /// divided by `, `.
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

/// One change with the values it is about.
pub struct Change<'a> {
    /// What it is.
    pub pending: Pending<'a>,
    /// The value that is stored now, if there is one.
    pub old: Option<&'a [u8]>,
    /// The value to be stored.
    pub new: Option<&'a [u8]>,
    /// The bucket that goes away.
    pub gone: Option<Ino>,
    /// How the values are shown if they are those of a tree of keys.
    pub objects: Option<ObjectFormat>,
}

impl<'a> Change<'a> {
    /// The old and the new value, as they are stored; those of a tree of keys as they are shown.
    pub fn values(&self) -> [Option<Cow<'_, [u8]>>; 2] {
        let form = self.objects.map(Form::Objects);
        [self.old, self.new].map(|value| {
            value.map(|value| form.map_or(Cow::Borrowed(value), |form| form.shown(value)))
        })
    }

    /// A change without values.
    pub fn of(pending: Pending<'a>) -> Change<'a> {
        Change {
            pending,
            old: None,
            new: None,
            gone: None,
            objects: None,
        }
    }
}

/// Which changes are asked for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Selection {
    /// All of them.
    All,
    /// Those that store something: no deletions, which costs a look into the base for each.
    WithoutDeletions,
}

/// Takes one change, and returns whether to go on.
pub type Each<'f> = dyn FnMut(Change<'_>) -> ControlFlow<()> + 'f;
