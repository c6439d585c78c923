//! A power failure at any point of a commit. The file then holds exactly the old or the new
//! content, passes the check, opens in the real bbolt, and accepts the next commit.

mod compaction;
mod io_errors;
mod states;

use std::collections::HashSet;
use std::fs;
use std::path::Path;

use boltfs::bolt::check::Severity;
use boltfs::bolt::meta::NO_FREELIST;
use boltfs::bolt::{
    CommitError, CommitOptions, Committed, Disk, Error, FreePages, Map, Meta, OpenOptions,
    Snapshot, commit, empty_database,
};

use crate::common::commits::{findings, pages};
use crate::common::disk::{MemDisk, Op};
use crate::common::rng::{Floor, Rng, assert_floor, seeded};
use crate::common::staged::{Item, Staged};
use crate::common::tier::all_cases_in_ci;
use crate::common::{Options, Oracle, TempDir, Tree};
use states::State;

const PAGE_SIZES: [usize; 7] = [512, 512, 1024, 1024, 4096, 4096, 16384];

/// The content that the file is allowed to have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Allowed {
    Old,
    Either,
    New,
}

/// Opens and checks `bytes`, and returns whichever of `old` and `new` it holds.
///
/// # Errors
/// Describes why a power failure must not leave this file.
fn verify_content<'t>(
    bytes: &[u8],
    old: &'t Tree,
    new: &'t Tree,
    allowed: Allowed,
) -> Result<&'t Tree, String> {
    let snapshot = open(bytes)?;
    let reading = crate::common::read::read(&snapshot);
    if let Some((path, e)) = reading.errors.first() {
        return Err(format!("{path:?}: {e}"));
    }
    if let Some(path) = reading.lost.iter().chain(&reading.doubled).next() {
        return Err(format!("{path:?} is listed, and not found"));
    }
    let content = if allowed != Allowed::Old && reading.tree == *new {
        new
    } else if allowed != Allowed::New && reading.tree == *old {
        old
    } else {
        let difference = |tree: &Tree| tree.difference(&reading.tree).unwrap_or_default();
        let old = difference(old);
        let new = difference(new);
        return Err(format!("{allowed:?} content expected; old: {old}; new: {new}"));
    };
    let (report, texts) = findings(&snapshot);
    if report.findings.count(Severity::Error) > 0 {
        return Err(format!("the check finds {texts:?}"));
    }
    Ok(content)
}

fn open(bytes: &[u8]) -> Result<Snapshot, String> {
    Snapshot::open(Map::from(bytes.to_vec()), OpenOptions::default()).map_err(|e| e.to_string())
}

/// Verifies that the file, which holds `content`, accepts another commit.
fn verify_next_commit(rng: &mut Rng, bytes: &[u8], content: &Tree) -> Result<(), String> {
    let disk = MemDisk::new(bytes.to_vec());
    let base = open(bytes)?;
    let (report, _) = findings(&base);
    let mut live = pages(&base, &report);
    live.insert(u64::from(base.slot()));
    disk.guard(&live, base.page_size());
    let mut staged = Staged::new(content, vec![]);
    let key = rng.bytes(3);
    staged.nodes.insert(key, Item::Value(rng.bytes(40)));
    if let Some(name) = content.nodes.keys().next() {
        staged.nodes.remove(name);
    }
    let options = CommitOptions {
        free: report.free.as_ref().filter(|_| rng.one_in(2)),
        ..CommitOptions::default()
    };
    let done = commit(&disk, &base, None, staged.changes(&base, content), &options);
    done.map_err(|e| format!("the next commit: {e}"))?;
    let next = staged.tree();
    verify_content(&disk.bytes(), &next, &next, Allowed::New)
        .map_err(|e| format!("after the next commit: {e}"))?;
    Ok(())
}

/// A database on an in-memory disk, and its content.
struct Case {
    disk: MemDisk,
    tree: Tree,
    page_size: usize,
}

impl Case {
    /// Creates a database with free pages, nested buckets and long values.
    fn random(rng: &mut Rng) -> Case {
        let page_size = *rng.pick(&PAGE_SIZES);
        let mut case = Case {
            disk: MemDisk::new(empty_database(page_size as u32)),
            tree: Tree::default(),
            page_size,
        };
        for _ in 0..rng.range(1, 4) {
            let free_pages = case.free_pages();
            let mut staged = Staged::new(&case.tree, vec![]);
            staged.mutate(rng, page_size.min(1024));
            case.remove_root_keys(&mut staged);
            let options = CommitOptions {
                free: free_pages.as_ref(),
                abandon_freelist: rng.one_in(6),
                ..CommitOptions::default()
            };
            let base = case.disk.snapshot();
            let changes = staged.changes(&base, &case.tree);
            commit(&case.disk, &base, None, changes, &options)
                .expect("the in-memory disk does not fail");
            case.tree = staged.tree();
        }
        if rng.one_in(3) {
            case.rewrite_metas_as_backup(rng);
        }
        case.disk.reset();
        case
    }

    /// Removes plain keys from the root bucket, which bbolt cannot create.
    fn remove_root_keys(&self, staged: &mut Staged) {
        staged.nodes.retain(|_, item| matches!(item, Item::Bucket(_)));
    }

    /// Rewrites the meta pages as `Tx.WriteTo` does for backups and etcd snapshots: slot 0 has the
    /// current state, and slot 1 the same state with the previous transaction ID.
    fn rewrite_metas_as_backup(&mut self, rng: &mut Rng) {
        let meta = *self.disk.snapshot().meta();
        let mut bytes = self.disk.bytes();
        bytes.truncate((meta.hwm as usize * self.page_size).max(4096));
        let txid = meta.txid + rng.below(2) as u64;
        for (slot, txid) in [(0, txid), (1, txid - 1)] {
            let page = boltfs::bolt::Meta { txid, ..meta }.to_page(slot as u8);
            bytes[slot * self.page_size..][..page.len()].copy_from_slice(&page);
        }
        self.disk = MemDisk::new(bytes);
    }

    fn free_pages(&self) -> Option<FreePages> {
        findings(&self.disk.snapshot()).0.free
    }
}

/// Counters that show how much a test has covered.
#[derive(Default, Debug)]
struct Counters {
    commits: usize,
    states: usize,
    old: usize,
    new: usize,
    next_commits: usize,
    by_bbolt: usize,
    written_by_bbolt: usize,
    failures: usize,
}

/// All power failures during one commit. `ops` turned the file `before`, which held `old`, into one
/// that holds `new`.
struct PowerCuts<'a> {
    /// The commit has returned without an error.
    has_succeeded: bool,
    before: &'a [u8],
    ops: &'a [Op],
    old: &'a Tree,
    new: &'a Tree,
    page_size: usize,
}

impl PowerCuts<'_> {
    /// Returns the allowed content after a power failure that follows the first `done` calls.
    fn allowed(&self, done: usize) -> Allowed {
        // A success promises the new content, whatever the writer has synced.
        if self.has_succeeded && done == self.ops.len() {
            return Allowed::New;
        }
        let is_meta =
            |op: &Op| matches!(op, Op::Write { offset, .. } if *offset < 2 * self.page_size as u64);
        match self.ops[..done].iter().rposition(is_meta) {
            None => Allowed::Old,
            Some(meta) if self.ops[meta..done].contains(&Op::Sync) => Allowed::New,
            Some(_) => Allowed::Either,
        }
    }

    fn for_each_state(&self, rng: &mut Rng, verify: &mut dyn FnMut(&mut Rng, State, Allowed)) {
        let mut seen = HashSet::new();
        for done in 0..=self.ops.len() {
            // A state that was allowed earlier may be forbidden now.
            if done > 0 && self.allowed(done) != self.allowed(done - 1) {
                seen.clear();
            }
            let mut states = Vec::new();
            states::for_each_after(rng, self.before, self.ops, done, &mut seen, &mut |state| {
                states.push(state);
            });
            for state in states {
                verify(rng, state, self.allowed(done));
            }
        }
    }

    /// Builds and verifies each state that a power failure can leave.
    fn verify(&self, rng: &mut Rng, bbolt: &mut Bbolt<'_>, counters: &mut Counters) {
        self.for_each_state(rng, &mut |rng, state, allowed| {
            let fail = |why: String| -> ! { panic!("{}: {why}", state.how) };
            let content = verify_content(&state.bytes, self.old, self.new, allowed)
                .unwrap_or_else(|e| fail(e));
            counters.states += 1;
            counters.old += usize::from(content == self.old);
            counters.new += usize::from(content == self.new);
            verify_next_commit(rng, &state.bytes, content).unwrap_or_else(|e| fail(e));
            counters.next_commits += 1;
            bbolt.verify(&state, content, counters).unwrap_or_else(|e| fail(e));
        });
    }
}

/// The real bbolt, which verifies a sample of the states.
struct Bbolt<'d> {
    oracle: &'static Oracle,
    directory: &'d Path,
}

impl Bbolt<'_> {
    /// bbolt reads and checks one state in this many.
    const CHECK_INTERVAL: usize = 25;
    /// bbolt writes to one in this many of those.
    const WRITE_INTERVAL: usize = 5;

    fn verify(
        &mut self,
        state: &State,
        content: &Tree,
        counters: &mut Counters,
    ) -> Result<(), String> {
        // bbolt 1.3 reads the page size only from the first meta page, so it cannot open a file in
        // which that sector is torn.
        if !counters.states.is_multiple_of(Self::CHECK_INTERVAL) || state.torn_within_sector {
            return Ok(());
        }
        let file = self.directory.join("db");
        fs::write(&file, &state.bytes).map_err(|e| e.to_string())?;
        let theirs = self.oracle.dump(&file).map_err(|e| e.to_string())?;
        if let Some(difference) = content.difference(&theirs) {
            return Err(format!("bbolt reads another content: {difference}"));
        }
        let errors = self.oracle.check(&file).map_err(|e| e.to_string())?;
        if !errors.is_empty() {
            return Err(format!("bbolt's check finds {errors:?}"));
        }
        counters.by_bbolt += 1;
        if counters.by_bbolt.is_multiple_of(Self::WRITE_INTERVAL) {
            let options = Options { no_sync: true, ..Options::default() };
            let probe = self.oracle.probe(&file, options).map_err(|e| e.to_string())?;
            if probe.write.is_err() || !probe.after.is_empty() {
                return Err(format!("bbolt's next write fails: {probe:?}"));
            }
            counters.written_by_bbolt += 1;
        }
        Ok(())
    }
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn every_power_cut_leaves_the_old_content_or_the_new() {
    let _all = all_cases_in_ci();
    let directory = TempDir::new("power-cut");
    let mut bbolt = Bbolt { oracle: Oracle::shared(), directory: directory.path() };
    let mut counters = Counters::default();
    // With this many cases, the thresholds at the end hold for any seed.
    seeded(0x9a2e_3bf0_63b4, 900, |_, rng| {
        let mut case = Case::random(rng);
        let base = case.disk.snapshot();
        let free_pages = case.free_pages();
        let options = CommitOptions {
            free: free_pages.as_ref().filter(|_| !rng.one_in(3)),
            abandon_freelist: rng.one_in(10),
            ..CommitOptions::default()
        };
        // As in one mount, later commits have the same base as the first.
        let mut staged = Staged::new(&case.tree, vec![]);
        let mut prior: Option<Committed> = None;
        let mut old: Tree = case.tree.clone();
        for _ in 0..rng.range(1, 3) {
            staged.mutate(rng, case.page_size.min(1024));
            case.remove_root_keys(&mut staged);
            let before = case.disk.bytes();
            case.disk.reset();
            let changes = staged.changes(&base, &case.tree);
            let done = commit(&case.disk, &base, prior.as_ref(), changes, &options);
            prior = Some(done.expect("the in-memory disk does not fail"));
            let new = staged.tree();
            let ops = case.disk.ops();
            let cuts = PowerCuts {
                has_succeeded: true,
                before: &before,
                ops: &ops,
                old: &old,
                new: &new,
                page_size: case.page_size,
            };
            cuts.verify(rng, &mut bbolt, &mut counters);
            counters.commits += 1;
            old = new;
        }
        case.tree = old;
    });
    println!("{counters:?}");
    assert_floor("states", counters.states, Floor { quick: 1500, full: 20_000 });
    assert_floor("old states", counters.old, Floor { quick: 100, full: 1001 });
    assert_floor("new states", counters.new, Floor { quick: 100, full: 1001 });
    assert_floor("states read by bbolt", counters.by_bbolt, Floor { quick: 30, full: 401 });
    assert_floor(
        "states written by bbolt",
        counters.written_by_bbolt,
        Floor { quick: 3, full: 51 },
    );
}

/// Tests the test: a writer that omits a sync, or writes the meta page first, must fail it.
// Quick tier.
#[test]
fn a_writer_without_syncs_is_detected() {
    let _all = all_cases_in_ci();
    type Sabotage = fn(Vec<Op>) -> Vec<Op>;
    let writers: [(&str, Sabotage); 3] = [
        ("no sync before the meta", |mut ops| {
            let sync = ops.iter().position(|op| *op == Op::Sync);
            ops.remove(sync.unwrap());
            ops
        }),
        ("the meta before the pages", |mut ops| {
            let meta = ops.len() - 2;
            let sync = ops.remove(meta + 1);
            let meta = ops.remove(meta);
            ops.insert(0, sync);
            ops.insert(0, meta);
            ops
        }),
        ("no sync after the meta", |mut ops| {
            ops.pop();
            ops
        }),
    ];
    for (what, sabotage) in writers {
        let mut detected = 0;
        let mut commits = 0;
        seeded(0x966a_5c57_be93, 12, |_, rng| {
            let case = Case::random(rng);
            let before = case.disk.bytes();
            let base = case.disk.snapshot();
            let mut staged = Staged::new(&case.tree, vec![]);
            staged.nodes.insert(b"one more".to_vec(), Item::Value(rng.bytes(900)));
            let changes = staged.changes(&base, &case.tree);
            commit(&case.disk, &base, None, changes, &CommitOptions::default()).unwrap();
            let ops = sabotage(case.disk.ops());
            let new = staged.tree();
            let cuts = PowerCuts {
                has_succeeded: true,
                before: &before,
                ops: &ops,
                old: &case.tree,
                new: &new,
                page_size: case.page_size,
            };
            let mut has_bad_state = false;
            cuts.for_each_state(rng, &mut |_, state, allowed| {
                has_bad_state |= verify_content(&state.bytes, &case.tree, &new, allowed).is_err();
            });
            detected += usize::from(has_bad_state);
            commits += 1;
        });
        assert_eq!(detected, commits, "{what} goes unnoticed");
    }
}

fn options_reusing(free: Option<&FreePages>) -> CommitOptions<'_> {
    CommitOptions { free, ..CommitOptions::default() }
}

/// A commit based on the older state leaves the newest state, the new one, or, if its meta page is
/// torn, the older one. Neither it nor a second commit overwrites a page of the newest state.
// Quick tier.
#[test]
fn a_commit_on_the_older_state_survives_power_cuts() {
    let _all = all_cases_in_ci();
    let mut states = 0;
    let mut commits = 0;
    seeded(0xf024_ad69_0a5d, 150, |_, rng| {
        let case = Case::random(rng);
        let older = case.disk.snapshot();
        let mut staged = Staged::new(&case.tree, vec![]);
        staged.mutate(rng, case.page_size.min(1024));
        let free_pages = case.free_pages();
        let options = options_reusing(free_pages.as_ref());
        let changes = staged.changes(&older, &case.tree);
        let newest = commit(&case.disk, &older, None, changes, &options)
            .expect("the in-memory disk does not fail");
        let newest_tree = staged.tree();
        let before = case.disk.bytes();
        let open_options = OpenOptions { meta: Some(older.slot()), ..OpenOptions::default() };
        let base = Snapshot::open(Map::from(before.clone()), open_options).unwrap();
        let now = case.disk.snapshot();
        let mut live = pages(&now, &findings(&now).0);
        let (report, _) = findings(&base);
        live.extend(pages(&base, &report).iter());
        live.insert(u64::from(base.slot()));
        let mut staged = Staged::new(&case.tree, vec![]);
        let mut prior: Option<Committed> = None;
        let mut old: Tree = newest_tree;
        for round in 0..2 {
            staged.mutate(rng, case.page_size.min(1024));
            let before = case.disk.bytes();
            case.disk.reset();
            if round > 0 {
                live.remove(u64::from(base.slot()));
            }
            case.disk.guard(&live, case.page_size);
            let options = options_reusing(report.free.as_ref());
            let changes = staged.changes(&base, &case.tree);
            let done = commit(&case.disk, &base, prior.as_ref(), changes, &options)
                .expect("the in-memory disk does not fail");
            assert!(done.meta.txid > newest.meta.txid);
            // A freelist is stored if the base has one.
            let has_list = |meta: &Meta| meta.freelist != NO_FREELIST;
            assert_eq!(has_list(&done.meta), has_list(base.meta()));
            let new = staged.tree();
            let ops = case.disk.ops();
            let cuts = PowerCuts {
                has_succeeded: true,
                before: &before,
                ops: &ops,
                old: &old,
                new: &new,
                page_size: case.page_size,
            };
            cuts.for_each_state(rng, &mut |_, state, allowed| {
                let as_is = verify_content(&state.bytes, &old, &new, allowed);
                let torn = state.torn_within_sector && round == 0;
                let falls_back = as_is.is_err()
                    && torn
                    && verify_content(&state.bytes, &case.tree, &case.tree, allowed).is_ok();
                assert!(as_is.is_ok() || falls_back, "{}: {as_is:?}", state.how);
                states += 1;
            });
            commits += 1;
            old = new;
            prior = Some(done);
        }
    });
    println!("{commits} commits over an older state, {states} states");
    assert!(commits > 0 && states > 10 * commits);
}
