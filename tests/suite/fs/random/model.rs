//! A simple model of the file system: a tree of nodes with names.

mod driver;

use std::collections::{BTreeMap, BTreeSet, HashMap};

use boltfs::fs::overlay::{ChangeKind, NodeKind};
use boltfs::fs::vfs::Error;
use boltfs::value::text;

use crate::common::rng::Rng;
use crate::common::tree::{Node, Tree};
pub use driver::Driver;

pub const PAGE_SIZES: [u32; 4] = [512, 1024, 4096, 16384];

/// The index of a node in the model.
type Id = usize;
const ROOT: Id = 0;

/// Returns a key from a small set, so that operations often collide.
pub fn random_key(rng: &mut Rng) -> Vec<u8> {
    match rng.below(12) {
        0 => vec![0, rng.below(5) as u8],
        1 => format!("a/{}", rng.below(3)).into_bytes(),
        2 => format!("0x{}", rng.below(3)).into_bytes(),
        3 => {
            let mut key = format!("long {} ", rng.below(3)).into_bytes();
            key.resize(300, b'.');
            key
        }
        4 => [&b"."[..], b"..", b".boltfs", b"%", b"\xff"][rng.below(5)].to_vec(),
        _ => format!("k{:02}", rng.below(40)).into_bytes(),
    }
}

/// The way in which the file system shows values.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum View {
    /// Files hold the stored bytes.
    Raw,
    /// JSON is indented, and saved text keeps the style of the stored value.
    Formatted,
}

/// A bucket of the base.
#[derive(Clone)]
struct Origin {
    path: Vec<Vec<u8>>,
    tree: Tree,
}

#[derive(Clone)]
enum Body {
    Dir {
        entries: BTreeMap<Vec<u8>, Id>,
        /// The bucket of the base that this directory came from.
        origin: Option<Origin>,
        seq: u64,
    },
    File {
        /// The written content, or `None` if the file was never written.
        content: Option<Vec<u8>>,
        /// The value of the file in the base.
        own: Option<Vec<u8>>,
    },
}

/// The state of the model, including unlinked nodes.
#[derive(Clone)]
struct Model {
    nodes: Vec<Body>,
    parent: HashMap<Id, (Id, Vec<u8>)>,
    view: View,
    last: Option<LastCommit>,
    /// The mount was killed after a commit, so the state that was first mounted is unknown.
    is_recovered: bool,
}

/// The file at each key, and its value.
type Values = BTreeMap<Vec<u8>, (Id, Vec<u8>)>;

/// The state at the last commit: the values in each directory, and the content and the stored value
/// of each file.
#[derive(Clone)]
struct LastCommit {
    dirs: HashMap<Id, Values>,
    files: HashMap<Id, (Option<Vec<u8>>, Vec<u8>)>,
    /// The files that were written since the commit.
    touched: BTreeSet<Id>,
    tree: Tree,
}

/// The expected error of an operation.
type Refusal = &'static str;

fn refusal_of(e: &Error) -> Refusal {
    match e {
        Error::NotFound => "not found",
        Error::Exists => "exists",
        Error::NotDirectory => "not a directory",
        Error::IsDirectory => "is a directory",
        Error::NotEmpty => "not empty",
        Error::NotPermitted => "not permitted",
        Error::NameTooLong => "name too long",
        Error::Invalid => "invalid",
        other => panic!("no operation of the model may be answered {other:?}"),
    }
}

impl Model {
    fn new(base: &Tree, view: View) -> Model {
        let mut model = Model {
            nodes: Vec::new(),
            parent: HashMap::new(),
            view,
            last: None,
            is_recovered: false,
        };
        model.add_tree(base, Vec::new());
        model
    }

    fn add_tree(&mut self, tree: &Tree, path: Vec<Vec<u8>>) -> Id {
        let origin = Origin { path: path.clone(), tree: tree.clone() };
        let id =
            self.add(Body::Dir { entries: BTreeMap::new(), origin: Some(origin), seq: tree.seq });
        for (key, node) in &tree.nodes {
            let child = match node {
                Node::Value(value) => {
                    self.add(Body::File { content: None, own: Some(value.clone()) })
                }
                Node::Bucket(sub) => {
                    self.add_tree(sub, [&path[..], std::slice::from_ref(key)].concat())
                }
            };
            self.link(id, key.clone(), child);
        }
        id
    }

    fn add(&mut self, body: Body) -> Id {
        self.nodes.push(body);
        self.nodes.len() - 1
    }

    fn link(&mut self, dir: Id, key: Vec<u8>, child: Id) {
        self.entries_mut(dir).insert(key.clone(), child);
        self.parent.insert(child, (dir, key));
    }

    fn unlink(&mut self, dir: Id, key: &[u8]) -> Option<Id> {
        let child = self.entries_mut(dir).remove(key)?;
        self.parent.remove(&child);
        Some(child)
    }

    fn entries(&self, dir: Id) -> &BTreeMap<Vec<u8>, Id> {
        match &self.nodes[dir] {
            Body::Dir { entries, .. } => entries,
            Body::File { .. } => panic!("a file has no entries"),
        }
    }

    fn entries_mut(&mut self, dir: Id) -> &mut BTreeMap<Vec<u8>, Id> {
        match &mut self.nodes[dir] {
            Body::Dir { entries, .. } => entries,
            Body::File { .. } => panic!("a file has no entries"),
        }
    }

    fn sequence(&self, dir: Id) -> u64 {
        match &self.nodes[dir] {
            Body::Dir { seq, .. } => *seq,
            Body::File { .. } => panic!("a file has no sequence"),
        }
    }

    /// Returns the bucket of the base that the node came from, if any.
    fn origin(&self, id: Id) -> Option<&Origin> {
        match &self.nodes[id] {
            Body::Dir { origin, .. } => origin.as_ref(),
            Body::File { .. } => None,
        }
    }

    fn is_dir(&self, id: Id) -> bool {
        matches!(self.nodes[id], Body::Dir { .. })
    }

    fn is_linked(&self, mut id: Id) -> bool {
        while let Some((dir, _)) = self.parent.get(&id) {
            id = *dir;
        }
        id == ROOT
    }

    fn is_inside(&self, mut id: Id, dir: Id) -> bool {
        while id != dir {
            match self.parent.get(&id) {
                Some((above, _)) => id = *above,
                None => return false,
            }
        }
        true
    }

    /// Returns all linked nodes of one kind, in a fixed order.
    fn linked(&self, kind: NodeKind) -> Vec<Id> {
        let mut found = Vec::new();
        let mut stack = vec![ROOT];
        while let Some(id) = stack.pop() {
            if self.is_dir(id) {
                stack.extend(self.entries(id).values());
            }
            if self.is_dir(id) == (kind == NodeKind::Directory) {
                found.push(id);
            }
        }
        found
    }

    fn path(&self, mut id: Id) -> Vec<Vec<u8>> {
        let mut path = Vec::new();
        while let Some((dir, key)) = self.parent.get(&id) {
            path.push(key.clone());
            id = *dir;
        }
        path.reverse();
        path
    }

    /// Returns the content of a file.
    fn file_content(&self, id: Id) -> Vec<u8> {
        match &self.nodes[id] {
            Body::File { content: Some(content), .. } => content.clone(),
            Body::File { own: Some(own), .. } => self.content_of(own),
            _ => Vec::new(),
        }
    }

    fn content_mut(&mut self, id: Id) -> &mut Vec<u8> {
        let shown = self.file_content(id);
        if let Some(last) = &mut self.last {
            last.touched.insert(id);
        }
        match &mut self.nodes[id] {
            Body::File { content, .. } => content.get_or_insert(shown),
            Body::Dir { .. } => panic!("a directory has no content"),
        }
    }

    /// For a new directory `dir`, returns the value that the database has at the path of `key`.
    fn replaced_value(&self, base: &Tree, dir: Id, key: &[u8]) -> Option<Vec<u8>> {
        let is_new = matches!(&self.nodes[dir], Body::Dir { origin: None, .. });
        let was_committed = |last: &LastCommit| last.dirs.contains_key(&dir);
        if !is_new || self.last.as_ref().is_some_and(was_committed) || !self.is_linked(dir) {
            return None;
        }
        let tree = self.last.as_ref().map_or(base, |last| &last.tree);
        tree.value(&self.path(dir), key).map(<[u8]>::to_vec)
    }

    /// Returns the value that a commit stores for the file `id`, at `key` in `dir`.
    fn stored_value(&self, base: &Tree, dir: Id, key: &[u8], id: Id) -> Vec<u8> {
        let Body::File { content, own } = &self.nodes[id] else {
            panic!("a directory has no value")
        };
        let Some(content) = content else {
            return own.clone().unwrap_or_default();
        };
        let in_base = self.origin(dir).and_then(|origin| origin.tree.value(&[], key));
        let last = self.last.as_ref();
        if let Some(last) = last
            && let Some((Some(_), value)) = last.files.get(&id)
            && !last.touched.contains(&id)
        {
            return value.clone();
        }
        let at_key = match last.and_then(|last| last.dirs.get(&dir)) {
            Some(keys) => {
                let at_key = keys.get(key);
                if let Some((file, value)) = at_key
                    && last.is_some_and(|last| last.files[file].0.as_ref() == Some(content))
                {
                    return value.clone();
                }
                at_key.map(|(_, value)| value.clone())
            }
            None => in_base.map(<[u8]>::to_vec),
        };
        // Content that equals the originally mounted content restores the original bytes.
        let at_mounting = match last {
            Some(_) if !self.is_recovered => base.value(&self.path(dir), key),
            _ => None,
        };
        if let Some(value) = at_mounting
            && *self.content_of(value) == **content
        {
            return value.to_vec();
        }
        let own =
            last.and_then(|last| last.files.get(&id).map(|(_, value)| value)).or(own.as_ref());
        let previous =
            at_key.or_else(|| self.replaced_value(base, dir, key)).or_else(|| own.cloned());
        if self.view == View::Raw {
            return content.to_vec();
        }
        text::stored(content, previous.as_deref()).bytes.into_owned()
    }

    /// Returns the file content for `value`.
    fn content_of(&self, value: &[u8]) -> Vec<u8> {
        if self.view == View::Raw { value.to_vec() } else { text::shown(value).into_owned() }
    }

    /// Records a commit.
    fn record_commit(&mut self, base: &Tree) {
        let mut last = LastCommit {
            dirs: HashMap::new(),
            files: HashMap::new(),
            touched: BTreeSet::new(),
            tree: self.tree(base, ROOT),
        };
        for dir in self.linked(NodeKind::Directory) {
            let Body::Dir { entries, .. } = &self.nodes[dir] else {
                continue;
            };
            let mut values = BTreeMap::new();
            for (key, id) in entries {
                if let Body::File { content, .. } = &self.nodes[*id] {
                    let value = self.stored_value(base, dir, key, *id);
                    last.files.insert(*id, (content.clone(), value.clone()));
                    values.insert(key.clone(), (*id, value));
                }
            }
            last.dirs.insert(dir, values);
        }
        self.last = Some(last);
    }

    /// Returns the content that a commit must store for `dir`.
    fn tree(&self, base: &Tree, dir: Id) -> Tree {
        let Body::Dir { entries, seq, .. } = &self.nodes[dir] else { panic!("a file is no tree") };
        let node = |key: &Vec<u8>, id: Id| match &self.nodes[id] {
            Body::Dir { .. } => Node::Bucket(self.tree(base, id)),
            Body::File { .. } => Node::Value(self.stored_value(base, dir, key, id)),
        };
        let nodes = entries.iter();
        Tree { seq: *seq, nodes: nodes.map(|(key, id)| (key.clone(), node(key, *id))).collect() }
    }

    /// Returns true if the base's bucket at `path` is still linked anywhere.
    fn is_still_linked(&self, path: &[Vec<u8>]) -> bool {
        self.linked(NodeKind::Directory).into_iter().any(|id| self.is_from(id, Some(path)))
    }

    /// Returns the changes that must be reported as pending.
    fn pending(&self, base: &Tree) -> Vec<Change> {
        let mut changes = Vec::new();
        self.diff_dir(base, ROOT, &mut Vec::new(), &mut changes);
        changes
    }

    /// Returns true if the node is the bucket that the base has at `path`.
    fn is_from(&self, id: Id, path: Option<&[Vec<u8>]>) -> bool {
        self.origin(id).is_some_and(|origin| path == Some(&origin.path[..]))
    }

    /// Appends the pending changes below `dir`, which is at `path`, to `changes`.
    fn diff_dir(&self, base: &Tree, dir: Id, path: &mut Vec<Vec<u8>>, changes: &mut Vec<Change>) {
        let entries = self.entries(dir);
        let origin = self.origin(dir);
        let old_nodes = origin.map(|origin| &origin.tree.nodes);
        let old_keys = old_nodes.into_iter().flat_map(BTreeMap::keys);
        for key in entries.keys().chain(old_keys).collect::<BTreeSet<_>>() {
            path.push(key.clone());
            let bucket_change = |kind| Change {
                kind,
                path: path.clone(),
                bucket: true,
                old_len: None,
                new_len: None,
                from: None,
            };
            let in_base = old_nodes.and_then(|nodes| nodes.get(key));
            let current_id = entries.get(key).copied();
            let base_path = origin.map(|o| [&o.path[..], std::slice::from_ref(key)].concat());
            let is_unmoved = current_id.is_some_and(|id| self.is_from(id, base_path.as_deref()));
            if let Some(Node::Bucket(sub)) = in_base {
                if is_unmoved {
                    if self.sequence(entries[key]) != sub.seq {
                        changes.push(bucket_change(ChangeKind::Changed));
                    }
                } else if !self.is_still_linked(base_path.as_deref().unwrap()) {
                    changes.push(bucket_change(ChangeKind::Deleted));
                }
            }
            let old = match in_base {
                Some(Node::Value(value)) => Some(value),
                _ => None,
            };
            let value = |kind, new_len| Change {
                old_len: old.map(|v| v.len() as u64),
                new_len,
                bucket: false,
                ..bucket_change(kind)
            };
            match current_id.map(|id| (id, &self.nodes[id])) {
                Some((id, Body::File { .. })) => {
                    let new = self.stored_value(base, dir, key, id);
                    let kind = old.map_or(ChangeKind::Added, |_| ChangeKind::Changed);
                    if old != Some(&new) {
                        changes.push(value(kind, Some(new.len() as u64)));
                    }
                }
                Some((id, Body::Dir { origin, .. })) => {
                    if old.is_some() {
                        changes.push(value(ChangeKind::Deleted, None));
                    }
                    match origin {
                        Some(_) if is_unmoved => {}
                        Some(origin) => changes.push(Change {
                            from: Some(origin.path.clone()),
                            ..bucket_change(ChangeKind::Moved)
                        }),
                        None => changes.push(bucket_change(ChangeKind::Added)),
                    }
                    self.diff_dir(base, id, path, changes);
                }
                None if old.is_some() => changes.push(value(ChangeKind::Deleted, None)),
                None => {}
            }
            path.pop();
        }
    }
}

/// One pending change.
#[derive(Debug, PartialEq, Eq)]
struct Change {
    kind: ChangeKind,
    path: Vec<Vec<u8>>,
    bucket: bool,
    old_len: Option<u64>,
    new_len: Option<u64>,
    from: Option<Vec<Vec<u8>>>,
}
