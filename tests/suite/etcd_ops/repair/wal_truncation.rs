//! A WAL that etcd has truncated at zeros, with the later entries left in a `.wal.broken` file.

use super::damage::{MemberFiles, overwrite};
use super::load::Source;
use super::{
    assert_exact, assert_healthy, exits_unchanged, fill, printed_after, put, wrong_values,
};
use crate::etcd::support::assert_contains;
use crate::etcd::support::data_dirs::DataDirs;
use crate::etcd::support::gateway::Gateway;

/// The keys that the database has when the WAL is damaged.
#[derive(PartialEq)]
enum Database {
    /// All 40 keys.
    Current,
    /// The first 20 keys.
    Lagging,
}

/// Creates `d` with 40 keys. Zeroes a sector in the WAL record of `/app/k030`, and starts etcd,
/// which truncates the WAL there. Then calls `then`.
fn with_truncated_wal(database: Database, then: fn(&Gateway)) -> (DataDirs, Source) {
    let dirs = DataDirs::new();
    let etcd = dirs.start("d");
    fill(&Gateway::new(&etcd), 0..20);
    etcd.stop();
    dirs.sh("cp d/member/snap/db lagging.db");
    let etcd = dirs.start("d");
    let gateway = Gateway::new(&etcd);
    fill(&gateway, 20..30);
    put(&gateway, "/app/k030", "y".repeat(2000));
    fill(&gateway, 31..40);
    let source = Source::killed("d", etcd);
    let d = MemberFiles(dirs.case.join("d"));
    if database == Database::Lagging {
        d.roll_back(&dirs.case.join("lagging.db"));
    }
    // After the truncation etcd appends two entries, whose indexes then cover this gap.
    d.corrupt_record("value031-");
    let sector = (d.record_with("yyyy").offset + 200).next_multiple_of(512);
    overwrite(&d.wal(), sector, &[0; 512]);
    let etcd = dirs.start("d");
    then(&Gateway::new(&etcd));
    etcd.stop();
    assert!(d.wal().with_extension("wal.broken").exists());
    (dirs, source)
}

/// Checks that `check` rejects `d` and that `repair` refuses it. Returns the command that both
/// print after `before`.
#[track_caller]
fn advised_command(dirs: &DataDirs, before: &str) -> String {
    let refusal = exits_unchanged(&dirs.case, "d", 1, "repair d");
    let command = printed_after(&refusal, before);
    assert_contains(&dirs.exits(1, "check d"), command);
    command.to_owned()
}

// Proves K51.
#[test]
fn discarded_entries_that_the_database_has_are_put_back_without_loss() {
    let (dirs, source) = with_truncated_wal(Database::Current, |_| {});
    dirs.sh(&advised_command(&dirs, "check again"));
    dirs.exits(0, "repair d");
    assert_healthy(&dirs.case, "d");
    assert_exact(&source.keys, &dirs.keys_served("d"));
}

// Proves K51, K249.
#[test]
#[ignore = "slow: scripts/test --all"]
fn only_the_damaged_entries_are_lost_and_the_repair_is_not_called_exact() {
    let (dirs, source) = with_truncated_wal(Database::Lagging, |_| {});
    let commands = [(0, "etcd get d"), (1, "snapshot d copy.db"), (1, "etcd restore d new")];
    for (status, command) in commands {
        assert_contains(&dirs.exits(status, command), "discarded committed entries");
    }
    dirs.copy("d", "forced");
    assert_contains(&dirs.exits(1, "repair forced --force"), "discarded");
    assert_eq!(dirs.keys_served("forced").len(), 30);

    dirs.sh(&advised_command(&dirs, "check again"));
    let report = dirs.exits(1, "repair d --output earlier");
    if crate::common::etcd::release() == "3.4" {
        assert_eq!(dirs.keys_served("earlier").len(), 30);
    } else {
        // Later releases have counted their two new entries as applied, which hides the gap.
        assert_contains(&report, "may lack the writes of the damaged entries");
    }
    dirs.exits(1, "repair d --keep-later");
    let wrong = wrong_values(&source.keys, &dirs.keys_served("d"));
    assert_eq!(wrong, ["/app/k030", "/app/k031"]);
}

// Proves K51.
#[test]
#[ignore = "slow: scripts/test --all"]
fn after_new_writes_the_discarded_keys_can_be_read_and_are_not_put_back() {
    let (dirs, _) = with_truncated_wal(Database::Lagging, |gateway| fill(gateway, 50..70));
    let keys = dirs.sh(&format!("{} || [ $? = 1 ]", advised_command(&dirs, "their keys")));
    assert_contains(&keys, "value039-");
    dirs.sh("mv d/member/wal/*.broken .");
    assert_healthy(&dirs.case, "d");
}
