//! The name and the peer URL of a data directory's member, if its recovered state lacks them.

use super::diagnosis::DirectoryFiles;
use super::input::Input;
use crate::bolt::Snapshot;
use crate::etcd::membership::members::traces::{Traces, identifies};
use crate::etcd::meta::{Cluster, Member};
use crate::etcd::wal::read::Wal;

impl DirectoryFiles {
    /// Returns the members of `state`. If these lack the member of `wal` or its name, returns the
    /// members according to any file of the directory or the `inputs` that has them.
    pub(super) fn members(&self, state: &Snapshot, wal: &Wal<'_>, inputs: &[Input]) -> Vec<Member> {
        let state = Cluster::read(state);
        if identifies(&state.members, wal.metadata.member) {
            return state.members;
        }
        let received = self
            .received
            .iter()
            .map(|received| &received.database.snapshot);
        let databases: Vec<_> = received
            .chain(inputs.iter().map(|input| &input.state))
            .map(Cluster::read)
            .collect();
        let traces = Traces {
            snap_files: &self.directory.snap_files(),
            databases: &databases,
            pages: &self.map,
        };
        traces.members(&state, wal).unwrap_or(state.members)
    }
}
