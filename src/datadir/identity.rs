//! The members of a data directory's recovered state, with the names and peer URLs that it lacks.

use super::diagnosis::DirectoryFiles;
use crate::bolt::Snapshot;
use crate::datadir::input::Input;
use crate::etcd::membership::confirmed;
use crate::etcd::meta::{Cluster, Member};
use crate::etcd::wal::members::{Traces, identifies};
use crate::etcd::wal::read::Wal;

impl DirectoryFiles {
    /// Returns the members of `state`. If the member that wrote `wal` is missing there or has no
    /// name, looks for the members in the other files of the directory and in the `inputs`.
    pub(super) fn members(&self, state: &Snapshot, wal: &Wal<'_>, inputs: &[Input]) -> Vec<Member> {
        let cluster = Cluster::read(state);
        if identifies(&cluster.members, wal.metadata.member) {
            return self.confirm(cluster.members.clone(), &cluster, wal);
        }
        let received = self.received.iter().map(|received| &received.database.snapshot);
        let databases: Vec<_> =
            received.chain(inputs.iter().map(|input| &input.state)).map(Cluster::read).collect();
        let traces = Traces {
            snap_files: &self.directory.snap_files(),
            databases: &databases,
            pages: &self.map,
        };
        let members = traces.members(&cluster, wal).unwrap_or_else(|| cluster.members.clone());
        self.confirm(members, &cluster, wal)
    }

    /// Returns the members that `state` itself lists, as far as `wal` confirms them.
    pub(super) fn listed_members(&self, state: &Snapshot, wal: &Wal<'_>) -> Vec<Member> {
        let cluster = Cluster::read(state);
        self.confirm(cluster.members.clone(), &cluster, wal)
    }

    fn confirm(&self, members: Vec<Member>, state: &Cluster, wal: &Wal<'_>) -> Vec<Member> {
        if self.wal.is_some() {
            return confirmed::in_state(members, state, wal);
        }
        // The `.snap` file has the names even if the WAL is lost.
        let snap_file = self.directory.newest_snap_file();
        let mut wal = wal.clone();
        wal.snap_file = snap_file.as_deref();
        confirmed::in_state(members, state, &wal)
    }
}
