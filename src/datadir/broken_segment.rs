//! The copy of a WAL segment that etcd keeps as `NAME.wal.broken` before it truncates the segment.

use std::fs::{self, File};

use os_display::Quotable;

use crate::bolt::Map;
use crate::etcd::directory::DataDir;
use crate::etcd::wal::read::{Segment, Wal};

impl DataDir {
    /// Describes the readable entries that etcd has discarded from the last segment, if any. etcd
    /// takes zeros in the middle of that segment for an interrupted write.
    pub fn discarded_entries(&self) -> Option<String> {
        let paths = fs::read_dir(self.wal())
            .ok()?
            .flatten()
            .map(|entry| entry.path());
        let segment = paths
            .filter(|path| path.extension().is_some_and(|end| end == "wal"))
            .max()?;
        let broken = segment.with_extension("wal.broken");
        let bytes = &Map::of(&File::open(&broken).ok()?).ok()?[..];
        let wal = Wal::read(vec![Segment { name: "", bytes }]);
        wal.damage.iter().find(|damage| !damage.is_last)?;
        Some(format!(
            "etcd has truncated the WAL at damage, and {0} has later entries, up to raft index \
             {1}. If etcd has taken no writes since, put the entries back, and check again: mv \
             {2} {3} && mv {0} {2}",
            broken.maybe_quote(),
            wal.last_entry()?.index,
            segment.maybe_quote(),
            segment.with_extension("wal.truncated").maybe_quote()
        ))
    }
}
