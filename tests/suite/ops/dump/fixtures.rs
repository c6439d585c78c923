//! Every fixture is either dumped completely, or the exit status reports a failure.

use std::fs;

use super::{load, read_content};
use crate::common::case::{Case, assert_failed, while_in_use};
use crate::common::{Fixture, Oracle, read};

// Proves U11.
#[test]
#[ignore = "slow: scripts/test --all"]
fn dump_and_load_give_equal_content_for_every_readable_fixture() {
    let readable = Fixture::all().filter(|fixture| fixture.class() != "corrupt");
    // boltfs does not read databases of another byte order.
    for fixture in readable.filter(|fixture| fixture.name() != "big-endian-s390x.db") {
        let case = Case::new();
        let name = fixture.name();
        let file = fixture.copy_to(case.dir());
        let dump = case.boltfs(&["dump", name]);
        let is_doubtful = dump.stderr.contains("may lack writes");
        assert_eq!(dump.is_success(), !is_doubtful, "{name}: {}", dump.stderr);
        assert!(!is_doubtful || fixture.class() != "healthy", "{name}");
        // bbolt panics on some of the files that are not healthy.
        let mut expected = match fixture.class() {
            "healthy" => Oracle::shared().dump(&file).unwrap(),
            _ => read::read_all(&file),
        };
        load(&case, &["new"], &dump.stdout).expect_success();
        expected.assert_same(&read_content(&case, "new"), name);

        case.boltfs(&["mv", "db", "b", "kept"]).expect_success();
        expected.nodes.extend(case.content().nodes);
        let filled = load(&case, &["db"], &dump.stdout);
        // bbolt does not limit the name of a bucket, but an edit does.
        if name == "long-keys.db" {
            assert_failed(&filled, 1, "needs a new database");
            continue;
        }
        assert!(filled.is_success(), "{name}: {}", filled.stderr);
        expected.assert_same(&case.content(), name);
    }
}

// Proves U11.
#[test]
fn the_databases_of_real_programs_survive_dump_and_load() {
    let root = env!("CARGO_MANIFEST_DIR");
    let mut files = vec![format!("{root}/examples/cluster.db")];
    let programs = fs::read_dir(format!("{root}/tests/fixtures/programs")).unwrap();
    files.extend(programs.map(|file| file.unwrap().path().display().to_string()));
    for file in files {
        let case = Case::new();
        let lines = format!("gzip -dcf '{file}' >db; boltfs dump db | boltfs load --strict new");
        case.sh_ok(&lines);
        let original = Oracle::shared().dump(&case.db()).unwrap();
        original.assert_same(&read_content(&case, "new"), &file);
        let again = case.sh_ok("boltfs dump db | boltfs load db");
        assert!(again.stderr.contains("nothing to commit"), "{again}");
    }
}

// Proves U11.
#[test]
fn a_corrupted_fixture_is_never_dumped_with_exit_status_0() {
    let case = Case::new();
    let mut passed = Vec::new();
    for fixture in Fixture::of_class("corrupt") {
        fixture.copy_to(case.dir());
        if case.boltfs(&["dump", fixture.name()]).code() != Some(1) {
            passed.push(fixture.name());
        }
    }
    assert_eq!(passed, [""; 0]);
    let piped = case.sh("boltfs dump page-zeroed.db | boltfs load new");
    assert_failed(&piped, 1, "boltfs salvage page-zeroed.db saved.db");
    assert!(!case.join("new").exists());
}

// Proves U11.
#[test]
fn a_dump_that_may_lack_the_last_commit_or_cannot_be_written_fails() {
    let case = Case::new();
    Fixture::named("meta-active-torn.db").copy_to(case.dir());
    let older = case.boltfs(&["dump", "meta-active-torn.db"]);
    assert_failed(&older, 1, "may lack writes");
    assert_failed(&case.sh("boltfs dump db >/dev/full"), 1, "incomplete");
}

// Proves U11, U63.
#[test]
fn both_json_listings_have_the_sequence_and_can_be_loaded() {
    let case = Case::rich();
    let lines = "boltfs sequence db c/deep 18446744073709551615
        boltfs ls -R --json db | boltfs load new
        boltfs dump db";
    let dump = case.sh_ok(lines).text();
    assert!(dump.contains(r#"{"path":"c/deep","bucket":true,"sequence":18446744073709551615}"#));
    assert!(dump.contains(r#"{"path":"b/json","json":{"id":9223940723929199765,"name":"x"}}"#));
    case.content().assert_same(&read_content(&case, "new"), "ls");
}

// Proves R7.
#[test]
fn read_commands_suggest_snapshot_for_a_locked_database() {
    let case = Case::rich();
    fs::copy(case.db(), case.join("same")).unwrap();
    let run_with_snapshot = |line: &str| {
        let refused = case.sh(line).expect_failure();
        assert!(refused.stderr.ends_with(" --snapshot\n"), "{refused}");
        case.sh_ok(&format!("{line} --snapshot")).text()
    };
    while_in_use(&case.db(), || {
        assert!(run_with_snapshot("boltfs ls db b").contains("b/text"));
        assert_eq!(run_with_snapshot("boltfs cat db b/text"), "some text");
        assert!(run_with_snapshot("boltfs dump db").contains("some text"));
        assert!(run_with_snapshot("boltfs stats db").contains("b/json"));
        assert_eq!(run_with_snapshot("boltfs diff db same"), "");
        assert_eq!(run_with_snapshot("boltfs diff same db"), "");
        run_with_snapshot("boltfs export db files");
    });
    assert_eq!(fs::read(case.join("files/b/text")).unwrap(), b"some text");
    let apply = "printf new >files/b/text; boltfs apply files";
    case.sh_ok(apply);
    assert_eq!(case.value("b", "text").unwrap(), "new");
}

#[cfg(feature = "mount")]
#[test]
fn the_recovery_that_a_dump_advises_works_after_the_database_has_changed() {
    let case = Case::rich();
    case.sh_ok(
        "boltfs db mnt
         printf new >mnt/b/text
         kill -9 $(jq .pid mnt/.boltfs/info)
         # Wait until the daemon has released its lock.
         flock db true
         not boltfs umount mnt",
    );

    // Change the database like an application that is unaware of the journal.
    case.sh_ok(
        "mkdir aside
         mv db.boltfs-journal aside
         cp db other
         printf v | boltfs put other b/x
         printf v | boltfs put other b/y
         cat other >db
         mv aside/* .",
    );
    let refused = case.boltfs(&["put", "db", "b/z", "/dev/null"]);
    assert_failed(&refused, 1, "--recover-partial");

    let warning = case.boltfs(&["dump", "db"]).expect_success().stderr;
    let (_, advice) = warning.rsplit_once(": ").expect(&warning);
    case.sh_ok(&advice.replace("MOUNTPOINT", "mnt"));
    case.boltfs(&["umount", "mnt"]).expect_success();
    assert_eq!(case.value("b", "text").as_deref(), Some("new"));
    assert_eq!(case.value("b", "y").as_deref(), Some("v"));
}
