//! The end of a command that has met a read error.

use std::fs;

use serde_json::Value;

use super::{PAGE, attach, case_with_photo, find, rescue_advice, said, sector};
use crate::common::case::{Case, while_in_use};
use crate::common::fs::{bucket, tree, value};
use crate::common::{Bulk, Options, Oracle};

#[test]
fn a_failure_has_the_rescue_copy_as_its_only_hint() {
    let (case, bad) = case_with_photo();
    case.sh_ok("gzip -1 <db >db.gz; head -c 32 /dev/zero >>db");
    let disk = attach(&case, "db db.gz");
    disk.fail("db", sector(bad));
    disk.fail("db.gz", 100..101);
    for (line, file) in [
        ("check disk/db", "disk/db"),
        ("snapshot disk/db out", "disk/db"),
        ("cat --snapshot disk/db files/photo", "disk/db"),
        ("compact disk/db out", "disk/db"),
        ("dump disk/db", "disk/db"),
        ("export disk/db out files", "disk/db"),
        ("rm disk/db users/bob --backup out --force", "disk/db"),
        ("rm disk/db users/bob --output out --force", "disk/db"),
        ("ls disk/db.gz", "disk/db.gz"),
    ] {
        let output = case.sh(&format!("boltfs {line}"));
        assert_eq!(output.code(), Some(1), "{output}");
        assert_eq!(rescue_advice(&output, file), format!("boltfs snapshot {file} COPY --rescue"));
        // Warnings come before the failure, and keep their hints.
        let said = said(&output);
        let failure = said.rsplit("boltfs: error: ").next().unwrap();
        assert_eq!(failure.matches("\nhint: ").count(), 1, "{output}");
        assert!(!case.join("out").exists(), "{output}");
    }
}

#[test]
fn a_result_that_needs_no_lost_byte_keeps_its_exit_status() {
    let (case, bad) = case_with_photo();
    let disk = attach(&case, "db");
    disk.fail("db", sector(bad));
    let output = case.sh_ok("printf 2 | boltfs put --force disk/db users/bob");
    rescue_advice(&output, "disk/db");
    case.sh_ok("boltfs export disk/db out users; test $(cat out/users/bob) = 2");
}

#[test]
fn the_hints_that_lead_to_kept_edits_stay() {
    let (case, _) = case_with_photo();
    case.sh_ok("boltfs db mnt; echo 2 >mnt/users/bob");
    case.kill();
    let disk = attach(&case, "db db.boltfs-journal");
    // This is the older meta page.
    disk.fail("db", sector(PAGE));
    let output = case.sh("boltfs rm --force disk/db users/bob").expect_failure();
    rescue_advice(&output, "disk/db");
    assert!(output.stderr.contains("boltfs journal "), "{output}");
}

// Proves D701.
#[test]
fn a_running_application_saves_its_data_first() {
    let (case, _) = case_with_photo();
    let disk = attach(&case, "db");
    // On FUSE, only the search for databases reads a file that is in use.
    disk.fail("db", sector(0));
    for line in ["check disk", "snapshot --rescue disk/db out"] {
        let output = while_in_use(disk.path(), || case.sh(&format!("boltfs {line}")));
        let said = said(&output);
        let hints: Vec<_> = said.lines().filter(|line| line.starts_with("hint: ")).collect();
        let [.., save, stop, copy] = hints[..] else { panic!("{output}") };
        assert!(save.contains("own means") && stop.contains("stop"), "{output}");
        assert!(copy.contains("--rescue") && !case.join("out").exists(), "{output}");
    }
}

#[test]
fn check_never_calls_an_unreadable_file_sound() {
    let (case, bad) = case_with_photo();
    let keys = |json: &Value| json.as_object().unwrap().keys().cloned().collect::<Vec<_>>();
    let intact = serde_json::from_slice(&case.sh_ok("boltfs check --json db").stdout).unwrap();
    for bad in [bad, 0, PAGE] {
        let disk = attach(&case, "db");
        disk.fail("db", sector(bad));
        let output = case.sh_ok("not boltfs check --json disk/db");
        let json: Value = serde_json::from_slice(&output.stdout).unwrap();
        assert_eq!(keys(&json), keys(&intact));
        assert!(json["errors"].as_u64() > Some(0) && json["rollback"].is_null(), "{output}");
        assert!(json["advice"][0].as_str().unwrap().ends_with(" --rescue"), "{output}");
        let output = case.sh_ok("not boltfs check db disk/db");
        assert!(output.text().contains("disk/db: damaged"), "{output}");
        rescue_advice(&output, "disk/db");
    }
}

#[test]
fn check_reads_all_parts_of_a_large_page() {
    const SIZE: usize = 4 * PAGE;
    let content = tree([("b", bucket([("k", value([b"START", &[1; 3 * SIZE][..]].concat()))]))]);
    let options = Options { page_size: Some(SIZE as u32), ..Options::default() };
    let case = Case::with(|db| Oracle::shared().create(db, &content, options).unwrap());
    let start = find(&fs::read(case.db()).unwrap(), b"START").unwrap();
    let disk = attach(&case, "db");
    disk.fail("db", sector((start / SIZE + 1) * SIZE + 2 * PAGE));
    let output = case.sh_ok("not boltfs check disk/db");
    rescue_advice(&output, "disk/db");
}

#[test]
fn many_lost_pages_are_no_truncation() {
    let bulk = Bulk { keys: 1500, value: 1500, ..Bulk::default() };
    let case =
        Case::with(|db| Oracle::shared().create_bulk(db, &bulk, Options::default()).unwrap());
    let pages = Oracle::shared().pages(&case.db()).unwrap();
    let leaves: Vec<_> = pages.iter().filter(|page| page.kind == "leaf").collect();
    let disk = attach(&case, "db");
    for leaf in &leaves[10..310] {
        disk.fail("db", sector(leaf.id as usize * PAGE));
    }
    for line in ["check disk/db", "stats disk/db", "mkdir --force disk/db new"] {
        let output = case.sh_ok(&format!("not boltfs {line}"));
        rescue_advice(&output, "disk/db");
        assert!(!said(&output).contains("truncated"), "{output}");
    }
}
