//! Every command that shows or copies data reports the doubts about its database, in the same
//! words. A new command fails this test until it has a row.

use std::collections::BTreeSet;
use std::fs;

use boltfs::bolt::meta::{META_LEN, Meta, Metas};
use boltfs::bolt::page::HEADER;
use sha2::{Digest, Sha256};

use crate::common::case::Case;
use crate::common::commands::LIST_COMMANDS;

/// The command as `--help` lists it (`mount` for none), and a line that opens `db` once.
pub const TABLE: &[(&str, &str)] = &[
    ("mount", "boltfs -r db -- true"),
    ("mount", "boltfs -r --snapshot db -- true"),
    ("mount", "boltfs -o salvage db -- true"),
    ("mount", "boltfs db --output out -- true"),
    ("mount", "boltfs db -- true"),
    ("ls", "boltfs ls db"),
    ("ls", "boltfs ls --snapshot db"),
    ("cat", "boltfs cat db notes/k"),
    ("grep", "boltfs grep db amount"),
    ("query", "boltfs query db . notes"),
    ("update", r#"boltfs update db 'if . == "" then 1 else . end' notes"#),
    ("dump", "boltfs dump db"),
    ("dump", "boltfs dump --snapshot db"),
    ("diff", "boltfs diff sound db"),
    ("stats", "boltfs stats db"),
    ("du", "boltfs du db"),
    ("info", "boltfs info db"),
    ("tree", "boltfs tree db"),
    ("buckets", "boltfs buckets db"),
    ("keys", "boltfs keys db notes"),
    ("get", "boltfs get db notes k"),
    ("edit", "EDITOR='sed -i s/1/2/' boltfs edit db notes/k"),
    ("put", "boltfs put db notes/new /dev/null --output out"),
    ("mv", "boltfs mv db notes/k notes/l"),
    ("rm", "boltfs rm db notes/k --dry-run"),
    ("mkdir", "boltfs mkdir db notes/new"),
    ("sequence", "boltfs sequence db notes"),
    ("load", r#"echo '{"path":"notes/l","text":""}' | boltfs load db"#),
    ("export", "boltfs export db out notes"),
    (
        "apply",
        "boltfs export db out notes 2>/dev/null || true; touch out/notes/l; boltfs apply out",
    ),
    ("repair", "boltfs repair db --output out"),
    ("salvage", "boltfs salvage db out"),
    ("snapshot", "boltfs snapshot db out"),
    ("compact", "boltfs compact db out"),
    ("undo", "boltfs undo db"),
    ("wipe", "boltfs wipe db"),
    ("redact", "boltfs redact db out notes"),
    ("etcd status", "boltfs etcd status db"),
    ("etcd get", "boltfs etcd get db -o keys"),
    ("etcd log", "boltfs etcd log db"),
    ("etcd undelete", "boltfs etcd undelete db"),
    ("etcd shell", "boltfs etcd shell db -- true"),
    ("etcd du", "boltfs etcd du db"),
    ("etcd put", "echo '{apiVersion: v1, kind: Node, metadata: {name: a}}' | boltfs etcd put db -"),
    ("etcd compact", "boltfs etcd compact db --output out"),
    ("etcd restore", "boltfs etcd restore db out --skip-hash-check"),
];

/// The commands that open no database, and `check`, whose report has every finding.
const WITHOUT_ROW: [&str; 13] = [
    "check",
    "commit",
    "discard",
    "etcd decode",
    "etcd encode",
    "create",
    "generate",
    "journal",
    "key",
    "name",
    "status",
    "umount",
    "value",
];

const WRONG_HASH: &str = "db may have damaged values: the snapshot's SHA-256 is wrong";
const LOST_FREELIST: &str = "db may lack writes: the freelist does not match the B+tree";
const LOST_COMMIT: &str = "the last commit may be missing: meta page";

/// Makes `sound`, an etcd database with a stored freelist and the key `notes/k`, and returns its
/// pages in use.
fn sound_database(case: &Case) -> Vec<u8> {
    case.sh_ok(
        "boltfs dump db | boltfs load sound
         printf amount=100 | boltfs put --no-strict -p sound notes/k
         printf last | boltfs put sound notes/last",
    );
    let mut bytes = fs::read(case.join("sound")).unwrap();
    bytes.truncate(current_meta(&bytes).1.bytes_in_use().unwrap() as usize);
    bytes
}

fn current_meta(bytes: &[u8]) -> (usize, Meta) {
    let metas = Metas::find(bytes).unwrap();
    let slot = metas.current().unwrap();
    (slot.into(), metas.get(slot).unwrap())
}

fn append_wrong_hash(bytes: &mut Vec<u8>) {
    bytes.extend(Sha256::digest("other content"));
}

/// Asserts that each line of the table prints `warning` once for the database that `damage` makes.
fn assert_every_command_warns(damage: fn(&mut Vec<u8>), warning: &str) {
    let case = Case::cluster();
    let mut bytes = sound_database(&case);
    damage(&mut bytes);
    fs::write(case.join("damaged"), bytes).unwrap();
    let mut failures = Vec::new();
    for (_, line) in TABLE {
        let output = case.sh(&format!("rm -rf db out; cp damaged db; {line}"));
        if output.stderr.matches(warning).count() != 1 {
            failures.push(format!("{line}\n{}", output.stderr));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn each_command_has_a_row() {
    let help = Case::new().sh_ok(LIST_COMMANDS).text();
    let commands: BTreeSet<_> = help.lines().chain(["mount"]).collect();
    let rows = TABLE.iter().map(|(name, _)| *name);
    assert_eq!(commands, rows.chain(WITHOUT_ROW).collect());
}

// Proves D33.
#[test]
#[ignore = "slow: scripts/test --all"]
fn every_command_reports_a_wrong_hash() {
    assert_every_command_warns(append_wrong_hash, WRONG_HASH);
}

/// The lines that judge or copy `db`, apart from those of [`TABLE`] that create `out`.
const JUDGING_OR_COPYING: [&str; 18] = [
    "boltfs check db",
    "boltfs check --json db",
    "boltfs check sound db",
    "boltfs check --json sound db",
    "gzip <db >out; boltfs check out",
    "gzip <db >db.gz; boltfs compact db.gz out",
    "boltfs dump db",
    "boltfs repair db",
    "boltfs compact --in-place db",
    "boltfs etcd compact db",
    "boltfs export --snapshot db out",
    "boltfs mv db notes/k notes/l --output out",
    "boltfs rm db notes/k --output out",
    "boltfs sequence db notes 7 --output out",
    r#"echo '{"path":"notes/l","text":""}' | boltfs load db --output out"#,
    "rm -rf dir; boltfs export db dir notes || true; touch dir/notes/l; boltfs apply dir --output out",
    r#"boltfs db --output out -- sh -c 'touch "$BOLTFS_MOUNT/notes/l"'"#,
    "boltfs db mnt --output out; touch mnt/notes/l; boltfs umount mnt",
];

// Proves D55.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_wrong_hash_fails_every_command_that_judges_or_copies_the_snapshot() {
    let case = Case::cluster();
    let pages = sound_database(&case);
    fs::write(case.join("right"), [&pages[..], &Sha256::digest(&pages)].concat()).unwrap();
    let mut wrong = pages;
    append_wrong_hash(&mut wrong);
    fs::write(case.join("wrong"), wrong).unwrap();

    let run = |file, line| case.sh(&format!("rm -rf db out; cp {file} db; {line}"));
    let mut failures = Vec::new();
    // `apply` edits `db`, and `--skip-hash-check` asks for the content as it is.
    let rows = TABLE.iter().filter(|(name, _)| !["apply", "etcd restore"].contains(name));
    for line in rows.map(|(_, line)| *line).chain(JUDGING_OR_COPYING) {
        let output = run("wrong", line);
        if !case.join("out").exists() && !JUDGING_OR_COPYING.contains(&line) {
            continue;
        }
        let statuses = (run("right", line).code(), output.code());
        if statuses != (Some(0), Some(1)) {
            failures.push(format!("{line}: {statuses:?}\n{output}"));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

// Proves D55.
#[test]
fn check_reports_a_wrong_hash_as_an_error_and_its_advice_runs() {
    let case = Case::cluster();
    let mut bytes = sound_database(&case);
    append_wrong_hash(&mut bytes);
    fs::write(case.db(), bytes).unwrap();
    let output = case.sh("boltfs check --json db");
    let report: serde_json::Value = serde_json::from_str(&output.text()).unwrap();
    assert_eq!((&report["errors"], &report["warnings"]), (&1.into(), &0.into()), "{output}");
    assert_eq!(report["findings"][0]["severity"], "error");
    case.sh_ok(
        r#"not boltfs check db >report
           $(sed -n '$s/.*: boltfs/boltfs/p' report)
           boltfs cat DIR notes/k"#,
    );
}

// Proves D33.
#[test]
#[ignore = "slow: scripts/test --all"]
fn every_command_reports_a_lost_commit() {
    let flip_checksum = |bytes: &mut Vec<u8>| {
        let (slot, meta) = current_meta(bytes);
        bytes[slot * meta.page_size as usize + HEADER + META_LEN - 1] ^= 1;
    };
    assert_every_command_warns(flip_checksum, LOST_COMMIT);
}

// Proves D33.
#[test]
#[ignore = "slow: scripts/test --all"]
fn every_command_reports_a_lost_freelist() {
    let zero_freelist = |bytes: &mut Vec<u8>| {
        let (_, meta) = current_meta(bytes);
        let size = meta.page_size as usize;
        bytes[meta.freelist as usize * size..][..size].fill(0);
    };
    assert_every_command_warns(zero_freelist, LOST_FREELIST);
}

// Proves D33.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_large_file_is_read_in_full_only_to_be_copied_or_written() {
    let case = Case::new();
    case.sh_ok("head -c 17M /dev/zero | boltfs put db b/large");
    let mut bytes = fs::read(case.db()).unwrap();
    append_wrong_hash(&mut bytes);
    fs::write(case.db(), bytes).unwrap();
    for (command, warns) in [
        ("cat db b/k", false),
        ("ls db", false),
        ("dump db >/dev/null", true),
        ("export db out", true),
        ("compact db out", true),
        ("redact db out b/k", true),
        ("snapshot db out", true),
        ("salvage db out", true),
        ("put --no-strict db b/k /dev/null --output out", true),
        ("db --output out -- true", true),
    ] {
        let stderr = case.sh(&format!("rm -rf out; boltfs {command}")).stderr;
        assert_eq!(stderr.contains(WRONG_HASH), warns, "{command}: {stderr}");
    }
}

#[test]
fn the_verdict_of_a_copy_names_a_wrong_hash() {
    let case = Case::new();
    let mut bytes = fs::read(case.db()).unwrap();
    append_wrong_hash(&mut bytes);
    fs::write(case.db(), bytes).unwrap();
    case.sh_ok(
        "not boltfs salvage db out >report
         grep 'a byte has changed' report
         not boltfs dump db 2>errors
         grep 'written, but may have damaged values' errors",
    );
}

#[test]
fn the_advice_for_an_archived_database_runs_as_printed() {
    Case::of_fixture("freelist-zeroed.db").sh_ok(
        r#"gzip db
           not boltfs check db.gz >report
           $(sed -n '$s/.*: boltfs/boltfs/p' report) || [ $? = 1 ]
           boltfs check OUT"#,
    );
}
