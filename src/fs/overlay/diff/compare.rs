//! Compares two states of the tree key by key, and reports each difference as added, changed,
//! deleted or moved.

use std::borrow::Cow;
use std::cell::OnceCell;
use std::cmp::Ordering;
use std::iter::Peekable;
use std::ops::{Bound, ControlFlow};
use std::sync::Arc;

use super::library::LibraryUse;
use super::pending::{Change, ChangeKind, ChangeVisitor, Pending, Selection, SequenceChange};
use super::sequence::{self, sequence};
use super::source::{
    BucketIndex, NewKey, OriginalBucket, OriginalDir, Pool, SourceSearch, SourceValue,
};
use crate::bolt::Result;
use crate::bolt::writer::Stats;
use crate::fs::overlay::base::key_sample::KeySample;
use crate::fs::overlay::commit::changes::{self, refusal_of_deletion};
use crate::fs::overlay::commit::stored_value::{BaseElement, StagedDir, StoreRules, StoredEntry};
use crate::fs::overlay::form::warnings;
use crate::fs::overlay::ino::Ino;
use crate::fs::overlay::key_tree::key_changes::compare_keys;
use crate::fs::overlay::merged::{Merged, Position};
use crate::fs::overlay::staged::{self, Entry, NodeKind, Staged};
use crate::fs::program::names::{self, KeyKind};
use crate::fs::program::{Program, RawEdits, TREE};
use crate::value::binary_number::{NumberLayout, typed_number};
use crate::value::format::Format;
use crate::value::ids::{self, check_new_key};
use crate::value::text::{Note, Stored, is_text};
use crate::value::warning::{IntendedKey, Misfit, Warning, on_new_object};
use crate::value::{int, json, leftover};

/// A directory whose entries are being compared.
struct OpenDir<'a> {
    pair: Box<DirPair<'a>>,
    /// The number of keys in the directory's path.
    depth: usize,
}

/// Passes the differences between `old` and `new`, which share a base, to `each` in tree order,
/// until it returns `ControlFlow::Break`.
///
/// # Errors
/// Damage in an edited part of the database.
pub fn compare(
    old: Merged<'_>,
    new: Merged<'_>,
    rules: StoreRules<'_>,
    selection: Selection,
    each: &mut ChangeVisitor<'_>,
) -> Result<()> {
    let program = new.base.program().filter(|_| selection != Selection::WithoutWarnings);
    let program_checks = program.map(|program| ProgramChecks {
        program,
        raw_edits: program.raw_edits(new.base.snapshot()),
        old,
    });
    let open_dir = |subdir, depth| -> Result<OpenDir<'_>> {
        let pair = Box::new(DirPair::new(old, new, subdir, rules, selection)?);
        Ok(OpenDir { pair, depth })
    };
    // The keys from the root to the current entry. Each directory on the stack is above that
    // entry, so the directory's own path is `path[..depth]`.
    let mut path: Vec<Vec<u8>> = Vec::new();
    // An explicit stack, since deeply nested buckets would overflow the call stack.
    let mut stack = vec![open_dir(Subdir::existing(Ino::ROOT), path.len())?];
    let sources = SourceSearch::new(old, new, rules);

    while let Some(OpenDir { pair, depth }) = stack.last_mut() {
        let Some(entries) = pair.entries.next() else {
            stack.pop();
            continue;
        };
        path.truncate(*depth);
        path.push(entries.key.to_vec());
        let is_deletion = entries.new == Some(Entry::Whiteout);
        let library = pair.usage.affected_by(&entries.key);
        if is_deletion
            && library.is_none()
            && selection == Selection::WithoutDeletions
            && !program_checks.as_ref().is_some_and(|checks| checks.warns_of_deletion(&path))
        {
            continue;
        }

        let mut report_change = |mut change: Change<'_>| {
            if let Some(warning) = program_checks.as_ref().and_then(|it| it.warning(&change, new)) {
                // The application knows the format of its buckets better than their values show it.
                change.pending.warnings.retain(|it| !matches!(it, Warning::OtherFormat { .. }));
                change.pending.warnings.push(warning);
            }
            let Pending { kind, bucket, warnings, .. } = &mut change.pending;
            // A new sequence leaves no index stale.
            let is_sequence = *bucket && *kind == ChangeKind::Changed;
            if !is_sequence && !warnings.iter().any(Warning::is_leftover) {
                warnings.extend(library.map(Warning::OfLibrary));
            }
            each(change)
        };
        let subdir = match pair.compare(&entries, &path, &sources, &mut report_change)? {
            ControlFlow::Break(()) => break,
            ControlFlow::Continue(None) => continue,
            ControlFlow::Continue(Some(subdir)) => subdir,
        };

        let is_key_tree = subdir.ino.tree().is_some();
        if is_key_tree {
            if compare_keys(old, new, rules, selection, each)?.is_break() {
                break;
            }
            continue;
        }
        // Free a finished directory before descending, so that deep nesting takes little memory.
        if pair.entries.peek().is_none() {
            stack.pop();
        }
        stack.push(open_dir(subdir, path.len())?);
    }
    Ok(())
}

/// The checks of an application on changes to its own buckets.
struct ProgramChecks<'a> {
    program: &'a dyn Program,
    raw_edits: Box<dyn RawEdits + 'a>,
    old: Merged<'a>,
}

impl ProgramChecks<'_> {
    /// Returns true if the deletion of the entry at `path` gets a warning.
    fn warns_of_deletion(&self, path: &[Vec<u8>]) -> bool {
        refusal_of_deletion(self.program, path).is_some() || self.raw_edits.effect(path).is_some()
    }

    /// Returns the gravest warning on this change to the tree `new`.
    fn warning(&self, change: &Change<'_>, new: Merged<'_>) -> Option<Warning> {
        if let Some(refusal) = startup_refusal(self.program, change, new) {
            return Some(refusal);
        }
        self.effect_on_keys(&change.pending).or_else(|| self.unserved_bucket(&change.pending))
    }

    /// Returns the warning on a new top-level bucket that the application never reads.
    fn unserved_bucket(&self, pending: &Pending<'_>) -> Option<Warning> {
        let [name] = &*pending.path else {
            return None;
        };
        let is_new = pending.bucket
            && matches!(pending.kind, ChangeKind::Added | ChangeKind::Moved)
            && matches!(self.old.find(Ino::ROOT, name), Ok(None));
        let is_leftover = pending.warnings.iter().any(Warning::is_leftover);
        (is_new && !is_leftover && self.raw_edits.is_foreign_bucket(name)).then(|| {
            Warning::Misread(format!(
                "{} never serves this bucket; keys with this prefix belong in {TREE}/{}/",
                self.program.title(),
                String::from_utf8_lossy(&names::path(name, KeyKind::Leaf))
            ))
        })
    }

    /// Returns the warning on a change that the application's clients would notice.
    fn effect_on_keys(&self, pending: &Pending<'_>) -> Option<Warning> {
        // A sequence has no effect, and the entries of a new bucket are changes of their own.
        if pending.bucket && matches!(pending.kind, ChangeKind::Added | ChangeKind::Changed) {
            return None;
        }
        let mut paths = pending.from.as_deref().into_iter().chain([&*pending.path]);
        let effect = paths.find_map(|path| self.raw_edits.effect(path))?;
        Some(Warning::Misread(effect.to_owned()))
    }
}

/// Returns the reason why `program` would not start after this change to the tree `new`.
fn startup_refusal(program: &dyn Program, change: &Change<'_>, new: Merged<'_>) -> Option<Warning> {
    let pending = &change.pending;
    let vacated_path = match &pending.from {
        Some(from) => Some(&from[..]),
        None => (pending.kind == ChangeKind::Deleted).then_some(&*pending.path),
    };
    // Without a whiteout, another bucket has taken the place of the old one.
    if let Some(path) = vacated_path
        && let Some(top_level) = path.first()
        && new.staged.entry(Ino::ROOT, top_level) == Some(Entry::Whiteout)
        && let Some(warning) = refusal_of_deletion(program, path)
    {
        return Some(warning);
    }
    // A changed bucket only gets a new sequence number, which is not checked.
    let stores_entry = match pending.kind {
        ChangeKind::Deleted => false,
        ChangeKind::Changed => !pending.bucket,
        ChangeKind::Added | ChangeKind::Moved => true,
    };
    if !stores_entry {
        return None;
    }
    changes::startup_refusal(program, &pending.path, change.new)
}

// Compares the entries of one directory in two states of the tree, and adds the warnings on each
// change.

const CONTINUE: ControlFlow<()> = ControlFlow::Continue(());

/// A key at which something is staged in either of two trees.
pub(super) struct EntryPair<'a> {
    pub key: Cow<'a, [u8]>,
    old: Option<Entry>,
    pub new: Option<Entry>,
}

/// Returns the keys of `dir` that are staged in either tree, in order.
fn entries<'a>(old: &'a Staged, new: &'a Staged, dir: Ino) -> impl Iterator<Item = EntryPair<'a>> {
    let entries_of = |staged: &'a Staged| staged.entries(dir, Bound::Unbounded).peekable();
    let mut old_entries = entries_of(old);
    let mut new_entries = entries_of(new);
    std::iter::from_fn(move || {
        let order = match (old_entries.peek(), new_entries.peek()) {
            (Some((x, _)), Some((y, _))) => x.cmp(y),
            (Some(_), None) => Ordering::Less,
            (None, _) => Ordering::Greater,
        };
        match order {
            Ordering::Less => {
                let (key, old) = old_entries.next()?;
                Some(EntryPair { key, old: Some(old), new: None })
            }
            Ordering::Greater => {
                let (key, new) = new_entries.next()?;
                Some(EntryPair { key, old: None, new: Some(new) })
            }
            Ordering::Equal => {
                let (key, old) = old_entries.next()?;
                let (_, new) = new_entries.next()?;
                Some(EntryPair { key, old: Some(old), new: Some(new) })
            }
        }
    })
}

/// A bucket that the comparison descends into.
#[derive(Clone, Copy)]
pub(super) struct Subdir {
    pub ino: Ino,
    /// The bucket that a new one was copied from, or that it replaces.
    original: Option<OriginalBucket>,
    /// The bucket is a tool's leftover, or inside one. Its content then needs no warnings.
    is_leftover: bool,
}

impl Subdir {
    /// Returns a bucket that both trees have at the same path.
    pub fn existing(ino: Ino) -> Subdir {
        Subdir { ino, original: None, is_leftover: false }
    }
}

/// The facts about a directory against which its new keys are checked.
struct KnownIds {
    /// Keys of the old directory.
    sample: KeySample,
    /// Keys of the buckets beside the directory, if it is nested and had no keys.
    sibling_sample: Option<KeySample>,
    /// The sequence of the new directory.
    sequence: u64,
    /// The highest new ID, if the directory had no keys and its sequence is lower.
    highest_id_in_unused: Option<u64>,
}

/// One directory of both trees.
pub(super) struct DirPair<'a> {
    old: StagedDir<'a>,
    new: StagedDir<'a>,
    dir: Ino,
    original: Option<OriginalDir<'a>>,
    is_leftover: bool,
    selection: Selection,
    /// Read for the first new key.
    ids: OnceCell<KnownIds>,
    /// Read for the first new value that could be a broken copy.
    neighbors: OnceCell<Pool<'a>>,
    /// The format of the first values. Read for the first new value.
    format: OnceCell<Option<Format>>,
    /// True if all values have that format. Read for the first new value that this makes unsafe.
    is_uniform: OnceCell<bool>,
    /// The layout of all values, if they are binary numbers. Read for the first new text.
    layout: OnceCell<Option<NumberLayout>>,
    usage: LibraryUse<'a>,
    pub entries: Peekable<Box<dyn Iterator<Item = EntryPair<'a>> + 'a>>,
}

impl<'a> DirPair<'a> {
    /// Opens the directory in both trees.
    pub fn new(
        old: Merged<'a>,
        new: Merged<'a>,
        subdir: Subdir,
        rules: StoreRules<'a>,
        selection: Selection,
    ) -> Result<DirPair<'a>> {
        let dir = subdir.ino;
        let open = |original| OriginalDir::open(old, original, rules).ok();
        let entries: Box<dyn Iterator<Item = _>> = Box::new(entries(old.staged, new.staged, dir));
        Ok(DirPair {
            old: StagedDir::new(old, dir, rules)?,
            new: StagedDir::new(new, dir, rules)?,
            dir,
            original: subdir.original.and_then(open),
            is_leftover: subdir.is_leftover,
            selection,
            ids: OnceCell::new(),
            neighbors: OnceCell::new(),
            format: OnceCell::new(),
            is_uniform: OnceCell::new(),
            layout: OnceCell::new(),
            usage: LibraryUse::of(new.base, dir),
            entries: entries.peekable(),
        })
    }

    /// Returns the warning about a new key or bucket that conflicts with the IDs here.
    fn check_new_key(&self, path: &[Vec<u8>], node: NodeKind) -> Option<Warning> {
        let (key, parents) = path.split_last()?;
        let old = self.old.tree;
        let new = self.new.tree;
        let view = new.base.view();
        let known_ids = self.ids.get_or_init(|| {
            let sample = KeySample::read(old, self.dir);
            let parent = new.place(self.dir).map(|(parent, _)| parent);
            let sibling_sample = parent
                .filter(|parent| sample.is_empty() && !parent.is_root())
                .map(|parent| KeySample::of_siblings(old, parent, self.dir));
            KnownIds {
                sample,
                sibling_sample,
                sequence: sequence(new, self.dir).unwrap_or(0),
                highest_id_in_unused: sequence::highest_id_in_unused(old, new, self.dir),
            }
        });
        let locate = |id: u64| {
            let key = id.to_be_bytes();
            let keys = [parents, &[key.to_vec()]].concat();
            IntendedKey {
                id,
                path: view.names.path(keys.iter().map(Vec::as_slice)),
                exists: !matches!(new.find(self.dir, &key), Ok(None)),
                needs_int: view.program.is_none() && !view.names.int && id <= int::MAX,
            }
        };
        if let Some(siblings) = &known_ids.sibling_sample
            && ids::is_typed_id(key, view.names)
            && let Some(warning) = ids::check_key_form(key, siblings.keys(node), view.names, locate)
        {
            return Some(warning);
        }
        if let Some(id) = known_ids.highest_id_in_unused
            && ids::is_key_of(id, key)
        {
            let sequence = known_ids.sequence;
            return Some(Warning::AboveSequence { id, sequence });
        }
        check_new_key(key, known_ids.sample.keys(node), known_ids.sequence, view.names, locate)
    }

    /// Returns true if the entry is a file with the same content in both trees. Its stored value is
    /// then unchanged, so nothing has to be read.
    fn is_same_content(&self, entry: Option<Entry>) -> bool {
        let Some(Entry::Node { ino, .. }) = entry else {
            return false;
        };
        let content = |tree: &Merged<'a>| tree.staged.node(ino)?.content.as_ref();
        let contents = (content(&self.old.tree), content(&self.new.tree));
        matches!(contents, (Some(a), Some(b)) if Arc::ptr_eq(a, b))
    }

    /// Compares what is stored at one key. Unless `each` ends the comparison, returns the bucket to
    /// descend into, if there is one.
    pub fn compare(
        &self,
        entries: &EntryPair<'_>,
        path: &[Vec<u8>],
        sources: &SourceSearch<'a>,
        each: &mut ChangeVisitor<'_>,
    ) -> Result<ControlFlow<(), Option<Subdir>>> {
        if entries.old == entries.new && self.is_same_content(entries.new) {
            return Ok(ControlFlow::Continue(None));
        }
        let mut base_element = BaseElement::default();
        // The new tree goes first. An entry that was edited in place leads to its base element
        // without a lookup, and the old tree then reuses that element.
        let new = self.new.stored(&entries.key, entries.new, &mut base_element)?;
        let old = self.old.stored(&entries.key, entries.old, &mut base_element)?;
        let original = self.original.as_ref();
        let in_original = original.map_or(StoredEntry::Nothing, |dir| dir.entry(&entries.key));
        let key = KeyPair {
            dirs: self,
            sources,
            entry: entries.new,
            old_tree: self.old.tree,
            new_tree: self.new.tree,
            path,
            old: &old,
            in_original: &in_original,
        };
        let (subdir, flow) = match (&old, &new) {
            (StoredEntry::Bucket(a), StoredEntry::Bucket(b)) if a == b => {
                (Some(Subdir::existing(*b)), key.report_sequence_change(*b, each)?)
            }
            (_, StoredEntry::Bucket(new)) => {
                if key.report_deletion(each).is_break() {
                    return Ok(ControlFlow::Break(()));
                }
                let (subdir, pending) = key.describe_new_bucket(*new, &sources.buckets)?;
                (Some(subdir), each(Change::of(pending)))
            }
            (_, StoredEntry::Value(new)) => (None, key.report_value(new, each)),
            (_, StoredEntry::Nothing) => (None, key.report_deletion(each)),
        };
        Ok(flow.map_continue(|()| subdir))
    }
}

/// One key of both trees.
struct KeyPair<'a, 'b> {
    /// The parent directory.
    dirs: &'b DirPair<'a>,
    sources: &'b SourceSearch<'a>,
    /// The staged entry in the new tree.
    entry: Option<Entry>,
    old_tree: Merged<'a>,
    new_tree: Merged<'a>,
    path: &'b [Vec<u8>],
    /// The entry in the old tree.
    old: &'b StoredEntry<'a>,
    /// The entry in the original of the parent directory.
    in_original: &'b StoredEntry<'a>,
}

impl<'b> KeyPair<'_, 'b> {
    /// Describes a change of this key, with the warning on its name if the key is new.
    fn pending(&self, kind: ChangeKind, node: NodeKind) -> Pending<'b> {
        let view = self.new_tree.base.view();
        let is_new = matches!(kind, ChangeKind::Added | ChangeKind::Moved);
        let key = self.path.last().map_or(&[][..], |key| key);
        let warning = if is_new && self.is_named_by_user() {
            leftover::check(key, view.names).or_else(|| self.dirs.check_new_key(self.path, node))
        } else {
            None
        };
        Pending {
            kind,
            path: Cow::Borrowed(self.path),
            bucket: node == NodeKind::Directory,
            old_len: self.old_value().map(|value| value.len() as u64),
            new_len: None,
            warnings: warning.into_iter().collect(),
            from: None,
            sequence: None,
            view,
        }
    }

    /// Returns true if the name needs a check: the old tree lacks it, here and in the bucket that
    /// was copied, and it is not inside a tool's leftover.
    fn is_named_by_user(&self) -> bool {
        matches!((self.old, self.in_original), (StoredEntry::Nothing, StoredEntry::Nothing))
            && !self.dirs.is_leftover
    }

    fn is_leftover(&self, pending: &Pending<'_>) -> bool {
        self.dirs.is_leftover || pending.warnings.iter().any(Warning::is_leftover)
    }

    /// Returns the value that the file of this new key came from.
    fn find_source<'k>(&'k self, new: &'k Stored<'_>) -> Option<SourceValue<'k>> {
        let in_original = match self.in_original {
            StoredEntry::Value(stored) => Some(&*stored.bytes),
            StoredEntry::Nothing | StoredEntry::Bucket(_) => None,
        };
        let original = self.dirs.original.as_ref();
        if original.is_some_and(|dir| dir.original.is_replaced)
            && let Some(value) = in_original
        {
            return Some(SourceValue::certain(Cow::Borrowed(value)));
        }
        if let Some(Entry::Node { ino, .. }) = self.entry
            && let Some(source) = self.sources.of_renamed(ino)
        {
            return Some(source);
        }
        if new.note == Note::Unchanged {
            return None;
        }
        self.sources.by_content(&NewKey {
            dir: self.dirs.dir,
            key: self.path.last()?,
            value: &new.bytes,
            in_original,
            neighbors: &self.dirs.neighbors,
        })
    }

    /// Returns the warnings on the value of a new key.
    fn warnings_on_added(&self, new: &Stored<'_>) -> Vec<Warning> {
        let mut warnings = warnings(None, new);
        if matches!(self.in_original, StoredEntry::Value(_)) {
            // The original may have the same oddity.
            warnings.retain(|warning| !warning.is_unsafe() || warning.is_refusal());
        }
        let source = self.find_source(new);
        let mut of_copy = source.map_or(Vec::new(), |source| source.unsafe_warnings(new));
        of_copy.retain(|warning| !warnings.contains(warning));
        warnings.extend(of_copy);
        if !warnings.iter().any(Warning::is_unsafe) {
            warnings.extend(self.check_format(new).or_else(|| self.check_number(new)));
        }
        warnings
    }

    /// Returns a warning if the value of a new key is text among binary numbers, or a number that
    /// seems to be copied from text.
    fn check_number(&self, new: &Stored<'_>) -> Option<Warning> {
        let DirPair { dir, layout, .. } = self.dirs;
        let view = self.new_tree.base.view();
        if let Some(number) = int::read(&new.bytes).filter(|_| new.binary.is_some()) {
            let is_copy = self.sources.is_text_elsewhere(*dir, self.path.last()?, number);
            return is_copy.then_some(Warning::NumberInDoubt(int::Doubt::CopyOfText));
        }
        if !is_text(&new.bytes) || view.program.is_some() {
            return None;
        }
        let layout = (*layout.get_or_init(|| {
            let layout = self.sources.common_layout(*dir);
            layout.filter(|layout| self.sources.has_only_width(*dir, layout.width))
        }))?;
        let typed = typed_number(&new.bytes);
        // The bytes of a number can be text by chance.
        if typed.is_none() && new.bytes.len() == layout.width {
            return None;
        }
        let needs_int = view.lacks_int() && layout.is_of_int() && is_int_text(&new.bytes);
        Some(Warning::TextAmongNumbers { layout, typed: typed.map(str::to_owned), needs_int })
    }

    /// Returns the warnings on the value of a key that had the value `old`.
    fn warnings_on_changed(&self, old: &[u8], new: &Stored<'_>) -> Vec<Warning> {
        let mut warnings = warnings(Some(old), new);
        if let [Warning::NoLongerNumber { layout, needs_int, .. }] = &mut warnings[..] {
            let is_shown = int::read(old).is_some() && layout.is_of_int();
            let view = self.new_tree.base.view();
            *needs_int = view.lacks_int() && is_shown && is_int_text(&new.bytes);
        }
        warnings
    }

    /// Returns a warning if the value of a new key is not in the format of all its neighbors.
    fn check_format(&self, new: &Stored<'_>) -> Option<Warning> {
        let DirPair { dir, format, is_uniform, .. } = self.dirs;
        let format = (*format.get_or_init(|| self.sources.common_format(*dir)))?;
        // A message without fields has no bytes.
        let is_empty_message = new.binary.is_some() && new.bytes.is_empty();
        if format.fits(&new.bytes) || (format == Format::Protobuf && is_empty_message) {
            return None;
        }
        // Only a warning that can stop a commit is worth reading the whole bucket.
        let is_confirmed = || *is_uniform.get_or_init(|| self.sources.has_only(*dir, format));
        if format == Format::Json
            && let Some(invalid) = on_new_object(&new.bytes)
            && is_confirmed()
        {
            return Some(invalid);
        }
        let found = if new.bytes.is_empty() {
            Misfit::Empty
        } else if format != Format::Json && (is_text(&new.bytes) || json::is_json(&new.bytes)) {
            Misfit::TextAmongBinary
        } else {
            Misfit::Other
        };
        let warning = Warning::OtherFormat { format: format.name(), found };
        (!warning.is_unsafe() || is_confirmed()).then_some(warning)
    }

    fn old_value(&self) -> Option<&'b [u8]> {
        match self.old {
            StoredEntry::Value(stored) => Some(&stored.bytes),
            StoredEntry::Nothing | StoredEntry::Bucket(_) => None,
        }
    }

    /// Reports the deletion of the old entry.
    fn report_deletion(&self, each: &mut ChangeVisitor<'_>) -> ControlFlow<()> {
        match self.old {
            StoredEntry::Value(stored) => each(Change {
                old: Some(&stored.bytes),
                ..Change::of(self.pending(ChangeKind::Deleted, NodeKind::File))
            }),
            StoredEntry::Bucket(ino) => self.report_deleted_bucket(*ino, each),
            StoredEntry::Nothing => CONTINUE,
        }
    }

    /// Reports the deletion of a bucket. A moved bucket is reported at its destination instead.
    fn report_deleted_bucket(&self, ino: Ino, each: &mut ChangeVisitor<'_>) -> ControlFlow<()> {
        if self.new_tree.is_linked(ino) {
            return CONTINUE;
        }
        each(Change {
            deleted_bucket: Some(ino),
            ..Change::of(self.pending(ChangeKind::Deleted, NodeKind::Directory))
        })
    }

    /// Reports the new value, if it differs from the old one.
    fn report_value(&self, new: &Stored<'_>, each: &mut ChangeVisitor<'_>) -> ControlFlow<()> {
        if let StoredEntry::Bucket(ino) = self.old {
            self.report_deleted_bucket(*ino, each)?;
        }
        let old = self.old_value();
        if old == Some(&*new.bytes) {
            return CONTINUE;
        }
        let kind = match old {
            Some(_) => ChangeKind::Changed,
            None => ChangeKind::Added,
        };
        let mut pending =
            Pending { new_len: Some(new.bytes.len() as u64), ..self.pending(kind, NodeKind::File) };
        let key = self.path.last().map_or(&[][..], |key| key);
        let has_key = |key: &[u8]| matches!(self.new_tree.find(self.dirs.dir, key), Ok(Some(_)));
        let names = self.new_tree.base.view().names;
        if self.is_named_by_user() && leftover::is_vim_probe(key, &new.bytes, names, has_key) {
            pending.warnings = vec![Warning::Leftover];
        }
        // A leftover file should be deleted, so its content needs no warning.
        if !self.is_leftover(&pending) && self.dirs.selection != Selection::WithoutWarnings {
            pending.warnings.extend(match old {
                Some(old) => self.warnings_on_changed(old, new),
                None => self.warnings_on_added(new),
            });
            if old.is_none()
                && pending.warnings.contains(&Warning::EndsInNewline)
                && !self.dirs.new.is_newline_odd(key, &new.bytes)
            {
                pending.warnings.retain(|warning| *warning != Warning::EndsInNewline);
            }
        }
        each(Change { old, new: Some(&new.bytes), ..Change::of(pending) })
    }

    /// Reports a new sequence number of a bucket that stays.
    fn report_sequence_change(
        &self,
        ino: Ino,
        each: &mut ChangeVisitor<'_>,
    ) -> Result<ControlFlow<()>> {
        let old = self.old_tree;
        let new = self.new_tree;
        let old_sequence = sequence(old, ino)?;
        let new_sequence = sequence(new, ino)?;
        if old_sequence == new_sequence {
            return Ok(CONTINUE);
        }
        Ok(each(Change::of(Pending {
            sequence: Some(SequenceChange { old: old_sequence, new: new_sequence }),
            warnings: sequence::check_change(new, ino, old_sequence, new_sequence)
                .into_iter()
                .collect(),
            ..self.pending(ChangeKind::Changed, NodeKind::Directory)
        })))
    }

    /// Returns the change for the bucket `ino`, which is new here.
    fn describe_new_bucket(&self, ino: Ino, index: &BucketIndex) -> Result<(Subdir, Pending<'b>)> {
        let old = self.old_tree;
        let new = self.new_tree;
        let new_sequence = sequence(new, ino)?;
        let mut original = None;
        let mut pending = if old.kind(ino)?.is_some() && old.is_linked(ino) {
            let from = old.path(ino).unwrap_or_default();
            Pending {
                from: Some(from.into_iter().map(Cow::into_owned).collect()),
                sequence: sequence_change(sequence(old, ino)?, new_sequence),
                ..self.pending(ChangeKind::Moved, NodeKind::Directory)
            }
        } else {
            original = self.find_original().or_else(|| index.with_same_keys(new, ino));
            Pending {
                sequence: sequence_change(sequence::INITIAL_SEQUENCE, new_sequence),
                ..self.pending(ChangeKind::Added, NodeKind::Directory)
            }
        };
        pending.old_len = None;
        let is_leftover = self.is_leftover(&pending);
        if pending.kind == ChangeKind::Added
            && !is_leftover
            && let Some(warning) = sequence::check_new_bucket(old, new, ino, original)
        {
            pending.warnings.push(warning);
        }
        // The bucket takes the place of another one, or is moved and gets a new sequence.
        let sequence_before = match *self.old {
            StoredEntry::Bucket(replaced) => sequence(old, replaced).ok(),
            _ => original.filter(|it| it.is_replaced).and_then(|it| sequence(old, it.ino).ok()),
        };
        let before = sequence_before.max(pending.sequence.map(|change| change.old));
        if pending.warnings.is_empty() && !is_leftover {
            let higher = before.filter(|&before| before > new_sequence);
            pending.warnings.extend(higher.map(Warning::SequenceLowered));
        }
        let subdir = Subdir { ino, original, is_leftover };
        Ok((subdir, pending))
    }

    /// Returns the bucket that was at this path, or at this key in the original of the parent.
    fn find_original(&self) -> Option<OriginalBucket> {
        match (self.old, self.in_original, &self.dirs.original) {
            (&StoredEntry::Bucket(ino), ..) => Some(OriginalBucket { ino, is_replaced: true }),
            (_, &StoredEntry::Bucket(ino), Some(dir)) => {
                Some(OriginalBucket { ino, ..dir.original })
            }
            _ => None,
        }
    }
}

/// Returns true if `--int` would take `content` for a number.
fn is_int_text(content: &[u8]) -> bool {
    int::parse(content.trim_ascii()).is_some()
}

/// Returns the old and the new sequence of a bucket, if they differ.
fn sequence_change(old: u64, new: u64) -> Option<SequenceChange> {
    (old != new).then_some(SequenceChange { old, new })
}

// Counts the keys and buckets by which two trees differ, by the same rules as the writer, which
// counts what a transaction does to the mounted tree.

/// Counts `change`, a difference between the trees `old` and `new`.
///
/// Skips changes in a key tree, which [`Appended`](crate::fs::program::tree::Appended) counts.
pub fn count(stats: &mut Stats, old: Merged<'_>, new: Merged<'_>, change: &Change<'_>) {
    if change.objects.is_some() {
        return;
    }
    let is_bucket = change.pending.bucket;
    match change.pending.kind {
        ChangeKind::Added if is_bucket => stats.buckets_added += 1,
        ChangeKind::Added => stats.keys_added += 1,
        // A new sequence number is not counted.
        ChangeKind::Changed if is_bucket => {}
        ChangeKind::Changed => stats.keys_changed += 1,
        ChangeKind::Deleted if is_bucket => {
            if let Some(ino) = change.deleted_bucket {
                count_deleted(stats, old, new, ino);
            }
        }
        ChangeKind::Deleted => stats.keys_deleted += 1,
        ChangeKind::Moved => stats.buckets_moved += 1,
    }
}

/// Counts the bucket `ino` of `old` with all that is in it, except buckets that `new` still has.
/// Damaged parts that cannot be read are not counted.
fn count_deleted(stats: &mut Stats, old: Merged<'_>, new: Merged<'_>, ino: Ino) {
    let mut todo = vec![ino];
    while let Some(dir) = todo.pop() {
        stats.buckets_deleted += 1;
        let Ok(list) = old.list(dir, Position::Start) else {
            continue;
        };
        // A nested bucket survives if it was moved out before `dir` was removed. `is_linked` alone
        // cannot tell, because the staged entries of a removed directory are dropped.
        let was_moved_out =
            |ino| new.place(ino).is_some_and(|(parent, _)| parent != dir) && new.is_linked(ino);
        for found in list.flatten().map(|entry| entry.found) {
            match found.kind {
                staged::NodeKind::File => stats.keys_deleted += 1,
                staged::NodeKind::Directory if was_moved_out(found.ino) => {}
                staged::NodeKind::Directory => todo.push(found.ino),
            }
        }
    }
}
