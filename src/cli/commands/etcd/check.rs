//! The etcd part of `boltfs check`: findings about etcd's records, and advice.

use std::panic::resume_unwind;
use std::path::Path;
use std::sync::Arc;
use std::{fmt, thread};

use crate::bolt::Snapshot;
use crate::bolt::check::Severity;
use crate::etcd::check::{Finding, Severity as Consequence, check};
use crate::etcd::cluster::layout::find_misplaced;
use crate::etcd::is_etcd;
use crate::etcd::mvcc::index::Index;
use crate::etcd::mvcc::record::RecordKey;
use crate::fs::program::wal::WalOptions;
use crate::host::text::quote::Quotable;
use crate::host::text::{plural, visible};
use crate::k8s::encryption::{DecryptError, EncryptionKeys};
use crate::value::name;

/// Maximum number of listed findings. Further ones are only counted.
const MAX_LISTED: u64 = 100;

/// One finding about etcd's records.
#[derive(Debug)]
pub struct EtcdFinding {
    /// The severity.
    pub severity: Severity,
    /// The affected element or key, if any.
    pub place: Option<String>,
    /// The description of the problem.
    pub text: String,
}

impl fmt::Display for EtcdFinding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.place {
            Some(place) => write!(f, "{}: {place}: {}", self.severity, self.text),
            None => write!(f, "{}: {}", self.severity, self.text),
        }
    }
}

/// The result of checking etcd's records.
#[derive(Debug, Default)]
pub struct EtcdReport {
    /// The first findings.
    pub findings: Vec<EtcdFinding>,
    /// Number of findings that keep etcd or kube-apiserver from starting.
    pub errors: u64,
    /// Number of findings in data that etcd still serves.
    pub warnings: u64,
    /// Errors in the `members` bucket, which etcd before 3.5 does not read.
    member_errors: u64,
    /// Errors that affect kube-apiserver but not etcd.
    kubernetes_errors: u64,
    /// Errors about objects at the wrong key, with which kube-apiserver still starts.
    placement_errors: u64,
}

impl EtcdReport {
    /// Checks etcd's records, and the encrypted values that `keys` can decrypt. Returns `None` if
    /// the database is not an etcd database.
    pub fn check(snapshot: &Snapshot, keys: &Arc<EncryptionKeys>) -> Option<EtcdReport> {
        if !is_etcd(snapshot) {
            return None;
        }
        let mut report = EtcdReport::default();
        // The index and the check each read every record, so they run in parallel.
        let index = thread::scope(|scope| {
            let build = || Index::latest(snapshot);
            let index_thread = thread::Builder::new().spawn_scoped(scope, build);
            check(snapshot, &mut |finding| report.add(&finding));
            match index_thread {
                Ok(index_thread) => {
                    index_thread.join().unwrap_or_else(|panic| resume_unwind(panic))
                }
                Err(_) => build(),
            }
        });
        if let Ok(index) = index {
            let index = index.with_keys(snapshot, keys);
            report.add_encrypted(snapshot, &index);
            find_misplaced(snapshot, &index, &mut |key, misplaced| {
                report.placement_errors += 1;
                report.add_error(key, &misplaced);
            });
        }
        Some(report)
    }

    /// Returns the number of errors and warnings that are counted, but not listed.
    pub fn omitted(&self) -> u64 {
        (self.errors + self.warnings).saturating_sub(MAX_LISTED)
    }

    fn add(&mut self, finding: &Finding) {
        // The bbolt check has already reported unreadable pages.
        if finding.is_unreadable() {
            return;
        }
        let severity = match finding.problem.severity() {
            Consequence::EndsEtcd => {
                self.errors += 1;
                self.member_errors += u64::from(finding.bucket == b"members");
                Severity::Error
            }
            Consequence::EndsKubernetes => {
                self.errors += 1;
                self.kubernetes_errors += 1;
                Severity::Error
            }
            Consequence::ServedWrongly => {
                self.warnings += 1;
                Severity::Warning
            }
        };
        if self.errors + self.warnings <= MAX_LISTED {
            self.findings.push(EtcdFinding {
                severity,
                place: Some(describe_place(finding)),
                text: finding.problem.to_string(),
            });
        }
    }

    /// Adds an error about the value of a live key.
    fn add_error(&mut self, key: &[u8], error: &dyn fmt::Display) {
        self.errors += 1;
        if self.errors + self.warnings <= MAX_LISTED {
            self.findings.push(EtcdFinding {
                severity: Severity::Error,
                place: Some(visible::key(key)),
                text: visible::line(&error.to_string()).into_owned(),
            });
        }
    }

    /// Adds the values that kube-apiserver cannot decrypt. One such Secret keeps it from becoming
    /// ready.
    fn add_encrypted(&mut self, snapshot: &Snapshot, index: &Index) {
        let keys = index.keys();
        let mut unchecked_values = 0;
        for kv in index.iter(snapshot) {
            match keys.decrypt(kv.key, kv.value) {
                Ok(_) => {}
                Err(DecryptError::Plugin(_)) => unchecked_values += 1,
                Err(DecryptError::NoKey { .. }) if keys.is_empty() => unchecked_values += 1,
                Err(error) => {
                    self.kubernetes_errors += 1;
                    self.add_error(kv.key, &error);
                }
            }
        }
        if unchecked_values > 0 {
            let values = plural::subject(unchecked_values, "value");
            let text = format!(
                "{values} encrypted and not checked: give the cluster's key file with \
                 --encryption-config FILE"
            );
            self.findings.push(EtcdFinding { severity: Severity::Note, place: None, text });
        }
    }

    /// Returns the next step for the user, if there are findings.
    pub fn advice(&self, path: &Path, wal: &WalOptions) -> Option<String> {
        let shown = path.maybe_quote();
        let startup_errors = self.errors - self.placement_errors;
        match (startup_errors, self.warnings) {
            (0, _) if self.placement_errors > 0 => Some(format!(
                "etcd starts from {shown}, but kube-apiserver cannot serve the objects that \
                 `check -v` lists: move each with `{} KEY NEW_KEY`, or remove it with `{} KEY`.",
                wal.command("mv", path),
                wal.command("rm", path)
            )),
            (0, 0) => None,
            (0, _) => Some(format!(
                "etcd starts from {shown}, and serves the records that `check -v` lists as they \
                 are."
            )),
            (errors, _) if errors == self.kubernetes_errors => Some(format!(
                "etcd starts from {shown}, and kube-apiserver does not get ready: mount a copy, \
                 and remove the objects that `check -v` lists, or restore them from an earlier \
                 revision (.etcd@REVISION/)."
            )),
            (errors, _) if errors == self.member_errors => Some(format!(
                "etcd 3.5 and newer do not start from {shown}, earlier ones may: mount a copy, and \
                  remove or fix the elements that `check -v` lists."
            )),
            _ => Some(format!(
                "etcd does not start from {shown}: mount a copy, and remove or fix the elements \
                 that `check -v` lists."
            )),
        }
    }
}

/// Returns the element's path in a mount, with its etcd key and revision.
fn describe_place(finding: &Finding) -> String {
    let bucket = String::from_utf8_lossy(finding.bucket);
    if finding.element.is_empty() {
        return format!("bucket {bucket}");
    }
    let mut place = name::path([finding.bucket, &finding.element].into_iter());
    if let Some(key) = &finding.key {
        let revision = RecordKey::from_bytes(&finding.element).map(|record| record.revision);
        let revision =
            revision.map_or(String::new(), |revision| format!(" at revision {revision}"));
        place.push_str(&format!(" ({}{revision})", visible::key(key)));
    }
    place
}
