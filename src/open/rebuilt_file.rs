//! Salvages an etcd database file without its WAL, from the records on all of its pages.

use std::path::{Path, PathBuf};

use super::options::Options;
use crate::bolt::salvage::{Kind, Missing, Options as SalvageOptions, Start, Stray};
use crate::bolt::writer::{Shape, write_whole};
use crate::bolt::{CommitError, DbFile, Disk, Map, OpenOptions, Snapshot};
use crate::datadir::layer::state_of;
use crate::datadir::rebuild::salvage::SalvagedRecords;
use crate::datadir::rebuild::{self, LOST_AND_FOUND, Rebuilder};
use crate::datadir::salvage::missing_revisions;
use crate::etcd::buckets::KEY_BUCKET;
use crate::etcd::directory::DataDir;
use crate::etcd::program::Etcd;
use crate::etcd::revision::Revision;
use crate::host::failure::Result;
use crate::host::file::resolve;
use crate::host::file::space::Room;
use crate::host::terminal::progress::{Phase, ProgressReporter};
use crate::host::text::{plural, visible};
use crate::store::copy;
use crate::store::copy::salvaged::{self, SalvageLosses, Salvaged};
use crate::store::database::OpenMode;
use crate::store::database::doubt::DatabaseDoubts;
use crate::store::disks::LimitedDisk;
use crate::store::proof::{VerifyingDisk, accept_all};

/// The page size of the new file if that of the damaged one is unknown, in bytes.
const DEFAULT_PAGE_SIZE: u32 = 4096;
/// The ID of a database's first commit. An empty database has the transactions 0 and 1.
const MIN_TXID: u64 = 2;
/// The last revision of a gap that has no known end.
const OPEN_END: i64 = i64::MAX;

/// Returns the path of the data directory whose WAL belongs to the database `file`. Returns `None`
/// if there is no WAL, or if `options` ask for the file alone.
pub fn directory_with_wal(file: &Path, options: &Options) -> Option<PathBuf> {
    if options.wal.ignore {
        return None;
    }
    let file = resolve::canonical(file).ok()?;
    let directory = DataDir::of_database(&file)?.with_wal_dir(options.wal.dir.as_deref());
    // A kept `member.old-…` is a data directory by itself.
    let has_this_database =
        |path: &&Path| DataDir::find(path).is_some_and(|dir| dir.database() == file);
    let member = file.parent()?.parent()?;
    let paths = [directory.root(), member];
    let path = paths.into_iter().find(has_this_database)?;
    directory.has_wal().then(|| path.to_owned())
}

/// Salvages the `state` of the database at `path` into an unnamed file for `place`. An etcd
/// database that has lost records and has no WAL is rebuilt from its records. Any other database is
/// salvaged page by page.
pub(super) fn salvage(
    path: &Path,
    place: &Path,
    state: SalvageOptions,
    options: &Options,
    progress: &ProgressReporter,
) -> Result<Salvaged> {
    let source = options.acquire(path, OpenMode::Read)?;
    if state.meta.is_none()
        && state.root.is_none()
        && directory_with_wal(path, options).is_none()
        && let Some(rebuilt) = rebuild_records(&source, place, state.likely, progress)?
    {
        return Ok(rebuilt);
    }
    salvaged::salvage(source, place, state, None, &Etcd, progress)
}

fn rebuild_records(
    source: &DbFile,
    place: &Path,
    likely: bool,
    progress: &ProgressReporter,
) -> Result<Option<Salvaged>> {
    let Ok(map) = source.map().map(Map::without_holes) else {
        return Ok(None);
    };
    let tick = progress.each(Phase::Searching, Rebuilder::pages(&map));
    let Some(records) = map.steady(|| rebuild::salvage::salvage(&map, likely, &tick)) else {
        return Ok(None);
    };
    if let Ok(state) = Snapshot::open(map.clone(), OpenOptions::default()) {
        let doubts = DatabaseDoubts::without_advice(source.path());
        doubts.add_from_metas(&state);
        doubts.check(&state, progress);
    }
    let start = map.steady(|| Start::find(&map, SalvageOptions::default()));
    let write = || -> std::result::Result<_, CommitError> {
        let new = copy::start_empty(place)?;
        let shape = Shape {
            page_size: start.as_ref().map_or(DEFAULT_PAGE_SIZE, |start| start.page_size),
            txid: start.as_ref().map_or(MIN_TXID, |start| start.txid.max(MIN_TXID)),
            fill: 90,
        };
        let tick = progress.each(Phase::Salvaging, records.content.records.len() as u64);
        let disk = LimitedDisk { file: &new.file, room: &Room::within_memory(place) };
        let disk = VerifyingDisk::empty(&disk, &accept_all, progress);
        let meta = write_whole(&disk, shape, records.content.edits(), &mut || tick());
        let meta = disk.explain_refusal(meta.map_err(CommitError::from))?;
        let written = state_of(&new.file)?;
        let start = start.or_else(|_| Start::find(written.map(), SalvageOptions::default()))?;
        Ok((new, meta, start, collect_losses(&records, &written, likely)))
    };
    let (new, meta, start, lost) = write().map_err(|e| copy::failed(place, &e))?;
    Ok(Some(Salvaged { source: source.clone(), new, meta, start, lost }))
}

fn collect_losses(
    records: &SalvagedRecords<'_>,
    written: &Snapshot,
    likely: bool,
) -> SalvageLosses {
    let revision_key = |main| Revision::first_of(main).to_bytes().to_vec();
    let page = records.damaged_pages.first().copied();
    let why = match page {
        Some(page) => format!(
            "the bucket has {}; the first is page {page}",
            plural::count(records.damaged_pages.len() as u64, "damaged or stale page")
        ),
        None if records.has_lost_root => "the root bucket is lost".to_owned(),
        None => "a page is stale".to_owned(),
    };
    let missing = records.gaps.iter().map(|gap| Missing {
        bucket: vec![KEY_BUCKET.to_vec()],
        from: Some(revision_key(gap.revisions.first)),
        to: match gap.revisions.last {
            OPEN_END => None,
            last => Some(revision_key(last + 1)),
        },
        page: page.unwrap_or(0),
        keys: None,
        why: why.clone(),
        found: None,
        records: gap.restored,
    });

    let mut strays = Vec::new();
    if let Some(first) = records.content.strays.first()
        && let Some(last) = records.content.strays.last()
    {
        strays.push(Stray {
            name: KEY_BUCKET.to_vec(),
            page: 0,
            first_key: first.key.to_bytes(),
            last_key: last.key.to_bytes(),
            kind: Kind::Free,
        });
    }

    let older = describe_effect_on_keys(records, written, likely).into_iter();
    let guessed = if likely { records.probable } else { 0 };
    SalvageLosses {
        keys_in_place: records.content.records.len().saturating_sub(guessed) as u64,
        guessed_keys: guessed as u64,
        backup: None,
        has_empty_hole: records.gaps.iter().any(|gap| gap.restored == 0),
        // The form of a record proves its bucket.
        has_stale_page: false,
        has_lost_top_level: false,
        candidates: Vec::new(),
        is_whole: false,
        is_verified: false,
        damaged_buckets: vec![vec![KEY_BUCKET.to_vec()]],
        missing: missing.collect(),
        older: older.map(|line| format!("etcd: {line}")).collect(),
        strays,
        stray_keys: records.content.strays.len() as u64,
        lost_and_found: LOST_AND_FOUND.to_vec(),
    }
}

/// Describes the effect of the losses on etcd's keys.
fn describe_effect_on_keys(
    records: &SalvagedRecords<'_>,
    written: &Snapshot,
    likely: bool,
) -> Vec<String> {
    let mut lines = Vec::new();
    let probable = plural::count(records.probable as u64, "record");
    if records.probable > 0 && likely {
        lines.push(format!(
            "restored {probable} from before the last compaction that probably belong there"
        ));
        lines.push("a key that was deleted long ago may be among them".to_owned());
    } else if records.probable > 0 {
        lines.push(
            "records that may have been compacted are not restored but in lost+found".to_owned(),
        );
        lines.push(format!("--likely restores the ones that were probably still live: {probable}"));
    }
    if records.has_lost_root {
        lines.push("members, leases, users and the authentication setting are lost".to_owned());
    }
    lines.extend(records.report.unproved.iter().map(ToString::to_string));
    if records.gaps.iter().any(|gap| gap.revisions.last == OPEN_END) {
        lines.push(
            "the latest revisions may be missing: changed keys have old values, deleted keys are \
             back"
                .to_owned(),
        );
    }
    for revisions in missing_revisions(written) {
        let (first, last) = revisions.into_inner();
        let which = if first == last {
            format!("revision {first} is missing")
        } else {
            format!("revisions {first} to {last} are missing")
        };
        lines.push(format!("{which}: keys may be missing, or have their previous value"));
    }
    let suspect = records.suspect.iter().map(|key| visible::key(key));
    lines.extend(suspect.map(|key| format!("a part of a value of {key} may be damaged")));
    lines
}
