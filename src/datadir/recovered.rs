//! The state that was recovered from a damaged data directory, and its description for the user.

use crate::bolt::{DbFile, Snapshot};
use crate::etcd::membership::peers::Peers;
use crate::etcd::meta::Cluster;
use crate::etcd::rebuild::report::Report;
use crate::view::plural;

/// A recovered state.
pub struct Recovered {
    /// The file, which has no name or has a layer.
    pub file: DbFile,
    /// The state.
    pub snapshot: Snapshot,
    /// The member ID in the WAL; 0 if it is lost.
    pub member_id: u64,
    /// The source, to complete "from …".
    pub source: String,
    /// The state was joined from pages, and has no history.
    pub is_from_pages: bool,
    /// The account of the keys, and of everything that is not proved.
    pub report: Report,
    /// Hints at a better result, as sentences.
    pub notes: Vec<String>,
    /// The live keys of the backup of which the state knows nothing.
    pub offered: Vec<Vec<u8>>,
}

impl Recovered {
    /// Returns the number of voting members that have ever started, other than the directory's own.
    /// The directory's own member can be a learner, or have been removed.
    pub fn other_members(&self) -> usize {
        let members = Cluster::read(&self.snapshot).members;
        Peers::of(&members, self.member_id).possibly_ahead()
    }

    /// Describes the source, the origin of the keys and everything that is not proved, with at most
    /// `max_keys` keys in each list.
    pub fn describe(&self, max_keys: usize) -> Vec<String> {
        let report = &self.report;
        let mut lines = vec![format!("The state comes from {}.", self.source)];
        if self.is_from_pages {
            lines.push(format!(
                "{} from the WAL and {} from pages. Older revisions are not kept.",
                plural::count(report.from_wal, "key"),
                report.from_pages
            ));
        }
        lines.extend(report.missing.iter().take(max_keys).map(|(first, last)| {
            format!(
                "missing: revisions {first} to {last}: a key last written there is lost or \
                 has an older value, and a key deleted there may be back"
            )
        }));
        let key = crate::view::visible::key;
        let doubtful = report.doubtful.iter().take(max_keys);
        lines.extend(doubtful.map(|(name, doubt)| format!("doubtful: {}: {doubt}", key(name))));
        let offered = self.offered.iter().take(max_keys);
        lines.extend(offered.map(|name| format!("only in the snapshot: {}", key(name))));
        let lists = [
            report.missing.len(),
            report.doubtful.len(),
            self.offered.len(),
        ];
        match lists
            .into_iter()
            .map(|len| len.saturating_sub(max_keys))
            .sum()
        {
            0usize => {}
            more => lines.push(format!(
                "… and {more} more, which `boltfs repair --dry-run` lists"
            )),
        }
        lines.extend(
            report
                .unproved
                .iter()
                .map(|doubt| format!("not proved: {doubt}")),
        );
        if report.has_lost_auth {
            lines.push(
                "not proved: authentication may have been enabled, and its users and \
                 roles are lost"
                    .to_owned(),
            );
        }
        lines.extend_from_slice(&self.notes);
        lines
    }
}
