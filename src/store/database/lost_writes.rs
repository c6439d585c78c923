//! Runs the tests for lost writes, and words the messages about them that several commands share.
//! [`LostWriteVerdict`](super::verdict::LostWriteVerdict) decides what the results mean.

use std::path::Path;

use super::advice::salvage_command;
use crate::bolt::check::{Report, show_path};
use crate::bolt::lost_writes::{self, Evidence, Examination, Rollback};
use crate::bolt::salvage::search::{RootSummary, far_larger_root};
use crate::bolt::{Map, Metas, Snapshot, salvage};
use crate::fs::program::Program;
use crate::host::command_line::CommandLine;
use crate::host::terminal::message::Note;
use crate::host::terminal::progress::{Phase, ProgressReporter};
use crate::host::text::plural::count;
use crate::value::dump::path::push_name;
use crate::value::name::Parent;

/// Returns the warning before an application starts on a database that lacks some of its records.
/// containerd and Docker delete the data that their database does not mention.
pub fn back_up_data_directory() -> Note {
    Note::warning(
        "back up the application's data directory first; it may delete what its \
        database lacks",
    )
}

/// Maximum number of buckets that a sentence names.
const MAX_NAMED: usize = 5;

/// Runs all tests on `state`, whose check gave `report`, for a caller that needs no cure.
pub fn examine(
    state: &Snapshot,
    program: Option<&dyn Program>,
    report: Report,
    progress: &ProgressReporter,
) -> Examination {
    let mut examination = find_stale_pages(state, program, report);
    search_other_roots(&mut examination, state, program, progress);
    examination
}

/// Completes the `examination` of [`find_stale_pages`] with the test that can read the whole file.
pub(super) fn search_other_roots(
    examination: &mut Examination,
    state: &Snapshot,
    program: Option<&dyn Program>,
    progress: &ProgressReporter,
) {
    // A far larger tree under another root suggests lost writes, unless the application shrinks its
    // tree regularly. The only known program, etcd, deletes most records at every compaction.
    let shrinks_regularly = program.is_some();
    if !shrinks_regularly {
        let tick = progress.each(Phase::Searching, state.meta().hwm);
        examination.compare_with_other_roots(state, &tick);
    }
}

/// Runs the tests that read only the pages of `state`, with those that `program` makes possible.
///
/// In etcd's bucket `key`, a leaf without any MVCC record counts as stale.
pub(super) fn find_stale_pages(
    state: &Snapshot,
    program: Option<&dyn Program>,
    report: Report,
) -> Examination {
    let mut examination = lost_writes::examine(state, report);
    if let Some(program) = program {
        let records = program.names().records.as_bytes();
        let is_record_key = |key: &[u8]| program.is_record_key(key);
        examination.reject_foreign_leaves(state, records, &is_record_key);
        examination.distrust_overwritten_state(state, records, &is_record_key);
    }
    examination
}

/// Says how far the keys of a state that is not verified can be trusted. `scope` follows "keys".
pub fn describe_suspicion(examination: &Examination, scope: &str) -> String {
    let keys = count(examination.report.counts.keys, "key");
    format!("{keys}{scope} can be read, but some may be stale or missing")
}

/// Returns the steps that replace or delete the first of the zeroed values of the database at `path`.
pub fn advise_replacing(path: &Path, examination: &Examination) -> Vec<Note> {
    let Some(keys) = examination.zeroed_values.first() else {
        return Vec::new();
    };
    let mut key = Vec::new();
    for (depth, name) in keys.iter().enumerate() {
        if depth > 0 {
            key.push(b'/');
        }
        push_name(&mut key, name, Parent::at_depth(depth));
    }
    let key = String::from_utf8_lossy(&key);
    // The path has the names without `--int`, and `put --exact` takes no `--values`.
    let on_key = |name| {
        CommandLine::on(name, path).without("--int").without("--values").flag("--exact").arg(&*key)
    };
    let values = count(examination.zeroed_values.len() as u64, "value");
    let mut notes = vec![
        Note::fact(format!(
            "no rollback restores the zeroed part of {values}; all other keys can be read"
        )),
        Note::hint("to see what is left of the value").run(on_key("cat")),
        Note::hint("to delete the key").run(on_key("rm")),
        Note::hint("to store the right value").run(on_key("put").placeholder("FILE")),
    ];
    if examination.zeroed_values.len() > 1 {
        notes.push(Note::hint("then, for the next key").run(CommandLine::on("check", path)));
    }
    notes
}

/// Names the state of `rollback`: "transaction 7".
pub fn describe_state(rollback: &Rollback) -> String {
    match rollback.txid {
        Some(txid) => format!("transaction {txid}"),
        None => format!("the state of root page {}", rollback.state.meta().root),
    }
}

/// Says why the state of `rollback` is trusted, as the rest of a sentence about it.
pub fn describe_evidence(rollback: &Rollback) -> &'static str {
    if !rollback.examination.is_verified() {
        return "has a readable tree, but shows signs of a lost write itself";
    }
    match rollback.evidence {
        Evidence::Freelist => "passes all tests, and a freelist accounts for each of its pages",
        Evidence::Structure => "passes all tests, but no freelist confirms it",
    }
}

/// Says what `rollback` costs, in keys.
pub fn describe_cost(rollback: &Rollback) -> String {
    let cost = &rollback.cost;
    let (after, now) = (rollback.keys_after(), rollback.keys_now);
    let comparison =
        if after == now { ", as before".to_owned() } else { format!(" instead of {now}") };
    let changed = match cost.changed {
        keys if !rollback.has_uncounted_changes => format!("{keys} changed"),
        0 => "and any value may be older".to_owned(),
        keys => format!("{keys} changed, and any other value may be older"),
    };
    format!(
        "{}{comparison}: {} restored, {} lost, {changed}",
        count(after, "key"),
        cost.added,
        cost.removed,
    )
}

/// Names the buckets that `rollback` changes, if any.
pub fn differing_buckets(rollback: &Rollback) -> Option<Note> {
    let cost = &rollback.cost;
    let buckets = list_buckets(&cost.buckets, cost.bucket_count);
    (cost.bucket_count > 0).then(|| Note::fact(format!("buckets that differ: {buckets}")))
}

/// Says what a salvage from `root` gives: "120 keys in users, posts".
pub fn describe_root(root: &RootSummary) -> String {
    let first: Vec<_> =
        root.buckets.iter().take(MAX_NAMED).map(|name| vec![name.clone()]).collect();
    format!("{} in {}", count(root.keys, "key"), list_buckets(&first, root.buckets.len() as u64))
}

/// Returns the offer of a root that gives far more than the `keys` below the root page `taken`, if
/// the damaged file `map` at `path` has one.
pub fn offer_larger_root(
    path: &Path,
    map: &Map,
    taken: u64,
    keys: u64,
    progress: &ProgressReporter,
) -> Option<Note> {
    let tick = progress.each(
        Phase::Searching,
        map.len() as u64 / Metas::find(map).map_or(1, |metas| u64::from(metas.page_size)),
    );
    let root = map.steady(|| far_larger_root(map, taken, keys, &tick))?;
    let text = format!(
        "instead of {}, an unconfirmed root gives {}",
        count(keys, "key"),
        describe_root(&root)
    );
    Some(Note::warning(text).run(salvage_command(path).option("--root", root.page)))
}

/// Names the first of `total` buckets, and counts the others.
pub fn list_buckets(paths: &[salvage::Path], total: u64) -> String {
    let name = |path: &salvage::Path| {
        if path.is_empty() { "the root bucket".to_owned() } else { show_path(path) }
    };
    let names: Vec<_> = paths.iter().take(MAX_NAMED).map(name).collect();
    match total.saturating_sub(names.len() as u64) {
        0 => names.join(", "),
        more => format!("{}, and {more} more", names.join(", ")),
    }
}

/// Warns of each bucket of `state` with holes in its consecutive IDs. The top-level bucket
/// `skipped` is left out.
pub fn describe_id_gaps(state: &Snapshot, skipped: &[u8]) -> Vec<Note> {
    let gaps = lost_writes::id_gaps(state, skipped);
    let warnings = gaps.iter().map(|gap| {
        Note::warning(format!(
            "bucket {}: its IDs have {}, the first from {} to {} ({})",
            show_path(&gap.bucket),
            count(gap.holes, "hole"),
            gap.first.start(),
            gap.first.end(),
            count(gap.missing, "missing ID"),
        ))
    });
    // The layout of HashiCorp's raft-boltdb, which Consul, Vault and Nomad use.
    let is_raft_log = gaps.iter().any(|gap| gap.bucket == [b"logs"])
        && state.root().iter().flatten().any(|element| element.key == b"conf");
    let advice = [
        Note::fact("a raft log does not work with a hole"),
        Note::hint(
            "if the cluster has other servers, join this one again with an empty data \
            directory",
        ),
    ];
    warnings.chain(advice.into_iter().filter(|_| is_raft_log)).collect()
}
