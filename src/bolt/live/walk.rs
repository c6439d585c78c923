//! The rounds of a walk, and the subtrees that they have finished.
//!
//! The pages are hostile. A link past the end of the file or to one of its own ancestors is not
//! followed, a page that cannot be parsed has no children, and the stack is on the heap.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::{io, mem, vec};

use super::selection::{Part, Selection};
use super::source::{RawMetas, Source, unreadable};
use crate::bolt::error::Error;
use crate::bolt::file::Disk;
use crate::bolt::map::Map;
use crate::bolt::meta::Meta;
use crate::bolt::page::{FIRST_DATA_PAGE, Header, Page};
use crate::bolt::pageset::PageSet;

/// The number of overflow pages that are read between two checks of the meta pages.
const CHUNK_PAGES: u64 = 32;

/// The number of nodes for which memory is reserved at most. A table that grows during a walk
/// takes long enough to miss a commit.
const MAX_RESERVED: u64 = 1 << 24;

/// A unit of work that can be finished.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Node {
    /// A page with its overflow pages, and this part of its subtree.
    Tree { pgid: u64, part: Part },
    /// Consecutive overflow pages.
    Chunk { pgid: u64, pages: u32 },
}

impl Node {
    /// Returns the first of the node's own pages, and their number.
    fn pages(self) -> (u64, u64) {
        match self {
            Node::Tree { pgid, .. } => (pgid, 1),
            Node::Chunk { pgid, pages } => (pgid, pages.into()),
        }
    }
}

/// A node whose own pages are in the copy, and whose subtree is being visited.
struct Frame {
    node: Node,
    /// The length of [`Walk::held`] at the start of the visit.
    mark: usize,
    pending: vec::IntoIter<Node>,
    /// The header, until the overflow pages are in the copy and the children can be parsed.
    unparsed: Option<Header>,
}

/// The way in which a round has ended.
pub(super) enum Round {
    /// The copy has the transaction in its first `len` bytes, apart from the meta pages.
    Finished { len: u64 },
    /// The meta pages have changed.
    Interrupted,
}

pub(super) struct Walk<'a> {
    source: &'a dyn Source,
    page_size: u32,
    copy: &'a dyn Disk,
    selection: &'a Selection,
    /// The whole copy.
    map: Map,
    /// The maps from before the copy grew. To unmap one takes long enough to miss a commit.
    old_maps: Vec<Map>,
    /// The number of references to each finished node; 0 for a node that is being visited.
    references: HashMap<Node, u32>,
    /// The nodes that a finished node holds a reference to.
    below: HashMap<Node, Box<[Node]>>,
    /// The finished nodes that this round has met, and that no finished node holds yet.
    held: Vec<Node>,
    finished_pages: u64,
    /// The pages that were written, if only a part is selected.
    written: PageSet,
    /// The number of pages of this round's transaction that are in the file.
    page_count: u64,
    /// The number of overflow pages that this round may still visit. Only damaged pages overlap,
    /// and would take quadratic time.
    overflow_budget: u64,
}

impl<'a> Walk<'a> {
    pub fn new(
        source: &'a dyn Source,
        page_size: u32,
        copy: &'a dyn Disk,
        selection: &'a Selection,
    ) -> Result<Walk<'a>, Error> {
        let mut references = HashMap::new();
        if selection.is_everything() {
            let pages = source.size().map_err(unreadable)? / u64::from(page_size);
            references.reserve(pages.min(MAX_RESERVED) as usize);
        }
        Ok(Walk {
            source,
            page_size,
            copy,
            selection,
            map: copy.map().map_err(unwritable)?,
            old_maps: Vec::new(),
            references,
            below: HashMap::new(),
            held: Vec::new(),
            finished_pages: 0,
            written: PageSet::default(),
            page_count: 0,
            overflow_budget: 0,
        })
    }

    pub fn finished_pages(&self) -> u64 {
        self.finished_pages
    }

    /// Forgets all finished subtrees.
    pub fn release_all(&mut self) {
        self.references.clear();
        self.below.clear();
        self.held.clear();
        self.finished_pages = 0;
    }

    /// Visits the transaction `meta`, the current one of `metas`. The previous round must have been
    /// for the same transaction, or for its predecessor.
    pub fn round(
        &mut self,
        metas: &RawMetas,
        meta: &Meta,
        on_progress: &mut dyn FnMut(u64, u64),
    ) -> Result<Round, Error> {
        let size = self.source.size().map_err(unreadable)?;
        let len = meta.bytes_in_use().unwrap_or(u64::MAX).min(size);
        self.page_count = len.div_ceil(self.page_size.into());
        self.overflow_budget = self.page_count.saturating_mul(2);
        self.grow_copy(self.page_count * u64::from(self.page_size))?;

        let earlier = mem::take(&mut self.held);
        let mut roots = vec![Node::Tree { pgid: meta.root, part: self.selection.root() }];
        // Every commit writes a new freelist, so work on it is lost unless it comes last.
        if self.selection.is_everything() {
            roots.push(Node::Tree { pgid: meta.freelist, part: Part::Everything });
        }
        let is_finished = self.visit(roots, metas, on_progress)?;
        self.release(earlier);
        if !is_finished {
            return Ok(Round::Interrupted);
        }
        self.source.verify().map_err(unreadable)?;
        if self.map.has_lost_any() {
            return Err(unwritable(io::Error::other("it cannot be read back")));
        }
        self.erase_released()?;
        Ok(Round::Finished { len })
    }

    /// Zeroes the pages that only earlier rounds needed. In a partial copy, a link out of the
    /// selection must lead to zeros, not to a page of another transaction.
    fn erase_released(&self) -> Result<(), Error> {
        if self.selection.is_everything() {
            return Ok(());
        }
        let runs = self.references.keys().map(|node| node.pages());
        let finished: PageSet = runs.flat_map(|(first, pages)| first..first + pages).collect();
        let zeros = vec![0; self.page_size as usize];
        for pgid in self.written.iter().filter(|&pgid| !finished.contains(pgid)) {
            self.copy.write_all_at(&zeros, pgid * u64::from(self.page_size)).map_err(unwritable)?;
        }
        Ok(())
    }

    fn grow_copy(&mut self, needed: u64) -> Result<(), Error> {
        let len = self.map.len() as u64;
        if needed > len {
            self.copy.set_len(needed.max(len + len / 8)).map_err(unwritable)?;
            let map = self.copy.map().map_err(unwritable)?;
            self.old_maps.push(mem::replace(&mut self.map, map));
        }
        Ok(())
    }

    /// Visits `roots` depth first and in key order, so that a round meets all earlier work before
    /// it starts new work. Returns false if the meta pages have changed.
    fn visit(
        &mut self,
        roots: Vec<Node>,
        metas: &RawMetas,
        on_progress: &mut dyn FnMut(u64, u64),
    ) -> Result<bool, Error> {
        let mut roots = roots.into_iter();
        let mut stack: Vec<Frame> = Vec::new();
        loop {
            let pending = stack.last_mut().map_or(&mut roots, |frame| &mut frame.pending);
            let Some(node) = pending.next() else {
                let Some(mut frame) = stack.pop() else {
                    return Ok(true);
                };
                if let Some(header) = frame.unparsed.take() {
                    frame.pending = self.children(frame.node, header).into_iter();
                    stack.push(frame);
                } else {
                    self.finish(&frame);
                    on_progress(self.finished_pages, self.page_count);
                }
                continue;
            };
            if !self.claim(node) {
                continue;
            }
            self.copy_pages(node)?;
            if RawMetas::read(self.source, self.page_size)? != *metas {
                for unfinished in stack.iter().map(|frame| frame.node).chain([node]) {
                    self.references.remove(&unfinished);
                }
                return Ok(false);
            }
            stack.push(self.enter(node));
        }
    }

    /// Returns true if `node` has to be visited. Takes a reference to it if it is finished.
    fn claim(&mut self, node: Node) -> bool {
        if !(FIRST_DATA_PAGE..self.page_count).contains(&node.pages().0) {
            return false;
        }
        match self.references.entry(node) {
            Entry::Vacant(entry) => {
                entry.insert(0);
                return true;
            }
            // The node is its own ancestor.
            Entry::Occupied(entry) if matches!(entry.get(), &(0 | u32::MAX)) => {}
            Entry::Occupied(mut entry) => {
                *entry.get_mut() += 1;
                self.held.push(node);
            }
        }
        false
    }

    /// Makes the node's own pages in the copy equal to those in the source.
    fn copy_pages(&mut self, node: Node) -> Result<(), Error> {
        let (pgid, pages) = node.pages();
        let copied = self.copied(pgid, pages);
        let offset = pgid * u64::from(self.page_size);
        let current = self.source.read(offset, copied.len()).map_err(unreadable)?;
        if *current != *copied {
            self.copy.write_all_at(&current, offset).map_err(unwritable)?;
        }
        if !self.selection.is_everything() {
            self.written.extend(pgid..pgid + pages);
        }
        Ok(())
    }

    /// Returns pages of the copy, which all lie below `page_count`.
    fn copied(&self, pgid: u64, pages: u64) -> &[u8] {
        let offset = |pgid: u64| (pgid * u64::from(self.page_size)) as usize;
        self.map.get(offset(pgid)..offset(pgid + pages)).unwrap_or_default()
    }

    /// Starts the visit below `node`, with its overflow pages.
    fn enter(&mut self, node: Node) -> Frame {
        let header = match node {
            Node::Tree { pgid, .. } => Header::read(self.copied(pgid, 1)).filter(|header| {
                let overflow = u64::from(header.overflow);
                header.id == pgid
                    && overflow < self.page_count - pgid
                    && overflow <= self.overflow_budget
            }),
            Node::Chunk { .. } => None,
        };
        let mut chunks = Vec::new();
        if let Some(Header { id, overflow, .. }) = header {
            self.overflow_budget -= u64::from(overflow);
            let end = id + 1 + u64::from(overflow);
            let chunk = |pgid| Node::Chunk { pgid, pages: CHUNK_PAGES.min(end - pgid) as u32 };
            chunks.extend((id + 1..end).step_by(CHUNK_PAGES as usize).map(chunk));
        }
        Frame { node, mark: self.held.len(), pending: chunks.into_iter(), unparsed: header }
    }

    /// Parses the children of `node` from the copy, where they cannot change.
    fn children(&self, node: Node, header: Header) -> Vec<Node> {
        let Node::Tree { pgid, part } = node else {
            return Vec::new();
        };
        let run = self.copied(pgid, 1 + u64::from(header.overflow));
        let Ok(page) = Page::new(pgid, header, pgid * u64::from(self.page_size), run) else {
            return Vec::new();
        };
        let below = self.selection.below(&page, part).into_iter();
        below.map(|(pgid, part)| Node::Tree { pgid, part }).collect()
    }

    /// Marks the node of `frame` as finished. It takes over the references to the nodes below it.
    fn finish(&mut self, frame: &Frame) {
        if self.held.len() > frame.mark {
            self.below.insert(frame.node, self.held.drain(frame.mark..).collect());
        }
        self.references.insert(frame.node, 1);
        self.held.push(frame.node);
        self.finished_pages += frame.node.pages().1;
    }

    /// Drops one reference to each of `nodes`.
    fn release(&mut self, mut nodes: Vec<Node>) {
        while let Some(node) = nodes.pop() {
            let Entry::Occupied(mut entry) = self.references.entry(node) else {
                continue;
            };
            *entry.get_mut() -= 1;
            if *entry.get() == 0 {
                entry.remove();
                self.finished_pages -= node.pages().1;
                nodes.extend(self.below.remove(&node).unwrap_or_default());
            }
        }
    }
}

pub(super) fn unwritable(e: io::Error) -> Error {
    Error::io("write the copy", e)
}
