//! Finds the PersistentVolumes whose claim a state lacks. Kubernetes releases such a volume, and
//! deletes its data if the reclaim policy is Delete.

use super::audit::LiveKeys;
use crate::etcd::mvcc::record::KeyValue;
use crate::k8s::object;

/// Returns the sorted names of the bound volumes whose claim is missing, or has another UID.
/// Encrypted objects are not read.
pub fn without_claim(live: &LiveKeys<'_>) -> Vec<String> {
    let mut names: Vec<_> =
        live.by_key().values().filter_map(|kv| unclaimed_volume(live, kv)).collect();
    names.sort_unstable();
    names
}

/// Returns the name of the object in `kv`, if it is a bound volume whose claim `live` lacks.
fn unclaimed_volume(live: &LiveKeys<'_>, kv: &KeyValue<'_>) -> Option<String> {
    let (root, name) = str::from_utf8(kv.key).ok()?.split_once("/persistentvolumes/")?;
    let volume = object::read(kv.value)?;
    let [namespace, claim_name, uid] =
        ["namespace", "name", "uid"].map(|field| volume.text_at(&["spec", "claimRef", field]));
    if uid.is_empty() {
        // Without a UID, the volume is free, or only reserved for a claim of that name.
        return None;
    }
    if volume.text_at(&["status", "phase"]) == "Released" {
        // Kubernetes had already seen the deletion of the claim.
        return None;
    }
    let key = format!("{root}/persistentvolumeclaims/{namespace}/{claim_name}");
    let Some(stored_claim) = live.by_key().get(key.as_bytes()) else {
        return Some(name.to_owned());
    };
    // A claim that cannot be read, such as an encrypted one, is taken to be the right one.
    let claim = object::read(stored_claim.value)?;
    if claim.text_at(&["metadata", "uid"]) != uid {
        // The volume is bound to another claim of the same name.
        return Some(name.to_owned());
    }
    None
}
