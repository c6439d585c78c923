//! Full disks, and limits on the file size and on open files.

use std::fs;
use std::path::Path;

use crate::common::case::{Case, assert_failed};
use crate::common::{Oracle, Tree};
use crate::{assert_edits_are_in_journal, create_database};

fn dump(file: &Path) -> Tree {
    Oracle::shared().assert_sound(file);
    Oracle::shared().dump(file).unwrap()
}

/// A shell function that fills the file system `full` to the last byte.
const FILL: &str = "fill() {
    for size in 64K 4K 512 1; do
        dd if=/dev/zero bs=$size of=full/filler-$size 2> /dev/null || true
    done
}";

// Proves T7.
#[test]
fn a_file_size_limit_gives_an_error_and_no_signal() {
    let case = Case::with(create_database);
    let before = dump(&case.db());
    let blocks = fs::metadata(case.db()).unwrap().len() / 1024 + 8;
    // The journal reaches the limit first. The write that does not fit is refused atomically.
    let output = case.sh_ok(&format!(
        "(ulimit -f {blocks}; boltfs db mnt)
             echo new > mnt/b/k
             cp mnt/.boltfs/pending was
             not bash -c 'head -c 100K /dev/zero > mnt/b/large'
             ls -s mnt/b/large
             rm mnt/b/large
             cmp mnt/.boltfs/pending was
             boltfs umount mnt"
    ));
    assert!(output.stderr.contains("File too large"), "{output}");
    assert!(output.stderr.contains(": 1 key changed\n"), "{output}");

    // Now the commit reaches the limit.
    let grown = dump(&case.db());
    let output = case.sh(&format!(
        r"for n in $(seq 30); do
              head -c 1000 /dev/zero | tr '\0' x > n$n
          done
          cp db was.db
          (ulimit -f {blocks}; boltfs db mnt)
          cp n* mnt/b
          boltfs umount mnt"
    ));
    assert_failed(&output, 1, "NOT COMMITTED: ");
    assert_failed(&output, 1, "File too large");
    assert_failed(&output, 1, "a higher limit (ulimit -f)");
    assert_edits_are_in_journal(&output, &case.join("db.boltfs-journal"));
    grown.assert_same(&dump(&case.db()), "after the commit that failed");
    let output = case.sh_ok("boltfs --recover db mnt; boltfs umount mnt");
    assert!(output.stderr.contains("30 keys added"), "{output}");
    let (keys, buckets) = before.count();
    assert_eq!(dump(&case.db()).count(), (keys + 30, buckets));
}

// Proves T7.
#[test]
fn a_failed_create_leaves_no_file() {
    let case = Case::with(|_| {});
    let output = case.sh("ulimit -f 1; boltfs --create new mnt");
    assert_failed(&output, 1, "cannot create new: File too large");
    assert_eq!(case.sh("ls -A | grep new || true").text(), "");
}

/// If the journal cannot even be created, the first edit is refused like any later one.
// Proves T7.
#[test]
fn the_first_edit_on_a_full_disk_is_refused_as_root() {
    let case = Case::with(create_database);
    let output = case.sh(&format!(
        "{FILL}
         mkdir full
         $as_root mount -t tmpfs -o size=256k,mode=777 tmpfs full
         cp db full/db
         boltfs full/db mnt
         fill
         not touch mnt/b/new 2> error
         cat error
         not bash -c 'echo x > mnt/b/k'
         not mkdir mnt/new 2> /dev/null
         cat mnt/b/k
         echo
         cat mnt/.boltfs/pending
         ls -A full | grep -v filler
         cmp db full/db
         rm full/filler*
         echo later > mnt/b/k
         [ -s full/db.boltfs-journal ]
         boltfs umount mnt
         cp full/db db
         ls -A full
         $as_root umount -l full"
    ));
    let output = output.expect_success();
    let text = output.text();
    let refused = "touch: cannot touch 'mnt/b/new': No space left on device\n";
    assert_eq!(text, format!("{refused}value\ndb\ndb\n"), "{output}");
    assert_eq!(case.value("b", "k").as_deref(), Some("later"));
}

/// Removals can free space, so a full disk accepts them and their commit, which uses free pages.
/// They go to the journal if it exists, and otherwise stay in memory.
// Proves T7.
#[test]
fn a_full_disk_accepts_removals_as_root() {
    let case = Case::with(create_database);
    let output = case.sh(&format!(
        r#"{FILL}
           refused() {{ not bash -c "cat db > mnt/b/$1"; }}
           mkdir full
           $as_root mount -t tmpfs -o size=512k,mode=777 tmpfs full
           cp db full/db
           boltfs full/db mnt
           # The disk fills up before the journal exists.
           fill
           boltfs status mnt | grep full,
           refused k
           rm mnt/b/key001
           refused k
           boltfs status mnt | grep -A1 deleted
           boltfs commit mnt 2>&1 | grep -c deleted
           # The disk fills up after an edit has created the journal.
           rm full/filler*
           mkdir mnt/b/sub
           boltfs status mnt | grep -c full, || true
           fill
           refused new
           for n in $(seq 10 99); do
               rm mnt/b/key0$n
           done
           rmdir mnt/b/sub
           refused new
           cat mnt/b/k"#
    ));
    let output = output.expect_success();
    let text = output.text();
    let lines: Vec<_> = text.lines().collect();
    let [full, deleted, unjournaled, "1", "0", "value"] = lines[..] else {
        panic!("{output}");
    };
    assert!(full.contains("the disk is full, 0 bytes free"), "{output}");
    assert_eq!(deleted, "  deleted  b/key001  100 bytes", "{output}");
    assert!(unjournaled.starts_with("No journal"), "{output}");
    let daemon = case.daemon();
    let output = case.sh_ok(&format!(
        "kill -9 {daemon}
             $as_root umount -l mnt
             boltfs --recover full/db mnt
             boltfs umount mnt
             cp full/db db
             ls -A full | grep -v filler
             $as_root umount -l full"
    ));
    assert_eq!(output.text(), "db\n", "{output}");
    assert!(output.stderr.contains("1 key added, 90 deleted"), "{output}");
    assert_eq!(case.value("b", "key001"), None);
    assert_eq!(case.value("b", "key050"), None);
    assert_eq!(case.value("b", "k").as_deref(), Some("value"));
}

/// Removals cannot use up the journal's reserve for the commit record.
// Proves T7.
#[test]
#[ignore = "slow: scripts/test --all"]
fn removals_accepted_on_a_full_disk_are_committed_as_root() {
    let case = Case::with(create_database);
    let output = case.sh(&format!(
        "{FILL}
         head -c 2M /dev/zero | boltfs put db b/big
         boltfs db mnt -- sh -c 'cd mnt/b; seq -f many-%0100g 2000 | xargs touch'
         boltfs rm db b/big
         boltfs put db b/x /dev/null
         mkdir full
         $as_root mount -t tmpfs -o size=8m,mode=777 tmpfs full
         cp --sparse=never db full/db
         boltfs full/db mnt
         rm mnt/b/x
         fill
         not rm mnt/b/many-* 2> /dev/null
         ls mnt/b | grep -c many
         not rm mnt/b/key* 2> /dev/null
         boltfs umount mnt
         cp full/db db
         $as_root umount -l full"
    ));
    let left: usize = output.expect_success().text().trim().parse().unwrap();
    let content = dump(&case.db());
    let keys = content.bucket(&[b"b".to_vec()]).unwrap().nodes.keys();
    assert_eq!(keys.filter(|key| key.starts_with(b"many")).count(), left);
    assert!(left < 1800, "{left}");
}

/// A full tmpfs cannot map a hole, such as bbolt leaves at the end of a file that it has grown.
#[test]
fn holes_are_read_on_a_full_tmpfs_as_root() {
    let case = Case::with(create_database);
    case.sh_ok(&format!(
        "{FILL}
         head -c 200K /dev/zero > zeros
         boltfs put db b/zeros zeros
         yes | head -c 200K | boltfs put db b/big || true
         boltfs rm db b/big
         boltfs put db b/x /dev/null
         mkdir full
         $as_root mount -t tmpfs -o size=2m,mode=777 tmpfs full
         cp --sparse=always db full/sparse
         cp --sparse=never db full/db
         truncate -s +16M full/db
         fill
         boltfs cat full/sparse b/zeros | cmp - zeros
         boltfs check full/db
         boltfs rm full/db b/k
         cp full/db db
         $as_root umount -l full"
    ));
    assert_eq!(case.value("b", "k"), None);
}

/// Each kind of edit fails atomically on a full disk.
// Proves T7.
#[test]
#[ignore = "slow: scripts/test --all"]
fn an_edit_that_does_not_fit_changes_nothing_as_root() {
    let case = Case::with(create_database);
    let long = "n".repeat(250);
    case.sh_ok(&format!(
        "{FILL}
         mkdir full
         $as_root mount -t tmpfs -o size=256k,mode=777 tmpfs full
         cp db full/db
         boltfs full/db mnt
         echo first > mnt/b/k
         mkdir mnt/b/sub mnt/b/d{long}
         touch mnt/b/f{long}
         fill
         # Fill the rest of the journal's last page.
         for n in $(seq 400); do
             printf x >> mnt/b/l || break
         done 2> /dev/null
         [ $n -lt 400 ]"
    ));
    let state = r"find mnt -printf '%p %y %s\n' | sort
        cat mnt/b/k mnt/b/l mnt/.boltfs/pending
        getfattr -Rd mnt/b/sub
        stat -c %s full/db.boltfs-journal";
    let before = case.sh_ok(state).text();
    for edit in [
        format!("touch mnt/b/{long}"),
        format!("mkdir mnt/{long}"),
        format!("mv mnt/b/k mnt/b/{long}"),
        format!("mv mnt/b/sub mnt/{long}"),
        format!("mv mnt/b/f{long} mnt/b/k"),
        format!(
            r#"mv --exchange mnt/b/f{long} mnt/b/k 2>&1 ||
               python3 -c 'import os; os.rename("mnt/b/f{long}", "mnt/b/k")'"#
        ),
        format!("truncate -s 7 mnt/b/f{long}"),
        "head -c 5000 /dev/zero >> mnt/b/k".to_owned(),
        "head -c 300K /dev/zero > mnt/b/sub/new".to_owned(),
        format!("setfattr -n user.bbolt.sequence -v 7 mnt/b/d{long}"),
    ] {
        let output = case.sh(&edit);
        assert!(!output.is_success(), "{output}");
        assert!(output.stderr.contains("No space left on device"), "{output}");
        let after = case.sh_ok(state).text();
        assert_eq!(after, before, "{edit}");
    }
    // With free space again, edits work and are committed.
    case.sh_ok(
        "rm full/filler*
         echo end > mnt/b/sub/new
         boltfs umount mnt
         cp full/db db
         ls -A full
         $as_root umount -l full",
    );
    assert_eq!(case.value("b", "k").as_deref(), Some("first"));
}

/// An etcd snapshot is replaced by a new file, which needs disk space.
// Proves T5.
#[test]
fn a_snapshot_is_unchanged_on_a_full_disk_as_root() {
    let case = Case::with(|db| {
        let fixtures = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures/etcd-snapshot.db");
        fs::copy(fixtures, db).unwrap();
    });
    let output = case.sh_ok(&format!(
        "{FILL}
             mkdir full
             size=$(stat -c %s db)
             $as_root mount -t tmpfs -o size=$((size + 100000)),mode=777 tmpfs full
             cp db full/db
             boltfs full/db mnt
             mkdir mnt/new
             fill
             ls -A full > was
             boltfs umount mnt || echo $?
             cmp db full/db
             ls -A full | cmp - was
             rm full/filler*
             mv full/db .
             mv full/db.boltfs-journal .
             $as_root umount -l full
             boltfs --recover db mnt
             boltfs umount mnt
             boltfs check db"
    ));
    assert!(output.text().starts_with("1\n"), "{output}");
    assert!(output.stderr.contains("NOT COMMITTED: "), "{output}");
    assert!(output.stderr.contains("make room on its disk"), "{output}");
    assert!(output.advice("on another disk").contains(" --output FILE"), "{output}");
    assert!(output.stderr.contains("1 bucket added"), "{output}");
}

/// Each intermediate commit unlinks a journal from which written content is still read. That must
/// not keep a file descriptor open: the last journal and the unmount command both need one.
#[test]
#[ignore = "slow: scripts/test --all"]
fn many_commits_with_few_open_files_lose_nothing_as_root() {
    let case = Case::with(create_database);
    let output = case.sh_ok(
        "(ulimit -n 64; boltfs db mnt)
             yes long | head -c 1000 > long || true
             for n in $(seq 200); do
                 { echo $n; cat long; } > one
                 cp one mnt/b/n$n
                 echo commit > mnt/.boltfs/control
             done
             printf last > mnt/b/k
             [ -s db.boltfs-journal ]
             $as_root sh -c 'echo 1 > /proc/sys/vm/drop_caches'
             for n in $(seq 200); do
                 { echo $n; cat long; } | cmp - mnt/b/n$n
             done
             timeout 60 boltfs umount mnt
             ls db*",
    );
    assert_eq!(output.text(), "db\n", "{output}");
    let content = case.content();
    let b = [b"b".to_vec()];
    for n in 1..=200 {
        let value = content.value(&b, format!("n{n}").as_bytes());
        assert!(value.is_some_and(
            |value| value.starts_with(format!("{n}\nlong\n").as_bytes()) && value.len() > 1000
        ));
    }
    assert_eq!(content.value(&b, b"k"), Some(&b"last"[..]));
}

/// The daemon raises the soft limit to the hard one, and restores it for a command that it runs.
#[test]
fn the_limit_of_open_files_is_raised() {
    let case = Case::with(create_database);
    case.sh_ok("(ulimit -Sn 64; ulimit -Hn 300; boltfs db mnt)");
    let limits = fs::read_to_string(format!("/proc/{}/limits", case.daemon())).unwrap();
    let line = limits.lines().find(|line| line.starts_with("Max open files"));
    let words: Vec<_> = line.unwrap().split_whitespace().collect();
    assert_eq!(words[3..5], ["300", "300"], "{limits}");
    let output = case.sh("boltfs umount mnt
         ulimit -Sn 64
         ulimit -Hn 300
         boltfs db -- sh -c 'ulimit -Sn; ulimit -Hn'");
    assert_eq!(output.expect_success().text(), "64\n300\n");
}
