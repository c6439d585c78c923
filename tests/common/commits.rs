//! Random commits to an in-memory disk, and the assertions that verify each of them.

use boltfs::bolt::check::{self, Report};
use boltfs::bolt::page::{BRANCH, FREELIST, LEAF};
use boltfs::bolt::{CommitOptions, Committed, PageSet, Snapshot, commit};

use super::disk::MemDisk;
use super::rng::Rng;
use super::staged::{Item, Staged};
use super::tree::Tree;

/// Checks `snapshot`. Returns the report, and each finding as text.
pub fn findings(snapshot: &Snapshot) -> (Report, Vec<String>) {
    let options = check::Options { threads: 1, ..check::Options::default() };
    let report = check::check(snapshot, options, &mut |_| {});
    let texts = report
        .findings
        .iter()
        .map(|f| format!("{:?} {} {:?}: {}", f.kind, f.place, f.pgid, f.text))
        .collect();
    (report, texts)
}

/// Returns the pages that a state uses, except for its meta page.
pub fn pages(snapshot: &Snapshot, report: &Report) -> PageSet {
    let mut pages = report.reachable.clone();
    if let Ok((header, _)) = snapshot.run(snapshot.meta().freelist) {
        pages.insert_run(header.id, u64::from(header.overflow) + 1);
    }
    pages
}

/// The policy for pages that are neither reachable nor free.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Leaks {
    Allowed,
    Forbidden,
}

impl Leaks {
    /// Returns the policy for a commit with `options`: without a verified freelist, the writer
    /// may leak pages.
    pub fn expected_with(options: &CommitOptions<'_>) -> Leaks {
        if options.free.is_some() { Leaks::Forbidden } else { Leaks::Allowed }
    }
}

/// Asserts that `snapshot` passes the check and holds `expected`.
#[track_caller]
pub fn assert_content(snapshot: &Snapshot, expected: &Tree, leaks: Leaks) {
    let (_, texts) = findings(snapshot);
    // The format allows keys in the root bucket, and a file without a stored freelist.
    let is_allowed = |text: &str| {
        text.starts_with("RootKey")
            || text.starts_with("NoFreelist")
            || (leaks == Leaks::Allowed && text.starts_with("Leak"))
    };
    let unexpected: Vec<_> = texts.iter().filter(|text| !is_allowed(text)).collect();
    assert!(unexpected.is_empty(), "{unexpected:#?}");
    let reading = super::read::read(snapshot);
    assert!(reading.errors.is_empty() && reading.lost.is_empty() && reading.doubled.is_empty());
    expected.assert_same(&reading.tree, "content");
}

/// Asserts that `pages` are packed as bbolt packs them: the data follows the element headers in
/// order, and the rest of the page is zero.
#[track_caller]
pub fn assert_packed(snapshot: &Snapshot, pages: &PageSet) {
    let u32_at =
        |b: &[u8], at: usize| u32::from_le_bytes(b[at..at + 4].try_into().unwrap()) as usize;
    let mut next = 0;
    for pgid in pages.iter() {
        if pgid < next {
            continue; // an overflow page
        }
        let (header, run) = snapshot.run(pgid).unwrap();
        next = pgid + u64::from(header.overflow) + 1;
        assert!((pgid..next).all(|page| pages.contains(page)), "page {pgid}");
        let count = usize::from(header.count);
        let mut end = 16 + 16 * count;
        for element in 0..count {
            let at = 16 + 16 * element;
            let (pos, size) = match header.flags {
                BRANCH => (u32_at(run, at), u32_at(run, at + 4)),
                LEAF => (u32_at(run, at + 4), u32_at(run, at + 8) + u32_at(run, at + 12)),
                _ => break,
            };
            assert_eq!(at + pos, end, "page {pgid} element {element}");
            end += size;
        }
        if header.flags == FREELIST {
            let has_long_count = header.count == 0xffff;
            let ids = if has_long_count { u32_at(run, 16) } else { count };
            end = 16 + 8 * (ids + usize::from(has_long_count));
        } else {
            assert!(
                header.overflow as usize == end.div_ceil(snapshot.page_size()) - 1,
                "page {pgid}"
            );
        }
        assert!(run[end..].iter().all(|&b| b == 0), "page {pgid}: nonzero bytes after {end}");
    }
}

/// A database under test.
pub struct Db {
    pub disk: MemDisk,
    /// The expected content.
    pub tree: Tree,
    /// The page size in bytes.
    pub page_size: usize,
    /// Allows plain keys in the root bucket, which bbolt's API cannot create.
    pub root_keys: bool,
}

impl Db {
    /// Simulates one mount: one or more random commits over the same base.
    pub fn mount(&mut self, rng: &mut Rng) {
        let base = self.disk.snapshot();
        let (report, _) = findings(&base);
        let free = report.free.as_ref().filter(|_| !rng.one_in(4));
        let options =
            CommitOptions { free, abandon_freelist: rng.one_in(40), ..CommitOptions::default() };
        let had_freelist = base.meta().freelist != u64::MAX;
        let base_pages = pages(&base, &report);
        let mut staged = Staged::new(&self.tree, vec![]);
        let mut prior: Option<Committed> = None;
        let commits = if rng.one_in(3) { rng.range(2, 4) } else { 1 };
        for _ in 0..commits {
            staged.mutate(rng, self.page_size);
            if !self.root_keys {
                staged.nodes.retain(|_, item| matches!(item, Item::Bucket(_)));
            }
            // A commit must overwrite neither the mounted base nor the current state.
            self.disk.reset();
            self.disk.guard(&base_pages, self.page_size);
            let current = self.disk.snapshot();
            let mut live = pages(&current, &findings(&current).0);
            live.insert(u64::from(current.slot()));
            self.disk.guard(&live, self.page_size);

            let changes = staged.changes(&base, &self.tree);
            let committed = commit(&self.disk, &base, prior.as_ref(), changes, &options)
                .unwrap_or_else(|e| panic!("commit: {e}"));
            let after = self.disk.snapshot();
            assert_eq!((*after.meta(), after.slot()), (committed.meta, committed.slot));
            let has_freelist = after.meta().freelist != u64::MAX;
            assert_eq!(has_freelist, had_freelist && !options.abandon_freelist, "freelist stored");
            assert_eq!(committed.freelist_abandoned, had_freelist && !has_freelist);
            let expected = staged.tree();
            assert_content(&after, &expected, Leaks::expected_with(&options));
            let new_pages = committed.pages().len();
            let used = check::check_changed(&after, &base, &report.reachable, new_pages);
            assert!(used == check::check_changed_since(&after, &base, &report, new_pages));
            assert!(used.unwrap() == findings(&after).0.reachable, "pages in use");
            assert_packed(&after, committed.pages());
            assert_counts(&self.tree, &expected, &committed);
            prior = Some(committed);
        }
        self.tree = staged.tree();
    }
}

/// Asserts that the statistics of a commit account for the change in size.
fn assert_counts(before: &Tree, after: &Tree, done: &Committed) {
    let (keys, buckets) = before.count();
    let (keys_now, buckets_now) = after.count();
    let stats = done.stats;
    assert_eq!(keys as u64 + stats.keys_added - stats.keys_deleted, keys_now as u64, "{stats:?}");
    assert_eq!(
        buckets as u64 + stats.buckets_added - stats.buckets_deleted,
        buckets_now as u64,
        "{stats:?}"
    );
}
