//! `boltfs salvage DB OUT`: copies the readable content of a damaged database into a new one, and
//! lists the losses.

mod directory;
mod report_file;

use std::path::{Path, PathBuf};

use clap::Args;
use os_display::Quotable;
use serde_json::{Value, json};

use super::size::size;
use crate::bolt::check::show_path;
use crate::bolt::salvage::{self, Doubt, Missing, Options, Start, Stray};
use crate::bolt::{DbFile, Disk, Meta};
use crate::commands::args::{LockArgs, WalArgs};
use crate::host::failure::{Failure, Result};
use crate::host::process::signals;
use crate::host::terminal::progress::Progress;
use crate::host::terminal::stdout::print;
use crate::open;
use crate::store::commit::destination::{self, NewFileOption};
use crate::store::commit::output_lock;
use crate::store::copy::Placement;
use crate::store::copy::salvaged::{SalvageLosses, Salvaged};
use crate::store::copy::snapshot_hash::SnapshotHash;
use crate::store::recovery::warn_of_edits;
use crate::store::{copy, database, lost_writes};
use crate::view::name::{self, Parent};
use crate::view::plural::count;

/// Exit status: the new file has all content.
const COMPLETE: u8 = 0;
/// Exit status: keys are missing, orphaned or unverified.
const INCOMPLETE: u8 = 1;

/// Maximum number of printed lines of each kind. The `--report` file has all of them.
const SHOWN: usize = 10;

/// Recover the readable data of a damaged database
///
/// Copies everything readable into OUT, a valid database, fills holes from earlier states, and
/// lists what is missing or older. Orphaned keys go into the bucket lost+found, which may also
/// contain recently deleted keys. DB is not changed. Exit status: 0 DB passes all tests and nothing
/// is missing, 1 something is missing, older or unverified, 2 no file was created.
#[derive(Debug, Args)]
#[command(after_help = "Example: boltfs salvage db saved.db --report missing.json")]
pub struct SalvageArgs {
    /// Database file, etcd snapshot or etcd data directory
    #[arg(value_name = "DB")]
    database: PathBuf,

    /// The new file (must not exist)
    #[arg(value_name = "OUT")]
    output: PathBuf,

    /// Also write the list of losses to a new FILE, as JSON
    #[arg(long, value_name = "FILE")]
    report: Option<PathBuf>,

    /// Salvage the state of this meta page, 0 or 1 (default: the newer one)
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(0..=1))]
    meta: Option<u8>,

    /// Start from this root page; candidates are listed if no meta page is usable
    #[arg(long, value_name = "PAGE", conflicts_with = "meta")]
    root: Option<u64>,

    /// Also restore etcd records that are probably, not certainly, live
    #[arg(long)]
    likely: bool,

    #[command(flatten)]
    wal: WalArgs,

    #[command(flatten)]
    lock: LockArgs,
}

impl SalvageArgs {
    /// Salvages the database, and prints what is missing. Returns the exit status.
    ///
    /// # Errors
    /// The database cannot be read at all, or the new file or the report cannot be written.
    pub fn run(self) -> Result<u8> {
        signals::survive_limits();
        let options = self.wal.opening(&self.lock);
        let around = open::directory_with_wal(&self.database, &options);
        let request = directory::Request {
            given: around.as_ref().unwrap_or(&self.database),
            output: &self.output,
            report: self.report.as_deref(),
            likely: self.likely,
        };
        if self.meta.is_none()
            && self.root.is_none()
            && let Some(is_exact) = request.salvage(&options)?
        {
            return Ok(if is_exact { COMPLETE } else { INCOMPLETE });
        }
        let path = database::find(&self.database)?;
        let place = |file: &Path, what| destination::resolve_new(file, what, &path, None);
        let target = place(&self.output, NewFileOption::Output)?;
        let report = self.report.as_deref();
        let report = report
            .map(|file| place(file, NewFileOption::Report))
            .transpose()?;
        if report.as_ref() == Some(&target) {
            let what = format!("{} is the output and the report", target.maybe_quote());
            return Err(Failure::new(what, "Give two names."));
        }
        let _claim = output_lock::claim(&target)?;
        warn_of_edits(&path);
        let progress = Progress::shown(&path);
        let state = Options {
            meta: self.meta,
            root: self.root,
            likely: self.likely,
        };
        let salvaged = open::salvage(&path, &target, state, &options, &progress)?;
        let Salvaged {
            source,
            new,
            meta,
            start,
            lost,
        } = salvaged;
        let len = new.file.size().unwrap_or(0);
        let _locked = new
            .finish(
                source.file(),
                &meta,
                SnapshotHash::None,
                Placement::NewName,
                &Progress::default(),
            )
            .map_err(|e| copy::failed(&target, &e))?;
        let job = Job {
            source: &source,
            target: &target,
            meta: &meta,
            start: &start,
            lost: &lost,
        };
        if let Some(report) = &report {
            job.report(report)?;
        }
        print(&job.summary(len, report.as_deref()))?;
        Ok(if lost.is_complete() {
            COMPLETE
        } else {
            INCOMPLETE
        })
    }
}

/// One salvage.
struct Job<'a> {
    source: &'a DbFile,
    target: &'a Path,
    meta: &'a Meta,
    start: &'a Start,
    lost: &'a SalvageLosses,
}

impl Job<'_> {
    /// Lists the losses, and describes the new file of `len` bytes.
    fn summary(&self, len: u64, report: Option<&Path>) -> String {
        let lost = self.lost;
        let mut lines = Vec::new();
        add(&mut lines, &lost.missing, ToString::to_string);
        add(&mut lines, &lost.older, String::clone);
        let folder = show_path(std::slice::from_ref(&lost.lost_and_found));
        add(&mut lines, &lost.strays, |stray| {
            format!("{folder}/{stray}")
        });
        lines.extend(self.candidates());
        lines.push(format!(
            "{}: {} of {}, transaction {}: {}",
            self.target.maybe_quote(),
            size(len),
            self.source.path().maybe_quote(),
            self.meta.txid,
            lost.verdict()
        ));
        if !lost.damaged_buckets.is_empty() {
            let (buckets, total) = (&lost.damaged_buckets, lost.damaged_buckets.len());
            lines.push(format!(
                "Buckets that may be stale or incomplete: {}. A stale page in another bucket \
                 cannot be ruled out.",
                lost_writes::buckets(buckets, total as u64)
            ));
        }
        if let Some(report) = report {
            lines.push(format!("Full list as JSON: {}", report.maybe_quote()));
        }
        if !lost.is_complete() {
            lines.push(lost_writes::COPY_DATA_DIRECTORY.to_owned());
        }
        lines.push(String::new());
        lines.join("\n")
    }

    /// Lists the candidate root pages, for a file without a usable meta page.
    fn candidates(&self) -> Vec<String> {
        let lost = match self.start.doubt {
            Some(Doubt::NoMeta) => "both meta pages are lost",
            _ => "the last root page is lost",
        };
        let others = self.start.candidates.iter();
        others
            .map(|candidate| {
                let holes = match candidate.holes {
                    0 => "nothing missing".to_owned(),
                    n => format!("{} missing", count(n as u64, "place")),
                };
                let taken = if candidate.page == self.start.root {
                    "; this was taken"
                } else {
                    ""
                };
                format!(
                    "{lost}: --root {} gives {} keys and buckets, {holes}{taken}",
                    candidate.page, candidate.elements
                )
            })
            .collect()
    }

    /// Writes the report to `place`.
    fn report(&self, place: &Path) -> Result<()> {
        let lost = self.lost;
        let report = json!({
            "database": self.source.path().display().to_string(),
            "output": self.target.display().to_string(),
            "transaction": self.meta.txid,
            "root": self.start.root,
            "whole": lost.is_complete(),
            "damaged_buckets": lost.damaged_buckets.iter().map(named_path).collect::<Vec<_>>(),
            "missing": lost.missing.iter().map(missing_json).collect::<Vec<_>>(),
            "older": lost.older,
            "lost+found": lost.strays.iter().map(stray_json).collect::<Vec<_>>(),
        });
        report_file::write(place, &report, self.source, self.target)
    }
}

/// Adds a line for each of the first [`SHOWN`] items, and one that counts the rest.
fn add<T>(lines: &mut Vec<String>, all: &[T], line: impl Fn(&T) -> String) {
    lines.extend(all.iter().take(SHOWN).map(line));
    if let Some(more) = all.len().checked_sub(SHOWN).filter(|&more| more > 0) {
        lines.push(format!("… and {more} more: --report FILE has all"));
    }
}

/// Returns the file name of `key`.
fn named(key: &[u8]) -> Value {
    String::from_utf8_lossy(&name::encode(key, Parent::Other)).into()
}

fn named_path(path: &salvage::Path) -> Value {
    path.iter().map(|name| named(name)).collect()
}

fn missing_json(missing: &Missing) -> Value {
    let found = missing.found.as_ref();
    json!({
        "bucket": named_path(&missing.bucket),
        "from": missing.from.as_deref().map(named),
        "to": missing.to.as_deref().map(named),
        "page": missing.page,
        "keys": missing.keys,
        "why": missing.why,
        "found": found.map(|found| json!({
            "pages": found.pages,
            "why": found.rule.to_string(),
        })),
    })
}

fn stray_json(stray: &Stray) -> Value {
    json!({
        "name": named(&stray.name),
        "page": stray.page,
        "first": named(&stray.keys.0),
        "last": named(&stray.keys.1),
        "why": stray.kind.why(),
    })
}
