//! The check of one database file, and its text output.

use std::path::Path;
use std::sync::Arc;

use os_display::Quotable;

use super::advice::Situation;
use crate::bolt::Snapshot;
use crate::bolt::check::Severity;
use crate::bolt::recovery::{Cure, Examination};
use crate::commands::etcd::check::EtcdReport;
use crate::datadir::plan::{MAX_LINES, fit};
use crate::host::failure::{Failure, Result};
use crate::host::terminal::progress::Progress;
use crate::k8s::encryption::EncryptionKeys;
use crate::open::{self, Options};
use crate::store::lost_writes;
use crate::store::recovery::warn_of_edits;
use crate::view::plural::count;

/// The result of checking one database file.
pub(super) struct FileCheck {
    pub state: Snapshot,
    pub examination: Examination,
    pub cure: Cure,
    pub etcd: EtcdReport,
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
        let examination = lost_writes::examine(&state, &progress);
        let cure = lost_writes::choose_cure(&state, &examination, options.state.meta, &progress);
        let losses_at_open = 0;
        if state.map().has_lost_since(losses_at_open) && state.map().cut().is_some() {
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
            meta: options.state.meta,
        };
        Ok(FileCheck {
            advice: situation.advice(&cure),
            etcd: EtcdReport::check(&state, keys).unwrap_or_default(),
            is_in_data_directory: open::whole_directory(path, options).is_some(),
            state,
            examination,
            cure,
        })
    }

    pub fn error_count(&self) -> u64 {
        self.examination.count(Severity::Error) + self.etcd.errors
    }

    pub fn warning_count(&self) -> u64 {
        self.examination.count(Severity::Warning) + self.etcd.warnings
    }

    /// Returns the findings, the verdict and the advice.
    pub fn text(&self, path: &Path) -> String {
        if self.is_in_data_directory {
            return self.text_for_directory(path);
        }
        let findings = &self.examination.report.findings;
        let etcd = &self.etcd;
        let mut lines: Vec<String> = findings.iter().map(ToString::to_string).collect();
        if findings.dropped() > 0 {
            lines.push(format!("… and {} more", findings.dropped()));
        }
        lines.extend(self.hint_lines());
        lines.extend(etcd.findings.iter().map(ToString::to_string));
        if etcd.omitted() > 0 {
            lines.push(format!("… and {} more in etcd's records", etcd.omitted()));
        }
        let shown = path.maybe_quote();
        lines.push(format!(
            "{shown}: {}. {}",
            self.verdict(),
            self.statistics()
        ));
        lines.extend_from_slice(&self.advice);
        lines.push(String::new());
        lines.join("\n")
    }

    /// Returns the text for a data directory that needs no new `member`: the first errors and
    /// warnings, the verdict and the advice. Notes on the file format do not concern etcd.
    fn text_for_directory(&self, path: &Path) -> String {
        /// One line for the verdict, and one for a warning that a lower module may have logged.
        const RESERVED_LINES: usize = 2;

        let free_lines = MAX_LINES
            .saturating_sub(self.advice.len() + RESERVED_LINES)
            .max(1);
        let mut lines = fit(self.errors_then_warnings(), free_lines, "--json");
        lines.push(format!("{}: {}.", path.maybe_quote(), self.verdict()));
        lines.extend_from_slice(&self.advice);
        lines.join("\n") + "\n"
    }

    /// Returns one line for each error, followed by one for each warning.
    fn errors_then_warnings(&self) -> Vec<String> {
        let mut errors = Vec::new();
        let mut warnings = Vec::new();
        let mut add = |severity, line| match severity {
            Severity::Error => errors.push(line),
            Severity::Warning => warnings.push(line),
            Severity::Note => {}
        };
        for finding in self.examination.report.findings.iter() {
            add(finding.kind.severity(), finding.to_string());
        }
        for line in self.hint_lines() {
            add(Severity::Warning, line);
        }
        for finding in &self.etcd.findings {
            add(finding.severity, finding.to_string());
        }
        [errors, warnings].concat()
    }

    fn hint_lines(&self) -> impl Iterator<Item = String> {
        self.examination
            .hints
            .iter()
            .map(|hint| format!("warning: {}: {}", hint.place, hint.text))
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

    fn statistics(&self) -> String {
        let counts = &self.examination.report.counts;
        let meta = self.state.meta();
        let inline = match counts.inline_buckets {
            0 => String::new(),
            n => format!(" ({n} inline)"),
        };
        format!(
            "Transaction {} (meta {}): {}{inline}, {}; {} pages of {} bytes: {} branch, {} leaf, \
             {} overflow, {} freelist, {} free; at most {}, pages {} % full.",
            meta.txid,
            self.state.slot(),
            count(counts.buckets + counts.inline_buckets, "bucket"),
            count(counts.keys, "key"),
            meta.hwm,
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
