//! Repairs a database file in one transaction: its structure, or by a rollback to the newest state
//! that passes all tests.

use std::path::{Path, PathBuf};

use super::job::{InitialContent, Job, LockedDatabase, TransactionRequest, has_all_keys};
use super::notes::{cost_of, nothing_written, quote_finding, split_overlong_page};
use crate::bolt::check::{Finding, Kind, Severity};
use crate::bolt::lost_writes::{Cure, Evidence, Examination, Rollback, lacks_only_freelist};
use crate::bolt::repair::Plan;
use crate::bolt::{OpenOptions, Snapshot};
use crate::guard::{self, rules};
use crate::host::command_line::CommandLine;
use crate::host::failure::{Failure, Result};
use crate::host::file::side_file::backup_name;
use crate::host::terminal::logging;
use crate::host::terminal::message::{Message, Note};
use crate::host::terminal::progress::ProgressReporter;
use crate::host::text::plural::count;
use crate::host::text::quote::Quotable;
use crate::host::text::size::size;
use crate::store::commit::destination::Destination;
use crate::store::commit::report::unlisted_pages;
use crate::store::database::doubt::DatabaseDoubt;
use crate::store::database::lost_writes;
use crate::store::database::snapshot_hash;
use crate::store::database::verdict::{Effort, LostWriteVerdict, Subject};
use crate::store::recovery::partial_recovery;

/// The outcome of the repair of a database file.
pub struct RepairedFile {
    /// The database file.
    pub database: PathBuf,
    /// The new file that has the result, if the database stays as it is.
    pub output: Option<PathBuf>,
    /// True if nothing was written.
    pub is_dry_run: bool,
    /// How far the result can be trusted.
    pub trust: Trust,
    /// The reason why the values cannot be trusted, although the B+tree can.
    pub doubt: Option<DatabaseDoubt>,
    /// The warnings of the check of the state to keep, if none of them affects bbolt.
    pub warnings: Vec<Finding>,
    /// True if the file had no freelist and is not etcd's, which is known to need none.
    pub may_need_freelist: bool,
    /// True if the database is that of a known application, which is etcd.
    pub has_program: bool,
    /// The transaction; `None` if there was nothing to repair.
    pub commit: Option<RepairCommit>,
}

/// The transaction that has repaired a file.
pub struct RepairCommit {
    /// The steps.
    pub plan: Plan,
    /// The rollback to another state of the file, if there is one.
    pub rollback: Option<Box<Rollback>>,
    /// True if the file has lacked only free pages or its freelist, and keeps its last commit.
    pub has_whole_tree: bool,
    /// The transaction whose content is kept.
    pub old_txid: u64,
    /// The transaction of the repair.
    pub new_txid: u64,
    /// Number of readable keys.
    pub keys: u64,
    /// Notes for the user.
    pub notes: Vec<Note>,
}

/// Starts the job of a repair. A journal blocks every repair but a rollback: no commit of its edits
/// is accepted before the rollback, so they have to follow it.
pub fn start(path: &Path, source: LockedDatabase, destination: Destination) -> Result<Job> {
    if destination.writes_database() && partial_recovery(path).is_some() {
        let progress = ProgressReporter::default();
        let report = snapshot_hash::check(&source.snapshot, &progress);
        if LostWriteVerdict::of(source.subject(), report, Effort::State, &progress)
            .rollback()
            .is_some()
        {
            return Job::start_despite_journal(path, source, destination);
        }
    }
    Job::start(path, source, destination)
}

/// Repairs the database file of `job`. For a refusal, `salvage_command` returns the command that
/// saves the most.
pub fn repair(
    job: Job,
    request: &TransactionRequest,
    salvage_command: impl FnOnce() -> CommandLine,
) -> Result<RepairedFile> {
    let database = job.source.file.path().to_owned();
    let repair = FileRepair::decide(job, request)
        .map_err(|refusal| explain_refusal(&database, &refusal, &salvage_command()))?;
    let job = &repair.job;
    let findings = &job.report.findings;
    if let Some(overlong) = findings.first_overlong_page() {
        let what = format!("bbolt cannot read {}, even after a repair", job.path.maybe_quote());
        let cause = quote_finding(Some(overlong));
        if repair.rollback.is_none() {
            guard::verify(rules::STALE_CONTENT, request.consent, || {
                let cure = split_overlong_page(&job.path);
                Err(Failure::of(what.clone())
                    .with_all(cause.clone())
                    .with(nothing_written())
                    .with(cure))
            })?;
        }
        let cure = split_overlong_page(job.target());
        logging::warn(Message::warning(what).with_all(cause).with(cure));
    }
    let lacks_freelist = findings.iter().any(|found| found.kind == Kind::NoFreelist);
    let mut warnings = Vec::new();
    if findings.first_overlong_page().is_none() {
        warnings.extend(findings.iter().filter(|it| it.severity() == Severity::Warning).cloned());
    }
    let output = job.destination.output().or(request.output.as_deref());
    let mut repaired = RepairedFile {
        database,
        output: output.map(Path::to_owned),
        is_dry_run: request.dry_run,
        trust: repair.trust,
        doubt: job.source.doubts.of_exact_copy(),
        warnings,
        may_need_freelist: lacks_freelist && job.source.program.is_none(),
        has_program: job.source.program.is_some(),
        commit: None,
    };
    if repair.plan.is_empty() {
        guard::verify(rules::STALE_CONTENT, request.consent, || refuse_bad_record(job))?;
        job.copy_unchanged()?;
    } else {
        repaired.commit = Some(repair.write(request)?);
    }
    Ok(repaired)
}

/// Refuses to pass a database whose pages are sound, but whose application cannot read a record.
fn refuse_bad_record(job: &Job) -> Result<()> {
    let Some(program) = job.source.program else {
        return Ok(());
    };
    let name = program.names().records;
    let records = job.base().root().bucket(name.as_bytes()).ok().flatten();
    let mut elements = records.into_iter().flat_map(|records| records.iter().flatten());
    let Some(why) = elements.find_map(|element| program.refusal(name.as_bytes(), &element)) else {
        return Ok(());
    };
    let shown = job.path.maybe_quote();
    Err(Failure::of(format!("{shown} is damaged, and a repair changes no record"))
        .with(Note::detail(format!("bucket {name}: {why}")))
        .with(nothing_written())
        .with(Note::hint("see what to do").run(CommandLine::on("check", &job.path))))
}

/// A repair that is decided, and not yet written.
pub(super) struct FileRepair {
    /// The job, which starts from the state to keep.
    job: Job,
    /// The steps. An empty plan means that there is nothing to repair.
    plan: Plan,
    /// The rollback to another state of the file, if there is one.
    rollback: Option<Box<Rollback>>,
    /// See [`RepairCommit::has_whole_tree`].
    has_whole_tree: bool,
    /// How far the result can be trusted.
    pub(super) trust: Trust,
    /// True if the file has errors or warnings, so that a copy of it must be kept.
    is_damaged: bool,
}

/// How far the content of a repaired database can be trusted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Trust {
    /// The state that was asked for passes every test of a sound file.
    Verified,
    /// The file may have lost a write, and a stale page cannot be ruled out.
    Unverified,
    /// A page is stale, and `--force` keeps it.
    Stale,
}

/// The reason why a file is not repaired.
pub(super) enum FileRefusal {
    /// Content is damaged, and no other state passes the tests.
    Damaged {
        /// The worst finding.
        first: Option<Finding>,
        /// Number of errors.
        errors: u64,
        /// True if every key can be read, so that `--force` can repair the structure.
        can_be_forced: bool,
    },
    /// Only values are damaged, and no other state passes the tests.
    ZeroedValues(Box<Examination>),
    /// The rollback would lose far more than the damage did.
    Excessive(Box<Rollback>),
}

impl FileRepair {
    /// Decides how to repair the database of `job`. `--force` overrides the refusals
    /// that leave a choice.
    pub(super) fn decide(
        mut job: Job,
        request: &TransactionRequest,
    ) -> Result<FileRepair, FileRefusal> {
        let keeps_stale = request.consent.overrides(rules::STALE_CONTENT);
        let may_be_excessive = request.consent.overrides(rules::EXCESSIVE_ROLLBACK);
        let base = job.base();
        let progress = &job.progress;
        let subject = Subject { is_chosen: request.meta.is_some(), ..job.source.subject() };
        let LostWriteVerdict { examination, cure } =
            LostWriteVerdict::of(subject, job.report.duplicate(), Effort::File, progress);
        let mut is_damaged = has_findings(&examination);
        let structure_plan = Plan::of(base, &job.report);
        let mut trust = trust_in(&examination);
        let mut rollback = None;
        let has_whole_tree = match &cure {
            Cure::Keep => lacks_only_freelist(base, &examination),
            Cure::RollBack(other) => other.keeps_tree,
            Cure::ReplaceValues | Cure::Salvage(_) => false,
        };
        match cure {
            Cure::Keep => {}
            Cure::RollBack(other) | Cure::Salvage(Some(other)) => {
                trust = Trust::Unverified;
                rollback = Some(other);
            }
            Cure::ReplaceValues | Cure::Salvage(None)
                if keeps_stale && structure_plan.is_some() =>
            {
                trust = Trust::Stale;
            }
            Cure::ReplaceValues => return Err(FileRefusal::ZeroedValues(Box::new(examination))),
            Cure::Salvage(None) => {
                return Err(damage_refusal(&examination, structure_plan.is_some()));
            }
        }

        // With a newer state in the file, keeping `base` is itself a rollback.
        if let Some(current) = newer_state(base) {
            let report = snapshot_hash::check(&current, progress);
            let current_examination =
                lost_writes::examine(&current, job.source.program, report, progress);
            let chosen = Rollback::new(&current, &current_examination, base.clone(), examination);
            is_damaged |= has_findings(&current_examination);
            // The disk that lost a write of the newer state may have lost one of this state, too.
            if trust == Trust::Verified
                && !current_examination.is_verified()
                && chosen.evidence != Evidence::Freelist
            {
                trust = Trust::Unverified;
            }
            rollback = Some(Box::new(chosen));
        } else if let Some(other) = &rollback {
            job.source.snapshot = other.state.clone();
            job.report = other.examination.report.duplicate();
        }
        if let Some(excessive) = rollback.take_if(|other| other.is_excessive && !may_be_excessive) {
            return Err(FileRefusal::Excessive(excessive));
        }
        Ok(FileRepair {
            // A state is only kept or chosen if its check leaves no doubt about the pages in use.
            plan: Plan::of(job.base(), &job.report).unwrap_or_default(),
            job,
            rollback,
            has_whole_tree,
            trust,
            is_damaged,
        })
    }

    /// Keeps the original and commits. The result is read back, and must have the keys of the
    /// state to keep.
    pub(super) fn write(self, request: &TransactionRequest) -> Result<RepairCommit> {
        let base = self.job.base();
        let report = &self.job.report;
        let mut notes = Vec::new();
        if self.is_requested_rollback(request) {
            notes.push(interrupted_commit_warning());
        }
        let backup = backup_name(self.job.target());
        notes.extend(self.keep_original(request, &backup)?);
        let keys = report.counts.keys;
        if self.trust != Trust::Verified && self.job.source.program.is_none() {
            let original = if backup.exists() {
                &backup
            } else {
                request.backup.as_ref().unwrap_or(&self.job.path)
            };
            let (root, progress) = (base.meta().root, &self.job.progress);
            notes.extend(lost_writes::offer_larger_root(
                original,
                base.map(),
                root,
                keys,
                progress,
            ));
        }
        let result = self.job.write(InitialContent::Database, &has_all_keys(report), |disk| {
            let committed = self.plan.commit(disk, base, report)?;
            Ok((committed.meta, committed))
        })?;
        notes.extend(result.notes);
        notes.extend(unlisted_pages(result.value.pages_unlisted));
        if report.findings.dropped() > 0 {
            notes
                .push(Note::warning("there are more errors than one check lists: repair it again"));
        }
        if self.trust != Trust::Verified {
            notes.extend(lost_writes::describe_id_gaps(base, &[]));
        }
        if self.job.destination.writes_database()
            && self.rollback.is_some()
            && let Some(recover) = partial_recovery(&self.job.path)
        {
            notes.push(Note::hint("to get your uncommitted edits back").run(recover));
        }
        Ok(RepairCommit {
            plan: self.plan,
            rollback: self.rollback,
            has_whole_tree: self.has_whole_tree,
            old_txid: base.meta().txid,
            new_txid: result.value.meta.txid,
            keys,
            notes,
        })
    }

    /// Returns true if the user has chosen the older meta page.
    fn is_requested_rollback(&self, request: &TransactionRequest) -> bool {
        request.meta.is_some() && self.job.base().newer().is_some()
    }

    /// Copies the database to `backup` before damage is repaired or a transaction is rolled
    /// back in place, unless the user has named a backup. Returns a note on the copy. Only
    /// `--force` continues without one.
    fn keep_original(&self, request: &TransactionRequest, backup: &Path) -> Result<Option<Note>> {
        let needs_copy = self.is_damaged || self.is_requested_rollback(request);
        if !needs_copy || self.job.destination != (Destination::Database { backup: None }) {
            return Ok(None);
        }
        match self.job.back_up(backup) {
            Ok(note) => Ok(Some(note)),
            Err(why) if request.consent.overrides(rules::UNKEPT_ORIGINAL) => {
                Ok(Some(Note::warning(format!("the original is not kept: {}", why.what()))))
            }
            Err(why) => Err(backup_failure(&self.job, &why)),
        }
    }
}

/// Returns the warning for a rollback to the older meta page. The pages of its state are free, so the
/// next commit overwrites them before its own meta page, often with pages that pass every check.
fn interrupted_commit_warning() -> Note {
    Note::warning("an interrupted commit may have altered the older state; check its content")
}

fn has_findings(examination: &Examination) -> bool {
    examination.count(Severity::Error) + examination.count(Severity::Warning) > 0
}

fn trust_in(examination: &Examination) -> Trust {
    if examination.is_verified() { Trust::Verified } else { Trust::Unverified }
}

fn damage_refusal(examination: &Examination, can_be_forced: bool) -> FileRefusal {
    FileRefusal::Damaged {
        first: examination.report.findings.iter().next().cloned(),
        errors: examination.count(Severity::Error),
        can_be_forced,
    }
}

/// Returns the current state of the file, if `base` is the older one and the current one opens.
fn newer_state(base: &Snapshot) -> Option<Snapshot> {
    // Without a newer meta page, `base` is the current state.
    base.newer()?;
    let options = OpenOptions { meta: None, allow_truncated: true };
    Snapshot::open(base.map().clone(), options).ok()
}

/// `salvage` is the command to run instead.
fn explain_refusal(path: &Path, refusal: &FileRefusal, salvage: &CommandLine) -> Failure {
    let shown = path.maybe_quote();
    let (what, details, force_hint) = match refusal {
        FileRefusal::Damaged { first, errors, can_be_forced } => {
            let errors = count(*errors, "error");
            (
                format!(
                    "content of {shown} is damaged ({errors}), and no complete state was found"
                ),
                quote_finding(first.as_ref()),
                can_be_forced.then_some("--force keeps the stale content"),
            )
        }
        FileRefusal::ZeroedValues(examination) => {
            return Failure::of(format!("{shown} is damaged, and a repair changes no value"))
                .with_all(quote_finding(examination.report.findings.iter().next()))
                .with(nothing_written())
                .with_all(lost_writes::advise_replacing(path, examination));
        }
        FileRefusal::Excessive(rollback) => {
            let state = lost_writes::describe_state(rollback);
            (
                format!("a rollback of {shown} to {state} loses more than the damage did"),
                cost_of(rollback),
                Some("--force rolls back"),
            )
        }
    };
    Failure::of(what)
        .with_all(details)
        .with(nothing_written())
        .with_all(force_hint.map(Note::hint))
        .with(Note::hint("save what can be read in a new database").run(salvage))
}

/// Returns the refusal to change a file in place without a copy of it.
fn backup_failure(job: &Job, why: &Failure) -> Failure {
    let shown = job.target().maybe_quote();
    let needed = size(job.base().file_len());
    Failure::of(format!("a repair or rollback keeps a copy of {shown}, which needs {needed}"))
        .with(Note::detail(why.what()))
        .with(nothing_written())
        .with(Note::hint("make room, or add --backup FILE for a copy elsewhere"))
        .with(Note::hint("--force continues without a copy"))
}
