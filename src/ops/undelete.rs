//! Brings deleted keys back: opens the database and the source of its history, makes a [`Plan`],
//! and stages the plan's values byte for byte.

use std::collections::{HashMap, HashSet};
use std::path::Path;
use std::sync::Arc;

use os_display::Quotable;

use super::direct::steps::{make_bucket, store_value};
use super::direct::{Source, refused};
use crate::bolt::Snapshot;
use crate::datadir::history::{HistoryRange, old_member};
use crate::datadir::key_files::read_keys;
use crate::etcd::cluster::layout::all_roots;
use crate::etcd::cluster::selector::joined;
use crate::etcd::cluster::undelete::{Databases, Plan, PlanError, Put, Request};
use crate::etcd::mvcc::index::Index;
use crate::etcd::program::Etcd;
use crate::host::failure::{Failure, Result};
use crate::k8s::object::ENCRYPTED;
use crate::keyspace::names::{self, Beside};
use crate::keyspace::{HistorySource, OpenError, Program};
use crate::open::{self, Access, Opened, WalMode, verify_etcd};
use crate::overlay::{Ino, Kind, ViewOptions};
use crate::store::commit::destination::Destination;
use crate::store::open_store::Store;
use crate::store::{damage, database};
use crate::vfs::{self, RenameMode, SetXattr, Vfs};
use crate::view::visible;

/// The arguments of `boltfs etcd undelete`.
#[derive(Debug, Clone, Copy)]
pub struct Undelete<'a> {
    /// The database to edit.
    pub source: &'a Source,
    /// The backup or old `member` to take the values from, instead of the database's own history.
    pub from: Option<&'a Path>,
    /// Keys, directories of keys, or objects as kubectl names them.
    pub names: &'a [std::ffi::OsString],
    /// The namespace of the objects.
    pub namespace: Option<&'a str>,
    /// The revision whose values are taken, if not the last one before the deletion.
    pub revision: Option<i64>,
}

impl Undelete<'_> {
    /// Opens the database, and stages the planned values for a commit to `destination`.
    ///
    /// # Errors
    /// A database cannot be opened, or nothing can be planned. Nothing was changed.
    pub fn stage(&self, destination: &Destination) -> Result<(Store, Arc<Plan>)> {
        let source = Source {
            view: ViewOptions {
                raw: true,
                ..self.source.view.clone()
            },
            ..self.source.clone()
        };
        let (store, plan) = source.open_to_edit_with(destination, |opened| self.plan(opened))?;
        let (vfs, plan) = (store.vfs(), Arc::new(plan));
        damage::check_before_mount(&store);
        vfs.set_history_source(Arc::new(Planned(Arc::clone(&plan))));
        for (key, put) in &plan.puts {
            let staged = stage_key(&vfs, key, put);
            staged.map_err(|e| refused(&store, &visible::key(key), &e))?;
        }
        Ok((store, plan))
    }

    /// Makes the plan, and takes the history out of `opened`.
    fn plan(&self, opened: &mut Opened) -> Result<Plan> {
        verify_etcd(&self.source.database, &opened.snapshot)?;
        let mut backup = self.from.map(|from| self.open_backup(from)).transpose()?;
        let own = take_history(opened, backup.is_none())?;
        let (past, range) = match &mut backup {
            Some(backup) => take_history(backup, true)?,
            None => own,
        };
        let live = &opened.snapshot;
        let check = self.source.view.wal.command("check", &self.source.database);
        let index = Index::latest(live).map_err(|e| Failure::new(e.to_string(), &check))?;
        if index.damaged() > 0 {
            let what = "some of etcd's records cannot be read, so live keys could be overwritten";
            return Err(Failure::new(what, format!("See what to do: {check}")));
        }
        let index = index.with_keys(live, &read_keys(&self.source.view.key_files)?);
        if let Some(revision) = self.revision {
            let next = "Give another revision.";
            Index::at(&past, revision).map_err(|e| Failure::new(e.to_string(), next))?;
            let refusal = range.as_ref().and_then(|range| range.refusal(revision));
            refusal.map_or(Ok(()), Err)?;
        }
        let names = joined(live, &index, self.names);
        let names: Vec<_> = names.iter().map(|name| name.as_encoded_bytes()).collect();
        let databases = Databases {
            roots: &all_roots(live, &index),
            live,
            index: &index,
            past: &past,
            uncertainty: range.as_ref().map(|range| &range.uncertainty),
            is_backup: backup.is_some(),
        };
        let request = Request {
            names: &names,
            namespace: self.namespace,
            revision: self.revision,
        };
        let losses = past.map().losses();
        let plan = Plan::new(databases, &request);
        if past.map().has_lost_since(losses) {
            let what = "the file with the history was truncated while it was read";
            return Err(Failure::new(what, "Nothing was changed. Try again."));
        }
        plan.map_err(|e| Failure::new(e.to_string(), self.advice(&e)))
    }

    fn open_backup(&self, from: &Path) -> Result<Opened> {
        let path = database::find(from, false)?;
        if database::find(&self.source.database, false)? == path {
            let what = "--from names the database that is edited";
            return Err(Failure::new(what, "Omit --from to use its own history."));
        }
        let mut options = open::Options {
            wait: self.source.wait,
            ..open::Options::default()
        };
        options.wal.include_uncommitted = self.source.view.wal.include_uncommitted;
        let opened = open::open(&path, Access::Read, WalMode::Replay, &options)?;
        verify_etcd(&path, &opened.snapshot)?;
        Ok(opened)
    }

    /// Returns the advice on where values that are older than the history may be.
    pub fn older_sources(&self) -> String {
        match old_member(&self.source.database) {
            Some(old) if self.from.is_none() => format!(
                "The history from before the last edit is in the old member: add --from {}, or \
                 --from with a backup.",
                old.maybe_quote()
            ),
            _ => "A backup from before the deletion can supply older values: --from SNAPSHOT."
                .to_owned(),
        }
    }

    fn advice(&self, e: &PlanError) -> String {
        let command = |subcommand| match self.from {
            Some(from) => format!("boltfs {subcommand} {}", from.maybe_quote()),
            None => self
                .source
                .view
                .wal
                .command(subcommand, &self.source.database),
        };
        let list = format!("List the changes: {}", command("etcd log"));
        match e {
            PlanError::Unknown(_) => format!("{} {list}", self.older_sources()),
            PlanError::NotDeleted(_) | PlanError::NotAtRevision(..) => list,
            PlanError::NoName(_) => "Give KIND/NAME, such as namespace/shop.".to_owned(),
            PlanError::Ambiguous(_, keys) => {
                let keys: Vec<_> = keys
                    .iter()
                    .map(|key| visible::key(key).to_string())
                    .collect();
                let keys = crate::view::plural::names(&keys);
                format!("Add -n NAMESPACE, or give one of the keys: {keys}")
            }
            PlanError::OtherNamespace(..) => {
                "Omit -n, or name only keys of that namespace.".to_owned()
            }
            PlanError::NoNamespace(_, name) => {
                let name = visible::line(name);
                format!("Undelete namespace/{name}, or create that namespace first.")
            }
            PlanError::EncryptedMark(_) => format!(
                "Add --encryption-config FILE, or --revision N with a revision before the \
                 deletion. {list}"
            ),
            PlanError::Undecryptable(..) => "kube-apiserver could not read it either. Add the old \
                key to kube-apiserver's key file, and give that file."
                .to_owned(),
            PlanError::OtherCluster => format!(
                "Copy objects between clusters with: {} -n NAMESPACE | kubectl apply \
                 --server-side -f -",
                command("etcd get")
            ),
        }
    }
}

/// Takes the history out of `opened`. If `is_needed`, returns the state with the revisions that the
/// WAL can rebuild, and their range.
fn take_history(
    opened: &mut Opened,
    is_needed: bool,
) -> Result<(Snapshot, Option<Arc<HistoryRange>>)> {
    let history = opened.history.take().filter(|_| is_needed);
    Ok(
        match history.map(|history| history.read()).transpose()?.flatten() {
            Some((snapshot, range)) => (snapshot, Some(range)),
            None => (opened.snapshot.clone(), None),
        },
    )
}

/// Stages one key in the key tree. Keys must be staged in order, so that a key precedes the keys
/// below it.
fn stage_key(vfs: &Vfs, key: &[u8], put: &Put) -> vfs::Result<()> {
    let well_known = Etcd.names();
    let mut dir = vfs.lookup(Ino::ROOT, well_known.tree.as_bytes())?.ino;
    let path = names::path(key, false);
    let mut segments: Vec<_> = path.split(|&byte| byte == b'/').collect();
    let mut name = segments.pop().unwrap_or_default().to_vec();
    // A key that is also a directory has another file name.
    let second_name = |name: &[u8]| match names::beside(name) {
        Beside::Sibling(name) => Ok(name),
        Beside::Inside => Err(vfs::Error::NameTooLong),
    };
    for segment in segments {
        dir = match vfs.lookup(dir, segment) {
            Ok(found) if found.kind == Kind::Directory => found.ino,
            Ok(_) => {
                vfs.rename(
                    dir,
                    segment,
                    dir,
                    &second_name(segment)?,
                    RenameMode::Replace,
                )?;
                make_bucket(vfs, dir, segment)?.ino
            }
            Err(vfs::Error::NotFound) => make_bucket(vfs, dir, segment)?.ino,
            Err(e) => return Err(e),
        };
    }
    if vfs
        .lookup(dir, &name)
        .is_ok_and(|found| found.kind == Kind::Directory)
    {
        name = second_name(&name)?;
    }
    store_value(vfs, dir, &name, Arc::new(put.value.clone().into()))?;
    if put.lease != 0 {
        let (file, lease) = (vfs.lookup(dir, &name)?.ino, format!("{:016x}", put.lease));
        vfs.setxattr(
            file,
            well_known.lease.as_bytes(),
            lease.as_bytes(),
            SetXattr::Any,
        )?;
    }
    Ok(())
}

/// The plan as the history of the edited database. It has no revisions to show, but the validation
/// of the commit needs to know that its ciphertexts were made for their keys.
struct Planned(Arc<Plan>);

impl HistorySource for Planned {
    fn state(&self, _: i64) -> std::result::Result<Option<Snapshot>, OpenError> {
        Ok(None)
    }

    fn oldest(&self) -> Option<i64> {
        None
    }

    fn known_oldest(&self) -> Option<i64> {
        None
    }

    fn own_ciphertexts<'k>(&self, values: &HashMap<&'k [u8], &[u8]>) -> HashSet<&'k [u8]> {
        let own = values.iter().filter(|&(&key, &value)| {
            value.starts_with(ENCRYPTED)
                && self.0.puts.get(key).is_some_and(|put| put.value == value)
        });
        own.map(|(&key, _)| key).collect()
    }
}
