//! The owner and mode of the files that boltfs creates next to a database.

use crate::common::process::needs_root;
use crate::mount::access::{case, run_script};

/// Defines `run`, which creates every kind of file, and prints its mode and owner.
const EVERY_FILE: &str = r#"
show() { stat -c "$1 %a %u:%g" "${2:-$1}"; }
run() {
    boltfs --backup bak db mnt
    mkdir mnt/n1
    show db.boltfs-journal
    boltfs umount mnt 2> /dev/null
    show db
    show bak
    boltfs --output out db mnt
    mkdir mnt/n2
    show out.boltfs-journal
    boltfs umount mnt 2> /dev/null
    show out
    boltfs db mnt
    mkdir mnt/n3
    mv db db.old
    not boltfs umount mnt 2> msgs
    grep -q "your edits are safe" msgs
    show rescued db.rescued-*
}
"#;

/// Returns the output of [`EVERY_FILE`] if each copy has the owner and mode of the database.
fn expected_output(mode: u32, owner: &str, creator: &str) -> String {
    [
        format!("db.boltfs-journal 600 {creator}\n"),
        format!("db {mode:o} {owner}\nbak {mode:o} {owner}\n"),
        format!("out.boltfs-journal 600 {creator}\n"),
        format!("out {mode:o} {owner}\nrescued {mode:o} {owner}\n"),
    ]
    .concat()
}

/// Covers a database, and an etcd snapshot, which a commit replaces by a new file.
// Proves S3.
#[test]
#[ignore = "slow: scripts/test --all"]
fn new_files_get_the_owner_and_mode_as_root() {
    needs_root!();
    let case = case();
    let snapshot = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures/etcd-snapshot.db");
    for from in ["orig", snapshot] {
        for umask in ["000", "022", "077"] {
            for mode in [0o600, 0o640, 0o644, 0o604, 0o440] {
                let output = run_script(
                    &case,
                    &format!(
                        "{EVERY_FILE}
                         rm -rf db* bak* out*
                         cp '{from}' db
                         chown 65534:12 db
                         chmod {mode:o} db
                         umask {umask}
                         run
                         ls -A"
                    ),
                );
                let text = output.expect_success().text();
                let rest = text.strip_prefix(&expected_output(mode, "65534:12", "0:0"));
                let rest =
                    rest.unwrap_or_else(|| panic!("{from}, umask {umask}, {mode:o}: {text}"));
                assert!(!rest.contains(".boltfs-new"), "{rest}");
            }
        }
    }
}

/// An ordinary user cannot give a file away. If the new file's group differs from the database's,
/// that group gets no permissions.
// Proves S3.
#[test]
#[ignore = "slow: scripts/test --all"]
fn files_of_a_user_are_not_more_readable_as_root() {
    needs_root!();
    let case = case();
    // The database's group and mode, the user's groups, and the mode and owner of new files.
    for (group, mode, groups, expected) in [
        (12, 0o640, "--groups=12", "640 65534:12"),
        (12, 0o640, "--clear-groups", "600 65534:65534"),
        (12, 0o644, "--clear-groups", "604 65534:65534"),
        (12, 0o604, "--clear-groups", "600 65534:65534"),
        (65534, 0o660, "--clear-groups", "660 65534:65534"),
    ] {
        let output = run_script(
            &case,
            &format!(
                r#"rm -rf dir
                   mkdir dir dir/mnt
                   cp orig dir/db
                   cd dir
                   chown 65534:{group} . mnt db
                   chmod {mode:o} db
                   umask 000
                   user() {{ setpriv --reuid=65534 --regid=65534 {groups} --inh-caps=-all "$@"; }}
                   user ../boltfs --backup bak db mnt
                   user mkdir mnt/n
                   stat -c '%a %u:%g' db.boltfs-journal
                   user ../boltfs umount mnt
                   user ../boltfs --output out db mnt
                   user mkdir mnt/m
                   user ../boltfs umount mnt
                   stat -c '%a %u:%g' bak out db"#
            ),
        );
        let text = output.expect_success().text();
        assert_eq!(
            text,
            format!("600 65534:65534\n{expected}\n{expected}\n{mode:o} 65534:{group}\n"),
            "{group} {mode:o} {groups}"
        );
    }
}

// Proves S3.
#[test]
fn new_files_are_beside_the_database_not_its_link_as_root() {
    needs_root!();
    let case = case();
    let output = run_script(
        &case,
        r#"
        mkdir -m 1777 open
        mkdir -m 700 own
        mv db own
        nobody ln -s ../own/db open/link
        boltfs open/link mnt
        echo new > mnt/b/k
        ls open own
        # Redirect the link while the database is mounted.
        cp orig other
        rm open/link
        nobody ln -s ../other open/link
        boltfs umount mnt 2> msgs
        grep -o "to $PWD/own/db: 1 key" msgs > /dev/null
        cmp other orig
        ls open own
        "#,
    );
    let text = output.expect_success().text();
    assert_eq!(text, "open:\nlink\n\nown:\ndb\ndb.boltfs-journal\nopen:\nlink\n\nown:\ndb\n");
}
