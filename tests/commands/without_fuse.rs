//! `boltfs DB -- COMMAND` on a system that cannot mount.

use std::fs;

use crate::common::case::{Case, assert_failed};
use crate::common::process::{as_ordinary_user, is_root};

/// Defines `no_mount COMMAND`, which runs a command without the privilege to mount, as in a
/// container.
const NO_MOUNT: &str = "no_mount() {
    if [ $(id -u) = 0 ]; then setpriv --bounding-set=-sys_admin --inh-caps=-sys_admin \"$@\"
    else setpriv --no-new-privs \"$@\"; fi; }
";

// Proves U6.
#[test]
fn a_command_works_on_plain_files() {
    let case = Case::rich();
    let before = fs::read(case.db()).unwrap();
    let run = |lines: &str| {
        case.sh(&format!(
            "{NO_MOUNT} export TMPDIR=$PWD/tmp; mkdir -p tmp; {lines}"
        ))
    };
    let output = run(
        "no_mount boltfs db -- sh -c 'cd $BOLTFS_MOUNT; cat b/text; rm b/line; exit 3' \
         || [ $? = 3 ]; no_mount boltfs --dry-run db -- sh -c 'rm $BOLTFS_MOUNT/b/text'
         no_mount boltfs -r db -- sh -c 'cat $BOLTFS_MOUNT/b/text'; [ -z \"$(ls tmp)\" ]",
    )
    .expect_success();
    assert!(output.text().starts_with("some text"), "{output}");
    assert!(
        output.stderr.contains("nothing can be mounted here"),
        "{output}"
    );
    assert!(
        output.stderr.contains("discarded the command's edits"),
        "{output}"
    );
    assert!(fs::read(case.db()).unwrap() == before);

    let output = run(
        "no_mount boltfs --backup old db -- sh -c 'cd $BOLTFS_MOUNT; \
         sed -i s/some/more/ b/text; rm b/line'; [ -z \"$(ls tmp)\" ]",
    );
    assert!(
        output
            .expect_success()
            .stderr
            .contains("committed transaction 3")
    );
    assert_eq!(case.value("b", "text").as_deref(), Some("more text"));
    assert!(fs::read(case.join("old")).unwrap() == before);

    // Edits that cannot be committed are kept.
    let output = run("no_mount boltfs db -- sh -c 'echo x > $BOLTFS_MOUNT/top'");
    assert_failed(&output, 125, "can hold only buckets");
    assert_failed(&output, 125, " commits them, rm -r ");
    run("cat tmp/*/db/top; rm -r tmp/*").expect_success();
    // An ignored file is kept too.
    run("no_mount boltfs db -- sh -c 'echo x > $BOLTFS_MOUNT/.notes'; cat tmp/*/db/.notes")
        .expect_success();
}

// Proves U44.
#[test]
fn edits_of_a_read_only_copy_are_not_dropped_silently() {
    let case = Case::rich();
    let before = fs::read(case.db()).unwrap();
    // Root can write to any file. Other users get EACCES.
    let output = case.sh(&format!(
        "{NO_MOUNT} no_mount boltfs -r db -- sh -c 'printf 9 > $BOLTFS_MOUNT/b/text'"
    ));
    if is_root() {
        assert_failed(&output, 125, "DROPPED");
    } else {
        assert_failed(&output, 2, "Permission denied");
    }
    let as_user = as_ordinary_user();
    let output = case.sh(&format!(
        "chmod 755 .; chmod 644 db; mkdir -m 777 tmp; export TMPDIR=$PWD/tmp
         for edit in 'printf 9 > b/text' 'rm b/text' 'mkdir b/new' 'echo > top'; do
             not {as_user} setpriv --no-new-privs $boltfs -r db -- \\
                 sh -c \"cd \\$BOLTFS_MOUNT; $edit\"
         done; ls tmp"
    ));
    let output = output.expect_success();
    assert_eq!(output.text(), "");
    assert_eq!(
        output.stderr.matches("Permission denied").count(),
        4,
        "{output}"
    );
    assert!(fs::read(case.db()).unwrap() == before);
}

#[test]
fn a_failed_mount_suggests_export_and_apply() {
    let case = Case::rich();
    let output = case.sh(&format!("{NO_MOUNT} no_mount boltfs db mnt"));
    assert_failed(&output, 1, "boltfs export and apply.");
}

/// Otherwise the content of the database would stay in the temporary directory forever.
// Proves U45.
#[test]
fn files_of_a_killed_command_are_removed_or_reported() {
    let case = Case::rich();
    let kill = |lines: &str| {
        case.sh(&format!(
            "{NO_MOUNT} mkdir -p tmp; export TMPDIR=$PWD/tmp
             no_mount boltfs db -- sh -c 'cd $BOLTFS_MOUNT; {lines}; kill -9 $PPID' || true
             ls tmp | wc -l; no_mount boltfs db -- true; ls tmp | wc -l"
        ))
    };
    let output = kill("cat b/text > /dev/null").expect_success();
    assert_eq!(output.text(), "1\n0\n", "{output}");
    let output = kill("printf kept > b/text").expect_success();
    assert_eq!(output.text(), "1\n1\n", "{output}");
    let expected = "left its edits";
    assert!(output.stderr.contains(expected), "{output}");
    case.sh("boltfs apply tmp/*/db").expect_success();
    assert_eq!(case.value("b", "text").as_deref(), Some("kept"));
}
