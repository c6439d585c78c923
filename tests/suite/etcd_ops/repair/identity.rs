//! A repair takes the name and the peer URL of the member from any file that has them.

use super::damage::{MemberFiles, contains, flip};
use super::load::small_etcd;
use super::{exits, exits_unchanged, fill, printed_command, wrong_values};
use crate::datadir::cluster::Cluster;
use crate::etcd::support::assert_contains;
use crate::etcd::support::data_dirs::DataDirs;
use crate::etcd::support::data_dirs::WalSpan::Whole;
use crate::etcd::support::gateway::Gateway;

/// Makes the WAL records unreadable that have the name or the peer URL, and one of the last writes,
/// so that the WAL continues no `.snap` file.
fn corrupt_members_in_wal(d: &MemberFiles, last_write: &str) {
    for record in d.records() {
        if contains(&record.bytes, "http://") {
            flip(&d.wal(), record.middle());
        }
    }
    d.corrupt_record(last_write);
}

#[track_caller]
fn assert_named(dirs: &DataDirs, directory: &str) {
    let members = dirs.start(directory).ask(&["member", "list"]);
    assert_contains(&members, &format!(", one, {}, ", dirs.peer));
}

/// The only place that still has the member's name and peer URL.
#[derive(Debug, PartialEq)]
enum Kept {
    SnapFile,
    Page,
    Wal,
    Backup,
    Nothing,
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn the_member_identity_is_recovered_from_any_one_file() {
    let (dirs, source, d) = small_etcd(Whole);
    dirs.copy("d", "intact");
    let refusal = exits_unchanged(&dirs.case, "d", 1, "repair d --name two");
    assert_contains(&refusal, "--name is not used");
    for kept in [Kept::SnapFile, Kept::Page, Kept::Wal, Kept::Backup, Kept::Nothing] {
        println!("== {kept:?}");
        dirs.copy("intact", "d");
        if kept != Kept::SnapFile {
            d.remove_snaps();
        }
        if kept == Kept::Wal {
            d.corrupt_record("value099-");
        } else {
            corrupt_members_in_wal(&d, "value099-");
        }
        if kept == Kept::Page {
            // The root bucket is unreadable, and the inline bucket `members` is still on its page.
            dirs.sh("LC_ALL=C sed -i s/alarm/zzzzz/g d/member/snap/db");
        } else {
            d.zero_pages_with("peerURLs");
        }

        if kept == Kept::Nothing {
            let refusal = exits_unchanged(&dirs.case, "d", 1, "repair d --force");
            assert_contains(&refusal, "repair d --force --name NAME --peer-url URL");
        }
        let options = match kept {
            Kept::Backup => "--from early.snapshot".to_owned(),
            Kept::Nothing => format!("--name one --peer-url {}", dirs.peer),
            Kept::SnapFile | Kept::Page | Kept::Wal => String::new(),
        };
        let report = dirs.exits(1, &format!("repair d --force {options}"));
        assert_contains(&report, "Repaired");
        let wrong = wrong_values(&source.keys, &dirs.keys_served("d"));
        assert!(wrong.len() < 10, "{wrong:?}\n{report}");
        assert_named(&dirs, "d");
    }
}

#[test]
fn the_other_members_in_a_snap_file_still_prevent_a_split() {
    let cluster = Cluster::new(&["--snapshot-count=20"]);
    let members = cluster.grow(cluster.start(0));
    fill(&Gateway::new(&members[1]), 0..50);
    members.into_iter().rev().for_each(|member| member.kill());
    let case = &cluster.case;
    let m1 = MemberFiles(cluster.case.join("m1"));
    corrupt_members_in_wal(&m1, "value048-");
    m1.zero_pages_with("peerURLs");
    let refusal = exits_unchanged(case, "m1", 1, "repair m1 --force");
    assert_contains(&refusal, "one of 3 members");

    let report = exits(case, 1, "repair m1 --force --force-new-cluster");
    assert!(!report.contains("member remove"), "{report}");
    let etcd = cluster.start(1);
    let list = etcd.ask(&["member", "list"]);
    assert_contains(&list, &format!(", m1, {}, ", cluster.peers[1]));
    let add = printed_command(&report, "etcdctl member add");
    let add = add.replace("NAME", "m0").replace("URL", &cluster.peers[0]);
    etcd.ask(&add.split(' ').skip(1).collect::<Vec<_>>());
}
