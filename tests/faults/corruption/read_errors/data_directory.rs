//! A data directory of a real etcd on a failing disk.

use std::fs;

use fuser::Errno;

use super::{MARK, PAGE, attach, find, mark, rescue_advice, sector};
use crate::common::Etcd;
use crate::common::case::Case;
use crate::common::process::needs_root;

const DB: &str = "d/member/snap/db";

/// A stopped etcd in `d`, with a raft snapshot, and with large values between small ones.
struct Member {
    case: Case,
    peer: String,
    keys: serde_json::Value,
}

impl Member {
    fn new() -> Member {
        let case = Case::new();
        let etcd = Etcd::start_new_with(&case.join("d"), "m", &["--snapshot-count", "8"]);
        for number in 0..12 {
            let len = if number % 4 == 1 { 4 * PAGE } else { 10 };
            etcd.ask(&["put", &format!("/k{number}"), &format!("v{number}-{}", "x".repeat(len))]);
        }
        let (peer, keys) = (etcd.peer().to_owned(), etcd.everything());
        etcd.stop();
        // The preallocated part would only take time.
        case.sh_ok("truncate -s 1M d/member/wal/*.wal");
        Member { case, peer, keys }
    }

    /// Returns the path of the first file that the glob `pattern` matches.
    fn file(&self, pattern: &str) -> String {
        self.case.sh_ok(&format!("ls {pattern} | tail -1")).text().trim().to_owned()
    }

    /// Returns a page inside each copy of the value of `/k5` in `file`.
    fn pages_of_large_value(&self, file: &str) -> Vec<usize> {
        let bytes = fs::read(self.case.join(file)).unwrap();
        memchr::memmem::find_iter(&bytes, b"v5-x").map(|start| (start / PAGE + 2) * PAGE).collect()
    }

    fn assert_serves_all(&self, directory: &str) {
        let etcd = Etcd::start_existing(&self.case.join(directory), "m", &self.peer);
        assert!(etcd.everything() == self.keys);
    }
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn the_advice_leads_to_all_keys_whichever_file_fails() {
    let member = Member::new();
    let case = &member.case;
    let (wal, snap) = (member.file("d/member/wal/*.wal"), member.file("d/member/snap/*.snap"));
    for (file, pages) in [
        (DB, member.pages_of_large_value(DB)),
        (DB, vec![0]),
        (&*wal, member.pages_of_large_value(&wal)),
        (&*snap, vec![0]),
    ] {
        case.sh_ok("rm -rf COPY");
        let disk = attach(case, "d");
        pages.into_iter().for_each(|page| disk.fail(file, sector(page)));
        let checked = case.sh_ok("not boltfs check disk/d");
        assert!(!checked.text().contains("etcd will"), "{checked}");
        let rescue = rescue_advice(&checked, file);
        assert_eq!(rescue, "boltfs snapshot disk/d COPY --rescue");
        case.sh_ok(&format!(
            "not {rescue}; boltfs check COPY || boltfs repair COPY || test $? = 1"
        ));
        member.assert_serves_all("COPY");
    }
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn the_copy_of_a_directory_has_its_own_wal_and_follows_links() {
    let member = Member::new();
    let case = &member.case;
    case.sh_ok(
        "mv d/member/wal wal; mv d/member/snap/db linked; ln -s ../../../linked d/member/snap/db
         echo m >d/name; touch d/other d/member/snap/db.tmp wal/9.tmp; chmod 750 d/member",
    );
    let disk = attach(case, "wal");
    let segment = member.file("wal/*.wal");
    disk.fail(&segment, sector(member.pages_of_large_value(&segment)[0]));
    let rescue = rescue_advice(&case.sh("boltfs etcd get d --wal-dir disk/wal"), &segment);
    let output = case.sh_ok(&format!("not {rescue}"));
    assert!(output.stderr.contains("--wal-dir, remove that flag"), "{output}");
    case.sh_ok(
        "cmp d/name COPY/name; cmp linked COPY/member/snap/db; test $(stat -c %a COPY/member) = 750
         test -z \"$(find COPY -type l -o -name other -o -name '*.tmp')\"
         not boltfs snapshot --rescue d --wal-dir missing second; test ! -e second
         boltfs snapshot --rescue d/member/snap/db alone 2>said; grep -q WAL said
         boltfs repair COPY || test $? = 1",
    );
    member.assert_serves_all("COPY");
}

// Proves R1000.
#[test]
#[ignore = "slow: scripts/test --all"]
fn the_copied_database_stays_if_the_disk_drops_out() {
    let member = Member::new();
    let case = &member.case;
    let wal = member.file("d/member/wal/*.wal");
    let later = "member/wal/0000000000000009-0000000000000099.wal";
    case.sh_ok(&format!("echo x >d/{later}; chmod 750 d/member; chmod 640 {wal}"));
    let disk = attach(case, "d");
    disk.drop_out_at(&wal);
    let said = case.sh_ok("not boltfs snapshot --rescue disk/d COPY").stderr;
    assert!(said.contains("not connected") && said.contains("make another copy"), "{said}");
    assert!(said.contains(later) && !said.contains("no WAL"), "{said}");
    assert!(!said.contains("all that can be read"), "{said}");
    case.sh_ok(&format!(
        "cmp {DB} COPY/member/snap/db; test $(stat -c %a COPY/member) = 750
         test $(stat -c %a.%Y COPY/{}) = $(stat -c %a.%Y {wal})",
        wal.trim_start_matches("d/")
    ));
    assert!(fs::read(case.join("COPY").join(later)).unwrap() == mark(0, PAGE));
}

// Proves R1001.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_file_that_cannot_be_opened_is_one_marked_block() {
    let member = Member::new();
    let case = &member.case;
    case.sh_ok("echo m >d/name");
    let (wal, snap) = (member.file("d/member/wal/*.wal"), member.file("d/member/snap/*.snap"));
    for file in [DB, &wal, &snap, "d/name"] {
        let disk = attach(case, "d");
        disk.fail_lookup(file, Errno::EIO);
        let said = case.sh_ok("rm -rf COPY; not boltfs snapshot --rescue disk/d COPY").stderr;
        assert!(said.contains(&format!("{file}: the whole file")), "{said}");
        let name = file.trim_start_matches("d/");
        assert!(fs::read(case.join("COPY").join(name)).unwrap() == mark(0, PAGE), "{file}");
        let others = case.sh("diff -rq -x '*.tmp' d COPY").text();
        assert_eq!(others, format!("Files {file} and COPY/{name} differ\n"));
        if file == DB || file == wal {
            let options =
                format!("--force --force-new-cluster --name m --peer-url {}", member.peer);
            case.sh_ok(&format!(
                "not boltfs check COPY; boltfs repair COPY {options} || test $? = 1"
            ));
            member.assert_serves_all("COPY");
        }
    }
    for error in [Errno::EACCES, Errno::ENOENT] {
        let disk = attach(case, "d");
        disk.fail_lookup(&wal, error);
        case.sh_ok("not boltfs snapshot --rescue disk/d refused; test ! -e refused");
    }
}

// Proves R1002.
#[test]
#[ignore = "slow: scripts/test --all"]
fn only_a_database_must_fit_before_it_is_read_as_root() {
    needs_root!();
    let member = Member::new();
    // The zeros are allocated, and become holes in a copy.
    let script = format!(
        "mkdir small; mount -t tmpfs -o size=2M none small
         head -c 4M /dev/zero >>$(echo d/member/wal/*.wal)
         boltfs snapshot --rescue d small/copy; rm -r small/copy
         head -c 4M /dev/zero >>{DB}
         for source in d {DB}; do
             not strace -fyo trace -e trace=pread64 boltfs snapshot --rescue $source small/copy 2>said
             grep -q 'it needs' said; test -z \"$(ls -A small)\"; not grep -E 'snap/db>, .*, [0-9]{{5,}}, ' trace
             boltfs snapshot --rescue $source small/copy --force; rm -r small/copy
         done"
    );
    member.case.sh_in_namespace(&script).expect_success();
}

// Proves R702.
#[test]
#[ignore = "slow: scripts/test --all"]
fn without_a_wal_a_repair_loses_only_the_marked_record() {
    let member = Member::new();
    let case = &member.case;
    // The packed file has no second copy of the small records that share a leaf with a large one.
    case.sh_ok(&format!("boltfs compact d packed; mv packed {DB}; rm -r d/member/wal"));
    let bytes = fs::read(case.join(DB)).unwrap();
    let mut shared_leaves = 0;
    for lost in [1, 5, 9] {
        let page = (find(&bytes, format!("v{lost}-x").as_bytes()).unwrap() / PAGE + 2) * PAGE;
        let next = find(&bytes, format!("v{}-x", lost + 1).as_bytes()).unwrap() / PAGE;
        let starts_leaf = bytes[next * PAGE..].starts_with(&(next as u64).to_le_bytes());
        shared_leaves += usize::from(!starts_leaf);
        case.sh_ok("rm -rf COPY saved");
        let disk = attach(case, "d");
        disk.fail(DB, sector(page));
        case.sh_ok(
            "not boltfs snapshot --rescue disk/d COPY; not boltfs salvage COPY/member/snap/db saved
             not boltfs repair COPY --force-new-cluster --force --keep-later",
        );
        let mut expected: Vec<_> =
            (0..12).filter(|&n| n != lost).map(|n| format!("/k{n}")).collect();
        expected.sort();
        for file in ["saved", "COPY/member/snap/db"] {
            assert_eq!(find(&fs::read(case.join(file)).unwrap(), MARK), None);
            let keys = case.sh_ok(&format!("boltfs etcd get {file} -o keys")).text();
            assert_eq!(keys.lines().collect::<Vec<_>>(), expected, "{file}");
        }
    }
    assert!(shared_leaves > 0);
}

// Proves D704.
#[test]
#[ignore = "slow: scripts/test --all"]
fn an_unreadable_or_marked_backup_is_refused() {
    let member = Member::new();
    let case = &member.case;
    case.sh_ok("boltfs compact d backup; boltfs rm d .etcd/k5");
    let disk = attach(case, "backup");
    disk.fail("backup", sector(member.pages_of_large_value("backup")[0]));
    case.sh_ok("not boltfs snapshot --rescue disk/backup COPY; cp -a d e; : >e/member/snap/db");
    for line in [
        "etcd restore --force BACKUP new",
        "repair --force e --from BACKUP",
        "etcd undelete --force d /k5 --from BACKUP",
    ] {
        let run = |backup| case.sh(&format!("boltfs {}", line.replace("BACKUP", backup)));
        let rescue = rescue_advice(&run("disk/backup").expect_failure(), "/backup");
        assert!(rescue.ends_with("/backup COPY --rescue"), "{rescue}");
        let refusal = run("COPY").expect_failure();
        assert!(refusal.stderr.contains("COPY is damaged"), "{refusal}");
    }
    case.sh_ok("test ! -e new; test ! -s e/member/snap/db");
}
