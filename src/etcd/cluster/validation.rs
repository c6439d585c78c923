//! Validates changed objects in the context of the cluster. Finds changes that would keep
//! kube-apiserver from becoming ready or break a controller, and changes that the user probably did
//! not intend.
//!
//! [`save`](crate::k8s::display::save) has already checked that each object can be decoded.

use std::collections::{BTreeMap, HashMap};
use std::ops::Range;

pub use super::concern::Concern;
use super::layout::{KeyLayout, with_identity};
use super::unreadable::{replaces_unreadable, substitute_uid};
use crate::bolt::Snapshot;
use crate::etcd::mvcc::append::KeyChange;
use crate::etcd::mvcc::history::stored_before;
use crate::etcd::mvcc::index::Index;
use crate::fs::program::HistorySource;
use crate::k8s::convert::{join_api_version, split_api_version};
use crate::k8s::creation_time::is_from_manifest;
use crate::k8s::encryption::ENCRYPTED;
use crate::k8s::format::cbor;
use crate::k8s::object::{self, MAGIC, UID_FIELD};
use crate::k8s::object_key::ObjectKey;
use crate::k8s::schema::Schema;
use crate::k8s::verify::verify;
use crate::k8s::{custom_resources, display, requirements, service};
use crate::value::codec::protobuf::Fields;
use crate::value::object::{Node, text_encoding};
use crate::value::text::is_text;

/// A warning about one changed key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ObjectWarning {
    /// The etcd key.
    pub key: Vec<u8>,
    /// The problem.
    pub concern: Concern,
}

/// Validates `changes` against `index`, the latest revision of the base. Returns the warnings in
/// key order. `history` has the values that were compacted.
pub fn review(
    snapshot: &Snapshot,
    index: &Index,
    history: Option<&dyn HistorySource>,
    changes: &BTreeMap<Vec<u8>, KeyChange<'_>>,
) -> Vec<ObjectWarning> {
    let written = changes.iter().filter_map(|(key, change)| match change {
        KeyChange::Put(value) => Some((&key[..], *value)),
        _ => None,
    });
    let mut validator = Validator {
        siblings: Siblings { snapshot, index, summaries: HashMap::new() },
        changes,
        layout: KeyLayout::new(snapshot, index, written.collect()),
        allocations: HashMap::new(),
        uids: NewUids::default(),
    };
    let mut warnings = Vec::new();
    // The values with a concern that is void if the key has had the same value before.
    let mut disputed = HashMap::new();
    for (key, change) in changes {
        let KeyChange::Put(value) = *change else {
            continue;
        };
        let position = index.find(snapshot, key).ok();
        let before =
            position.and_then(|position| index.read(snapshot, position)).map(|kv| kv.value);
        if before == Some(value) {
            continue;
        }
        let stored = position.and_then(|position| index.get(snapshot, position));
        let mut concerns = match validator.encryption(key, value, stored.map(|kv| kv.value)) {
            // AES-CBC and secretbox also decrypt the object of another key.
            Ok(Encryption::Ciphertext(plaintext)) => Vec::from_iter(validator.check_placement(
                &String::from_utf8_lossy(key),
                &plaintext,
                before,
            )),
            Ok(encryption) => validator.check(key, value, before, encryption),
            Err(concern) => vec![concern],
        };
        if before.is_some_and(|before| has_substitute_uid(key, value, before)) {
            concerns.push(Concern::UnknownUid);
        }
        if concerns.iter().any(|concern| is_about_origin(concern, value)) {
            disputed.insert(&key[..], value);
        }
        warnings.extend(
            concerns.into_iter().map(|concern| ObjectWarning { key: key.clone(), concern }),
        );
    }
    let restored = restored_values(snapshot, history, disputed);
    warnings.retain(|warning| {
        let value = restored.get(&warning.key[..]);
        !value.is_some_and(|value| is_about_origin(&warning.concern, value))
    });
    let shared = validator.uids.find_shared(snapshot, index, changes);
    warnings.extend(shared.into_iter().map(|(key, other)| ObjectWarning {
        key,
        concern: Concern::SharedUid(String::from_utf8_lossy(&other).into_owned()),
    }));
    warnings.sort_by(|a, b| a.key.cmp(&b.key));
    warnings
}

/// Returns true if `value` got a new UID, because `before` and its earlier revisions are unreadable.
fn has_substitute_uid(key: &[u8], value: &[u8], before: &[u8]) -> bool {
    let is_edit = object::metadata(value).is_some_and(|new| object::metadata(before) == Some(new));
    !is_edit && object::uid_of(value).is_some_and(|uid| uid == substitute_uid(key, before))
}

/// The way in which a written value is stored.
#[derive(PartialEq, Eq)]
enum Encryption {
    /// The value is stored as plaintext.
    None,
    /// The commit encrypts the value.
    AtCommit,
    /// The value is the ciphertext of this object.
    Ciphertext(Vec<u8>),
}

/// The state of one validation run.
struct Validator<'a> {
    siblings: Siblings<'a>,
    changes: &'a BTreeMap<Vec<u8>, KeyChange<'a>>,
    layout: KeyLayout<'a>,
    /// The cluster IPs and node ports of each cluster, by its key prefix; loaded on first use.
    allocations: HashMap<String, Allocations>,
    uids: NewUids,
}

impl Validator<'_> {
    /// Returns how `value` will be stored when it replaces `stored`.
    ///
    /// # Errors
    /// The value cannot be encrypted, or is ciphertext that kube-apiserver may not decrypt.
    fn encryption(
        &self,
        key: &[u8],
        value: &[u8],
        stored: Option<&[u8]>,
    ) -> Result<Encryption, Concern> {
        let keys = self.siblings.index.keys();
        if !value.starts_with(ENCRYPTED) {
            return match keys.encrypt(key, value, stored) {
                Ok(bytes) if bytes.starts_with(ENCRYPTED) => Ok(Encryption::AtCommit),
                Ok(_) => Ok(Encryption::None),
                Err(error) => Err(Concern::Undecryptable(error)),
            };
        }
        match keys.decrypt(key, value) {
            Ok(plaintext) => Ok(Encryption::Ciphertext(plaintext.into_owned())),
            Err(_) if keys.is_empty() => Err(Concern::EncryptedElsewhere),
            Err(error) => Err(Concern::Undecryptable(error)),
        }
    }

    fn check(
        &mut self,
        key: &[u8],
        value: &[u8],
        before: Option<&[u8]>,
        encryption: Encryption,
    ) -> Vec<Concern> {
        let was_encrypted = before.is_some_and(|value| value.starts_with(ENCRYPTED));
        // Another application may keep text below the prefix of the cluster.
        let was_text = !was_encrypted && before.is_some_and(is_text);
        let before = before.filter(|before| !replaces_unreadable(&self.layout, key, value, before));
        let key_text = String::from_utf8_lossy(key);
        let root = self.layout.cluster_of(&key_text);
        let siblings = self.siblings.of(key, root);
        let needs_encryption = was_encrypted || matches!(siblings, SiblingValues::Encrypted);
        if needs_encryption && encryption == Encryption::None {
            return vec![Concern::NotEncrypted];
        }

        let expected_kind = match (before, siblings) {
            (Some(before), _) => object::kind_of(before).map(|(_, kind)| kind),
            (None, SiblingValues::Objects(kind)) => Some(kind.clone()),
            _ => None,
        };
        // The first object of a resource has no siblings.
        let is_object_key = root.is_some_and(|root| key_text.rfind('/') > Some(root.len()));
        let must_be_object =
            expected_kind.is_some() || (is_object_key && before.is_none() && !was_text);
        if let Some(reason) = decoding_error(value, before, must_be_object) {
            return vec![Concern::Unreadable(reason)];
        }
        let Some((api_version, kind)) = object::kind_of(value) else {
            return Vec::new();
        };

        let metadata = object::metadata(value);
        let has_same_metadata = metadata.is_some() && before.and_then(object::metadata) == metadata;
        if !has_same_metadata
            && let Some(misplaced) = self.check_placement(&key_text, value, before)
        {
            return vec![misplaced];
        }
        if let Some(expected_kind) = expected_kind
            && expected_kind != kind
        {
            return vec![Concern::OtherKind { found: kind, others: expected_kind }];
        }

        let mut concerns = Vec::new();
        concerns.extend(self.check_api_version(key, root, value, &api_version, &kind, before));
        concerns.extend(requirements::check_size(key, value, before).map(Concern::Unmet));
        // Most edits of most kinds need no decoding.
        if (!has_same_metadata || requirements::has_requirements(&kind))
            && let Some(node) = object::read(value)
        {
            let before = before.and_then(object::read);
            let before = before.as_ref();
            concerns.extend(requirements::check(&node, before).map(Concern::Unmet));
            concerns.extend(object_concerns(&node, before));
            if let Some(root) = root {
                self.uids.add(root, key, &node, before);
                concerns.extend(self.check_allocations(root, key, &node, before));
                if let Some(concern) = self.check_namespace(root, &node)
                    && before.is_none()
                {
                    concerns.push(concern);
                }
            }
        }
        concerns
    }

    /// Reports an object that kube-apiserver would not find at `key`, unless `before` has the same
    /// fault.
    fn check_placement(
        &mut self,
        key: &str,
        value: &[u8],
        before: Option<&[u8]>,
    ) -> Option<Concern> {
        let mut check = |value| {
            with_identity(value, |id| self.layout.check_written(key, id)).and_then(Result::err)
        };
        let misplaced = check(value)?;
        let old_fault = before.and_then(check);
        (old_fault.as_ref() != Some(&misplaced)).then_some(Concern::Misplaced(misplaced))
    }

    /// Reports a cluster IP that is out of range, or a cluster IP or node port of another Service.
    fn check_allocations(
        &mut self,
        root: &str,
        key: &[u8],
        node: &Node,
        before: Option<&Node>,
    ) -> Option<Concern> {
        if object::built_in_kind(node) != "Service" {
            return None;
        }
        let Siblings { snapshot, index, .. } = self.siblings;
        let read = || Allocations::read(snapshot, index, self.changes, root);
        let allocations = self.allocations.entry(root.to_owned()).or_insert_with(read);
        if let Some(address) = allocations.find_out_of_range(node, before) {
            return Some(Concern::OutOfRange {
                address: address.to_owned(),
                ranges: allocations.ranges.clone(),
            });
        }
        let (what, other) = allocations.find_conflict(key, node, before)?;
        Some(Concern::Allocated {
            what,
            other: String::from_utf8_lossy(other).into_owned(),
            is_restored: before.is_none() && !is_from_manifest(node),
        })
    }

    fn check_namespace(&self, root: &str, node: &Node) -> Option<Concern> {
        let name = node.text_at(&["metadata", "namespace"]);
        let is_missing =
            !name.is_empty() && !self.layout.has_key(&format!("{root}namespaces/{name}"));
        is_missing.then(|| Concern::NoNamespace(name.to_owned()))
    }

    /// Reports an apiVersion that the cluster does not know. A version that is already stored
    /// counts as known.
    fn check_api_version(
        &mut self,
        key: &[u8],
        root: Option<&str>,
        value: &[u8],
        api_version: &str,
        kind: &str,
        before: Option<&[u8]>,
    ) -> Option<Concern> {
        let object_key = object_key(key, root);
        let root = root.or(object_key.map(|object_key| object_key.root))?;
        if before
            .and_then(object::kind_of)
            .is_some_and(|(old_version, _)| old_version == api_version)
        {
            return None;
        }
        let Siblings { snapshot, index, .. } = self.siblings;
        let positions = object_key.map_or(0..0, |key| index.range(snapshot, key.resource));
        let is_first_of_resource = positions.is_empty();
        let is_stored = positions
            .into_iter()
            .find_map(|at| index.read(snapshot, at))
            .and_then(|kv| object::kind_of(kv.value))
            .is_some_and(|(stored_version, _)| stored_version == api_version);
        // A server may store a version that it does not serve, and does so with every CRD.
        let may_be_stored = is_first_of_resource || api_version == "apiextensions.k8s.io/v1beta1";
        let is_restored = || object::read(value).is_none_or(|node| !is_from_manifest(&node));
        if is_stored || (may_be_stored && (!self.layout.is_cluster(root) || is_restored())) {
            return None;
        }
        let api = self.layout.api(root);
        let (group, version) = split_api_version(api_version);
        let served = match api.definition(group, kind) {
            // A CRD version is valid for storage even if it is not served.
            Some(crd) => crd.versions.iter().map(|defined| &*defined.name).collect(),
            None => api.served(group, kind)?,
        };
        (!served.contains(&version)).then(|| Concern::OtherVersion {
            found: api_version.to_owned(),
            served: served.iter().map(|version| join_api_version(group, version)).collect(),
        })
    }
}

/// Splits the key of an object. `root` is the prefix of its cluster, if that is known.
fn object_key<'k>(key: &'k [u8], root: Option<&str>) -> Option<ObjectKey<'k>> {
    match root {
        Some(root) => ObjectKey::split_at(key, root.len()).filter(ObjectKey::names_object),
        None => ObjectKey::of(key),
    }
}

/// Returns the reason why kube-apiserver could not decode `value`, which replaces `before`.
/// `must_be_object` also rejects values that are not objects at all.
fn decoding_error(value: &[u8], before: Option<&[u8]>, must_be_object: bool) -> Option<String> {
    if value.starts_with(MAGIC) || value.starts_with(cbor::MAGIC) {
        let unreadable = verify(Schema::get(), value).err()?;
        return Some(format!("kube-apiserver could not decode it: {unreadable}"));
    }
    if let Some(node) = custom_resources::read(value) {
        let invalid_field = |node| object::invalid_field(Schema::get(), &node);
        let error = invalid_field(node).filter(|_| must_be_object)?;
        // The server that stored the old object may have had another schema.
        let was_valid = before.and_then(custom_resources::read).and_then(invalid_field).is_none();
        return was_valid.then(|| error.to_string());
    }
    // The value was stored as written, without encoding.
    match display::save(value, before) {
        Err(error) => Some(error.to_string()),
        Ok(_) if !must_be_object => None,
        Ok(_) => Some(match text_encoding::decode(value).and_then(|text| display::read(&text)) {
            Err(error) => error.to_string(),
            Ok(_) => "expected an object with apiVersion, kind and metadata".to_owned(),
        }),
    }
}

/// Returns true if `concern` only doubts that a server could have stored `value` at its key.
fn is_about_origin(concern: &Concern, value: &[u8]) -> bool {
    matches!(concern, Concern::Unmet(_)) || value.starts_with(ENCRYPTED)
}

/// Returns those of `values` that their keys had at an earlier revision.
fn restored_values<'a>(
    snapshot: &Snapshot,
    history: Option<&dyn HistorySource>,
    values: HashMap<&'a [u8], &'a [u8]>,
) -> HashMap<&'a [u8], &'a [u8]> {
    let found = stored_before(snapshot, &values);
    let (mut restored, others): (HashMap<_, _>, HashMap<_, _>) =
        values.into_iter().partition(|(key, _)| found.contains(key));
    if let Some(history) = history.filter(|_| !others.is_empty()) {
        let found = history.stored_before(&others);
        restored.extend(others.into_iter().filter(|(key, _)| found.contains(key)));
    }
    restored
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
    summaries: HashMap<Vec<u8>, SiblingValues>,
}

impl Siblings<'_> {
    fn of(&mut self, key: &[u8], root: Option<&str>) -> &SiblingValues {
        match self.nearest_directory(key, root) {
            None => &SiblingValues::Mixed,
            Some((prefix, range)) => {
                let summary = || summarize(self.snapshot, self.index, range);
                self.summaries.entry(prefix.to_vec()).or_insert_with(summary)
            }
        }
    }

    /// Returns the nearest directory above `key` (its namespace or its resource) that has other
    /// keys, and their positions in the index.
    fn nearest_directory<'k>(
        &self,
        key: &'k [u8],
        root: Option<&str>,
    ) -> Option<(&'k [u8], Range<usize>)> {
        let mut directory = key;
        // Directories above the resource hold other kinds.
        let resource_len = object_key(key, root).map_or(0, |object_key| object_key.resource.len());
        while let Some(slash) = directory.iter().rposition(|&byte| byte == b'/') {
            let prefix = key.get(..=slash).unwrap_or_default();
            directory = key.get(..slash).unwrap_or_default();
            // The directory of a resource has at least three slashes: `/registry/pods/`.
            let is_above = prefix.iter().filter(|&&byte| byte == b'/').count() < 3;
            if is_above || prefix.len() < resource_len {
                return None;
            }
            let range = self.index.range(self.snapshot, prefix);
            let key_exists = self.index.find(self.snapshot, key).is_ok();
            let len_without_siblings = if key_exists { 1 } else { 0 };
            if range.len() != len_without_siblings {
                return Some((prefix, range));
            }
        }
        None
    }
}

/// Summarizes the values at these positions.
fn summarize(snapshot: &Snapshot, index: &Index, range: Range<usize>) -> SiblingValues {
    let value_at = |at| index.read(snapshot, at).map(|kv| kv.value);
    let mut values = range.clone().filter_map(value_at);
    if values.all(|value| value.starts_with(ENCRYPTED)) {
        return SiblingValues::Encrypted;
    }
    let kind_at = |at| object::kind_of(value_at(at)?).map(|(_, kind)| kind);
    match (kind_at(range.start), kind_at(range.end.saturating_sub(1))) {
        (Some(first), Some(last)) if first == last => SiblingValues::Objects(first),
        _ => SiblingValues::Mixed,
    }
}

/// Checks the metadata of a changed object. `before` is the previous object.
fn object_concerns(node: &Node, before: Option<&Node>) -> Vec<Concern> {
    let text = |name| node.text_at(&["metadata", name]);
    let mut concerns = Vec::new();
    let had = |name| before.is_some_and(|before| !before.text_at(&["metadata", name]).is_empty());
    for (field, name) in [("metadata.name", "name"), ("metadata.uid", "uid")] {
        if had(name) && text(name).is_empty() {
            concerns.push(Concern::Lost(field));
        }
    }
    let finalizers = |node: &Node| node.items_at(&["metadata", "finalizers"]).len();
    match before {
        Some(before) => {
            let is_terminating = object::built_in_kind(node) == "Pod" && had("deletionTimestamp");
            if is_terminating && finalizers(node) < finalizers(before) {
                concerns.push(Concern::Finalizer);
            }
        }
        None if text("name").is_empty() => {}
        None => {
            if text("uid").is_empty() {
                concerns.push(Concern::NoUid);
            }
            if !text("deletionTimestamp").is_empty() {
                concerns.push(Concern::Terminating);
            }
        }
    }
    concerns
}

// Finds the cluster IPs and node ports that a written Service shares with another Service, and
// the cluster IPs that are outside of the service IP ranges.

/// The cluster IPs and node ports of one cluster.
pub struct Allocations {
    /// The keys of the Services that use each cluster IP and node port.
    users: HashMap<String, Vec<Vec<u8>>>,
    /// The ranges of the ServiceCIDRs. Empty if there are none, or if one cannot be read.
    pub ranges: Vec<String>,
}

impl Allocations {
    /// Reads the Services and ServiceCIDRs below the prefix `root`, as they are after `changes`.
    pub fn read(
        snapshot: &Snapshot,
        index: &Index,
        changes: &BTreeMap<Vec<u8>, KeyChange<'_>>,
        root: &str,
    ) -> Allocations {
        let objects = |directory: &str| {
            let prefix = format!("{root}{directory}/").into_bytes();
            let stored = index
                .range(snapshot, &prefix)
                .filter_map(|position| index.read(snapshot, position))
                .filter(|kv| !changes.contains_key(kv.key));
            let written = changes.iter().filter_map(move |(key, change)| match change {
                KeyChange::Put(value) if key.starts_with(&prefix) => Some((&key[..], *value)),
                _ => None,
            });
            stored
                .map(|kv| (kv.key, kv.value))
                .chain(written)
                .map(|(key, value)| (key, object::read(value)))
        };
        let mut users: HashMap<_, Vec<_>> = HashMap::new();
        for (key, object) in objects("services/specs") {
            for allocation in object.iter().flat_map(service::allocations) {
                users.entry(allocation).or_default().push(key.to_vec());
            }
        }
        let service_cidrs: Option<Vec<_>> =
            objects("servicecidrs").map(|(_, object)| object).collect();
        let ranges = service_cidrs
            .iter()
            .flatten()
            .flat_map(|object| object.items_at(&["spec", "cidrs"]))
            .filter_map(Node::as_text)
            .map(str::to_owned)
            .collect();
        Allocations { users, ranges }
    }

    /// Returns a new cluster IP of `written` that none of the ranges contains, if there are ranges.
    /// `before` is the Service that is replaced.
    pub fn find_out_of_range<'n>(
        &self,
        written: &'n Node,
        before: Option<&Node>,
    ) -> Option<&'n str> {
        if self.ranges.is_empty() {
            return None;
        }
        let old_addresses: Vec<_> = before.into_iter().flat_map(service::addresses).collect();
        let is_inside = |ip| self.ranges.iter().any(|range| service::is_in_range(ip, range));
        service::addresses(written)
            .filter(|address| !old_addresses.contains(address))
            .find(|address| address.parse().is_ok_and(|ip| !is_inside(ip)))
    }

    /// Returns a new allocation of the Service at `key` that another Service uses too, and the key
    /// of that Service. `before` is the Service that is replaced.
    pub fn find_conflict(
        &self,
        key: &[u8],
        written: &Node,
        before: Option<&Node>,
    ) -> Option<(String, &[u8])> {
        let old_allocations = before.map(service::allocations).unwrap_or_default();
        service::allocations(written)
            .into_iter()
            .filter(|new| !old_allocations.contains(new))
            .find_map(|new| {
                let other = self.users.get(&new)?.iter().find(|user| *user != key)?;
                Some((new, &other[..]))
            })
    }
}

// Finds the written objects that have the UID of another live object of their cluster.
//
// Owner references and the garbage collector identify an object by its UID alone, so the objects
// of all kinds are compared.

const UID: [&str; 2] = ["metadata", "uid"];

/// The keys that get each UID.
type KeysByUid = HashMap<Vec<u8>, Vec<Vec<u8>>>;

/// The UIDs that an edit gives to keys which did not have them, by the key prefix of the cluster.
#[derive(Default)]
pub struct NewUids(HashMap<String, KeysByUid>);

impl NewUids {
    /// Records the UID of `written`, unless `before`, the object that it replaces, has the same.
    pub fn add(&mut self, root: &str, key: &[u8], written: &Node, before: Option<&Node>) {
        let uid = written.text_at(&UID);
        if !uid.is_empty() && before.is_none_or(|before| before.text_at(&UID) != uid) {
            let cluster = self.0.entry(root.to_owned()).or_default();
            cluster.entry(uid.into()).or_default().push(key.to_vec());
        }
    }

    /// Returns each recorded key whose UID another key has after `changes`, with that other key.
    /// Reads the objects of a cluster once, and none if no UID was recorded.
    pub fn find_shared(
        &self,
        snapshot: &Snapshot,
        index: &Index,
        changes: &BTreeMap<Vec<u8>, KeyChange<'_>>,
    ) -> BTreeMap<Vec<u8>, Vec<u8>> {
        let mut shared = BTreeMap::new();
        for (root, keys_by_uid) in &self.0 {
            let stored = index
                .range(snapshot, root.as_bytes())
                .filter_map(|position| index.read(snapshot, position))
                .filter(|kv| !changes.contains_key(kv.key));
            let written = changes.iter().filter_map(|(key, change)| match change {
                KeyChange::Put(value) if key.starts_with(root.as_bytes()) => {
                    Some((&key[..], *value))
                }
                _ => None,
            });
            let mut holders: HashMap<&[u8], Vec<&[u8]>> = HashMap::new();
            for (key, value) in stored.map(|kv| (kv.key, kv.value)).chain(written) {
                if let Some(uid) = wanted_uid(value, keys_by_uid) {
                    holders.entry(uid).or_default().push(key);
                }
            }
            for (uid, holders) in holders {
                for key in keys_by_uid.get(uid).into_iter().flatten() {
                    if let Some(other) = holders.iter().find(|&&holder| holder != &key[..]) {
                        shared.insert(key.clone(), other.to_vec());
                    }
                }
            }
        }
        shared
    }
}

/// Returns the UID of the stored object `value`, if it is among `wanted`. Decodes few objects.
fn wanted_uid<'w>(value: &[u8], wanted: &'w KeysByUid) -> Option<&'w [u8]> {
    let find = |uid: &[u8]| wanted.get_key_value(uid).map(|(uid, _)| &uid[..]);
    if let Some((_, metadata)) = object::metadata(value) {
        let uid = Fields::new(metadata).flatten().find(|field| field.number == UID_FIELD)?;
        return find(uid.bytes().ok()?);
    }
    if value.starts_with(b"{") && !uid_members(value).any(|uid| find(uid).is_some()) {
        return None;
    }
    find(object::read(value)?.text_at(&UID).as_bytes())
}

/// Returns the next string after each string `uid` in JSON, at any depth.
fn uid_members(json: &[u8]) -> impl Iterator<Item = &[u8]> {
    let parts = || json.split(|&byte| byte == b'"');
    // The part between a name and its value is the colon.
    parts().zip(parts().skip(2)).filter_map(|(name, value)| (name == b"uid").then_some(value))
}
