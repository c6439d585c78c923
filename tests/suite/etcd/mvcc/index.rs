//! The index and the tree against `etcdctl get`, at the latest and at old revisions.

use std::collections::{BTreeSet, HashMap};

use boltfs::bolt::Snapshot;
use boltfs::etcd::is_etcd;
use boltfs::etcd::meta::Cluster;
use boltfs::etcd::mvcc::index::{Index, IndexError};
use boltfs::etcd::tree::directories::{self, Directory, TreeNode};
use boltfs::fs::program::names::{self, KeyKind};
use boltfs::value::name::NameStyle;

use crate::common::etcd::release;
use crate::common::{Etcd, Fixture, Rng, TempDir};
use crate::etcd::support::keys::{
    indexed_keys, open, save_snapshot, send_random_changes, served_keys_at, served_revision,
    served_state,
};

/// Returns every path of the tree with the position of its key, and checks that a lookup finds each
/// listed name.
fn walk(snapshot: &Snapshot, index: &Index) -> HashMap<Vec<u8>, usize> {
    let mut found = HashMap::new();
    let mut todo = vec![(Vec::new(), Directory::Root)];
    while let Some((path, directory)) = todo.pop() {
        let mut names = BTreeSet::new();
        for entry in directories::children(index, snapshot, directory, NameStyle::default()) {
            let shown = String::from_utf8_lossy(&entry.name).into_owned();
            assert!(names.insert(entry.name.clone()), "{shown} is listed twice");
            let by_name =
                directories::find(index, snapshot, directory, &entry.name, NameStyle::default());
            assert_eq!(by_name, Some(entry.kind), "{shown}");
            let path =
                if path.is_empty() { entry.name } else { [&path[..], b"/", &entry.name].concat() };
            match entry.kind {
                TreeNode::Directory(below) => todo.push((path, below)),
                TreeNode::File(position) => {
                    let earlier = found.insert(path.clone(), position);
                    assert!(earlier.is_none(), "two files at {path:?}");
                }
            }
        }
        let missing =
            directories::find(index, snapshot, directory, b"no such name", NameStyle::default());
        assert_eq!(missing, None);
    }
    found
}

fn assert_tree(snapshot: &Snapshot, index: &Index) {
    let files = walk(snapshot, index);
    assert_eq!(files.len(), index.len());
    for (path, position) in files {
        let kv = index.get(snapshot, position).expect("the key is there");
        let is_directory = !index.range(snapshot, &[kv.key, b"/"].concat()).is_empty();
        assert_eq!(path, names::path(kv.key, KeyKind::prefix_if(is_directory)));
        assert_eq!(names::key(&path).as_deref(), Ok(kv.key));
    }
}

// Proves K2.
#[test]
fn the_index_matches_etcd_at_every_revision() {
    let dir = TempDir::new("etcd-index");
    let mut rng = Rng::new(7);
    let etcd = Etcd::start_new(&dir.join("data"), "one");
    send_random_changes(&etcd, &mut rng, 60);
    let middle = served_revision(&etcd);
    etcd.ask(&["compact", &(middle - 20).to_string()]);
    send_random_changes(&etcd, &mut rng, 40);
    let snapshot = save_snapshot(&etcd, &dir.join("snapshot.db"));
    assert!(is_etcd(&snapshot));

    let (keys, latest) = served_state(&etcd);
    let index = Index::latest(&snapshot).unwrap();
    assert_eq!(index.revision(), latest);
    assert_eq!(index.damaged(), 0);
    assert_eq!(indexed_keys(&snapshot, &index), keys);
    assert_tree(&snapshot, &index);
    for revision in (middle - 20..=latest).step_by(7).chain([latest]) {
        let index = Index::at(&snapshot, revision).unwrap();
        let keys = served_keys_at(&etcd, revision);
        assert_eq!(indexed_keys(&snapshot, &index), keys, "at revision {revision}");
        assert_tree(&snapshot, &index);
    }
    let error = Index::at(&snapshot, middle - 21).unwrap_err();
    assert!(matches!(error, IndexError::Compacted { .. }), "{error}");
    let error = Index::at(&snapshot, latest + 1).unwrap_err();
    assert!(matches!(error, IndexError::Future { .. }), "{error}");
}

#[test]
fn cluster_metadata_is_read_from_the_other_buckets() {
    let dir = TempDir::new("etcd-meta");
    let etcd = Etcd::start_new(&dir.join("data"), "one");
    etcd.ask(&["put", "a", "1"]);
    etcd.ask(&["put", "a", "2"]);
    etcd.ask(&["compact", "3"]);
    etcd.ask(&["lease", "grant", "3600"]);
    etcd.ask(&["user", "add", "root:secret"]);
    etcd.ask(&["auth", "enable"]);
    let peer = etcd.peer().to_owned();
    let database = etcd.database();
    etcd.kill();
    let cluster = Cluster::read(&open(&database));
    assert!(cluster.consistent_index.is_some_and(|index| index > 0));
    assert_eq!(cluster.compaction.compact_revision(), Some(3));
    let [member] = &cluster.members[..] else {
        panic!("one member: {:?}", cluster.members);
    };
    assert_eq!((&*member.name, &member.peer_urls), ("one", &vec![peer]));
    assert_eq!(cluster.cluster_version, Some(format!("{}.0", release())));
}

#[test]
fn other_databases_are_not_detected_as_etcd() {
    for name in ["all-bytes.db", "cycle-branch-self.db"] {
        let (_dir, file) = Fixture::named(name).copy();
        assert!(!is_etcd(&open(&file)), "{name}");
    }
}
