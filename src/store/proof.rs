//! Verifies that a new state of a database is sound before it becomes visible.
//!
//! Every commit of the program to an existing database goes through [`VerifyingDisk`], as do most
//! writes to a new file. The disk sees only offsets and bytes, so it does not depend on the
//! writer's own account of which pages are free. Some new files, such as that of
//! `etcd_ops/restore/write.rs`, are written directly, and pass [`prove`] before they are put in place.
//!
//! # Invariant
//!
//! After any prefix of the writes, a reader finds a protected state with all of its pages intact.
//! The protected states are the base of the writes, the one that a mount shows, and each later one
//! that a power cut may leave. If the base is the older of the file's two states, the newer one is
//! not protected here: only the writer's allocator keeps off its pages.
//!
//! 1. A write to a page of a protected state is refused, and so is a truncation that cuts one.
//! 2. The meta page of a later transaction with a new tree is written only after that tree was read
//!    back from the file and checked. The new state is protected from then on. Any other write or
//!    resize between the check and the meta page voids the check.
//! 3. Until the next successful sync, a power cut may leave the old or the new meta page. So only a
//!    sync ends the protection of an older state, and never that of the mounted one.
//!
//! For a mount, step 2 reads only the pages that the commit has changed: the rest was checked
//! before the first commit, and step 1 has kept it as it was. If that first check has found damage,
//! no new state can be verified. The reachable pages of the mounted state are then still protected.

use std::io;
use std::ops::Range;

use parking_lot::Mutex;

use crate::bolt::check::{Report, Severity, check, check_changed_since};
use crate::bolt::{CommitError, Committed, Disk, Error, Map, Meta, PageSet, Snapshot};
use crate::fs::journal::{self, MARKED};
use crate::host::terminal::progress::{Phase, ProgressReporter};

/// An additional check of an undamaged new state. The error describes the problem.
pub type ExtraCheck<'a> = dyn Fn(&Snapshot, &Report) -> Result<(), String> + Sync + 'a;

/// Accepts every undamaged state.
pub fn accept_all(_now: &Snapshot, _report: &Report) -> Result<(), String> {
    Ok(())
}

/// Checks all of `now`, and returns the report.
pub fn prove(
    now: &Snapshot,
    extra_check: &ExtraCheck<'_>,
    progress: &ProgressReporter,
) -> Result<Report, Error> {
    let mut show_progress = progress.of(Phase::Checking);
    let report = check(now, Default::default(), &mut |position| {
        show_progress(position.done, position.pages);
    });
    require_sound(&report)?;
    extra_check(now, &report).map_err(unproved)?;
    Ok(report)
}

/// Fails with the worst error in `report`, the check of a new state.
pub fn require_sound(report: &Report) -> Result<(), Error> {
    let worst = report.findings.iter().next();
    match worst.filter(|found| found.severity() == Severity::Error) {
        Some(error) => Err(unproved(format!("{}: {}", error.place, error.text))),
        None => Ok(()),
    }
}

/// The operation that an error of this module names: "cannot rely on the new pages: CAUSE".
const RELY: &str = "rely on the new pages";

/// The reason why a new state cannot be relied on. It is the source of an [`Error::Io`].
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct Unproved(String);

fn unproved(why: String) -> Error {
    Error::io(RELY, io::Error::other(Unproved(why)))
}

/// Returns the error for a new state that cannot be read back.
fn unreadable(e: io::Error) -> Error {
    Error::io(RELY, io::Error::new(e.kind(), Unproved(e.to_string())))
}

/// Returns the text of `e` without the prefix that [`unproved`] adds, so that it can be wrapped
/// again.
pub fn cause_of(e: &Error) -> String {
    match e {
        Error::Io { source, .. } if source.get_ref().is_some_and(|why| why.is::<Unproved>()) => {
            source.to_string()
        }
        e => e.to_string(),
    }
}

/// A database file that refuses every write that would break the [invariant](self).
pub struct VerifyingDisk<'a> {
    disk: &'a dyn Disk,
    extra_check: &'a ExtraCheck<'a>,
    progress: &'a ProgressReporter,
    mounted: Option<Mounted<'a>>,
    state: Mutex<State>,
}

/// The state that a mount shows, and the result of its check.
#[derive(Clone, Copy)]
struct Mounted<'a> {
    base: &'a Snapshot,
    report: &'a Report,
}

#[derive(Default)]
struct State {
    /// The protected states, oldest first: the mounted one is the first, the current one the last.
    protected: Vec<ProtectedState>,
    /// A verified state whose meta page is not written yet.
    next: Option<ProtectedState>,
    /// Bytes that were written.
    written_bytes: u64,
    /// The lowest offset at which pages other than the meta pages were written.
    first_data_offset: Option<u64>,
    /// The reason why a write was refused.
    refusal_reason: Option<String>,
}

impl State {
    /// Records why a write is refused, and returns the error for the writer.
    fn refuse(&mut self, why: String) -> io::Error {
        self.refusal_reason = Some(why.clone());
        io::Error::other(why)
    }

    /// Returns the first page of a protected state that overlaps these bytes.
    fn protected_page_in(&self, bytes: Range<u64>) -> Option<u64> {
        self.protected.iter().find_map(|state| {
            let size = u64::from(state.meta.page_size);
            let page = state.pages.next_from(bytes.start / size)?;
            (page < bytes.end.div_ceil(size)).then_some(page)
        })
    }

    /// Returns the slot and the record if `buf` is a meta page of this file. A large value is
    /// written on its own, and may be a bbolt file itself: only the offset tells the two apart.
    fn meta_in(&self, buf: &[u8], offset: u64) -> Option<(u8, Meta)> {
        let meta = Meta::read(buf).ok()?;
        let page_size = match self.protected.last() {
            Some(protected) => protected.meta.page_size,
            // In a new file, a value follows the header of its page, which is already written.
            None if self.first_data_offset.is_some_and(|first| first < offset) => return None,
            None => meta.page_size,
        };
        let page = offset / u64::from(page_size.max(1));
        (page < 2).then_some((page as u8, meta))
    }
}

/// A protected state, and the pages that it uses.
struct ProtectedState {
    meta: Meta,
    pages: PageSet,
}

impl ProtectedState {
    fn new(meta: &Meta, report: &Report) -> ProtectedState {
        let mut pages = report.reachable.clone();
        // The pages of a wrong freelist need no protection.
        if report.freelist_ok {
            pages.insert_run(meta.freelist, report.counts.freelist);
        }
        ProtectedState { meta: *meta, pages }
    }
}

impl<'a> VerifyingDisk<'a> {
    /// Wraps a new file, which has no state yet.
    pub fn empty(
        disk: &'a dyn Disk,
        extra_check: &'a ExtraCheck<'a>,
        progress: &'a ProgressReporter,
    ) -> VerifyingDisk<'a> {
        VerifyingDisk { disk, extra_check, progress, mounted: None, state: Mutex::default() }
    }

    /// Wraps a file with the state `base`, whose check returned `report`.
    pub fn over(
        disk: &'a dyn Disk,
        base: &Snapshot,
        report: &Report,
        extra_check: &'a ExtraCheck<'a>,
        progress: &'a ProgressReporter,
    ) -> VerifyingDisk<'a> {
        let verifying = VerifyingDisk::empty(disk, extra_check, progress);
        verifying.state.lock().protected = vec![ProtectedState::new(base.meta(), report)];
        verifying
    }

    /// Wraps a file whose state `base` is mounted, and whose check returned `report`. `prior` is
    /// the last commit since.
    pub fn mounted(
        disk: &'a dyn Disk,
        base: &'a Snapshot,
        report: &'a Report,
        prior: Option<&Committed>,
        progress: &'a ProgressReporter,
    ) -> VerifyingDisk<'a> {
        let mut verifying = VerifyingDisk::over(disk, base, report, &accept_all, progress);
        verifying.mounted = Some(Mounted { base, report });
        if let Some(prior) = prior {
            let committed =
                ProtectedState { meta: prior.meta, pages: PageSet::clone(prior.pages()) };
            verifying.state.lock().protected.push(committed);
        }
        verifying
    }

    /// Returns the result of the writes. If a write was refused, reports that as the cause.
    ///
    /// # Errors
    /// `written` is an error.
    pub fn explain_refusal<T>(&self, written: Result<T, CommitError>) -> Result<T, CommitError> {
        match (written, self.state.lock().refusal_reason.take()) {
            (Err(e), Some(why)) if !e.is_committed() => Err(unproved(why).into()),
            (written, _) => written,
        }
    }

    /// Verifies the state of `meta`, which is about to become visible.
    pub fn verify(&self, meta: &Meta) -> Result<(), Error> {
        // Transactions alternate between the two meta pages.
        let slot = (meta.txid % 2) as u8;
        self.verify_next(&mut self.state.lock(), meta, slot).map_err(unreadable)
    }

    /// Returns the offset and [`journal::mark`] of each piece in which the state of `meta`, about
    /// to become visible, differs from the mounted one. Returns none if damage hides which pages
    /// are new.
    pub fn new_bytes(&self, meta: &Meta) -> Result<Vec<(u64, u64)>, Error> {
        self.verify(meta)?;
        let state = self.state.lock();
        let next = state.next.as_ref().or(state.protected.last());
        let (Some(mounted), Some(next)) = (self.mounted, next) else {
            return Ok(Vec::new());
        };
        let mut new_pages = next.pages.clone();
        for (first, count) in mounted.report.reachable.runs() {
            new_pages.remove_run(first, count);
        }
        let map = self.disk.map().map_err(unreadable)?;
        let page_size = u64::from(meta.page_size);
        let mut marks = Vec::new();
        for (first, count) in new_pages.runs() {
            let start = first * page_size;
            let end = (first + count) * page_size;
            let bytes = map.get(start as usize..end as usize).unwrap_or_default();
            let pieces = (start..).step_by(MARKED).zip(bytes.chunks(MARKED));
            marks.extend(pieces.map(|(offset, piece)| (offset, journal::mark(piece))));
        }
        Ok(marks)
    }

    /// Verifies the state of `meta`, which is to be written to `slot`, and makes it `state.next`.
    fn verify_next(&self, state: &mut State, meta: &Meta, slot: u8) -> io::Result<()> {
        if let Some(current) = state.protected.last() {
            let tree = |meta: &Meta| (meta.root, meta.freelist, meta.hwm);
            // This meta page does not become the current one, or leads to the current tree.
            if meta.txid <= current.meta.txid || tree(meta) == tree(&current.meta) {
                return Ok(());
            }
        }
        if state.next.as_ref().is_some_and(|next| next.meta == *meta) {
            return Ok(());
        }
        let mut map = self.disk.map()?;
        if self.mounted.is_none() {
            // The check of a whole state also reads the end of the file.
            map = map.without_holes();
        }
        let new_state = Snapshot::as_if(map, *meta, slot);
        let verified = new_state.and_then(|new_state| match self.mounted {
            Some(mounted) => mounted.verify_changes(&new_state, state.written_bytes),
            None => {
                Ok(ProtectedState::new(meta, &prove(&new_state, self.extra_check, self.progress)?))
            }
        });
        match verified {
            Ok(verified) => state.next = Some(verified),
            Err(e) => return Err(state.refuse(cause_of(&e))),
        }
        Ok(())
    }
}

impl Mounted<'_> {
    /// Verifies the pages in which `now` differs from this state, after writing `written_bytes`.
    fn verify_changes(self, now: &Snapshot, written_bytes: u64) -> Result<ProtectedState, Error> {
        let Mounted { base, report } = self;
        let meta = *now.meta();
        // Nothing can be verified over a damaged base. The writer ensures that it adds no damage.
        let is_sound = report.free.is_some() && report.findings.count(Severity::Error) == 0;
        let pages = if is_sound {
            let new_pages = written_bytes / u64::from(meta.page_size);
            check_changed_since(now, base, report, new_pages).map_err(unproved)?
        } else {
            PageSet::new()
        };
        Ok(ProtectedState { meta, pages })
    }
}

impl Disk for VerifyingDisk<'_> {
    fn size(&self) -> io::Result<u64> {
        self.disk.size()
    }

    fn read_exact_at(&self, buf: &mut [u8], offset: u64) -> io::Result<()> {
        self.disk.read_exact_at(buf, offset)
    }

    fn write_all_at(&self, buf: &[u8], offset: u64) -> io::Result<()> {
        let mut state = self.state.lock();
        let end = offset.saturating_add(buf.len() as u64);
        if let Some((slot, meta)) = state.meta_in(buf, offset) {
            self.verify_next(&mut state, &meta, slot)?;
            if let Some(verified) = state.next.take() {
                state.protected.push(verified);
            }
        } else {
            state.first_data_offset = Some(state.first_data_offset.unwrap_or(offset).min(offset));
            // This write may change a page that the check has read.
            state.next = None;
        }
        if let Some(used) = state.protected_page_in(offset..end) {
            return Err(state.refuse(format!("page {used} is still in use")));
        }
        state.written_bytes += buf.len() as u64;
        drop(state);
        self.disk.write_all_at(buf, offset)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        let mut state = self.state.lock();
        let is_cut = |protected: &ProtectedState| {
            protected.meta.bytes_in_use().is_none_or(|used| used > len)
        };
        if state.protected.iter().any(is_cut) {
            return Err(state.refuse(format!("{len} bytes are too few")));
        }
        state.next = None;
        drop(state);
        self.disk.set_len(len)
    }

    fn sync(&self) -> io::Result<()> {
        self.disk.sync()?;
        let protected = &mut self.state.lock().protected;
        // The current state is durable now. Of the older ones, only a mounted one is still read.
        let first_obsolete = if self.mounted.is_some() { 1 } else { 0 };
        let current = protected.len().saturating_sub(1);
        if first_obsolete < current {
            protected.drain(first_obsolete..current);
        }
        Ok(())
    }

    fn map(&self) -> io::Result<Map> {
        self.disk.map()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bolt::OpenOptions;
    use crate::store::database::OpenMode;
    use std::fs;

    /// The mounted state survives any mistake of a writer.
    #[test]
    fn the_mounted_state_is_never_overwritten_nor_followed_by_an_unsound_one() {
        let sample = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/cluster.db");
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("db");
        fs::copy(sample, &path).unwrap();
        let file = OpenMode::Write.open(&path).unwrap();
        let base = Snapshot::open(file.map().unwrap(), OpenOptions::default()).unwrap();
        let report = check(&base, Default::default(), &mut |_| {});
        let progress = ProgressReporter::default();
        let disk = VerifyingDisk::mounted(&file, &base, &report, None, &progress);
        let size = u64::from(base.meta().page_size);
        let refusal_text = |written: io::Result<()>| {
            let written = written.map_err(|e| Error::io("write", e).into());
            let refusal = disk.explain_refusal(written).unwrap_err();
            assert!(matches!(refusal, CommitError::NotCommitted(_)));
            refusal.to_string()
        };

        let used = base.meta().root;
        let why = refusal_text(disk.write_all_at(&[0; 64], used * size));
        assert!(why.contains(&format!("page {used} is still in use")), "{why}");

        // The root points to a page that was never written.
        let next = Meta {
            txid: base.meta().txid + 1,
            root: base.meta().hwm,
            hwm: base.meta().hwm + 1,
            ..*base.meta()
        };
        disk.set_len((next.hwm + 1) * size).unwrap();
        let slot = 1 - base.slot();
        let why = refusal_text(disk.write_all_at(&next.to_page(slot), u64::from(slot) * size));
        assert_eq!(why.matches(RELY).count(), 1, "{why}");

        let now = Snapshot::open(file.map().unwrap(), OpenOptions::default()).unwrap();
        assert_eq!(now.meta(), base.meta());
    }
}
