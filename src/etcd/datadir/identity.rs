//! The name and the peer URL of a data directory's member, if its recovered state lacks them.

use super::diagnosis::DirectoryFiles;
use crate::bolt::Snapshot;
use crate::etcd::membership::members::{Traces, identifies};
use crate::etcd::meta::{Cluster, Member};
use crate::etcd::repair::input::Input;
use crate::etcd::wal::read::Wal;

impl DirectoryFiles {
    /// Returns the members of `state`. If the member that wrote `wal` is missing there or has no
    /// name, looks for the members in the other files of the directory and in the `inputs`.
    pub(in crate::etcd) fn members(
        &self,
        state: &Snapshot,
        wal: &Wal<'_>,
        inputs: &[Input],
    ) -> Vec<Member> {
        let cluster = Cluster::read(state);
        if identifies(&cluster.members, wal.metadata.member) {
            return cluster.members;
        }
        let received = self.received.iter().map(|received| &received.database.snapshot);
        let databases: Vec<_> =
            received.chain(inputs.iter().map(|input| &input.state)).map(Cluster::read).collect();
        let traces = Traces {
            snap_files: &self.directory.snap_files(),
            databases: &databases,
            pages: &self.map,
        };
        traces.members(&cluster, wal).unwrap_or(cluster.members)
    }
}
