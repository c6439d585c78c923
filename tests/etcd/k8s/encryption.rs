//! Objects that a real kube-apiserver has encrypted, with the key files that it used. What each
//! value holds was told by that server: see the tables beside the databases.

mod key_files;
mod mount;

use boltfs::bolt::Snapshot;
use boltfs::etcd::buckets::{KEY_BUCKET, bucket};
use boltfs::etcd::mvcc::record::Record;
use boltfs::k8s::encryption::{DecryptError, ENCRYPTED, EncryptionKeys};
use sha2::{Digest, Sha256};

use crate::common::TempDir;
use crate::common::rng::seeded;
use crate::support::keys::{open, unpack};

/// A file beside the databases.
fn fixture(name: &str) -> Vec<u8> {
    let directory = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures/etcd/sealed/");
    std::fs::read(format!("{directory}{name}")).expect("a fixture can be read")
}

/// The keys in a file beside the databases.
pub fn keys(name: &str) -> EncryptionKeys {
    EncryptionKeys::read(&fixture(name)).expect("a key file")
}

fn database(name: &str) -> Snapshot {
    let dir = TempDir::new("sealed");
    std::fs::create_dir(dir.join("sealed")).expect("a directory can be made");
    open(&unpack(&format!("sealed/{name}.db"), &dir))
}

/// A stored value, and what a server said of it.
struct Value {
    key: String,
    stored: Vec<u8>,
    provider: String,
    name: String,
    /// SHA-256 of its text.
    text: String,
    tell: String,
}

fn values(name: &str) -> Vec<Value> {
    let snapshot = database(name);
    let bucket = bucket(&snapshot, KEY_BUCKET).expect("it is sound");
    let elements: Vec<_> = bucket.expect("there are keys").iter().collect();
    let records = elements.iter().map(|element| {
        let element = element.as_ref().expect("it is sound");
        Record::read(element).expect("a record")
    });
    let records: Vec<Record<'_>> = records.collect();
    let table = String::from_utf8(fixture(&format!("{name}.values.tsv"))).expect("text");
    let value = |line: &str| {
        let columns: Vec<&str> = line.split('\t').collect();
        let [key, revision, provider, name, text, tell] = columns[..] else {
            panic!("six columns: {line}");
        };
        let revision: i64 = revision.parse().expect("a number");
        let mut records = records.iter();
        let found = records.find(|record| record.kv.mod_revision == revision);
        let kv = found.expect("it is there").kv;
        assert_eq!(kv.key, key.as_bytes());
        Value {
            key: key.to_owned(),
            stored: kv.value.to_vec(),
            provider: provider.to_owned(),
            name: name.to_owned(),
            text: text.to_owned(),
            tell: tell.to_owned(),
        }
    };
    table.lines().map(value).collect()
}

fn hash(bytes: &[u8]) -> String {
    let hash = Sha256::digest(bytes);
    hash.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// The databases that the keys beside them open.
const READABLE: [(&str, &str); 4] = [
    ("providers", "providers.keys.yaml"),
    ("rotation", "rotation.keys.yaml"),
    ("k3s", "k3s.keys.json"),
    ("talos", "talos.keys.yaml"),
];

// Proves K21.
#[test]
fn every_value_decrypts_to_the_servers_plaintext() {
    let mut opened = 0;
    for (name, file) in READABLE {
        let keys = keys(file);
        for value in values(name) {
            let key = value.key.as_bytes();
            let text = keys.decrypt(key, &value.stored).expect(&value.key);
            assert_eq!(hash(&text), value.text, "{}", value.key);
            if value.provider == "identity" {
                continue;
            }
            // Not changed: the same bytes. Changed: the same key.
            assert_eq!(
                keys.encrypt(key, &text, Some(&value.stored)).as_deref(),
                Ok(&value.stored[..])
            );
            let changed = [&text[..], b" "].concat();
            let sealed = keys
                .encrypt(key, &changed, Some(&value.stored))
                .expect(&value.key);
            assert_eq!(keys.decrypt(key, &sealed).as_deref(), Ok(&changed[..]));
            let prefix = format!("k8s:enc:{}:v1:{}:", value.provider, value.name);
            assert!(sealed.starts_with(prefix.as_bytes()), "{}", value.key);
            opened += 1;
        }
    }
    assert!(opened > 20, "{opened}");
}

// Proves K23.
#[test]
fn each_cause_of_a_failed_decryption_has_its_own_error() {
    let keys = keys("providers.keys.yaml");
    for value in values("damaged") {
        let opened = keys.decrypt(value.key.as_bytes(), &value.stored);
        let tell = match &opened {
            Ok(text) => {
                assert_eq!(hash(text), value.text, "{}", value.key);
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
        assert_eq!(tell, value.tell, "{}: {opened:?}", value.key);
    }
}

// Proves K23.
#[test]
fn a_missing_or_wrong_key_is_named_with_its_usual_location() {
    let (none, wrong) = (EncryptionKeys::default(), keys("providers.wrong.keys.yaml"));
    for (name, file) in READABLE {
        for value in values(name) {
            if value.provider == "identity" {
                continue;
            }
            let closed = none
                .decrypt(value.key.as_bytes(), &value.stored)
                .unwrap_err();
            let told = closed.to_string();
            assert!(told.contains(&value.provider), "{told}");
            assert!(told.contains(&format!("{:?}", value.name)), "{told}");
            let advice = closed.advice().expect("it is known what to do");
            assert!(advice.contains("--encryption-config FILE"), "{advice}");
            if name == "k3s" {
                assert!(advice.contains("rke2"), "{advice}");
                assert!(!advice.contains("kube-apiserver.yaml"), "{advice}");
            }
            if name == "providers" {
                let closed = wrong
                    .decrypt(value.key.as_bytes(), &value.stored)
                    .unwrap_err();
                assert!(
                    matches!(closed, DecryptError::WrongSecret { .. }),
                    "{closed}"
                );
            }
            assert!(!file.is_empty());
        }
    }
    for value in values("kms").iter().filter(|value| value.provider == "kms") {
        let closed = keys("kms.keys.yaml").decrypt(value.key.as_bytes(), &value.stored);
        let plugin = ["vault-kms", "old-kms"].into_iter();
        let plugins: Vec<_> = plugin
            .map(|name| Err(DecryptError::Plugin(name.to_owned())))
            .collect();
        assert!(plugins.contains(&closed), "{closed:?}");
    }
}

// Proves K21.
#[test]
fn a_new_object_is_encrypted_with_the_key_that_the_server_would_use() {
    let custom = br#"{"apiVersion":"crypt.example.com/v1","kind":"Widget","metadata":{}}"#;
    let starts = |keys: &EncryptionKeys, key: &str, start: &str| {
        let sealed = keys
            .encrypt(key.as_bytes(), custom, None)
            .expect("it can be stored");
        assert!(sealed.starts_with(start.as_bytes()), "{key}");
        if start.starts_with("k8s") {
            assert_eq!(
                keys.decrypt(key.as_bytes(), &sealed).as_deref(),
                Ok(&custom[..])
            );
        }
    };
    let providers = keys("providers.keys.yaml");
    starts(
        &providers,
        "/registry/secrets/shop/new",
        "k8s:enc:aescbc:v1:cbc32:",
    );
    starts(
        &providers,
        "/registry/configmaps/shop/new",
        "k8s:enc:aesgcm:v1:gcm32:",
    );
    starts(
        &providers,
        "/registry/crypt.example.com/widgets/shop/new",
        "k8s:enc:secretbox:v1:box:",
    );
    // Its entry lists identity first; and there is none for it.
    starts(&providers, "/registry/services/specs/shop/new", "{");
    starts(&providers, "/registry/pods/shop/new", "{");
    // The first key of the first provider.
    starts(
        &keys("k3s.keys.json"),
        "/registry/secrets/shop/new",
        "k8s:enc:aescbc:v1:aescbckey-2026-01-02T03:04:05Z:",
    );
    // The server reads what is not encrypted, too.
    starts(&keys("kms.keys.yaml"), "/registry/secrets/shop/new", "{");
    let all = EncryptionKeys::read(
        b"kind: EncryptionConfiguration\nresources:\n- resources: ['*.*']\n  providers:\n  - kms: \
          {name: vault}\n- resources: ['*.apps']\n  providers:\n  - secretbox: {keys: [{name: a, \
          secret: dGVzdCBrZXksIG5vdCBzZWNyZXQ6IGJveCAuLi4uLi4=}]}\n- resources: ['*.', pods]\n  \
          providers: [identity: {}]\n",
    )
    .expect("a key file");
    starts(&all, "/registry/minions/one", "{");
    starts(
        &all,
        "/registry/deployments/shop/web",
        "k8s:enc:secretbox:v1:a:",
    );
    let sealed = all.encrypt(b"/registry/leases/shop/one", custom, None);
    assert_eq!(sealed, Err(DecryptError::Plugin("vault".to_owned())));
    // What was copied as it is stored, and what a server without keys has.
    starts(
        &EncryptionKeys::default(),
        "/registry/secrets/shop/new",
        "{",
    );
    let copied = b"k8s:enc:aescbc:v1:one:two";
    assert_eq!(
        providers
            .encrypt(b"/registry/secrets/a/b", copied, None)
            .as_deref(),
        Ok(&copied[..])
    );
}

#[test]
fn decryption_never_panics_and_detects_changes_to_authenticated_ciphertext() {
    let keys = keys("providers.keys.yaml");
    let stored: Vec<Value> = values("damaged");
    seeded(5000, |_, rng| {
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
        let opened = keys.decrypt(value.key.as_bytes(), &bytes);
        if let Ok(text) = &opened {
            let sealed = keys.encrypt(value.key.as_bytes(), text, Some(&bytes));
            assert_eq!(sealed.as_deref(), Ok(&bytes[..]), "{}", value.key);
        }
        // Nothing proves that what aescbc has encrypted is whole.
        let is_proven = ["aesgcm", "secretbox"].contains(&&*value.provider);
        if bytes != value.stored && is_proven && bytes.starts_with(ENCRYPTED) {
            assert!(opened.is_err(), "{}", value.key);
        }
    });
}
