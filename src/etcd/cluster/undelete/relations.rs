//! Follows the references between restored objects and the rest of the cluster: claims and volumes,
//! addresses of Services, namespaces, CRDs and owners.

use std::collections::{BTreeMap, HashMap, HashSet};

use super::history::{Start, State};
use super::plan::{Databases, Finding, PlanError, Put};
use super::planner::Planner;
use super::target::DEFINITIONS;
use crate::etcd::mvcc::history::versions::{Version, Versions, versions};
use crate::k8s::node::Node;
use crate::k8s::object_key::{ObjectKey, Roots};
use crate::k8s::resources::Resource;
use crate::k8s::service::allocations;

impl Planner<'_> {
    /// Verifies that a backup has the `kube-system` namespace of the database, whose UID identifies
    /// a cluster.
    ///
    /// # Errors
    /// The UIDs differ, for every cluster that both have.
    pub fn verify_same_cluster(&self) -> Result<(), PlanError> {
        let databases = self.history.databases;
        if !databases.is_backup {
            return Ok(());
        }
        let mut is_same = Vec::new();
        for (key, versions) in versions(databases.past, |key| Roots::marked_by(key).is_some()) {
            let uid = |value| Some(uid(&self.object(key, value)?).to_owned());
            let old = versions.last().and_then(|version| uid(version.kv.value));
            let live = self.history.live(key).and_then(uid);
            is_same.extend(old.zip(live).map(|(old, live)| old == live));
        }
        if !is_same.is_empty() && !is_same.contains(&true) {
            return Err(PlanError::OtherCluster);
        }
        Ok(())
    }

    /// Adds the PersistentVolumes that the planned claims among `keys` were bound to at `start`.
    ///
    /// # Errors
    /// A volume cannot be decrypted with the given keys.
    pub fn add_volumes(&mut self, keys: &Versions<'_>, start: &Start) -> Result<(), PlanError> {
        // The key of each claim's volume, and the claim.
        let mut claims: BTreeMap<Vec<u8>, ObjectKey<'_>> = BTreeMap::new();
        let mut unreadable = HashMap::new();
        let mut directory = String::new();
        for &key in keys.keys() {
            let place = self
                .history
                .place(key)
                .filter(|key| key.directory == "persistentvolumeclaims");
            let (Some(place), Some(put)) = (place, self.plan.puts.get(key)) else {
                continue;
            };
            directory = format!("{}persistentvolumes/", place.root);
            let claim = self.object(key, &put.value);
            match claim
                .as_ref()
                .map(|claim| claim.text_at(&["spec", "volumeName"]))
            {
                Some("") => {}
                Some(name) => drop(claims.insert(format!("{directory}{name}").into(), place)),
                None => drop(unreadable.insert(names(&place), (key, place))),
            }
        }
        if directory.is_empty() {
            return Ok(());
        }
        let volumes = versions(self.history.databases.past, |key| {
            match unreadable.is_empty() {
                true => claims.contains_key(key),
                false => key.starts_with(directory.as_bytes()),
            }
        });
        // A volume names its claim, too.
        for (&key, versions) in &volumes {
            if let State::Value(version) | State::Later(version) =
                self.history.state(versions, start)
                && let Some(volume) = self.object(key, version.kv.value)
                && let Some((_, place)) =
                    claim_of(&volume).and_then(|name| unreadable.remove(&name))
            {
                claims.insert(key.to_vec(), place);
            }
        }
        for (key, _) in unreadable.into_values() {
            self.plan.note(Finding::UnreadableClaim, key);
        }
        for (key, claim) in claims {
            let versions = volumes.get(&key[..]).map_or(&[][..], Vec::as_slice);
            self.add_volume(&key, versions, &claim, start)?;
        }
        Ok(())
    }

    /// Adds one volume. A live volume that is `Released` needs no change: kube-controller-manager
    /// binds it again, because the restored claim has the UID in the volume's `claimRef`.
    fn add_volume(
        &mut self,
        key: &[u8],
        versions: &[Version<'_>],
        claim: &ObjectKey<'_>,
        start: &Start,
    ) -> Result<(), PlanError> {
        let live = self.history.live(key);
        let state = self.history.state(versions, start);
        let is_needed = live.is_none_or(|live| self.history.is_marked(key, live));
        if is_needed && matches!(state, State::Value(_) | State::Later(_)) {
            self.restore(key, &state, false)?;
        }
        let Some(value) = self.result(key) else {
            self.plan.note(Finding::NoVolume, key);
            return Ok(());
        };
        let Some(volume) = self.object(key, value) else {
            return Ok(());
        };
        let was_released = is_needed || volume.text_at(&["status", "phase"]) != "Bound";
        let policy = volume.text_at(&["spec", "persistentVolumeReclaimPolicy"]);
        if claim_of(&volume).is_some_and(|bound| bound != names(claim)) {
            self.plan.note(Finding::VolumeTaken, key);
        } else if was_released && ["Delete", "Recycle"].contains(&policy) {
            self.plan.note(Finding::StorageMayBeDeleted, key);
        }
        Ok(())
    }

    /// Checks the complete plan. `single_keys` are the targets that have no content.
    ///
    /// # Errors
    /// An object would come back into a namespace that is deleted.
    pub fn check_relations(&mut self, single_keys: &[Vec<u8>]) -> Result<(), PlanError> {
        self.verify_namespaces()?;
        self.drop_conflicting_services();
        self.add_ip_addresses();
        let mut findings = Vec::new();
        for key in self.plan.puts.keys() {
            let missing = self.missing_definition(key);
            findings.extend(missing.map(|name| (Finding::NoDefinition(name), key.clone())));
        }
        let orphans = single_keys
            .iter()
            .filter(|key| self.is_orphan(key) == Some(true));
        findings.extend(orphans.map(|key| (Finding::NoOwner, key.clone())));
        for (finding, key) in findings {
            self.plan.note(finding, &key);
        }
        Ok(())
    }

    fn verify_namespaces(&self) -> Result<(), PlanError> {
        let Databases { live, index, .. } = self.history.databases;
        let mut seen = HashSet::new();
        for key in self.plan.puts.keys() {
            let Some((root, name)) = self
                .history
                .place(key)
                .and_then(|key| Some((key.root, key.namespace?)))
            else {
                continue;
            };
            let directory = format!("{root}namespaces/");
            let namespace = format!("{directory}{name}").into_bytes();
            // Other applications have keys of the same shape, but no namespaces.
            if !seen.insert((root, name)) || index.range(live, directory.as_bytes()).is_empty() {
                continue;
            }
            let is_reported = self
                .plan
                .findings
                .values()
                .any(|keys| keys.contains(&namespace));
            let value = self.result(&namespace);
            if !is_reported && value.is_none_or(|value| self.history.is_marked(&namespace, value)) {
                return Err(PlanError::NoNamespace(key.clone(), name.to_owned()));
            }
        }
        Ok(())
    }

    /// Takes the Services out of the plan whose cluster IP or node port was allocated again.
    fn drop_conflicting_services(&mut self) {
        let Databases { live, index, .. } = self.history.databases;
        let services = self.plan.puts.iter().filter_map(|(key, put)| {
            let place = self
                .history
                .place(key)
                .filter(|key| key.directory == "services/specs")?;
            let service = self.object(key, &put.value)?;
            let is_new = self.history.live(key).is_none();
            is_new.then(|| (key.clone(), place.resource.to_vec(), allocations(&service)))
        });
        let services: Vec<_> = services.collect();
        let Some((_, directory, _)) = services.first() else {
            return;
        };
        let mut taken = HashMap::new();
        for kv in index
            .range(live, directory)
            .filter_map(|at| index.get(live, at))
        {
            let used = self
                .object(kv.key, kv.value)
                .map(|service| allocations(&service));
            taken.extend(
                used.into_iter()
                    .flatten()
                    .map(|address| (address, kv.key.to_vec())),
            );
        }
        for (key, _, addresses) in services {
            match addresses.iter().find_map(|address| taken.get(address)) {
                Some(other) => {
                    self.plan.puts.remove(&key);
                    self.plan.note(Finding::AddressTaken(other.clone()), &key);
                }
                None => taken.extend(addresses.into_iter().map(|address| (address, key.clone()))),
            }
        }
    }

    /// Adds the IPAddress objects that were deleted with the planned Services. kube-apiserver
    /// recreates a missing one at its start, but with the StorageVersionAPI feature it exits
    /// instead.
    fn add_ip_addresses(&mut self) {
        // The key of each address, and the namespace and name of its Service.
        let mut services = HashMap::new();
        for (key, put) in &self.plan.puts {
            if let Some(place) = self
                .history
                .place(key)
                .filter(|key| key.directory == "services/specs")
                && let Some(service) = self.object(key, &put.value)
            {
                let addresses = service.items_at(&["spec", "clusterIPs"]).iter();
                for address in addresses.filter_map(Node::as_text) {
                    let key = format!("{}ipaddresses/{address}", place.root);
                    services.insert(key.into_bytes(), names(&place));
                }
            }
        }
        services.retain(|key, _| self.history.live(key).is_none());
        if services.is_empty() {
            return;
        }
        let past = self.history.databases.past;
        for (key, versions) in versions(past, |key| services.contains_key(key)) {
            let is_own = |version: &&Version<'_>| {
                self.object(key, version.kv.value).is_some_and(|address| {
                    let parent = |field| address.text_at(&["spec", "parentRef", field]).to_owned();
                    services.get(key) == Some(&["namespace", "name"].map(parent))
                })
            };
            if let Some(version) = versions.iter().rfind(is_own) {
                let value = version.kv.value.to_vec();
                self.plan.puts.insert(key.to_vec(), Put { value, lease: 0 });
            }
        }
    }

    /// Returns the name of the CRD of the custom resource at `key`, if the result lacks that CRD.
    fn missing_definition(&self, key: &[u8]) -> Option<String> {
        let place = self.history.place(key)?;
        if place.known.is_some() || !self.history.databases.roots.is_kubernetes(&place) {
            return None;
        }
        let (group, plural) = place.directory.split_once('/')?;
        let name = format!("{plural}.{group}");
        let definition = format!("{}{DEFINITIONS}/{name}", place.root);
        (group.contains('.') && self.result(definition.as_bytes()).is_none()).then_some(name)
    }

    /// Returns true if the planned object at `key` has owners, and the result has none of them.
    /// Returns `None` if that is unknown, as for an owner that is a custom resource.
    fn is_orphan(&self, key: &[u8]) -> Option<bool> {
        let place = self.history.place(key)?;
        let object = self.object(key, &self.plan.puts.get(key)?.value)?;
        let owners = object.items_at(&["metadata", "ownerReferences"]);
        for owner in owners {
            let kind = Resource::of_kind(owner.text_at(&["apiVersion"]), owner.text_at(&["kind"]))?;
            let namespace = place.namespace.map(|name| format!("{name}/"));
            for scope in [namespace.unwrap_or_default(), String::new()] {
                let name = owner.text_at(&["name"]);
                let key = format!("{}{}/{scope}{name}", place.root, kind.directory).into_bytes();
                if let Some(value) = self.result(&key)
                    && uid(&self.object(&key, value)?) == owner.text_at(&["uid"])
                {
                    return Some(false);
                }
            }
        }
        Some(!owners.is_empty())
    }
}

fn uid(object: &Node) -> &str {
    object.text_at(&["metadata", "uid"])
}

/// Returns the namespace and the name of an object.
fn names(key: &ObjectKey<'_>) -> [String; 2] {
    [key.namespace.unwrap_or_default(), key.name].map(str::to_owned)
}

/// Returns the namespace and the name of the claim that a volume is bound to.
fn claim_of(volume: &Node) -> Option<[String; 2]> {
    let claim = volume.at(&["spec", "claimRef"])?;
    Some(["namespace", "name"].map(|field| claim.text_at(&[field]).to_owned()))
}
