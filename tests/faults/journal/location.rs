//! The journal's directory is not writable, or the journal is next to another name of the database.

use std::fs;

use crate::common::case::{Case, assert_failed};
use crate::create_database;

/// A shell function that writes a key, and prints the result of fsync(2).
const SYNCED: &str = r#"synced() { python3 -c "
import os, sys
with open(sys.argv[1], 'w') as f:
    f.write('synced')
    f.flush()
    try:
        os.fsync(f.fileno())
        print('fsync ok')
    except OSError as e:
        print('fsync', e.strerror)
" "$1"; }
"#;

// Proves T89.
#[test]
fn fsync_fails_as_long_as_no_journal_can_be_written_as_root() {
    let case = Case::with(create_database);
    // Make the directory immutable after the mount, so that no journal can be created.
    let output = case.sh(&format!(
        "{SYNCED}
         boltfs -f db mnt 2> stderr &
         pid=$!
         until mountpoint -q mnt; do sleep 0.01; done
         $as_root chattr +i .
         echo one > mnt/b/first
         synced mnt/b/k
         boltfs status mnt | grep journal
         $as_root chattr -i .
         synced mnt/b/l
         ls -A | grep journal$
         cat stderr
         kill -9 $pid
         wait $pid || true
         boltfs umount mnt 2> /dev/null || true"
    ));
    let text = output.expect_success().text();
    let lines: Vec<_> = text.lines().collect();
    assert_eq!(lines[0], "fsync Input/output error", "{text}");
    assert!(lines[1].contains("these changes are lost if boltfs is killed"), "{text}");
    assert_eq!(lines[2..4], ["fsync ok", "db.boltfs-journal"], "{text}");
    // The daemon reports the loss of the journal once, and its return once.
    assert_eq!(text.matches("no journal can be written").count(), 1, "{text}");
    assert_eq!(text.matches("the journal can be written again").count(), 1, "{text}");
    // The new journal includes the earlier edits.
    let recovered = case.sh("boltfs --recover db mnt; cat mnt/b/first; boltfs umount mnt");
    assert_eq!(recovered.expect_success().text(), "one\n");
    assert_eq!(case.value("b", "l").as_deref(), Some("synced"));
}

// Proves T106.
#[test]
#[ignore = "slow: scripts/test --all"]
fn the_journal_of_another_name_is_found() {
    let mut namings = vec!["ln db other", "mv db other"];
    // From another directory the journal is found through an extended attribute, which some file
    // systems do not support.
    let xattr_probe = Case::with(create_database)
        .sh("python3 -c \"import os; os.setxattr('db', 'user.boltfs.test', b'')\"");
    if xattr_probe.is_success() {
        namings.extend(["ln db there/other", "mv db there/other"]);
    }
    for other in namings {
        let case = Case::with(create_database);
        case.sh_ok("mkdir there; boltfs db mnt; echo edit > mnt/b/new");
        case.kill();
        let name = other.rsplit(' ').next().unwrap();
        case.sh_ok(other);
        let output = case.boltfs(&[name, "mnt"]);
        assert!(output.advice("to see the edits").ends_with("db.boltfs-journal"), "{output}");
        // A renamed database cannot be distinguished from a copy, so there is only a warning.
        assert_eq!(output.is_success(), other.starts_with("mv"), "{output}");
        let _ = case.boltfs(&["umount", "mnt"]);
        case.sh_ok(&format!(
            "boltfs --recover {name} mnt
             echo more > mnt/b/more
             boltfs umount mnt
             cat {name} > copy
             rm -f db {name}
             mv copy db"
        ));
        assert_eq!(case.value("b", "new").as_deref(), Some("edit\n"), "{other}");
        assert_eq!(case.value("b", "more").as_deref(), Some("more\n"), "{other}");
        assert!(!fs::exists(case.join("db.boltfs-journal")).unwrap(), "{other}");
    }
}

// Proves T106.
#[test]
fn the_edits_of_a_killed_mount_can_be_put_into_a_copy() {
    let case = Case::with(create_database);
    let before = fs::read(case.db()).unwrap();
    case.sh_ok(
        "boltfs db mnt
         echo edit > mnt/b/new
         rm mnt/b/k
         mkdir elsewhere",
    );
    case.kill();
    let refused = case.boltfs(&["--output", "elsewhere/x.db", "db", "mnt"]);
    assert_failed(&refused, 1, "db has uncommitted edits");
    assert_eq!(refused.advice("to see the edits"), "boltfs journal db.boltfs-journal");
    let journal = fs::read(case.join("db.boltfs-journal")).unwrap();
    case.sh_ok(
        "boltfs --recover --output elsewhere/x.db db mnt
         cat mnt/b/new
         echo more > mnt/b/more
         boltfs umount mnt",
    );
    assert!(fs::read(case.db()).unwrap() == before, "the database was modified");
    let after = fs::read(case.join("db.boltfs-journal")).unwrap();
    assert!(after == journal, "the journal was modified");
    case.sh_ok(
        "mv elsewhere/x.db copy
         ls -A elsewhere
         rm db*
         mv copy db",
    );
    assert_eq!(case.value("b", "new").as_deref(), Some("edit\n"));
    assert_eq!(case.value("b", "more").as_deref(), Some("more\n"));
    assert_eq!(case.value("b", "k"), None);
}
