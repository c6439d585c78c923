//! The next steps that `boltfs check` prints for a database file. The last line has the command.

use std::path::Path;

use os_display::Quotable;

use crate::bolt::Snapshot;
use crate::bolt::check::{Kind, Severity};
use crate::bolt::lost_writes::{Cure, Examination, Rollback};
use crate::bolt::repair::Plan;
use crate::etcd::open::Options;
use crate::etcd::salvage::forecast::Forecast;
use crate::fs::commit::lost_commit::damaged_newer_meta;
use crate::fs::database::advice::{COPY_AGAIN, read_only_mount_command};
use crate::fs::database::lost_writes::{self, COPY_DATA_DIRECTORY};
use crate::host::text::plural::count;

/// The facts that the advice rests on.
pub(super) struct Situation<'a> {
    /// The database, as the user gave it.
    pub path: &'a Path,
    pub state: &'a Snapshot,
    pub examination: &'a Examination,
    pub options: &'a Options,
    /// The database was unpacked from an archive, which no command changes.
    pub is_archived: bool,
}

impl Situation<'_> {
    /// Returns the advice, one item per line; none for a sound database.
    pub fn advice(&self, cure: &Cure) -> Vec<String> {
        let mut lines = Vec::new();
        if self.examination.has(Kind::Truncated) {
            lines.push(format!("If this file is a copy, it is torn. {COPY_AGAIN}"));
        }
        match cure {
            Cure::Keep => self.advise_keeping(&mut lines),
            Cure::RollBack(rollback) => self.advise_rollback(rollback, &mut lines),
            Cure::Salvage(excessive_rollback) => {
                self.advise_salvage(excessive_rollback.as_deref(), &mut lines)
            }
        }
        lines
    }

    fn advise_keeping(&self, lines: &mut Vec<String>) {
        if let Some(readability) = self.readability() {
            lines.push(readability);
        }
        let plan = Plan::of(self.state, &self.examination.report);
        // bbolt works with leaked pages, and a repair would free them for reuse.
        if self.examination.has_unexplained_leak && self.examination.count(Severity::Error) == 0 {
            lines.push(format!(
                "If the application lacks data, look for it in the bucket lost+found of: boltfs \
                 salvage {} OUT{}",
                self.path.maybe_quote(),
                self.meta_option()
            ));
        } else if plan.is_some_and(|plan| !plan.is_empty()) {
            if let Some(slot) = damaged_newer_meta(self.state) {
                lines.push(format!(
                    "Meta page {slot} may belong to a newer commit, which any write destroys. Save \
                     its pages first: boltfs salvage {} OUT",
                    self.path.maybe_quote()
                ));
            }
            let command = self.repair_command();
            lines.push(match self.state.newer() {
                Some(newer) => format!(
                    "To give up the newer transaction {} for this state: {command}",
                    newer.txid
                ),
                None => format!("Repair it, with no change of content: {command}"),
            });
        } else if !self.examination.is_verified() {
            let command = read_only_mount_command(self.path, self.options.state.meta);
            lines.push(format!(
                "Compare it with what the application should have: {command}"
            ));
        }
    }

    /// Describes how far the content of an undamaged tree can be trusted; `None` if it is sound.
    fn readability(&self) -> Option<String> {
        let examination = self.examination;
        // If the other meta page is damaged, it may have had a later transaction.
        let scope = if examination.has(Kind::Meta) {
            format!(" of transaction {}", self.state.meta().txid)
        } else {
            String::new()
        };
        let content = if !examination.is_verified() {
            let keys = count(examination.report.counts.keys, "key");
            format!("{keys}{scope} can be read, but some may be stale or missing")
        } else if examination.has(Kind::Gaps) {
            format!(
                "All keys{scope} can be read; only a comparison can show whether their values are \
                 intact"
            )
        } else {
            format!("All content{scope} can be read")
        };
        if examination.count(Severity::Error) > 0 {
            let shown = self.path.maybe_quote();
            Some(format!(
                "{content}. Let no other program write to {shown} before it is repaired."
            ))
        } else if examination.has(Kind::SnapshotHash) {
            Some("The B+tree is intact; only a comparison can show whether the values are.".into())
        } else if examination.count(Severity::Warning) > 0 {
            Some(format!("{content}."))
        } else {
            None
        }
    }

    fn advise_rollback(&self, rollback: &Rollback, lines: &mut Vec<String>) {
        lines.push(format!(
            "Writes were lost, but {} {}.",
            lost_writes::describe_state(rollback),
            lost_writes::describe_evidence(rollback)
        ));
        lines.push(format!("It has {}.", lost_writes::describe_cost(rollback)));
        if !self.examination.is_tree_damaged() {
            lines.push(format!(
                "If the application has deleted the restored keys, keep the current state with \
                 --meta {}.",
                self.state.slot()
            ));
        }
        let salvage = Forecast::of(self.path, self.state, self.options);
        let salvaged_keys = salvage.keys(self.examination);
        if is_many_more(salvaged_keys, rollback.keys_after()) {
            lines.push(format!(
                "A salvage keeps {salvaged_keys} keys instead of {}, but as a mixture of states: {}",
                rollback.keys_after(),
                salvage.command()
            ));
        }
        lines.push(COPY_DATA_DIRECTORY.to_owned());
        lines.push(format!(
            "Roll back to it, and keep the original next to it: {}",
            self.repair_command()
        ));
    }

    fn advise_salvage(&self, excessive_rollback: Option<&Rollback>, lines: &mut Vec<String>) {
        let keys = count(self.examination.report.counts.keys, "key");
        lines.push(match excessive_rollback {
            Some(rollback) => format!(
                "{keys} can be read. A rollback to {} would leave only {}.",
                lost_writes::describe_state(rollback),
                rollback.keys_after()
            ),
            None if self.options.state.meta.is_some() => format!("{keys} can be read."),
            None => format!("{keys} can be read, and no complete state was found in the file."),
        });
        let salvage = Forecast::of(self.path, self.state, self.options);
        if salvage.probable_records > 0 {
            lines.push(format!(
                "Other pages have {} of etcd that --likely restores. A key that was deleted long \
                 ago may be among them.",
                count(salvage.probable_records, "probably live record")
            ));
        }
        lines.push(COPY_DATA_DIRECTORY.to_owned());
        lines.push(format!(
            "Keep this file as it is, and save what is left in a new database: {}",
            salvage.command()
        ));
    }

    fn repair_command(&self) -> String {
        let force = if damaged_newer_meta(self.state).is_some() {
            " --force"
        } else {
            ""
        };
        let shown = self.path.maybe_quote();
        let meta = self.meta_option();
        let output = if self.is_archived {
            " --output OUT"
        } else {
            ""
        };
        format!("boltfs repair {shown}{meta}{force}{output}")
    }

    fn meta_option(&self) -> String {
        self.options
            .state
            .meta
            .map_or(String::new(), |slot| format!(" --meta {slot}"))
    }
}

/// Returns true if `keys` exceeds `others` by at least 1 % and by at least 10.
fn is_many_more(keys: u64, others: u64) -> bool {
    keys.saturating_sub(others) >= (others / 100).max(10)
}
