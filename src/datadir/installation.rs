//! The program that runs etcd on a data directory, as far as it changes how a member starts or joins.

use std::path::{Path, PathBuf};

use crate::etcd::directory::DataDir;
use crate::host::terminal::message::Note;
use crate::host::text::quote::Quotable;

/// The flags without which a member with an empty data directory starts a cluster of its own.
pub const JOIN_FLAGS: &str =
    "--initial-cluster-state existing and the --initial-cluster that etcdctl has printed";

/// The steps with which a server of k3s or RKE2 joins the cluster of a running one.
pub const JOIN_SERVER: &str = "point `server:` and `token:` to a running server, remove any \
                               `cluster-init`, move server/db away, and start the service";

/// The program that runs etcd.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Installation {
    /// etcd itself. The operator adds a member with `etcdctl member add`. It is added as a voter:
    /// learners that etcd 3.5.1 to 3.5.19 has promoted can keep etcd 3.6 from starting.
    Plain,
    /// k3s or RKE2. A server that joins reads the member list first, and then adds itself. After
    /// `etcdctl member add`, a cluster of one has no quorum to answer that request.
    K3s {
        /// The file that marks the directory of a removed member, if it exists.
        tombstone: Option<PathBuf>,
    },
}

impl Installation {
    /// Examines the data directory at `path`, as the user has given it.
    pub fn at(path: &Path) -> Installation {
        Installation::of(&DataDir::at(path))
    }

    /// Examines the directory that contains the `member` of `directory`. A copy of k3s's directory
    /// has another path, but still has the files `name` and `config`.
    pub fn of(directory: &DataDir) -> Installation {
        let root = directory.member().parent().unwrap_or(directory.member());
        let has_files = root.join("name").is_file() && root.join("config").is_file();
        if !root.ends_with("server/db/etcd") && !has_files {
            return Installation::Plain;
        }
        let tombstone = root.join("tombstone");
        Installation::K3s { tombstone: tombstone.exists().then_some(tombstone) }
    }

    /// Examines the data directories of one cluster. A copy may have lost the signs of k3s.
    pub fn of_members<'p>(paths: impl IntoIterator<Item = &'p Path>) -> Installation {
        let mut installations = paths.into_iter().map(Installation::at);
        installations.find(|found| *found != Installation::Plain).unwrap_or(Installation::Plain)
    }

    /// Returns the step that must precede the start of a new `member`, if there is one.
    pub fn step_before_start(&self) -> Option<Note> {
        let Installation::K3s { tombstone: Some(tombstone) } = self else {
            return None;
        };
        let step = Note::step("remove the tombstone, or k3s and RKE2 will not use this directory");
        Some(step.run(format!("rm {}", tombstone.as_os_str().maybe_quote())))
    }

    /// Says how a member that its cluster has removed joins again.
    pub fn how_to_rejoin(&self) -> String {
        match self {
            Installation::Plain => format!(
                "move its data directory and any --wal-dir away, run `etcdctl member add`, and \
                 start it with {JOIN_FLAGS}"
            ),
            Installation::K3s { .. } => JOIN_SERVER.to_owned(),
        }
    }

    /// Says how a cluster with quorum replaces a damaged member. This brings no deleted key back.
    pub fn how_to_replace(&self) -> String {
        format!("run `etcdctl member remove`, {}", self.how_to_rejoin())
    }
}
