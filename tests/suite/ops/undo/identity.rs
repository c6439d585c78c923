//! Undo records of copies, of replaced files, and of earlier releases.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::UNIX_EPOCH;

use super::records::{RECORDS, bbolt_commits, put, records};
use super::{append_snapshot_hash, application_commits};
use crate::common::case::Case;
use crate::ops::assert_refused;

const RELEASED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/released");

fn fnv1a(bytes: &[u8]) -> u64 {
    let step = |hash: u64, &byte: &u8| (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3);
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, step)
}

/// Returns the inode number of `path`, followed by its birth time or else its path.
fn identity(path: &Path) -> Vec<u8> {
    let metadata = path.metadata().unwrap();
    let birth = metadata.created().map(|time| time.duration_since(UNIX_EPOCH).unwrap().as_nanos());
    let rest = match birth {
        Ok(nanos @ 1..) => nanos.to_le_bytes().to_vec(),
        _ => path.canonicalize().unwrap().into_os_string().into_encoded_bytes(),
    };
    [metadata.ino().to_le_bytes().to_vec(), rest].concat()
}

// Quick tier: needs bbolt.
// Proves U82.
#[test]
fn the_records_of_0_6_0_are_used_under_their_old_names() {
    assert_uses_the_records_of("0.6.0", |database| {
        let file_system = rustix::fs::statvfs(database).unwrap().f_fsid.to_le_bytes();
        [&file_system[..], &identity(database)].concat()
    });
}

// Quick tier: needs bbolt.
// Proves U82.
#[test]
fn the_records_of_0_7_0_are_used() {
    assert_uses_the_records_of("0.7.0", identity);
}

// Quick tier: needs bbolt.
// Proves U82.
#[test]
fn the_records_of_0_8_0_or_later_are_used() {
    assert_uses_the_records_of("0.8.0", identity);
    assert_uses_the_records_of("0.9.0", identity);
    assert_uses_the_records_of("1.0.0", identity);
    assert_uses_the_records_of("1.1.0", identity);
    assert_uses_the_records_of("1.2.0", identity);
    assert_uses_the_records_of("1.3.0", identity);
    assert_uses_the_records_of("2.0.0", identity);
}

/// Undoes the commits of `version`, whose records have the hash of `identity_of` in their names.
fn assert_uses_the_records_of(version: &str, identity_of: fn(&Path) -> Vec<u8>) {
    let directory = Path::new(RELEASED).join(version).join("undo");
    let released = |name: &str| Case::copy_of(&directory.join(name));
    let case = released("db").with_undo_records();
    let hash = format!("{:x}", fnv1a(&identity_of(&case.db())));
    fs::create_dir_all(case.join(RECORDS)).unwrap();
    for record in directory.join("records").read_dir().unwrap().map(Result::unwrap) {
        let name = record.file_name().into_string().unwrap();
        let name = name.replace(name.split('-').nth(2).unwrap(), &hash);
        fs::write(case.join(RECORDS).join(name), fs::read(record.path()).unwrap()).unwrap();
    }
    bbolt_commits(&case, put("other", "later", b"v"));
    for txid in [4, 3, 2] {
        let expected = released(&format!("before-{txid}.db"));
        bbolt_commits(&expected, put("other", "later", b"v"));
        case.sh_ok(&format!("boltfs undo db {txid}"));
        expected.content().assert_same(&case.content(), &format!("after the undo of {txid}"));
    }
    case.sh_ok(&format!("boltfs wipe db; rmdir {RECORDS}"));
}

// Proves U82.
#[test]
fn the_name_of_a_record_does_not_depend_on_the_device() {
    let case = Case::new().with_undo_records();
    let hash = fnv1a(&identity(&case.db()));
    case.sh_ok(&format!("boltfs rm db b/k; ls {RECORDS}/3-*-{hash:x}-3-*"));
}

#[test]
fn the_record_of_an_edited_copy_is_found_and_needs_force() {
    let case = Case::new().with_undo_records();
    case.sh_ok("cp db copy; boltfs rm copy b/k; cp copy db; rm copy");
    // The transaction is the last one, but a path never means a rollback.
    case.sh_ok("not 2 boltfs undo db db --force; echo words >text");
    assert_refused(&case, "undo db text --force", "no undo record");
    case.sh_ok(&format!("not boltfs undo db {RECORDS}/3-*; not 2 boltfs undo db missing"));
    application_commits(&case, b'1');

    assert!(case.sh_ok("boltfs undo db").stderr.contains(RECORDS));
    let refusal = case.refuses(&["undo", "db", "3"]);
    assert!(!refusal.stderr.contains("--force"), "{refusal}");
    let record = refusal.stderr.lines().find_map(|line| line.strip_prefix("  copy: ")).unwrap();
    let preview = case.sh(&refusal.advice("see the effect").replace("RECORD", record));
    assert!(preview.text().contains("+value"), "{preview}");
    case.sh_ok(case.refuses(&["undo", "db", record]).advice("are right"));
    assert_eq!(case.value("b", "k").as_deref(), Some("value"));
    assert_eq!(case.value("b", "1").as_deref(), Some("paid"));

    case.sh_ok(&format!("boltfs undo db {RECORDS}/5-*"));
    assert_eq!(case.value("b", "k"), None);
}

// Proves U82.
#[test]
fn a_stale_record_undoes_the_last_transaction_if_there_is_no_older_state() {
    let case = Case::new().with_undo_records();
    case.sh_ok("boltfs rm db b/k; cp db copy; boltfs compact copy new; mv new db");
    assert!(case.boltfs(&["undo", "db", "4"]).stderr.contains("of db is 3"));
    case.sh_ok(case.refuses(&["undo", "db", "3"]).advice("are right"));
    assert_eq!(case.value("b", "k").as_deref(), Some("value"));
}

// Proves U133.
#[test]
fn a_wipe_removes_the_other_names_of_a_record_unless_its_database_needs_them() {
    for (step, remaining) in [("rm db", 0), ("ln -sf clean db", 0), (":", 1)] {
        let case = Case::new().with_undo_records();
        case.sh_ok(&format!("boltfs rm db b/k; boltfs compact db clean; {step}"));
        let wiped = case.sh_ok("boltfs wipe clean");
        assert_eq!(records(&case).len(), remaining, "{step}");
        assert_eq!(wiped.stderr.contains(RECORDS), remaining > 0, "{wiped}");
    }
}

// Proves U134.
#[test]
fn a_deleted_etcd_member_comes_back_after_later_commits() {
    for is_snapshot in [false, true] {
        let case = Case::cluster().with_undo_records();
        if is_snapshot {
            append_snapshot_hash(&case);
        }
        let member = case.value("members", "cebdf10928a06f3c").unwrap();
        case.sh_ok(
            "boltfs rm db members/cebdf10928a06f3c; boltfs rm db members/dd212e7b59732e04
             printf v | boltfs put db /new; printf v | boltfs put db /mistake; boltfs undo db 46",
        );
        assert_eq!(records(&case).len(), 2);
        case.sh_ok("boltfs undo db 43; boltfs cat db /new");
        assert_eq!(case.value("members", "cebdf10928a06f3c"), Some(member));
        assert_eq!(case.value("members", "dd212e7b59732e04"), None);
        if is_snapshot {
            case.sh_ok("ETCDCTL_API=3 etcdctl snapshot restore db --data-dir restored");
        }
        case.sh_ok(&format!("mv db renamed; boltfs wipe renamed; rmdir {RECORDS}"));
    }
}

// Proves U134.
#[cfg(feature = "mount")]
#[test]
fn a_member_that_is_deleted_in_a_mount_comes_back() {
    let case = Case::cluster().with_undo_records();
    append_snapshot_hash(&case);
    case.sh_ok(
        "boltfs db mnt; printf v >mnt/.etcd/new; boltfs commit mnt; cp db expected
         rm mnt/members/ceb*; boltfs commit mnt; rm mnt/members/dd2*; boltfs umount mnt
         boltfs undo db 44; boltfs undo db 45; boltfs diff db expected",
    );
}
