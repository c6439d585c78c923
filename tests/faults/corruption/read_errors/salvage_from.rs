//! `salvage --from` with a read error or a mark in either file.

use std::fs;

use super::{PAGE, attach, case_with_photo, find, mark, rescue_advice, sector};
use crate::common::Oracle;
use crate::common::case::assert_failed;

#[test]
fn a_backup_with_a_read_error_is_refused_and_so_is_its_rescue_copy() {
    let (case, bad) = case_with_photo();
    let disk = attach(&case, "db");
    disk.fail("db", sector(bad));
    let mut bytes = fs::read(case.db()).unwrap();
    let leaf = find(&bytes, b"START").unwrap() / PAGE * PAGE;
    bytes[leaf..][..PAGE].fill(0);
    fs::write(case.db(), bytes).unwrap();

    let refusal = case.boltfs(&["salvage", "db", "out", "--from", "disk/db", "--force"]);
    assert_failed(&refusal, 2, "the backup disk/db");
    case.sh_ok(&format!("not {}", rescue_advice(&refusal, "/db")));
    let refusal = case.boltfs(&["salvage", "db", "out", "--from", "COPY", "--force"]);
    assert_failed(&refusal, 2, "the backup COPY is damaged");
    assert!(refusal.stderr.contains("photo") && !case.join("out").exists(), "{refusal}");

    let salvage = refusal.advice("salvage this one first");
    case.sh_ok(&format!("not {salvage}; not boltfs salvage db out --from OUT"));
    let saved = Oracle::shared().dump(&case.join("out")).unwrap();
    let files = [b"files".to_vec()];
    assert_eq!(saved.value(&files, b"z"), Some(&b"last"[..]));
    assert_eq!(saved.value(&files, b"photo"), None);
}

// Proves R720.
#[test]
fn only_the_value_with_a_mark_comes_from_the_backup() {
    let (case, bad) = case_with_photo();
    let truth = case.content();
    case.sh_ok("cp db backup; printf old | boltfs put backup files/z");
    let mut bytes = fs::read(case.db()).unwrap();
    bytes[bad..][..PAGE].copy_from_slice(&mark(bad, PAGE));
    fs::write(case.db(), bytes).unwrap();

    case.sh_ok("not boltfs salvage db out --from backup");
    let mut saved = Oracle::shared().dump(&case.join("out")).unwrap();
    saved.nodes.remove(&b"lost+found"[..]);
    truth.assert_same(&saved, "the salvage");
}
