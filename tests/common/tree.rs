//! A model of a database as nested maps, for comparing expected and actual content.

use std::collections::BTreeMap;

/// A bucket's content; the root's sequence is always 0.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Tree {
    /// The bucket's sequence number.
    pub seq: u64,
    /// Keys and sub-buckets, which share one name space.
    pub nodes: BTreeMap<Vec<u8>, Node>,
}

/// One entry of a bucket.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Node {
    /// A plain key's value.
    Value(Vec<u8>),
    /// A bucket.
    Bucket(Tree),
}

/// One operation of bbolt's API. A path names a bucket, starting at the root.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Edit {
    /// Sets a key. Fails if a bucket has that name.
    Put { path: Vec<Vec<u8>>, key: Vec<u8>, value: Vec<u8> },
    /// Removes a key, if it exists. Fails if it is a bucket.
    Delete { path: Vec<Vec<u8>>, key: Vec<u8> },
    /// Creates the bucket at `path`. Fails if the name is taken, or the parent is missing.
    CreateBucket { path: Vec<Vec<u8>> },
    /// Removes the bucket at `path` recursively. Fails if there is none.
    DeleteBucket { path: Vec<Vec<u8>> },
    /// Sets the bucket's sequence.
    SetSequence { path: Vec<Vec<u8>>, seq: u64 },
}

impl Tree {
    /// Returns the bucket at `path`.
    pub fn bucket(&self, path: &[Vec<u8>]) -> Option<&Tree> {
        path.iter().try_fold(self, |tree, name| match tree.nodes.get(name) {
            Some(Node::Bucket(sub)) => Some(sub),
            _ => None,
        })
    }

    pub fn bucket_mut(&mut self, path: &[Vec<u8>]) -> Option<&mut Tree> {
        path.iter().try_fold(self, |tree, name| match tree.nodes.get_mut(name) {
            Some(Node::Bucket(sub)) => Some(sub),
            _ => None,
        })
    }

    /// Returns the value of `key` in the bucket at `path`.
    pub fn value(&self, path: &[Vec<u8>], key: &[u8]) -> Option<&[u8]> {
        match self.bucket(path)?.nodes.get(key) {
            Some(Node::Value(value)) => Some(value),
            _ => None,
        }
    }

    /// Returns the total numbers of keys and of buckets below this bucket.
    pub fn count(&self) -> (usize, usize) {
        self.nodes.values().fold((0, 0), |(keys, buckets), node| match node {
            Node::Value(_) => (keys + 1, buckets),
            Node::Bucket(sub) => {
                let (k, b) = sub.count();
                (keys + k, buckets + b + 1)
            }
        })
    }

    /// Returns the paths of all buckets except the root, parents first.
    pub fn bucket_paths(&self) -> Vec<Vec<Vec<u8>>> {
        let mut paths = Vec::new();
        for (name, node) in &self.nodes {
            if let Node::Bucket(sub) = node {
                paths.push(vec![name.clone()]);
                for mut child_path in sub.bucket_paths() {
                    child_path.insert(0, name.clone());
                    paths.push(child_path);
                }
            }
        }
        paths
    }

    /// Applies `edit` as bbolt would. On an error, the tree is unchanged.
    pub fn apply(&mut self, edit: &Edit) -> Result<(), String> {
        let missing = || "bucket not found".to_string();
        match edit {
            Edit::Put { path, key, value } => {
                if path.is_empty() || key.is_empty() {
                    return Err("key required, in a bucket".into());
                }
                let bucket = self.bucket_mut(path).ok_or_else(missing)?;
                if let Some(Node::Bucket(_)) = bucket.nodes.get(key) {
                    return Err("incompatible value".into());
                }
                bucket.nodes.insert(key.clone(), Node::Value(value.clone()));
            }
            Edit::Delete { path, key } => {
                if path.is_empty() {
                    return Err("the root holds only buckets".into());
                }
                let bucket = self.bucket_mut(path).ok_or_else(missing)?;
                if let Some(Node::Bucket(_)) = bucket.nodes.get(key) {
                    return Err("incompatible value".into());
                }
                bucket.nodes.remove(key);
            }
            Edit::CreateBucket { path } => {
                let (name, parent) = path.split_last().ok_or("bucket name required")?;
                let parent = self.bucket_mut(parent).ok_or_else(missing)?;
                if name.is_empty() {
                    return Err("bucket name required".into());
                }
                if parent.nodes.contains_key(name) {
                    return Err("there is a key or a bucket of that name".into());
                }
                parent.nodes.insert(name.clone(), Node::Bucket(Tree::default()));
            }
            Edit::DeleteBucket { path } => {
                let (name, parent) = path.split_last().ok_or("bucket name required")?;
                let parent = self.bucket_mut(parent).ok_or_else(missing)?;
                match parent.nodes.get(name) {
                    Some(Node::Bucket(_)) => parent.nodes.remove(name),
                    Some(Node::Value(_)) => return Err("incompatible value".into()),
                    None => return Err(missing()),
                };
            }
            Edit::SetSequence { path, seq } => {
                if path.is_empty() {
                    return Err("the root's sequence is never stored".into());
                }
                self.bucket_mut(path).ok_or_else(missing)?.seq = *seq;
            }
        }
        Ok(())
    }

    /// Returns the edits that build this tree in an empty database.
    pub fn as_edits(&self) -> Vec<Edit> {
        let mut edits = Vec::new();
        self.add_edits(&[], &mut edits);
        edits
    }

    fn add_edits(&self, path: &[Vec<u8>], edits: &mut Vec<Edit>) {
        for (name, node) in &self.nodes {
            match node {
                Node::Value(value) => edits.push(Edit::Put {
                    path: path.to_vec(),
                    key: name.clone(),
                    value: value.clone(),
                }),
                Node::Bucket(sub) => {
                    let mut child_path = path.to_vec();
                    child_path.push(name.clone());
                    edits.push(Edit::CreateBucket { path: child_path.clone() });
                    if sub.seq != 0 {
                        edits.push(Edit::SetSequence { path: child_path.clone(), seq: sub.seq });
                    }
                    sub.add_edits(&child_path, edits);
                }
            }
        }
    }

    /// Returns the edits that turn this tree into `target`.
    pub fn edits_to(&self, target: &Tree) -> Vec<Edit> {
        fn add_changes(before: &Tree, after: &Tree, path: &[Vec<u8>], edits: &mut Vec<Edit>) {
            for (name, node) in &before.nodes {
                let child_path = [path, std::slice::from_ref(name)].concat();
                match (node, after.nodes.get(name)) {
                    (Node::Bucket(before), Some(Node::Bucket(after))) => {
                        if before.seq != after.seq {
                            edits.push(Edit::SetSequence {
                                path: child_path.clone(),
                                seq: after.seq,
                            });
                        }
                        add_changes(before, after, &child_path, edits);
                    }
                    (Node::Bucket(_), _) => edits.push(Edit::DeleteBucket { path: child_path }),
                    (Node::Value(_), Some(Node::Value(_))) => {}
                    (Node::Value(_), _) => {
                        edits.push(Edit::Delete { path: path.to_vec(), key: name.clone() })
                    }
                }
            }
            let mut new = Tree::default();
            for (name, node) in &after.nodes {
                match (before.nodes.get(name), node) {
                    (Some(Node::Bucket(_)), Node::Bucket(_)) => {}
                    (Some(before), after) if before == after => {}
                    _ => {
                        new.nodes.insert(name.clone(), node.clone());
                    }
                }
            }
            new.add_edits(path, edits);
        }
        let mut edits = Vec::new();
        add_changes(self, target, &[], &mut edits);
        edits
    }

    /// Describes the first difference, or returns `None` if the trees are equal.
    pub fn difference(&self, other: &Tree) -> Option<String> {
        self.difference_at(other, "")
    }

    fn difference_at(&self, other: &Tree, at: &str) -> Option<String> {
        if self.seq != other.seq {
            return Some(format!("bucket {at}/: sequence {} vs. {}", self.seq, other.seq));
        }
        for (name, node) in &self.nodes {
            let here = format!("{at}/{}", format_bytes(name));
            match (node, other.nodes.get(name)) {
                (_, None) => return Some(format!("{here}: only in the first")),
                (Node::Bucket(a), Some(Node::Bucket(b))) => {
                    if let Some(difference) = a.difference_at(b, &here) {
                        return Some(difference);
                    }
                }
                (Node::Value(a), Some(Node::Value(b))) if a == b => {}
                (Node::Value(a), Some(Node::Value(b))) => {
                    return Some(format!(
                        "{here}: value {} vs. {}",
                        format_bytes(a),
                        format_bytes(b)
                    ));
                }
                _ => return Some(format!("{here}: a key in one, a bucket in the other")),
            }
        }
        let extra = other.nodes.keys().find(|name| !self.nodes.contains_key(*name))?;
        Some(format!("{at}/{}: only in the second", format_bytes(extra)))
    }

    /// Asserts that the trees are equal, and describes the first difference otherwise.
    #[track_caller]
    pub fn assert_same(&self, found: &Tree, what: &str) {
        if let Some(difference) = self.difference(found) {
            panic!("{what}: expected vs. found: {difference}");
        }
    }
}

/// Formats bytes for a message, escaped and truncated.
fn format_bytes(bytes: &[u8]) -> String {
    let start = &bytes[..bytes.len().min(40)];
    let tail =
        if bytes.len() > 40 { format!("… ({} bytes)", bytes.len()) } else { String::new() };
    format!("{}{tail}", start.escape_ascii())
}

/// Encodes bytes as lowercase hex.
pub fn to_hex(bytes: &[u8]) -> String {
    const DIGITS: &[u8; 16] = b"0123456789abcdef";
    let mut text = String::with_capacity(bytes.len() * 2);
    for byte in bytes {
        text.push(DIGITS[usize::from(byte >> 4)] as char);
        text.push(DIGITS[usize::from(byte & 15)] as char);
    }
    text
}

/// Decodes hex. Panics on invalid input.
pub fn from_hex(text: &str) -> Vec<u8> {
    let digit = |c: u8| (c as char).to_digit(16).unwrap_or_else(|| panic!("not hex: {text}")) as u8;
    assert!(text.len().is_multiple_of(2), "not hex: {text}");
    text.as_bytes().chunks(2).map(|pair| digit(pair[0]) << 4 | digit(pair[1])).collect()
}
