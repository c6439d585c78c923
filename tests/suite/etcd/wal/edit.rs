//! The data directory of a killed etcd is edited, and etcd restarts without losing a write.

use std::fs;
use std::path::{Path, PathBuf};

use super::kills;
use crate::common::environment::new_command;
use crate::common::etcd::DEFAULT_ELECTION;
use crate::common::mount::boltfs;
use crate::common::process::run;
use crate::common::rng::seeded;
use crate::common::{Etcd, Mount, Rng, TempDir};
use crate::etcd::support::add_second_member;
use crate::etcd::support::data_dirs::{RARE_COMMITS, copy_directory};
use crate::etcd::support::gateway::Gateway;
use crate::etcd::support::keys::{Keys, served_keys, served_revision, served_state};
use crate::etcd::support::traffic::Random;

/// Kills an etcd whose database lacks the last writes. Returns its data directory, its peer URL and
/// its keys.
fn killed_etcd(dir: &TempDir, rng: &mut Rng) -> (PathBuf, String, Keys) {
    let etcd = Etcd::start_new_with(&dir.join("data"), "one", RARE_COMMITS);
    let mut requests = Random::new(Gateway::new(&etcd), rng);
    requests.send(200).expect("etcd answers");
    etcd.ask(&["put", "/registry/a/wrong", "1"]);
    etcd.ask(&["put", "/registry/a/right", "2"]);
    let keys = served_keys(&etcd);
    let data = etcd.data.clone();
    let peer = etcd.peer().to_owned();
    etcd.kill();
    (data, peer, keys)
}

fn backups(data: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(data).unwrap().map(|entry| entry.unwrap().path());
    entries.filter(|path| !path.ends_with("member")).collect()
}

// Proves K19.
#[test]
#[ignore = "slow: scripts/test --all"]
fn etcd_serves_the_edits_of_a_mounted_data_directory() {
    seeded(0x1849_a4c8_ae57, 1, |_, rng| {
        let dir = TempDir::new("etcd-wal-edited");
        let (data, peer, mut keys) = killed_etcd(&dir, rng);
        let mount = Mount::new(&data, &[]);
        assert_eq!(mount.sh("cat .etcd/registry/a/wrong"), "1");
        mount.sh("rm .etcd/registry/a/wrong; printf 3 > .etcd/registry/a/right");
        boltfs().arg("commit").arg(mount.path()).run().expect_success();
        mount.sh("printf 4 > .etcd/registry/a/right");
        let report = mount.umount();
        assert!(report.contains("member.old-"), "{report}");
        let kept = backups(&data);
        assert_eq!(kept.len(), 1, "{kept:?}");

        let etcd = Etcd::start_existing(&data, "one", &peer);
        keys.remove(&b"/registry/a/wrong"[..]);
        let (found, revision) = served_state(&etcd);
        assert!(found.keys().eq(keys.keys()));
        assert_eq!(found[&b"/registry/a/right"[..]].value, b"4");
        etcd.ask(&["put", "/registry/a/new", "5"]);
        drop(etcd);
        let etcd = Etcd::start_existing_with(&data, "one", &peer, &DEFAULT_ELECTION);
        assert_eq!(served_revision(&etcd), revision + 1);

        // A member that joins gets all keys.
        let joined = add_second_member(&etcd, &dir);
        let all = ["get", "", "--from-key", "--consistency=s"];
        assert_eq!(joined.ask(&all), etcd.ask(&all));
    });
}

// Proves K18.
#[test]
#[ignore = "slow: scripts/test --all"]
fn commands_without_a_mount_accept_a_data_directory() {
    let dir = TempDir::new("etcd-wal-commands");
    let mut rng = Rng::new(3);
    let (data, peer, keys) = killed_etcd(&dir, &mut rng);
    let before = dir.join("before");
    copy_directory(&data, &before);
    let get = |key: &str| boltfs().args(&["etcd", "get"]).arg(&data).arg(key).run();
    assert_eq!(get("/registry/a/right").expect_success().text().trim_end(), "2");
    let listed = boltfs().arg("ls").arg(&data).run().expect_success().text();
    assert!(listed.contains("members"), "{listed}");
    // Read-only commands change nothing.
    run(new_command("diff").arg("-r").args([&before, &data])).expect_success();

    boltfs().arg("rm").arg(&data).arg(".etcd/registry/a/wrong").run().expect_success();
    let etcd = Etcd::start_existing(&data, "one", &peer);
    assert_eq!(served_keys(&etcd).len(), keys.len() - 1);

    // The running etcd now holds the lock.
    let kept = backups(&data);
    let refused =
        boltfs().arg("rm").arg(&data).arg(".etcd/registry/a/right").run().expect_failure().stderr;
    assert!(refused.contains(&format!("etcd (pid {})", etcd.pid())), "{refused}");
    assert_eq!(backups(&data), kept);
}

// Proves K19.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_kill_leaves_the_old_directory_or_the_new_one() {
    seeded(0x343b_69b2_4ac0, 1, |_, rng| {
        let dir = TempDir::new("etcd-wal-kill");
        let (data, peer, keys) = killed_etcd(&dir, rng);
        let mut old_count = 0;
        let mut new_count = 0;
        let work = dir.join("work");
        let args = ["rm", work.to_str().unwrap(), ".etcd/registry/a/wrong"];
        kills::at_each_call(&data, &work, &args, |kill| {
            let found = boltfs()
                .args(&["etcd", "get", "-o", "keys"])
                .arg(&work)
                .run()
                .expect_success()
                .text()
                .lines()
                .count();
            assert!([keys.len(), keys.len() - 1].contains(&found), "{kill}: {found}");
            let count = if found < keys.len() { &mut new_count } else { &mut old_count };
            *count += 1;
            // etcd verifies the first directory of each kind.
            if *count == 1 {
                let etcd = Etcd::start_existing(&work, "one", &peer);
                assert_eq!(served_keys(&etcd).len(), found, "{kill}");
            }
        });
        assert!(old_count > 0, "no kill left the old directory");
        assert!(new_count > 0, "no kill left the new directory");
    });
}

// Proves K217, K34.
#[test]
fn a_missing_or_damaged_wal_is_not_ignored() {
    let dir = TempDir::new("etcd-wal-cut");
    let etcd = Etcd::start_new(&dir.join("data"), "one");
    etcd.ask(&["put", "/a", "1"]);
    let data = etcd.data.clone();
    let peer = etcd.peer().to_owned();
    etcd.stop();
    let database = data.join("member/snap/db");
    let before = fs::read(&database).unwrap();
    let etcd = Etcd::start_existing(&data, "one", &peer);
    etcd.ask(&["put", "/b", "the-last-write"]);
    etcd.kill();
    // Only the WAL has the last write.
    fs::write(&database, before).unwrap();
    let wal = data.join("member/wal");
    let remove =
        || boltfs().args(&["rm"]).arg(data.join("member/snap/db")).args(&[".etcd/a"]).run();

    fs::rename(&wal, dir.join("elsewhere")).unwrap();
    let refused = remove().expect_failure().stderr;
    assert!(refused.contains("--wal-dir"), "{refused}");
    fs::rename(dir.join("elsewhere"), &wal).unwrap();

    // Clients may have seen the revisions of the damaged end.
    let file = wal.join("0000000000000000-0000000000000000.wal");
    let mut bytes = fs::read(&file).unwrap();
    let last = bytes.windows(14).position(|text| text == b"the-last-write");
    bytes[last.unwrap()] ^= 0xff;
    fs::write(&file, bytes).unwrap();
    remove().expect_success();
    let (keys, revision) = served_state(&Etcd::start_existing(&data, "one", &peer));
    assert!(revision > 1_000_000_000, "{revision}");
    assert!(!keys.contains_key(&b"/a"[..]));
}
