//! Validates changed objects in the context of the cluster. Finds changes that would keep
//! kube-apiserver from becoming ready, and changes that the user probably did not intend.
//!
//! [`save`](crate::k8s::display::save) has already validated each object on its own.

use std::collections::{BTreeMap, HashMap};
use std::fmt;
use std::ops::Range;

use super::discovery::Discovery;
use crate::bolt::Snapshot;
use crate::etcd::buckets::{KEY_BUCKET, bucket};
use crate::etcd::mvcc::append::KeyChange;
use crate::etcd::mvcc::index::Index;
use crate::etcd::mvcc::record::Record;
use crate::k8s::convert::{join, split};
use crate::k8s::encryption::{DecryptError, ENCRYPTED};
use crate::k8s::format::cbor;
use crate::k8s::node::Node;
use crate::k8s::object::{self, MAGIC};
use crate::k8s::object_key::ObjectKey;
use crate::k8s::schema::Schema;
use crate::k8s::verify::verify;
use crate::k8s::{custom_resources, display, text_encoding};

/// A warning about one changed key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ObjectWarning {
    /// The etcd key.
    pub key: Vec<u8>,
    /// The problem.
    pub concern: Concern,
}

/// A problem with a changed object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Concern {
    /// The value is ciphertext that was never stored at this key, so its object may have another
    /// name.
    EncryptedElsewhere,
    /// The value is not encrypted, but all other objects of its resource are.
    NotEncrypted,
    /// The value cannot be encrypted, or cannot be decrypted again.
    Undecryptable(DecryptError),
    /// The key must hold an object, but kube-apiserver could not decode the value for this reason.
    Unreadable(String),
    /// The other objects in the directory have a different kind.
    OtherKind {
        /// The kind of the object.
        says: String,
        /// The kind of the other objects.
        others: String,
    },
    /// The object is of a version that the cluster does not know.
    OtherVersion {
        /// The apiVersion of the object.
        says: String,
        /// The versions of its group, or of its kind, that are served.
        served: Vec<String>,
    },
    /// The name or namespace of the object does not match its key.
    OtherName {
        /// `metadata.name` or `metadata.namespace`.
        field: &'static str,
        /// The value of the field.
        says: String,
    },
    /// The object has lost its name or UID.
    Lost(&'static str),
    /// A new object without a UID.
    NoUid,
    /// A new object that is marked for deletion.
    Terminating,
    /// A new service without a cluster IP.
    NoAddress,
    /// A pod that is being deleted loses a finalizer: its containers may still run.
    Finalizer,
}

impl Concern {
    /// Returns true if kube-apiserver would fail on the object. Other concerns are only warnings.
    pub fn is_fatal(&self) -> bool {
        matches!(
            self,
            Concern::EncryptedElsewhere
                | Concern::NotEncrypted
                | Concern::Undecryptable(_)
                | Concern::Unreadable(_)
                | Concern::OtherKind { .. }
                | Concern::OtherVersion { .. }
        )
    }
}

impl fmt::Display for Concern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Concern::EncryptedElsewhere => f.write_str(
                "the value is encrypted and was never at this key, so kube-apiserver may not be \
                 able to read it here; give the cluster's key file, and copy it again: \
                 \
                 --encryption-config FILE",
            ),
            Concern::NotEncrypted => f.write_str(
                "the value is not encrypted, but all others next to it are, so kube-apiserver may \
                 not read it; give the cluster's key file: --encryption-config FILE",
            ),
            Concern::Undecryptable(error) => error.fmt(f),
            Concern::Unreadable(why) => f.write_str(why),
            Concern::OtherKind { says, others } => {
                write!(
                    f,
                    "its kind is {says:?}, but the objects next to it are {others:?}: correct the \
                     kind, or move it to the directory of its kind"
                )
            }
            Concern::OtherVersion { says, served } => {
                write!(f, "the cluster does not know the apiVersion {says}; ")?;
                match &served[..] {
                    [] => f.write_str("it knows no version of that group"),
                    served => write!(f, "it knows {}", served.join(", ")),
                }
            }
            Concern::OtherName { field, says } => {
                write!(f, "{field} is {says:?}, which does not match the key")
            }
            Concern::Lost(field) => write!(f, "{field} was removed: copy it from .boltfs/base"),
            Concern::NoUid => f.write_str(
                "the new object has no metadata.uid: controllers need one to identify it",
            ),
            Concern::Terminating => f.write_str(
                "it has a metadata.deletionTimestamp: the cluster will continue to delete it and \
                 its contents. Remove that line, or copy the object from an earlier revision",
            ),
            Concern::NoAddress => f.write_str(
                "only a running kube-apiserver can assign the spec.clusterIP of a new service: \
                 create it with kubectl",
            ),
            Concern::Finalizer => f.write_str(
                "the pod is being deleted and loses a finalizer: its containers may still run",
            ),
        }
    }
}

/// Validates `changes` against `index`, the latest revision of the base. Returns the warnings in
/// key order.
pub fn review(
    snapshot: &Snapshot,
    index: &Index,
    changes: &BTreeMap<Vec<u8>, KeyChange<'_>>,
) -> Vec<ObjectWarning> {
    let mut validator = Validator {
        siblings: Siblings {
            snapshot,
            index,
            known: HashMap::new(),
        },
        reverted: reverted_values(snapshot, changes),
        changes,
        api: None,
    };
    let mut warnings = Vec::new();
    for (key, change) in changes {
        let KeyChange::Put(value) = *change else {
            continue;
        };
        let position = index.find(snapshot, key).ok();
        let before = position.and_then(|position| index.read(snapshot, position));
        let before = before.map(|kv| kv.value);
        if before != Some(value) {
            let stored = position.and_then(|position| index.get(snapshot, position));
            let will_encrypt = match validator.will_encrypt(key, value, stored.map(|kv| kv.value)) {
                Ok(will_encrypt) => will_encrypt,
                Err(concern) => {
                    warnings.extend(concern.map(|concern| ObjectWarning {
                        key: key.clone(),
                        concern,
                    }));
                    continue;
                }
            };
            let concerns = validator
                .check(key, value, before, will_encrypt)
                .into_iter();
            warnings.extend(concerns.map(|concern| ObjectWarning {
                key: key.clone(),
                concern,
            }));
        }
    }
    warnings
}

/// The state of one validation run.
struct Validator<'a> {
    siblings: Siblings<'a>,
    reverted: HashMap<&'a [u8], &'a [u8]>,
    changes: &'a BTreeMap<Vec<u8>, KeyChange<'a>>,
    /// The APIs that the cluster serves, loaded on first use.
    api: Option<Discovery>,
}

impl Validator<'_> {
    /// Returns true if `value` will be encrypted when it replaces `stored`.
    ///
    /// # Errors
    /// The value cannot be encrypted, or is already ciphertext. `None` means acceptable ciphertext,
    /// which needs no further checks.
    fn will_encrypt(
        &self,
        key: &[u8],
        value: &[u8],
        stored: Option<&[u8]>,
    ) -> Result<bool, Option<Concern>> {
        let keys = self.siblings.index.keys();
        if !value.starts_with(ENCRYPTED) {
            let encrypted = keys.encrypt(key, value, stored);
            let encrypted = encrypted.map_err(|error| Some(Concern::Undecryptable(error)))?;
            return Ok(encrypted.starts_with(ENCRYPTED));
        }
        Err(match keys.decrypt(key, value) {
            _ if self.reverted.contains_key(key) => None,
            Ok(_) => None,
            Err(_) if keys.is_empty() => Some(Concern::EncryptedElsewhere),
            Err(error) => Some(Concern::Undecryptable(error)),
        })
    }

    fn check(
        &mut self,
        key: &[u8],
        value: &[u8],
        before: Option<&[u8]>,
        will_encrypt: bool,
    ) -> Vec<Concern> {
        let was_encrypted = before.is_some_and(|value| value.starts_with(ENCRYPTED));
        let siblings = self.siblings.of(key);
        if (was_encrypted || matches!(siblings, SiblingValues::Encrypted)) && !will_encrypt {
            return vec![Concern::NotEncrypted];
        }
        let others = match (before, siblings) {
            (Some(before), _) => object::kind_of(before).map(|(_, kind)| kind),
            (None, SiblingValues::Objects(others)) => Some(others.clone()),
            _ => None,
        };
        if let Some(why) = unreadable(value, before, others.is_some()) {
            return vec![Concern::Unreadable(why)];
        }
        let Some((api_version, says)) = object::kind_of(value) else {
            return Vec::new();
        };
        if let Some(others) = others.filter(|others| *others != says) {
            return vec![Concern::OtherKind { says, others }];
        }
        let mut concerns = Vec::new();
        concerns.extend(self.other_version(key, &api_version, &says, before));
        let metadata = object::metadata(value);
        // Skip the remaining checks if the metadata of an existing object is unchanged.
        let is_same = metadata.is_some() && before.and_then(object::metadata) == metadata;
        if !is_same && let Some(node) = object::read(value) {
            let before = before.and_then(object::read);
            concerns.extend(object_concerns(key, &node, before.as_ref()));
        }
        concerns
    }

    /// Reports an apiVersion that the cluster does not know. A version that is already stored
    /// counts as known.
    fn other_version(
        &mut self,
        key: &[u8],
        api_version: &str,
        kind: &str,
        before: Option<&[u8]>,
    ) -> Option<Concern> {
        let object_key = ObjectKey::of(key)?;
        if before
            .and_then(object::kind_of)
            .is_some_and(|(before, _)| before == api_version)
        {
            return None;
        }
        let Siblings {
            snapshot, index, ..
        } = self.siblings;
        let mut stored = index.range(snapshot, object_key.resource);
        let first = index.get(snapshot, stored.next()?).map(|kv| kv.value);
        if first
            .and_then(object::kind_of)
            .is_some_and(|(first, _)| first == api_version)
        {
            return None;
        }
        let api = self.api.get_or_insert_with(|| {
            let mut api = Discovery::read(snapshot, index, object_key.root.as_bytes());
            for (key, change) in self.changes {
                if let KeyChange::Put(value) = *change {
                    api.add(key, value);
                }
            }
            api
        });
        let (group, version) = split(api_version);
        let served = match api.definition(group, kind) {
            // A CRD version is valid for storage even if it is not served.
            Some(found) => found
                .versions
                .iter()
                .map(|(version, _)| &**version)
                .collect(),
            None => api.served(group, kind)?,
        };
        (!served.contains(&version)).then(|| Concern::OtherVersion {
            says: api_version.to_owned(),
            served: served.iter().map(|version| join(group, version)).collect(),
        })
    }
}

/// Returns the reason why kube-apiserver could not decode `value`, which replaces `before`.
/// `must_be_object` also rejects values that are not objects at all.
fn unreadable(value: &[u8], before: Option<&[u8]>, must_be_object: bool) -> Option<String> {
    if value.starts_with(MAGIC) || value.starts_with(cbor::MAGIC) {
        let unreadable = verify(Schema::get(), value).err()?;
        return Some(format!(
            "kube-apiserver could not decode it: {unreadable}. The encoding contains length \
             prefixes, which a text editor does not update"
        ));
    }
    if custom_resources::read(value).is_some() {
        return None;
    }
    // The value was stored as written, without encoding.
    match display::save(value, before) {
        Err(error) => Some(error.to_string()),
        Ok(_) if !must_be_object => None,
        Ok(_) => Some(
            match text_encoding::of(value).and_then(|text| display::read(&text)) {
                Err(error) => error.to_string(),
                Ok(_) => "expected an object with apiVersion, kind and metadata".to_owned(),
            },
        ),
    }
}

/// Returns the changed keys whose new ciphertext is one that they had at an earlier revision.
fn reverted_values<'a>(
    snapshot: &Snapshot,
    changes: &'a BTreeMap<Vec<u8>, KeyChange<'a>>,
) -> HashMap<&'a [u8], &'a [u8]> {
    let encrypted = changes.iter().filter_map(|(key, change)| match change {
        KeyChange::Put(value) if value.starts_with(ENCRYPTED) => Some((&key[..], *value)),
        _ => None,
    });
    let wanted: HashMap<&[u8], &[u8]> = encrypted.collect();
    if wanted.is_empty() {
        return wanted;
    }
    let mut reverted = HashMap::new();
    let records = bucket(snapshot, KEY_BUCKET).ok().flatten();
    for element in records.iter().flat_map(|bucket| bucket.iter()).flatten() {
        if let Ok(record) = Record::read(&element)
            && let Some((&key, &value)) = wanted.get_key_value(record.kv.key)
            && record.kv.value == value
        {
            reverted.insert(key, value);
        }
    }
    reverted
}

/// A summary of the values next to a key.
enum SiblingValues {
    /// All of them are encrypted.
    Encrypted,
    /// Objects of this kind, judging by the first and the last one.
    Objects(String),
    /// There are none, or they differ.
    Mixed,
}

/// A cache of the summaries of the directories that contain changed keys.
struct Siblings<'a> {
    snapshot: &'a Snapshot,
    index: &'a Index,
    known: HashMap<Vec<u8>, SiblingValues>,
}

impl Siblings<'_> {
    fn of(&mut self, key: &[u8]) -> &SiblingValues {
        match self.nearest_directory(key) {
            None => &SiblingValues::Mixed,
            Some((prefix, range)) => {
                let summary = || summarize(self.snapshot, self.index, range);
                self.known.entry(prefix.to_vec()).or_insert_with(summary)
            }
        }
    }

    /// Returns the nearest directory above `key` (its namespace or its resource) that has other
    /// keys, and their positions in the index.
    fn nearest_directory<'k>(&self, key: &'k [u8]) -> Option<(&'k [u8], Range<usize>)> {
        let mut directory = key;
        // Directories above the resource hold other kinds.
        let resource = ObjectKey::of(key).map_or(0, |object_key| object_key.resource.len());
        while let Some(slash) = directory.iter().rposition(|&byte| byte == b'/') {
            let prefix = key.get(..=slash).unwrap_or_default();
            directory = key.get(..slash).unwrap_or_default();
            let is_above = prefix.iter().filter(|&&byte| byte == b'/').count() < 3;
            if is_above || prefix.len() < resource {
                return None;
            }
            let range = self.index.range(self.snapshot, prefix);
            let is_alone = range.len() == usize::from(self.index.find(self.snapshot, key).is_ok());
            if !is_alone {
                return Some((prefix, range));
            }
        }
        None
    }
}

/// Summarizes the values at these positions.
fn summarize(snapshot: &Snapshot, index: &Index, range: Range<usize>) -> SiblingValues {
    let value = |at| index.read(snapshot, at).map(|kv| kv.value);
    let mut values = range.clone().filter_map(value);
    if values.all(|value| value.starts_with(ENCRYPTED)) {
        return SiblingValues::Encrypted;
    }
    let kind_at = |at| object::kind_of(value(at)?).map(|(_, kind)| kind);
    match (kind_at(range.start), kind_at(range.end.saturating_sub(1))) {
        (Some(first), Some(last)) if first == last => SiblingValues::Objects(first),
        _ => SiblingValues::Mixed,
    }
}

/// Checks the metadata of a changed object. `before` is the previous object.
fn object_concerns(key: &[u8], node: &Node, before: Option<&Node>) -> Vec<Concern> {
    let text = |name| node.text_at(&["metadata", name]);
    let mut concerns = Vec::new();
    let mut segments = key.rsplit(|&byte| byte == b'/');
    for (field, says) in [
        ("metadata.name", text("name")),
        ("metadata.namespace", text("namespace")),
    ] {
        // Some objects have no name, and some no namespace.
        if !says.is_empty() && segments.next() != Some(says.as_bytes()) {
            let says = says.to_owned();
            concerns.push(Concern::OtherName { field, says });
        }
    }
    let had = |name| before.is_some_and(|before| !before.text_at(&["metadata", name]).is_empty());
    for (field, name) in [("metadata.name", "name"), ("metadata.uid", "uid")] {
        concerns.extend((had(name) && text(name).is_empty()).then_some(Concern::Lost(field)));
    }
    let finalizers = |node: &Node| node.items_at(&["metadata", "finalizers"]).len();
    match before {
        Some(before) => {
            let is_ending = node.text_at(&["kind"]) == "Pod" && had("deletionTimestamp");
            let is_less = finalizers(node) < finalizers(before);
            concerns.extend((is_ending && is_less).then_some(Concern::Finalizer));
        }
        None if text("name").is_empty() => {}
        None => {
            let is_deleted = !text("deletionTimestamp").is_empty();
            let has_no_address = node.text_at(&["kind"]) == "Service"
                && node.text_at(&["spec", "type"]) != "ExternalName"
                && node.text_at(&["spec", "clusterIP"]).is_empty();
            concerns.extend(text("uid").is_empty().then_some(Concern::NoUid));
            concerns.extend(is_deleted.then_some(Concern::Terminating));
            concerns.extend(has_no_address.then_some(Concern::NoAddress));
        }
    }
    concerns
}
