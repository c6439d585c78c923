//! Backups that are compressed, archived, or in OpenShift's backup folder.

use std::collections::BTreeSet;
use std::fs;

use crate::common::case::{Case, assert_failed};
use crate::common::commands::LIST_COMMANDS;
use crate::common::process::needs_root;
use crate::common::rng::seeded;

/// Makes each form of backup from `db`. `rke1.zip` also has a state file.
const PACK: &str = r#"
    gzip -k db
    zstd -q db
    python3 -c "import zipfile; zipfile.ZipFile('stored.zip', 'w').write('db')"

    mkdir -p backup etc
    cp db backup/etcd
    echo '{}' >etc/cluster.rkestate
    python3 -m zipfile -c rke1.zip etc backup
    tar -czf db.tar.gz etc backup

    keys=static-pod-resources/kube-apiserver-pod-7/secrets/encryption-config
    mkdir -p openshift $keys
    cp encryption.yaml $keys/encryption-config
    cp db openshift/snapshot_2026-01-02_030405.db
    tar -czf openshift/static_kuberesources_2026-01-02_030405.tar.gz static-pod-resources
"#;

const SECRET: &str = "/registry/secrets/shop/db-password";

fn case_with_backups() -> Case {
    let case = Case::cluster();
    let keys = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/encryption.yaml");
    fs::copy(keys, case.join("encryption.yaml")).unwrap();
    case.sh_ok(PACK);
    case
}

/// The expected handling of the backup `$b`.
enum Use {
    /// The lines succeed, and print the same as for the plain database.
    Reads(&'static str),
    /// The line is refused. With `--output out` it creates that database.
    Edits(&'static str),
    /// The lines are refused.
    Rewrites(&'static str),
    /// The command takes no database.
    TakesNoDatabase,
}

use Use::{Edits, Reads, Rewrites, TakesNoDatabase};

/// The command as `--help` lists it (`mount` for none), and its use.
const TABLE: &[(&str, Use)] = &[
    ("mount", Reads("boltfs -r $b -- sh -c 'ls $BOLTFS_MOUNT'")),
    ("mount", Reads("boltfs -r --snapshot $b -- sh -c 'ls $BOLTFS_MOUNT'")),
    ("mount", Reads("boltfs -o salvage $b -- sh -c 'ls $BOLTFS_MOUNT'")),
    (
        "mount",
        Reads("boltfs $b --output out -- sh -c 'echo 1 >$BOLTFS_MOUNT/cluster/x'; boltfs ls out"),
    ),
    ("mount", Rewrites("boltfs $b -- true")),
    ("ls", Reads("boltfs ls $b cluster")),
    ("cat", Reads("boltfs cat $b cluster/clusterVersion")),
    ("grep", Reads("boltfs grep $b 10.0.0 members")),
    ("query", Reads("boltfs query $b .name members")),
    ("update", Edits(r#"boltfs update $b '. + "0"' cluster/clusterVersion"#)),
    ("diff", Reads("boltfs diff $b db; boltfs diff db $b")),
    ("stats", Reads("boltfs stats $b | grep revision")),
    ("dump", Reads("boltfs dump $b | sha256sum")),
    ("dump", Reads("boltfs dump --snapshot $b | sha256sum")),
    ("load", Edits(r#"echo '{"path":"cluster/x","text":""}' | boltfs load $b"#)),
    ("du", Reads("boltfs du $b | grep revision")),
    ("info", Reads("boltfs info $b | grep revision")),
    ("tree", Reads("boltfs tree $b")),
    ("buckets", Reads("boltfs buckets $b")),
    ("keys", Reads("boltfs keys $b cluster")),
    ("get", Reads("boltfs get $b cluster clusterVersion")),
    ("edit", Edits("EDITOR='echo x >' boltfs edit $b cluster/x")),
    ("put", Edits("echo x | boltfs put $b cluster/x")),
    ("mv", Edits("boltfs mv $b cluster/clusterVersion cluster/x")),
    ("rm", Edits("boltfs rm $b cluster/clusterVersion")),
    ("mkdir", Edits("boltfs mkdir --no-strict $b notes")),
    ("create", TakesNoDatabase),
    ("sequence", Reads("boltfs sequence $b cluster")),
    ("sequence", Edits("boltfs sequence $b cluster 7")),
    ("export", Reads("boltfs export $b out; ls out")),
    (
        "apply",
        Edits(
            "rm -rf files
             boltfs export $b files
             touch files/cluster/x
             boltfs apply files",
        ),
    ),
    ("check", Reads("boltfs check $b >/dev/null")),
    ("repair", Rewrites("boltfs repair $b")),
    ("salvage", Reads("boltfs salvage $b out >&2; boltfs ls out")),
    ("snapshot", Reads("boltfs snapshot $b out; cmp out db")),
    ("compact", Reads("boltfs compact $b out >&2; boltfs ls out")),
    ("compact", Rewrites("boltfs compact --in-place $b")),
    ("undo", Rewrites("boltfs undo $b 1")),
    ("wipe", Rewrites("boltfs wipe $b")),
    ("redact", Reads("boltfs redact $b out >&2; boltfs ls out")),
    ("etcd status", Reads("boltfs etcd status $b | grep keys")),
    ("etcd get", Reads("boltfs etcd get $b cm/app -n shop")),
    ("etcd shell", Reads("boltfs etcd shell $b -- true")),
    ("etcd log", Reads("boltfs etcd log $b cm/app")),
    ("etcd du", Reads("boltfs etcd du $b | grep configmaps")),
    (
        "etcd put",
        Edits("echo '{apiVersion: v1, kind: Node, metadata: {name: a}}' | boltfs etcd put $b -"),
    ),
    ("etcd undelete", Edits("boltfs etcd undelete $b cm/notes -n shop")),
    (
        "etcd undelete",
        Reads(
            "boltfs rm db .etcd/registry/configmaps/shop/app --output out
             boltfs etcd compact out
             # For the plain database, the backup is a copy named `old`.
             cp db old
             boltfs etcd undelete out cm/app -n shop --from ${b/#db/old}
             boltfs etcd get out cm/app -n shop",
        ),
    ),
    ("etcd compact", Edits("boltfs etcd compact $b")),
    ("etcd restore", Reads("boltfs etcd restore $b out >&2; boltfs etcd get out -o keys")),
    ("status", TakesNoDatabase),
    ("journal", TakesNoDatabase),
    ("commit", TakesNoDatabase),
    ("discard", TakesNoDatabase),
    ("umount", TakesNoDatabase),
    ("etcd decode", TakesNoDatabase),
    ("etcd encode", TakesNoDatabase),
    ("generate", TakesNoDatabase),
    ("name", TakesNoDatabase),
    ("key", TakesNoDatabase),
    ("value", TakesNoDatabase),
];

// Proves K74, K128.
#[test]
#[ignore = "slow: scripts/test --all"]
fn every_command_reads_a_backup_and_none_changes_it() {
    let case = case_with_backups();
    let help = case.sh(LIST_COMMANDS);
    let help = help.text();
    let all: BTreeSet<_> = help.lines().chain(["mount"]).collect();
    let listed: BTreeSet<_> = TABLE.iter().map(|(name, _)| *name).collect();
    assert_eq!(listed, all, "each command needs a row");

    // Only the checksum of `bad.gz` is wrong. gzip ends with a CRC and a length, of 4 bytes each.
    let mut bad = fs::read(case.join("db.gz")).unwrap();
    let checksum = bad.len() - 8;
    bad[checksum] ^= 1;
    fs::write(case.join("bad.gz"), bad).unwrap();
    case.sh_ok("sha256sum rke1.zip openshift/* >sums");
    let run = |backup: &str, lines: &str| case.sh(&format!("rm -rf out; b={backup}; {lines}"));
    let assert_refused = |backup: &str, lines: &str, words: &str| {
        let output = run(backup, lines).expect_failure();
        assert!(output.stderr.contains(words), "{lines}: {output}");
    };
    for (_, usage) in TABLE {
        if let Reads(lines) = usage {
            let expected = run("db", lines).expect_success().text();
            for backup in ["rke1.zip", "openshift"] {
                let found = run(backup, lines).expect_success().text();
                assert_eq!(found, expected, "{backup}: {lines}");
            }
            assert_refused("bad.gz", lines, "bad.gz is truncated or corrupted");
        }
        for backup in ["rke1.zip", "openshift"] {
            if let Edits(lines) | Rewrites(lines) = usage {
                assert_refused(backup, lines, "an edit needs --output");
            }
            if let Edits(line) = usage {
                run(backup, &format!("{line} --output out; boltfs check out")).expect_success();
            }
        }
    }
    case.sh_ok("sha256sum -c sums; test $(ls -A openshift | wc -l) = 2");
}

// Proves K74.
#[test]
#[ignore = "slow: scripts/test --all"]
fn each_format_yields_the_same_bytes_and_leaves_no_file() {
    let case = case_with_backups();
    let script = r"
        # Two compressed streams in one file.
        for tool in gzip zstd; do
            head -c 5000 db | $tool >parts.$tool
            tail -c +5001 db | $tool >>parts.$tool
        done
        # A skippable zstd frame of one byte comes first.
        (printf 'P*M\x18\1\0\0\0x'; cat db.zst) >skippable.zst
        (cat db.tar.gz; head -c 999 /dev/zero) >padded
        tar -cf - db | zstd >db.tar.zst
        tar -czPf climbing.tgz --transform 's,^,../climbed/,' db

        mkdir -p tmp/below
        for b in db.gz db.zst *.zip db.tar.* parts.* skippable.zst padded climbing.tgz; do
            rm -f out
            TMPDIR=tmp/below boltfs snapshot $b out
            cmp db out
            test $(stat -c %a out) = 600
        done
        # rmdir fails if a file is left.
        rmdir tmp/below tmp";
    case.sh_ok(script);
}

// Proves K128.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_damaged_archive_is_refused_or_yields_the_same_bytes() {
    let case = case_with_backups();
    let database = fs::read(case.db()).unwrap();
    let names = ["db.gz", "db.zst", "db.tar.gz", "rke1.zip", "stored.zip"];
    // A refusal proves something only if the intact archive is accepted.
    for name in names {
        case.sh_ok(&format!("cp {name} bad; rm -f out; boltfs snapshot bad out; cmp db out"));
    }
    seeded(0xc23f_9825_1651, 8, |_, rng| {
        for name in names {
            let mut bytes = fs::read(case.join(name)).unwrap();
            // The checksums and directories are at the end.
            let reach = *rng.pick(&[12, 200, bytes.len()]);
            let at = bytes.len() - 1 - rng.below(reach);
            let is_cut = rng.one_in(2);
            if is_cut {
                bytes.truncate(at);
            } else {
                bytes[at] ^= 1 << rng.below(8);
            }
            fs::write(case.join("bad"), bytes).unwrap();
            let output = case.sh("rm -f out; boltfs snapshot bad out");
            // Timestamps and attributes have no checksum.
            if output.code() == Some(0) && !is_cut {
                assert!(fs::read(case.join("out")).unwrap() == database, "{name}");
            } else {
                assert_failed(&output, 1, "bad");
            }
        }
    });
}

// Proves K128.
#[test]
#[ignore = "slow: scripts/test --all"]
fn an_archive_without_exactly_one_database_gets_a_command_that_unpacks_it() {
    let case = case_with_backups();
    case.sh_ok(
        "mkdir -p d/member/{snap,wal}
        cp db d/member/snap
        touch d/member/wal/0000000000000000-0000000000000000.wal
        tar -czf directory.tgz d
        python3 -m zipfile -c two.zip db backup
        tar -czf none.tgz etc",
    );
    for (archive, words, member) in [
        ("directory.tgz", "an etcd data directory", "d/member/snap/db"),
        ("two.zip", "such as db and backup/etcd", "backup/etcd"),
        ("none.tgz", "no bbolt database", "etc/cluster.rkestate"),
    ] {
        let output = case.boltfs(&["ls", archive]).expect_failure();
        assert!(output.stderr.contains(words), "{output}");
        let (_, command) = output.stderr.rsplit_once(": ").unwrap();
        case.sh_ok(&format!("{command}cmp {member} unpacked/{member}; rm -r unpacked"));
    }
    // etcd would not unpack its database, and a database may start with anything after damage.
    let inside = case.sh("rm -r d/member/wal
         cp db.gz d/member/snap/db
         boltfs ls d");
    assert!(inside.expect_failure().stderr.contains("a gzip file"));
    case.sh_ok("head -c 512 db.gz | dd of=db conv=notrunc status=none; boltfs ls db");
}

// Proves K128.
#[test]
#[ignore = "slow: scripts/test --all"]
fn the_command_for_an_unreadable_archive_unpacks_what_there_is() {
    let case = case_with_backups();
    // Larger than one block of Zstandard, and not compressible.
    case.sh_ok(&format!(
        "head -c 600000 /dev/urandom | boltfs put db cluster/noise
         rm db.gz db.zst
         {PACK}
         tar -cf - db | zstd >db.tar.zst
         # As k3s writes it: the sizes follow the data.
         zip -q -fd k3s.zip db
         mkdir -p d/member/{{snap,wal}}
         cp db d/member/snap
         touch d/member/wal/0000000000000000-0000000000000000.wal
         zip -q directory.zip d/member/wal/* d/member/snap/db"
    ));
    let follow_advice = |archive: &str, reason: &str, compared: &str| {
        let output = case.boltfs(&["salvage", archive, "out"]);
        assert_failed(&output, 2, reason);
        let (_, command) = output.stderr.split_once("the result: ").unwrap();
        // The tool reports the truncation, too.
        case.sh_ok(&format!(
            "({command}) || true
             cmp {compared} db $(find unpacked -name db -o -name etcd)
             rm -r unpacked"
        ));
    };
    let zips = ["k3s.zip", "rke1.zip", "stored.zip", "directory.zip"];
    for archive in zips.iter().chain(&["db.gz", "db.zst", "db.tar.gz", "db.tar.zst"]) {
        case.sh_ok(&format!("head -c 400000 {archive} >cut.{archive}"));
        follow_advice(&format!("cut.{archive}"), "is truncated", "-n 100000");
    }
    // Only the directory of the archive is incomplete.
    for archive in zips {
        case.sh_ok(&format!("head -c -40 {archive} >cut"));
        follow_advice("cut", "is truncated", "");
    }
    case.sh_ok("cat db | zstd -q --long=28 >long.zst");
    follow_advice("long.zst", "long.zst needs a Zstandard window of 256", "");
    case.sh_ok("zip -q -Z bzip2 bzip2.zip db");
    follow_advice("bzip2.zip", "another method than deflate", "");
}

#[test]
fn the_member_that_is_read_is_named_if_another_may_hold_a_database() {
    let case = case_with_backups();
    case.sh_ok(
        "cp db.gz other
        python3 -m zipfile -c mix.zip db other
        tar -cf old.tar db
        tar -czf mix.tgz old.tar db",
    );
    for (archive, other) in [("mix.zip", "other"), ("mix.tgz", "old.tar")] {
        let report = case.boltfs(&["ls", archive]).expect_success().stderr;
        assert_eq!(report.matches("reading db in").count(), 1, "{report}");
        assert!(report.contains(other), "{report}");
    }
    assert_eq!(case.boltfs(&["ls", "rke1.zip"]).expect_success().stderr, "");
}

// Proves K74.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_dry_run_predicts_the_refusal_and_an_output_is_never_an_archive() {
    let case = case_with_backups();
    let run = |backup: &str, line: &str| case.sh(&format!("b={backup}; {line}")).stderr;
    let edits = TABLE.iter().filter_map(|(_, usage)| match usage {
        Edits(line) => Some(*line),
        _ => None,
    });
    for line in edits.clone().chain(["boltfs wipe $b", "boltfs repair $b"]) {
        for (backup, count) in [("db.gz", 1), ("db", 0)] {
            let report = run(backup, &format!("{line} --dry-run"));
            let warnings = report.matches("without --dry-run this is refused");
            assert_eq!(warnings.count(), count, "{line}: {report}");
        }
    }
    for line in edits
        .map(|line| format!("{line} --output"))
        .chain(["boltfs snapshot $b".to_owned(), "boltfs compact $b".to_owned()])
    {
        let report = run("rke1.zip", &format!("rm -f o.zip; {line} o.zip"));
        let warnings = report.matches("o.zip will be a plain database");
        assert_eq!(warnings.count(), 1, "{line}: {report}");
    }
    assert!(!run("db.gz", "boltfs etcd undelete $b").contains("is refused"));
}

// Proves K128.
#[test]
fn a_declared_size_above_the_limit_is_refused_before_anything_is_unpacked() {
    let output = case_with_backups().sh(r#"python3 -c "import sys, tarfile
member = tarfile.TarInfo('huge'); member.size = 17 << 30
sys.stdout.buffer.write(member.tobuf(tarfile.GNU_FORMAT))" | gzip >huge.tgz
        boltfs snapshot huge.tgz out"#);
    assert_failed(&output, 1, "more than 16 GiB");
}

// Proves K128.
#[test]
fn too_little_space_is_refused_with_the_numbers_as_root() {
    needs_root!();
    let output = case_with_backups().sh_in_namespace(
        "mkdir small
        mount -t tmpfs -o size=16k tmpfs small
        TMPDIR=small boltfs snapshot db.gz out",
    );
    assert_failed(&output, 1, "needs 1 MiB, and small has 0 MiB free");
}

// Proves K74.
#[test]
#[ignore = "slow: scripts/test --all"]
fn the_archive_of_an_openshift_backup_supplies_the_keys() {
    let case = case_with_backups();
    let expected =
        case.sh(&format!("boltfs etcd get db {SECRET} --encryption-config encryption.yaml"));
    let expected = expected.expect_success().text();
    assert!(expected.contains("kind: Secret"));
    for line in [
        format!("boltfs etcd get openshift {SECRET}"),
        format!("boltfs cat openshift .etcd{SECRET}"),
        format!("boltfs etcd get db {SECRET} --encryption-config openshift/static*"),
    ] {
        assert_eq!(case.sh_ok(&line).text(), expected, "{line}");
    }
    let get = "boltfs etcd get openshift cm/app -n shop";
    // A cluster without encryption has no key file.
    case.sh_ok(&format!("tar -czf openshift/static* etc; {get}"));
    let cut = case.sh(&format!("truncate -s -4 openshift/static*; {get}"));
    assert!(cut.expect_failure().stderr.contains("truncated"));
    let two = case.sh(&format!("cp db openshift/snapshot_2025.db; {get}"));
    assert!(two.expect_failure().stderr.contains("2 OpenShift backups"));
}
