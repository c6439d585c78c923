//! `boltfs diff DB1 DB2`: compares two databases.
//!
//! Each change is printed soon after it is found. Only the nested buckets of a bucket wait in memory,
//! because the order of `ls -R` puts their content after all entries of that bucket.

use std::mem;
use std::ops::ControlFlow::{self, Break, Continue};
use std::sync::Arc;

use super::fields::{OwnedChange, Summary};
use super::json::{JsonChange, Side};
use super::selection::SelectedPaths;
use super::{Layout, Printer, fields};
use crate::fs::overlay::diff::pending::{SequenceChange, ShownChange};
use crate::fs::overlay::{ChangeKind, Values, ViewOptions};
use crate::fs::program::{TREE, is_tree};
use crate::fs::vfs::{self, Vfs};
use crate::host::command_line::CommandLine;
use crate::host::failure::{Failure, Result};
use crate::host::terminal::logging;
use crate::host::terminal::message::Note;
use crate::host::terminal::progress::{self, Phase, ProgressReporter};
use crate::host::text::visible::line;
use crate::ops::direct::compare::{
    EntryPair, for_each_candidate, for_each_pair, is_same_entry, sequence,
};
use crate::ops::direct::path::{PathEntry, lookup, lookup_child, root};
use crate::ops::direct::value::{EncryptedValues, PIECE_LEN, read_value};
use crate::store::Store;

/// Prints the `selected` differences between the old and the new store, which were opened with
/// [`stored_view`]. If both have a key tree, its keys and objects are compared in place of its
/// records. Returns the exit status.
pub fn print_differences(
    stores: [&Store; 2],
    view: &ViewOptions,
    selected: &SelectedPaths,
    layout: Layout,
) -> Result<u8> {
    let form = view.form_in_buckets();
    let mut printer = Printer::new(form, layout);
    let mut summary = Summary::new(form);
    let encrypted = summary.add_all(|summarize| {
        let mut output = Output {
            printer: &mut printer,
            summarize,
            layout,
            encrypted: EncryptedValues::default(),
            unconfirmed: Unconfirmed::default(),
        };
        compare(stores, view, selected, &mut output).map(|()| output.encrypted)
    })?;
    // Clear the progress line before the rest of the output is flushed. The guard only holds back
    // updates of the line, and none follows.
    drop(progress::erase());
    summary.text().lines().for_each(|line| printer.print_summary_line(line));
    let status = printer.finish()?;
    encrypted.warning("compared as stored").into_iter().for_each(logging::warn);
    Ok(status)
}

/// Passes the `selected` differences between `stores` to `output`.
fn compare(
    stores: [&Store; 2],
    view: &ViewOptions,
    selected: &SelectedPaths,
    output: &mut Output<'_>,
) -> Result<()> {
    let to_failure = |e: vfs::Error| {
        let [old, new] = stores.map(|store| CommandLine::on("check", store.path()));
        Failure::of(format!("the databases cannot be compared: {e}")).with_all([
            Note::hint("see if the old one is damaged").run(old),
            Note::hint("see if the new one is damaged").run(new),
        ])
    };
    let [old_store, new_store] = stores;
    let [old, new] = stores.map(Store::vfs);
    let progress = ProgressReporter::shown(new_store.path());
    let mut on_compared = progress_counter(&progress, &new);

    let objects = stores.map(|store| object_view(store, view, output.layout));
    let mut walk =
        Walk { trees: objects.each_ref(), selected, skipped: None, on_compared: &mut on_compared };
    // The MVCC records are not listed again as a bucket if they were compared as keys.
    let mut records = None;
    let mut tree_names = Vec::from_iter(selected.names_in("").filter(|it| is_tree(it.as_bytes())));
    if selected.has("")
        && let Some(program) = new.program()
    {
        let trees = walk.look_up(TREE).map_err(to_failure)?;
        if trees.iter().all(Option::is_some) {
            tree_names = vec![TREE];
            records = Some(program.names().records);
        }
    }
    for name in tree_names {
        let pair = walk.look_up(name).map_err(to_failure)?;
        let is_whole = selected.has("") || selected.has(name);
        let start = Bucket { pair, partial_path: (!is_whole).then(|| name.to_owned()) };
        walk.print(start, output).map_err(to_failure)?;
    }

    walk.trees = [&old, &new];
    walk.skipped = records;
    let pair = [Some(root(old_store)?), Some(root(new_store)?)];
    let start = Bucket { pair, partial_path: (!selected.has("")).then(String::new) };
    walk.print(start, output).map_err(to_failure)
}

/// Returns the view in which values are compared. JSON does not show every byte, so only the
/// printer renders the values that differ.
pub fn stored_view(view: &ViewOptions) -> ViewOptions {
    ViewOptions { raw: true, values: Values::Binary, ..view.clone() }
}

/// Returns a function that adds up the compared bytes of `vfs`, and reports them to `progress`. The
/// total is an estimate: it includes free pages and the unused parts of pages.
fn progress_counter<'p>(progress: &'p ProgressReporter, vfs: &Vfs) -> impl FnMut(u64) + use<'p> {
    let total = vfs.snapshot().meta().bytes_in_use().unwrap_or(u64::MAX);
    let mut compared_bytes = 0u64;
    let mut report = progress.of(Phase::Comparing);
    move |bytes| {
        compared_bytes = compared_bytes.saturating_add(bytes);
        report(compared_bytes, total);
    }
}

/// Returns a view of the same snapshot that decodes objects as a mount does.
fn object_view(store: &Store, view: &ViewOptions, layout: Layout) -> Vfs {
    let vfs = store.vfs();
    let mut options = vfs.options().clone();
    let shown = Arc::make_mut(&mut options.view);
    shown.raw = view.raw;
    if let Layout::Fields { .. } = layout {
        shown.objects = fields::compared_format(shown.objects);
    }
    Vfs::new(vfs.snapshot().clone(), options)
}

/// A bucket whose entries remain to be compared.
struct Bucket {
    pair: EntryPair,
    /// The path in the selection, if only some of the entries are selected.
    partial_path: Option<String>,
}

/// A comparison of two trees in the order of `ls -R`.
struct Walk<'a> {
    trees: [&'a Vfs; 2],
    selected: &'a SelectedPaths,
    /// The top-level bucket that is left out.
    skipped: Option<&'a str>,
    on_compared: &'a mut dyn FnMut(u64),
}

impl Walk<'_> {
    fn look_up(&self, path: &str) -> vfs::Result<EntryPair> {
        let [old, new] = self.trees.map(|vfs| lookup(vfs, path.as_ref()));
        Ok([old?, new?])
    }

    /// Prints the differences below `start`, until a write fails.
    fn print(&mut self, start: Bucket, output: &mut Output<'_>) -> vfs::Result<()> {
        let walked = self.walk(start, output);
        // The keys before an error are printed too.
        output.print_unconfirmed(self.trees).and(walked)
    }

    fn walk(&mut self, start: Bucket, output: &mut Output<'_>) -> vfs::Result<()> {
        let trees = self.trees;
        let mut stack = vec![start];
        while let Some(bucket) = stack.pop()
            && !output.printer.has_failed()
        {
            let first_nested = stack.len();
            let _ = match &bucket.partial_path {
                None => for_each_candidate(trees, &bucket.pair, self.on_compared, &mut |pair| {
                    if either(&pair)
                        .is_some_and(|it| it.is_bucket() && Some(&*it.path) == self.skipped)
                    {
                        return Ok(Continue(()));
                    }
                    output.print_entry(trees, pair, &mut stack)
                })?,
                Some(path) => self.print_selected(&bucket.pair, path, output, &mut stack)?,
            };
            // The first nested bucket comes next.
            stack[first_nested..].reverse();
        }
        Ok(())
    }

    /// Prints the selected entries of the buckets `parents` at `path`, which are found by lookups.
    /// Adds the buckets with selected content to `nested`.
    fn print_selected(
        &self,
        parents: &EntryPair,
        path: &str,
        output: &mut Output<'_>,
        nested: &mut Vec<Bucket>,
    ) -> vfs::Result<ControlFlow<()>> {
        let mut listings = [Vec::new(), Vec::new()];
        // Key trees are compared on their own.
        let is_compared = |name: &&str| !path.is_empty() || !is_tree(name.as_bytes());
        for ((vfs, parent), listing) in self.trees.into_iter().zip(parents).zip(&mut listings) {
            let Some(parent) = parent else { continue };
            for name in self.selected.names_in(path).filter(is_compared) {
                match lookup_child(vfs, parent, name.as_bytes()) {
                    Ok(entry) => listing.push(entry),
                    Err(vfs::Error::NotFound) => {}
                    Err(e) => return Err(e),
                }
            }
        }
        for_each_pair(self.trees, listings, &mut |pair| {
            let path = whole_path(self.trees, &pair);
            if self.selected.has(&path) {
                return output.print_entry(self.trees, pair, nested);
            }
            if either(&pair).is_some_and(PathEntry::is_bucket) {
                nested.push(Bucket { pair, partial_path: Some(path) });
            }
            Ok(Continue(()))
        })
    }
}

/// Returns the new entry of `pair`, or else the old one.
fn either([old, new]: &EntryPair) -> Option<&PathEntry> {
    new.as_ref().or(old.as_ref())
}

/// Returns the path of `pair`, in which no name is shortened.
fn whole_path([old, new]: [&Vfs; 2], pair: &EntryPair) -> String {
    match pair {
        [_, Some(entry)] => entry.clone().with_whole_path(new).path,
        [Some(entry), None] => entry.clone().with_whole_path(old).path,
        [None, None] => String::new(),
    }
}

/// The destination of the differences.
struct Output<'a> {
    printer: &'a mut Printer,
    /// Takes the changes of [`Layout::Fields`].
    summarize: &'a mut dyn FnMut(OwnedChange),
    layout: Layout,
    /// The changed etcd keys that could not be decrypted.
    encrypted: EncryptedValues,
    unconfirmed: Unconfirmed,
}

/// Keys whose values were read, but may have zeros if a file was truncated meanwhile. That test costs a
/// system call, so it is made once for many keys.
#[derive(Default)]
struct Unconfirmed {
    keys: Vec<(EntryPair, [Option<Vec<u8>>; 2])>,
    /// The memory of `keys`, in bytes.
    bytes: usize,
    /// The number of losses of each file before the first of `keys` was read.
    losses: [usize; 2],
}

impl Unconfirmed {
    fn read(&mut self, trees: [&Vfs; 2], pair: EntryPair) -> vfs::Result<()> {
        if self.keys.is_empty() {
            self.losses = trees.map(|vfs| vfs.snapshot().map().losses());
        }
        let read =
            |vfs: &Vfs, entry: &PathEntry| vfs.stored_value_unconfirmed(entry.attr.ino).map(Some);
        let values = read_both(trees, &pair, read)?;
        self.bytes += size_of_val(&pair) + values.iter().flatten().map(Vec::len).sum::<usize>();
        self.keys.push((pair, values));
        Ok(())
    }

    fn is_full(&self) -> bool {
        const MAX_BYTES: usize = 16 << 10;
        self.bytes >= MAX_BYTES
    }

    fn has_lost_bytes(&self, trees: [&Vfs; 2]) -> bool {
        let has_lost = |side: usize| trees[side].snapshot().map().has_lost_since(self.losses[side]);
        !self.keys.is_empty() && (has_lost(0) || has_lost(1))
    }
}

impl Output<'_> {
    /// Prints `pair` if its entries differ, and adds it to `nested` if its content is to be compared.
    /// Breaks after a write error.
    fn print_entry(
        &mut self,
        trees: [&Vfs; 2],
        pair: EntryPair,
        nested: &mut Vec<Bucket>,
    ) -> vfs::Result<ControlFlow<()>> {
        let Some(entry) = either(&pair) else {
            return Ok(Continue(()));
        };
        let is_bucket = entry.is_bucket();
        let is_in_key_tree = entry.attr.ino.is_in_key_tree();
        // A directory of etcd's keys is no bucket: only its keys are reported.
        let is_prefix = is_bucket && is_in_key_tree;
        if !is_bucket && !is_in_key_tree {
            self.unconfirmed.read(trees, pair)?;
            if self.unconfirmed.is_full() {
                self.print_unconfirmed(trees)?;
            }
            return Ok(self.flow());
        }
        if !is_prefix && !is_same_entry(trees, pair.each_ref().map(Option::as_ref))? {
            self.print_unconfirmed(trees)?;
            let values = match self.layout {
                _ if is_bucket => [None, None],
                Layout::Unified | Layout::Stat | Layout::Fields { .. } => {
                    read_both(trees, &pair, read_value)?
                }
                Layout::Lines | Layout::Json { .. } => read_both(trees, &pair, read_stored)?,
            };
            if is_in_key_tree {
                self.count_if_encrypted(trees, &pair);
            }
            self.print_difference(trees, &pair, values)?;
        }
        // The content of a deleted bucket is not listed.
        if is_prefix || (is_bucket && pair[1].is_some()) {
            nested.push(Bucket { pair, partial_path: None });
        }
        Ok(self.flow())
    }

    fn flow(&self) -> ControlFlow<()> {
        if self.printer.has_failed() { Break(()) } else { Continue(()) }
    }

    /// Prints the keys that were read so far, if their values differ.
    fn print_unconfirmed(&mut self, trees: [&Vfs; 2]) -> vfs::Result<()> {
        let unconfirmed = mem::take(&mut self.unconfirmed);
        if unconfirmed.has_lost_bytes(trees) {
            return Err(vfs::Error::Lost);
        }
        for (pair, values) in unconfirmed.keys {
            if values[0] != values[1] {
                self.print_difference(trees, &pair, values)?;
            }
        }
        Ok(())
    }

    fn count_if_encrypted(&mut self, trees: [&Vfs; 2], pair: &EntryPair) {
        for (vfs, entry) in trees.into_iter().zip(pair) {
            let Some(entry) = entry else { continue };
            let meet = |piece: &[u8]| self.encrypted.meet(vfs, &entry.path, piece);
            // A key counts once.
            if matches!(vfs.read(entry.attr.ino, 0, PIECE_LEN, meet), Ok(true)) {
                break;
            }
        }
    }

    fn print_difference(
        &mut self,
        trees: [&Vfs; 2],
        pair: &EntryPair,
        values: [Option<Vec<u8>>; 2],
    ) -> vfs::Result<()> {
        let kind = match pair {
            [None, _] => ChangeKind::Added,
            [_, None] => ChangeKind::Deleted,
            _ => ChangeKind::Changed,
        };
        let is_bucket = either(pair).is_some_and(PathEntry::is_bucket);
        let sequences = if is_bucket { read_both(trees, pair, sequence)? } else { [None, None] };
        let _no_progress_line = progress::erase();
        if let Layout::Json { shows_fields } = self.layout {
            let sides = [0, 1].map(|side| match &values[side] {
                Some(value) => Some(Side::Key(value)),
                None => pair[side].is_some().then_some(Side::Bucket(sequences[side])),
            });
            let path = whole_path(trees, pair);
            let has_int_names = trees[1].options().view.names.int;
            let change = JsonChange { kind, path, from: None, has_int_names, sides };
            self.printer.print_json(&change.line(shows_fields));
            return Ok(());
        }
        let [old_len, new_len] = values.each_ref().map(|it| Some(it.as_ref()?.len() as u64));
        let [old, new] = sequences.map(|sequence| sequence.unwrap_or(0));
        let change = ShownChange {
            kind,
            path: line(&either(pair).map(PathEntry::display_path).unwrap_or_default()).into_owned(),
            bucket: is_bucket,
            from: None,
            old_len,
            new_len,
            sequence: (kind != ChangeKind::Deleted && old != new)
                .then_some(SequenceChange { old, new }),
            warnings: Vec::new(),
        };
        if let Layout::Fields { .. } = self.layout {
            (self.summarize)(OwnedChange { change, values });
        } else {
            self.printer.print_values(&change, values.each_ref().map(Option::as_deref));
        }
        Ok(())
    }
}

fn read_stored(vfs: &Vfs, entry: &PathEntry) -> vfs::Result<Option<Vec<u8>>> {
    vfs.stored_value(entry.attr.ino).map(Some)
}

/// Calls `read` for each entry that `pair` has.
fn read_both<T>(
    trees: [&Vfs; 2],
    pair: &EntryPair,
    read: impl Fn(&Vfs, &PathEntry) -> vfs::Result<Option<T>>,
) -> vfs::Result<[Option<T>; 2]> {
    let [old, new] =
        [0, 1].map(|side| pair[side].as_ref().map_or(Ok(None), |entry| read(trees[side], entry)));
    Ok([old?, new?])
}
