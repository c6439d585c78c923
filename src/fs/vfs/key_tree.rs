//! Operations on the key tree: an application's keys (etcd's MVCC keyspace) shown as directories.

use std::sync::Arc;

use super::{Error, Result, Vfs, control_nodes};
use crate::fs::overlay::merged::ListEntry;
use crate::fs::overlay::{FoundNode, Ino, Key, ListingPosition, NodeKind, Staged};
use crate::fs::program::{self, HistorySource, ObjectFormat, OpenTreeError, Program, TREE, step};
use crate::host::terminal::logging;
use crate::host::terminal::message::{Message, Note};
use crate::value::name::MAX_NAME;

/// Returns true if a lookup of `name` in `dir` may open a key tree, which can take a second.
pub fn may_open_tree(dir: Ino, name: &[u8]) -> bool {
    dir.is_root() && program::is_tree(name)
}

/// The facts about a key tree that are cheap to get at mount time.
pub struct KeyTreeSummary {
    /// The tree's name in the root; empty if the tree is the root itself.
    pub name: &'static str,
    /// The latest revision.
    pub revision: i64,
    /// Number of keys, if counting them is fast.
    pub keys: Option<usize>,
}

/// The file name suffix of objects shown for `kubectl apply`, which ignores files without one.
const APPLY_SUFFIX: &[u8] = b".yaml";

/// Largest database, in bytes, whose keys are counted while the user waits (about 10 ms).
const MAX_BYTES_TO_COUNT: u64 = 16 << 20;

impl Vfs {
    /// Maps the kernel's `ino` to a node. If the mount shows only the key tree, a root maps to the
    /// root of that tree.
    pub(super) fn root_shown(&self, ino: Ino) -> Ino {
        if !self.options.view.keys_only || !ino.is_root() {
            return ino;
        }
        self.base.latest_tree_in(ino).unwrap_or(ino)
    }

    /// Returns the kernel's inode number for the directory `ino`: the inverse of `root_shown`.
    pub(super) fn kernel_number_of_dir(&self, ino: Ino) -> Ino {
        let is_shown_as_root = self.options.view.keys_only && self.root_shown(Ino::ROOT) == ino;
        if is_shown_as_root { Ino::ROOT } else { ino }
    }

    /// Returns the directory that an edit of the entry `name` of `dir` goes to.
    pub(super) fn dir_to_edit(&self, dir: Ino, name: &[u8]) -> Ino {
        match control_nodes::lookup(dir, name) {
            // The edit of a fixed node is refused later.
            Some(_) => dir,
            None => self.root_shown(dir),
        }
    }

    /// Returns true if the file names in `dir` end in [`APPLY_SUFFIX`].
    fn is_for_apply(&self, dir: Ino) -> bool {
        dir.is_in_key_tree() && self.options.view.objects == ObjectFormat::Apply
    }

    /// Completes the name of an entry of `dir`, as listings show it.
    pub(super) fn append_apply_suffix(&self, dir: Ino, kind: NodeKind, name: &mut Vec<u8>) {
        let fits = name.len() + APPLY_SUFFIX.len() <= MAX_NAME;
        if kind == NodeKind::File && fits && self.is_for_apply(dir) {
            name.extend_from_slice(APPLY_SUFFIX);
        }
    }

    /// Returns the step (key segment) of the entry `name` in the key tree directory `dir`.
    pub(super) fn step(&self, staged: &Staged, dir: Ino, name: &[u8]) -> Result<Option<Vec<u8>>> {
        let tree = self.merged(staged);
        if let Some(file) = name.strip_suffix(APPLY_SUFFIX)
            && self.is_for_apply(dir)
            && let Some(step) = tree.step(dir, file)?
            && tree.find(dir, &step)?.is_some_and(|found| found.kind == NodeKind::File)
        {
            return Ok(Some(step));
        }
        Ok(tree.step(dir, name)?)
    }

    /// Describes the key tree, if the database has one.
    pub fn key_tree_summary(&self) -> Option<KeyTreeSummary> {
        let program = self.base.program()?;
        let revision = self.steady(|| program.latest_revision(self.snapshot()))?;
        let bytes_in_use = self.snapshot().meta().bytes_in_use();
        if bytes_in_use.is_some_and(|bytes| bytes <= MAX_BYTES_TO_COUNT) {
            self.open_tree(Ino::ROOT, TREE.as_bytes()).ok()?;
        }
        Some(KeyTreeSummary {
            name: self.tree_name(),
            revision,
            keys: self.base.latest_tree().map(|(_, tree)| tree.count()),
        })
    }

    /// Counts the cluster members in the database, including staged edits. A member that never
    /// started holds no data and is not counted. A former member may hold data.
    pub fn member_count(&self) -> usize {
        let Some(program) = self.base.program() else {
            return 0;
        };
        let staged = self.read_staged();
        let tree = self.merged(&staged);
        let bucket_name = program.names().members.as_bytes();
        let Ok(Some(bucket)) = tree.find(Ino::ROOT, bucket_name) else {
            return 0;
        };
        let Ok(members) = tree.list(bucket.ino, ListingPosition::Start) else {
            return 0;
        };
        members.flatten().filter(|member| has_started(program, &staged, member)).count()
    }

    /// Returns the name of the key tree in the root; empty if the tree is the root.
    pub(super) fn tree_name(&self) -> &'static str {
        if self.options.view.keys_only {
            return "";
        }
        self.program().map_or("", |_| TREE)
    }

    /// Opens the key tree in the mount and in `.boltfs/base`, if necessary. Can take a second.
    pub fn open_keys(&self) -> std::result::Result<(), OpenTreeError> {
        self.program().ok_or(OpenTreeError::NoSuchTree)?;
        let tree = TREE.as_bytes();
        self.base.open_tree(Ino::ROOT, tree)?;
        self.base.open_tree(Ino::BASE_ROOT, tree)?;
        self.warn_if_undecryptable();
        self.base.latest_tree().map(drop).ok_or(OpenTreeError::NoSuchTree)
    }

    /// Verifies that the data at `key` of the root is not already edited through its other view.
    /// The application's records and the key tree show the same data.
    ///
    /// # Errors
    /// [`Error::ReadOnly`] if the other view is edited.
    pub(super) fn verify_one_view(&self, staged: &Staged, key: &[u8]) -> Result<()> {
        let Some(program) = self.base.program() else {
            return Ok(());
        };
        let (tree, records) = (TREE, program.names().records);
        let (key, other) = if key == tree.as_bytes() {
            (tree, records)
        } else if key == records.as_bytes() {
            (records, tree)
        } else {
            return Ok(());
        };
        if key == records && self.bump().is_some() {
            let title = program.title();
            logging::warn(format!("{key}/ is read-only in a mount that raises {title}'s revision"));
            return Err(Error::ReadOnly);
        }
        let is_edited = staged.entry(Ino::ROOT, other.as_bytes()).is_some();
        if self.base.latest_tree().is_none() || !is_edited {
            return Ok(());
        }
        let what = format!(
            "{key}/ is read-only in this mount because {other}/, another view of its data, \
             was edited"
        );
        logging::warn(Message::warning(what).with(Note::hint("unmount or discard first")));
        Err(Error::ReadOnly)
    }

    /// Returns the extended attributes of a node in a key tree.
    pub(super) fn tree_attributes(&self, ino: Ino) -> Result<Vec<(&'static str, Vec<u8>)>> {
        let staged = self.read_staged();
        let tree = self.merged(&staged);
        if tree.kind(ino)?.ok_or(Error::Stale)? == NodeKind::Directory {
            return Ok(Vec::new());
        }
        let names = self.base.names().ok_or(Error::Stale)?;
        let path = tree.path(ino).unwrap_or_default();
        // The path begins with the name of the key tree, which is not part of the key.
        let key = step::key(path.iter().skip(1).map(|step| &**step));

        let mut attributes = vec![(names.key, key)];
        for (name, value) in self.base.attributes(ino) {
            attributes.push((name, value.into_bytes()));
        }
        let lease = tree.lease(ino);
        if lease != 0 {
            attributes.push((names.lease, format!("{lease:016x}").into_bytes()));
        }
        Ok(attributes)
    }

    /// Sets the source of revisions that were compacted out of the database.
    pub fn set_history_source(&self, history: Arc<dyn HistorySource>) {
        self.base.set_history_source(history);
    }

    /// Determines the oldest visible revision, for [`info`](Self::info). Can take seconds.
    pub fn find_oldest_revision(&self) {
        // The source caches the result, which `info` then reads.
        self.base.history_source().and_then(HistorySource::oldest);
    }

    /// Opens `name` in `dir` if it is a key tree. The caller must not hold a lock.
    pub(super) fn open_tree(&self, dir: Ino, name: &[u8]) -> Result<()> {
        match self.base.open_tree(dir, name) {
            Ok(()) => {
                if self.base.are_trees_damaged() {
                    self.note_damaged_records();
                }
                self.warn_if_undecryptable();
                Ok(())
            }
            Err(OpenTreeError::NoSuchTree) => Ok(()),
            Err(e) => {
                logging::warn(format!("{}: {e}", String::from_utf8_lossy(name)));
                Err(match e {
                    OpenTreeError::Refused { damage: Some(e), .. } => Error::Damaged(e),
                    OpenTreeError::Refused { damage: None, .. } => Error::NoRevision,
                    OpenTreeError::NoSuchTree => Error::NotFound,
                    OpenTreeError::TooMany => Error::NoMemory,
                })
            }
        }
    }
}

/// Returns true if the value of `member` shows that this cluster member has started.
fn has_started(program: &dyn Program, staged: &Staged, member: &ListEntry<'_>) -> bool {
    let FoundNode { ino, element, .. } = member.found;
    if let Some(node) = staged.node(ino)
        && let Some(content) = &node.content
    {
        // A staged edit takes the place of the stored value.
        return content.bytes().is_ok_and(|value| program.has_started(&value));
    }
    element.is_some_and(|element| program.has_started(element.value))
}

// The two file names of one key in a key tree: `p`, and `p%` next to a directory `p`.
//
// Only one file represents the key at a time: creating a file under the other name replaces it.
// Copy tools can therefore create a file and the directory of the same name in either order.

/// The file that represents a key under its other name and is replaced by a new file.
pub(super) struct Alias {
    pub key: Key,
    pub ino: Ino,
    /// True if the base has this key.
    pub in_base: bool,
    /// The lease ID; 0 for none.
    pub lease: i64,
}

impl Vfs {
    /// Returns the file that a new file at `key` of `dir` would replace.
    pub(super) fn alias(&self, staged: &Staged, dir: Ino, key: &[u8]) -> Result<Option<Alias>> {
        if !dir.is_in_key_tree() {
            return Ok(None);
        }
        let Some((key, ino)) = self.merged(staged).alias(dir, key)? else {
            return Ok(None);
        };
        let in_base = self.verify_edit(staged, dir, &key)?;
        let key = Key::from(key);
        Ok(Some(Alias { key, ino, in_base, lease: self.merged(staged).lease(ino) }))
    }

    /// Returns the inode number of the file that a new file `name` in `dir` would replace because
    /// both represent the same key.
    pub fn replaced_by(&self, dir: Ino, name: &[u8]) -> Option<Ino> {
        let dir = self.dir_to_edit(dir, name);
        if !dir.is_in_key_tree() {
            return None;
        }
        self.steady(|| {
            let staged = self.read_staged();
            let tree = self.merged(&staged);
            let step = tree.new_step(dir, name, NodeKind::File).ok().flatten()?;
            let (_, ino) = tree.alias(dir, &step).ok().flatten()?;
            Some(staged.numbers().of(ino))
        })
    }
}
