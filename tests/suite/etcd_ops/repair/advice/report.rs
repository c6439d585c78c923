//! The summary that `check` and `repair` print, and the report file with the details.

use serde_json::Value;

use super::printed_command;
use crate::common::process::failure_status;
use crate::common::process::needs_root;
use crate::etcd::support::assert_contains;
use crate::etcd::support::data_dirs::DataDirs;
use crate::etcd::support::data_dirs::WalSpan::{Recent, Whole};
use crate::etcd::support::gateway::Gateway;
use crate::etcd_ops::repair::damage::{MemberFiles, remove};
use crate::etcd_ops::repair::load::{Source, small_etcd};
use crate::etcd_ops::repair::options::enable_authentication;
use crate::etcd_ops::repair::{
    assert_exact, boltfs, exits_unchanged, fill, fingerprint, printed_after, put, save,
};

#[track_caller]
fn assert_first_line(report: &str, words: &str) {
    assert_contains(report.lines().next().unwrap_or_default(), words);
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn the_first_line_distinguishes_no_loss_from_the_loss_of_most_keys() {
    let (dirs, source, d) = small_etcd(Recent);
    assert_eq!(
        dirs.exits(0, "check d").lines().next(),
        Some("d: sound, and etcd will start"),
        "no statistics, and no note on the file format"
    );
    dirs.copy("d", "intact");
    d.corrupt_record("value048-");
    let outcome = format!("120 keys as of revision {}; nothing is lost", source.revision);
    for (status, command) in [(1, "check d"), (0, "repair d --dry-run"), (0, "repair d")] {
        assert_first_line(&dirs.exits(status, command), &outcome);
    }
    dirs.copy("intact", "d");
    remove(&d.db());
    assert_first_line(&dirs.exits(1, "check d"), "only 100 keys; the database is gone");
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_backup_is_asked_for_only_if_it_helps_and_was_not_given() {
    let (dirs, source, d) = small_etcd(Recent);
    dirs.copy("d", "intact");
    remove(&d.wal());
    for command in ["check d", "repair d --dry-run", "repair d"] {
        let report = dirs.exits(1, command);
        assert!(!report.contains("--from"), "{report}");
    }

    dirs.copy("intact", "d");
    d.zero_pages_with("value110-");
    assert_contains(&dirs.exits(1, "check d"), "--from SNAPSHOT");
    let report = dirs.exits(1, "repair d --dry-run --from first.snapshot");
    assert!(!report.contains("SNAPSHOT"), "{report}");
    assert_contains(printed_command(&report, "boltfs repair"), "--from first.snapshot");
    let report = dirs.exits(1, "repair d");
    let again = printed_command(&report, "boltfs repair").replace("SNAPSHOT", "early.snapshot");
    let report = dirs.sh(&again);
    dirs.sh(printed_after(&report, "put the result in place"));
    assert_exact(&source.keys, &dirs.keys_served("d"));
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn the_steps_of_a_repeated_repair_replace_a_separate_wal_and_keep_the_original() {
    let (dirs, source, d) = small_etcd(Recent);
    d.zero_pages_with("value110-");
    dirs.sh("mv d/member/wal wal");
    let report = dirs.exits(1, "repair d --wal-dir wal");
    let original = dirs.sh("echo d/member.old-*");
    let files = format!("cd {original} cksum snap/db wal/*.wal");
    let before = dirs.sh(&files);
    let again = printed_command(&report, "boltfs repair").replace("SNAPSHOT", "early.snapshot");
    let report = dirs.sh(&again);
    let new_wal = dirs.sh("cat NEWDIR/member/wal/*.wal | cksum");
    dirs.sh(printed_after(&report, "put the result in place"));
    assert_eq!(dirs.sh("cat wal/*.wal | cksum"), new_wal);
    assert_eq!(dirs.sh(&files), before);
    assert_exact(&source.keys, &dirs.keys_served("d"));
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn after_a_snapshot_of_another_cluster_the_right_one_is_asked_for() {
    let (dirs, source, d) = small_etcd(Recent);
    let etcd = dirs.start("other");
    fill(&Gateway::new(&etcd), 500..600);
    etcd.stop();
    d.zero_pages_with("value110-");

    let report = dirs.exits(1, "repair d --from other/member/snap/db");
    assert_contains(&report, "can fill the gaps up to its revision");
    let again = printed_command(&report, "boltfs repair").replace("SNAPSHOT", "early.snapshot");
    dirs.sh(&again);
    assert_exact(&source.keys, &dirs.keys_served("NEWDIR"));
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn the_report_file_quotes_every_lost_key_and_has_the_rollback_command() {
    let dirs = DataDirs::new();
    let etcd = dirs.start("other");
    fill(&Gateway::new(&etcd), 100..130);
    put(&Gateway::new(&etcd), "/z\nlost: /forged\u{1b}[2J", "v");
    put(&Gateway::new(&etcd), &format!("/a {}", "k".repeat(5000)), "v");
    etcd.stop();
    let etcd = dirs.start("d");
    // Authentication proves that the other database is of another cluster, so its keys are lost.
    let gateway = Gateway::new(&etcd);
    enable_authentication(&gateway);
    fill(&gateway.log_in("root", "pw").expect("root logs in"), 0..40);
    etcd.stop();
    dirs.sh("cp other/member/snap/db d/member/snap/db");
    let before = fingerprint(&dirs.case, "d/member");

    let report = dirs.exits(1, "repair d --force");
    assert!(report.len() < 2000, "{report}");
    let path = printed_after(&report, "go back");
    assert_eq!(dirs.sh(&format!("stat -c %a {path}")), "600\n");
    let file = dirs.sh(&format!("cat {path}"));
    // The other database has the 30 numbered keys, and the two that need quoting.
    let lost = file.lines().filter(|line| line.starts_with("lost: "));
    assert_eq!(lost.count(), 32, "{file}");
    assert_contains(&file, r"lost: $'/z\nlost: /forged\x1b[2J': ");
    assert_contains(&file, "lost: '/a kkk");
    dirs.sh(printed_after(&file, "stop etcd and run"));
    assert_eq!(fingerprint(&dirs.case, "d/member"), before);

    let result = boltfs(&dirs.case, "repair d --force --json");
    let result: Value = serde_json::from_slice(&result.stdout).expect("JSON");
    assert_eq!(result["plan"]["losses"].as_array().map(Vec::len), Some(32));
    let text = |key: &str| result[key].as_str().expect(key).to_owned();
    dirs.sh(&format!("test -f {}; test -d {}", text("report"), text("old_member")));
    dirs.sh(&text("way_back"));
    assert_eq!(fingerprint(&dirs.case, "d/member"), before);
}

// Proves K78.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_state_that_stops_at_a_lost_write_counts_and_lists_the_later_ones() {
    let (dirs, _, d) = small_etcd(Whole);
    d.roll_back(&dirs.case.join("early.db"));
    d.corrupt_record("value090-");
    // Nothing proves that the unreadable entry was a write.
    let outcome = "90 keys as of revision 91; at least 9 later writes are lost";
    let [_, repaired] = ["check d", "repair d"].map(|command| {
        let report = dirs.exits(1, command);
        assert_first_line(&report, outcome);
        assert!(!report.contains("--from"), "{report}");
        report
    });
    let file = dirs.sh("cat d/repair-*.txt");
    assert_eq!(file.matches("left out: /app/k09").count(), 9, "{file}");
    for advice in [file, repaired] {
        let again = printed_command(&advice, "boltfs repair");
        assert_first_line(&dirs.sh(&format!("rm -rf NEWDIR; not {again}")), "a mixture");
        assert_eq!(dirs.keys_served("NEWDIR").len(), 99);
    }
}

#[test]
fn many_broken_objects_in_an_undamaged_directory_are_counted() {
    let dirs = DataDirs::new();
    let etcd = dirs.start("d");
    for number in 0..30 {
        let key = format!("/registry/pods/default/p{number}");
        put(&Gateway::new(&etcd), &key, b"k8s\0\xff\xff");
    }
    etcd.stop();
    let report = dirs.exits(1, "check d");
    assert_contains(
        &report,
        "d: 30 errors; etcd will start, but kube-apiserver cannot use 30 objects\n",
    );
    assert_contains(&report, "(and 29 more of this kind)");
    let listed = dirs.case.boltfs(&["check", "-v", "d"]).text();
    assert_eq!(listed.matches("/registry/pods/default/p").count(), 30, "{listed}");
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_backup_from_before_the_last_repair_is_used_as_printed() {
    let (dirs, _, d) = small_etcd(Whole);
    d.zero_meta_pages();
    dirs.exits(0, "repair d");
    let etcd = dirs.start("d");
    put(&Gateway::new(&etcd), "/later", "v");
    etcd.stop();
    remove(&d.db());
    let refusal = exits_unchanged(&dirs.case, "d", 1, "repair d --from late.snapshot");
    assert_contains(&refusal, "may not belong");
    let command = printed_command(&refusal, "boltfs repair");
    dirs.sh(&format!("{command} || test $? = 1"));
    assert_eq!(dirs.keys_served("d").len(), 96);
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_changed_value_is_not_called_a_missing_write() {
    let (dirs, source, _) = small_etcd(Recent);
    dirs.sh("LC_ALL=C sed -i s/value110-/VALUE110-/g d/member/snap/db");
    let refusal = exits_unchanged(&dirs.case, "d", 1, "repair d --from early.snapshot");
    assert!(!refusal.contains("lacks writes"), "{refusal}");
    let first_hint = refusal.lines().find(|line| line.starts_with("hint: ")).expect(&refusal);
    dirs.sh(printed_command(first_hint, "boltfs etcd restore"));
    assert_exact(&source.keys, &dirs.keys_served("d"));
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn repair_on_a_full_disk_reports_the_needed_space_and_two_remedies_as_root() {
    needs_root!();
    let (dirs, source, d) = small_etcd(Whole);
    d.zero_meta_pages();
    // With no free space the rebuild fails, and with little space the new WAL.
    for spare in ["0", "2M"] {
        let output = dirs.case.sh_in_namespace(&format!(
            "exec 2>&1
             rm -rf new
             mkdir -p small
             mount -t tmpfs -o size=80m tmpfs small
             cp -a --sparse=always d small
             fallocate -l 64000000 small/d/member/wal/0.tmp
             head -c {spare} /dev/zero >small/spare
             fallocate -l 1 small/d/member/snap/db
             cat small/d/member/snap/db >/dev/null
             # Fill the disk, and then free the spare bytes.
             not dd if=/dev/zero of=small/filler bs=64K status=none 2>/dev/null
             rm small/spare

             not boltfs repair small/d 2>errors
             cat errors
             test $(ls -A small/d) = member
             # Run the advised command, with `new` as the other disk.
             $(sed -n 's/.*another disk: //; s,/OTHER/DISK/etcd,new,p' errors) >/dev/null"
        ));
        let report = output.expect_success().text();
        let needed: u64 = printed_command(&report, "needs up to ")
            .split(' ')
            .nth(3)
            .and_then(|mib| mib.parse().ok())
            .expect(&report);
        // A new WAL segment alone takes 64,000,000 bytes, a little over 61 MiB.
        assert!((62..128).contains(&needed), "{report}");
        assert_contains(&report, "0.tmp (61 MiB) is safe to delete");
        assert_exact(&source.keys, &dirs.keys_served("new"));
    }
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn the_advised_snapshot_of_a_running_etcd_includes_the_separate_wal() {
    let dirs = DataDirs::new();
    let flag = format!("--wal-dir={}", dirs.case.join("wal").display());
    let etcd = dirs.start_with("d", &[&flag, "--backend-batch-interval=1h"]);
    fill(&Gateway::new(&etcd), 0..5);
    for command in ["check", "repair", "ls", "stats", "wipe", "etcd compact"] {
        let status = failure_status(command);
        let report = dirs.sh(&format!("not {status} boltfs {command} d --wal-dir wal"));
        // The advice is `boltfs snapshot`, or the same command with --snapshot if it has that.
        let copy = printed_after(&report, "a copy meanwhile");
        assert!(copy.contains(" d ") && copy.contains(" --wal-dir wal"), "{report}");
    }
    dirs.sh(printed_command(&dirs.exits(2, "check d --wal-dir wal"), "boltfs check"));
    dirs.sh(printed_command(&dirs.exits(1, "repair d --wal-dir wal"), "boltfs snapshot"));
    assert_eq!(dirs.sh("boltfs etcd get COPY -o keys").lines().count(), 5);
}

#[test]
fn a_single_member_with_a_new_wal_has_no_peer() {
    let dirs = DataDirs::new();
    dirs.start("first").stop();
    dirs.exits(0, "etcd restore first d");
    dirs.sh("rm -r d/member/wal");
    let etcd = dirs.start("d");
    fill(&Gateway::new(&etcd), 0..5);
    save(&etcd, "unused.snapshot");
    let source = Source::killed("d", etcd);
    let report = dirs.exits(0, "check d");
    assert!(!report.contains("peers"), "{report}");
    MemberFiles(dirs.case.join("d")).zero_meta_pages();
    assert_first_line(&boltfs(&dirs.case, "repair d").text(), "Repaired");
    assert_exact(&source.keys, &dirs.keys_served("d"));
}

#[test]
fn the_report_does_not_name_a_missing_wal_as_a_source() {
    let dirs = DataDirs::stopped_after(&[], |etcd| fill(&Gateway::new(etcd), 0..10));
    dirs.sh("rm -r d/member/wal; mv d without-wal");
    let no_meta_pages = "dd if=/dev/zero of=d/member/snap/db bs=8K count=1 conv=notrunc";
    let no_buckets = "LC_ALL=C sed -i s/members_removed/aaaaaaa_removed/g d/member/snap/db";
    let repair = "boltfs repair d --force --name m --peer-url http://127.0.0.1:1";
    for damage in ["true", no_meta_pages, no_buckets] {
        dirs.copy("without-wal", "d");
        let file = dirs.sh(&format!("{damage}; not {repair}; cat d/repair-*.txt"));
        let source = file.lines().find(|line| line.contains("comes from")).expect(&file);
        assert!(source.ends_with("and no WAL."), "{file}");
    }
}
