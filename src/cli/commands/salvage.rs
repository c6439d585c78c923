//! `boltfs salvage DB OUT`: copies the readable content of a damaged database into a new one, and
//! lists the losses.

use std::path::PathBuf;

use clap::Args;
use clap::builder::Resettable;

use super::args::{LockArgs, SnapshotArgs, WalArgs};
use crate::bolt::check::show_path;
use crate::bolt::salvage::{Doubt, Options, Start};
use crate::etcd::datadir::layer::state_of;
use crate::etcd::datadir::path::find_file;
use crate::etcd::is_etcd;
use crate::etcd::open;
use crate::etcd::repair::plan::Exactness;
use crate::etcd::salvage::directory::{SalvagedDirectory, salvage_directory};
use crate::fs::database::lost_writes;
use crate::host::failure::Result;
use crate::host::process::signals;
use crate::host::terminal::message::{Message, Note};
use crate::host::terminal::stdout::print_report;
use crate::host::text::plural::count;
use crate::host::text::quote::Quotable;
use crate::host::text::size::size;
use crate::ops::salvage::{SalvageRequest, SalvagedFile};

/// Exit status: the new file has all content.
const COMPLETE: u8 = 0;
/// Exit status: keys are missing, orphaned or unverified.
const INCOMPLETE: u8 = 1;

/// Maximum number of printed lines of each kind. The `--report` file has all of them.
const MAX_SHOWN_ITEMS: usize = 10;

/// Recover the readable data of a damaged database
///
/// Copies everything readable into OUT, a valid database, fills holes from earlier states, and
/// lists what is missing or older. Orphaned keys go into the bucket lost+found, which may also
/// contain recently deleted keys. DB is not changed. Exit status: 0 DB passes all tests and nothing
/// is missing, 1 something is missing, older or unverified, 2 no file was created.
#[derive(Debug, Args)]
#[command(after_help = "Example: boltfs salvage db saved.db --report missing.json")]
#[command(mut_arg("snapshot", |arg| arg.conflicts_with_all(["meta", "root"])))]
#[command(mut_arg("force", |arg| arg.requires(Resettable::Reset)))]
pub struct SalvageArgs {
    /// Database file, etcd snapshot or etcd data directory
    #[arg(value_name = "DB")]
    database: PathBuf,

    /// The new file (must not exist)
    #[arg(id = "new_file", value_name = "OUT")]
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
    snapshot: SnapshotArgs,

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
        let request = SalvageRequest {
            database: self.database,
            output: self.output,
            report: self.report,
            state: Options { meta: self.meta, root: self.root, likely: self.likely },
        };
        let options = self.snapshot.applied_to(self.wal.open_options(&self.lock));
        options.verify_room_for_output(&request.database, &request.output)?;
        let (report, is_complete) = if let Some(directory) = salvage_directory(&request, &options)?
        {
            (describe_directory(&directory), directory.plan.exactness() == Exactness::Exact)
        } else {
            let path = find_file(&request.database)?;
            let mut is_of_etcd = false;
            let file = request.run(&path, |place, progress| {
                let salvaged = open::salvage(&path, place, request.state, &options, progress)?;
                is_of_etcd = state_of(&salvaged.new.file).is_ok_and(|state| is_etcd(&state));
                Ok(salvaged)
            })?;
            let is_complete = file.lost.is_complete();
            let precaution =
                (!is_complete && !is_of_etcd).then(lost_writes::back_up_data_directory);
            (describe_file(&file).with_all(precaution), is_complete)
        };
        print_report(&report)?;
        Ok(if is_complete { COMPLETE } else { INCOMPLETE })
    }
}

/// Describes the new file, and the plan for the damaged data directory.
fn describe_directory(salvaged: &SalvagedDirectory) -> Message {
    let plan = &salvaged.plan;
    let directory = salvaged.directory.maybe_quote();
    let state = plan.describe(usize::MAX).into_iter().map(Note::detail);
    let doubt = (!plan.is_exact()).then(|| Note::warning("the state is not provably exact"));
    Message::outcome(format!("{} has {}", salvaged.output.maybe_quote(), plan.outcome()))
        .with(Note::detail(format!("this is the state that a repair of {directory} would write")))
        .with_all(state)
        .with_all(doubt)
        .with_all(plan.losses())
}

/// Describes the new file, and lists the losses.
fn describe_file(salvaged: &SalvagedFile) -> Message {
    let losses = &salvaged.lost;
    let verdict = format!("{}: {}", salvaged.output.maybe_quote(), losses.verdict());
    let mut notes = vec![Note::detail(format!(
        "{} of {}, transaction {}",
        size(salvaged.size),
        salvaged.database.maybe_quote(),
        salvaged.txid,
    ))];
    add_capped(&mut notes, &losses.missing, |missing| Note::warning(missing.to_string()));
    add_capped(&mut notes, &losses.older, |older| Note::warning(older));
    let folder = show_path(std::slice::from_ref(&losses.lost_and_found));
    add_capped(&mut notes, &losses.strays, |stray| Note::fact(format!("{folder}/{stray}")));
    notes.extend(describe_candidates(&salvaged.start).into_iter().map(Note::fact));
    if !losses.damaged_buckets.is_empty() {
        let buckets = &losses.damaged_buckets;
        let buckets = lost_writes::list_buckets(buckets, buckets.len() as u64);
        notes.push(Note::warning(format!("buckets that may be stale or incomplete: {buckets}")));
        notes.push(Note::detail("a stale page in another bucket cannot be ruled out"));
    }
    if let Some(report) = &salvaged.report {
        notes.push(Note::fact(format!("full list as JSON: {}", report.maybe_quote())));
    }
    Message::outcome(verdict).with_all(notes)
}

/// Lists the candidate root pages, for a file without a usable meta page.
fn describe_candidates(start: &Start) -> Vec<String> {
    let cause = match start.doubt {
        Some(Doubt::NoMeta) => "both meta pages are lost",
        _ => "the last root page is lost",
    };
    start
        .candidates
        .iter()
        .map(|candidate| {
            let holes = match candidate.holes {
                0 => "nothing missing".to_owned(),
                n => format!("{} missing", count(n as u64, "place")),
            };
            let taken = if candidate.page == start.root { "; this was taken" } else { "" };
            format!(
                "{cause}: --root {} gives {} keys and buckets, {holes}{taken}",
                candidate.page, candidate.elements
            )
        })
        .collect()
}

/// Adds a note for each of the first [`MAX_SHOWN_ITEMS`] items, and a line that counts the rest.
fn add_capped<T>(notes: &mut Vec<Note>, items: &[T], note: impl Fn(&T) -> Note) {
    notes.extend(items.iter().take(MAX_SHOWN_ITEMS).map(note));
    if items.len() > MAX_SHOWN_ITEMS {
        let more = items.len() - MAX_SHOWN_ITEMS;
        notes.push(Note::detail(format!("… and {more} more: --report FILE has all")));
    }
}
