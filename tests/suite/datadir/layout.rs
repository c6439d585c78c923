//! A WAL or a `member` on another disk stays there, and owners and modes are kept.

use super::{ALL_KEYS, advised_command, key_names, killed_etcd, put_keys};
use crate::common::Etcd;
use crate::common::environment::hours_later;
use crate::common::process::needs_root;
use crate::etcd::support::assert_contains;

const WAL_DIR: &[&str] = &["--wal-dir={}/wal"];

const FOREIGN_WAL: &str = "has a WAL whose member is not in";

// Proves K34.
#[test]
#[ignore = "slow: scripts/test --all"]
fn with_wal_dir_etcd_starts_with_its_usual_flags_and_undoes_nothing() {
    let dirs = killed_etcd(WAL_DIR);
    assert_contains(&dirs.sh("boltfs etcd get d -o keys"), "--wal-dir");
    assert_contains(&dirs.refused("boltfs rm d .etcd/old/1"), "--wal-dir");
    assert_contains(&dirs.refused("boltfs etcd restore before.db d"), "--wal-dir");
    assert_contains(&dirs.refused("boltfs rm d .etcd/old/1 --wal-dir mnt"), "no *.wal");

    dirs.sh("boltfs d mnt --wal-dir wal
         rm mnt/.etcd/old/1
         boltfs commit mnt
         rm mnt/.etcd/old/2
         boltfs umount mnt
         test $(ls -d wal.old-* | wc -l) = 1");
    // The backup has its WAL.
    let old = dirs.sh("boltfs etcd get d/member.old-* -o keys");
    assert!(old.lines().eq(ALL_KEYS), "{old}");
    let etcd = dirs.start("d");
    assert_eq!(key_names(&etcd), ALL_KEYS[..3]);
    let restore =
        |target| dirs.refused(&format!("boltfs etcd restore before.db {target} --wal-dir wal"));
    assert_contains(&restore("d"), "in use by etcd");
    assert_contains(&restore("elsewhere"), FOREIGN_WAL);
    etcd.stop();

    // The WAL of an earlier generation does not belong to this database.
    let report = dirs.refused("boltfs rm d .etcd/new/1 --wal-dir wal.old-*");
    assert_contains(&report, "is the WAL of member");
    dirs.sh("boltfs etcd restore before.db d --wal-dir wal");
    assert_eq!(key_names(&dirs.start("d")), ALL_KEYS[3..]);
}

// Proves K458.
#[test]
fn a_restore_never_replaces_the_wal_of_another_data_directory() {
    let dirs = killed_etcd(WAL_DIR);
    dirs.sh("boltfs etcd restore before.db restored; mkdir empty");
    let files = || dirs.sh("ls -AR d wal* restored empty; head -c 1M wal/*.wal | cksum");
    let before = files();
    for arguments in ["before.db new", "d new", "before.db empty", "before.db restored"] {
        for option in ["", "--force", "--dry-run"] {
            let line = format!("boltfs etcd restore {arguments} --wal-dir wal {option}");
            assert_contains(&dirs.refused(&line), FOREIGN_WAL);
        }
    }
    assert_eq!(files(), before);
    dirs.sh("test ! -e new");
    assert_eq!(key_names(&dirs.start("d")), ALL_KEYS);
}

/// Two directories cannot be exchanged in one step. Wherever boltfs is killed, etcd serves the old
/// state or the new one, or does not start until the printed command is run.
// Proves K34.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_kill_between_member_and_wal_dir_never_mixes_them() {
    let dirs = killed_etcd(WAL_DIR);
    dirs.sh("mv d killed; mv wal killed-wal");
    // For each kill that left etcd unable to start: true if the remedy led to the new state.
    let mut guarded = Vec::new();
    for (call, count) in [("renameat2", 1..=7), ("?unlink,unlinkat", 1..=6)] {
        for number in count {
            let report = dirs.sh(&format!(
                r"rm -rf d wal wal.old-* .wal.*
                 cp -a --sparse=always killed d
                 cp -a --sparse=always killed-wal wal
                 strace -f -o /dev/null -e inject={call}:signal=KILL:when={number} \
                     boltfs rm d .etcd/old/1 --wal-dir wal >/dev/null 2>&1 || true
                 boltfs etcd status d --wal-dir wal"
            ));
            let is_guarded = report.contains("was interrupted");
            if is_guarded {
                dirs.launch("d").wait_for_exit();
                dirs.refused("boltfs rm d .etcd/old/2 --wal-dir wal");
                let (_, remedy) = advised_command(&report, "hint: ").split_once(": ").unwrap();
                dirs.sh(remedy);
            }
            let found = key_names(&dirs.start("d"));
            let is_new = found == ["/new/1", "/new/2", "/new/3", "/old/2"];
            assert!(is_new || found == ALL_KEYS, "{call} {number}: {found:?}");
            if is_guarded {
                guarded.push(is_new);
            }
        }
    }
    assert!(guarded.contains(&false) && guarded.contains(&true), "{guarded:?}");
}

// Proves K34, K224.
#[test]
fn linked_directories_stay_on_their_disks_with_their_modes() {
    let dirs = killed_etcd(&[]);
    dirs.sh(r#"mkdir fast faster
         mv d/member fast
         ln -s ../fast/member d/member
         mv fast/member/wal faster
         ln -s ../../faster/wal fast/member/wal
         chmod 750 fast/member fast/member/snap faster/wal
         chmod 640 fast/member/snap/db faster/wal/*

         modes() { stat -Lc %a d/member d/member/{snap,snap/db,wal} d/member/wal/*.wal; }
         modes >before
         for command in 'rm d .etcd/old/1' 'etcd restore d d'; do
             boltfs $command
             modes | diff before -
             test "$(ls -A d)" = member
             test $(realpath d/member) = $PWD/fast/member
             test $(realpath d/member/wal) = $PWD/faster/wal
         done"#);
    assert_eq!(key_names(&dirs.start("d")), ["/new/1", "/new/2", "/new/3", "/old/2"]);
}

// Proves K224.
#[test]
fn a_linked_database_is_read_with_its_wal_and_not_edited() {
    let dirs = killed_etcd(&[]);
    dirs.sh("mv d/member/snap/db elsewhere; ln -s $PWD/elsewhere d/member/snap/db");
    for path in ["d", "d/member/snap/db"] {
        assert!(dirs.sh(&format!("boltfs etcd get {path} -o keys")).lines().eq(ALL_KEYS));
        assert_contains(&dirs.refused(&format!("boltfs {path} mnt")), "symbolic link");
    }
}

// Proves K224.
#[test]
fn a_mount_point_is_refused_before_any_edit_as_root() {
    needs_root!();
    let dirs = killed_etcd(&[]);
    for part in ["member", "member/wal", "member/snap"] {
        let output = dirs.case.sh_in_namespace(&format!(
            "exec 2>&1
             mount --bind d/{part} d/{part}
             not boltfs d mnt
             not boltfs etcd restore before.db d"
        ));
        let report = output.expect_success().text();
        assert_eq!(report.matches("is a mount point").count(), 2, "{report}");

        assert_contains(&report, &format!("d/{part} and take it out of fstab"));
        assert_contains(&report, "restore into a new data directory instead");
        let replay = advised_command(&report, "after the source was saved, add ");
        let script = format!(
            "rm -rf new; mount --bind d/{part} d/{part}
             boltfs etcd restore before.db new {replay}"
        );
        dirs.case.sh_in_namespace(&script).expect_success();
        assert_eq!(key_names(&dirs.start("new")), ALL_KEYS);
    }
    assert!(dirs.backups().is_empty());
}

/// The cluster was restored before, and no file of the new directory shows its revisions.
// Proves K224.
#[test]
#[ignore = "slow: scripts/test --all"]
fn the_advice_for_a_wal_on_a_mount_point_leads_to_all_keys_and_new_revisions_as_root() {
    needs_root!();
    let dirs = killed_etcd(&[]);
    dirs.sh("boltfs etcd restore before.db d");
    let etcd = dirs.start("d");
    // The snapshot shares these writes with the WAL, which proves that they belong together.
    put_keys(&etcd, "/old", 2);
    etcd.ask(&["snapshot", "save", dirs.case.join("s.db").to_str().unwrap()]);
    put_keys(&etcd, "/new", 3);
    let served = revision(&etcd);
    etcd.stop();
    dirs.sh("mv d/member/wal wal; cp -a d damaged; rm damaged/member/snap/db");
    let refused = |command: &str| {
        let script = format!("mount --bind wal wal; not boltfs {command} --wal-dir wal 2>&1");
        let report = dirs.case.sh_in_namespace(&script).expect_success().text();
        assert_contains(&report, "is a mount point");
        assert!(!report.contains("add -r"), "{report}");
        report
    };

    let repair = "repair damaged --from s.db";
    let report = refused(repair);
    let output = advised_command(&report, "write a new data directory instead, with ");
    let script = format!("mount --bind wal wal; boltfs {repair} --wal-dir wal {output}");
    dirs.case.sh_in_namespace(&script).expect_success();
    assert_eq!(key_names(&dirs.start("NEW")), ALL_KEYS);

    let report = refused("etcd restore s.db d");
    assert_contains(&report, "remove --wal-dir from this command, and from etcd's flags");
    assert_contains(&report, "restore into a new data directory instead");
    let replay = advised_command(&report, "after the source was saved, add ");
    for (target, source, options, keys) in
        [("older", "before.db", "", &ALL_KEYS[3..]), ("whole", "s.db", replay, &ALL_KEYS[..])]
    {
        dirs.sh(&format!("{} boltfs etcd restore {source} {target} {options}", hours_later(1)));
        let etcd = dirs.start(target);
        assert_eq!(key_names(&etcd), keys);
        assert!(revision(&etcd) > served, "{target}");
    }
}

fn header(etcd: &Etcd) -> serde_json::Value {
    let answer = etcd.ask(&["get", "/", "-w", "json"]);
    serde_json::from_str::<serde_json::Value>(&answer).unwrap()["header"].take()
}

fn revision(etcd: &Etcd) -> u64 {
    header(etcd)["revision"].as_u64().unwrap()
}

// Proves K34.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_wal_dir_inside_the_data_directory_is_replaced_only_with_that_directory() {
    for wal in ["d/wal", "d/member/wal"] {
        let dirs = killed_etcd(&[&format!("--wal-dir={{}}/{wal}")]);
        let restore = |target| format!("boltfs etcd restore before.db {target} --wal-dir {wal}");
        assert_contains(&dirs.refused(&restore("new")), FOREIGN_WAL);

        let report = dirs.sh(&restore("d"));
        let etcd = dirs.start("d");
        assert_eq!(key_names(&etcd), ALL_KEYS[3..]);
        let cluster_id = header(&etcd)["cluster_id"].as_u64().unwrap();
        assert_contains(&report, &format!("cluster ID {cluster_id:x}"));
        etcd.stop();

        dirs.sh(advised_command(&report, "to go back, stop etcd and run: "));
        assert_eq!(key_names(&dirs.start("d")), ALL_KEYS);
    }
}

// Proves K224.
#[test]
fn a_lone_wal_on_a_mount_point_is_not_advised_to_move_as_root() {
    needs_root!();
    let dirs = killed_etcd(WAL_DIR);
    let script = "rm -r d/member; mount --bind wal wal
         not boltfs etcd restore before.db d --wal-dir wal 2>&1";
    let report = dirs.case.sh_in_namespace(script).expect_success().text();
    assert!(report.contains("is a mount point") && !report.contains("mv -T"), "{report}");
}

// Proves K34, K19.
#[test]
#[ignore = "slow: scripts/test --all"]
fn the_printed_command_goes_back_to_the_previous_state() {
    let link = "mv d/member/wal wal; ln -s ../../wal d/member/wal";
    for (flags, before, option) in
        [(&[][..], ":", ""), (&[], link, ""), (WAL_DIR, ":", "--wal-dir wal")]
    {
        let dirs = killed_etcd(flags);
        let report = dirs.sh(&format!("{before}; boltfs rm d .etcd/old/1 {option}"));
        dirs.start("d").stop();
        dirs.sh(advised_command(&report, "to go back, stop etcd and run: "));
        assert_eq!(key_names(&dirs.start("d")), ALL_KEYS);
    }
}

/// The report of the last restore has a command that leads to the state that etcd has last served.
// Proves K34, K19.
#[test]
#[ignore = "slow: scripts/test --all"]
fn after_several_restores_a_command_leads_to_the_served_state() {
    for flags in [&[][..], WAL_DIR] {
        for has_older_generation in [false, true] {
            let dirs = killed_etcd(flags);
            let option = if flags.is_empty() { "" } else { "--wal-dir wal" };
            if has_older_generation {
                dirs.sh(&format!("boltfs etcd restore d d {option}"));
            }
            let etcd = dirs.start("d");
            etcd.ask(&["del", "/old/1"]);
            let read = ["get", "--prefix", "/", "-w", "json"];
            let records = |json: String| {
                let answer: serde_json::Value = serde_json::from_str(&json).unwrap();
                (answer["header"]["revision"].clone(), answer["kvs"].clone())
            };
            let served = records(etcd.ask(&read));
            etcd.stop();

            // The first restore has a newer source than the second.
            dirs.sh(&format!("boltfs etcd restore d d {option}"));
            let report = dirs.sh(&format!("boltfs etcd restore before.db d {option}"));
            let labels = ["that it has served, run instead: ", "to go back, stop etcd and run: "];
            let label = labels.iter().find(|label| report.contains(*label)).expect(&report);
            dirs.sh(advised_command(&report, label));
            let etcd = dirs.start("d");
            assert_eq!(records(etcd.ask(&read)), served, "{report}");
            etcd.ask(&["put", "/after", "1"]);
        }
    }
}

// Proves K34.
#[test]
#[ignore = "slow: scripts/test --all"]
fn going_back_to_a_database_whose_wal_was_lost_takes_the_new_wal_away() {
    for (loss, restores) in [("rm wal/*", 1), ("rm -r wal", 1), ("rm wal/*", 2)] {
        let dirs = killed_etcd(WAL_DIR);
        dirs.start("d").stop();
        dirs.sh(loss);
        let restore = "boltfs etcd restore before.db d --wal-dir wal";
        let report = (0..restores).fold(String::new(), |_, _| dirs.sh(restore));
        let etcd = dirs.start("d");
        etcd.ask(&["del", "--prefix", "/"]);
        etcd.stop();

        // Without its WAL, the kept member cannot be recovered exactly.
        let refusal = dirs.refused(advised_command(&report, "to go back, stop etcd and run: "));
        dirs.sh(advised_command(&refusal, "with its lower revision: "));
        assert_eq!(dirs.sh("find wal -name '*.wal'"), "");
        dirs.sh("boltfs repair d --force || test $? = 1");
        assert_eq!(key_names(&dirs.start("d")), ALL_KEYS);
    }
}

#[test]
fn status_locates_the_wal_of_a_member_that_was_put_back_without_it() {
    let dirs = killed_etcd(WAL_DIR);
    dirs.sh("boltfs rm d .etcd/old/1 --wal-dir wal
         rm -r d/member
         mv d/member.old-* d/member");
    let report = dirs.sh("boltfs etcd status d --wal-dir wal");
    dirs.sh(advised_command(&report, "before etcd starts: "));
    assert_eq!(key_names(&dirs.start("d")), ALL_KEYS);
}

// Proves K34.
#[test]
#[ignore = "slow: scripts/test --all"]
fn an_edit_of_a_copy_leaves_the_linked_wal_of_the_original_alone() {
    let dirs = killed_etcd(&[]);
    dirs.sh("mv d/member/wal wal
         ln -s $PWD/wal d/member/wal
         cp -a d copy
         cp -aL d whole");
    assert_contains(&dirs.refused("boltfs rm copy .etcd/old/1"), "looks like a copy");
    dirs.sh("boltfs rm whole .etcd/old/1");
    assert_eq!(key_names(&dirs.start("d")), ALL_KEYS);
}
