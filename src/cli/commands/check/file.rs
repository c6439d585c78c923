//! The check of one database file, and its text output.

use std::cmp::Reverse;
use std::path::Path;
use std::sync::Arc;

use crate::bolt::Snapshot;
use crate::bolt::check::{Finding, Kind, Place, Severity};
use crate::bolt::lost_writes::{Cure, Examination, Rollback};
use crate::bolt::repair::Plan;
use crate::cli::commands::etcd::check::EtcdReport;
use crate::cli::programs::program_of;
use crate::etcd::open::{self, Options};
use crate::etcd::repair::plan::{MAX_LINES, fit};
use crate::etcd::salvage::forecast::Forecast;
use crate::fs::commit::lost_commit::damaged_newer_meta;
use crate::fs::database::advice::{Alteration, COPY_AGAIN, read_only_mount_command};
use crate::fs::database::lost_writes::{self, COPY_DATA_DIRECTORY};
use crate::fs::recovery::warn_of_edits;
use crate::host::failure::{Failure, Result};
use crate::host::terminal::progress::Progress;
use crate::host::text::plural::count;
use crate::host::text::quote::Quotable;
use crate::k8s::encryption::EncryptionKeys;

/// The result of checking one database file.
pub(super) struct FileCheck {
    pub state: Snapshot,
    pub examination: Examination,
    pub cure: Cure,
    pub etcd: EtcdReport,
    /// The change that the file has suffered in transit.
    pub alteration: Option<Alteration>,
    /// The next steps, one per line.
    pub advice: Vec<String>,
    /// The file is checked as a part of its data directory.
    is_in_data_directory: bool,
}

impl FileCheck {
    /// Checks the database at `path`. The lock is held meanwhile.
    ///
    /// # Errors
    /// The file cannot be opened or locked, or was truncated during the check.
    pub fn run(path: &Path, options: &Options, keys: &Arc<EncryptionKeys>) -> Result<FileCheck> {
        let opened = open::to_check(path, options)?;
        let file = opened.file;
        let state = opened.snapshot;
        warn_of_edits(file.path());
        let progress = Progress::shown(path);
        let program = program_of(&state);
        let examination = lost_writes::examine(&state, program, &progress);
        let cure =
            lost_writes::choose_cure(&state, program, &examination, options.state.meta, &progress);
        drop(progress);
        let is_in_data_directory = open::whole_directory(path, options).is_some();
        let alteration = Alteration::of_state(&state).filter(|_| !is_in_data_directory);
        if state.map().has_lost_any() && state.map().cut().is_some() {
            let shown = path.maybe_quote();
            return Err(Failure::new(
                format!("{shown} was truncated by another program while it was checked"),
                "Stop that program, and check again.",
            ));
        }
        let situation = Situation {
            path,
            state: &state,
            examination: &examination,
            options,
            is_archived: file.is_contained(),
        };
        // A salvage or a repair would work on the altered bytes.
        let advice = match alteration {
            Some(alteration) => vec![alteration.cure(path, state.map().len())],
            None => situation.advice(&cure),
        };
        Ok(FileCheck {
            advice,
            alteration,
            etcd: EtcdReport::check(&state, keys).unwrap_or_default(),
            is_in_data_directory,
            state,
            examination,
            cure,
        })
    }

    pub fn error_count(&self) -> u64 {
        let of_file = self.altered(Severity::Error) + self.wrong_hashes();
        self.examination.count(Severity::Error) + self.etcd.errors + of_file
    }

    pub fn warning_count(&self) -> u64 {
        let altered = self.altered(Severity::Warning);
        self.examination.count(Severity::Warning) - self.wrong_hashes()
            + self.etcd.warnings
            + altered
    }

    /// Returns 1 if the file has a wrong SHA-256, which [`severity_of`] makes an error.
    fn wrong_hashes(&self) -> u64 {
        self.examination.has(Kind::SnapshotHash).into()
    }

    /// Returns 1 if the file's alteration has this severity.
    fn altered(&self, severity: Severity) -> u64 {
        let line = self.alteration_line();
        u64::from(line.is_some_and(|line| line.severity == severity))
    }

    /// Returns the finding about the file's alteration.
    pub fn alteration_line(&self) -> Option<Line> {
        let alteration = self.alteration?;
        Some(Line {
            severity: match alteration {
                Alteration::BytesAfter { .. } => Severity::Warning,
                _ => Severity::Error,
            },
            place: Some(Place::File.to_string()),
            text: alteration.describe(),
            is_consequence: false,
        })
    }

    /// Returns the verdict, one line for each kind of finding, and the advice.
    pub fn text(&self, path: &Path) -> String {
        /// One line for the verdict, and one for a warning that a lower module may have logged.
        const RESERVED_LINES: usize = 2;
        const MIN_FINDING_LINES: usize = 7;

        let mut findings = self.findings();
        // Notes on the file format do not concern etcd.
        if self.is_in_data_directory {
            findings.retain(|line| line.severity > Severity::Note);
        }
        // After a terminal, every other finding is a consequence.
        if self.altered(Severity::Error) > 0 {
            findings.truncate(1);
        }
        let mut findings = summarize(&findings);
        findings.extend(self.omission());
        let free_lines = MAX_LINES.saturating_sub(self.advice.len() + RESERVED_LINES);
        // The advice for a file can be long, and must not crowd out the cause.
        let min_lines = if self.is_in_data_directory { 1 } else { MIN_FINDING_LINES };
        let findings = fit(findings, free_lines.max(min_lines), "-v");

        let shown = path.maybe_quote();
        let verdict = self.verdict();
        let lines = if self.is_in_data_directory {
            [findings, vec![format!("{shown}: {verdict}.")]]
        } else if self.error_count() > 0 {
            let content = self.content();
            [vec![format!("{shown} is damaged: {verdict}. {content}.")], findings]
        } else {
            [vec![self.full_verdict(path)], findings]
        };
        [&lines.concat()[..], &self.advice].concat().join("\n") + "\n"
    }

    /// Returns the verdict with all statistics, every finding, and the advice.
    pub fn full_text(&self, path: &Path) -> String {
        let mut lines = vec![self.full_verdict(path)];
        lines.extend(self.findings().iter().map(Line::show));
        lines.extend(self.omission());
        lines.extend_from_slice(&self.advice);
        lines.join("\n") + "\n"
    }

    fn full_verdict(&self, path: &Path) -> String {
        let shown = path.maybe_quote();
        let (content, pages) = (self.content(), self.pages());
        format!("{shown}: {}. {content}; {pages}.", self.verdict())
    }

    /// Returns the findings that were kept, starting with the file's alteration.
    fn findings(&self) -> Vec<Line> {
        let examination = &self.examination;
        let of_pages = examination.report.findings.iter().map(|finding| Line {
            severity: severity_of(finding),
            place: Some(finding.place.to_string()),
            text: finding.text.clone(),
            is_consequence: finding.kind == Kind::Shared || finding.kind.condemns_freelist(),
        });
        let hints = examination.hints.iter().map(|hint| Line {
            severity: Severity::Warning,
            place: Some(hint.place.to_string()),
            text: hint.text.clone(),
            is_consequence: false,
        });
        let of_records = self.etcd.findings.iter().map(|finding| Line {
            severity: finding.severity,
            place: finding.place.clone(),
            text: finding.text.clone(),
            is_consequence: examination.is_tree_damaged(),
        });
        let alteration = self.alteration_line().into_iter();
        let lines = alteration.chain(of_pages).chain(hints).chain(of_records);
        lines.collect()
    }

    /// Returns a line that counts the findings which were not kept.
    fn omission(&self) -> Option<String> {
        let omitted = self.examination.report.findings.dropped() + self.etcd.omitted();
        (omitted > 0).then(|| format!("… and {omitted} more"))
    }

    /// Returns "sound", or the numbers of errors and warnings.
    pub fn verdict(&self) -> String {
        let counts = [(self.error_count(), "error"), (self.warning_count(), "warning")];
        let counts: Vec<String> =
            counts.into_iter().filter(|&(n, _)| n > 0).map(|(n, noun)| count(n, noun)).collect();
        if counts.is_empty() { "sound".into() } else { counts.join(", ") }
    }

    /// Describes the state, with the numbers of its readable buckets and keys.
    fn content(&self) -> String {
        let counts = &self.examination.report.counts;
        let inline = match counts.inline_buckets {
            0 => String::new(),
            n => format!(" ({n} inline)"),
        };
        format!(
            "Transaction {} (meta {}): {}{inline}, {}",
            self.state.meta().txid,
            self.state.slot(),
            count(counts.buckets + counts.inline_buckets, "bucket"),
            count(counts.keys, "key"),
        )
    }

    fn pages(&self) -> String {
        let counts = &self.examination.report.counts;
        format!(
            "{} pages of {} bytes: {} branch, {} leaf, {} overflow, {} freelist, {} free; at most \
             {}, pages {} % full",
            self.state.meta().hwm,
            self.state.page_size(),
            counts.branches,
            counts.leaves,
            counts.overflow,
            counts.freelist,
            counts.free,
            count(u64::from(counts.height), "level"),
            counts.fill(),
        )
    }
}

/// Returns the severity that `check` reports. The library calls a wrong SHA-256 a warning, because
/// bbolt can use the file. But the file is a backup that has changed, and etcd refuses it.
pub(super) fn severity_of(finding: &Finding) -> Severity {
    match finding.kind {
        Kind::SnapshotHash => Severity::Error,
        _ => finding.severity(),
    }
}

// The next steps that `boltfs check` prints for a database file. The last line has the command.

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
        } else if self.examination.has(Kind::SnapshotHash) {
            lines.push(format!(
                "Prefer another backup. If there is none: boltfs etcd restore {} DIR \
                 --skip-hash-check",
                self.path.maybe_quote()
            ));
        } else if !self.examination.is_verified() {
            let command = read_only_mount_command(self.path, self.options.state.meta);
            lines.push(format!("Compare it with what the application should have: {command}"));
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
            Some(format!("{content}. Let no other program write to {shown} before it is repaired."))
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
        let force = if damaged_newer_meta(self.state).is_some() { " --force" } else { "" };
        let shown = self.path.maybe_quote();
        let meta = self.meta_option();
        let output = if self.is_archived { " --output OUT" } else { "" };
        format!("boltfs repair {shown}{meta}{force}{output}")
    }

    fn meta_option(&self) -> String {
        self.options.state.meta.map_or(String::new(), |slot| format!(" --meta {slot}"))
    }
}

/// Returns true if `keys` exceeds `others` by at least 1 % and by at least 10.
fn is_many_more(keys: u64, others: u64) -> bool {
    keys.saturating_sub(others) >= (others / 100).max(10)
}

// Reduces the findings of a check to one line for each kind.

/// A finding as it is printed.
pub(super) struct Line {
    pub severity: Severity,
    /// The location, if there is one.
    pub place: Option<String>,
    pub text: String,
    /// The finding usually follows from another one.
    pub is_consequence: bool,
}

impl Line {
    /// Returns the line without its line feed.
    pub fn show(&self) -> String {
        match &self.place {
            Some(place) => format!("{}: {place}: {}", self.severity, self.text),
            None => format!("{}: {}", self.severity, self.text),
        }
    }

    /// Returns the first clause of the text, without its numbers and keys.
    fn wording(&self) -> String {
        let clause = self.text.split([';', ',', '"']).next().unwrap_or_default();
        let words = clause.split(' ');
        words.filter(|word| !word.contains(|c: char| c.is_ascii_digit())).collect()
    }
}

/// Returns the first line of each wording, with the number of the others. Errors come first, and
/// among them the causes.
pub(super) fn summarize(lines: &[Line]) -> Vec<String> {
    struct Group<'a> {
        first: &'a Line,
        wording: String,
        others: u64,
    }
    let mut groups: Vec<Group<'_>> = Vec::new();
    for line in lines {
        let wording = line.wording();
        let is_same = |group: &&mut Group<'_>| {
            group.first.severity == line.severity && group.wording == wording
        };
        match groups.iter_mut().find(is_same) {
            Some(group) => group.others += 1,
            None => groups.push(Group { first: line, wording, others: 0 }),
        }
    }
    groups.sort_by_key(|group| (Reverse(group.first.severity), group.first.is_consequence));
    let show = |group: &Group<'_>| match group.others {
        0 => group.first.show(),
        others => format!("{} (and {others} more of this kind)", group.first.show()),
    };
    groups.iter().map(show).collect()
}
