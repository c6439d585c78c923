//! The survey: walks a state to find its reachable pages and its holes (broken links).
//!
//! A page is accepted if a link points to it and its keys are in the link's range. If two links
//! match the same page, neither is certain: the survey is repeated, and both become holes.

use super::pages::{Pages, Sound};
use super::versions::Versions;
use super::walk::{Elements, Follow, Link};
use crate::bolt::bucket::{BUCKET_HEADER, BucketRef, inline_page};
use crate::bolt::error::{Damage, Error, Result};
use crate::bolt::page::{Element, FREELIST, Header, Page};
use crate::bolt::pageset::PageSet;

/// A bucket, identified by its parent and its name.
pub(super) struct Nest<'a> {
    /// Index of the parent bucket. The root bucket is its own parent.
    pub above: usize,
    pub name: &'a [u8],
    /// True if the readable part has sub-buckets.
    pub has_buckets: bool,
    /// True if any part of the bucket is readable.
    pub is_read: bool,
    /// File offset of the bucket's element; 0 for the root bucket.
    pub at: u64,
    /// The bucket's top page, once it is accepted.
    pub top: Option<Page<'a>>,
    /// The top pages that the bucket has in other states, best first.
    pub versions: Vec<Page<'a>>,
}

/// A link that points to no acceptable page.
pub(super) struct Hole<'a> {
    pub link: Link<'a>,
    /// Index of the bucket.
    pub nest: usize,
    pub why: Error,
    /// True if the page itself is corrupted. Otherwise the link is wrong, and the page may exist.
    pub is_page_lost: bool,
}

/// A sequence of untrustworthy elements on a leaf page.
pub(super) struct Gap<'a> {
    pub nest: usize,
    pub pgid: u64,
    /// Number of elements.
    pub count: usize,
    /// The intact keys on either side.
    pub after: Option<&'a [u8]>,
    pub before: Option<&'a [u8]>,
}

/// A bucket that is still to be walked.
struct Task<'a> {
    nest: usize,
    source: Source<'a>,
}

enum Source<'a> {
    Link(Link<'a>),
    Pages(Vec<Page<'a>>),
}

/// A walk over everything that a state reaches.
pub(super) struct Survey<'a> {
    pub pages: Pages<'a>,
    /// Every page that was read, each once.
    pub reached: PageSet,
    /// Pages to which more than one link leads.
    pub disputed: PageSet,
    /// Pages from which single elements were adopted. No link may lead to them any more.
    pub donors: PageSet,
    /// The other states, while the survey watches for stale pages.
    pub versions: Option<&'a Versions<'a>>,
    pub nests: Vec<Nest<'a>>,
    pub holes: Vec<Hole<'a>>,
    pub gaps: Vec<Gap<'a>>,
    /// Keys and buckets.
    pub elements: u64,
    /// Called for each page.
    pub tick: &'a dyn Fn(),
    /// Pages that this walk has reached through a second link.
    reached_twice: PageSet,
    /// The current bucket.
    nest: usize,
    tasks: Vec<Task<'a>>,
}

impl<'a> Survey<'a> {
    fn new(pages: Pages<'a>, versions: Option<&'a Versions<'a>>, tick: &'a dyn Fn()) -> Survey<'a> {
        Survey {
            pages,
            reached: PageSet::new(),
            disputed: PageSet::new(),
            donors: PageSet::new(),
            versions,
            nests: Vec::new(),
            holes: Vec::new(),
            gaps: Vec::new(),
            elements: 0,
            tick,
            reached_twice: PageSet::new(),
            nest: 0,
            tasks: Vec::new(),
        }
    }

    /// Walks the state whose root page is `root`. With `versions`, pages that look stale are holes.
    pub fn of(
        pages: Pages<'a>,
        root: u64,
        versions: Option<&'a Versions<'a>>,
        tick: &'a dyn Fn(),
    ) -> Survey<'a> {
        let mut survey = Survey::new(pages, versions, tick);
        survey.walk_root(root);
        if !survey.reached_twice.is_empty() {
            let disputed = std::mem::take(&mut survey.reached_twice);
            survey = Survey::new(pages, versions, tick);
            survey.disputed = disputed;
            survey.walk_root(root);
        }
        survey
    }

    fn walk_root(&mut self, root: u64) {
        let versions = self.versions.map(|versions| versions.roots.clone());
        self.add_nest(0, &[], 0, versions.unwrap_or_default());
        self.tasks.push(Task {
            nest: 0,
            source: Source::Link(Link::to_root(0, root)),
        });
        self.run();
    }

    /// Walks an orphaned subtree from its root page. It counts as part of the root bucket, because
    /// the location of its holes no longer matters.
    pub fn stray(&mut self, root: Page<'a>) {
        self.walk_pages(0, vec![root]);
    }

    /// Walks the pages that replace a lost page of the bucket `nest`.
    pub fn fill(&mut self, nest: usize, pages: &[u64]) {
        let found = pages.iter().filter_map(|&pgid| self.pages.page(pgid).ok());
        let found: Vec<_> = found.collect();
        self.nests[nest].top = self.nests[nest].top.or(found.first().copied());
        self.walk_pages(nest, found);
    }

    /// Walks single `elements` of other pages as a part of the bucket `nest`.
    pub fn adopt(&mut self, nest: usize, elements: &[Element<'a>]) {
        self.nest = nest;
        for element in elements.iter().filter(|element| element.is_bucket()) {
            let header_page = element.offset / self.pages.page_size as u64;
            self.donors.insert(header_page);
        }
        for element in elements {
            self.element(element);
        }
        self.run();
    }

    fn walk_pages(&mut self, nest: usize, pages: Vec<Page<'a>>) {
        for page in &pages {
            self.claim(page);
        }
        self.tasks.push(Task {
            nest,
            source: Source::Pages(pages),
        });
        self.run();
    }

    fn add_nest(&mut self, above: usize, name: &'a [u8], at: u64, versions: Vec<Page<'a>>) {
        self.nests.push(Nest {
            above,
            name,
            has_buckets: false,
            is_read: false,
            at,
            top: None,
            versions,
        });
    }

    fn run(&mut self) {
        while let Some(Task { nest, source }) = self.tasks.pop() {
            self.nest = nest;
            let mut elements = match source {
                Source::Link(link) => Elements::below(link, &mut *self),
                Source::Pages(pages) => Elements::on(pages, &mut *self),
            };
            while let Some(element) = elements.next() {
                elements.follow.element(&element);
            }
        }
    }

    fn element(&mut self, element: &Element<'a>) {
        self.elements += 1;
        let nest = self.nest;
        self.nests[nest].is_read = true;
        if !element.is_bucket() {
            return;
        }
        self.nests[nest].has_buckets = true;
        let parents = &self.nests[nest].versions;
        let versions = self
            .versions
            .map(|all| all.of_bucket(parents, &[&[element.key], &self.names(nest)[..]].concat()));
        self.add_nest(
            nest,
            element.key,
            element.offset,
            versions.unwrap_or_default(),
        );
        let below = self.nests.len() - 1;
        match self.bucket(element) {
            Ok(source) => self.tasks.push(Task {
                nest: below,
                source,
            }),
            Err(why) => self.holes.push(Hole {
                link: Link::to_root(element.offset, 0),
                nest: below,
                why,
                is_page_lost: false,
            }),
        }
    }

    fn bucket(&self, element: &Element<'a>) -> Result<Source<'a>> {
        let pgid = element.offset / self.pages.page_size as u64;
        let bucket = BucketRef::read(element, pgid)?;
        if bucket.is_inline() {
            let page = inline_page(pgid, element.value, element.value_offset)?;
            return Ok(Source::Pages(vec![page]));
        }
        match element.value.len() {
            BUCKET_HEADER => Ok(Source::Link(Link::to_root(element.offset, bucket.root))),
            len => Err(Error::page(pgid, Damage::BucketValue { len })),
        }
    }

    /// Marks the run as reached. Returns false if any of its pages was reached before.
    fn claim(&mut self, page: &Page<'a>) -> bool {
        (self.tick)();
        self.reached
            .insert_run(page.pgid(), u64::from(page.overflow()) + 1)
    }

    /// Follows `link`. An error comes with `true` if the page, not the link, is corrupted.
    fn enter(&mut self, link: &Link<'a>) -> Result<Page<'a>, (Error, bool)> {
        let pgid = link.pgid;
        let shared = || (Error::page(pgid, Damage::Shared), false);
        if self.disputed.contains(pgid) || self.donors.contains(pgid) {
            return Err(shared());
        }
        let page = self.pages.page(pgid).map_err(|why| {
            let is_link_wrong = match why {
                Error::Page {
                    damage: Damage::OutOfRange { .. },
                    ..
                } => true,
                _ => self.is_freelist(pgid),
            };
            (why, !is_link_wrong)
        })?;
        // A branch page must be fully intact; a leaf may have single bad elements.
        let order = if page.is_leaf() && Sound::of(&page).is_ordered() {
            Ok(())
        } else {
            page.verify_order()
        };
        order.map_err(|why| (why, true))?;
        if self.versions.is_some() && self.pages.lost_overflow(&page).is_some() {
            return Err((Error::page(pgid, Damage::Displaced), true));
        }
        if !link.fits(&page) || self.looks_stale(link, page) {
            return Err((Error::page(pgid, Damage::Displaced), false));
        }
        if self.reached.contains(pgid) || !self.claim(&page) {
            self.reached_twice.insert(pgid);
            Err(shared())
        } else {
            Ok(page)
        }
    }

    /// Returns true if `page`, whose keys are in the range of `link`, probably belongs elsewhere.
    fn looks_stale(&self, link: &Link<'a>, page: Page<'a>) -> bool {
        if link.parent.is_none() {
            return self.rejects_top(self.nest, page.pgid());
        }
        // Keys that lie between two neighbours are this bucket's, if perhaps from an older page.
        let is_enclosed = link.low.is_some() && link.high.is_some();
        self.versions.is_some() && !is_enclosed && !link.names(&page)
    }

    fn is_freelist(&self, pgid: u64) -> bool {
        let start = pgid as usize * self.pages.page_size;
        let header = self.pages.map.get(start..).and_then(Header::read);
        header.is_some_and(|header| header.id == pgid && header.flags == FREELIST)
    }

    /// Returns the name of the bucket `nest`, and then those of its nearest ancestors.
    pub fn names(&self, nest: usize) -> Vec<&'a [u8]> {
        const NEAREST: usize = 4;
        let nests = std::iter::successors(Some(nest), |&at| Some(self.nests[at].above));
        let nests = nests.take_while(|&at| at != 0).take(NEAREST);
        nests.map(|at| self.nests[at].name).collect()
    }

    /// Returns true if the survey watches for stale pages, and `pgid` is no page for the top of the
    /// bucket `nest`.
    pub fn rejects_top(&self, nest: usize, pgid: u64) -> bool {
        let (Some(versions), Ok(page)) = (self.versions, self.pages.page(pgid)) else {
            return false;
        };
        nest != 0 && versions.is_stale(page, &self.names(nest), &self.nests[nest].versions)
    }

    /// Returns the path from the root bucket to the bucket `nest`.
    pub fn path(&self, nest: usize) -> Vec<Vec<u8>> {
        let mut path = Vec::new();
        let mut at = nest;
        while let Some(nest) = self.nests.get(at).filter(|_| at != 0) {
            path.push(nest.name.to_vec());
            at = nest.above;
        }
        path.reverse();
        path
    }
}

impl<'a> Follow<'a> for Survey<'a> {
    fn follow(&mut self, link: Link<'a>, pages: &mut Vec<Page<'a>>) {
        match self.enter(&link) {
            Ok(page) => {
                self.nests[self.nest].top.get_or_insert(page);
                pages.push(page);
            }
            Err((why, is_page_lost)) => self.holes.push(Hole {
                link,
                nest: self.nest,
                why,
                is_page_lost,
            }),
        }
    }

    fn leaf(&mut self, page: &Page<'a>, sound: &Sound) {
        let Sound::Some(indexes) = sound else { return };
        let mut indexes = indexes.clone();
        indexes.sort_unstable();
        // Find each sequence of rejected elements between two trusted ones.
        let ends = [page.count() as u64];
        let sound = indexes.iter().map(|&index| u64::from(index)).chain(ends);
        let mut next = 0;
        for index in sound {
            if index > next {
                let key = |index: u64| page.key(index as usize).ok();
                self.gaps.push(Gap {
                    nest: self.nest,
                    pgid: page.pgid(),
                    count: (index - next) as usize,
                    after: next.checked_sub(1).and_then(key),
                    before: Some(index)
                        .filter(|&i| i < page.count() as u64)
                        .and_then(key),
                });
            }
            next = index + 1;
        }
    }
}
