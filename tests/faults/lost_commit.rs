//! The newer meta page is damaged. The pages of the last commit are intact and look free.

use std::fs;

use boltfs::bolt::meta::{META_LEN, Metas};
use boltfs::bolt::page::HEADER;

use crate::common::Oracle;
use crate::common::case::{Case, assert_failed};
use crate::common::environment::commit_unsafe_edits;

const LAST_WRITE: &str = "the last write";

/// Every command that writes to the database itself.
const WRITERS: [&str; 8] = [
    "put db notes/new /dev/null",
    "mv db notes/old notes/moved",
    "rm db notes/old",
    "apply out",
    "wipe db",
    "repair db",
    "compact --in-place db",
    "etcd compact db",
];

/// One of the two meta pages.
#[derive(Clone, Copy, PartialEq, Eq)]
enum MetaPage {
    Newer,
    Older,
}

/// Makes an etcd database with an export that has an edit, and flips a bit in the checksum of the
/// newer or of the older meta page.
fn with_damaged_meta(damaged: MetaPage) -> Case {
    let sample = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/cluster.db");
    let case = Case::with(|db| {
        // Without the hash at its end, so that commands write in place.
        let bytes = fs::read(sample).unwrap();
        fs::write(db, &bytes[..bytes.len() / 512 * 512]).unwrap();
    });
    case.sh_ok(&format!(
        "printf old | boltfs put -p db notes/old; printf '{LAST_WRITE}' | boltfs put db notes/last"
    ));
    let mut bytes = fs::read(case.db()).unwrap();
    let metas = Metas::find(&bytes).unwrap();
    let newer = usize::from(metas.current().unwrap());
    let slot = match damaged {
        MetaPage::Newer => newer,
        MetaPage::Older => 1 - newer,
    };
    let checksum = slot * metas.page_size as usize + HEADER + META_LEN - size_of::<u64>();
    bytes[checksum] ^= 1;
    fs::write(case.db(), bytes).unwrap();
    case.sh_ok("boltfs export db out notes; echo new > out/notes/new");
    case
}

fn assert_salvaged(case: &Case, file: &str) {
    let lines = format!("boltfs salvage {file} saved || true; grep -q '{LAST_WRITE}' saved");
    case.sh_ok(&lines);
}

// Proves D20.
#[test]
#[ignore = "slow: scripts/test --all"]
fn every_writer_refuses_until_it_is_forced() {
    commit_unsafe_edits();
    for writer in WRITERS {
        let case = with_damaged_meta(MetaPage::Newer);
        let before = fs::read(case.db()).unwrap();
        assert_failed(&case.sh(&format!("boltfs {writer}")), 1, "boltfs salvage");
        assert!(fs::read(case.db()).unwrap() == before, "{writer}");
        assert_salvaged(&case, "db");
        case.sh_ok(&format!("boltfs {writer} --force"));
        assert!(fs::read(case.db()).unwrap() != before, "{writer}");
        Oracle::shared().assert_sound(&case.db());
    }
}

#[test]
fn a_refusal_before_the_commit_also_names_the_lost_commit() {
    commit_unsafe_edits();
    let case = with_damaged_meta(MetaPage::Newer);
    let before = fs::read(case.db()).unwrap();
    let refused = case.sh("boltfs mv db notes/old db");
    assert_failed(&refused, 1, "--force would override all of these refusals");
    assert!(fs::read(case.db()).unwrap() == before);
}

// Proves D20.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_damaged_older_meta_stops_no_writer() {
    commit_unsafe_edits();
    for writer in WRITERS {
        let case = with_damaged_meta(MetaPage::Older);
        case.sh_ok(&format!("boltfs {writer}"));
        assert_eq!(case.value("notes", "last").as_deref(), Some(LAST_WRITE));
    }
}

// Proves D20.
#[test]
fn a_backup_or_an_output_keeps_the_commit() {
    commit_unsafe_edits();
    for writer in ["put db notes/new /dev/null", "repair db"] {
        for (option, kept) in [("--backup", "copy"), ("--output", "db")] {
            let case = with_damaged_meta(MetaPage::Newer);
            case.sh_ok(&format!("boltfs {writer} {option} copy"));
            assert_salvaged(&case, kept);
        }
    }
}

// Proves D20.
#[test]
fn a_mount_warns_at_once_and_keeps_its_edits() {
    commit_unsafe_edits();
    let case = with_damaged_meta(MetaPage::Newer);
    let stderr = case.boltfs(&["db", "mnt"]).expect_success().stderr;
    assert!(stderr.contains("a commit will be refused"), "{stderr}");
    case.sh_ok("printf new > mnt/notes/new");
    case.refuses(&["commit", "mnt"]);
    case.refuses(&["umount", "mnt"]);
    // The advice must work while the mount holds the lock.
    assert!(stderr.contains(" COPY && boltfs salvage COPY OUT"), "{stderr}");
    case.sh_ok("cp db copy");
    assert_salvaged(&case, "copy");
    case.boltfs(&["umount", "--force", "mnt"]).expect_success();
    assert_eq!(case.value("notes", "new").as_deref(), Some("new"));
}

#[test]
fn a_check_advises_salvage_before_repair() {
    commit_unsafe_edits();
    let text = with_damaged_meta(MetaPage::Newer).boltfs(&["check", "db"]).text();
    let salvage = text.find("boltfs salvage").expect(&text);
    let repair = text.find("boltfs repair").expect(&text);
    assert!(salvage < repair, "{text}");
}

// Proves D33, D20.
#[test]
fn a_copy_warns_that_it_may_lack_the_last_commit() {
    commit_unsafe_edits();
    let copiers = [
        "compact db copy",
        "redact db copy notes",
        "snapshot db copy",
        "repair db --output copy",
        "put db notes/new /dev/null --output copy",
    ];
    for damaged in [MetaPage::Newer, MetaPage::Older] {
        let case = with_damaged_meta(damaged);
        for copier in copiers {
            let output = case.sh(&format!("rm -f copy; boltfs {copier}"));
            let stderr = output.expect_success().stderr;
            let warns =
                stderr.contains("the last commit may be missing") && stderr.contains("salvage");
            assert_eq!(warns, damaged == MetaPage::Newer, "{copier}: {stderr}");
        }
    }
}

#[test]
fn a_dry_run_reports_the_refusal() {
    commit_unsafe_edits();
    let case = with_damaged_meta(MetaPage::Newer);
    for writer in ["repair", "wipe"] {
        for (option, is_refused) in [("", true), ("--force", false)] {
            let output = case.sh(&format!("boltfs {writer} db --dry-run {option}"));
            let warns = output.stderr.contains("without --dry-run this is refused");
            assert_eq!(warns, is_refused, "{output}");
        }
    }
}
