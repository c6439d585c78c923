//! `boltfs undo` with undo records. The first commit to a case is transaction 3.

use std::fs;
use std::path::PathBuf;

use boltfs::store::undo::format::UndoRecord;

use super::{application_commits, make_mistake};
use crate::common::case::Case;
use crate::common::environment::commit_unsafe_edits;
use crate::common::oracle::{Options, Oracle};
use crate::common::rng::seeded;
use crate::common::tree::Edit;
use crate::ops::assert_refused;

pub const RECORDS: &str = ".local/state/boltfs";

pub fn records(case: &Case) -> Vec<PathBuf> {
    let entries = case.join(RECORDS).read_dir().into_iter().flatten();
    entries.map(|entry| entry.unwrap().path()).collect()
}

fn path(text: &str) -> Vec<Vec<u8>> {
    text.split('/').map(Vec::from).collect()
}

pub fn put(bucket: &str, key: &str, value: &[u8]) -> Edit {
    Edit::Put { path: path(bucket), key: key.into(), value: value.into() }
}

pub fn bbolt_commits(case: &Case, edit: Edit) {
    Oracle::shared().edit(&case.db(), &[vec![edit]], Options::default()).unwrap();
}

// Quick tier: needs bbolt.
// Proves U80.
#[test]
fn a_commit_is_undone_and_redone_after_the_application_has_run() {
    let expected = Case::rich();
    application_commits(&expected, 1);
    for commit in [
        "boltfs rm -r db c d b/json b/empty b/line",
        "printf x | boltfs put db b/binary",
        "printf x | boltfs put -p db new/deep/k",
        "boltfs mv db c d/moved",
        "boltfs sequence db c 9",
        "boltfs export db out; rm out/b/text; mkdir out/b/text; boltfs apply out",
    ] {
        let case = Case::rich().with_undo_records();
        case.sh_ok(commit);
        assert_eq!(records(&case).len(), 1, "{commit}");
        application_commits(&case, 1);
        let committed = case.content();
        let listed = case.sh_ok("cp db old; boltfs undo db; boltfs undo -n db 3; cmp db old");
        assert!(listed.stderr.contains("  transaction 3  "), "{listed}");
        case.sh_ok("boltfs undo db 3");
        expected.content().assert_same(&case.content(), commit);
        case.sh_ok("not boltfs undo db 3; boltfs undo db 5");
        committed.assert_same(&case.content(), commit);
    }
}

// Proves U80.
#[test]
fn a_sequence_that_is_lower_than_before_the_commit_is_raised() {
    for commits in [
        "boltfs rm -r db b; boltfs mkdir db b; boltfs sequence db b 1",
        "boltfs rm db b/text; boltfs rm -r db b; boltfs mkdir db b",
        "boltfs sequence --force db b 1",
    ] {
        let case = Case::rich().with_undo_records();
        case.sh_ok(&format!("boltfs sequence db b 9; {commits}"));
        bbolt_commits(&case, put("b", "later", b"v"));
        case.sh_ok("boltfs undo db 4");
        assert_eq!(case.content().bucket(&path("b")).unwrap().seq, 9, "{commits}");
    }
}

// Proves U132.
#[test]
fn the_list_offers_only_a_commit_of_the_user() {
    let case = Case::new().with_undo_records();
    let at_terminal =
        || case.sh_ok("script -qec 'boltfs undo db 2>notes' /dev/null; cat notes >&2");
    let unrecorded = at_terminal();
    assert!(unrecorded.stderr.contains("application's"), "{unrecorded}");
    assert_eq!(unrecorded.advice("to undo them"), "boltfs undo db 2");

    case.sh_ok("boltfs rm db b/k");
    assert_eq!(at_terminal().advice("the last commit"), "boltfs undo db 3");

    application_commits(&case, b'1');
    let list = at_terminal().text();
    let [last, own] = list.lines().collect::<Vec<_>>()[..] else { panic!("{list}") };
    assert!(last.starts_with("4 ") && last.ends_with("added: b/1"), "{list}");
    assert!(own.starts_with("3 ") && own.ends_with("deleted: b/k"), "{list}");
    for output in [at_terminal(), case.sh_ok("boltfs undo db")] {
        let offers_command = ["db 3", "db 4"].iter().any(|it| output.stderr.contains(it));
        assert!(output.stderr.contains("application's") && !offers_command, "{output}");
    }
}

// Proves U81.
#[test]
fn a_partial_undo_keeps_a_moved_value_but_not_an_equal_one() {
    for (edits, expected) in [
        ("printf other >k; printf value >old", [Some("old"), None]),
        ("mv k old", [Some("value"), None]),
        ("mv k new", [Some("old"), Some("value")]),
        ("mv k new; printf other >k", [Some("old"), Some("value")]),
    ] {
        let case = Case::new().with_undo_records();
        bbolt_commits(&case, put("b", "old", b"old"));
        case.sh_ok(&format!("boltfs export db x; (cd x/b; {edits}; mkdir z); boltfs apply x"));
        bbolt_commits(&case, put("b", "k", b"later"));
        case.sh_ok("boltfs undo db 4 --partial");
        let found = ["old", "new"].map(|key| case.value("b", key));
        assert_eq!(found.each_ref().map(Option::as_deref), expected, "{edits}");
    }
}

// Proves U81.
#[test]
fn the_advice_brings_back_a_moved_bucket_that_conflicts() {
    let expected = Case::rich();
    bbolt_commits(&expected, put("b", "later", b"v"));
    let case = Case::rich().with_undo_records();
    case.sh_ok("boltfs mv db b d/moved; boltfs put -p db b/new /dev/null");
    bbolt_commits(&case, put("d/moved", "later", b"v"));
    assert_refused(&case, "undo db 3", "b exists again");
    case.sh_ok("boltfs rm -r db b");
    case.sh_ok(case.refuses(&["undo", "db", "3"]).advice("with its later writes"));
    expected.content().assert_same(&case.content(), "after the advice");
}

#[test]
fn no_advice_moves_swapped_buckets_away() {
    let case = Case::rich().with_undo_records();
    case.sh_ok("boltfs export db x; (cd x; mv b swap; mv d b; mv swap d); boltfs apply x");
    bbolt_commits(&case, put("d", "later", b"v"));
    let refusal = case.refuses(&["undo", "db", "3"]).stderr;
    assert!(refusal.contains("b (moved to d)") && !refusal.contains("move it away"), "{refusal}");
}

// Proves U80.
#[cfg(feature = "mount")]
#[test]
fn each_commit_of_a_mount_has_its_own_record() {
    let case = Case::rich().with_undo_records();
    let before = case.content();
    case.sh_ok(
        "boltfs db mnt; cd mnt
         mv b x; mv c b; mv x b/deep/c; rm b/deep/c/text; mkdir n; printf 1 >n/k
         boltfs commit .; cp ../db ../first
         mv b/deep top; mv b top/b; mv n b; printf 2 >b/k; mkdir n
         cd ..; boltfs umount mnt
         boltfs undo db 4; boltfs diff db first; boltfs undo db 3",
    );
    before.assert_same(&case.content(), "after both undos");
}

// Proves U80.
#[test]
fn a_sequence_stays_if_its_bucket_has_changed() {
    let case = Case::new().with_undo_records();
    case.sh_ok(
        r#"printf '%s\n' '{"path":"b","bucket":true,"sequence":9}' '{"path":"b/k","text":"x"}' |
           boltfs load db"#,
    );
    application_commits(&case, 1);
    assert_eq!(case.sh_ok("boltfs undo db 3; boltfs sequence db b").text(), "9\n");
    assert_eq!(case.value("b", "k").as_deref(), Some("value"));
}

// Proves U81.
#[test]
fn later_writes_are_conflicts() {
    let mut large = vec![0; 3 << 20];
    large[3 << 19] = 1;
    for (commit, later) in [
        ("head -c 3M /dev/zero | boltfs put db b/text", put("b", "text", &large)),
        ("boltfs mv db c e", put("e/deep", "new", b"v")),
        ("boltfs mv db c e", Edit::Delete { path: path("e/deep"), key: "k".into() }),
        ("boltfs mv db c e", Edit::CreateBucket { path: path("c") }),
        ("printf v | boltfs put -p db e/k", put("e", "new", b"v")),
        ("printf v | boltfs put -p db e/k", Edit::SetSequence { path: path("e"), seq: 1 }),
        ("boltfs rm db b/text", Edit::DeleteBucket { path: path("b") }),
    ] {
        let case = Case::rich().with_undo_records();
        case.sh_ok(commit);
        bbolt_commits(&case, later);
        assert_refused(&case, "undo db 3 --force", "conflict");
    }
}

// Proves U81.
#[test]
fn a_partial_undo_keeps_the_later_value_and_the_old_one_can_be_saved() {
    let case = Case::rich().with_undo_records();
    let line = case.value("b", "line");
    case.sh_ok("boltfs rm db b/text b/line");
    bbolt_commits(&case, put("b", "text", b"later"));
    let undone = case.sh_ok("boltfs undo db 3 --partial");
    assert_eq!(case.value("b", "line"), line);
    assert_eq!(case.value("b", "text").as_deref(), Some("later"));
    let save = undone.advice("old values as files");
    assert_eq!(case.sh_ok(&format!("{save}; cat DIR/b/text")).text(), "some text");
}

// Proves U82.
#[test]
fn a_stale_record_needs_force() {
    for replace in ["cp db new; mv new db", "cp backup db; printf v | boltfs put db b/other"] {
        let case = Case::new().with_undo_records();
        case.sh_ok(&format!(
            "cp db backup; printf v | boltfs put db b/x; boltfs rm db b/k; {replace}"
        ));
        bbolt_commits(&case, Edit::Delete { path: path("b"), key: "k".into() });
        (1..=3).for_each(|order| application_commits(&case, order));
        assert!(case.refuses(&["undo", "db", "4"]).text().contains("+value"), "{replace}");
        case.sh_ok("boltfs undo db 4 --force");
        assert_eq!(case.value("b", "k").as_deref(), Some("value"));
    }
}

// Proves U82.
#[test]
fn the_last_transaction_outranks_a_stale_record() {
    let case = Case::new().with_undo_records();
    let before = case.content();
    let output = case.sh_ok(
        "cp db backup; boltfs rm db b/k; cp backup db
         printf v | BOLTFS_UNDO=0 boltfs put db b/x; boltfs undo db 3 --force",
    );
    assert!(output.stderr.contains("stale"), "{output}");
    before.assert_same(&case.content(), "after the rollback");
}

// Proves U82.
#[test]
fn a_compaction_carries_records_over() {
    commit_unsafe_edits();
    for compact in ["--in-place db", "db new; mv new db", "db copy"] {
        let case = Case::new().with_undo_records();
        let undo = make_mistake(&case);
        case.sh_ok(&format!("boltfs compact {compact}; boltfs {undo}"));
        assert_eq!(case.value("b", "k").as_deref(), Some("value"));
    }
}

// Proves U83.
#[test]
fn records_are_private_and_are_removed() {
    let case = Case::rich().with_undo_records();
    case.sh_ok(&format!(
        "cp db other; mkdir -p {RECORDS}; boltfs rm db b/text; [ $(stat -c %a {RECORDS}) = 700 ]
         touch -d '13 days ago' {RECORDS}/3-*; boltfs rm db b/line; ls {RECORDS}/3-*
         touch -d '15 days ago' {RECORDS}/3-*; BOLTFS_UNDO=0 boltfs rm db b/json
         not 2 ls {RECORDS}/3-*
         truncate -s 5G {RECORDS}/4-*; boltfs rm db b/binary; not 2 ls {RECORDS}/4-*
         boltfs rm other b/text; boltfs wipe -n db; ls {RECORDS}/6-*
         mv db renamed; BOLTFS_UNDO=0 boltfs wipe renamed; ls {RECORDS}/3-*"
    ));
    assert_eq!(records(&case).len(), 1);
}

#[test]
fn a_restored_newline_is_not_taken_for_a_typing_mistake() {
    let case = Case::new().with_undo_records();
    let typed = case.sh_ok("echo one | boltfs put --raw db b/k; printf two | boltfs put db b/k");
    assert!(typed.stderr.contains("newline"), "{typed}");
    let undone = case.sh_ok("boltfs undo db 4");
    assert!(!undone.stderr.contains("newline"), "{undone}");
    assert_eq!(case.value("b", "k").as_deref(), Some("one\n"));
}

// Proves U134.
#[test]
fn some_commits_get_no_record() {
    for (case, commit) in [
        (Case::new(), "boltfs rm -n db b/k; boltfs rm db b/k --output out"),
        (Case::new(), "BOLTFS_UNDO=0 boltfs rm db b/k"),
        (Case::cluster(), "printf v | boltfs put db /new"),
        (
            Case::cluster(),
            "boltfs etcd restore db d --name control-plane-1; printf v | boltfs put d cluster/x",
        ),
    ] {
        let case = case.with_undo_records();
        case.sh_ok(&format!("{commit}; [ ! -e .local ]"));
    }
}

// Proves U83.
#[test]
fn the_directory_of_another_user_is_passed_over_as_root() {
    Case::new().sh_ok(
        r#"mkdir user root; $as_root chown 65534 user; $as_root chown 0 root
           trap '$as_root rm -r root' EXIT
           $as_root env BOLTFS_UNDO=1 XDG_STATE_HOME="$PWD/user/state" HOME="$PWD/root" \
               "$boltfs" rm db b/k
           rmdir user; $as_root test -d root/.local/state/boltfs"#,
    );
}

// Proves U84.
#[test]
fn a_damaged_record_is_not_used_and_a_forged_one_causes_no_panic() {
    let case = Case::rich().with_undo_records();
    case.sh_ok("boltfs mv db c b/text d");
    application_commits(&case, 1);
    let file = records(&case).remove(0);
    let intact = fs::read(&file).unwrap();
    seeded(0x0d01, 2000, |_, rng| {
        let mut bytes = intact.clone();
        let at = rng.below(bytes.len());
        bytes[at] ^= 1 << rng.below(8);
        if rng.one_in(4) {
            bytes.truncate(at.max(4));
        }
        assert!(UndoRecord::parse(&bytes).is_none());
        let (covered, crc) = bytes.split_last_chunk_mut().unwrap();
        *crc = crc32fast::hash(covered).to_le_bytes();
        if UndoRecord::parse(&bytes).is_some() && rng.one_in(20) {
            fs::write(&file, &bytes).unwrap();
            let output = case.boltfs(&["undo", "-n", "db", "3"]);
            assert!(matches!(output.code(), Some(0 | 1)), "{output}");
        }
    });
    fs::write(&file, &intact[..intact.len() - 1]).unwrap();
    assert_refused(&case, "undo db 3", "damaged");
}

// Proves U84.
#[test]
fn a_record_with_forged_operations_causes_no_panic_and_no_damage() {
    /// The length of the magic and of the journal's header.
    const HEADER: usize = 16 + 48;
    let case = Case::rich().with_undo_records();
    case.sh_ok("boltfs mv db c/deep c b d");
    let intact = fs::read(records(&case).remove(0)).unwrap();
    let end = 16 + UndoRecord::parse(&intact).unwrap().journal.len();
    let (mut payloads, mut rest) = (Vec::new(), &intact[HEADER..end]);
    while let Some(len) = rest.first_chunk().map(|len| u32::from_le_bytes(*len) as usize) {
        payloads.push(rest[8..8 + len].to_vec());
        rest = &rest[8 + len..];
    }
    seeded(0x0d03, 200, |_, rng| {
        let mut payloads = payloads.clone();
        let (one, other) = (rng.below(payloads.len()), rng.below(payloads.len()));
        match rng.below(4) {
            0 => payloads.swap(one, other),
            1 => payloads.insert(one, payloads[other].clone()),
            // The code of the operation, or the number of its directory.
            field => payloads[one][field - 2] = rng.below(12) as u8,
        }
        let mut bytes = intact[..HEADER].to_vec();
        for payload in payloads {
            bytes.extend(
                [payload.len() as u32, crc32fast::hash(&payload)].map(u32::to_le_bytes).concat(),
            );
            bytes.extend(payload);
        }
        bytes.extend(&intact[end..intact.len() - 4]);
        bytes.extend(crc32fast::hash(&bytes).to_le_bytes());
        fs::write(case.join("forged"), bytes).unwrap();
        let output = case.sh_ok(
            "if boltfs undo db forged --force --partial --output out; then boltfs check out; rm out
             else [ $? = 1 ]; fi",
        );
        assert!(!output.stderr.contains("panic"), "{output}");
    });
}
