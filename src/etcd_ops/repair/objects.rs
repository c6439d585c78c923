//! Decides whether the inputs of `--from` mend the undecodable Kubernetes objects of a data
//! directory that has no other damage.
//!
//! A bad sector inside a value leaves the pages and the record well-formed. If the WAL no longer has
//! the put, only a backup tells such damage from an object that a client has written that way.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::bolt::Snapshot;
use crate::datadir::audit::LiveKeys;
use crate::datadir::startup::{Fault, Symptom};
use crate::etcd_ops::verdict::records::EtcdReport;
use crate::host::text::plural::count;

/// Compares the states that a repair gives `without` and `with` its inputs. Returns the fault of the
/// directory, if the live keys differ only in `undecodable` objects, which decode in the second
/// state and have the same `mod_revision` there.
pub fn find_fault(
    undecodable: &BTreeSet<Vec<u8>>,
    without: &Snapshot,
    with: &Snapshot,
) -> Option<Fault> {
    let (old, new) = (LiveKeys::read(without).ok()?, LiveKeys::read(with).ok()?);
    if old.count() != new.count() {
        return None;
    }
    let still_undecodable = EtcdReport::check(with, &Arc::default())?.undecodable;
    let mut mended = 0;
    for (&key, before) in old.by_key() {
        let after = new.by_key().get(key)?;
        if after == before {
            continue;
        }
        let now_decodes = undecodable.contains(key) && !still_undecodable.contains(key);
        if !now_decodes || after.mod_revision != before.mod_revision {
            return None;
        }
        mended += 1;
    }
    let cause = format!("the database has {}, intact in an input", count(mended, "corrupt object"));
    (mended > 0).then_some(Fault { symptom: Symptom::WrongKeys, cause })
}
