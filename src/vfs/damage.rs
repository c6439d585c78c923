//! Reports damage that a mount meets: each place once, with the bucket it is in.

use super::{Error, Vfs};
use crate::bolt::{self, Damage};
use crate::keyspace::Program;
use crate::overlay::naming;
use crate::overlay::{Ino, Staged};
use crate::view::visible;
use std::collections::BTreeSet;
use std::io;

/// Number of places that are reported one by one when requests come upon them.
const MOST: usize = 100;
/// Stand for the part that was cut off, for a part that the disk failed to read, and for a
/// program's records. No page has these numbers.
const CUT: u64 = u64::MAX;
const UNREADABLE: u64 = u64::MAX - 1;
const RECORDS: u64 = u64::MAX - 2;

/// The files whose content the journal is known to have lost.
fn lost_files(staged: &Staged) -> impl Iterator<Item = Ino> {
    staged.nodes().filter_map(|(ino, node)| {
        let content = node.content.as_ref()?;
        content.is_known_lost().then_some(ino)
    })
}

impl Vfs {
    /// The damage found so far: a line for each place, in the order in which it was found.
    pub fn damage(&self) -> Vec<String> {
        let known = self.findings.lock();
        known.lines.iter().map(|(_, line)| line.clone()).collect()
    }

    /// The content of `.boltfs/damage`: nothing if a check has found the database sound.
    pub(super) fn damage_text(&self) -> String {
        let known = self.findings.lock();
        let lines = known.lines.iter().map(|(_, line)| visible::line(line));
        let mut text: String = lines.map(|line| line.into_owned() + "\n").collect();
        let all = format!(
            "boltfs check {}, after the unmount",
            visible::line(&self.options.about.database)
        );
        if known.more > 0 {
            text.push_str(&format!("{} more places: {all}\n", known.more));
        }
        if !known.checked {
            text.push_str(&format!(
                "Not all of the database was looked at yet. To do so: {all}\n"
            ));
        }
        text
    }

    /// Adds what a check of the mounted tree has found: a page number, if there is one, and the
    /// place in words. `more`: how many places it has counted and not listed.
    ///
    /// # Returns
    /// Whether this is the first check. Only its findings are reported.
    pub fn note_check(
        &self,
        found: impl Iterator<Item = (Option<u64>, String)>,
        more: u64,
    ) -> bool {
        let mut known = self.findings.lock();
        if std::mem::replace(&mut known.checked, true) {
            return false;
        }
        let found: Vec<_> = found.collect();
        let pages: BTreeSet<u64> = found.iter().filter_map(|(page, _)| *page).collect();
        // A check says more of a place than the request that came upon it.
        known
            .lines
            .retain(|(page, _)| page.is_none_or(|page| !pages.contains(&page)));
        known.lines.extend(found);
        known.pages.extend(pages);
        known.more = more;
        known.version += 1;
        true
    }

    /// Whether the findings of a check of the whole database are known.
    pub fn is_checked(&self) -> bool {
        self.findings.lock().checked
    }

    /// Notes that a check has found keys out of order in the bucket with this path from the root.
    pub fn note_disordered(&self, path: &[Vec<u8>]) {
        let map = self.snapshot().map();
        map.steady(|| self.base.note_disordered(path));
    }

    /// Logs why an operation on `at` failed, if the reason lies in the database. Each reason is
    /// logged once, since programs try again and again.
    pub fn note(&self, at: Ino, e: &Error) {
        match e {
            Error::Damaged(e) => self.note_damage(&self.read_staged(), at, e),
            Error::LostEdit(e) => self.note_lost_edit(&self.read_staged(), at, e),
            Error::Lost => self.note_loss(),
            _ => {}
        }
    }

    /// Notes that the file `at` lacks what a program has changed in its mapping: the program has
    /// gone on, and may never hear of it.
    pub fn note_refused_mapping(&self, at: Ino, why: &Error) {
        let staged = self.read_staged();
        let Some(path) = self.merged(&staged).path(at) else {
            return;
        };
        let line = format!(
            "{} lacks what a program has changed in its mapping ({why}): see what it has, and \
             change it again",
            self.shown_path(&path)
        );
        let mut known = self.findings.lock();
        if known.refused_mappings.len() < MOST {
            known.refused_mappings.insert(line);
        }
    }

    /// Returns what was [noted](Self::note_refused_mapping) since the last call.
    pub fn take_refused_mappings(&self) -> BTreeSet<String> {
        std::mem::take(&mut self.findings.lock().refused_mappings)
    }

    /// Like [`note`](Self::note), for callers that read the staged tree.
    pub(super) fn note_damage(&self, staged: &Staged, at: Ino, e: &bolt::Error) {
        let page = match e {
            bolt::Error::Page { damage, .. } if *damage == Damage::Gone => return self.note_loss(),
            // The missing part was reported when the database was mounted.
            bolt::Error::Page { damage, .. }
                if *damage == Damage::PastEndOfFile && self.snapshot().is_cut() =>
            {
                return;
            }
            bolt::Error::Page { pgid, .. } => *pgid,
            _ => 0,
        };
        if !self.is_first(page) {
            return;
        }
        let line = format!("{}: {e}", self.place_in_words(staged, at));
        let database = &self.options.about.database;
        log::warn!(
            "damage in {line}. What lies there reads as an input/output error, the rest is served. \
             All of it: boltfs check {database}"
        );
        let mut known = self.findings.lock();
        known.add(Some(page), line);
        if known.met == MOST {
            log::warn!("there is more damage than is told here: boltfs check {database}");
        }
    }

    /// Logs once that another program has cut the file, or that its disk fails.
    fn note_loss(&self) {
        let (page, line, next) = match self.snapshot().map().cut() {
            Some(_) => (
                CUT,
                "the database was made shorter by another program while it was mounted",
                "what was cut off reads as an input/output error, and no more edits are taken",
            ),
            None => (
                UNREADABLE,
                "the disk fails to read a part of the database",
                "that part reads as an input/output error. Copy what can be read to another disk",
            ),
        };
        if self.is_first(page) {
            log::error!("{line}: {next}");
            self.findings.lock().add(Some(page), line.to_owned());
        }
    }

    /// Logs once that some of a program's records cannot be read.
    pub(super) fn note_damaged_records(&self) {
        if self.is_first(RECORDS) {
            let title = self.base.program().map_or("a program", Program::title);
            log::warn!(
                "records of {title} are damaged: keys may be missing, or be shown as they were \
                 earlier. See where: boltfs check {}",
                self.options.about.database
            );
        }
    }

    /// Logs once for each key that the journal has lost what was written to it. `at` is what was
    /// read: the key, or the list of pending changes.
    fn note_lost_edit(&self, staged: &Staged, at: Ino, why: &io::Error) {
        let tree = self.merged(staged);
        let is_lost = |ino| {
            let content = staged.node(ino).and_then(|node| node.content.as_ref());
            content.is_some_and(|content| content.is_known_lost())
        };
        let lost: Vec<Ino> = if is_lost(at) {
            vec![at]
        } else {
            lost_files(staged).collect()
        };
        for ino in lost {
            let Some(path) = tree.path(ino) else {
                continue;
            };
            let is_new = {
                let mut known = self.findings.lock();
                known.lost.len() < MOST && known.lost.insert(ino)
            };
            if is_new {
                let path = self.shown_path(&path);
                log::error!(
                    "what was written to {path} cannot be read back from the journal ({why}). It \
                     reads as an input/output error, and nothing is committed before it is written \
                     again, removed, or given its old value again (see .boltfs/base)"
                );
            }
        }
    }

    /// The paths in the mount of all keys whose written content the journal is known to have lost.
    pub fn lost(&self) -> Vec<String> {
        let lost: Vec<Ino> = lost_files(&self.read_staged()).collect();
        self.paths(&lost)
    }

    /// The paths of the files `inos` in the mount, in order.
    pub fn paths(&self, inos: &[Ino]) -> Vec<String> {
        let staged = self.read_staged();
        let tree = self.merged(&staged);
        let mut paths: Vec<_> = inos.iter().filter_map(|&ino| tree.path(ino)).collect();
        paths.sort();
        paths.iter().map(|path| self.shown_path(path)).collect()
    }

    fn is_first(&self, page: u64) -> bool {
        let mut known = self.findings.lock();
        let is_new = known.met < MOST && known.pages.insert(page);
        known.met += usize::from(is_new);
        is_new
    }

    fn place_in_words(&self, staged: &Staged, at: Ino) -> String {
        let tree = self.merged(staged);
        let path = tree.path(at).unwrap_or_default();
        if path.is_empty() {
            return "root bucket".to_owned();
        }
        let is_bucket = self.base.dir(at).is_ok_and(|dir| dir.is_some());
        let what = if is_bucket { "bucket" } else { "key" };
        let path = self.shown_path(&path);
        format!("{what} {path}")
    }

    /// The path at the end of these keys from the root, by the names of the mount.
    fn shown_path(&self, keys: &[impl AsRef<[u8]>]) -> String {
        naming::shown_path(keys, &self.options.view)
    }
}
