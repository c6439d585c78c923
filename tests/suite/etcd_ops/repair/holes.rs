//! Writes that are lost from the WAL and the database alike, stale pages, and backups.

use std::fs;

use serde_json::Value;

use super::damage::{MemberFiles, PAGE, PAGE_ID_LEN, flip, overwrite};
use super::{
    assert_exact, boltfs, call, fill, put, read, read_keys, save, set_alarm, wrong_values,
};
use crate::etcd::support::assert_contains;
use crate::etcd::support::data_dirs::DataDirs;
use crate::etcd::support::gateway::{Gateway, text};
use crate::etcd::support::keys::Keys;

/// Runs `boltfs repair --json` with `arguments`. Returns the plan, which must not be exact.
#[track_caller]
fn repair_with_losses(dirs: &DataDirs, arguments: &str) -> Value {
    let output = boltfs(&dirs.case, &format!("repair --json {arguments}"));
    assert_eq!(output.code(), Some(1), "{output}");
    let mut result: Value = serde_json::from_str(&output.text()).unwrap();
    assert_eq!(result["outcome"], "repaired_with_losses", "{output}");
    result["plan"].take()
}

/// Zeroes the WAL from the first record with `text` on.
fn lose_wal_from(d: &MemberFiles, text: &str) {
    overwrite(&d.wal(), d.record_with(text).offset, &vec![0; 1 << 20]);
}

/// Returns the revision at which [`fill`] writes key `number` in a new cluster, whose first write
/// makes revision 2.
fn revision_of_key(number: i64) -> i64 {
    number + 2
}

/// Creates `d`, whose WAL lacks the writes of its first `count` keys.
fn create_restored(dirs: &DataDirs, count: usize) {
    let etcd = dirs.start("first");
    fill(&Gateway::new(&etcd), 0..count);
    save(&etcd, "first.db");
    etcd.stop();
    dirs.restore("first.db", "d");
}

fn keys_up_to(keys: &Keys, revision: i64) -> Keys {
    let mut keys = keys.clone();
    keys.retain(|_, key_state| key_state.mod_revision <= revision);
    keys
}

// Proves K78.
#[test]
fn a_repair_stops_before_the_first_hole_unless_later_writes_are_asked_for() {
    let dirs = DataDirs::new();
    let etcd = dirs.start("d");
    fill(&Gateway::new(&etcd), 0..130);
    let (truth, last) = read(&Gateway::new(&etcd));
    etcd.stop();
    let d = MemberFiles(dirs.case.join("d"));
    d.zero_pages_with("value100-");
    lose_wal_from(&d, "value080-");

    let mixed = repair_with_losses(&dirs, "d --keep-later --output mixed");
    let hole = &mixed["missing_revisions"][0];
    let first = hole["first"].as_i64().unwrap();
    let end = hole["last"].as_i64().unwrap();
    // The hole is after the end of the WAL, and includes the key whose page is zeroed.
    let zeroed = revision_of_key(100);
    assert!((revision_of_key(80)..=zeroed).contains(&first), "{mixed}");
    assert!(end >= zeroed, "{mixed}");
    assert_eq!(mixed["is_mixture"], true);
    let mut surviving = truth.clone();
    surviving.retain(|_, key_state| !(first..=end).contains(&key_state.mod_revision));
    assert_exact(&surviving, &dirs.keys_served("mixed"));

    let keys = |option| dirs.exits(1, &format!("etcd get d -o keys {option}"));
    assert!(!keys("").lines().any(|key| key == "/app/k129"));
    assert!(keys("--keep-later").lines().any(|key| key == "/app/k129"));

    let plan = repair_with_losses(&dirs, "d");
    assert_eq!(plan["revision"], first - 1);
    assert_eq!(plan["is_mixture"], false);
    assert_eq!(plan["later_writes"]["lost"], last - first + 1);
    let fragments = plan["later_writes"]["fragments"].as_array().unwrap();
    assert_eq!(fragments.len() as i64, last - end);
    assert_eq!(plan["losses"], serde_json::json!([]));
    assert_exact(&keys_up_to(&truth, first - 1), &dirs.keys_served("d"));
}

// Proves K78.
#[test]
fn a_repair_stops_before_a_gap_in_the_wal_that_no_page_fills() {
    let dirs = DataDirs::new();
    let etcd = dirs.start("d");
    fill(&Gateway::new(&etcd), 0..60);
    save(&etcd, "earlier.db");
    dirs.sh("cp d/member/snap/db earlier");
    fill(&Gateway::new(&etcd), 60..100);
    let truth = read_keys(&Gateway::new(&etcd));
    etcd.stop();
    let d = MemberFiles(dirs.case.join("d"));
    d.roll_back(&dirs.case.join("earlier"));
    d.corrupt_record("value090-");

    let plan = repair_with_losses(&dirs, "d");
    let before_gap = revision_of_key(89);
    assert_eq!(plan["revision"], before_gap);
    assert_eq!(plan["later_writes"]["fragments"][0]["key"], "/app/k091");
    assert_exact(&keys_up_to(&truth, before_gap), &dirs.keys_served("d"));
}

// Proves K78.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_backup_supplies_old_keys_although_the_end_of_the_wal_is_lost() {
    let dirs = DataDirs::new();
    create_restored(&dirs, 100);
    let etcd = dirs.start("d");
    fill(&Gateway::new(&etcd), 100..110);
    save(&etcd, "backup.db");
    fill(&Gateway::new(&etcd), 110..130);
    let truth = read_keys(&Gateway::new(&etcd));
    etcd.stop();
    let d = MemberFiles(dirs.case.join("d"));
    d.zero_pages_with("value050-");
    lose_wal_from(&d, "value128-");

    assert_eq!(repair_with_losses(&dirs, "d --output without")["is_mixture"], true);
    let plan = repair_with_losses(&dirs, "d --from backup.db");
    assert_eq!(plan["input"], "backup.db");
    assert_eq!(plan["is_mixture"], false);
    assert_exact(&truth, &dirs.keys_served("d"));
}

// Proves K78.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_backup_that_the_wal_does_not_reach_gets_the_newer_values_on_top() {
    let dirs = DataDirs::new();
    let etcd = dirs.start_with("d", &["--snapshot-count=20"]);
    let gateway = Gateway::new(&etcd);
    fill(&gateway, 0..40);
    save(&etcd, "nightly.db");
    fill(&gateway, 40..50);
    // The WAL continues in a new segment after 64 MB.
    for _ in 0..65 {
        put(&gateway, "/pad", "p".repeat(1_000_000));
    }
    etcd.ask(&["del", "/pad"]);
    fill(&gateway, 50..80);
    etcd.ask(&["put", "/app/k001", "newer"]);
    etcd.ask(&["del", "/app/k002"]);
    let mut expected = read_keys(&gateway);
    etcd.stop();
    let d = MemberFiles(dirs.case.join("d"));
    fs::remove_file(&d.segments()[0]).unwrap();
    fs::remove_file(d.db()).unwrap();

    let plan = repair_with_losses(&dirs, "d --from nightly.db");
    assert_eq!(plan["is_mixture"], true);
    assert_contains(&plan["doubts"].to_string(), "does not reach back");
    // Only the purged segment had these writes.
    expected.retain(|key, _| !key.starts_with(b"/app/k04"));
    let wrong = wrong_values(&expected, &dirs.keys_served("d"));
    assert_eq!(wrong, [""; 0]);
}

// Proves K238.
#[test]
fn a_last_leaf_in_place_of_the_top_page_loses_no_key() {
    let dirs = DataDirs::new();
    let etcd = dirs.start("d");
    fill(&Gateway::new(&etcd), 0..200);
    let truth = read_keys(&Gateway::new(&etcd));
    etcd.stop();
    let d = MemberFiles(dirs.case.join("d"));
    let pages = d.key_bucket_pages();
    d.copy_page(pages.last_child, pages.top);
    lose_wal_from(&d, "value198-");

    repair_with_losses(&dirs, "d");
    assert_exact(&truth, &dirs.keys_served("d"));
}

// Proves K238.
#[test]
fn a_compacted_leaf_in_place_of_the_top_page_is_found_if_all_writes_are_conditional() {
    let dirs = DataDirs::new();
    create_restored(&dirs, 100);
    let etcd = dirs.start("d");
    etcd.ask(&["compact", "--physical", "101"]);
    let gateway = Gateway::new(&etcd);
    for number in 50..70 {
        let key = text(format!("/app/k{number:03}"));
        let value = text(format!("updated-{number}"));
        let update = serde_json::json!({
            "compare": [{"key": key, "target": "MOD", "mod_revision": revision_of_key(number)}],
            "success": [{"request_put": {"key": key, "value": value}}],
        });
        assert_eq!(call(&gateway, "kv/txn", update)["succeeded"], true);
    }
    let truth = read_keys(&gateway);
    etcd.stop();
    let d = MemberFiles(dirs.case.join("d"));
    let pages = d.key_bucket_pages();
    d.copy_page(pages.first_child, pages.top);

    assert_contains(&dirs.exits(1, "check d"), "stale page");
    repair_with_losses(&dirs, "d");
    assert_exact(&truth, &dirs.keys_served("d"));
}

// Proves K238.
#[test]
#[ignore = "slow: scripts/test --all"]
fn the_keys_below_a_lost_top_page_are_not_called_doubtful() {
    let dirs = DataDirs::new();
    create_restored(&dirs, 300);
    let etcd = dirs.start("d");
    etcd.ask(&["compact", "--physical", "300"]);
    fill(&Gateway::new(&etcd), 300..315);
    let truth = read_keys(&Gateway::new(&etcd));
    etcd.stop();
    let d = MemberFiles(dirs.case.join("d"));
    // etcd may have reused all earlier versions of the page, so one is added as a free page.
    let top = d.key_bucket_pages().top;
    let mut database = fs::read(d.db()).unwrap();
    let pgid = (database.len() / PAGE) as u64;
    database.extend(pgid.to_le_bytes());
    database.extend_from_within(top + PAGE_ID_LEN..top + PAGE);
    database[top..top + PAGE].fill(0);
    fs::write(d.db(), database).unwrap();

    let plan = repair_with_losses(&dirs, "d");
    assert_eq!(plan["doubtful_keys"], serde_json::json!([]));
    assert_contains(&plan["doubts"].to_string(), "its earlier version");
    assert_exact(&truth, &dirs.keys_served("d"));
}

// Proves K40.
#[test]
fn a_changed_value_is_found_if_the_wal_has_it_before_a_gap() {
    let dirs = DataDirs::new();
    let etcd = dirs.start("d");
    fill(&Gateway::new(&etcd), 0..100);
    let truth = read_keys(&Gateway::new(&etcd));
    etcd.stop();
    let d = MemberFiles(dirs.case.join("d"));
    d.corrupt_record("value080-");
    let database = fs::read(d.db()).unwrap();
    let copies = (0..database.len()).filter(|&at| database[at..].starts_with(b"value040-"));
    copies.for_each(|at| flip(&d.db(), at + 20));

    // The gap could hide another write to the key, so its value from the WAL is not proved.
    assert_contains(&dirs.exits(1, "repair d"), "doubtful: /app/k040");
    assert_exact(&truth, &dirs.keys_served("d"));
}

/// Creates `d` with 100 keys, and with a stale leaf near key 65. Returns the true keys.
fn create_with_stale_leaf(dirs: &DataDirs, before_stop: fn(&Gateway)) -> (MemberFiles, Keys) {
    let etcd = dirs.start("d");
    let gateway = Gateway::new(&etcd);
    // Each commit reuses free pages, which would otherwise have copies of the lost records.
    for first in (0..100).step_by(5) {
        fill(&gateway, first..first + 5);
        save(&etcd, "commit.db");
    }
    before_stop(&gateway);
    let truth = read_keys(&gateway);
    etcd.stop();
    let d = MemberFiles(dirs.case.join("d"));
    d.shorten_leaves_with("value065-");
    (d, truth)
}

// Proves K40.
#[test]
fn the_writes_of_a_stale_leaf_are_recovered_from_before_a_gap_in_the_wal() {
    let dirs = DataDirs::new();
    let (d, truth) = create_with_stale_leaf(&dirs, |_| {});
    d.corrupt_record("value090-");

    assert_contains(&dirs.exits(1, "check d"), "lacks writes of revision");
    repair_with_losses(&dirs, "d");
    assert_exact(&truth, &dirs.keys_served("d"));
}

// Proves K78.
#[test]
fn a_repair_stops_at_a_stale_leaf_after_the_end_of_the_wal() {
    let dirs = DataDirs::new();
    let (d, truth) = create_with_stale_leaf(&dirs, |_| {});
    lose_wal_from(&d, "value020-");

    let plan = repair_with_losses(&dirs, "d");
    let revision = plan["revision"].as_i64().unwrap();
    // The first record of the stale leaf survives, and a leaf holds at most 11 of these records.
    assert!(revision >= revision_of_key(55), "{plan}");
    assert_exact(&keys_up_to(&truth, revision), &dirs.keys_served("d"));
}

// Proves K40.
#[test]
fn an_alarm_does_not_hide_a_stale_leaf() {
    let dirs = DataDirs::new();
    let (_, truth) = create_with_stale_leaf(&dirs, |gateway| {
        set_alarm(gateway, "ACTIVATE", "NOSPACE");
        set_alarm(gateway, "DEACTIVATE", "NOSPACE");
    });

    assert_contains(&dirs.exits(1, "check d"), "lacks writes of revision");
    dirs.exits(0, "repair d");
    assert_exact(&truth, &dirs.keys_served("d"));
}

// Proves K41.
#[test]
fn a_record_that_was_deleted_before_a_restore_is_no_loss() {
    let dirs = DataDirs::new();
    let etcd = dirs.start("first");
    fill(&Gateway::new(&etcd), 0..20);
    save(&etcd, "edited.db");
    etcd.stop();
    dirs.exits(
        0,
        &format!("rm --no-strict edited.db key/0x{:016x}5f{:016x}", revision_of_key(10), 0),
    );
    dirs.restore("edited.db", "d");
    let etcd = dirs.start("d");
    fill(&Gateway::new(&etcd), 20..50);
    let truth = read_keys(&Gateway::new(&etcd));
    assert_eq!(truth.len(), 49);
    etcd.stop();

    dirs.exits(0, "check d");
    MemberFiles(dirs.case.join("d")).corrupt_record("value040-");
    dirs.exits(0, "repair d");
    assert_exact(&truth, &dirs.keys_served("d"));
}

#[test]
fn a_backup_of_another_cluster_causes_no_reported_loss() {
    let dirs = DataDirs::new();
    let other = DataDirs::new();
    let etcd = other.start("d");
    for number in 0..30 {
        put(&Gateway::new(&etcd), &format!("/other/{number}"), "v");
    }
    save(&etcd, "other.db");
    etcd.stop();
    fs::copy(other.case.join("other.db"), dirs.case.join("other.db")).unwrap();
    let etcd = dirs.start("d");
    fill(&Gateway::new(&etcd), 0..20);
    etcd.stop();
    lose_wal_from(&MemberFiles(dirs.case.join("d")), "value015-");

    let plan = repair_with_losses(&dirs, "d --from other.db");
    assert_eq!(plan["losses"], serde_json::json!([]));
    assert_eq!(plan["keys"], 20);
}
