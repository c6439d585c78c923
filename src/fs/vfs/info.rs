//! The content of `.boltfs/info`.

use serde::{Deserialize, Serialize};

use super::options::Mode;
use crate::fs::program::ClusterInfo;

/// The state of a mount. The names and the order of the fields are those of the JSON keys.
///
/// A command may get this from the daemon of an earlier release, so a key that is added needs a default.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Info {
    /// The path of the database.
    pub database: String,
    /// The path of the mount point.
    pub mountpoint: String,
    /// The destination of edits, as a [`Mode::word`].
    pub mode: String,
    /// The file that commits go to, if it is not the database.
    pub output: Option<String>,
    /// The backup file that the first commit creates.
    pub backup: Option<String>,
    /// The time of the mount, in UTC and RFC 3339 format.
    pub started: String,
    /// The user ID of the daemon.
    pub user: u32,
    /// The release of the daemon.
    pub version: String,
    /// The process ID of the daemon.
    pub pid: u32,
    /// True if edits are refused.
    pub read_only: bool,
    /// True with `--raw`.
    pub raw: bool,
    /// The argument of `--values`.
    pub values: String,
    /// The path of the journal, if there is one.
    pub journal: Option<String>,
    /// The number of uncommitted changes.
    pub pending: u64,
    /// The last transaction that this mount has committed.
    pub committed: Option<u64>,
    /// The transaction that was mounted.
    pub txid: u64,
    /// The meta page that was mounted, 0 or 1.
    pub meta: u8,
    /// The transaction of the other meta page, if that is the newer one.
    pub newer: Option<u64>,
    /// The page size in bytes.
    pub page_size: u32,
    /// The high-water mark of the base.
    pub pages: u64,
    /// The length of the file in bytes, when it was mounted.
    pub file_size: u64,
    /// True if the base has a freelist.
    pub freelist_stored: bool,
    /// The number of buckets, including inline ones. `None` if counting would take too long.
    pub buckets: Option<u64>,
    /// The number of keys. `None` if counting would take too long.
    pub keys: Option<u64>,
    /// The cluster, if this is a database of etcd.
    pub etcd: Option<ClusterInfo>,
    /// True with `--int`. Otherwise the key is absent.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub int: bool,
}

impl Info {
    /// Returns true if the mount has this mode.
    pub fn has_mode(&self, mode: Mode) -> bool {
        self.mode == mode.word()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// Returns what 2.0.0 sends for a database of etcd.
    fn released() -> Value {
        let etcd = json!({
            "directory": ".etcd", "revision": 9, "oldest_revision": null, "raised_by": null,
            "keys": 4, "consistent_index": u64::MAX, "term": null, "storage_version": null,
            "members": 3, "alarms": ["NOSPACE"], "auth": false,
        });
        json!({
            "database": "/db", "mountpoint": "/mnt", "mode": "read-write", "output": null,
            "backup": null, "started": "2026-01-02T03:04:05Z", "user": 1000, "version": "2.0.0",
            "pid": 42, "read_only": false, "raw": false, "values": "all", "journal": null,
            "pending": 0, "committed": null, "txid": u64::MAX, "meta": 1, "newer": null,
            "page_size": 4096, "pages": 6, "file_size": 32768, "freelist_stored": true,
            "buckets": null, "keys": null, "etcd": etcd,
        })
    }

    /// Parses `sent`, and asserts that the result is written as the same text.
    fn round_trip(sent: &Value) -> Info {
        let info = Info::deserialize(sent).unwrap();
        assert_eq!(json!(info).to_string(), sent.to_string());
        info
    }

    #[test]
    fn keys_keep_their_order_and_their_nulls() {
        let mut sent = released();
        assert!(round_trip(&sent).has_mode(Mode::ReadWrite));
        sent["etcd"] = Value::Null;
        assert_eq!(round_trip(&sent).etcd, None);
    }

    #[test]
    fn int_is_the_last_key_or_absent() {
        let mut sent = released();
        assert!(!round_trip(&sent).int);
        sent["int"] = true.into();
        assert!(round_trip(&sent).int);
    }
}
