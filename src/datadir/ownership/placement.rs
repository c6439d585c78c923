//! The verdicts on a backup, and the decision table for one that the WAL does not continue.

use crate::etcd::wal::continuity::{Continuity, Mismatch};

/// The answer to the question whether a backup is a state of a cluster's own history.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Ownership {
    /// Some records agree, and none contradicts.
    #[error("their records agree")]
    Own,
    /// Nothing ties the backup to the cluster, and nothing contradicts it.
    #[error("no record shows that they have the same history, and member IDs are no proof")]
    Unproved,
    /// Older records agree, and newer ones contradict: one of the two has gone back in time.
    #[error("their histories have diverged, as after a rollback: each has writes of its own")]
    Diverged,
    /// Records contradict, and no common history shows.
    #[error("they have different records at the same revisions, as two clusters do")]
    Foreign,
}

/// The place of a backup in the raft log of a data directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BackupPosition {
    /// The WAL goes on from the backup's `consistent_index`, perhaps after a gap.
    Continued(Continuity),
    /// The backup has the writes of the WAL.
    Ahead(Mismatch),
    /// The backup is from before the restore or the repair with which the raft log began. Its
    /// `consistent_index` and its members mean nothing there.
    Earlier(Mismatch),
}

/// The places that raft indexes, member IDs and revisions leave for a backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Order {
    /// Before the start of the raft log.
    Earlier,
    /// After the end of the WAL.
    Later,
    Either,
    /// Only within the WAL, which contradicts it there.
    Neither,
}

/// The part of a WAL's committed puts that a backup has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum WalPuts {
    /// Like `Found`, with more puts than chance explains, and no differing record.
    Proved,
    /// Some puts. The others may have failed, or have been compacted.
    Found,
    /// No put, and none is clearly missing.
    Unknown,
    /// Many puts, but others are missing.
    Partly,
    /// Puts are missing, and no more are found than chance explains.
    Lacking,
}

/// The facts about a backup that a WAL does not continue.
#[derive(Debug, Clone, Copy)]
pub(super) struct Evidence {
    /// The verdict of the records alone.
    pub by_records: Ownership,
    pub order: Order,
    pub puts: WalPuts,
    /// A compaction may have removed records from the backup.
    pub is_compacted: bool,
    /// The cluster is seen at the backup's last revision, or later.
    pub is_seen: bool,
    /// The backup has a record of the cluster, or a put of the WAL.
    pub has_common_write: bool,
}

impl Evidence {
    /// Returns the verdict and the place. The first row that matches decides.
    pub fn place(self, mismatch: Mismatch) -> (Ownership, BackupPosition) {
        use Order::{Earlier, Either, Later};
        use Ownership::{Diverged, Foreign, Own, Unproved};
        use WalPuts::{Found, Lacking, Proved, Unknown};

        let (ahead, earlier) = (BackupPosition::Ahead(mismatch), BackupPosition::Earlier(mismatch));
        match (self.order, self.puts, self.by_records) {
            (Later | Either, Proved, Unproved) => (Own, ahead),
            (Later | Either, Proved | Found, verdict) | (Later, Unknown, verdict) => {
                (verdict, ahead)
            }
            (_, _, Foreign) => (Foreign, earlier),
            // Old records also agree with a backup from after the point of a rollback.
            (Earlier | Either, Unknown | Lacking, Own) if !self.is_seen => (Unproved, earlier),
            (Earlier | Either, Unknown | Lacking, verdict) => (verdict, earlier),
            // A later backup may have deleted the keys of the WAL, and compacted their records.
            (Later | Either, _, Own | Unproved) if self.is_compacted => (Unproved, ahead),
            _ if self.has_common_write => (Diverged, earlier),
            _ => (Foreign, earlier),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Order::{Earlier, Either, Later, Neither};
    use super::Ownership::{Diverged, Foreign, Own, Unproved};
    use super::WalPuts::{Found, Lacking, Partly, Proved, Unknown};
    use super::*;

    const MISMATCH: Mismatch = Mismatch::Members(1);
    const AHEAD: BackupPosition = BackupPosition::Ahead(MISMATCH);
    const EARLIER: BackupPosition = BackupPosition::Earlier(MISMATCH);

    fn facts(order: Order, puts: WalPuts, by_records: Ownership) -> Evidence {
        let has_common_write = matches!(by_records, Own | Diverged);
        Evidence { by_records, order, puts, is_compacted: false, is_seen: false, has_common_write }
    }

    #[test]
    fn each_kind_of_backup_gets_its_place() {
        let seen = Evidence { is_seen: true, ..facts(Either, Lacking, Own) };
        let compacted = Evidence { is_compacted: true, ..facts(Later, Lacking, Own) };
        for (backup, evidence, expected) in [
            ("newer than the directory", facts(Later, Found, Own), (Own, AHEAD)),
            ("tied only by the WAL", facts(Later, Proved, Unproved), (Own, AHEAD)),
            ("tied by too few puts", facts(Either, Found, Unproved), (Unproved, AHEAD)),
            ("much newer", compacted, (Unproved, AHEAD)),
            ("from before a repair", seen, (Own, EARLIER)),
            ("perhaps abandoned", facts(Either, Lacking, Own), (Unproved, EARLIER)),
            ("abandoned", facts(Later, Partly, Own), (Diverged, EARLIER)),
            ("with other records", facts(Either, Lacking, Foreign), (Foreign, EARLIER)),
            ("with other writes", facts(Neither, Lacking, Unproved), (Foreign, EARLIER)),
        ] {
            assert_eq!(evidence.place(MISMATCH), expected, "{backup}");
        }
    }

    #[test]
    fn unknown_is_neither_a_contradiction_nor_a_proof() {
        for order in [Earlier, Later, Either] {
            let verdict = |by_records| facts(order, Unknown, by_records).place(MISMATCH).0;
            assert!(matches!(verdict(Own), Own | Unproved), "{order:?}");
            for by_records in [Unproved, Diverged, Foreign] {
                assert_eq!(verdict(by_records), by_records, "{order:?}");
            }
        }
    }
}
