//! The tree of keys that another program keeps in the database.

use super::control_dir::nodes;
use super::{Error, Result, Vfs};
use crate::keyspace::objects::ObjectFormat;
use crate::keyspace::{HistorySource, OpenError, WellKnownNames, step};
use crate::overlay::merged::ListEntry;
use crate::overlay::{Found, Ino, Kind, Position, Staged};
use crate::programs;
use crate::view::name::MAX_NAME;
use std::sync::Arc;

/// Whether a look-up of `name` in `dir` may open a tree of keys, which can take a second.
pub fn may_open_tree(dir: Ino, name: &[u8]) -> bool {
    dir.is_root() && programs::is_tree(name)
}

/// What can be said of a tree of keys at mounting.
pub struct KeysAtHand {
    /// Its name in the root; empty if it is the root itself.
    pub name: &'static str,
    /// The latest revision.
    pub revision: i64,
    /// Number of keys, where counting them takes no time.
    pub keys: Option<usize>,
}

/// The end of the names of objects that are shown for `kubectl apply`, which takes no other files.
const APPLY: &[u8] = b".yaml";

impl Vfs {
    /// The node that is shown as `ino`. For a root it is that of the tree of keys where this is all
    /// that the mount shows.
    pub(super) fn root_shown(&self, ino: Ino) -> Ino {
        if !self.options.view.keys_alone || !ino.is_root() {
            return ino;
        }
        self.base.latest_tree_in(ino).unwrap_or(ino)
    }

    /// The number that the kernel has for the directory `ino`: the reverse.
    pub(super) fn number_of_root(&self, ino: Ino) -> Ino {
        let is_shown = self.options.view.keys_alone && self.root_shown(Ino::ROOT) == ino;
        if is_shown { Ino::ROOT } else { ino }
    }

    /// The directory that an edit of the entry `name` of `dir` goes to.
    pub(super) fn dir_to_edit(&self, dir: Ino, name: &[u8]) -> Ino {
        match nodes::lookup(dir, name) {
            Some(_) => dir, // which refuses it
            None => self.root_shown(dir),
        }
    }

    /// Whether the files in `dir` have [`APPLY`] at the end of their names.
    fn is_for_apply(&self, dir: Ino) -> bool {
        dir.is_in_tree() && self.options.view.objects == ObjectFormat::Apply
    }

    /// Completes the name of an entry of `dir`, as listings show it.
    pub(super) fn complete_name(&self, dir: Ino, kind: Kind, name: &mut Vec<u8>) {
        let fits = name.len() + APPLY.len() <= MAX_NAME;
        if kind == Kind::File && fits && self.is_for_apply(dir) {
            name.extend_from_slice(APPLY);
        }
    }

    /// The step to what is called `name` in the directory `dir` of a tree.
    pub(super) fn step(&self, staged: &Staged, dir: Ino, name: &[u8]) -> Result<Option<Vec<u8>>> {
        let tree = self.merged(staged);
        let file = name.strip_suffix(APPLY).filter(|_| self.is_for_apply(dir));
        if let Some(file) = file
            && let Some(step) = tree.step(dir, file)?
            && tree
                .find(dir, &step)?
                .is_some_and(|found| found.kind == Kind::File)
        {
            return Ok(Some(step));
        }
        Ok(tree.step(dir, name)?)
    }

    /// The tree of keys, if the database has one.
    pub fn keys_at_hand(&self) -> Option<KeysAtHand> {
        let program = self.base.program()?;
        let revision = self.steady(|| program.latest_revision(self.snapshot()))?;
        /// Bytes of a database whose keys are counted while somebody waits: 10 ms.
        const FEW: u64 = 16 << 20;
        let in_use = self.snapshot().meta().bytes_in_use();
        if in_use.is_some_and(|bytes| bytes <= FEW) {
            self.open_tree(Ino::ROOT, program.names().tree.as_bytes())
                .ok()?;
        }
        Some(KeysAtHand {
            name: self.tree_name(),
            revision,
            keys: self.base.latest_tree().map(|(_, tree)| tree.count()),
        })
    }

    /// Number of members that the database names, as it is edited. One that has never started holds
    /// no data, and does not count. A former one may.
    pub fn members(&self) -> usize {
        let Some(program) = self.base.program() else {
            return 0;
        };
        let staged = self.read_staged();
        let tree = self.merged(&staged);
        let members = program.names().members.as_bytes();
        let members = tree.find(Ino::ROOT, members).ok().flatten();
        let listing = members.and_then(|found| tree.list(found.ino, Position::Start).ok());
        let has_started = |member: &ListEntry<'_>| {
            let Found { ino, element, .. } = member.found;
            match staged.node(ino).and_then(|node| node.content.as_ref()) {
                Some(content) => content
                    .bytes()
                    .is_ok_and(|value| program.has_started(&value)),
                None => element.is_some_and(|element| program.has_started(element.value)),
            }
        };
        listing.map_or(0, |members| members.flatten().filter(has_started).count())
    }

    /// The name of the tree in the root; empty if it is the root itself.
    pub(super) fn tree_name(&self) -> &'static str {
        let names = self.base.names();
        let names = names.filter(|_| !self.options.view.keys_alone);
        names.map_or("", |names| names.tree)
    }

    /// Opens the tree of keys, if it is not open yet, as it is and as it was. Can take a second.
    ///
    /// # Errors
    /// Why it cannot be opened.
    pub fn open_keys(&self) -> std::result::Result<(), OpenError> {
        let tree = self.base.names().ok_or(OpenError::None)?.tree.as_bytes();
        self.base.open_tree(Ino::ROOT, tree)?;
        self.base.open_tree(Ino::BASE_ROOT, tree)?;
        self.tell_of_closed();
        let opened = self.base.latest_tree();
        opened.map(drop).ok_or(OpenError::None)
    }

    /// Verifies that what is edited at `key` of the root is not edited in another view already: the
    /// records of a program, and the tree of keys that they make.
    ///
    /// # Errors
    /// [`Error::ReadOnly`] if it is.
    pub(super) fn verify_one_view(&self, staged: &Staged, key: &[u8]) -> Result<()> {
        let Some(program) = self.base.program() else {
            return Ok(());
        };
        let WellKnownNames { tree, records, .. } = program.names();
        let (key, other) = match key {
            key if key == tree.as_bytes() => (tree, records),
            key if key == records.as_bytes() => (records, tree),
            _ => return Ok(()),
        };
        if key == records && self.bump().is_some() {
            let title = program.title();
            log::warn!("{key}/ is read-only in a mount that raises {title}'s revision");
            return Err(Error::ReadOnly);
        }
        let is_edited = staged.entry(Ino::ROOT, other.as_bytes()).is_some();
        if self.base.latest_tree().is_none() || !is_edited {
            return Ok(());
        }
        log::warn!(
            "{key}/ is read-only in this mount, as {other}/ was edited, which shows the \
             same: unmount first, or discard"
        );
        Err(Error::ReadOnly)
    }

    /// The extended attributes of a node in a tree of keys.
    pub(super) fn tree_attributes(&self, ino: Ino) -> Result<Vec<(&'static str, Vec<u8>)>> {
        let staged = self.read_staged();
        let tree = self.merged(&staged);
        if tree.kind(ino)?.ok_or(Error::Stale)? == Kind::Directory {
            return Ok(Vec::new());
        }
        let names = self.base.names().ok_or(Error::Stale)?;
        let path = tree.path(ino).unwrap_or_default();
        let key = step::key(path.iter().skip(1).map(|step| &**step));
        let others = self.base.attributes(ino).into_iter();
        let others = others.map(|(name, value)| (name, value.into_bytes()));
        let lease = match tree.lease(ino) {
            0 => None,
            lease => Some((names.lease, format!("{lease:016x}").into_bytes())),
        };
        Ok(std::iter::once((names.key, key))
            .chain(others)
            .chain(lease)
            .collect())
    }

    /// Has `past` tell of revisions that the database has dropped.
    pub fn keep_past(&self, past: Arc<dyn HistorySource>) {
        self.base.keep_past(past);
    }

    /// Finds out how far back revisions can be seen, for [`info`](Self::info). Can take seconds.
    pub fn look_back(&self) {
        self.base.past().and_then(HistorySource::oldest);
    }

    /// Opens the tree called `name` in `dir`, if it is one. To be called without a lock.
    pub(super) fn open_tree(&self, dir: Ino, name: &[u8]) -> Result<()> {
        match self.base.open_tree(dir, name) {
            Ok(()) => {
                if self.base.are_trees_damaged() {
                    self.note_damaged_records();
                }
                self.tell_of_closed();
                Ok(())
            }
            Err(OpenError::None) => Ok(()),
            Err(e) => {
                log::warn!("{}: {e}", String::from_utf8_lossy(name));
                Err(match e {
                    OpenError::Refused {
                        damage: Some(e), ..
                    } => Error::Damaged(e),
                    OpenError::Refused { damage: None, .. } => Error::NoRevision,
                    OpenError::None => Error::NotFound,
                    OpenError::TooMany => Error::NoMemory,
                })
            }
        }
    }
}
