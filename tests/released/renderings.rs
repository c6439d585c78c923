//! The rendering of a value is a part of the stored formats: a journal has offsets into it, and an
//! export has it as files.

use super::RELEASED;
use crate::common::case::{Case, assert_failed};

/// If this test fails, the journal and the export need new format numbers.
// Proves T170.
#[test]
#[ignore = "slow: scripts/test --all"]
fn every_format_is_rendered_as_by_0_6_0() {
    Case::new().sh_ok(&format!(
        r#"tests='{RELEASED}/..' pinned='{RELEASED}/0.6.0/renderings'
           source "$pinned/render.sh" >found
           gzip -dc "$pinned/expected.txt.gz" | diff -u - found"#
    ));
}

/// Returns a database whose values have the times that 0.5.0 showed in hex, except for
/// `b/ordinary`. Beside it are an unedited export, and two journals that replace 100 by 999.
fn times_of_0_5_0() -> Case {
    let case = Case::new();
    case.sh_ok(&format!(
        "cp -r '{RELEASED}/0.5.0/times'/* .; sed -i s,/srv/db,$PWD/db, out/.boltfs/origin"
    ));
    case
}

// Proves T170.
#[test]
fn a_partial_write_behind_a_former_hex_time_needs_force() {
    for (recover, before) in [
        ("--recover", "true"),
        ("--recover-partial", "true"),
        ("--recover-partial", "boltfs mkdir db later"),
    ] {
        let case = times_of_0_5_0();
        case.sh_ok(&format!("{before}; cp partial.journal db.boltfs-journal"));
        let refusal = case.refuses(&[recover, "--values", "all", "db", "mnt"]);
        assert_failed(&refusal, 1, "b/gob, b/msgpack, b/protobuf, b/zone\n");
        let forced = case.sh_ok(&format!(
            "cmp partial.journal db.boltfs-journal; {}; grep quota=999 mnt/b/ordinary",
            refusal.advice("if that was 0.6.0")
        ));
        assert!(forced.stderr.contains("b/msgpack"), "{forced}");
    }
}

/// After their partial writes, `b/gob` was removed and `b/protobuf` was saved again. `b/msgpack`
/// was overwritten from its start, and truncated afterwards.
// Proves T170.
#[test]
fn whole_files_with_such_a_time_are_recovered() {
    let case = times_of_0_5_0();
    let old = case.value("b", "protobuf").unwrap();
    case.sh_ok(
        "cp whole.journal db.boltfs-journal; boltfs --recover --values all db mnt -- ls mnt",
    );
    assert_eq!(case.value("b", "protobuf"), Some(old.replace("100", "999")));
    for key in ["msgpack", "ordinary"] {
        assert!(case.value("b", key).unwrap().ends_with("quota=999 region=europe"));
    }
}

// Proves T170.
#[test]
fn a_new_journal_has_no_ambiguous_write() {
    let case = times_of_0_5_0();
    case.sh_ok(
        "boltfs --values all db mnt
         offset=$(grep -bo 100 mnt/b/msgpack | cut -d: -f1)
         printf 999 | dd of=mnt/b/msgpack bs=1 conv=notrunc seek=$offset",
    );
    case.kill();
    case.sh_ok("boltfs --recover --values all db mnt; boltfs umount --strict mnt");
    assert!(case.value("b", "msgpack").unwrap().ends_with("quota=999 region=europe"));
}

// Proves T37, U110.
#[test]
fn the_untouched_files_of_an_export_of_0_5_0_are_no_change() {
    times_of_0_5_0().sh_ok(
        "boltfs status --json out | jq -e '.changes == []'
         boltfs rm --glob db 'b/*'
         printf new >out/b/new
         boltfs apply --merge out
         test $(boltfs ls db b) = b/new",
    );
}
