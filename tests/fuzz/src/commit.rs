//! Commits to a corrupted database. Unedited content stays readable, edits are stored, no page that
//! may hold data is overwritten, and a refused commit leaves the file unchanged.

use std::collections::HashSet;

use boltfs::bolt::check::{Finding, Kind, Options as CheckOptions, Report, Severity, check};
use boltfs::bolt::{
    CommitError, CommitOptions, Committed, Damage, Error, Map, OpenOptions, PageSet, Snapshot,
    commit,
};

use super::common::disk::MemDisk;
use super::common::read::{Reading, read_at_most, show};
use super::common::tree::{Node, Tree};
use super::edits::Mounted;
use super::input::Input;
use super::mutant;

/// The largest number of entries in a database that is edited.
const MAX_ENTRIES: usize = 4000;

/// The outcome of one case.
#[derive(Debug, Default)]
pub struct Outcome {
    /// The error, if the file cannot be opened.
    pub unopened: Option<String>,
    /// The file has more than [`MAX_ENTRIES`] entries, and was skipped.
    pub too_large: bool,
    /// The number of successful commits.
    pub committed: usize,
    /// The error of each refused commit.
    pub refused: Vec<String>,
}

pub fn run(input: &[u8]) {
    let mut input = Input::new(input);
    let file = mutant::database(&mut input);
    mount_and_edit(file, &mut input);
}

/// Mounts a file, edits it as `input` says, and commits.
pub fn mount_and_edit(file: Vec<u8>, input: &mut Input<'_>) -> Outcome {
    let mut outcome = Outcome::default();
    let base = match Snapshot::open(Map::from(file.clone()), OpenOptions::default()) {
        Ok(base) => base,
        Err(e) => {
            outcome.unopened = Some(e.to_string());
            return outcome;
        }
    };
    let Some(before) = read_at_most(&base, MAX_ENTRIES) else {
        outcome.too_large = true;
        return outcome;
    };
    let flags = input.byte();
    let report = run_check(&base);
    let case = Case { base, before, report, file };
    let raw = flags & 2 == 0;
    let commits = (flags >> 2) % 3 + 1;
    let mut mounted = Mounted::new(case.base.clone(), &case.before, raw);
    let disk = MemDisk::new(case.file.clone());
    let mut prior: Option<Committed> = None;
    for _ in 0..commits {
        for _ in 0..input.byte() % 8 + 1 {
            mounted.edit(input);
        }
        case.guard(&disk, prior.as_ref());
        let bytes = disk.bytes();
        match case.commit(&mounted, &disk, prior.as_ref()) {
            Ok(done) => {
                case.verify(&mounted, &disk.snapshot(), &done);
                outcome.committed += 1;
                prior = Some(done);
            }
            Err(CommitError::NotCommitted(why)) => {
                case.assert_untouched(&bytes, &disk.bytes(), &why);
                outcome.refused.push(why.to_string());
            }
            Err(e) => panic!("{e}"),
        }
    }
    outcome
}

fn run_check(snapshot: &Snapshot) -> Report {
    check(
        snapshot,
        CheckOptions { threads: 1, other_meta: false, ..CheckOptions::default() },
        &mut |_| {},
    )
}

struct Case {
    base: Snapshot,
    before: Reading,
    report: Report,
    file: Vec<u8>,
}

impl Case {
    fn commit(
        &self,
        mounted: &Mounted,
        disk: &MemDisk,
        prior: Option<&Committed>,
    ) -> Result<Committed, CommitError> {
        let options = CommitOptions {
            free: self.report.free.as_ref(),
            avoid: Some(&self.report.dangling),
            damaged: self.report.free.is_none(),
            abandon_freelist: !self.report.freelist_ok,
            ..CommitOptions::default()
        };
        mounted.vfs.commit(disk, |disk, base, changes| commit(disk, base, prior, changes, &options))
    }

    /// Makes `disk` reject writes to all pages that are not known to be free.
    fn guard(&self, disk: &MemDisk, prior: Option<&Committed>) {
        disk.reset();
        let size = self.base.page_size();
        let mut guarded: PageSet = (2..self.base.meta().hwm.min(1 << 20)).collect();
        for pgid in self.report.free.iter().flat_map(|free| free.iter()) {
            guarded.remove(pgid);
        }
        guarded.insert(prior.map_or(self.base.slot(), |prior| prior.slot).into());
        disk.guard(&guarded, size);
        if let Some(prior) = prior {
            disk.guard(prior.pages(), size);
        }
    }

    /// Asserts that a refused commit has changed neither the meta pages nor the length of the file.
    /// [`Case::guard`] protects the other pages.
    fn assert_untouched(&self, before: &[u8], after: &[u8], why: &Error) {
        let metas = before.len().min(2 * self.base.page_size());
        let same = before.len() == after.len() && before[..metas] == after[..metas];
        assert!(same, "a commit that was refused ({why}) has written");
    }

    fn has_finding(&self, kinds: &[Kind]) -> bool {
        self.report.findings.iter().any(|f| kinds.contains(&f.kind))
    }

    /// Returns true if the corruption allows keys to appear or to move after a commit.
    fn is_disordered(&self) -> bool {
        self.has_finding(&[Kind::KeyOrder])
            || !self.report.dangling.is_empty()
            || !self.before.lost.is_empty()
            || !self.before.doubled.is_empty()
            || self.is_too_long()
    }

    /// Returns true if a page's overflow count reaches past the end of the file. Once the file has
    /// grown, that page becomes readable and overlaps others.
    fn is_too_long(&self) -> bool {
        self.before
            .errors
            .iter()
            .any(|(_, e)| matches!(e, Error::Page { damage: Damage::OverflowPastEnd { .. }, .. }))
    }

    /// Returns true if the commit has raised the high-water mark above a dangling link, which can
    /// expose old content and its corruption. Asserts that no such link leads to a page of the
    /// commit.
    fn exposes_dangling_pages(&self, after: &Snapshot, done: &Committed) -> bool {
        let hwm = after.meta().hwm;
        let mut dangling = self.report.dangling.runs();
        dangling.any(|(first, count)| {
            let end = first.saturating_add(count).min(hwm);
            let written = (first..end).find(|&page| done.pages().contains(page));
            assert!(written.is_none(), "a dangling link leads to {written:?}");
            first < end
        })
    }

    fn verify(&self, mounted: &Mounted, after: &Snapshot, done: &Committed) {
        let found =
            read_at_most(after, 4 * MAX_ENTRIES).expect("edits add a bounded number of entries");
        let disordered = self.is_disordered();
        self.assert_contains(mounted, &mounted.tree, &found.tree, &mut Vec::new(), disordered);
        if !disordered {
            let lost = found.lost.first();
            let errors = &found.errors;
            assert!(lost.is_none() && found.doubled.is_empty(), "{lost:?} {:?}", found.doubled);
            assert!(
                errors.len() <= self.before.errors.len(),
                "{errors:?}, before {:?}",
                self.before.errors
            );
        }
        self.assert_no_new_errors(mounted, after, done);
    }

    /// Asserts that the check of `after` finds only errors that the base explains.
    fn assert_no_new_errors(&self, mounted: &Mounted, after: &Snapshot, done: &Committed) {
        let errors = |report: &Report| {
            report
                .findings
                .iter()
                .filter(|f| f.severity() == Severity::Error)
                .cloned()
                .collect::<Vec<_>>()
        };
        let old_kinds: HashSet<Kind> = errors(&self.report).iter().map(|f| f.kind).collect();
        let report_after = run_check(after);
        let is_too_long = self.is_too_long();
        let is_exposed = self.exposes_dangling_pages(after, done);
        // A finding may be old if its bucket or an ancestor was unreadable, or may have been moved.
        let is_in_damaged_bucket = |finding: &Finding| {
            let path = finding.path();
            self.before.errors.iter().any(|(unreadable, _)| path.starts_with(unreadable))
                || path.iter().any(|name| mounted.touched.contains(name))
        };
        // The check reports only the first defect of a page, so another one may now appear.
        let had_errors = !self.before.errors.is_empty();
        let is_known = |finding: &Finding| {
            old_kinds.contains(&finding.kind)
                || is_too_long
                || (is_exposed && is_in_damaged_bucket(finding))
                || (finding.kind == Kind::Unreadable && had_errors)
                || self.was_listed(finding)
        };
        let new = errors(&report_after).into_iter().find(|finding| !is_known(finding));
        let describe = |report: &Report| {
            report.findings.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n  ")
        };
        assert!(
            new.is_none(),
            "{new:?}; before:\n  {}\nafter the commit:\n  {}",
            describe(&self.report),
            describe(&report_after)
        );
    }

    /// Returns true if the base's freelist already had the page of `finding`. The check of the base
    /// missed that, because it stops at the first shared page of an overflow run.
    fn was_listed(&self, finding: &Finding) -> bool {
        if finding.kind != Kind::FreelistLive || !self.has_finding(&[Kind::Shared]) {
            return false;
        }
        let Ok(Some(mut listed)) = self.base.freelist() else {
            return false;
        };
        listed.any(|pgid| Some(pgid) == finding.pgid)
    }

    /// Asserts that `found` has all of `expected`, and nothing else unless `disordered` is set.
    fn assert_contains(
        &self,
        mounted: &Mounted,
        expected: &Tree,
        found: &Tree,
        path: &mut Vec<Vec<u8>>,
        disordered: bool,
    ) {
        // If a lookup finds another element than the walk did, the edit has changed that other
        // element.
        let is_bucket_displaced = path.iter().any(|name| mounted.displaced.contains(name));
        for (name, node) in &expected.nodes {
            let is_edited = mounted.touched.contains(name);
            let is_lost = is_edited && (is_bucket_displaced || mounted.displaced.contains(name));
            let may_be_converted = is_edited && !mounted.is_raw();
            path.push(name.clone());
            match (node, found.nodes.get(name)) {
                (Node::Bucket(expected), Some(Node::Bucket(found))) => {
                    assert!(expected.seq == found.seq || disordered, "sequence of {}", show(path));
                    self.assert_contains(mounted, expected, found, path, disordered);
                }
                (Node::Value(_), Some(Node::Value(_))) if may_be_converted => {}
                (expected, found) => {
                    if !is_lost {
                        assert_eq!(Some(expected), found, "{}", show(path));
                    }
                }
            }
            path.pop();
        }
        if !disordered {
            let extra = found.nodes.keys().find(|name| !expected.nodes.contains_key(*name));
            assert!(extra.is_none(), "{extra:?} has appeared in {}", show(path));
        }
    }
}
