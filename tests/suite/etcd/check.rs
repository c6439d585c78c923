//! The check of etcd's buckets: no finding in etcd's own databases, and one for each kind of
//! invalid record.

use std::borrow::Cow;

use boltfs::bolt::{BucketEdit, Edit, Edits, Source};
use boltfs::etcd::check::{Consequence, DataFinding, check};
use boltfs::etcd::mvcc::record::{KeyValue, RecordKey};
use boltfs::etcd::revision::Revision;

use crate::common::{Etcd, Rng, TempDir};
use crate::etcd::support::gateway::{Gateway, text};
use crate::etcd::support::keys::{
    commit_to, open, open_writable, save_snapshot, send_random_changes, served_revision, unpack,
};

/// Returns the edit that puts one key into a bucket.
pub fn put_edit<'a>(bucket: &'static [u8], key: &[u8], value: &[u8]) -> Edits<'a> {
    let key = key.to_vec();
    let value = value.to_vec();
    let edit = BucketEdit {
        source: Source::Existing,
        sequence: None,
        edits: Box::new(std::iter::once(Ok((Cow::Owned(key), Edit::Put(Cow::Owned(value)))))),
    };
    Box::new(std::iter::once(Ok((Cow::Borrowed(bucket), Edit::Bucket(edit)))))
}

/// An invalid element, and the finding that it must cause.
struct Fault<'a> {
    bucket: &'static [u8],
    key: &'a [u8],
    value: Vec<u8>,
    severity: Consequence,
    /// A part of the finding's message.
    words: &'static str,
}

/// Returns the faults, given a valid record `good` for the element `key`.
fn faults<'a>(key: &'a [u8], good: KeyValue<'_>) -> Vec<Fault<'a>> {
    use Consequence::{EndsEtcd, ServedWrongly};
    let served_wrongly = |change: fn(&mut KeyValue<'_>), words| {
        let mut kv = good;
        change(&mut kv);
        Fault { bucket: b"key", key, value: kv.to_bytes(), severity: ServedWrongly, words }
    };
    let ends_etcd = |bucket: &'static [u8], key, value: &[u8], words| Fault {
        bucket,
        key,
        value: value.to_vec(),
        severity: EndsEtcd,
        words,
    };
    vec![
        ends_etcd(b"key", &key[..16], &good.to_bytes(), "16 bytes"),
        ends_etcd(b"key", key, b"\x0a\xff", "decoded"),
        served_wrongly(|kv| kv.mod_revision -= 1, "mod_revision"),
        served_wrongly(|kv| kv.version += 1, "version"),
        served_wrongly(|kv| kv.create_revision -= 1, "create_revision"),
        served_wrongly(|kv| kv.lease = 0x3039, "lease 3039"),
        served_wrongly(|kv| kv.key = b"/new", "version"),
        ends_etcd(b"meta", b"consistent_index", &[0; 7], "8 bytes"),
        ends_etcd(b"meta", b"finishedCompactRev", &[0; 9], "17 bytes"),
        ends_etcd(b"members", b"4913", b"{", "JSON"),
        ends_etcd(b"cluster", b"clusterVersion", b"3.4.0\n", "newline"),
    ]
}

// Proves K6.
#[test]
fn each_kind_of_invalid_record_is_found() {
    let dir = TempDir::new("etcd-check");
    let mut rng = Rng::new(5);
    let etcd = Etcd::start_new(&dir.join("data"), "one");
    send_random_changes(&etcd, &mut rng, 40);
    etcd.ask(&["put", "/known", "1"]);
    let revision = served_revision(&etcd);
    etcd.ask(&["compact", &(revision - 10).to_string()]);
    let file = dir.join("snapshot.db");
    let snapshot = save_snapshot(&etcd, &file);
    check(&snapshot, &mut |finding| panic!("{finding:?}"));

    let main = revision + 1;
    let record = RecordKey { revision: Revision::first_of(main), is_tombstone: false };
    let key = record.to_bytes();
    let good = KeyValue {
        key: b"/known",
        create_revision: revision,
        mod_revision: main,
        version: 2,
        value: b"2",
        lease: 0,
    };
    for (number, fault) in faults(&key, good).into_iter().enumerate() {
        let Fault { bucket, key, value, severity, words } = fault;
        let wrong = dir.join(&format!("{number}.db"));
        std::fs::copy(&file, &wrong).unwrap();
        commit_to(&open_writable(&wrong), &open(&wrong), put_edit(bucket, key, &value));
        let mut found: Vec<DataFinding> = Vec::new();
        check(&open(&wrong), &mut |finding| found.push(finding));
        let is_expected = |f: &DataFinding| {
            f.element == key
                && f.problem.severity() == severity
                && f.problem.to_string().contains(words)
        };
        assert!(found.iter().any(is_expected), "{number} {words}: {found:?}");
    }
    // The same record without a fault has no finding.
    commit_to(&open_writable(&file), &snapshot, put_edit(b"key", &key, &good.to_bytes()));
    check(&open(&file), &mut |finding| panic!("{finding:?}"));
}

/// Revoking a lease deletes its keys, but their old records still name it.
// Proves K6.
#[test]
fn only_the_last_record_of_a_live_key_needs_its_lease() {
    let dir = TempDir::new("etcd-check-leases");
    let etcd = Etcd::start_new(&dir.join("data"), "one");
    let report = etcd.ask(&["lease", "grant", "100000"]);
    let lease = report.split(' ').nth(1).expect("an id");
    for key in ["/kept", "/deleted", "/expired", "/again"] {
        etcd.ask(&["put", key, "1", "--lease", lease]);
    }
    etcd.ask(&["put", "/kept", "2"]);
    etcd.ask(&["del", "/deleted"]);
    etcd.ask(&["lease", "revoke", lease]);
    etcd.ask(&["put", "/again", "2"]);
    let snapshot = save_snapshot(&etcd, &dir.join("snapshot.db"));
    check(&snapshot, &mut |finding| panic!("{finding:?}"));
    let k136 = open(&unpack("k136.snap.db", &dir));
    check(&k136, &mut |finding| panic!("{finding:?}"));
}

#[test]
fn only_keys_that_kube_apiserver_reads_must_be_objects() {
    const OBJECT: &[u8] = b"k8s\0\n\x0b\n\x02v1\x12\x05Event\x12\x05\n\x03\n\x01a\x1a\0\"\0";
    let healthy: [(&str, &[u8]); 6] = [
        ("/prod/k8s/namespaces/kube-system", OBJECT),
        ("/prod/db/leader", b"node1"),
        ("/prod/k8s/health", b"ok"),
        (
            "/prod/k8s/configmaps/a/yaml",
            b"apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: yaml\n",
        ),
        // A prefix without the namespace kube-system.
        ("/openshift.io/routes/a/intact", OBJECT),
        ("/other/app/key", b"text"),
    ];
    let broken: [(&str, &[u8]); 5] = [
        ("/openshift.io/routes/a/text", b"some: text"),
        ("/prod/db/truncated", &OBJECT[..21]),
        ("/prod/k8s/configmaps/a/no-metadata", b"apiVersion: v1\nkind: ConfigMap\n"),
        ("/prod/k8s/configmaps/a/text", b"node1"),
        ("/prod/k8s/configmaps/a/truncated", &OBJECT[..21]),
    ];
    let dir = TempDir::new("etcd-check-prefixes");
    let etcd = Etcd::start_new(&dir.join("data"), "one");
    let gateway = Gateway::new(&etcd);
    for (key, value) in healthy.iter().chain(&broken) {
        let put = serde_json::json!({"key": text(key), "value": text(value)});
        gateway.call("kv/put", &put).unwrap().expect("etcd accepts the put");
    }
    let mut found = Vec::new();
    check(&save_snapshot(&etcd, &dir.join("snapshot.db")), &mut |finding| {
        found.push(String::from_utf8(finding.key.expect("an etcd key")).unwrap());
    });
    assert_eq!(found, broken.map(|(key, _)| key));
}
