//! The check of one database file, and its text output.

use std::path::Path;
use std::sync::Arc;

use os_display::Quotable;

use super::advice::Situation;
use super::summary::{Line, summarize};
use crate::bolt::Snapshot;
use crate::bolt::check::{Kind, Place, Severity};
use crate::bolt::lost_writes::{Cure, Examination};
use crate::cli::commands::etcd::check::EtcdReport;
use crate::cli::programs::program_of;
use crate::etcd::open::{self, Options};
use crate::etcd::repair::plan::{MAX_LINES, fit};
use crate::fs::database::advice::transit::Alteration;
use crate::fs::database::lost_writes;
use crate::fs::recovery::warn_of_edits;
use crate::host::failure::{Failure, Result};
use crate::host::terminal::progress::Progress;
use crate::host::text::plural::count;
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
        let examination = lost_writes::examine(&state, program_of(&state), &progress);
        let cure = lost_writes::choose_cure(&state, &examination, options.state.meta, &progress);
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
        self.examination.count(Severity::Error) + self.etcd.errors + self.altered(Severity::Error)
    }

    pub fn warning_count(&self) -> u64 {
        let altered = self.altered(Severity::Warning);
        self.examination.count(Severity::Warning) + self.etcd.warnings + altered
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
        let min_lines = if self.is_in_data_directory {
            1
        } else {
            MIN_FINDING_LINES
        };
        let findings = fit(findings, free_lines.max(min_lines), "-v");

        let shown = path.maybe_quote();
        let verdict = self.verdict();
        let lines = if self.is_in_data_directory {
            [findings, vec![format!("{shown}: {verdict}.")]]
        } else if self.error_count() > 0 {
            let content = self.content();
            [
                vec![format!("{shown} is damaged: {verdict}. {content}.")],
                findings,
            ]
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
            severity: finding.severity(),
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
        let counts = [
            (self.error_count(), "error"),
            (self.warning_count(), "warning"),
        ];
        let counts: Vec<String> = counts
            .into_iter()
            .filter(|&(n, _)| n > 0)
            .map(|(n, noun)| count(n, noun))
            .collect();
        if counts.is_empty() {
            "sound".into()
        } else {
            counts.join(", ")
        }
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
