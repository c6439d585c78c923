//! Snapshots that were altered or cut short in transit. Each advice is followed as it is printed.

use std::fs;

use crate::common::case::{Case, assert_failed};
use crate::common::etcd::etcdctl;
use crate::common::process::{Output, free_url, run_with_input};
use crate::common::{Etcd, TempDir};

const KEYS: usize = 600;

/// Returns a case whose `db` is the snapshot of a compacted and defragmented etcd.
fn case_with_snapshot() -> Case {
    let dir = TempDir::new("transit");
    let etcd = Etcd::start_new(&dir.join("data"), "one");
    for batch in 0..KEYS / 100 {
        let puts = (0..100).map(|n| format!("put /app/{batch}-{n} amount=1{n:0400}\n"));
        let input = format!("\n{}\n\n", puts.collect::<String>());
        let mut txn = etcdctl();
        txn.args(["--endpoints", etcd.client(), "txn"]);
        run_with_input(&mut txn, input.as_bytes()).expect_success();
    }
    etcd.ask(&["compact", "--physical", &(KEYS / 100 + 1).to_string()]);
    etcd.ask(&["defrag"]);
    Case::with(|db| {
        etcd.ask(&["snapshot", "save", db.to_str().unwrap()]);
    })
}

/// Returns the command at the end of a message.
fn advice(output: &Output) -> String {
    let text = output.text() + &output.stderr;
    let (_, command) = text.trim_end().rsplit_once(": ").unwrap();
    command.to_owned()
}

// Proves K278.
#[test]
#[ignore = "slow: scripts/test --all"]
fn the_advice_for_an_altered_snapshot_restores_the_original() {
    let case = case_with_snapshot();
    let terminal = r"perl -pe 's/\n/\r\n/'";
    let before = "echo 'Defaulted container \"etcd\" out of: etcd, init'";
    let after = "echo 'Snapshot saved at snapshot.db'";
    for (alteration, cause, status) in [
        (format!("{before}; cat db"), "in front of", 2),
        ("printf %4096s; cat db".into(), "in front of", 2),
        (format!("cat db; {after}"), "after its end", 0),
        // The lengths of a database without a hash, and of one with a hash.
        ("cat db; printf %4064s".into(), "after its end", 0),
        ("cat db; printf %512s".into(), "after its end", 0),
        (format!("{terminal} db"), "terminal", 1),
        (format!("({before}; cat db; {after}) | {terminal}"), "terminal", 2),
    ] {
        // The name that the advice prefers is taken, by the only copy.
        case.sh_ok(&format!("rm -f fixed*; ({alteration}) >fixed.db"));
        let altered = fs::read(case.join("fixed.db")).unwrap();
        let mut output = case.boltfs(&["check", "fixed.db"]);
        let printed = output.text() + &output.stderr;
        assert_eq!(output.code(), Some(status), "{alteration}: {output}");
        assert!(printed.contains(cause), "{alteration}: {output}");
        assert!(!printed.contains("salvage"), "{output}");
        // Text after a terminal takes a second step.
        for _ in 0..2 {
            if !output.text().contains(": sound (") {
                output = case.sh_ok(&advice(&output));
            }
        }
        assert!(output.text().contains("SHA-256 that matches"), "{output}");
        let text = output.text();
        let (name, _) = text.split_once(": sound (").unwrap();
        case.sh_ok(&format!("cmp db {name}"));
        assert!(fs::read(case.join("fixed.db")).unwrap() == altered);
    }

    // A command with offsets would not fit the archive.
    case.sh_ok(&format!("(cat db; {after}) | gzip >db.gz"));
    let output = case.boltfs(&["check", "db.gz"]);
    assert!(output.text().contains("unpack the database"), "{output}");
}

// Proves K278.
#[test]
#[ignore = "slow: scripts/test --all"]
fn bytes_after_a_snapshot_do_not_switch_off_its_hash() {
    let case = case_with_snapshot();
    case.sh_ok("perl -pe 's/amount=1/amount=9/' db >changed");
    let appended = [
        "echo 'Snapshot saved at snapshot.db'",
        "printf %4064s",
        "printf %9000s; echo 'é'",
        "head -c 4064 /dev/zero",
        "head -c 100 db",
    ];
    for bytes in appended {
        case.sh_ok(&format!(
            "rm -rf new copy; (cat changed; {bytes}) >bad; (cat db; {bytes}) >good"
        ));
        assert_failed(&case.sh("boltfs etcd restore bad new"), 1, "SHA-256");
        assert_failed(&case.sh("boltfs dump bad >/dev/null"), 1, "SHA-256");
        case.sh_ok(
            "not boltfs check bad >report; grep 'SHA-256.* is wrong' report
             boltfs etcd restore good new
             test $(($(wc -c <new/member/snap/db) % 4096)) = 0",
        );
        for edit in [
            "boltfs snapshot $b copy",
            "cp $b copy; boltfs rm copy .etcd/app/0-0",
            "cp $b copy; boltfs etcd compact copy",
        ] {
            // A wrong hash is never replaced by a right one.
            case.sh(&format!("rm -f copy; b=bad; {edit}"));
            case.sh_ok(&format!(
                "boltfs check copy >report; not grep -e 'SHA-256 that [mi]' report
                 rm copy; b=good; {edit}
                 boltfs check copy | grep 'SHA-256 that [mi]'"
            ));
        }
    }
    // Text after a copy of member/snap/db is no hash.
    case.sh_ok(
        "(head -c -32 db; printf %50s) >plain
         boltfs etcd restore plain from-plain
         boltfs check plain | grep '50 bytes after its end'",
    );
}

// Proves K272.
#[test]
fn the_advice_for_a_truncated_snapshot_saves_its_keys() {
    let case = case_with_snapshot();
    case.sh_ok("head -c $(($(wc -c <db) * 97 / 100)) db >cut");
    let peer = free_url();
    let restore = |source: &str| {
        let options = format!("--name one --peer-url {peer}");
        case.sh(&format!("boltfs etcd restore {source} new {options}"))
    };
    assert_failed(&restore("cut"), 1, "boltfs check ");
    let salvage = advice(&case.boltfs(&["check", "cut"]));

    case.sh("boltfs salvage cut certain");
    assert_failed(&restore("certain"), 1, "salvage --likely");
    assert!(!case.join("new").exists());
    restore("-n --force certain").expect_success();

    assert_eq!(case.sh(&salvage).code(), Some(1), "{salvage}");
    restore("OUT").expect_success();
    let etcd = Etcd::start_existing(&case.join("new"), "one", &peer);
    let keys = etcd.ask(&["get", "--prefix", "/app/", "--keys-only"]);
    assert!(keys.matches("/app/").count() > KEYS * 9 / 10, "{keys}");
}

// Proves K448.
#[test]
fn a_wrong_hash_is_the_reported_error_and_leaves_nothing_behind() {
    let case = case_with_snapshot();
    case.sh_ok(
        "perl -pe 's/amount=1/amount=9/' db >value
         perl -0777 -pe 's|../app/|~~/app/|gs' db >records
         boltfs etcd restore db existing",
    );
    let files = || case.sh_ok("find . -printf '%p %i\\n' | sort").text();
    let before = files();
    for source in ["value", "records"] {
        for target in ["new/deep/data", "existing", "new --dry-run"] {
            assert_failed(
                &case.sh(&format!("boltfs etcd restore {source} {target}")),
                1,
                "SHA-256",
            );
            assert_eq!(files(), before, "{source} {target}");
        }
    }
}
