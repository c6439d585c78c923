//! `boltfs diff DB1 DB2`: compares two databases.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::sync::Arc;

use crate::fs::overlay::diff::pending::{ChangeValue, SequenceChange, ShownChange, ShownKind};
use crate::fs::overlay::{Values, ViewOptions};
use crate::fs::program::TREE;
use crate::fs::vfs::{self, Vfs};
use crate::host::command_line::CommandLine;
use crate::host::failure::{Failure, Result};
use crate::host::terminal::logging;
use crate::host::terminal::message::Note;
use crate::host::terminal::progress::{self, Phase, ProgressReporter};
use crate::host::text::visible::line;
use crate::ops::diff::Printer;
use crate::ops::direct::compare::{for_each_difference_with_progress, is_same_entry, sequence};
use crate::ops::direct::path::{PathEntry, for_each_child, lookup, root};
use crate::ops::direct::value::{EncryptedValues, PIECE_LEN, read_value};
use crate::store::Store;

/// Prints the differences between two stores that were opened with [`stored_view`]; with `stat`
/// only a summary. If both have a key tree, its keys and objects are compared in place of its
/// records. Returns the exit status.
///
/// # Errors
/// A database cannot be read.
pub fn print_differences(
    old_store: &Store,
    new_store: &Store,
    view: &ViewOptions,
    stat: bool,
) -> Result<u8> {
    let mut printer = Printer::new(view.form_in_buckets(), stat);
    let to_failure = |e: vfs::Error| {
        let [old, new] = [old_store, new_store].map(|store| CommandLine::on("check", store.path()));
        Failure::of(format!("the databases cannot be compared: {e}")).with_all([
            Note::hint("see if the old one is damaged").run(old),
            Note::hint("see if the new one is damaged").run(new),
        ])
    };
    let old = old_store.vfs();
    let new = new_store.vfs();

    let progress = ProgressReporter::shown(new_store.path());
    let mut on_compared = progress_counter(&progress, &new);
    let old_objects = object_view(old_store, view);
    let new_objects = object_view(new_store, view);

    // The MVCC records are not listed again as a bucket if they were compared as keys.
    let mut skipped_bucket = None;
    let mut encrypted = EncryptedValues::default();
    if let Some(program) = new.program() {
        let names = program.names();
        let old_keys = lookup(&old_objects, TREE.as_ref());
        let new_keys = lookup(&new_objects, TREE.as_ref());
        let old_keys = old_keys.map_err(to_failure)?;
        let new_keys = new_keys.map_err(to_failure)?;
        if old_keys.is_some() && new_keys.is_some() {
            let trees = [&old_objects, &new_objects];
            encrypted = print_keys(trees, [old_keys, new_keys], &mut on_compared, &mut printer)
                .map_err(to_failure)?;
            skipped_bucket = Some(names.records.as_bytes());
        }
    }

    let mut old_buckets = children_by_name(&old, &root(old_store)?).map_err(to_failure)?;
    let mut new_buckets = children_by_name(&new, &root(new_store)?).map_err(to_failure)?;
    let mut names: BTreeSet<_> = old_buckets.keys().cloned().collect();
    names.extend(new_buckets.keys().cloned());
    if let Some(name) = skipped_bucket {
        names.remove(&(name.to_vec(), true));
    }
    for name in names {
        let pair = [old_buckets.remove(&name), new_buckets.remove(&name)];
        print_top_level([&old, &new], pair, &mut on_compared, &mut printer).map_err(to_failure)?;
    }

    // Clear the progress line before the rest of the output is flushed. The guard only holds back
    // updates of the line, and none follows.
    drop(progress::erase());
    let status = printer.finish()?;
    encrypted.warning("compared as stored").into_iter().for_each(logging::warn);
    Ok(status)
}

/// Returns the entries by name and kind: a key and a bucket of the same name are not a pair.
fn children_by_name(
    vfs: &Vfs,
    parent: &PathEntry,
) -> vfs::Result<BTreeMap<(Vec<u8>, bool), PathEntry>> {
    let mut children = BTreeMap::new();
    for_each_child(vfs, parent, &mut |entry| {
        children.insert((entry.name.clone(), entry.is_bucket()), entry);
        ControlFlow::Continue(())
    })?;
    Ok(children)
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
fn object_view(store: &Store, view: &ViewOptions) -> Vfs {
    let vfs = store.vfs();
    let mut options = vfs.options().clone();
    Arc::make_mut(&mut options.view).raw = view.raw;
    Vfs::new(vfs.snapshot().clone(), options)
}

/// Prints the etcd keys that differ. Their directories are not buckets, and are not reported.
/// Returns the keys among them that could not be decrypted.
fn print_keys(
    trees: [&Vfs; 2],
    pair: [Option<PathEntry>; 2],
    on_compared: &mut dyn FnMut(u64),
    printer: &mut Printer,
) -> vfs::Result<EncryptedValues> {
    let mut encrypted = EncryptedValues::default();
    let mut stack = vec![pair];
    while let Some(pair) = stack.pop()
        && !printer.has_failed()
    {
        for_each_difference_with_progress(trees, pair, on_compared, &mut |a, b| match (a, b) {
            // The comparison descends into an added directory, but not into a deleted one.
            (Some(a), None) if a.is_bucket() => {
                stack.push([Some(a.clone()), None]);
                Ok(ControlFlow::Continue(()))
            }
            (None, Some(b)) if b.is_bucket() => Ok(ControlFlow::Continue(())),
            _ => {
                for (vfs, entry) in trees.into_iter().zip([a, b]) {
                    let Some(entry) = entry else { continue };
                    let meet = |piece: &[u8]| encrypted.meet(vfs, &entry.path, piece);
                    // A key counts once.
                    if matches!(vfs.read(entry.attr.ino, 0, PIECE_LEN, meet), Ok(true)) {
                        break;
                    }
                }
                print_difference(trees, [a, b], printer)
            }
        })?;
    }
    Ok(encrypted)
}

/// Prints the differences of a top-level entry and its contents.
fn print_top_level(
    trees: [&Vfs; 2],
    pair: [Option<PathEntry>; 2],
    on_compared: &mut dyn FnMut(u64),
    printer: &mut Printer,
) -> vfs::Result<()> {
    let [a, b] = pair.each_ref().map(Option::as_ref);
    if !is_same_entry(trees, [a, b])? && print_difference(trees, [a, b], printer)?.is_break() {
        return Ok(());
    }
    // The content of a deleted bucket is not listed.
    if !b.is_some_and(PathEntry::is_bucket) {
        return Ok(());
    }
    for_each_difference_with_progress(trees, pair, on_compared, &mut |a, b| {
        print_difference(trees, [a, b], printer)
    })
}

/// Prints one difference. Breaks after a write error.
fn print_difference(
    trees: [&Vfs; 2],
    [a, b]: [Option<&PathEntry>; 2],
    printer: &mut Printer,
) -> vfs::Result<ControlFlow<()>> {
    let change = describe_change(trees, [a, b])?;
    let values = [read_entry_value(trees[0], a)?, read_entry_value(trees[1], b)?];
    let sides = values.each_ref().map(|value| value.as_deref().map(ChangeValue::of));
    let _no_progress_line = progress::erase();
    Ok(printer.print_change(&change, sides))
}

fn read_entry_value(vfs: &Vfs, entry: Option<&PathEntry>) -> vfs::Result<Option<Vec<u8>>> {
    entry.map_or(Ok(None), |entry| read_value(vfs, entry))
}

fn describe_change(
    [old, new]: [&Vfs; 2],
    [a, b]: [Option<&PathEntry>; 2],
) -> vfs::Result<ShownChange> {
    let entry = b.or(a);
    let sequence_of = |vfs, entry: Option<&PathEntry>| match entry {
        Some(entry) if entry.is_bucket() => sequence(vfs, entry),
        _ => Ok(None),
    };
    let sequences = SequenceChange {
        old: sequence_of(old, a)?.unwrap_or(0),
        new: sequence_of(new, b)?.unwrap_or(0),
    };
    let kind = match (a, b) {
        (None, _) => ShownKind::Added,
        (_, None) => ShownKind::Deleted,
        _ => ShownKind::Changed,
    };
    Ok(ShownChange {
        kind,
        path: line(&entry.map(PathEntry::display_path).unwrap_or_default()).into_owned(),
        bucket: entry.is_some_and(PathEntry::is_bucket),
        from: None,
        old_len: None,
        new_len: None,
        sequence: (b.is_some() && sequences.old != sequences.new).then_some(sequences),
        warnings: Vec::new(),
    })
}
