//! Copies the readable content of a damaged database into a new one.

pub mod forecast;
mod report;

use std::path::{Path, PathBuf};

use os_display::Quotable;

use crate::bolt::Disk;
use crate::bolt::salvage::{self, Start};
use crate::datadir::plan::{Exactness, Plan};
use crate::datadir::recovered::save;
use crate::host::failure::{Failure, Result};
use crate::host::terminal::progress::Progress;
use crate::open::{self, Diagnosed};
use crate::store::commit::destination::{NewFileOption, resolve_new};
use crate::store::commit::output_lock;
use crate::store::copy::salvaged::{SalvageLosses, Salvaged};
use crate::store::copy::{self, Model};
use crate::store::database::{self, OpenMode};
use crate::store::recovery::warn_of_edits;
use crate::store::write::{Target, write};

/// The parameters of a salvage.
#[derive(Debug, Clone)]
pub struct SalvageRequest {
    /// The database or data directory, as given.
    pub database: PathBuf,
    /// The new database, as given.
    pub output: PathBuf,
    /// A new file for the list of losses, as given.
    pub report: Option<PathBuf>,
    /// The state to salvage.
    pub state: salvage::Options,
    /// The WAL and lock options.
    pub options: open::Options,
}

/// The outcome of a salvage.
pub enum SalvageOutcome {
    /// The pages of a database file were salvaged.
    File(Box<SalvagedFile>),
    /// The state that a repair of a data directory would write was saved.
    Directory(Box<SalvagedDirectory>),
}

/// The outcome for a database file.
pub struct SalvagedFile {
    /// The damaged database.
    pub database: PathBuf,
    /// The new database.
    pub output: PathBuf,
    /// The file with the list of losses.
    pub report: Option<PathBuf>,
    /// The size of the new database in bytes.
    pub size: u64,
    /// The transaction of the new database.
    pub txid: u64,
    /// The state that was salvaged.
    pub start: Start,
    /// The differences from the original content.
    pub lost: SalvageLosses,
}

/// The outcome for a damaged etcd data directory.
pub struct SalvagedDirectory {
    /// The data directory.
    pub directory: PathBuf,
    /// The new database.
    pub output: PathBuf,
    /// The source of the state, and its losses.
    pub plan: Plan,
}

impl SalvageOutcome {
    /// Returns true if the new database provably has all content.
    pub fn is_complete(&self) -> bool {
        match self {
            SalvageOutcome::File(file) => file.lost.is_complete(),
            SalvageOutcome::Directory(directory) => directory.plan.exactness() == Exactness::Exact,
        }
    }
}

/// The resolved paths of the files that a salvage creates.
struct NewFiles {
    target: PathBuf,
    report: Option<PathBuf>,
}

impl SalvageRequest {
    /// Writes the new database, and then the report. The source is not changed.
    ///
    /// # Errors
    /// The database cannot be read at all, or the new file or the report cannot be written.
    pub fn run(&self) -> Result<SalvageOutcome> {
        let data_dir = open::directory_with_wal(&self.database, &self.options);
        let source = data_dir.as_ref().unwrap_or(&self.database);
        // A meta page or a root page selects a state of the file, so the WAL has no part in it.
        let selects_state = self.state.meta.is_some() || self.state.root.is_some();
        if !selects_state && let Some(directory) = self.salvage_directory(source)? {
            return Ok(SalvageOutcome::Directory(Box::new(directory)));
        }
        Ok(SalvageOutcome::File(Box::new(self.salvage_file()?)))
    }

    fn resolve(&self, database: &Path) -> Result<NewFiles> {
        let target = resolve_new(&self.output, NewFileOption::Output, database, None)?;
        let report = match &self.report {
            Some(file) => Some(resolve_new(file, NewFileOption::Report, database, None)?),
            None => None,
        };
        if report.as_ref() == Some(&target) {
            let what = format!("{} is the output and the report", target.maybe_quote());
            return Err(Failure::new(what, "Give two names."));
        }
        Ok(NewFiles { target, report })
    }

    /// Saves the recovered state. Returns `None` unless `source` is a damaged data directory.
    fn salvage_directory(&self, source: &Path) -> Result<Option<SalvagedDirectory>> {
        let Some(directory) = open::whole_directory(source, &self.options) else {
            return Ok(None);
        };
        let database = directory.database();
        let NewFiles { target, report } = self.resolve(&database)?;
        let diagnosed = Diagnosed::of(directory, OpenMode::Read, Some(&target), &self.options)?;
        let Some(recovered) = &diagnosed.damage else {
            return Ok(None);
        };
        let _claim = output_lock::claim(&target)?;
        let model = diagnosed.files.database.as_ref().unwrap_or(&recovered.file);
        let progress = Progress::shown(source);
        let checksum = Some(recovered.checksum);
        save(&recovered.file, checksum, model, &target, &progress)?;
        if let Some(report_path) = &report {
            let content = report::of_directory(recovered, &database, &target);
            report::write(report_path, &content, model, &target)?;
        }
        if self.state.likely {
            log::warn!("--likely changes nothing: probable keys are kept, and listed as doubtful");
        }
        Ok(Some(SalvagedDirectory {
            directory: source.to_owned(),
            output: target,
            plan: recovered.plan.clone(),
        }))
    }

    fn salvage_file(&self) -> Result<SalvagedFile> {
        let path = database::find(&self.database)?;
        let NewFiles { target, report } = self.resolve(&path)?;
        let _claim = output_lock::claim(&target)?;
        warn_of_edits(&path);
        let progress = Progress::shown(&path);
        let salvaged = open::salvage(&path, &target, self.state, &self.options, &progress)?;
        let Salvaged {
            source,
            new,
            meta,
            start,
            lost,
        } = salvaged;
        let size = new.file.size().unwrap_or(0);
        let copy = Target::Copy(new, Model::plain(&source));
        let _locked =
            write(copy, &progress, |_| Ok((meta, ()))).map_err(|e| copy::failed(&target, &e))?;
        if let Some(report_path) = &report {
            let content = report::of_file(source.path(), &target, meta.txid, start.root, &lost);
            report::write(report_path, &content, &source, &target)?;
        }
        Ok(SalvagedFile {
            database: source.path().to_owned(),
            output: target,
            report,
            size,
            txid: meta.txid,
            start,
            lost,
        })
    }
}
