//! What `boltfs check` says of a database that is etcd's.

use std::fmt;
use std::path::Path;

use os_display::Quotable;

use crate::bolt::Snapshot;
use crate::bolt::check::Severity as Format;
use crate::etcd::check::{Finding, Severity, check};
use crate::etcd::is_etcd;
use crate::etcd::mvcc::index::Index;
use crate::etcd::mvcc::record::RecordKey;
use crate::k8s::encryption::{DecryptError, EncryptionKeys};
use crate::view::name;
use crate::view::plural;
use crate::view::visible;

/// Findings that are printed; the others are counted only.
const SHOWN: u64 = 100;

/// One finding about etcd's records.
#[derive(Debug)]
pub struct EtcdFinding {
    /// How bad it is.
    pub severity: Format,
    /// The element or key, if it is about one.
    pub place: Option<String>,
    /// What is wrong.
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

/// What is wrong with etcd's records.
#[derive(Debug, Default)]
pub struct EtcdReport {
    /// The first findings.
    pub findings: Vec<EtcdFinding>,
    /// Findings that end etcd or kube-apiserver when it starts.
    pub errors: u64,
    /// Findings that etcd serves as they stand.
    pub warnings: u64,
    /// Errors that etcd before 3.5 does not look at: who the members are.
    of_members: u64,
    /// Errors that etcd does not mind, and kube-apiserver does.
    of_kubernetes: u64,
}

impl EtcdReport {
    /// Checks the records of etcd, and with `keys` the encrypted values; `None` if the database is
    /// not etcd's.
    pub fn of(snapshot: &Snapshot, keys: &EncryptionKeys) -> Option<EtcdReport> {
        if !is_etcd(snapshot) {
            return None;
        }
        let mut report = EtcdReport::default();
        check(snapshot, &mut |finding| report.add(&finding));
        report.add_encrypted(snapshot, keys);
        Some(report)
    }

    /// Returns the number of errors and warnings that are counted, but not listed.
    pub fn omitted(&self) -> u64 {
        (self.errors + self.warnings).saturating_sub(SHOWN)
    }

    fn add(&mut self, finding: &Finding) {
        // The check of the file has told of what cannot be read.
        if finding.is_unreadable() {
            return;
        }
        let severity = match finding.problem.severity() {
            Severity::EndsEtcd => {
                self.errors += 1;
                self.of_members += u64::from(finding.bucket == b"members");
                Format::Error
            }
            Severity::EndsKubernetes => {
                self.errors += 1;
                self.of_kubernetes += 1;
                Format::Error
            }
            Severity::ServedWrongly => {
                self.warnings += 1;
                Format::Warning
            }
        };
        if self.errors + self.warnings <= SHOWN {
            self.findings.push(EtcdFinding {
                severity,
                place: Some(place(finding)),
                text: finding.problem.to_string(),
            });
        }
    }

    /// Adds what kube-apiserver cannot decrypt. One such Secret keeps it from getting ready.
    fn add_encrypted(&mut self, snapshot: &Snapshot, keys: &EncryptionKeys) {
        let Ok(index) = Index::latest(snapshot) else {
            return;
        };
        let mut unknown = 0;
        for kv in index.iter(snapshot) {
            let closed = match keys.decrypt(kv.key, kv.value) {
                Ok(_) => continue,
                Err(DecryptError::Plugin(_)) => {
                    unknown += 1;
                    continue;
                }
                Err(DecryptError::NoKey { .. }) if keys.is_empty() => {
                    unknown += 1;
                    continue;
                }
                Err(closed) => closed,
            };
            self.errors += 1;
            self.of_kubernetes += 1;
            if self.errors + self.warnings <= SHOWN {
                self.findings.push(EtcdFinding {
                    severity: Format::Error,
                    place: Some(visible::key(kv.key)),
                    text: closed.to_string(),
                });
            }
        }
        if unknown > 0 {
            let values = plural::subject(unknown, "value");
            let text = format!(
                "{values} encrypted, and nobody has looked into them: give the cluster's key \
                 file, --encryption-config FILE"
            );
            self.findings.push(EtcdFinding {
                severity: Format::Note,
                place: None,
                text,
            });
        }
    }

    /// What to do next.
    pub fn advice(&self, path: &Path) -> Option<String> {
        let shown = path.maybe_quote();
        match (self.errors, self.warnings) {
            (0, 0) => None,
            (0, _) => Some(format!(
                "etcd starts from {shown}, and serves what is named above as it stands."
            )),
            (errors, _) if errors == self.of_kubernetes => Some(format!(
                "etcd starts from {shown}, and kube-apiserver does not get ready: mount a copy, \
                 and remove the objects that are named above, or bring them back from an earlier \
                 revision (.etcd@REVISION/)."
            )),
            (errors, _) if errors == self.of_members => Some(format!(
                "etcd 3.5 and newer do not start from {shown}, earlier ones may: mount a copy, and \
                 remove or mend the elements that are named above."
            )),
            _ => Some(format!(
                "etcd does not start from {shown}: mount a copy, and remove or mend the elements \
                 that are named above."
            )),
        }
    }
}

/// The element as a mount names it, and etcd's key.
fn place(finding: &Finding) -> String {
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
