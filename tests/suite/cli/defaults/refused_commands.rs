//! A refused `DB -- COMMAND` or `edit` blocks nothing, and loses nothing.

use std::fs;

use crate::common::case::Case;
use crate::common::process::Output;

/// Moves the only copy of a file into the mount, and makes an unsafe edit.
const MOVE_AND_SLIP: &str =
    "sh -c 'mkdir -p mnt/files && mv file mnt/files/ && touch mnt/files/.x.swp'";

fn refused_run(case: &Case, options: &str) -> Output {
    case.sh_ok(&format!(
        "printf only-copy >file; not 125 boltfs {options} db mnt -- {MOVE_AND_SLIP}"
    ))
}

/// Returns the names of the journals beside the database, without their common start.
fn journals(case: &Case) -> Vec<String> {
    let names = fs::read_dir(case.dir()).unwrap().map(|entry| entry.unwrap().file_name());
    let mut ends: Vec<_> = names
        .filter_map(|name| Some(name.to_str()?.strip_prefix("db.boltfs-")?.to_owned()))
        .collect();
    ends.sort();
    ends
}

#[test]
fn the_hint_gives_the_refused_edits_back() {
    for (case, options) in
        [(Case::new(), ""), (Case::new(), "--strict"), (Case::with(|_| {}), "--create")]
    {
        let refusal = refused_run(&case, options);
        assert_eq!(journals(&case), ["journal.refused"]);
        assert_eq!(case.db().exists(), options != "--create", "{refusal}");
        case.sh_ok("boltfs journal db.boltfs-journal.refused --save DIR");
        assert_eq!(fs::read(case.join("DIR/files/file")).unwrap(), b"only-copy");
        case.sh_ok(refusal.advice("to get the edits back, mount again"));
        case.sh_ok("rm mnt/files/.x.swp; boltfs umount mnt");
        assert_eq!(case.value("files", "file").as_deref(), Some("only-copy"), "{options}");
        assert!(journals(&case).is_empty());
    }
}

#[test]
fn a_corrected_command_runs_and_leaves_the_refused_journals() {
    let case = Case::new();
    refused_run(&case, "");
    case.sh_ok("not 125 env EDITOR='truncate -s0' TMPDIR=$PWD boltfs edit db b/k");
    case.sh_ok("boltfs db mnt -- sed -i s/value/new/ mnt/b/k; printf newer | boltfs put db b/k");
    assert_eq!(case.value("b", "k").as_deref(), Some("newer"));
    assert_eq!(journals(&case), ["journal.refused", "journal.refused-2"]);
    case.sh_ok("boltfs wipe db");
    assert!(journals(&case).is_empty());
}

#[test]
fn no_number_of_refusals_blocks_a_later_run() {
    let case = Case::new();
    case.sh_ok("touch db.boltfs-journal.refused{,-{2..1000}}");
    // The second run has the same operations, and replaces the journal of the first.
    refused_run(&case, "");
    refused_run(&case, "");
    assert_eq!(journals(&case).len(), 1001);
    case.sh_ok("boltfs db mnt -- rm mnt/b/k; rm db.boltfs-journal.refused-{3..1000}");

    let discarded = case.sh_ok("boltfs discard db");
    assert!(discarded.stderr.contains("files/file"), "{discarded}");
    assert!(journals(&case).is_empty());
}

#[test]
fn a_command_that_fails_on_its_own_refused_commit_loses_nothing() {
    let case = Case::new();
    case.sh_ok("printf only-copy >file");
    let edit = "mv file mnt/b; touch mnt/b/k~; boltfs commit mnt";
    let failure = case.sh_ok(&format!("not boltfs db mnt -- sh -ec '{edit}'"));
    assert_eq!(journals(&case), ["journal.refused"]);
    case.sh_ok(failure.advice("to get the edits back, mount again"));
    case.sh_ok("rm mnt/b/k~; boltfs umount mnt");
    assert_eq!(case.value("b", "file").as_deref(), Some("only-copy"));

    // After a commit that has passed, a failure is the command's own.
    let edit = "touch mnt/b/k~; boltfs commit mnt; mv mnt/b/k~ mnt/b/a; boltfs commit mnt; rm mnt/b/a; false";
    case.sh_ok(&format!("not boltfs db mnt -- sh -c '{edit}'"));
    assert!(journals(&case).is_empty());
}

#[test]
fn a_recovered_journal_stays_in_place() {
    let case = Case::new();
    case.sh_ok("boltfs db mnt; printf earlier >mnt/b/earlier");
    case.kill();
    refused_run(&case, "--recover");
    assert_eq!(journals(&case), ["journal"]);
}

#[test]
fn a_refusal_after_a_plain_unmount_keeps_a_new_database_for_its_journal() {
    let case = Case::with(|_| {});
    case.sh_ok("boltfs --create db mnt; mkdir mnt/a; printf x >mnt/a/k.bak; fusermount3 -u mnt");
    case.await_end();
    case.sh_ok("boltfs --recover db mnt; mv mnt/a/k.bak mnt/a/k; boltfs umount mnt");
    assert_eq!(case.value("a", "k").as_deref(), Some("x"));
}

#[test]
fn a_failed_create_removes_the_database_unless_it_has_committed() {
    let case = Case::with(|_| {});
    case.sh_ok("not 3 boltfs --create db mnt -- sh -c 'mkdir mnt/a; exit 3'; test ! -e db");
    refused_run(&case, "--create");
    case.sh_ok("boltfs discard db");
    assert!(journals(&case).is_empty());
    case.sh_ok("not 3 boltfs --create db mnt -- sh -c 'mkdir mnt/a; boltfs commit mnt; exit 3'");
    assert_eq!(case.content().bucket_paths().last(), Some(&vec![b"a".to_vec()]));
    case.sh_ok("boltfs --create empty mnt -- ls mnt; boltfs check empty");
}
