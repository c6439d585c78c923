//! Objects that a real kube-apiserver has encrypted, with the key files that it used. The tables
//! next to the databases record the plaintext that the server returned for each value.

mod key_files;
mod mount;

use boltfs::bolt::Snapshot;
use boltfs::etcd::buckets::{KEY_BUCKET, bucket};
use boltfs::etcd::mvcc::record::Record;
use boltfs::k8s::encryption::{DecryptError, ENCRYPTED, EncryptionKeys};
use sha2::{Digest, Sha256};

use crate::common::TempDir;
use crate::common::rng::{Floor, assert_floor, seeded};
use crate::etcd::support::keys::{open, unpack};

/// Reads a file of the encryption fixtures.
fn read_fixture(name: &str) -> Vec<u8> {
    let directory = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures/etcd/sealed/");
    std::fs::read(format!("{directory}{name}")).expect("a fixture can be read")
}

/// Reads a key file of the encryption fixtures.
pub fn read_key_file(name: &str) -> EncryptionKeys {
    EncryptionKeys::read(&read_fixture(name)).expect("a key file")
}

fn open_database(name: &str) -> Snapshot {
    let dir = TempDir::new("sealed");
    std::fs::create_dir(dir.join("sealed")).expect("the directory can be created");
    open(&unpack(&format!("sealed/{name}.db"), &dir))
}

/// A stored value, and its row in the fixture's table.
struct RecordedValue {
    key: String,
    stored: Vec<u8>,
    provider: String,
    /// The name of the encryption key.
    name: String,
    plaintext_sha256: String,
    outcome: String,
}

fn recorded_values(name: &str) -> Vec<RecordedValue> {
    let snapshot = open_database(name);
    let bucket = bucket(&snapshot, KEY_BUCKET).expect("an intact page");
    let elements: Vec<_> = bucket.expect("the bucket `key` exists").iter().collect();
    let records: Vec<Record<'_>> = elements
        .iter()
        .map(|element| {
            let element = element.as_ref().expect("an intact page");
            Record::read(element).expect("a record")
        })
        .collect();
    let table = String::from_utf8(read_fixture(&format!("{name}.values.tsv"))).expect("text");
    let value = |line: &str| {
        let columns: Vec<&str> = line.split('\t').collect();
        let [key, revision, provider, name, sha256, outcome] = columns[..] else {
            panic!("six columns: {line}");
        };
        let revision: i64 = revision.parse().expect("a number");
        let found = records.iter().find(|record| record.kv.mod_revision == revision);
        let kv = found.expect("the fixture has the value").kv;
        assert_eq!(kv.key, key.as_bytes());
        RecordedValue {
            key: key.to_owned(),
            stored: kv.value.to_vec(),
            provider: provider.to_owned(),
            name: name.to_owned(),
            plaintext_sha256: sha256.to_owned(),
            outcome: outcome.to_owned(),
        }
    };
    table.lines().map(value).collect()
}

fn sha256_hex(bytes: &[u8]) -> String {
    let hash = Sha256::digest(bytes);
    hash.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// The databases that can be decrypted, with their key files.
const READABLE: [(&str, &str); 4] = [
    ("providers", "providers.keys.yaml"),
    ("rotation", "rotation.keys.yaml"),
    ("k3s", "k3s.keys.json"),
    ("talos", "talos.keys.yaml"),
];

// Proves K21.
#[test]
fn every_value_decrypts_to_the_servers_plaintext() {
    let mut count = 0;
    for (name, file) in READABLE {
        let keys = read_key_file(file);
        for value in recorded_values(name) {
            let key = value.key.as_bytes();
            let text = keys.decrypt(key, &value.stored).expect(&value.key);
            assert_eq!(sha256_hex(&text), value.plaintext_sha256, "{}", value.key);
            if value.provider == "identity" {
                continue;
            }
            // An unchanged plaintext keeps its ciphertext, and a changed one its encryption key.
            assert_eq!(
                keys.encrypt(key, &text, Some(&value.stored)).as_deref(),
                Ok(&value.stored[..])
            );
            let changed = [&text[..], b" "].concat();
            let encrypted = keys.encrypt(key, &changed, Some(&value.stored)).expect(&value.key);
            assert_eq!(keys.decrypt(key, &encrypted).as_deref(), Ok(&changed[..]));
            let prefix = format!("k8s:enc:{}:v1:{}:", value.provider, value.name);
            assert!(encrypted.starts_with(prefix.as_bytes()), "{}", value.key);
            count += 1;
        }
    }
    assert!(count > 20, "{count}");
}

// Proves K21.
#[test]
fn each_cause_of_a_failed_decryption_has_its_own_error() {
    let keys = read_key_file("providers.keys.yaml");
    for value in recorded_values("damaged") {
        let decrypted = keys.decrypt(value.key.as_bytes(), &value.stored);
        let outcome = match &decrypted {
            Ok(text) => {
                assert_eq!(sha256_hex(text), value.plaintext_sha256, "{}", value.key);
                "readable"
            }
            Err(DecryptError::Elsewhere(other)) => {
                assert_eq!(other, "/registry/configmaps/shop/app");
                "elsewhere"
            }
            Err(DecryptError::Damaged) => "damaged",
            Err(DecryptError::Cut) => "cut",
            Err(DecryptError::WrongSecret { .. }) => "wrong-secret",
            Err(DecryptError::NoKey { name, .. }) => {
                assert_eq!(name, "gone");
                "no-key"
            }
            Err(DecryptError::Provider(name)) => {
                assert_eq!(name, "future");
                "unknown-provider"
            }
            Err(other) => panic!("{}: {other}", value.key),
        };
        assert_eq!(outcome, value.outcome, "{}: {decrypted:?}", value.key);
    }
}

// Proves K21, K202.
#[test]
fn a_missing_or_wrong_key_is_named_with_its_usual_location() {
    let none = EncryptionKeys::default();
    let wrong = read_key_file("providers.wrong.keys.yaml");
    for (name, _) in READABLE {
        for value in recorded_values(name) {
            if value.provider == "identity" {
                continue;
            }
            let error = none.decrypt(value.key.as_bytes(), &value.stored).unwrap_err();
            let report = error.to_string();
            assert!(report.contains(&value.provider), "{report}");
            assert!(report.contains(&format!("{:?}", value.name)), "{report}");
            let advice = error.advice().expect("the error has advice");
            assert!(advice.text.contains("--encryption-config FILE"), "{advice}");
            if name == "providers" {
                let error = wrong.decrypt(value.key.as_bytes(), &value.stored).unwrap_err();
                assert!(matches!(error, DecryptError::WrongSecret { .. }), "{error}");
            }
        }
    }
    for value in recorded_values("kms").iter().filter(|value| value.provider == "kms") {
        let error = read_key_file("kms.keys.yaml").decrypt(value.key.as_bytes(), &value.stored);
        let plugins: Vec<_> = ["vault-kms", "old-kms"]
            .into_iter()
            .map(|name| Err(DecryptError::Plugin(name.to_owned())))
            .collect();
        assert!(plugins.contains(&error), "{error:?}");
    }
}

/// A key file whose entries select resources with wildcards.
const WILDCARD_KEY_FILE: &[u8] = br"
kind: EncryptionConfiguration
resources:
- resources: ['*.*']
  providers:
  - kms: {name: vault}
- resources: ['*.apps']
  providers:
  - secretbox: {keys: [{name: a, secret: dGVzdCBrZXksIG5vdCBzZWNyZXQ6IGJveCAuLi4uLi4=}]}
- resources: ['*.', pods]
  providers: [identity: {}]
";

// Proves K21.
#[test]
fn a_new_object_is_encrypted_with_the_key_that_the_server_would_use() {
    let custom = br#"{"apiVersion":"crypt.example.com/v1","kind":"Widget","metadata":{}}"#;
    let assert_prefix = |keys: &EncryptionKeys, key: &str, start: &str| {
        let encrypted =
            keys.encrypt(key.as_bytes(), custom, None).expect("the value can be encrypted");
        assert!(encrypted.starts_with(start.as_bytes()), "{key}");
        if start.starts_with("k8s") {
            assert_eq!(keys.decrypt(key.as_bytes(), &encrypted).as_deref(), Ok(&custom[..]));
        }
    };
    let providers = read_key_file("providers.keys.yaml");
    assert_prefix(&providers, "/registry/secrets/shop/new", "k8s:enc:aescbc:v1:cbc32:");
    assert_prefix(&providers, "/registry/configmaps/shop/new", "k8s:enc:aesgcm:v1:gcm32:");
    assert_prefix(
        &providers,
        "/registry/crypt.example.com/widgets/shop/new",
        "k8s:enc:secretbox:v1:box:",
    );
    // Services have `identity` as their first provider, and Pods have no entry.
    assert_prefix(&providers, "/registry/services/specs/shop/new", "{");
    assert_prefix(&providers, "/registry/pods/shop/new", "{");
    // The first key of the first provider.
    assert_prefix(
        &read_key_file("k3s.keys.json"),
        "/registry/secrets/shop/new",
        "k8s:enc:aescbc:v1:aescbckey-2026-01-02T03:04:05Z:",
    );
    // With `identity` among its providers, the server also reads plaintext.
    assert_prefix(&read_key_file("kms.keys.yaml"), "/registry/secrets/shop/new", "{");
    let all = EncryptionKeys::read(WILDCARD_KEY_FILE).expect("a key file");
    assert_prefix(&all, "/registry/minions/one", "{");
    assert_prefix(&all, "/registry/deployments/shop/web", "k8s:enc:secretbox:v1:a:");
    let encrypted = all.encrypt(b"/registry/leases/shop/one", custom, None);
    assert_eq!(encrypted, Err(DecryptError::Plugin("vault".to_owned())));
    // Without keys nothing is encrypted, and ciphertext is never encrypted twice.
    assert_prefix(&EncryptionKeys::default(), "/registry/secrets/shop/new", "{");
    let copied = b"k8s:enc:aescbc:v1:one:two";
    assert_eq!(
        providers.encrypt(b"/registry/secrets/a/b", copied, None).as_deref(),
        Ok(&copied[..])
    );
}

#[test]
fn decryption_never_panics_and_detects_changes_to_authenticated_ciphertext() {
    let keys = read_key_file("providers.keys.yaml");
    let stored = recorded_values("damaged");
    let mut round_trips = 0;
    let mut detected = 0;
    seeded(0x3b6b_7ac6_4d2e, 5000, |_, rng| {
        let value = &stored[rng.below(stored.len())];
        let mut bytes = value.stored.clone();
        for _ in 0..rng.range(1, 3) {
            match (rng.below(3), bytes.len()) {
                (_, 0) => {}
                (0, len) => bytes.truncate(rng.below(len)),
                (1, len) => bytes[rng.below(len.min(60))] = rng.next() as u8,
                (_, len) => bytes[rng.below(len)] ^= 1 << rng.below(8),
            }
        }
        let decrypted = keys.decrypt(value.key.as_bytes(), &bytes);
        if let Ok(text) = &decrypted {
            let encrypted = keys.encrypt(value.key.as_bytes(), text, Some(&bytes));
            assert_eq!(encrypted.as_deref(), Ok(&bytes[..]), "{}", value.key);
            round_trips += 1;
        }
        // aescbc is not authenticated, so it cannot detect a change.
        let is_authenticated = ["aesgcm", "secretbox"].contains(&&*value.provider);
        if bytes != value.stored && is_authenticated && bytes.starts_with(ENCRYPTED) {
            assert!(decrypted.is_err(), "{}", value.key);
            detected += 1;
        }
    });
    assert_floor("round trips", round_trips, Floor { quick: 80, full: 800 });
    assert_floor("detected changes", detected, Floor { quick: 40, full: 400 });
}
