//! A search that skips values by their stored bytes has the result of one that decodes them all.

use crate::common::case::Case;
use crate::common::fixture::copy_content;
use crate::common::oracle::Bulk;
use crate::common::rng::{Floor, assert_floor, seeded};
use crate::common::{Options, Oracle, TempDir};
use crate::etcd::support::keys::unpack;

/// A second pattern that matches nothing, and has no word. No value is then skipped.
const NO_SKIPPING: [&str; 2] = ["-e", "{[{[{[{["];

/// Compares the output, the messages and the status. Returns true if the search has succeeded.
fn compare(case: &Case, args: &[&str], pattern: &str) -> bool {
    let args = [&["grep", "db", "-F", "-e", pattern], args].concat();
    let skipping = case.boltfs(&args);
    let decoding = case.boltfs(&[&args[..], &NO_SKIPPING].concat());
    assert_eq!(
        (skipping.code(), skipping.text(), &skipping.stderr),
        (decoding.code(), decoding.text(), &decoding.stderr),
        "{args:?}"
    );
    skipping.is_success()
}

/// Searches for pieces of the lines that `view` shows, and for pieces that are spoiled.
fn compare_random_searches(first_seed: u64, case: &Case, view: &[&str]) {
    compare_searches_for_lines(first_seed, case, view, view);
}

/// Like [`compare_random_searches`], but the searches have the options `searched`.
fn compare_searches_for_lines(first_seed: u64, case: &Case, view: &[&str], searched: &[&str]) {
    let text = case.boltfs(&[&["grep", "db", "-h", "-e", "[-.@].*[a-z]"], view].concat()).text();
    let lines: Vec<_> = text.lines().filter(|line| line.is_ascii()).collect();
    let mut successes = 0;
    seeded(first_seed, 120, |_, rng| {
        let line = rng.pick(&lines).trim();
        let piece = &line[rng.below(line.len() / 2)..];
        let piece = &piece[..piece.len().min(rng.range(6, 40))];
        let pattern = if rng.one_in(5) { format!("{piece}q") } else { piece.to_owned() };
        let flag = *rng.pick(&["-n", "-l", "-L", "-c", "-w", "-Lw", "-q", "-o", "-v", "-i", "-il"]);
        successes += usize::from(compare(case, &[searched, &[flag]].concat(), &pattern));
    });
    assert_floor("successful searches", successes, Floor { quick: 3, full: 50 });
}

fn kubernetes(fixture: &str) -> Case {
    let dir = TempDir::new("skipping");
    Case::with(|db| copy_content(&unpack(fixture, &dir), db))
}

// Proves U910.
#[test]
#[ignore = "slow: scripts/test --all"]
fn objects_are_found_as_without_skipping() {
    compare_random_searches(0x5704_0001, &kubernetes("k136.snap.db"), &[".etcd"]);
}

// Proves U910.
#[test]
fn encrypted_values_are_still_counted() {
    let case = kubernetes("k136-encrypted.db");
    compare(&case, &[".etcd"], "bob@example.org");
    let output = case.boltfs(&["grep", "db", "bob@example.org", ".etcd"]);
    assert!(output.stderr.contains("encrypted"), "{output}");
}

// Proves U910.
#[test]
#[ignore = "slow: scripts/test --all"]
fn gob_values_are_found_as_without_skipping() {
    let bulk = Bulk { kind: "gob-orders", keys: 200, ..Bulk::default() };
    let case =
        Case::with(|db| Oracle::shared().create_bulk(db, &bulk, Options::default()).unwrap());
    compare_random_searches(0x5705_0001, &case, &["--values", "all"]);
    compare_random_searches(0x5706_0001, &case, &["--values", "all", "--int"]);
    compare_searches_for_lines(0x5707_0001, &case, &["--values", "all"], &[]);
}

// Proves U910.
#[test]
fn an_object_of_an_unknown_kind_is_still_counted() {
    let case = Case::cluster();
    case.sh_ok(
        r"printf 'k8s\0\x0a\x09\x0a\x02v9\x12\x03Foo\x12\0\x1a\0\x22\0' |
            boltfs put -p --raw --force db .etcd/registry/foos/one",
    );
    compare(&case, &[".etcd"], "bob@example.org");
    let output = case.boltfs(&["grep", "db", "bob@example.org", ".etcd"]);
    assert!(output.stderr.contains("foos/one"), "{output}");
}
