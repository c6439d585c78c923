//! Damage that leaves records of etcd's database readable: a wrong page header, or a bad sector
//! that begins inside a value.

use serde_json::Value;

use super::damage::MemberFiles;
use super::load::small_etcd;
use super::{
    assert_exact, boltfs, exits_unchanged, fill, printed_after, put, read_keys, save, wrong_values,
};
use crate::etcd::support::assert_contains;
use crate::etcd::support::data_dirs::DataDirs;
use crate::etcd::support::data_dirs::WalSpan::Recent;
use crate::etcd::support::gateway::Gateway;

// Offsets in a page header.
const COUNT: usize = 10;
const OVERFLOW: usize = 12;

const SECRET: &str = "/registry/secrets/default/s";

fn first_hint(report: &str) -> &str {
    report.lines().find(|line| line.starts_with("hint: ")).expect(report)
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_wrong_page_header_is_repaired_with_all_keys() {
    let changes: [fn(&mut [u8]); 4] = [
        |page| page[COUNT] -= 1,
        |page| page[COUNT] = 1,
        |page| page[COUNT] = 0,
        |page| page[OVERFLOW] |= 1,
    ];
    for (change, flags) in changes.into_iter().zip(["", "--force-new-cluster"].into_iter().cycle())
    {
        let (dirs, source, d) = small_etcd(Recent);
        // The WAL lacks this key. A defragmented file has no other copy of its page.
        dirs.sh("boltfs compact d/member/snap/db --in-place");
        d.change_pages_with("value102-", change);
        assert_contains(&dirs.exits(1, "check d"), "is damaged");
        dirs.exits(0, &format!("repair d {flags}"));
        dirs.exits(0, "check d");
        assert_exact(&source.keys, &dirs.keys_served("d"));
    }
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_received_database_with_a_wrong_page_header_is_no_source() {
    let (dirs, source, d) = small_etcd(Recent);
    dirs.sh("cp d/member/snap/db intact");
    d.change_pages_with("value102-", |page| page[COUNT] -= 1);
    dirs.sh(
        "mv d/member/snap/db d/member/snap/0000000000000001.snap.db; mv intact d/member/snap/db",
    );
    d.zero_meta_pages();
    dirs.exits(0, "repair d");
    assert_exact(&source.keys, &dirs.keys_served("d"));
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_backup_mends_an_object_with_a_bad_sector() {
    let dirs = DataDirs::new();
    dirs.sh(r#"{ printf 'apiVersion: v1\nkind: Secret\nmetadata: {name: s, namespace: default}\ndata:\n'
               printf '  entry%s: dmFsdWV2YWx1ZQ==\n' $(seq 10 90); } | boltfs etcd encode - >value"#);
    let etcd = dirs.start("first");
    put(&Gateway::new(&etcd), SECRET, std::fs::read(dirs.case.join("value")).unwrap());
    save(&etcd, "first.snapshot");
    etcd.kill();
    // The WAL of the restored cluster lacks the put.
    dirs.restore("first.snapshot", "d");
    let etcd = dirs.start("d");
    fill(&Gateway::new(&etcd), 0..5);
    save(&etcd, "backup");
    fill(&Gateway::new(&etcd), 5..10);
    let truth = read_keys(&Gateway::new(&etcd));
    etcd.stop();
    MemberFiles(dirs.case.join("d")).change_pages_with("entry20", |page| {
        let at = page.windows(7).position(|bytes| bytes == b"entry20").unwrap();
        page[at..at + 512].fill(0);
    });

    let report = dirs.exits(1, "check d");
    let repair = printed_after(first_hint(&report), "from it").replace("SNAPSHOT", "backup");
    exits_unchanged(&dirs.case, "d", 0, "repair d --from backup --dry-run");
    dirs.sh(&repair);
    dirs.exits(0, "check d");
    assert_exact(&truth, &dirs.keys_served("d"));
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn the_bad_object_of_a_client_leads_to_its_removal() {
    let dirs = DataDirs::stopped_after(&[], |etcd| fill(&Gateway::new(etcd), 0..3));
    dirs.sh("boltfs rm d /app/k001");
    let etcd = dirs.start("d");
    fill(&Gateway::new(&etcd), 3..5);
    save(&etcd, "backup");
    put(&Gateway::new(&etcd), SECRET, b"k8s\0\xff\xff");
    etcd.stop();
    // An old `member` makes an unused input a refusal.
    for status in [1, 0] {
        let report = exits_unchanged(&dirs.case, "d", status, "repair d --from backup");
        assert_contains(first_hint(&report), "remove the objects");
        assert!(!report.contains("not damaged"), "{report}");
        dirs.sh("rm -rf d/member.old-*");
    }
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn the_value_in_which_a_bad_sector_begins_is_doubtful_and_no_other() {
    let changes: [fn(&mut [u8]); 4] = [
        |page| page[1024..1536].fill(0),
        |page| page[1024..1536].fill(0xff),
        |page| page[1536..2048].fill(0x5a),
        // One bit in the separator of a record's key.
        |page| *page[1024..].iter_mut().find(|byte| **byte == b'_').unwrap() ^= 1,
    ];
    let mut garbled_count = 0;
    for change in changes {
        let (dirs, source, d) = small_etcd(Recent);
        // The WAL lacks this key. A defragmented file has no other copy of its page.
        dirs.sh("boltfs compact d/member/snap/db --in-place");
        d.change_pages_with("value102-", change);
        let report = dirs.exits(1, "repair d");
        let doubtful = report.lines().find(|line| line.contains("doubtful: ")).unwrap_or_default();
        for (key, served) in &dirs.keys_served("d") {
            let is_garbled = served.value != source.keys[key].value;
            let name = String::from_utf8_lossy(key.as_ref());
            assert_eq!(doubtful.contains(&*name), is_garbled, "{name}: {report}");
            garbled_count += usize::from(is_garbled);
        }
    }
    assert!(garbled_count >= 2, "{garbled_count}");
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_bad_sector_costs_only_the_records_that_touch_it() {
    const SECTOR: usize = 512;
    let dirs = DataDirs::new();
    let etcd = dirs.start("first");
    // The records are so small that the element headers of a leaf take more than one sector.
    for number in 0..120 {
        put(&Gateway::new(&etcd), &format!("/k{number:03}"), "v");
    }
    save(&etcd, "first.snapshot");
    etcd.kill();
    // The WAL of the restored cluster lacks the puts, and a packed file has no second copy of them.
    dirs.restore("first.snapshot", "intact");
    let etcd = dirs.start("intact");
    fill(&Gateway::new(&etcd), 0..2);
    let truth = read_keys(&Gateway::new(&etcd));
    etcd.stop();
    dirs.sh("boltfs compact intact/member/snap/db --in-place");

    let bytes = std::fs::read(dirs.case.join("intact/member/snap/db")).unwrap();
    let leaf = bytes.chunks(4096).find(|page| page.windows(5).any(|key| key == b"/k002")).unwrap();
    let field = |at: usize| u32::from_le_bytes(leaf[at..at + 4].try_into().unwrap()) as usize;
    let count = usize::from(leaf[COUNT]);
    // The leaf has the first keys, in order. Each has a header, and its data.
    let parts = |number: usize| {
        let header = 16 + 16 * number;
        let data = header + field(header + 4);
        [header..header + 16, data..data + field(header + 8) + field(header + 12)]
    };
    for (start, len, byte) in [(2048, SECTOR, 0), (3072, SECTOR, 0xff), (SECTOR, 64, 0)] {
        dirs.copy("intact", "d");
        MemberFiles(dirs.case.join("d"))
            .change_pages_with("/k002", |page| page[start..start + len].fill(byte));
        let is_hit = |&number: &usize| {
            parts(number).iter().any(|part| part.start < start + len && start < part.end)
        };
        let hit: Vec<_> = (0..count).filter(is_hit).collect();
        assert!(hit.last().is_some_and(|last| last + 1 < count), "no record follows {hit:?}");

        assert_contains(&dirs.exits(1, "repair d"), "missing");
        let (mut expected, mut served) = (truth.clone(), dirs.keys_served("d"));
        for key in hit.iter().map(|number| format!("/k{number:03}").into_bytes()) {
            expected.remove(&key);
            served.remove(&key);
        }
        assert!(served.keys().eq(expected.keys()), "{start}: {} keys", served.len());
        assert_eq!(wrong_values(&expected, &served), [""; 0]);
    }
}

// Proves K703.
#[test]
#[ignore = "slow: scripts/test --all"]
fn json_calls_no_directory_sound_from_which_etcd_does_not_start() {
    let (dirs, _, _) = small_etcd(Recent);
    let is_sound = || {
        let output = boltfs(&dirs.case, "check d --json");
        serde_json::from_slice::<Value>(&output.stdout).unwrap()["data_directory"]["is_sound"]
            .take()
    };
    assert_eq!(is_sound(), true);
    dirs.sh(
        "cp d/member/snap/db db; boltfs put db alarm/garbage --force <<<x; cp db d/member/snap",
    );
    assert_eq!(dirs.keys_if_started("d"), None);
    assert_eq!(is_sound(), false);
}
