//! State that a new `member` cannot hold is refused before anything is replaced, and the reports
//! are accurate.

use std::io::{Read, Write};
use std::net::TcpStream;

use serde_json::Value;

use super::{advised_command, key_names, killed_etcd, put_keys, recipe};
use crate::common::Etcd;
use crate::common::TempDir;
use crate::common::etcd::DEFAULT_ELECTION;
use crate::common::process::free_port;
use crate::common::read::open;
use crate::common::rng::seeded;
use crate::etcd::support::data_dirs::DataDirs;
use crate::etcd::support::{add_second_member, assert_contains};

/// Sends a request of the v2 API. Returns the answer's JSON.
fn send_v2_request(etcd: &Etcd, method: &str, path: &str) -> Value {
    let mut stream = TcpStream::connect(etcd.client().trim_start_matches("http://")).unwrap();
    let request = format!("{method} /v2/keys{path} HTTP/1.0\r\nContent-Length: 0\r\n\r\n");
    stream.write_all(request.as_bytes()).unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).unwrap();
    let (_, body) = answer.split_once("\r\n\r\n").expect("a body");
    serde_json::from_str(body).expect("JSON")
}

fn count_keys(node: &Value) -> u64 {
    let below = node["nodes"].as_array().into_iter().flatten();
    below.map(count_keys).sum::<u64>() + u64::from(node["dir"] != true)
}

// Proves K35.
#[test]
#[ignore = "slow: scripts/test --all"]
fn v2_keys_are_counted_as_in_etcd_and_only_dropped_with_force() {
    seeded(0x39da_ea11_a46a, 1, |_, rng| {
        let mut count = 0;
        // Some keys are in a raft snapshot, and some only in the WAL.
        let dirs = DataDirs::stopped_after(&["--enable-v2", "--snapshot-count=70"], |etcd| {
            put_keys(etcd, "/v3", 2);
            for _ in 0..200 {
                let directory = format!("/d{}", rng.below(6));
                let value = rng.below(2);
                let key = format!("{directory}/k{}", rng.below(8));
                let conditions = ["", "", "&prevExist=true", "&prevExist=false", "&prevValue=1"];
                let condition = rng.pick(&conditions);
                match rng.below(40) {
                    0 => send_v2_request(etcd, "DELETE", &format!("{directory}?recursive=true")),
                    1..4 => send_v2_request(etcd, "POST", &format!("{directory}?value=queued")),
                    4..8 => send_v2_request(etcd, "DELETE", &key),
                    8..12 => send_v2_request(etcd, "DELETE", &format!("{key}?prevValue={value}")),
                    _ => send_v2_request(etcd, "PUT", &format!("{key}?value={value}{condition}")),
                };
            }
            count = count_keys(&send_v2_request(etcd, "GET", "/?recursive=true")["node"]);
        });
        assert!(count > 5, "{count}");
        let status = dirs.sh("boltfs etcd status d --json 2>/dev/null | jq .v2Keys");
        assert_eq!(status.trim(), count.to_string());
        let words = format!("{count} keys in etcd's v2 store");
        assert_contains(&dirs.sh("boltfs etcd get d -o keys"), &words);
        for line in ["rm d .etcd/v3/1", "etcd restore d new", "etcd restore d d"] {
            assert_contains(&dirs.refused(&format!("boltfs {line}")), "would lose");
        }
        dirs.sh("boltfs d mnt
             rm mnt/.etcd/v3/1
             not boltfs umount mnt
             boltfs umount --discard mnt");
        assert!(dirs.backups().is_empty());

        // A compaction keeps them.
        dirs.sh("boltfs etcd compact d");
        let etcd = dirs.start("d");
        assert_eq!(count_keys(&send_v2_request(&etcd, "GET", "/?recursive=true")["node"]), count);
        etcd.stop();
        assert_contains(&dirs.sh("boltfs rm d .etcd/v3/1 --force"), "v2 store are gone");
        assert_eq!(key_names(&dirs.start("d")), ["/v3/2"]);
    });
}

// Proves K35.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_repair_reports_lost_v2_keys_and_names_the_way_that_keeps_them() {
    let dirs = DataDirs::stopped_after(&["--enable-v2"], |etcd| {
        send_v2_request(etcd, "PUT", "/config?value=kept");
        etcd.add_member("other", &format!("http://127.0.0.1:{}", free_port()), &[]);
    });
    let repair = "boltfs repair d --force-new-cluster";
    assert_contains(&dirs.refused(repair), "`etcd --force-new-cluster`");
    dirs.copy("d", "copy");
    let etcd = dirs.start_with("copy", &["--enable-v2", "--force-new-cluster"]);
    assert_eq!(send_v2_request(&etcd, "GET", "/config")["node"]["value"], "kept");

    let report = dirs.refused(&format!("{repair} --force"));
    let verdict = report.lines().find(|line| line.starts_with("Repaired")).expect(&report);
    assert!(verdict.ends_with("; 1 v2 key is lost"), "{report}");
}

/// Creates `d` from an etcd that has lost quorum to a member that never started.
fn etcd_without_quorum() -> DataDirs {
    DataDirs::stopped_after(&[], |etcd| {
        put_keys(etcd, "/a", 2);
        let url = format!("--peer-urls=http://127.0.0.1:{}", free_port());
        etcd.ask(&["member", "add", "other", &url]);
    })
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn an_edit_of_the_members_is_stored_or_refused() {
    let dirs = etcd_without_quorum();
    dirs.sh("boltfs d mnt");
    let own = "$(grep -l '\"name\"' mnt/members/*)";
    let other = "$(grep -L '\"name\"' mnt/members/*)";
    for edit in [
        format!("rm {own}"),
        format!("sed -i s/127.0.0.1/127.0.0.2/ {other}"),
        format!("cp {other} mnt/members/1234"),
        "printf removed > mnt/members_removed/1234".to_owned(),
        "printf 12345678 > mnt/meta/consistent_index".to_owned(),
    ] {
        dirs.sh(&edit);
        assert_contains(&dirs.refused("boltfs umount mnt"), "it would not store");
        dirs.sh("boltfs discard mnt");
    }
    let report = dirs.sh(&format!("rm {other}; boltfs umount -v mnt"));
    assert_contains(&report, "with the older revisions");
    let etcd = dirs.start("d");
    etcd.ask(&["put", "/after", "1"]);
    let members = etcd.ask(&["member", "list"]);
    let id = members.split(',').next().expect("a member ID");
    assert_eq!(members.lines().count(), 1, "{members}");
    assert_contains(&report, &format!("member ID {id},"));
}

// Proves K36.
#[test]
fn every_way_to_split_a_cluster_warns_of_the_split_first() {
    let dirs = DataDirs::new();
    let first = dirs.start_with("d", &DEFAULT_ELECTION);
    let other_machine = TempDir::new("second");
    let second = add_second_member(&first, &other_machine);
    put_keys(&first, "/a", 2);
    first.stop();
    second.kill();
    let before_commit = "is from a cluster of 2 members; a commit makes a new cluster of one";
    let after_restore = "warning: the old cluster had 2 members; a restore makes a new cluster";
    for (line, warning) in [
        ("boltfs d mnt; boltfs umount mnt", before_commit),
        ("boltfs --dry-run d -- true", before_commit),
        ("boltfs rm -n d .etcd/a/1", before_commit),
        ("boltfs etcd restore d d --dry-run", after_restore),
        ("boltfs etcd restore d new", after_restore),
    ] {
        let report = dirs.sh(line);
        let first_warning = report.lines().find(|line| line.contains("warning: "));
        assert_contains(first_warning.expect(&report), warning);
        assert!(!report.contains("member remove"), "{report}");
        assert!(dirs.backups().is_empty(), "{line}");
    }
    assert!(!dirs.sh("boltfs ls d").contains("warning"));
}

// Proves K270.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_restore_says_unchanged_only_if_nothing_was_replaced() {
    let dirs = killed_etcd(&[]);
    let calls = dirs.sh("mv d killed
         cp -a --sparse=always killed d
         strace -f -o calls -e trace=fsync boltfs etcd restore before.db d 2>/dev/null
         grep -c 'fsync(' calls");
    let mut outcomes = Vec::new();
    for number in 1..=calls.trim().parse().unwrap() {
        let report = dirs.refused(&format!(
            r"rm -r d
             cp -a --sparse=always killed d
             strace -f -o /dev/null -e inject=fsync:error=EIO:when={number} \
                 boltfs etcd restore before.db d"
        ));
        let is_replaced = dirs.sh("boltfs etcd get d -o keys").lines().count() == 2;
        assert_eq!(report.contains("is unchanged"), !is_replaced, "{report}");
        assert_eq!(report.contains("member.old-"), is_replaced, "{report}");
        assert_eq!(dirs.backups().len(), usize::from(is_replaced));
        outcomes.push(is_replaced);
    }
    assert!(outcomes.contains(&true) && outcomes.contains(&false));
}

// Proves K20.
#[test]
fn a_restore_in_place_restores_quorum_without_an_edit() {
    let dirs = etcd_without_quorum();
    dirs.sh("boltfs etcd restore d d");
    let etcd = dirs.start("d");
    etcd.ask(&["put", "/after", "1"]);
    assert_eq!(key_names(&etcd), ["/a/1", "/a/2", "/after"]);
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn the_runbook_restores_a_quorum_lost_to_a_member_that_never_started() {
    let dirs = etcd_without_quorum();
    let [copy, check, repair, new_cluster] = recipe("2. Lost quorum", "d").try_into().unwrap();
    dirs.sh(&copy);
    assert_contains(&dirs.refused(&check), "boltfs repair d");
    dirs.sh(&format!("{repair}; {new_cluster}"));
    let etcd = dirs.start("d");
    etcd.ask(&["put", "/after", "1"]);
    assert_eq!(key_names(&etcd), ["/a/1", "/a/2", "/after"]);
}

/// A commit writes a new WAL, which does not belong to the database's older state.
// Proves K205.
#[test]
fn a_rollback_to_a_state_of_another_wal_needs_force() {
    let dirs = DataDirs::stopped_after(&[], |etcd| put_keys(etcd, "/old", 2));
    let commit = dirs.sh("echo v | boltfs put d /new; cp d/member/snap/db committed.db");
    let older_meta = 1 - open(&dirs.case.join("committed.db")).unwrap().slot();

    for database in ["d", "d/member/snap/db", "d --ignore-wal"] {
        let refusal = dirs.refused(&format!("boltfs repair {database} --meta {older_meta}"));
        assert_contains(&refusal, "boltfs undo DIR member.old-DATE");
    }
    dirs.sh("cmp d/member/snap/db committed.db");

    dirs.copy("d", "forced");
    dirs.sh(&format!("boltfs repair forced --meta {older_meta} --force"));

    dirs.sh(advised_command(&commit, "stop etcd and run: "));
    assert_eq!(key_names(&dirs.start("d")), ["/old/1", "/old/2"]);
}

// Proves K205.
#[test]
fn a_rollback_of_a_commit_by_etcd_needs_no_force() {
    let dirs = DataDirs::stopped_after(&[], |etcd| put_keys(etcd, "/old", 2));
    let state = || open(&dirs.case.join("d/member/snap/db")).unwrap();
    let older_meta = 1 - state().slot();
    let newer_txid = state().meta().txid;
    dirs.sh(&format!("boltfs repair d --meta {older_meta}"));
    assert_ne!(state().meta().txid, newer_txid);
    assert_eq!(key_names(&dirs.start("d")), ["/old/1", "/old/2"]);
}

// Proves K205.
#[test]
fn a_rollback_needs_force_with_a_separate_wal_directory_too() {
    let dirs = DataDirs::stopped_after(&[], |etcd| put_keys(etcd, "/old", 2));
    dirs.sh("mv d/member/wal wal
         echo v | boltfs put d /new --wal-dir wal
         cp d/member/snap/db committed.db");
    let older_meta = 1 - open(&dirs.case.join("committed.db")).unwrap().slot();

    for wal_option in ["--wal-dir wal", ""] {
        let refusal = dirs.refused(&format!("boltfs repair d {wal_option} --meta {older_meta}"));
        assert_contains(&refusal, "does not belong to transaction");
        dirs.sh("cmp d/member/snap/db committed.db");
    }
}
