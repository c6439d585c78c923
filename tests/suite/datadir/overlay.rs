//! An application runs in an overlay, and boltfs gets the path in the upper directory, where no
//! lock shows. A new command fails this test until it is in one of the lists.

use std::collections::BTreeSet;
use std::fs;

use super::commands::all_commands;
use super::{ALL_KEYS, key_names, killed_etcd};
use crate::common::case::{Case, RELEASE_OTHER_MOUNTS, signal, while_in_use};
use crate::common::process::{WAIT_LIMIT, needs_root, wait_until};
use crate::etcd::support::assert_contains;

/// Mounts the overlay. Without `index=off`, the kernel may refuse an upper directory that is reused.
const OVERLAY: &str = "mkdir -p lower upper work merged
    mount -t overlay -o lowerdir=lower,upperdir=upper,workdir=work,index=off overlay merged";

/// The commands that write to a database, the database, and the arguments with `$db` for it.
const WRITERS: &[(&str, &str, &str)] = &[
    ("mount", "db", "$db -- sh -c 'rm $BOLTFS_MOUNT/b/k'"),
    ("edit", "db", "$db b/k"),
    ("put", "db", "$db b/new lines"),
    ("update", "db", "$db ascii_upcase b"),
    ("mv", "db", "$db b/k b/l"),
    ("rm", "db", "$db b/k"),
    ("rm", "d", "$db /old/1"),
    ("mkdir", "db", "$db new"),
    ("sequence", "db", "$db b 7"),
    ("load", "db", "$db lines"),
    ("apply", "db", "files --database $db"),
    ("undo", "db", "$db $txid"),
    ("repair", "db", "$db"),
    ("repair", "d", "$db"),
    ("compact", "db", "--in-place $db"),
    ("wipe", "db", "$db"),
    ("etcd put", "d", "$db node.yaml"),
    ("etcd undelete", "d", "$db /new/3"),
    ("etcd compact", "d", "$db"),
    ("etcd restore", "d", "before.db $db"),
    ("etcd restore", "d", "$db $db"),
];

/// The commands that take no database, or do not write to it.
const OTHERS: &str = "buckets,cat,check,commit,create,diff,discard,du,dump,export,generate,get,\
    grep,info,journal,key,keys,ls,name,query,redact,salvage,snapshot,stats,status,tree,umount,value,\
    etcd decode,etcd du,etcd encode,etcd get,etcd log,etcd shell,etcd status";

/// The application is a writable mount, which holds its database as bbolt does.
#[test]
#[ignore = "slow: scripts/test --all"]
fn every_writer_is_refused_without_force_as_root() {
    needs_root!();
    let dirs = killed_etcd(&[]);
    let listed = WRITERS.iter().map(|row| row.0).chain(OTHERS.split(','));
    assert_eq!(listed.map(str::to_owned).collect::<BTreeSet<_>>(), all_commands(&dirs));
    let txid = dirs.sh(r#"echo '{apiVersion: v1, kind: Node, metadata: {name: a}}' >node.yaml
        echo '{"path":"b/loaded","text":"v"}' >lines
        { boltfs rm d /new/3; rm -rf db d/member.old-*; boltfs create db; } 2>/dev/null
        echo v | boltfs put -p db b/k 2>&1 | grep -oPm1 'transaction \K\d+'
        boltfs export db files 2>/dev/null; echo w >files/b/k"#);
    for (command, database, arguments) in WRITERS {
        let command = command.trim_start_matches("mount");
        let output = dirs.case.sh_in_namespace(&format!(
            "rm -rf upper work; mkdir upper; cp -a {database} upper; {OVERLAY}
            boltfs merged/{database} mnt; trap 'boltfs umount --discard mnt' EXIT
            find upper -name '*.boltfs-journal' -delete
            export EDITOR='echo x >'; db=upper/{database}; txid={txid}
            boltfs {command} {arguments} && exit 1
            diff -r {database} $db
            boltfs {command} --force {arguments}"
        ));
        assert_contains(&output.expect_success().stderr, "no lock shows");
    }
}

/// The database is copied up from the image, so the overlay shows another inode number.
#[test]
#[ignore = "slow: scripts/test --all"]
fn etcd_is_seen_and_awaited_after_a_copy_up_as_root() {
    needs_root!();
    let dirs = killed_etcd(&[]);
    dirs.sh("mkdir lower; cp -a d lower");
    let lines = format!("{RELEASE_OTHER_MOUNTS}; {OVERLAY}; : >ready; exec sleep 999");
    let container = dirs.case.start(&format!("unshare -m --propagation slave sh -ec '{lines}'"));
    wait_until("the overlay is mounted", WAIT_LIMIT, || dirs.case.join("ready").exists());
    let merged = format!("/proc/{}/root{}", container.id(), dirs.case.join("merged/d").display());
    let etcd = dirs.start(&merged);
    assert_contains(&dirs.refused("boltfs rm upper/d /old/1"), &format!("(pid {})", etcd.pid()));
    dirs.sh("boltfs cat --snapshot upper/d /old/1");
    assert_contains(&dirs.sh("boltfs snapshot --freeze upper/d copy 2>&1"), "was stopped");
    // Another database of the same name is free, even while a reader has it open.
    dirs.sh("boltfs rm d /old/1 7<d/member/snap/db");

    let waiting = dirs.case.start("boltfs rm upper/d /old/2 --wait 600");
    assert_eq!(key_names(&etcd), ALL_KEYS);
    etcd.stop();
    assert_eq!(waiting.end().0, 0);
    assert_eq!(key_names(&dirs.start("upper/d")), ALL_KEYS[..4]);
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn etcd_is_seen_below_a_union_in_fuse_as_root() {
    needs_root!();
    let dirs = killed_etcd(&[]);
    dirs.sh("mkdir disk pool; cp -a d disk
        mergerfs -o cache.files=partial,use_ino,minfreespace=1M \"$PWD/disk\" pool");
    let etcd = dirs.start("pool/d");
    assert_contains(&dirs.refused("boltfs rm disk/d /old/1"), &format!("(pid {})", etcd.pid()));
    // Another database of the same name is free, even while a reader has it open.
    dirs.sh("boltfs rm d /old/1 7<d/member/snap/db");
    assert_eq!(key_names(&etcd), ALL_KEYS);
    etcd.stop();
    dirs.sh("boltfs rm disk/d /old/2 --wait 600");
    assert_eq!(key_names(&dirs.start("disk/d")), ALL_KEYS[..4]);
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn the_deleted_database_of_a_running_etcd_is_rescued_as_root() {
    needs_root!();
    let dirs = killed_etcd(&[]);
    dirs.sh(&format!("mkdir upper; cp -a d upper; {OVERLAY}"));
    let etcd = dirs.start("merged/d");
    let lines = "trap 'umount -l merged' EXIT; rm merged/d/member/snap/db; boltfs repair upper/d";
    let refusal = dirs.case.sh(lines).expect_failure().stderr;
    let rescue = refusal.lines().find_map(|line| line.get(line.find("kill -STOP")?..));
    dirs.sh(rescue.expect(&refusal));
    drop(etcd);
    assert_eq!(key_names(&dirs.start("upper/d")), ALL_KEYS);
}

#[test]
fn a_reader_does_not_block_a_commit_and_a_later_writer_does_as_root() {
    needs_root!();
    let case = Case::new();
    let output = case.sh_in_namespace(&format!(
        "mkdir upper app; cp db upper; {OVERLAY}; trap 'umount -l app mnt || true' EXIT
        boltfs -r merged/db app; boltfs mkdir upper/db one; boltfs umount app
        boltfs upper/db mnt; rm -f upper/db.boltfs-journal; boltfs merged/db app
        boltfs umount mnt; boltfs umount app
        boltfs upper/db mnt; rm -f upper/db.boltfs-journal; boltfs merged/db app; mkdir mnt/two
        not boltfs commit mnt; not boltfs umount mnt
        boltfs umount --force mnt; boltfs ls upper/db"
    ));
    assert_contains(&output.stderr, "no lock shows");
    assert_contains(&output.expect_success().text(), "two");
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn an_etcd_that_waits_for_the_lock_does_not_block() {
    let dirs = killed_etcd(&[]);
    let database = dirs.case.join("d/member/snap/db").canonicalize().unwrap();
    let waiting = while_in_use(&database, || {
        let etcd = dirs.launch("d");
        wait_until("etcd has opened the database", WAIT_LIMIT, || {
            let mut files = fs::read_dir(format!("/proc/{}/fd", etcd.pid())).unwrap().flatten();
            files.any(|file| file.path().read_link().is_ok_and(|target| target == database))
        });
        signal("STOP", &etcd.pid().to_string());
        etcd
    });
    dirs.sh("boltfs rm d /old/2");
    waiting.kill();
    assert_eq!(key_names(&dirs.start("d")), ALL_KEYS[..4]);
}
