//! Records appended offline, served by a real etcd.

use std::collections::BTreeMap;

use boltfs::etcd::check::check;
use boltfs::etcd::mvcc::append::{AppendError, AppendOptions, KeyChange, MvccAdditions, append};
use boltfs::etcd::mvcc::index::Index;

use crate::common::{Etcd, Rng, TempDir};
use crate::etcd::support::keys::{
    KeyState, Keys, commit_to, indexed_keys, open, open_writable, random_key, save_snapshot,
    send_random_changes, served_keys_at, served_state, start_restored,
};

/// The new value of each edited key. `None` deletes the key.
pub type Edits = BTreeMap<Vec<u8>, Option<Vec<u8>>>;

fn to_changes(edits: &Edits) -> BTreeMap<Vec<u8>, KeyChange<'_>> {
    edits
        .iter()
        .map(|(key, value)| {
            let change = match value {
                Some(value) => KeyChange::Put(value),
                None => KeyChange::Delete,
            };
            (key.clone(), change)
        })
        .collect()
}

/// Returns the keys and the revision that clients must see after `edits`.
pub fn expected_state(keys: &Keys, revision: i64, edits: &Edits) -> (Keys, i64) {
    let mut keys = keys.clone();
    let mut last_revision = revision;
    for (key, value) in edits {
        match (keys.get_mut(key), value) {
            (Some(state), Some(value)) if state.value == *value => {}
            (Some(state), Some(value)) => {
                last_revision += 1;
                state.value = value.clone();
                state.version += 1;
                state.mod_revision = last_revision;
            }
            (None, Some(value)) => {
                last_revision += 1;
                let state = KeyState {
                    value: value.clone(),
                    create_revision: last_revision,
                    mod_revision: last_revision,
                    version: 1,
                    lease: 0,
                };
                keys.insert(key.clone(), state);
            }
            (Some(_), None) => {
                last_revision += 1;
                keys.remove(key);
            }
            (None, None) => {}
        }
    }
    (keys, last_revision)
}

pub fn random_edits(rng: &mut Rng, keys: &Keys) -> Edits {
    let mut edits = Edits::new();
    for key in keys.keys() {
        match rng.below(4) {
            0 => {
                edits.insert(key.clone(), None);
            }
            1 => {
                let value = format!("edited {}", rng.below(9));
                edits.insert(key.clone(), Some(value.into()));
            }
            _ => {}
        }
    }
    for _ in 0..5 {
        edits.insert(random_key(rng).into_bytes(), Some(b"new".to_vec()));
    }
    edits
}

// Proves K9.
#[test]
fn edits_are_served_with_their_revisions_versions_and_leases() {
    let dir = TempDir::new("etcd-edit");
    let mut rng = Rng::new(11);
    let etcd = Etcd::start_new(&dir.join("data"), "one");
    send_random_changes(&etcd, &mut rng, 60);
    let (before, revision) = served_state(&etcd);
    let file = dir.join("snapshot.db");
    let snapshot = save_snapshot(&etcd, &file);
    drop(etcd);
    let edits = random_edits(&mut rng, &before);
    let index = Index::latest(&snapshot).unwrap();
    let appended = append(
        &snapshot,
        &index,
        &to_changes(&edits),
        AppendOptions::default(),
        &MvccAdditions::default(),
    )
    .unwrap();
    commit_to(&open_writable(&file), &snapshot, appended.edits());

    let (keys, last) = expected_state(&before, revision, &edits);
    assert_eq!(appended.revisions(), Some((revision + 1, last)));
    let snapshot = open(&file);
    assert_eq!(indexed_keys(&snapshot, &Index::latest(&snapshot).unwrap()), keys);
    assert_eq!(indexed_keys(&snapshot, &Index::at(&snapshot, revision).unwrap()), before);
    check(&snapshot, &mut |finding| panic!("{finding:?}"));

    let etcd = start_restored(&dir, "restored", &file);
    assert_eq!(served_state(&etcd), (keys.clone(), last));
    assert_eq!(served_keys_at(&etcd, revision), before);
    // etcd still works: after a put, a compaction and a defragmentation the keys are the same.
    etcd.ask(&["put", "/after", "1"]);
    etcd.ask(&["compact", &last.to_string()]);
    etcd.ask(&["defrag"]);
    let (mut after, revision) = served_state(&etcd);
    assert_eq!(after.remove(&b"/after"[..]).unwrap().create_revision, last + 1);
    assert_eq!((after, revision), (keys, last + 1));
}

#[test]
fn a_second_commit_keeps_the_revisions_of_the_first() {
    let dir = TempDir::new("etcd-second");
    let etcd = Etcd::start_new(&dir.join("data"), "one");
    for key in ["a", "b", "c"] {
        etcd.ask(&["put", key, "1"]);
    }
    let (before, revision) = served_state(&etcd);
    let snapshot = save_snapshot(&etcd, &dir.join("snapshot.db"));
    let index = Index::latest(&snapshot).unwrap();
    let edits = |list: &[(&str, Option<&str>)]| -> Edits {
        list.iter()
            .map(|(key, value)| (key.as_bytes().to_vec(), value.map(|v| v.as_bytes().to_vec())))
            .collect()
    };
    let run = |edits: &Edits, earlier: &MvccAdditions| {
        append(&snapshot, &index, &to_changes(edits), AppendOptions::default(), earlier).unwrap()
    };
    let first = run(&edits(&[("a", Some("2")), ("b", None)]), &MvccAdditions::default());
    assert_eq!(first.revisions(), Some((revision + 1, revision + 2)));
    // Repeating the edits appends nothing.
    let edited = edits(&[("a", Some("2")), ("b", None)]);
    assert_eq!(run(&edited, &first), first);
    // One edit is kept, one is reverted, and one is new.
    let second = run(&edits(&[("a", Some("2")), ("c", Some("3"))]), &first);
    assert_eq!(second.records[..2], first.records[..]);
    assert_eq!(second.revisions(), Some((revision + 1, revision + 4)));

    let file = dir.join("second.db");
    std::fs::copy(dir.join("snapshot.db"), &file).unwrap();
    commit_to(&open_writable(&file), &open(&file), second.edits());
    let etcd = start_restored(&dir, "restored", &file);
    let (keys, last) = served_state(&etcd);
    assert_eq!(last, revision + 4);
    let seen = |key: &str| &keys[key.as_bytes()];
    assert_eq!((seen("a").version, seen("a").mod_revision), (2, revision + 1));
    // The first commit deleted b, so it is created again.
    assert_eq!((seen("b").version, seen("b").create_revision), (1, revision + 3));
    assert_eq!(seen("b").value, before[&b"b"[..]].value);
    assert_eq!((seen("c").version, seen("c").mod_revision), (2, revision + 4));
}

#[test]
fn a_revision_bump_marks_older_revisions_as_compacted() {
    let dir = TempDir::new("etcd-bump");
    let etcd = Etcd::start_new(&dir.join("data"), "one");
    etcd.ask(&["put", "a", "1"]);
    etcd.ask(&["put", "a", "2"]);
    let (before, revision) = served_state(&etcd);
    let snapshot = save_snapshot(&etcd, &dir.join("snapshot.db"));
    let index = Index::latest(&snapshot).unwrap();
    let by = 1_000_000_000;
    let options = AppendOptions { bump: Some(by) };
    let edits = Edits::from([(b"b".to_vec(), Some(b"new".to_vec()))]);
    for (name, edits, last) in
        [("with-edits", edits, revision + by + 1), ("alone", Edits::new(), revision + by)]
    {
        let none = MvccAdditions::default();
        let appended = append(&snapshot, &index, &to_changes(&edits), options, &none).unwrap();
        assert_eq!(appended.revisions(), Some((revision + by, last)));
        let file = dir.join(&format!("{name}.db"));
        std::fs::copy(dir.join("snapshot.db"), &file).unwrap();
        commit_to(&open_writable(&file), &open(&file), appended.edits());
        let mut keys = before.clone();
        let (added, _) = expected_state(&Keys::new(), last - 1, &edits);
        keys.extend(added);
        let ours = open(&file);
        assert_eq!(indexed_keys(&ours, &Index::latest(&ours).unwrap()), keys);
        check(&ours, &mut |finding| panic!("{finding:?}"));
        let etcd = start_restored(&dir, name, &file);
        let (mut found, now) = served_state(&etcd);
        found.remove(&b""[..]);
        assert_eq!((found, now), (keys, last), "{name}");
        let old = etcd.ctl(&["get", "a", &format!("--rev={revision}")]);
        assert!(old.to_string().contains("compacted"), "{old}");
    }
    for by in [0, -1] {
        let options = AppendOptions { bump: Some(by) };
        let error = append(&snapshot, &index, &BTreeMap::new(), options, &MvccAdditions::default());
        assert!(matches!(error, Err(AppendError::Bump(_))));
    }
}

#[test]
fn an_empty_key_and_a_revision_overflow_are_refused() {
    let dir = TempDir::new("etcd-refused");
    let etcd = Etcd::start_new(&dir.join("data"), "one");
    let snapshot = save_snapshot(&etcd, &dir.join("snapshot.db"));
    let index = Index::latest(&snapshot).unwrap();
    let run = |key: &[u8], bump| {
        let changes = BTreeMap::from([(key.to_vec(), KeyChange::Put(b"value"))]);
        append(&snapshot, &index, &changes, AppendOptions { bump }, &MvccAdditions::default())
    };
    assert!(matches!(run(b"", None), Err(AppendError::EmptyKey)));
    assert!(matches!(run(b"a", Some(i64::MAX)), Err(AppendError::Exhausted)));
}
