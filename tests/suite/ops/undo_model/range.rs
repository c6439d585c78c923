//! Compares the undo of a range with the undos of its commits, one by one and newest first. bbolt
//! writes in between, and reads both results. [`range_promise`](super::range_promise) tests the
//! conflicts that only a range has.

use super::generate::{self, FORMS};
use super::scripts::keys;
use super::world::{Counts, Previous, World};
use super::{commit, commit_without_record, write_anywhere, write_nearby};
use crate::common::Tree;
use crate::common::rng::{Floor, Rng, assert_floor, seeded};

/// Makes a history, and returns the transactions that have a record.
fn random_history(world: &mut World<'_>, rng: &mut Rng) -> Vec<u64> {
    let is_quiet = rng.one_in(3);
    let mut recorded = Vec::new();
    for _ in 0..rng.range(2, 8) {
        if world.state.content.count().0 < 3 {
            world.application_commits(generate::content(rng));
        }
        let form = *rng.pick(&FORMS);
        recorded.extend(commit(world, rng, form));
        match rng.below(8) {
            _ if is_quiet => {}
            0 | 1 => write_anywhere(world, rng),
            2 => write_nearby(world, rng),
            3 => commit_without_record(world, rng),
            4 => world.compact_with_boltfs(),
            _ => {}
        }
    }
    recorded
}

/// Undoes each of `txids` with `--partial`. Returns the result, and true if any had a conflict.
fn undo_one_by_one(world: &mut World<'_>, txids: &[u64]) -> (Tree, bool) {
    let mut has_conflict = false;
    let mut content = Tree::default();
    world.try_out(|world| {
        for txid in txids.iter().rev() {
            let output = world.sh(&format!("boltfs undo db {txid} --partial"));
            let conflicts = output.stderr.contains("with later writes");
            assert!(output.is_success() || conflicts || output.stderr.contains("nothing to undo"));
            has_conflict |= conflicts;
        }
        content = world.case.content();
    });
    (content, has_conflict)
}

/// Asserts that each key of `result` is as the `single_undos` leave it, or as it was `before`.
fn assert_only_leaves_out(before: &Tree, single_undos: &Tree, result: &Tree) {
    let [before, single_undos, result] = [before, single_undos, result].map(keys);
    for path in before.keys().chain(single_undos.keys()).chain(result.keys()) {
        assert!([before.get(path), single_undos.get(path)].contains(&result.get(path)), "{path:?}");
    }
}

#[test]
fn a_range_equals_its_single_undos() {
    let mut counts = Counts::new();
    seeded(0x0a2b, 100, |_, rng| {
        let mut world = World::new(generate::content(rng), &mut counts);
        let recorded = random_history(&mut world, rng);
        if recorded.len() < 2 {
            return;
        }
        let first = rng.below(recorded.len() - 1);
        let txids = &recorded[first..rng.range(first + 2, recorded.len())];
        let (expected, has_conflict) = undo_one_by_one(&mut world, txids);

        let (before, bytes) = (world.state.content.clone(), world.bytes());
        let command = format!("boltfs undo db {}..{}", txids[0], txids[txids.len() - 1]);
        let mut output = world.sh(&command);
        let has_conflict = has_conflict || output.stderr.contains("with later writes");
        if has_conflict {
            assert!(output.code() == Some(1) && world.bytes() == bytes, "{output}");
            output = world.sh(&format!("{command} --partial"));
        }
        let result = world.case.content();
        if output.stderr.contains("  transactions ") {
            assert_only_leaves_out(&before, &expected, &result);
            world.count("ranges with conflicts of their own");
            return;
        }
        expected.assert_same(&result, "after the undo of the range");
        assert_eq!(output.is_success(), expected != before, "{output}");
        if output.is_success() {
            world.count(if has_conflict { "partial ranges" } else { "whole ranges" });
            world.adopt(expected, Previous::Intact(before.clone()));
            world.sh(&format!("boltfs undo db {}", world.state.txid)).expect_success();
            before.assert_same(&world.case.content(), "after the undo of that undo");
        }
    });
    for (what, floor) in [
        ("whole ranges", Floor { quick: 2, full: 35 }),
        ("partial ranges", Floor { quick: 0, full: 12 }),
    ] {
        assert_floor(what, counts.get(what).copied().unwrap_or(0), floor);
    }
}
