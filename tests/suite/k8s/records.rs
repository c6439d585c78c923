//! Objects in MVCC records: finding undecodable ones, and the values of deleted ones.

use std::collections::BTreeMap;
use std::path::Path;

use boltfs::etcd::check::{Consequence, Problem, check};
use boltfs::etcd::cluster::validation::{Concern, review};
use boltfs::etcd::mvcc::append::{AppendOptions, KeyChange, MvccAdditions, append};
use boltfs::etcd::mvcc::history::deleted;
use boltfs::etcd::mvcc::index::Index;
use boltfs::fs::program::EditSource;
use boltfs::k8s::display::{Saved, save};

use super::{protobuf_objects, yaml_of};
use crate::common::TempDir;
use crate::common::case::Case;
use crate::etcd::support::keys::{commit_to, open, open_writable, unpack};

const CONFIG: &str = "/registry/configmaps/default/cm-1";

/// Changes one key as a client would; returns its revision.
fn change_key(file: &Path, key: &str, change: KeyChange<'_>) -> i64 {
    let snapshot = open(file);
    let index = Index::latest(&snapshot).unwrap();
    let none = MvccAdditions::default();
    let changes = BTreeMap::from([(key.as_bytes().to_vec(), change)]);
    let appended = append(&snapshot, &index, &changes, AppendOptions::default(), &none).unwrap();
    commit_to(&open_writable(file), &snapshot, appended.edits());
    let (_, last) = appended.revisions().unwrap();
    last
}

// Proves K6, K272.
#[test]
fn a_truncated_object_is_found() {
    let dir = TempDir::new("kubernetes-cut");
    let file = unpack("k136.snap.db", &dir);
    check(&open(&file), &mut |finding| panic!("{finding:?}"));
    let stored = &protobuf_objects()[CONFIG];
    let widget = "/registry/example.com/widgets/default/w1";
    change_key(&file, CONFIG, KeyChange::Put(&stored[..stored.len() / 2]));
    change_key(&file, widget, KeyChange::Put(b"{\"apiVersion\":\"example.com/v1\",\"ki"));
    change_key(&file, "/registry/health", KeyChange::Put(b"{\"health\":\"true\"}"));
    let mut found = Vec::new();
    check(&open(&file), &mut |finding| {
        assert!(matches!(finding.problem, Problem::Object(_)), "{finding:?}");
        assert_eq!(finding.problem.severity(), Consequence::EndsKubernetes);
        found.push(String::from_utf8(finding.key.unwrap()).unwrap());
    });
    assert_eq!(found, [CONFIG, widget]);

    let case = Case::with(|db| std::fs::rename(&file, db).unwrap());
    let restore = "boltfs etcd restore db new --skip-hash-check --peer-url http://127.0.0.1:2380";
    let refused = case.sh(restore).expect_failure();
    assert!(refused.stderr.contains(CONFIG), "{refused}");
    assert!(!case.join("new").exists());
    case.sh_ok(&format!("{restore} --force"));
}

#[test]
fn a_deleted_object_is_shown_as_it_was_before_its_deletion_timestamp() {
    let dir = TempDir::new("kubernetes-terminating");
    let file = unpack("k136.snap.db", &dir);
    let last = Index::latest(&open(&file)).unwrap().revision();
    let stored = &protobuf_objects()[CONFIG];
    let marked = yaml_of(stored)
        .replace("  name: cm-1\n", "  name: cm-1\n  deletionTimestamp: \"2026-12-23T00:00:00Z\"\n");
    let Ok(Saved::Changed(marked)) = save(marked.as_bytes(), Some(stored)) else {
        panic!("the edit is not saved as a change");
    };
    change_key(&file, CONFIG, KeyChange::Put(&marked));
    let end = change_key(&file, CONFIG, KeyChange::Delete);
    let snapshot = open(&file);
    let found = deleted(&snapshot, |key| key == CONFIG.as_bytes(), end, |_, _| true).unwrap();
    assert_eq!((found.revision, found.before), (end, Some(last)));

    // Restoring the terminating version gives a warning.
    let changes = BTreeMap::from([(CONFIG.as_bytes().to_vec(), KeyChange::Put(&marked))]);
    let warnings =
        review(&snapshot, &Index::latest(&snapshot).unwrap(), None, EditSource::Files, &changes);
    assert!(warnings.iter().any(|warning| warning.concern == Concern::Terminating), "{warnings:?}");
}
