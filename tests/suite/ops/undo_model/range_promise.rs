//! Checks the promise of `undo A..B` in the histories of [`scripts`](super::scripts): with exit
//! status 0, no write of the application is lost or reverted, and no value loses its only copy.
//! bbolt reads each result. The limits that the reference states are counted.

use super::revert::{Change, Path, node, set, text};
use super::scripts::{Application, History, Keys, Values, keys};
use super::world::{Counts, World};
use crate::common::rng::{Floor, Rng, assert_floor, seeded};
use crate::common::{Oracle, Tree};

/// The start of the hint that only the conflicts of the whole range get.
const FORCE_HINT: &str = "to overwrite these later writes";

/// Undoes the script into a new file. Returns the result, or else the refusal.
fn undo(world: &mut World<'_>, history: &History, flags: &str) -> Result<Tree, String> {
    let (first, last) = (history.txids[0], history.txids[history.txids.len() - 1]);
    let output =
        world.sh(&format!("rm -f out; boltfs undo db {first}..{last} --output out {flags}"));
    if output.is_success() {
        return Ok(Oracle::shared().dump(&world.case.join("out")).unwrap());
    }
    assert!(output.code() == Some(1) && !world.case.join("out").exists(), "{output}");
    if output.stderr.contains("nothing to undo") {
        return Ok(world.state.content.clone());
    }
    assert!(output.stderr.contains("with later writes"), "{output}");
    Err(output.stderr)
}

/// Returns the keys at which `result` lacks the application's last write.
fn lost_writes(history: &History, result: &Keys) -> Vec<Path> {
    let writes = history.writes.iter();
    let lost = writes.filter(|(path, written)| result.get(*path) != written.as_ref());
    lost.map(|(path, _)| path.clone()).collect()
}

/// Asserts that `result` has each value of `now` that was there before the script, or that the
/// application has written. If the application has replaced a value, its copies may go too.
fn assert_no_value_is_lost(history: &History, now: &Keys, result: &Keys) {
    for (path, value) in now {
        let is_precious = value.starts_with(b"first") || value.starts_with(b"application");
        if is_precious && !history.replaced.contains(value) {
            assert!(result.values().any(|it| it == value), "{} was the only copy", text(path));
        }
    }
}

/// Asserts that the application does not get an ID again whose key it still has.
fn assert_no_id_is_reused(history: &History, now: &Tree, result: &Tree) {
    for (path, &id) in &history.ids {
        let parent = &path[..path.len() - 1];
        let is_kept = node(result, path).is_some() && node(result, path) == node(now, path);
        if is_kept && !history.superseded.contains(path) {
            let floor = id.min(now.bucket(parent).unwrap().seq);
            assert!(result.bucket(parent).unwrap().seq >= floor, "{} is reused", text(path));
        }
    }
}

/// Counts the stated limits that `result` shows in the undo of a whole range.
fn count_limits(world: &mut World<'_>, history: &History, result: &Keys) {
    let now = keys(&world.state.content);
    if history.traceless.iter().any(|(path, written)| result.get(path) != written.as_ref()) {
        world.count("limit: writes without a trace");
    }
    let is_revived = |(path, value): (&Path, &Vec<u8>)| {
        let mut deleted = history.writes.iter().filter(|(_, written)| written.is_none());
        value.starts_with(b"first")
            && !now.values().any(|it| it == value)
            && deleted.any(|(other, _)| other != path && history.seen[other].contains(value))
    };
    if result.iter().any(is_revived) {
        world.count("limit: moved keys that return under their old names");
    }
}

fn check_whole_undo(world: &mut World<'_>, history: &History, result: &Tree) {
    let result_keys = keys(result);
    let now = keys(&world.state.content);
    let is_left_by_script =
        |path: &Path| history.superseded.contains(path) && result_keys.get(path) == now.get(path);
    let (left, lost): (Vec<_>, Vec<_>) =
        lost_writes(history, &result_keys).into_iter().partition(is_left_by_script);
    if !left.is_empty() {
        world.count("limit: writes that the script has reversed");
    }
    let lost: Vec<_> = lost.iter().map(|it| text(it)).collect();
    assert!(lost.is_empty(), "the application's writes to {lost:?} are lost");
    count_limits(world, history, &result_keys);
    world.count("whole ranges");
}

fn check_partial_undo(world: &mut World<'_>, history: &History, result: &Tree) {
    // A write that the script has superseded may stay so, because that step may have a conflict.
    let mut lost = lost_writes(history, &keys(result));
    lost.retain(|path| !history.superseded.contains(path));
    for path in &lost {
        let is_revived = history.writes[path].is_none();
        let is_swapped_in = history.renamed.iter().any(|bucket| path.starts_with(bucket));
        assert!(is_revived && is_swapped_in, "--partial loses the write to {}", text(path));
    }
    if !lost.is_empty() {
        world.count("limit: keys that --partial revives after a rename");
    }
}

/// Checks a refusal that no single commit has caused: without it, a write would be lost.
fn check_refusal_of_result(world: &mut World<'_>, history: &History) {
    let forced = undo(world, history, "--force").expect("--force lifts the refusal");
    if lost_writes(history, &keys(&forced)).is_empty() {
        world.count("refusals of the result that protect no key");
    }
    world.count("refusals of the result");
}

fn start<'a>(rng: &mut Rng, counts: &'a mut Counts, when: Application) -> (World<'a>, History) {
    let mut values = Values::new(rng);
    let mut world = World::new(values.first_content(rng), counts);
    let history = History::run(&mut world, rng, values, when);
    (world, history)
}

fn check_history(rng: &mut Rng, counts: &mut Counts) {
    let when = *rng.pick(&[Application::After, Application::Between]);
    let (mut world, history) = start(rng, counts, when);
    let result = match undo(&mut world, &history, "") {
        Ok(result) => {
            check_whole_undo(&mut world, &history, &result);
            result
        }
        Err(refusal) => {
            if refusal.contains(FORCE_HINT) {
                check_refusal_of_result(&mut world, &history);
            } else {
                world.count("refusals of a step");
            }
            let result =
                undo(&mut world, &history, "--partial").expect("--partial undoes the rest");
            check_partial_undo(&mut world, &history, &result);
            result
        }
    };
    let now = &world.state.content;
    assert_no_value_is_lost(&history, &keys(now), &keys(&result));
    assert_no_id_is_reused(&history, now, &result);
}

#[test]
fn a_range_keeps_the_writes_of_the_application_and_each_only_copy() {
    let mut counts = Counts::new();
    seeded(0x5c21, 400, |_, rng| check_history(rng, &mut counts));
    println!("{counts:#?}");
    for (what, floor) in [
        ("whole ranges", Floor { quick: 2, full: 30 }),
        ("refusals of a step", Floor { quick: 10, full: 150 }),
        ("refusals of the result", Floor { quick: 0, full: 12 }),
    ] {
        assert_floor(what, counts.get(what).copied().unwrap_or(0), floor);
    }
}

#[test]
fn a_range_is_not_refused_for_writes_elsewhere_or_for_an_undo_by_hand() {
    let mut counts = Counts::new();
    seeded(0x5d22, 100, |_, rng| {
        let (mut world, history) = start(rng, &mut counts, Application::Elsewhere);
        let mut expected = world.records[0].change.before.clone();
        let own = [b"own".to_vec()];
        set(&mut expected, &own, node(&world.state.content, &own).cloned());
        expected.assert_same(&undo(&mut world, &history, "").unwrap(), "after the undo");

        let last = world.records.last().unwrap().clone();
        let mut after = last.change.before;
        set(&mut after, &own, node(&world.state.content, &own).cloned());
        let change = Change { after, ..Change::starting_at(&world.state.content) };
        world.commit("Undo", &format!("boltfs undo db {}", last.txid), change);
        match undo(&mut world, &history, "") {
            Ok(result) => {
                expected.assert_same(&result, "after an undo by hand");
                world.count("ranges after an undo by hand");
            }
            // The step of a bucket that was moved back by hand has a conflict of its own.
            Err(refusal) => {
                assert!(!refusal.contains(FORCE_HINT) && !history.renamed.is_empty(), "{refusal}");
            }
        }
    });
    let what = "ranges after an undo by hand";
    assert_floor(what, counts.get(what).copied().unwrap_or(0), Floor { quick: 5, full: 70 });
}
