//! Where commits go to if a database lies in etcd's data directory.

use std::path::{Path, PathBuf};

use nix::unistd::{AccessFlags, access};
use os_display::Quotable;
use parking_lot::Mutex;

use super::key_files::read_keys;
use crate::bolt::{DbFile, Snapshot};
use crate::etcd::directory::DataDir;
use crate::etcd::is_etcd;
use crate::etcd::meta::Cluster;
use crate::etcd::wal::force_new_cluster::ForceNewCluster;
use crate::host::failure::{Failure, Result};
use crate::overlay::Look;
use crate::store::goal::Goal;
use crate::store::opened::{Around, Store};

/// Makes the file system of `snapshot`, which was read from `file`, with what lies around it and
/// the keys of its encrypted objects. It will be mounted at `point`.
///
/// # Errors
/// A key file cannot be read, or no commit could be made; and as [`Store::new`].
pub fn store(
    mut look: Look,
    goal: Goal,
    point: &Path,
    file: DbFile,
    snapshot: Snapshot,
) -> Result<Store> {
    look.secrets = Some(read_keys(&look.key_files)?);
    let is_edited = goal.writes_database() && !look.read_only;
    let directory = match is_edited {
        true => DataDirTarget::of(&file, &snapshot)?,
        false => None,
    };
    let around = directory.map(|directory| Box::new(directory) as Box<dyn Around>);
    Store::new(look, goal, point, (file, snapshot), around)
}

/// The data directory of a database that is edited.
pub struct DataDirTarget {
    pub directory: DataDir,
    /// The number of the member whose directory it is.
    pub own: u64,
    /// Members that have started.
    members: usize,
    /// Where the first commit has put the old `member`.
    pub kept: Mutex<Option<PathBuf>>,
}

impl DataDirTarget {
    /// The directory that `file` is in, if that is etcd's.
    ///
    /// # Errors
    /// No commit could be made to it.
    pub fn of(file: &DbFile, base: &Snapshot) -> Result<Option<DataDirTarget>> {
        let Some(directory) = DataDir::of_database(file.path()).filter(|_| is_etcd(base)) else {
            return Ok(None);
        };
        let own = directory.open_wal()?.own_member();
        let shown = directory.member().maybe_quote();
        if ForceNewCluster::new(base, own).is_none() {
            return Err(Failure::new(
                format!("{shown} is of member {own:x}, and the database does not know its name"),
                "Look with -r, or edit a copy, and make a directory of that: boltfs etcd restore \
                 COPY DIR --name NAME --peer-url URL",
            ));
        }
        let around = directory.member().parent().unwrap_or(directory.member());
        if let Err(e) = access(around, AccessFlags::W_OK | AccessFlags::X_OK) {
            return Err(Failure::new(
                format!(
                    "a commit replaces {shown} by a new one, and none can be made in {}: {}",
                    around.maybe_quote(),
                    e.desc()
                ),
                "To look only, mount it with -r; to edit it, work as a user who may, or add \
                 --output FILE.",
            ));
        }
        let members = Cluster::read(base).members;
        let started = members.iter().filter(|member| !member.name.is_empty());
        Ok(Some(DataDirTarget {
            directory,
            own,
            members: started.count(),
            kept: Mutex::new(None),
        }))
    }

    /// What a person should know after a commit.
    pub fn notes(&self) -> Vec<String> {
        let Some(kept) = self.kept.lock().clone() else {
            return Vec::new();
        };
        let mut notes = vec![format!(
            "etcd starts from it as before, as a cluster of one. What was there is in {}: remove \
             it when all is well",
            kept.maybe_quote()
        )];
        if self.members > 1 {
            notes.push(
                "the other members do not belong to this cluster any more: stop each, empty its \
                 data directory, and let it join (etcdctl member add)"
                    .to_owned(),
            );
        }
        notes
    }
}
