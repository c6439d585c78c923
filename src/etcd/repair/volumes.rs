//! Finds the PersistentVolumes whose claim a state lacks. Kubernetes releases such a volume, and
//! deletes its data if the reclaim policy is Delete.

use super::audit::LiveKeys;
use crate::etcd::mvcc::record::KeyValue;
use crate::k8s::object;

/// Returns the sorted names of the bound volumes whose claim is missing, or has another UID.
/// Encrypted objects are not read.
pub fn without_claim(live: &LiveKeys<'_>) -> Vec<String> {
    let unclaimed = |kv: &KeyValue<'_>| {
        let (root, name) = str::from_utf8(kv.key).ok()?.split_once("/persistentvolumes/")?;
        let volume = object::read(kv.value)?;
        let [namespace, claim, uid] =
            ["namespace", "name", "uid"].map(|field| volume.text_at(&["spec", "claimRef", field]));
        // Without a UID, the volume is only reserved for a claim of that name.
        if uid.is_empty() || volume.text_at(&["status", "phase"]) == "Released" {
            return None;
        }
        let key = format!("{root}/persistentvolumeclaims/{namespace}/{claim}");
        let has_claim = live.by_key().get(key.as_bytes()).is_some_and(|claim| {
            object::read(claim.value).is_none_or(|claim| claim.text_at(&["metadata", "uid"]) == uid)
        });
        (!has_claim).then(|| name.to_owned())
    };
    let mut names: Vec<_> = live.by_key().values().filter_map(unclaimed).collect();
    names.sort_unstable();
    names
}
