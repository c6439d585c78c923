//! A model of staged edits: the new content of a database, with the origin of each bucket. It
//! produces the change set that the writer takes.

use std::borrow::Cow;
use std::collections::{BTreeMap, HashSet};

use boltfs::bolt::{BucketEdit, Changes, Edit, Element, Snapshot, Source};

use super::rng::Rng;
use super::tree::{Node, Tree};

/// bbolt's limit on the length of a key.
const MAX_KEY_SIZE: usize = 32768;

/// A path of keys from the root.
pub type Path = Vec<Vec<u8>>;

/// The staged content of a bucket.
#[derive(Clone, Debug, Default)]
pub struct Staged {
    pub seq: u64,
    /// The bucket's path in the base, or `None` for a new bucket.
    pub origin: Option<Path>,
    pub nodes: BTreeMap<Vec<u8>, Item>,
}

/// A staged entry of a bucket.
#[derive(Clone, Debug)]
pub enum Item {
    Value(Vec<u8>),
    Bucket(Staged),
}

impl Staged {
    /// Stages `tree`, which is at `path` in the base, without changes.
    pub fn new(tree: &Tree, path: Path) -> Staged {
        let item = |name: &Vec<u8>, node: &Node| match node {
            Node::Value(value) => Item::Value(value.clone()),
            Node::Bucket(sub) => {
                Item::Bucket(Staged::new(sub, [&path[..], std::slice::from_ref(name)].concat()))
            }
        };
        Staged {
            seq: tree.seq,
            nodes: tree.nodes.iter().map(|(name, node)| (name.clone(), item(name, node))).collect(),
            origin: Some(path),
        }
    }

    /// Returns the staged content.
    pub fn tree(&self) -> Tree {
        let node = |item: &Item| match item {
            Item::Value(value) => Node::Value(value.clone()),
            Item::Bucket(sub) => Node::Bucket(sub.tree()),
        };
        Tree {
            seq: self.seq,
            nodes: self.nodes.iter().map(|(name, item)| (name.clone(), node(item))).collect(),
        }
    }

    pub fn bucket_mut(&mut self, path: &[Vec<u8>]) -> &mut Staged {
        path.iter().fold(self, |at, name| match at.nodes.get_mut(name) {
            Some(Item::Bucket(sub)) => sub,
            _ => panic!("no bucket at {path:?}"),
        })
    }

    /// Returns the changes from `tree`, the content of `base`, to the staged content.
    pub fn changes<'a>(&'a self, base: &'a Snapshot, tree: &'a Tree) -> Changes<'a> {
        let mut moved = HashSet::new();
        let edits = self.edits(base, tree, Some(tree), &mut moved);
        Changes { edits: Box::new(edits.into_iter().map(Ok)), moved }
    }

    fn edits<'a>(
        &'a self,
        base: &'a Snapshot,
        base_root: &'a Tree,
        base_bucket: Option<&'a Tree>,
        moved: &mut HashSet<u64>,
    ) -> Vec<(Cow<'a, [u8]>, Edit<'a>)> {
        let mut edits: BTreeMap<&'a [u8], Edit<'a>> = BTreeMap::new();
        for name in base_bucket.iter().flat_map(|base_bucket| base_bucket.nodes.keys()) {
            if !self.nodes.contains_key(name) {
                edits.insert(name, Edit::Delete);
            }
        }
        for (name, item) in &self.nodes {
            let old = base_bucket.and_then(|base_bucket| base_bucket.nodes.get(name));
            let edit = match item {
                Item::Value(value) => match old {
                    Some(Node::Value(old)) if old == value => continue,
                    _ => Edit::Put(Cow::Borrowed(value)),
                },
                Item::Bucket(sub) => {
                    let own_path = self
                        .origin
                        .as_ref()
                        .map(|at| [&at[..], std::slice::from_ref(name)].concat());
                    let source = match &sub.origin {
                        None => Source::New,
                        Some(origin) if Some(origin) == own_path.as_ref() => Source::Existing,
                        Some(origin) => {
                            let element = element(base, origin);
                            moved.insert(element.offset);
                            Source::Moved(element)
                        }
                    };
                    let base_bucket =
                        sub.origin.as_ref().and_then(|origin| base_root.bucket(origin));
                    let edits = sub.edits(base, base_root, base_bucket, moved);
                    let sequence = Some(sub.seq).filter(|&seq| {
                        base_bucket.is_none_or(|base_bucket| base_bucket.seq != seq)
                    });
                    let is_in_place = matches!(source, Source::Existing);
                    if is_in_place && edits.is_empty() && sequence.is_none() {
                        continue;
                    }
                    Edit::Bucket(BucketEdit {
                        source,
                        sequence,
                        edits: Box::new(edits.into_iter().map(Ok)),
                    })
                }
            };
            edits.insert(name, edit);
        }
        edits.into_iter().map(|(name, edit)| (Cow::Borrowed(name), edit)).collect()
    }

    /// Applies one to three random mutations.
    pub fn mutate(&mut self, rng: &mut Rng, page_size: usize) {
        for _ in 0..rng.range(1, 3) {
            let paths = self.paths();
            let path = rng.pick(&paths).clone();
            let max = (40 * 1024 / page_size).clamp(4, 60);
            match rng.below(12) {
                0 | 1 => self.edit_few_keys(rng, page_size, &path),
                2 => self.fill(rng, page_size, &path, max),
                3 => self.fill(rng, page_size, &path, 4 * max),
                4 | 5 => self.delete_many(rng, &path),
                6 => self.resize(rng, page_size, &path),
                7 | 8 => self.edit_buckets(rng, page_size, &path),
                9 => {
                    let bucket = self.bucket_mut(&path);
                    if bucket.origin.as_ref().is_none_or(|origin| !origin.is_empty()) {
                        bucket.seq = rng.next();
                    }
                }
                10 => self.move_keys_to_end(rng, &path),
                _ => self.edit_scattered_keys(rng, page_size, &path),
            }
        }
    }

    /// Returns the paths of all buckets, including the root.
    pub fn paths(&self) -> Vec<Path> {
        let mut paths = vec![vec![]];
        for (name, item) in &self.nodes {
            if let Item::Bucket(sub) = item {
                let below = sub.paths().into_iter();
                paths.extend(below.map(|path| [&[name.clone()][..], &path].concat()));
            }
        }
        paths
    }

    fn edit_few_keys(&mut self, rng: &mut Rng, page_size: usize, path: &Path) {
        let bucket = self.bucket_mut(path);
        for _ in 0..rng.range(1, 6) {
            let names: Vec<_> = bucket.nodes.keys().cloned().collect();
            if rng.one_in(2) || names.is_empty() {
                let style = rng.below(5);
                let n = rng.below(300);
                bucket.put(random_key(rng, style, n, page_size), random_value(rng, page_size));
            } else if rng.one_in(2) {
                bucket.put(rng.pick(&names).clone(), random_value(rng, page_size));
            } else {
                bucket.nodes.remove(rng.pick(&names));
            }
        }
    }

    /// Sets a value, replacing any bucket of that name.
    fn put(&mut self, key: Vec<u8>, value: Vec<u8>) {
        if key.len() <= MAX_KEY_SIZE {
            self.nodes.insert(key, Item::Value(value));
        }
    }

    /// Inserts a run of ascending keys.
    fn fill(&mut self, rng: &mut Rng, page_size: usize, path: &Path, max: usize) {
        let bucket = self.bucket_mut(path);
        let style = rng.below(5);
        let start = rng.below(1000);
        let step = rng.range(1, 3);
        for n in 0..rng.range(1, max) {
            bucket.put(
                random_key(rng, style, start + n * step, page_size),
                random_value(rng, page_size),
            );
        }
    }

    fn edit_scattered_keys(&mut self, rng: &mut Rng, page_size: usize, path: &Path) {
        let bucket = self.bucket_mut(path);
        let names: Vec<_> = bucket.nodes.keys().cloned().collect();
        let nth = rng.range(1, 20);
        for name in names {
            if rng.one_in(nth) {
                match rng.below(3) {
                    0 => {
                        bucket.nodes.remove(&name);
                    }
                    1 => bucket.put(name, random_value(rng, page_size)),
                    _ => bucket.put([&name[..], b"+"].concat(), random_value(rng, page_size)),
                }
            }
        }
    }

    /// Deletes a range, or all but a few.
    fn delete_many(&mut self, rng: &mut Rng, path: &Path) {
        let bucket = self.bucket_mut(path);
        let names: Vec<_> = bucket.nodes.keys().cloned().collect();
        if rng.one_in(2) {
            let from = rng.below(names.len() + 1);
            let to = rng.range(from, names.len());
            for name in &names[from..to] {
                bucket.nodes.remove(name);
            }
        } else {
            let keep = rng.range(1, 30);
            bucket.nodes.retain(|_, _| rng.one_in(keep));
        }
    }

    /// Resizes most values of a bucket.
    fn resize(&mut self, rng: &mut Rng, page_size: usize, path: &Path) {
        let size = rng.below(page_size);
        for item in self.bucket_mut(path).nodes.values_mut() {
            if let Item::Value(value) = item
                && !rng.one_in(5)
            {
                *value = rng.bytes(size);
            }
        }
    }

    /// Creates, deletes, moves and exchanges buckets; turns keys into buckets and back.
    fn edit_buckets(&mut self, rng: &mut Rng, page_size: usize, path: &Path) {
        let paths = self.paths();
        let others: Vec<_> = paths.iter().filter(|p| !p.is_empty()).cloned().collect();
        match rng.below(6) {
            0 | 1 if path.len() < 6 => {
                let mut new = Staged::default();
                let names = self.bucket_mut(path).nodes.keys().cloned().collect::<Vec<_>>();
                let name = if names.is_empty() || rng.one_in(2) {
                    random_key(rng, 0, 0, page_size)
                } else {
                    rng.pick(&names).clone()
                };
                for n in 0..rng.below(20) {
                    new.put(random_key(rng, 1, n, page_size), random_value(rng, page_size));
                }
                self.bucket_mut(path).nodes.insert(name, Item::Bucket(new));
            }
            2 if !others.is_empty() => {
                let victim = rng.pick(&others);
                let (name, parent) = victim.split_last().expect("the path is not the root");
                let parent = self.bucket_mut(parent);
                if rng.one_in(3) {
                    parent.put(name.clone(), random_value(rng, page_size));
                } else {
                    parent.nodes.remove(name);
                }
            }
            3 | 4 if !others.is_empty() => {
                // Move a bucket, but not into itself.
                let from = rng.pick(&others).clone();
                let targets: Vec<_> = paths.iter().filter(|p| !p.starts_with(&from)).collect();
                let to = (*rng.pick(&targets)).clone();
                let (name, parent) = from.split_last().expect("the path is not the root");
                let Some(item) = self.bucket_mut(parent).nodes.remove(name) else {
                    return;
                };
                let name =
                    if rng.one_in(2) { name.clone() } else { random_key(rng, 0, 0, page_size) };
                // The move replaces any existing key or bucket.
                self.bucket_mut(&to).nodes.insert(name, item);
            }
            5 if others.len() > 1 => {
                let a = rng.pick(&others).clone();
                let b = rng.pick(&others).clone();
                if a.starts_with(&b) || b.starts_with(&a) {
                    return;
                }
                let one = std::mem::take(self.bucket_mut(&a));
                let two = std::mem::replace(self.bucket_mut(&b), one);
                *self.bucket_mut(&a) = two;
            }
            _ => {}
        }
    }

    /// Moves keys from the start of a bucket to its end.
    fn move_keys_to_end(&mut self, rng: &mut Rng, path: &Path) {
        let bucket = self.bucket_mut(path);
        let n = rng.below(bucket.nodes.len() + 1);
        for _ in 0..n {
            let Some((name, item)) = bucket.nodes.pop_first() else {
                return;
            };
            let name = [&[0xfe][..], &name].concat();
            if name.len() <= MAX_KEY_SIZE {
                bucket.nodes.insert(name, item);
            }
        }
    }
}

/// Returns the element of the bucket at `path`.
pub fn element<'a>(base: &'a Snapshot, path: &[Vec<u8>]) -> Element<'a> {
    let mut found: Option<Element<'a>> = None;
    for name in path {
        let bucket = match &found {
            None => base.root(),
            Some(element) => base.root().sub_bucket(element).unwrap(),
        };
        // Iterate, because a lookup may miss a key that is out of order.
        let element = bucket.iter().find_map(|e| e.ok().filter(|e| e.key == name));
        found = Some(element.unwrap_or_else(|| panic!("{path:?} is not in the base")));
    }
    found.expect("the root has no element")
}

fn random_key(rng: &mut Rng, style: usize, n: usize, page_size: usize) -> Vec<u8> {
    match style {
        0 => (0..rng.range(1, 6)).map(|_| b'a' + rng.below(8) as u8).collect(),
        1 => format!("{n:06}").into_bytes(),
        2 => (n as u64).to_be_bytes().to_vec(),
        3 => {
            let mut key = format!("prefix/{}", "p".repeat(page_size / 5)).into_bytes();
            key.extend_from_slice(format!("{n:05}").as_bytes());
            key
        }
        _ => {
            let max = if rng.one_in(8) { 3 * page_size } else { page_size / 2 };
            let len = rng.range(1, max.min(MAX_KEY_SIZE));
            let mut key = format!("{n:04}").into_bytes();
            key.resize(len.max(4), b'k');
            key
        }
    }
}

fn random_value(rng: &mut Rng, page_size: usize) -> Vec<u8> {
    let len = match rng.below(40) {
        0..20 => rng.below(20),
        20..32 => rng.below(page_size / 4),
        32..37 => rng.range(page_size / 2, 2 * page_size),
        37 => page_size - rng.below(60),
        38 => page_size / 4 - rng.below(60),
        _ => rng.below(12 * page_size),
    };
    rng.bytes(len)
}
