//! A root page that is cut off or stale: the state that is taken, and the first line on it.

use std::fs;

use super::fill::Fill;
use super::{Database, PAGE, assert_output, bucket, put, users};
use crate::common::process::Output;
use crate::common::{Oracle, Tree};

fn first_line(output: &Output) -> String {
    let text = output.text() + &output.stderr;
    text.lines().next().unwrap_or_default().to_owned()
}

/// Returns a database with 50 buckets below `prefix`, all with the same key and value. Its file ends
/// before the root page.
fn without_root(prefix: &str) -> Database {
    let db = Database::new();
    let line = |n| format!("{{\"path\":\"{prefix}b{n}/key\",\"text\":\"{:0200}\"}}\n", 0);
    fs::write(db.directory.join("lines"), (10..60).map(line).collect::<String>()).unwrap();
    db.boltfs("load db lines").expect_success();
    let len = db.state().meta().root as usize * db.state().page_size();
    fs::write(db.directory.join("db"), &db.bytes()[..len]).unwrap();
    db
}

#[test]
fn no_bucket_and_no_leaf_takes_the_place_of_a_root_that_is_cut_off() {
    for prefix in ["v1/", ""] {
        let db = without_root(prefix);
        let salvaged = db.boltfs("salvage db out");
        let expected = "the top level is lost: 0 keys are in place, and 50 in lost+found";
        assert!(first_line(&salvaged).contains(expected), "{salvaged}");
        assert!(!salvaged.text().contains("deleted"), "{salvaged}");
        Tree::default().assert_same(&db.content("out"), "outside of lost+found");
        assert_eq!(Oracle::shared().dump(&db.directory.join("out")).unwrap().count().0, 50);
        db.boltfs("cat out lost+found/*/b33/key").expect_success();

        let retry =
            salvaged.text().lines().last().unwrap().rsplit(": boltfs ").next().unwrap().to_owned();
        assert_output(&db.boltfs(&retry), 1, "more by a guess");
        assert_output(&db.boltfs("salvage --likely db likely"), 1, "more by a guess");
        assert!(db.content("OUT").count().0 > 0 && db.content("OUT") == db.content("likely"));
    }
}

#[test]
fn a_root_that_survives_a_truncation_keeps_its_buckets_in_place() {
    let db = Database::new();
    let names = || (100..400).map(|n| format!("b{n}"));
    let fill = |name: String| [bucket(&name), put(&name, "key", &"v".repeat(200))];
    db.commit(names().flat_map(fill).collect());
    // The first commit frees pages, which the root of the second one reuses.
    db.commit(names().map(|name| put(&name, "key", &"w".repeat(200))).collect());
    db.commit(vec![put("b100", "key", "new")]);
    let meta = *db.state().meta();
    let end = meta.hwm - 10;
    assert!(meta.root < end);
    fs::write(db.directory.join("db"), &db.bytes()[..end as usize * PAGE]).unwrap();

    db.boltfs("salvage db out").expect_failure();
    assert_eq!(db.boltfs("cat out b100/key").text(), "new");
    assert_eq!(db.boltfs("cat out b250/key").text(), "w".repeat(200));
}

// Proves D22.
#[test]
fn a_padded_value_does_not_keep_a_stale_root_in_place() {
    for source in ["users", "v1"] {
        let db = Database::new();
        db.fill_like_containerd();
        db.commit(users());
        db.commit(vec![
            bucket("files"),
            put("files", "padded", &("text ".repeat(999) + &"\0".repeat(PAGE))),
        ]);
        let (before, old_root) = (db.content("db"), db.state().meta().root);
        db.commit(vec![put("users", "100", "new")]);
        let (meta, stale) = (*db.state().meta(), db.root_of(source));
        db.make_stale(meta.root, stale);
        db.make_stale(meta.freelist, stale);
        assert_output(&db.boltfs("mkdir db new"), 1, "would destroy");
        let chosen = db.boltfs(&format!("salvage db chosen --root {old_root}"));
        assert!(chosen.text().contains("any later write is missing"), "{chosen}");
        let repaired = db.boltfs("repair db");
        assert!(
            first_line(&repaired).contains("with 322 keys; later writes are lost"),
            "{repaired}"
        );
        before.assert_same(&db.content("db"), "after the rollback");
    }
}

#[test]
fn a_salvage_does_not_count_the_keys_of_a_stale_page_as_in_place() {
    let db = Database::new();
    db.commit(users());
    let stale = db.leaf_of("users", b"100");
    db.commit(vec![bucket("other"), put("other", "k", &"v".repeat(PAGE / 2))]);
    db.commit(vec![put("other", "l", "v")]);
    db.make_stale(db.root_of("other"), stale);
    db.make_stale(db.state().meta().freelist, stale);
    assert_output(&db.boltfs("salvage db out"), 1, "out: 300 keys are in place");
}

#[test]
fn the_first_line_warns_of_wrong_buckets_after_a_stale_page_but_not_after_a_bad_block() {
    let db = Database::new();
    db.fill_like_containerd();
    let (containers, leases) = (db.root_of("v1/containers"), db.root_of("v1/leases"));
    db.make_stale(containers, leases);
    let salvaged = db.boltfs("salvage db out");
    assert!(first_line(&salvaged).contains("wrong bucket"), "{salvaged}");

    for (number, fill) in Fill::all(leases as usize * PAGE).into_iter().enumerate() {
        db.overwrite(containers as usize * PAGE, PAGE, fill);
        let salvaged = db.boltfs(&format!("salvage db out{number}"));
        assert_output(&salvaged, 1, "in place");
        assert!(!first_line(&salvaged).contains("wrong bucket"), "{fill:?}: {salvaged}");
    }
}

#[test]
fn a_far_larger_root_is_offered_beside_the_repair() {
    let db = Database::new();
    db.commit(users());
    db.commit(vec![bucket("other"), put("other", "k", "v")]);
    let (before, old) = (db.content("db"), *db.state().meta());
    db.boltfs("rm -r db users").expect_success();
    let new = *db.state().meta();
    // No freelist and no meta page confirms the older root.
    for pgid in [old.freelist, new.freelist] {
        db.change_page(pgid, |page| page.fill(0));
    }
    let slot = old.txid % 2;
    let older = boltfs::bolt::Meta { txid: old.txid, ..new };
    db.change_page(slot, |page| page.copy_from_slice(&older.to_page(slot as u8)));
    for command in ["check db", "repair db"] {
        let output = db.boltfs(command);
        let text = output.text() + &output.stderr;
        let offer = "instead of 1 key, an unconfirmed root gives 301 keys in other, users: boltfs ";
        db.boltfs(text.lines().find_map(|line| line.split_once(offer)).expect(&text).1);
        before.assert_same(&db.content("OUT"), command);
        fs::remove_file(db.directory.join("OUT")).unwrap();
    }
}

#[test]
fn a_refusal_starts_with_its_error_and_keeps_its_warnings() {
    let db = Database::new();
    db.fill_like_containerd();
    db.change_page(db.state().slot().into(), |page| page.fill(0));
    let refused = db.boltfs("repair db");
    assert!(first_line(&refused).starts_with("boltfs: error:"), "{refused}");
    assert_output(&refused, 1, "warning: the last commit may be missing");
}

// Proves D340.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_stale_overflow_page_stops_a_commit_whatever_the_size() {
    for padding in [1, 17 << 20] {
        let db = Database::new();
        db.commit(users());
        db.commit(vec![bucket("padding"), put("padding", "k", &"x".repeat(padding))]);
        db.commit(vec![bucket("large"), put("large", "k", &"y".repeat(5 * PAGE))]);
        db.make_stale(db.leaf_of("large", b"k") + 2, db.leaf_of("users", b"100"));
        assert_output(&db.boltfs("mkdir db new"), 1, "would destroy");
    }
}
