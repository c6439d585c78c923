//! A plan as text, with all its lists.

use std::fmt;
use std::path::PathBuf;

use os_display::Quotable;

use super::{Exactness, NotReplayed, Plan, StateSource};
use crate::etcd::repair::audit::{Lack, Loss, Witness};
use crate::etcd::repair::rebuild::report::RevisionRange;
use crate::host::text::{plural, visible};

/// Formats a key as one word for bash, so that no two keys look the same, and none forges a line.
pub(super) fn quoted(key: &[u8]) -> String {
    match std::str::from_utf8(key) {
        Ok(text) if visible::line(text) == text => text.maybe_quote().to_string(),
        _ => format!("$'{}'", key.escape_ascii()),
    }
}

/// Formats a range of revisions. An end that is only an upper bound is not named.
fn describe_range(range: RevisionRange, is_bound: bool) -> String {
    let RevisionRange { first, last } = range;
    if first == last {
        first.to_string()
    } else if is_bound {
        format!("{first} and at most {} more", range.count() - 1)
    } else {
        format!("{first} to {last}")
    }
}

impl fmt::Display for NotReplayed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            NotReplayed::WalEndsEarly => {
                f.write_str("the WAL ends before the damaged database does")
            }
            NotReplayed::Mismatch { mismatch, .. } => mismatch.fmt(f),
            NotReplayed::OtherHistory(ownership) => ownership.fmt(f),
            NotReplayed::Gap => f.write_str("a later WAL entry is missing"),
            NotReplayed::Failed { why, .. } => f.write_str(why),
        }
    }
}

/// The lines of several lists, each of which is cut after `max_items`.
struct TruncatedLists {
    max_items: usize,
    lines: Vec<String>,
    /// The number of items that were cut off.
    omitted: usize,
}

impl TruncatedLists {
    fn push(&mut self, items: impl ExactSizeIterator<Item = String>) {
        self.omitted += items.len().saturating_sub(self.max_items);
        self.lines.extend(items.take(self.max_items));
    }
}

impl Plan {
    /// Describes the source, to complete "from …".
    pub fn describe_source(&self) -> String {
        let wal = format!("the WAL up to raft index {}", self.index);
        match &self.source {
            StateSource::Database => format!("the database and {wal}"),
            StateSource::Received => format!("the database that the leader had sent, and {wal}"),
            StateSource::WalAlone => format!("the WAL alone, up to raft index {}", self.index),
            StateSource::Backup(path) => format!("{} and {wal}", path.maybe_quote()),
            StateSource::NewestTree => format!("the newest B+tree in the database, and {wal}"),
            StateSource::ContradictedDatabase => format!("the database as it is, and {wal}"),
            StateSource::Pages if self.report.lacks_database => {
                "the readable entries of the WAL, without a database".to_owned()
            }
            StateSource::Pages => {
                let base = match &self.report.base {
                    Some(base) => format!("{} and ", base.maybe_quote()),
                    None => String::new(),
                };
                format!("{base}the records on all pages of the database, joined with the WAL")
            }
            StateSource::Input(path) => format!("{}, which is further ahead", path.maybe_quote()),
        }
    }

    /// Describes the state, its losses and its doubts, with at most `max_keys` keys in each list.
    pub fn describe(&self, max_keys: usize) -> Vec<String> {
        let report = &self.report;
        let mut lines = vec![format!(
            "The state has {} at {}, and comes from {}.",
            plural::count(self.keys, "key"),
            self.describe_revision(),
            self.describe_source()
        )];
        if self.source == StateSource::Pages {
            lines.push(format!(
                "{} from the WAL and {} from pages. Older revisions are not kept.",
                plural::count(report.from_wal, "key"),
                report.from_pages
            ));
        }

        let lists = self.list_losses(max_keys);
        lines.extend(lists.lines);
        if lists.omitted > 0 {
            lines.push(format!(
                "… and {} more, which `boltfs check --json` lists",
                lists.omitted
            ));
        }

        for doubt in self.doubts() {
            lines.push(format!("not proved: {doubt}"));
        }
        lines.extend(self.notes_on_inputs());
        lines
    }

    /// Lists the keys and revisions that are lost, doubtful or left out.
    fn list_losses(&self, max_items: usize) -> TruncatedLists {
        let report = &self.report;
        let mut lists = TruncatedLists {
            max_items,
            lines: Vec::new(),
            omitted: 0,
        };
        lists.push(
            self.audit
                .losses
                .iter()
                .map(|(name, loss)| format!("lost: {}: {}", quoted(name), self.explain_loss(loss))),
        );
        lists.push(report.missing.iter().map(|range| {
            let range = self.describe_missing(*range);
            format!(
                "missing: revisions {range}: a key last written there is lost or has an \
                 older value, and a key deleted there may be back"
            )
        }));
        lists.push(
            report
                .doubtful
                .iter()
                .map(|(name, doubt)| format!("doubtful: {}: {doubt}", quoted(name))),
        );
        lists.push(
            self.offered_keys()
                .into_iter()
                .map(|name| format!("only in the snapshot: {}", quoted(name))),
        );
        if let Some(cut) = &report.cut {
            lists.push(cut.holes.iter().map(|range| {
                let range = describe_range(*range, cut.is_estimated);
                format!("later, and in no file: revisions {range}")
            }));
            lists.push(cut.fragments.iter().map(|fragment| {
                let key = quoted(&fragment.key);
                match fragment.revision {
                    Some(_) if cut.is_estimated => format!("later, and left out: {key}: put"),
                    Some(revision) => {
                        format!("later, and left out: {key}: put at revision {revision}")
                    }
                    None => format!("later, and left out: {key}: deleted"),
                }
            }));
        }
        lists
    }

    /// Describes a range of the state's missing revisions.
    pub(super) fn describe_missing(&self, range: RevisionRange) -> String {
        describe_range(range, self.report.min_revision.is_some())
    }

    /// Returns the keys of the inputs that may fill the gaps of an incomplete state.
    pub fn offered_keys(&self) -> Vec<&[u8]> {
        if self.exactness() >= Exactness::TrueState {
            return Vec::new();
        }
        self.audit.maybe_deleted.iter().map(Vec::as_slice).collect()
    }

    /// Says how to read the [`offered_keys`](Self::offered_keys), if there are any.
    pub fn advice_on_offered_keys(&self) -> Option<String> {
        if self.offered_keys().is_empty() {
            return None;
        }
        let input = self.inputs.first()?;
        Some(format!(
            "The keys that only the snapshot has are not merged, because they may have been \
             deleted. Read them with: boltfs etcd get {} KEY",
            input.maybe_quote()
        ))
    }

    /// Describes the doubts and losses that concern no single key.
    pub(super) fn doubts(&self) -> Vec<String> {
        let mut doubts: Vec<_> = self
            .report
            .unproved
            .iter()
            .map(ToString::to_string)
            .collect();
        if self.report.has_lost_auth || self.audit.lacks_users {
            let doubt = "authentication may have been enabled, and its users and roles are lost";
            doubts.push(doubt.to_owned());
        }
        if self.audit.renumbered > 0 {
            let records = plural::count(self.audit.renumbered, "record");
            doubts.push(format!("the revisions or versions of {records} differ"));
        }
        if let Some((witness, revision)) = self.audit.later_revision {
            let witness = self.witness_name(witness);
            doubts.push(format!("{witness} has the later revision {revision}"));
        }
        if let Some(served) = &self.served {
            doubts.push(format!(
                "clients may have seen the later revision {} of {}",
                served.revision,
                served.member.maybe_quote()
            ));
        }
        doubts
    }

    /// Names the inputs of another history. Says why others were not replayed, unless the state
    /// needs none.
    pub fn notes_on_inputs(&self) -> Vec<String> {
        let needs_replay =
            self.exactness().may_lack_writes() && !matches!(self.source, StateSource::Input(_));
        let note = |(path, why): &(PathBuf, NotReplayed)| {
            let path = path.maybe_quote();
            if let NotReplayed::OtherHistory(_) = why {
                return Some(format!("{path} is not used for this directory: {why}."));
            }
            needs_replay
                .then(|| format!("The snapshot was not replayed with the WAL ({path}): {why}."))
        };
        self.not_replayed.iter().filter_map(note).collect()
    }

    pub(super) fn explain_loss(&self, loss: &Loss) -> String {
        let witness = self.witness_name(loss.witness);
        match loss.lack {
            Lack::Key => format!("{witness} has this key, and no known request deletes it"),
            Lack::Value => format!("{witness} has another value"),
            Lack::Deletion => format!("the key is kept, but {witness} shows it as deleted"),
        }
    }

    fn witness_name(&self, witness: Witness) -> String {
        match witness {
            Witness::Tree => "the database".to_owned(),
            Witness::Pages => "a page of the database".to_owned(),
            Witness::Wal => "the WAL".to_owned(),
            Witness::Other(at) => {
                let path = self.inputs.get(at);
                path.map_or(String::new(), |path| path.maybe_quote().to_string())
            }
        }
    }
}
