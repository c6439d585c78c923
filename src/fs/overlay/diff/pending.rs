//! A pending change, and its line in `.boltfs/pending`.

use std::borrow::Cow;
use std::fmt;
use std::ops::ControlFlow;

use crate::fs::overlay::form::{Form, Objects};
use crate::fs::overlay::ino::Ino;
use crate::fs::overlay::naming;
use crate::fs::overlay::options::ViewOptions;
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
    /// Warnings on damage, and on content that is not stored as written.
    pub warnings: Vec<Warning>,
    /// The old path of a moved bucket.
    pub from: Option<Vec<Vec<u8>>>,
    /// The sequence number that a bucket has in the database and the one to be stored, where they
    /// differ.
    pub sequence: Option<[u64; 2]>,
    /// The view options, for formatting names.
    pub view: &'a ViewOptions,
}

impl Pending<'_> {
    /// Returns the path in the mount; a bucket's ends in `/`.
    pub fn shown_path(&self) -> String {
        let slash = if self.bucket { "/" } else { "" };
        format!("{}{slash}", naming::shown_path(&self.path, self.view))
    }

    /// Returns the old path of a moved bucket, formatted like [`shown_path`](Self::shown_path).
    pub fn shown_from(&self) -> Option<String> {
        let from = self.from.as_ref()?;
        Some(format!("{}/", naming::shown_path(from, self.view)))
    }

    /// Returns the warnings, the old path of a moved bucket, and any new sequence number.
    pub fn details(&self) -> Vec<String> {
        let mut details = self.short_warnings();
        if let Some(from) = self.shown_from() {
            details.push(format!("from {from}"));
        }
        if let Some([old, new]) = self.sequence {
            details.push(format!("sequence {new} (was {old})"));
        }
        details
    }

    /// Returns the short form of each warning.
    pub fn short_warnings(&self) -> Vec<String> {
        self.warnings
            .iter()
            .map(|warning| warning.short().into())
            .collect()
    }

    /// Returns the gravest class among the warnings, if there are any.
    pub fn class(&self) -> Option<Class> {
        // The gravest class sorts first.
        self.warnings.iter().map(Warning::class).min()
    }

    /// Returns the line for the commit report. Notes are left out if there is a graver warning.
    pub fn advice(&self) -> String {
        let has_only_notes = self.class() == Some(Class::Note);
        let is_shown = |warning: &&Warning| has_only_notes || warning.class() != Class::Note;
        let shown = self.warnings.iter().filter(is_shown);
        let advice: Vec<_> = shown.map(Warning::advice).collect();
        format!("{}: {}", self.shown_path(), advice.join("; "))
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
            objects: None,
        }
    }
}

/// The changes to report.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Selection {
    /// All changes.
    All,
    /// Omit deletions that need no warning. Each would cost a lookup in the base.
    WithoutDeletions,
}

/// A callback that takes one change and returns whether to continue.
pub type ChangeVisitor<'f> = dyn FnMut(Change<'_>) -> ControlFlow<()> + 'f;
