//! The same edits are made in a mount and by a client of the running etcd, with identical results.

use std::fs;
use std::path::{Path, PathBuf};

use boltfs::fs::program::names::{self, KeyKind};
use serde_json::Value;

use crate::common::tier::sampled;
use crate::common::{Etcd, Mount, Rng, TempDir};
use crate::etcd::mvcc::append::{Edits, expected_state, random_edits};
use crate::etcd::support::keys::{
    Keys, save_snapshot, send_random_changes, served_keys_at, served_state, start_restored,
};

/// Returns the path of `key` in the mount, if the database has `keys`.
fn path_of(mount: &Mount, keys: &Keys, key: &[u8]) -> PathBuf {
    let below = [key, b"/"].concat();
    let is_directory = keys.keys().any(|other| other.starts_with(&below));
    let path = names::path(key, KeyKind::prefix_if(is_directory));
    mount.join_bytes(&path)
}

/// Writes or removes a file. Returns false if the key needs a directory where a file is.
fn try_edit_file(path: &Path, value: Option<&[u8]>) -> bool {
    let Some(value) = value else {
        fs::remove_file(path).expect("a key can be removed");
        return true;
    };
    let above = path.parent().expect("a path below the mount point");
    fs::create_dir_all(above).is_ok() && fs::write(path, value).is_ok()
}

/// Makes the same edits as a client, each in a transaction of its own.
fn edit_as_client(etcd: &Etcd, before: &Keys, edits: &Edits) {
    let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).expect("UTF-8 text");
    for (key, value) in edits {
        let key_state = before.get(key);
        let key = text(key);
        match value {
            Some(value) if key_state.is_some_and(|key_state| key_state.value == *value) => {}
            Some(value) if key_state.is_some() => {
                etcd.ask(&["put", "--ignore-lease", &key, &text(value)]);
            }
            Some(value) => {
                etcd.ask(&["put", &key, &text(value)]);
            }
            None => {
                etcd.ask(&["del", &key]);
            }
        }
    }
}

/// Returns etcd's hash of all records, and the compact revision.
#[track_caller]
fn hash_kv(etcd: &Etcd) -> (Value, Value) {
    let answer = etcd.ask(&["endpoint", "hashkv", "-w", "json"]);
    let mut answer: Value = serde_json::from_str(&answer).expect("valid JSON");
    let mut hash = answer[0]["HashKV"].take();
    assert!(hash["hash"].is_u64(), "{hash}");
    (hash["hash"].take(), hash["compact_revision"].take())
}

// Proves K9.
#[test]
fn edits_in_a_mount_are_indistinguishable_from_client_writes() {
    for seed in sampled([17, 18, 19]) {
        let dir = TempDir::new("etcd-as-client");
        let mut rng = Rng::new(seed);
        let etcd = Etcd::start_new(&dir.join("data"), "one");
        send_random_changes(&etcd, &mut rng, 50);
        let (before, revision) = served_state(&etcd);
        let file = dir.join("snapshot.db");
        save_snapshot(&etcd, &file);

        let mount = Mount::new(&file, &["--etcd"]);
        let attempted = random_edits(&mut rng, &before);
        let count = attempted.len();
        let applied: Edits = attempted
            .into_iter()
            .filter(|(key, value)| try_edit_file(&path_of(&mount, &before, key), value.as_deref()))
            .collect();
        // Only the five new keys of `random_edits` can collide with a file, and not all do.
        assert!(applied.len() + 5 > count, "{} of {count}", applied.len());
        let report = mount.umount();
        let (keys, last) = expected_state(&before, revision, &applied);
        let revisions = format!("revisions {} to {last}", revision + 1);
        assert!(report.contains(&revisions), "{report}");
        edit_as_client(&etcd, &before, &applied);

        let restored = start_restored(&dir, "restored", &file);
        let both = [&etcd, &restored];
        for etcd in both {
            assert_eq!(served_state(etcd), (keys.clone(), last));
            assert_eq!(served_keys_at(etcd, revision), before);
            etcd.ask(&["put", "/end", "1"]);
        }
        let events = etcd.watch_lines(revision - 5, "/end");
        assert!(events.len() > 3 * applied.len(), "{events:?}");
        assert_eq!(events, restored.watch_lines(revision - 5, "/end"));
        assert_eq!(hash_kv(&etcd), hash_kv(&restored));
        // Both stay equal after a compaction between the edits, and a defragmentation.
        let [one, other] = both.map(|etcd| {
            etcd.ask(&["compact", "--physical", &(revision + 2).to_string()]);
            etcd.ask(&["defrag"]);
            etcd.ask(&["put", "/after", "1"]);
            (hash_kv(etcd), served_state(etcd))
        });
        assert_eq!(one, other);
        let ((_, compact_revision), _) = one;
        assert_eq!(compact_revision, revision + 2);
    }
}
