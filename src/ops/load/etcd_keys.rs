//! Stages the lines whose path starts with `.etcd/` or with a slash as writes to etcd's keys.

use std::collections::HashMap;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;

use super::spool::{EtcdKey, Spool, SpoolKind, SpoolRecord, bad_line, spool_failure};
use super::value::put;
use crate::fs::program::TREE;
use crate::fs::vfs::{self, Vfs};
use crate::guard::rules;
use crate::host::failure::{Failure, Result};
use crate::host::terminal::logging;
use crate::host::terminal::message::{Message, Note};
use crate::host::terminal::progress::Phase;
use crate::host::text::plural::count;
use crate::host::text::quote::Quotable;
use crate::host::text::visible;
use crate::ops::direct::value::read_value;
use crate::ops::direct::{etcd_key, vfs_failure};
use crate::store::Store;
use crate::value::dump::shown::{LineValue, Listing};

/// The fate of the lease in a line.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Lease {
    Kept,
    /// The database has no such lease, and the key has no other.
    Missing,
    /// The key exists, and a commit never changes the lease of an existing key.
    Unchanged,
}

/// Refuses an input with etcd's keys for a database that is not etcd's.
pub(super) fn refuse_any(spool: &Spool) -> Result<()> {
    let Some(first) = spool.etcd_keys.first() else {
        return Ok(());
    };
    Err(Failure::of(format!("line {} of {} is a key of etcd", first.line, spool.name))
        .with(Note::fact("nothing was written"))
        .with(Note::hint("load it into an existing etcd snapshot or data directory"))
        .with_all(
            first.is_operand.then(|| Note::hint("for a bucket, leave out the leading slash")),
        ))
}

/// Warns if the input lists `.etcd/` for a database that is not etcd's. The listing of a real bucket
/// of this name has a line for the bucket.
pub(super) fn warn_of_raw_bucket(spool: &Spool) {
    let mut top_level = spool.root().map_while(std::result::Result::ok);
    if top_level.any(|record| record.key == TREE.as_bytes() && record.kind == SpoolKind::Implied) {
        let warning = format!("the database is not etcd's, so {TREE} is an ordinary bucket in it");
        let hint = Note::hint("load etcd's keys into an existing etcd snapshot or data directory");
        logging::warn(Message::warning(warning).with(hint));
    }
}

/// Stages the etcd keys of `spool`. A key that cannot get its lease is an unsafe edit.
/// Returns a line whose `shown` is the stored value, and overrides other bytes.
pub(super) fn stage(store: &Store, spool: &mut Spool, listing: Listing) -> Result<Option<u64>> {
    let mut keys = std::mem::take(&mut spool.etcd_keys);
    for EtcdKey { line, key, .. } in keys.iter_mut().filter(|key| key.is_operand) {
        *key = etcd_key::key_to_write(store, OsStr::from_bytes(key)).map_err(|failure| {
            bad_line(&spool.name, *line, &failure.what(), failure.notes().first().cloned())
        })?;
    }
    for record in spool.root() {
        let record = record.map_err(|e| spool_failure(&e))?;
        if record.key == TREE.as_bytes() && !record.kind.is_key() {
            collect(record, &mut keys)?;
        }
    }
    // The keys below a key come first: a file with a name of full length cannot make way for them.
    keys.sort_unstable_by(|a, b| b.key.cmp(&a.key));
    let vfs = store.vfs();
    let view = &vfs.options().view;
    let decrypts = view.decryption_keyring().is_some_and(|keyring| !keyring.is_empty());
    let as_stored = vfs.program().filter(|_| decrypts && !keys.is_empty());
    let as_stored =
        as_stored.and_then(|etcd| etcd.open(vfs.snapshot(), None, None, view.names).ok());
    let mut lines = HashMap::new();
    let mut lost_leases = Vec::new();
    let mut ignored_edit = None;
    let tick = store.progress.each(Phase::Staging, keys.len() as u64);
    for EtcdKey { line, key, mut value, lease, .. } in keys {
        tick();
        let shown = visible::key(&key);
        if let Some(other) = lines.insert(key.clone(), line) {
            let why = format!("{shown} is on line {} already", other.min(line));
            return Err(bad_line(&spool.name, other.max(line), &why, None));
        }
        let place = || format!("line {line} of {}: {shown}", spool.name);
        if value.overrides
            && let Some(entry) = etcd_key::find_live(&vfs, &key)
            && let Ok(Some(old)) = read_value(&vfs, &entry)
            && listing.shows(&old, &value.bytes)
        {
            ignored_edit = Some(line);
        }
        // The commit compares plaintexts, so the stored ciphertext would count as a change.
        if as_stored.as_ref().and_then(|tree| tree.value(vfs.snapshot(), &key))
            == Some(&value.bytes)
            && let Some(entry) = etcd_key::find_live(&vfs, &key)
            && let Ok(Some(plaintext)) = read_value(&vfs, &entry)
        {
            value = LineValue::stored(plaintext);
        }
        match stage_key(&vfs, &key, value, lease).map_err(|e| vfs_failure(store, &place(), &e))? {
            Lease::Kept => {}
            fate => lost_leases.push((fate, shown.to_string())),
        }
    }
    let database = store.path().maybe_quote();
    for (fate, problem) in [
        (Lease::Missing, format!("would never expire: {database} lacks the lease")),
        (Lease::Unchanged, format!("would keep the expiry that {database} has, not the input's")),
    ] {
        let mut affected = lost_leases.iter().rev().filter(|(other, _)| *other == fate);
        if let Some((_, first)) = affected.next() {
            let keys = match affected.count() as u64 {
                0 => first.clone(),
                more => format!("{first} and {}", count(more, "other key")),
            };
            store.add_unsafe(rules::LOST_LEASE, [format!("{keys} {problem}")]);
        }
    }
    Ok(ignored_edit)
}

/// Adds the keys below `tree`, the record of `.etcd`, to `keys`.
fn collect(tree: SpoolRecord<'_>, keys: &mut Vec<EtcdKey>) -> Result<()> {
    let mut stack = vec![(Vec::new(), tree.children())];
    while let Some((prefix, records)) = stack.last_mut() {
        let Some(record) = records.next() else {
            stack.pop();
            continue;
        };
        let record = record.map_err(|e| spool_failure(&e))?;
        let key = [prefix, &b"/"[..], record.key].concat();
        if record.kind.is_key() {
            keys.push(EtcdKey {
                line: record.line,
                key,
                is_operand: false,
                value: record.value(),
                lease: None,
            });
        } else {
            stack.push((key, record.children()));
        }
    }
    Ok(())
}

fn stage_key(vfs: &Vfs, key: &[u8], value: LineValue, lease: Option<i64>) -> vfs::Result<Lease> {
    let find = || etcd_key::find_live(vfs, key).map(|entry| entry.attr.ino);
    let existing = lease.and_then(|_| find());
    let (dir, step) = etcd_key::make_place(vfs, key)?;
    put(vfs, dir, &step, value)?;
    let Some(lease) = lease else {
        return Ok(Lease::Kept);
    };
    Ok(match existing.map(|ino| vfs.lease(ino)) {
        Some(old) if old == Some(lease) => Lease::Kept,
        None | Some(None) if !vfs.has_lease(lease) => Lease::Missing,
        Some(_) => Lease::Unchanged,
        None => {
            vfs.set_sequence(find().ok_or(vfs::Error::NotFound)?, lease.cast_unsigned())?;
            Lease::Kept
        }
    })
}
