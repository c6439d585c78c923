//! Runs `boltfs undo` in random histories of a database, against a model. bbolt reads the file
//! after each step.
//!
//! An undo restores exactly what its commit changed and keeps every later write, or it refuses and
//! leaves the file unchanged. The model also says when it must succeed. A history is a series of
//! rounds: a commit of boltfs, an [`Event`], and undos of that commit and of earlier ones.

mod generate;
mod range;
mod range_promise;
mod revert;
mod scripts;
mod undo;
mod world;

use std::fs;

use self::generate::{FORMS, Form};
use self::revert::{Change, set, text};
use self::world::{Backup, Counts, World};
use crate::common::fs::{bucket, tree, value};
use crate::common::rng::{Floor, Rng, assert_floor, seeded};

/// An event between a commit and its undo.
#[derive(Clone, Copy)]
enum Event {
    /// bbolt writes anywhere.
    Writes,
    /// bbolt writes where the commit did.
    NearbyWrite,
    /// boltfs adds a key and raises a sequence, and bbolt adds a key to the same bucket.
    SequenceInUse,
    Commit,
    TwoCommitsOfOneMount,
    CommitWithoutRecord,
    InterruptedBbolt,
    InterruptedBoltfs,
    /// bbolt commits, its next commit is interrupted, and the last transaction is rolled back.
    RollbackAfterInterruption,
    CompactionByBoltfs,
    CompactionByBbolt,
    BackupCopied,
    BackupRenamed,
    /// The state before the commit is restored, and bbolt uses the transaction number again.
    NumberReused,
    OtherDatabase,
    Export,
}

/// The events, and how often each occurs in three histories of nine rounds.
const EVENTS: [(Event, usize); 16] = [
    (Event::Writes, 2),
    (Event::NearbyWrite, 9),
    (Event::SequenceInUse, 1),
    (Event::Commit, 1),
    (Event::TwoCommitsOfOneMount, 1),
    (Event::CommitWithoutRecord, 1),
    (Event::InterruptedBbolt, 1),
    (Event::InterruptedBoltfs, 1),
    (Event::RollbackAfterInterruption, 1),
    (Event::CompactionByBoltfs, 2),
    (Event::CompactionByBbolt, 1),
    (Event::BackupCopied, 1),
    (Event::BackupRenamed, 1),
    (Event::NumberReused, 1),
    (Event::OtherDatabase, 1),
    (Event::Export, 1),
];

/// The lowest counts in the quick and in the full tier.
const FLOORS: &[(&str, usize, usize)] = &[
    ("attempted rollbacks after an interruption", 1, 8),
    ("conflicts", 2, 40),
    ("conflicts in a moved bucket", 1, 5),
    ("dry runs", 2, 25),
    ("exports across an undo", 1, 8),
    ("partial undos", 1, 12),
    ("refusals of a history that went back", 1, 3),
    ("refusals of another file", 1, 12),
    ("refusals without a record", 1, 6),
    ("rollbacks", 2, 20),
    ("rollbacks after an interruption", 0, 2),
    ("stale records of the last transaction", 1, 6),
    ("undos after a compaction", 1, 10),
    ("undos after an interruption", 1, 10),
    ("undos after later writes", 6, 60),
    ("undos of Undo", 2, 30),
    ("undos of a second commit", 1, 4),
    ("undos that keep a sequence", 1, 8),
    ("undos that raise a sequence", 1, 8),
];

// Proves U75, U80, U81, U82.
#[test]
fn an_undo_reverts_its_commit_and_keeps_later_writes() {
    let mut counts = Counts::new();
    seeded(0x0d02, 30, |seed, rng| {
        let mut world = World::new(generate::content(rng), &mut counts);
        let mut backups = Vec::new();
        let mut forms = FORMS.to_vec();
        for event in events_of(seed) {
            let form = forms.swap_remove(rng.below(forms.len()));
            if world.state.content.count().0 < 3 {
                world.application_commits(generate::content(rng));
            }
            backups.push(world.backup());
            let Some(txid) = commit(&mut world, rng, form) else { continue };
            run_event(&mut world, rng, event, &backups);
            world.undo(rng, txid);
            let further = match rng.below(8) {
                0 | 1 => world.state.txid,
                2 | 3 => rng.pick(&world.records).txid,
                4 => rng.range(2, world.state.txid as usize + 1) as u64,
                _ => continue,
            };
            world.undo(rng, further);
        }
        undo_equal_values(&mut world, rng);
        undo_after_sequence_reset(&mut world, rng);
    });
    println!("{counts:#?}");
    let count = |what: &str| counts.get(what).copied().unwrap_or(0);
    for what in FORMS.map(|form| format!("undos of {form:?}")) {
        assert_floor(&what, count(&what), Floor { quick: 1, full: 5 });
    }
    for &(what, quick, full) in FLOORS {
        assert_floor(what, count(what), Floor { quick, full });
    }
}

// A value of this size would slow down every step of a random history.
// Proves U81.
#[test]
fn a_later_change_in_the_middle_of_a_large_value_is_a_conflict() {
    let content = |large: &[u8], small| {
        tree([("b", bucket([("large", value(large)), ("small", value(small))]))])
    };
    let mut large = vec![b'x'; 1_100_000];
    let change =
        Change { before: content(b"old", "old"), after: content(&large, "new"), moved: None };
    let mut counts = Counts::new();
    let mut world = World::new(change.before.clone(), &mut counts);
    fs::write(world.case.join("large"), &large).unwrap();
    let script = "boltfs db mnt -- sh -ec 'cp large mnt/b; printf new >mnt/b/small'";
    let txid = world.commit("Mount", script, change);
    large[550_000] = b'y';
    world.application_commits(content(&large, "new"));
    world.undo(&mut Rng::new(0), txid);
    content(&large, "old").assert_same(&world.state.content, "after --partial");
}

/// Returns the events of one history. Each group of three seeds shares out all [`EVENTS`], so that
/// the quick tier has each of them.
fn events_of(seed: u64) -> Vec<Event> {
    let mut events: Vec<_> = EVENTS.iter().flat_map(|&(event, times)| vec![event; times]).collect();
    let mut rng = Rng::new(seed / 3);
    events.sort_by_cached_key(|_| rng.next());
    events.chunks(FORMS.len()).nth((seed % 3) as usize).unwrap().to_vec()
}

/// Commits a random change with boltfs. Returns the number of the transaction.
fn commit(world: &mut World<'_>, rng: &mut Rng, form: Form) -> Option<u64> {
    let (script, change) = generate::commit(rng, form, &world.state.content)?;
    Some(world.commit(&format!("{form:?}"), &script, change))
}

fn commit_without_record(world: &mut World<'_>, rng: &mut Rng) {
    let form = *rng.pick(&FORMS);
    if let Some((script, change)) = generate::commit(rng, form, &world.state.content) {
        world.commit_without_record(&script, change);
    }
}

fn write_anywhere(world: &mut World<'_>, rng: &mut Rng) {
    world.application_commits(generate::application_write(rng, &world.state.content, None));
}

fn write_nearby(world: &mut World<'_>, rng: &mut Rng) {
    let near = world.records.last().map(|record| &record.change);
    world.application_commits(generate::application_write(rng, &world.state.content, near));
}

fn write_heartbeat(world: &mut World<'_>, rng: &mut Rng) {
    let mut after = world.state.content.clone();
    set(&mut after, &[b"app".to_vec()], Some(bucket([("heartbeat", value(generate::word(rng)))])));
    world.application_commits(after);
}

/// Runs `event`. The last of `backups` is the state before the last commit.
fn run_event(world: &mut World<'_>, rng: &mut Rng, event: Event, backups: &[Backup]) {
    match event {
        Event::Writes => (0..rng.range(1, 4)).for_each(|_| write_anywhere(world, rng)),
        Event::NearbyWrite => write_nearby(world, rng),
        Event::SequenceInUse => undo_used_sequence(world, rng),
        Event::Commit => {
            let form = *rng.pick(&FORMS);
            commit(world, rng, form);
        }
        Event::TwoCommitsOfOneMount => undo_two_commits(world, rng),
        Event::CommitWithoutRecord => {
            commit_without_record(world, rng);
            world.undo(rng, world.state.txid);
        }
        Event::InterruptedBbolt => world.interrupt(|world| write_nearby(world, rng)),
        Event::InterruptedBoltfs => world.interrupt(|world| commit_without_record(world, rng)),
        Event::RollbackAfterInterruption => {
            // Commits of the same shape reuse each other's pages, so the check sees no damage.
            write_heartbeat(world, rng);
            write_heartbeat(world, rng);
            world.interrupt(|world| write_heartbeat(world, rng));
            world.undo(rng, world.state.txid);
        }
        Event::CompactionByBoltfs => {
            (0..rng.below(2)).for_each(|_| write_anywhere(world, rng));
            world.compact_with_boltfs();
        }
        Event::CompactionByBbolt => world.compact_with_bbolt(),
        Event::BackupCopied => {
            // With the same content, only the transaction number shows that the history went back.
            let content = world.state.content.clone();
            world.overwrite(backups[rng.below(backups.len() - 1)].clone());
            if content != world.state.content && !rng.one_in(4) {
                world.application_commits(content);
            }
        }
        Event::BackupRenamed => {
            write_anywhere(world, rng);
            world.replace(if rng.one_in(2) { world.backup() } else { rng.pick(backups).clone() });
        }
        Event::NumberReused => {
            world.overwrite(backups.last().unwrap().clone());
            write_nearby(world, rng);
        }
        Event::OtherDatabase => {
            let similar = generate::application_write(rng, &world.state.content, None);
            world.replace(Backup::create(similar));
            (0..rng.below(4)).for_each(|_| write_anywhere(world, rng));
        }
        Event::Export => export_across_undo(world, rng),
    }
}

fn undo_used_sequence(world: &mut World<'_>, rng: &mut Rng) {
    let before = world.state.content.clone();
    let Some(txid) = commit(world, rng, Form::Load) else { return };
    let mut after = world.state.content.clone();
    for path in before.bucket_paths() {
        let bucket = after.bucket_mut(&path).unwrap();
        if bucket.seq != before.bucket(&path).unwrap().seq {
            bucket.seq += rng.below(2) as u64;
            bucket.nodes.insert(generate::word(rng).into_bytes(), value("later"));
        }
    }
    world.application_commits(after);
    world.undo(rng, txid);
}

/// Undoes a commit among keys with few different values, after the application has changed one.
fn undo_equal_values(world: &mut World<'_>, rng: &mut Rng) {
    let path = |user: usize| [b"roles".to_vec(), format!("u{user}").into_bytes()];
    let [before, after] = [(); 2].map(|()| {
        let mut content = world.state.content.clone();
        set(&mut content, &[b"roles".to_vec()], Some(bucket([("id", value(generate::word(rng)))])));
        for user in 0..8 {
            let role = (!rng.one_in(6)).then(|| value(*rng.pick(&["admin", "guest"])));
            set(&mut content, &path(user), role);
        }
        content
    });
    world.application_commits(before.clone());
    let script = generate::in_mount(&generate::commands(&mut before.clone(), &after));
    let mut later = after.clone();
    let txid = world.commit("equal values", &script, Change { before, after, moved: None });
    for _ in 0..2 {
        set(&mut later, &path(rng.below(8)), Some(value("editor")));
    }
    world.application_commits(later);
    world.undo(rng, txid);
}

/// Undoes a deletion after the application has created the bucket again, with a new sequence.
fn undo_after_sequence_reset(world: &mut World<'_>, rng: &mut Rng) {
    let path = [b"orders".to_vec(), b"old".to_vec()];
    let create = |world: &mut World<'_>, key, sequence| {
        let mut content = world.state.content.clone();
        set(&mut content, &path[..1], Some(bucket([(key, value("paid"))])));
        content.bucket_mut(&path[..1]).unwrap().seq = sequence;
        world.application_commits(content);
    };
    create(world, "old", 4);
    let deleted = &path[..1 + rng.below(2)];
    let mut change = Change::starting_at(&world.state.content);
    set(&mut change.after, deleted, None);
    let txid = world.commit("Remove", &format!("boltfs rm -r db {}", text(deleted)), change);
    create(world, "new", rng.below(6) as u64);
    // The transaction before the deletion is the application's.
    world.undo(rng, txid - 1);
    world.undo(rng, txid);
}

/// Commits twice in one mount, and undoes both commits in either order.
fn undo_two_commits(world: &mut World<'_>, rng: &mut Rng) {
    let Some((script, [first, second])) = generate::two_commits(rng, &world.state.content) else {
        return;
    };
    world.state.txid += 1;
    world.record("Mount", first);
    let mut txids = [world.state.txid, world.commit("a second commit", &script, second)];
    txids.rotate_left(rng.below(2));
    for txid in txids {
        world.undo(rng, txid);
    }
}

/// Exports the database, undoes its last transaction, and applies an edit of the export. The
/// `apply` must commit that edit alone, and not bring back the undone changes.
fn export_across_undo(world: &mut World<'_>, rng: &mut Rng) {
    if rng.one_in(2) {
        write_anywhere(world, rng);
    }
    let name = generate::word(rng);
    world.sh(&format!("boltfs export db x; mkdir x/{name}; printf v >x/{name}/k")).expect_success();
    let exported = world.state.content.clone();
    world.undo(rng, world.state.txid);
    let before = world.state.content.clone();
    if before.count() != exported.count() {
        world.assert_refused("boltfs apply x");
    }
    let mut after = before.clone();
    set(&mut after, &[name.into_bytes()], Some(bucket([("k", value("v"))])));
    world.commit("Apply", "boltfs apply --merge x; rm -r x", Change { before, after, moved: None });
    world.undo(rng, world.state.txid);
    world.count("exports across an undo");
}
