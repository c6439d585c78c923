//! A plan as text, with all its lists.

use std::fmt;

use os_display::Quotable;

use super::{NotReplayed, Plan, StateSource};
use crate::etcd::audit::{Lack, Loss, Witness};
use crate::etcd::rebuild::report::RevisionRange;
use crate::view::{plural, visible};

/// Formats a key as one word for bash, so that no two keys look the same, and none forges a line.
pub(super) fn quoted(key: &[u8]) -> String {
    match std::str::from_utf8(key) {
        Ok(text) if visible::line(text) == text => text.maybe_quote().to_string(),
        _ => format!("$'{}'", key.escape_ascii()),
    }
}

impl fmt::Display for NotReplayed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            NotReplayed::WalEndsEarly => {
                f.write_str("the WAL ends before the damaged database does")
            }
            NotReplayed::Mismatch { mismatch, .. } => mismatch.fmt(f),
            NotReplayed::Gap => {
                f.write_str("a later WAL entry is missing, or cannot be replayed exactly")
            }
        }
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
                let base = self.report.base.as_ref();
                let base =
                    base.map_or(String::new(), |base| format!("{} and ", base.maybe_quote()));
                format!("{base}the records on all pages of the database, joined with the WAL")
            }
            StateSource::Input(path) => format!("{}, which is further ahead", path.maybe_quote()),
        }
    }

    /// Describes the state, its losses and its doubts, with at most `max_keys` keys in each list.
    pub fn describe(&self, max_keys: usize) -> Vec<String> {
        let report = &self.report;
        let mut lines = vec![format!(
            "The state has {} at revision {}, and comes from {}.",
            plural::count(self.keys, "key"),
            self.revision,
            self.describe_source()
        )];
        if self.source == StateSource::Pages {
            lines.push(format!(
                "{} from the WAL and {} from pages. Older revisions are not kept.",
                plural::count(report.from_wal, "key"),
                report.from_pages
            ));
        }
        let mut omitted = 0;
        let mut push_list = |items: &mut dyn ExactSizeIterator<Item = String>| {
            omitted += items.len().saturating_sub(max_keys);
            lines.extend(items.take(max_keys));
        };
        let losses = self.audit.losses.iter();
        push_list(
            &mut losses
                .map(|(name, loss)| format!("lost: {}: {}", quoted(name), self.explain_loss(loss))),
        );
        push_list(&mut report.missing.iter().map(|range| {
            let RevisionRange { first, last } = range;
            format!(
                "missing: revisions {first} to {last}: a key last written there is lost or has an \
                 older value, and a key deleted there may be back"
            )
        }));
        let doubtful = report.doubtful.iter();
        push_list(
            &mut doubtful.map(|(name, doubt)| format!("doubtful: {}: {doubt}", quoted(name))),
        );
        let offered = self.offered_keys().into_iter();
        push_list(&mut offered.map(|name| format!("only in the snapshot: {}", quoted(name))));
        if let Some(cut) = &report.cut {
            push_list(&mut cut.holes.iter().map(|range| {
                let RevisionRange { first, last } = range;
                format!("later, and in no file: revisions {first} to {last}")
            }));
            push_list(&mut cut.fragments.iter().map(|fragment| {
                let key = quoted(&fragment.key);
                match fragment.revision {
                    Some(revision) => {
                        format!("later, and left out: {key}: put at revision {revision}")
                    }
                    None => format!("later, and left out: {key}: deleted"),
                }
            }));
        }
        if omitted > 0 {
            lines.push(format!(
                "… and {omitted} more, which `boltfs check --json` lists"
            ));
        }
        let doubts = self.doubts().into_iter();
        lines.extend(doubts.map(|doubt| format!("not proved: {doubt}")));
        lines.extend(self.notes_on_inputs());
        lines
    }

    /// Returns the keys of the inputs that may fill the gaps of an incomplete state.
    pub fn offered_keys(&self) -> Vec<&[u8]> {
        if self.is_true_state() {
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
        let mut doubts = Vec::from_iter(self.report.unproved.iter().map(ToString::to_string));
        if self.report.has_lost_auth || self.audit.lacks_users {
            let doubt = "authentication may have been enabled, and its users and roles are lost";
            doubts.push(doubt.to_owned());
        }
        if self.audit.renumbered > 0 {
            let records = plural::count(self.audit.renumbered, "record");
            doubts.push(format!("the revisions or versions of {records} differ"));
        }
        doubts.extend(self.audit.later_revision.map(|(witness, revision)| {
            let witness = self.witness_name(witness);
            format!("{witness} has the later revision {revision}")
        }));
        doubts.extend(self.served.iter().map(|served| {
            format!(
                "clients may have seen the later revision {} of {}",
                served.revision,
                served.member.maybe_quote()
            )
        }));
        doubts
    }

    /// Says why inputs were of no use, unless the state needs none.
    pub(super) fn notes_on_inputs(&self) -> impl Iterator<Item = String> {
        let is_needed = !self.is_complete() && !matches!(self.source, StateSource::Input(_));
        self.not_replayed
            .iter()
            .filter(move |_| is_needed)
            .map(|(path, why)| {
                let path = path.maybe_quote();
                format!("The snapshot was not replayed with the WAL ({path}): {why}.")
            })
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
