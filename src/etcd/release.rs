//! The release of etcd that a database or a data directory belongs to.
//!
//! The files record two versions, both without the patch release: the cluster version, which is
//! that of the oldest member, and since 3.6 the storage version. A new cluster sets the storage
//! version only after some seconds. The higher of the two counts.

use std::fmt;

use super::buckets::{CLUSTER_BUCKET, META_BUCKET};
use super::meta::{self, CLUSTER_VERSION, Cluster, STORAGE_VERSION};
use super::wal::entry::EntryData;
use super::wal::read::Wal;
use super::wal::request::Request;
use crate::bolt::Snapshot;

/// A minor release of etcd, such as 3.6.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Version {
    major: u32,
    minor: u32,
}

impl Version {
    /// The first release without the v2 API.
    pub const V3_6: Version = Version { major: 3, minor: 6 };
    /// The first release that reads no `.snap` file, and gives raft the bucket `members`.
    pub const V3_7: Version = Version { major: 3, minor: 7 };
    /// The newest release whose files are among the test fixtures.
    pub const NEWEST_TESTED: Version = Version { major: 3, minor: 8 };

    /// Returns the next minor release.
    #[must_use]
    pub fn next(self) -> Version {
        Version { minor: self.minor.saturating_add(1), ..self }
    }

    /// Parses a version such as `3.6.0`.
    fn parse(text: &[u8]) -> Option<Version> {
        let mut numbers = std::str::from_utf8(text).ok()?.split('.');
        Some(Version { major: numbers.next()?.parse().ok()?, minor: numbers.next()?.parse().ok()? })
    }

    /// Returns the version that the metadata of a database records.
    pub fn of_cluster(cluster: &Cluster) -> Option<Version> {
        let parse = |text: &Option<String>| Version::parse(text.as_ref()?.as_bytes());
        parse(&cluster.storage_version).max(parse(&cluster.cluster_version))
    }

    /// Returns the version that `database` records. Reads two keys.
    pub fn of_database(database: &Snapshot) -> Option<Version> {
        storage_version(database).max(cluster_version(database))
    }

    /// Returns the version that a data directory has after the replay of its `wal`. No older
    /// release starts from it. `database` is `None` if the file is lost.
    pub fn of_directory(database: Option<&Snapshot>, wal: &Wal<'_>) -> Option<Version> {
        let applied = database.and_then(meta::applied_index).unwrap_or(0);
        let wal = wal.continuing(applied);
        let replayed_version = wal
            .after(applied)
            .chain(wal.behind_gap())
            .filter_map(|entry| version_set_by(entry.content))
            .last()
            .or_else(|| cluster_version(database?));
        replayed_version.max(database.and_then(storage_version))
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.major, self.minor)
    }
}

fn storage_version(database: &Snapshot) -> Option<Version> {
    Version::parse(meta::value(database, META_BUCKET, STORAGE_VERSION)?)
}

fn cluster_version(database: &Snapshot) -> Option<Version> {
    Version::parse(meta::value(database, CLUSTER_BUCKET, CLUSTER_VERSION)?)
}

/// Returns the cluster version that a WAL entry sets.
fn version_set_by(entry: EntryData<'_>) -> Option<Version> {
    let EntryData::Request(data) = entry else {
        return None;
    };
    match Request::read(data).ok()? {
        Request::ClusterVersion(version) | Request::V2 { path: b"/0/version", value: version } => {
            Version::parse(version)
        }
        _ => None,
    }
}
