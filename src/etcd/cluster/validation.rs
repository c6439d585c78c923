//! What is wrong with a set of changes although each value is right by itself: kube-apiserver would
//! not get ready on it, or a person may have meant something else.
//!
//! [`save`](crate::k8s::display::save) has looked at each object before.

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

/// Something about one changed key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ObjectWarning {
    /// etcd's key.
    pub key: Vec<u8>,
    /// What.
    pub concern: Concern,
}

/// What can be wrong.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Concern {
    /// The value is encrypted, and no earlier one of its key: its name may be another one.
    EncryptedElsewhere,
    /// The value is plain, and all others of its kind are encrypted.
    NotEncrypted,
    /// The value cannot be encrypted, or not be read again.
    Undecryptable(DecryptError),
    /// The value is no object that a server could read, where one must be; why.
    Unreadable(String),
    /// The object is of another kind than those beside it.
    OtherKind {
        /// What the object says.
        says: String,
        /// What they are.
        others: String,
    },
    /// The object is of a version that the cluster does not know.
    OtherVersion {
        /// What the object says.
        says: String,
        /// The versions of its group, or of its kind, that are served.
        served: Vec<String>,
    },
    /// The object has another name or namespace than its key.
    OtherName {
        /// `metadata.name` or `metadata.namespace`.
        field: &'static str,
        /// What the object says.
        says: String,
    },
    /// The object had a name or a uid before, and has none.
    Lost(&'static str),
    /// A new object without a uid.
    NoUid,
    /// A new object that is marked for deletion.
    Terminating,
    /// A new service without an address.
    NoAddress,
    /// A pod that is being deleted loses a finalizer: its containers may still run.
    Finalizer,
}

impl Concern {
    /// Whether kube-apiserver would fail on it. The others are for a person to look at.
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
                "the value is encrypted, and was never at this key: nobody can tell whether \
                 kube-apiserver reads it here; give the cluster's key file, and copy it again: \
                 --encryption-config FILE",
            ),
            Concern::NotEncrypted => f.write_str(
                "the value is not encrypted, as all others beside it are: kube-apiserver may not \
                 read it; give the cluster's key file: --encryption-config FILE",
            ),
            Concern::Undecryptable(closed) => closed.fmt(f),
            Concern::Unreadable(why) => f.write_str(why),
            Concern::OtherKind { says, others } => {
                write!(
                    f,
                    "its kind is {says:?}, and those beside it are {others:?}: correct the kind, \
                     or move it to where others of its kind are"
                )
            }
            Concern::OtherVersion { says, served } => {
                write!(f, "the cluster does not know the apiVersion {says}; ")?;
                match &served[..] {
                    [] => f.write_str("nor any other one of its group"),
                    served => write!(f, "it knows {}", served.join(", ")),
                }
            }
            Concern::OtherName { field, says } => {
                write!(f, "{field} is {says:?}, which is not what the key says")
            }
            Concern::Lost(field) => write!(f, "{field} is gone: take it from .boltfs/base"),
            Concern::NoUid => f.write_str(
                "the new object has no metadata.uid: controllers cannot tell it from another one",
            ),
            Concern::Terminating => f.write_str(
                "it has a metadata.deletionTimestamp: the cluster goes on deleting it, and what is \
                 in it. Take that line out, or take the object from an earlier revision",
            ),
            Concern::NoAddress => f.write_str(
                "a new service gets its spec.clusterIP from a running server alone: make it with \
                 kubectl",
            ),
            Concern::Finalizer => f.write_str(
                "the pod is being deleted and loses a finalizer: its containers may still run",
            ),
        }
    }
}

/// Looks at `changes` of the base that `index`, the latest one, shows. In the order of keys.
pub fn review(
    snapshot: &Snapshot,
    index: &Index,
    changes: &BTreeMap<Vec<u8>, KeyChange<'_>>,
) -> Vec<ObjectWarning> {
    let mut look = Look {
        siblings: Siblings {
            snapshot,
            index,
            known: HashMap::new(),
        },
        own: own_values(snapshot, changes),
        changes,
        api: None,
    };
    let mut remarks = Vec::new();
    for (key, change) in changes {
        let KeyChange::Put(value) = *change else {
            continue;
        };
        let position = index.find(snapshot, key).ok();
        let before = position.and_then(|position| index.read(snapshot, position));
        let before = before.map(|kv| kv.value);
        if before != Some(value) {
            let stored = position.and_then(|position| index.get(snapshot, position));
            let is_sealed = match look.seals(key, value, stored.map(|kv| kv.value)) {
                Ok(is_sealed) => is_sealed,
                Err(concern) => {
                    remarks.extend(concern.map(|concern| ObjectWarning {
                        key: key.clone(),
                        concern,
                    }));
                    continue;
                }
            };
            let concerns = look.at(key, value, before, is_sealed).into_iter();
            remarks.extend(concerns.map(|concern| ObjectWarning {
                key: key.clone(),
                concern,
            }));
        }
    }
    remarks
}

/// What is known while changes are looked at.
struct Look<'a> {
    siblings: Siblings<'a>,
    own: HashMap<&'a [u8], &'a [u8]>,
    changes: &'a BTreeMap<Vec<u8>, KeyChange<'a>>,
    /// What the cluster serves, once it was asked for.
    api: Option<Discovery>,
}

impl Look<'_> {
    /// Whether `value` is encrypted when it is stored over `stored`.
    ///
    /// # Errors
    /// It is encrypted already, and what is wrong with that; or it cannot be.
    fn seals(
        &self,
        key: &[u8],
        value: &[u8],
        stored: Option<&[u8]>,
    ) -> Result<bool, Option<Concern>> {
        let keys = self.siblings.index.keys();
        if !value.starts_with(ENCRYPTED) {
            let sealed = keys.encrypt(key, value, stored);
            let sealed = sealed.map_err(|closed| Some(Concern::Undecryptable(closed)))?;
            return Ok(sealed.starts_with(ENCRYPTED));
        }
        Err(match keys.decrypt(key, value) {
            _ if self.own.contains_key(key) => None,
            Ok(_) => None,
            Err(_) if keys.is_empty() => Some(Concern::EncryptedElsewhere),
            Err(closed) => Some(Concern::Undecryptable(closed)),
        })
    }

    fn at(
        &mut self,
        key: &[u8],
        value: &[u8],
        before: Option<&[u8]>,
        is_sealed: bool,
    ) -> Vec<Concern> {
        let was_encrypted = before.is_some_and(|value| value.starts_with(ENCRYPTED));
        let beside = self.siblings.of(key);
        if (was_encrypted || matches!(beside, Beside::Encrypted)) && !is_sealed {
            return vec![Concern::NotEncrypted];
        }
        let others = match (before, beside) {
            (Some(before), _) => object::kind_of(before).map(|(_, kind)| kind),
            (None, Beside::Objects(others)) => Some(others.clone()),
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
        // Of an object that was there, the rest does not count.
        let is_same = metadata.is_some() && before.and_then(object::metadata) == metadata;
        if !is_same && let Some(node) = object::read(value) {
            let before = before.and_then(object::read);
            concerns.extend(object_concerns(key, &node, before.as_ref()));
        }
        concerns
    }

    /// Whether the cluster does not know the version of an object. What is stored already tells
    /// that it does.
    fn other_version(
        &mut self,
        key: &[u8],
        api_version: &str,
        kind: &str,
        before: Option<&[u8]>,
    ) -> Option<Concern> {
        let place = ObjectKey::of(key)?;
        if before
            .and_then(object::kind_of)
            .is_some_and(|(before, _)| before == api_version)
        {
            return None;
        }
        let Siblings {
            snapshot, index, ..
        } = self.siblings;
        let mut stored = index.range(snapshot, place.resource);
        let first = index.get(snapshot, stored.next()?).map(|kv| kv.value);
        if first
            .and_then(object::kind_of)
            .is_some_and(|(first, _)| first == api_version)
        {
            return None;
        }
        let api = self.api.get_or_insert_with(|| {
            let mut api = Discovery::read(snapshot, index, place.root.as_bytes());
            for (key, change) in self.changes {
                if let KeyChange::Put(value) = *change {
                    api.add(key, value);
                }
            }
            api
        });
        let (group, version) = split(api_version);
        let served = match api.definition(group, kind) {
            // It need not be served.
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

/// Why a server could not read `value`, over `before`. `must_be`: it must be an object there.
fn unreadable(value: &[u8], before: Option<&[u8]>, must_be: bool) -> Option<String> {
    if value.starts_with(MAGIC) || value.starts_with(cbor::MAGIC) {
        let unreadable = verify(Schema::get(), value).err()?;
        return Some(format!(
            "kube-apiserver could not decode it: {unreadable}. Its lengths are part of it, and no \
             editor of texts corrects them"
        ));
    }
    if custom_resources::read(value).is_some() {
        return None;
    }
    // It was stored as it was written.
    match display::save(value, before) {
        Err(refusal) => Some(refusal.to_string()),
        Ok(_) if !must_be => None,
        Ok(_) => Some(
            match text_encoding::of(value).and_then(|text| display::read(&text)) {
                Err(refusal) => refusal.to_string(),
                Ok(_) => {
                    "an object must stand here, with its apiVersion, kind and metadata".to_owned()
                }
            },
        ),
    }
}

/// The changed keys whose encrypted value is one that they had before, at whatever revision.
fn own_values<'a>(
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
    let mut own = HashMap::new();
    let records = bucket(snapshot, KEY_BUCKET).ok().flatten();
    for element in records.iter().flat_map(|bucket| bucket.iter()).flatten() {
        if let Ok(record) = Record::read(&element)
            && let Some((&key, &value)) = wanted.get_key_value(record.kv.key)
            && record.kv.value == value
        {
            own.insert(key, value);
        }
    }
    own
}

/// What the values beside a key are.
enum Beside {
    /// All of them are encrypted.
    Encrypted,
    /// Objects of this kind, as far as the first and the last one tell.
    Objects(String),
    /// There are none, or they are not alike.
    Others,
}

/// What lies beside the changed keys, by their directory.
struct Siblings<'a> {
    snapshot: &'a Snapshot,
    index: &'a Index,
    known: HashMap<Vec<u8>, Beside>,
}

impl Siblings<'_> {
    fn of(&mut self, key: &[u8]) -> &Beside {
        match self.beside(key) {
            None => &Beside::Others,
            Some((prefix, range)) => {
                let there = || look(self.snapshot, self.index, range);
                self.known.entry(prefix.to_vec()).or_insert_with(there)
            }
        }
    }

    /// The nearest directory above `key` that has other keys, its namespace or its resource, and
    /// where these are.
    fn beside<'k>(&self, key: &'k [u8]) -> Option<(&'k [u8], Range<usize>)> {
        let mut directory = key;
        // What lies above a resource are other kinds.
        let resource = ObjectKey::of(key).map_or(0, |place| place.resource.len());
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

/// What the values at these positions are.
fn look(snapshot: &Snapshot, index: &Index, range: Range<usize>) -> Beside {
    let value = |at| index.read(snapshot, at).map(|kv| kv.value);
    let mut values = range.clone().filter_map(value);
    if values.all(|value| value.starts_with(ENCRYPTED)) {
        return Beside::Encrypted;
    }
    let kind_at = |at| object::kind_of(value(at)?).map(|(_, kind)| kind);
    match (kind_at(range.start), kind_at(range.end.saturating_sub(1))) {
        (Some(first), Some(last)) if first == last => Beside::Objects(first),
        _ => Beside::Others,
    }
}

/// What is to be said of a changed object. `before`: what it was.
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
