//! What a log is compared with.

use crate::bolt::Snapshot;
use crate::etcd::index::Index;
use crate::etcd::record::KeyValue;
use crate::etcd::wal::entry::Content;
use crate::etcd::wal::read::Wal;
use crate::etcd::wal::request::Request;

/// What a log is compared with.
#[derive(Clone, Copy)]
pub struct Evidence<'a, 'l> {
    /// The database.
    pub base: &'a Snapshot,
    /// Its keys at the revision that it was compacted at.
    pub index: &'a Index,
    /// Its last revision.
    pub revision: i64,
    /// The log beside it.
    pub log: &'l Wal<'a>,
    /// The last entry that the database holds.
    pub applied: u64,
}

impl<'a> Evidence<'a, '_> {
    /// The requests that the database holds, each with its place in the log.
    pub fn requests(&self) -> impl Iterator<Item = (u64, Request<'a>)> + '_ {
        let (first, last) = self.log.range().unwrap_or((1, 0));
        let entries = first..=last.min(self.applied);
        entries.filter_map(|index| Some((index, self.request(index)?)))
    }

    /// The request at this place in the log.
    pub fn request(&self, index: u64) -> Option<Request<'a>> {
        match self.log.entry(index)?.content {
            Content::Request(data) => Request::read(data).ok(),
            Content::Members(_) => None,
        }
    }

    /// What the key was when the database was compacted.
    pub fn find(&self, key: &[u8]) -> Option<KeyValue<'a>> {
        let position = self.index.find(self.base, key).ok()?;
        self.index.get(self.base, position)
    }
}
