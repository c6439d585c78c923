//! Recognizes a database that etcd has created anew, from the WAL of a restored cluster.
//!
//! Up to 3.6, etcd starts without its database if the `.snap` files are gone too, and applies the
//! WAL to an empty one. Missing `.snap` files prove nothing: they can be deleted beside an intact
//! database, and 3.8 writes none. The proof is in the records. Those of a recreated database all
//! come from the WAL, in its order. An intact one also has those of the restored snapshot.

use std::collections::HashSet;

use super::root::EtcdRoot;
use crate::bolt::raw::RawFile;
use crate::etcd::mvcc::record::Record;
use crate::etcd::release::Version;
use crate::etcd::wal::entry::{EntryData, RaftEntry};
use crate::etcd::wal::read::Wal;
use crate::etcd::wal::request::{Operation, Request};
use crate::etcd::wal::timeline::EMPTY_REVISION;

/// The puts in all branches of a request: key and value. `None` keeps the current value.
type Puts<'a> = HashSet<(&'a [u8], Option<&'a [u8]>)>;

/// Returns true if `wal` is that of a restored cluster, and explains every put below `root`.
pub(super) fn is_recreated<'a>(file: &RawFile<'a>, root: &EtcdRoot<'a>, wal: &Wal<'_>) -> bool {
    // With a `.snap` file, or since 3.7, etcd does not start without its database.
    if !wal.is_restored()
        || wal.snap_file.is_some()
        || root.compacted > 0
        || Version::of_cluster(&root.small_buckets(file).intact.cluster()) >= Some(Version::V3_7)
    {
        return false;
    }
    let applied = wal.all_entries().take_while(|entry| entry.index <= root.applied);
    let mut matcher = RequestMatcher {
        writes: applied.filter_map(puts_of),
        revision: EMPTY_REVISION,
        puts: Puts::new(),
    };
    let is_explained = file
        .walk_bucket(&root.records)
        .filter_map(|part| part.leaf)
        .flat_map(|leaf| {
            (0..leaf.count()).filter_map(move |at| Record::read(&leaf.leaf(at).ok()?).ok())
        })
        .filter(|record| !record.key.is_tombstone)
        .all(|record| matcher.advance_to(&record));
    is_explained && matcher.revision > EMPTY_REVISION
}

/// Matches records with the earliest requests that can have written them.
struct RequestMatcher<'a, I> {
    /// The requests after the last matched one that can create a revision.
    writes: I,
    /// The revision of the last matched record.
    revision: i64,
    /// The puts of the last matched request.
    puts: Puts<'a>,
}

impl<'a, I: Iterator<Item = Puts<'a>>> RequestMatcher<'a, I> {
    /// Advances to the request that has written `record`. Returns false if there is none. Each
    /// revision takes a request of its own; a request that has failed creates none.
    fn advance_to(&mut self, record: &Record<'_>) -> bool {
        let key = record.kv.key;
        let value = record.kv.value;
        let has_put =
            |puts: &Puts<'_>| puts.contains(&(key, Some(value))) || puts.contains(&(key, None));
        while self.revision < record.key.revision.main || !has_put(&self.puts) {
            let Some(puts) = self.writes.next() else {
                return false;
            };
            self.puts = puts;
            // Once the record's revision is reached, the requests that are skipped count as failed.
            self.revision = record.key.revision.main.min(self.revision + 1);
        }
        true
    }
}

/// Returns the puts of `entry`, or `None` if it cannot create a revision.
fn puts_of(entry: RaftEntry<'_>) -> Option<Puts<'_>> {
    let EntryData::Request(data) = entry.content else {
        return None;
    };
    let mut puts = Puts::new();
    match Request::read(data).ok()? {
        Request::Revoke(_) => {}
        request => request.into_txn()?.visit(&mut |operation| {
            if let Operation::Put(put) = *operation {
                puts.insert((put.key, (!put.ignore_value).then_some(put.value)));
            }
        }),
    }
    Some(puts)
}
