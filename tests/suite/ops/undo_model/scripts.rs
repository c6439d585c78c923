//! Random histories for the undo of a range: a script makes several commits that belong together,
//! and the application writes between them and after them.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::json;

use super::revert::{Change, Path, child, node, paths, set, text};
use super::world::World;
use crate::common::fs::{bucket, tree, value};
use crate::common::rng::Rng;
use crate::common::tree::{Node, Tree};

/// The bucket that only the application writes to.
const OWN: &[u8] = b"own";

/// The values of a tree, by their paths.
pub type Keys = BTreeMap<Path, Vec<u8>>;

pub fn keys(tree: &Tree) -> Keys {
    let with_value = |path: Path| match node(tree, &path)? {
        Node::Value(value) => Some((path, value.clone())),
        Node::Bucket(_) => None,
    };
    paths([tree]).into_iter().filter_map(with_value).collect()
}

/// The source of new values. A value that is not shared names its author, and is unique.
pub struct Values {
    has_equal_values: bool,
    count: usize,
}

impl Values {
    pub fn new(rng: &mut Rng) -> Values {
        Values { has_equal_values: rng.one_in(3), count: 0 }
    }

    fn next(&mut self, rng: &mut Rng, author: &str) -> Node {
        self.count += 1;
        if self.has_equal_values && rng.one_in(2) {
            return value(*rng.pick(&["", "true", "true", "false"]));
        }
        value(format!("{author} {}", self.count))
    }

    /// Returns the content of a new database.
    pub fn first_content(&mut self, rng: &mut Rng) -> Tree {
        let mut content =
            tree([("a", bucket([("c", bucket([]))])), ("b", bucket([])), ("own", bucket([]))]);
        for path in content.bucket_paths() {
            content.bucket_mut(&path).unwrap().seq = *rng.pick(&[0, 4]);
            for key in 0..rng.range(1, 4) {
                let first = self.next(rng, "first");
                set(&mut content, &child(&path, format!("k{key}").as_bytes()), Some(first));
            }
        }
        content
    }
}

/// One commit of a script.
enum Step {
    /// Merges a key or a bucket into the database, as `load` does.
    Load(Path, Node),
    Remove(Path),
    Move(Path, Path),
    Sequence(Path, u64),
}

impl Step {
    /// Applies the step to `content`, and returns its command; `None` if it does not apply.
    fn apply(&self, content: &mut Tree) -> Option<String> {
        let has_parent = |path: &Path| content.bucket(&path[..path.len() - 1]).is_some();
        match self {
            Step::Load(path, loaded) if has_parent(path) => {
                let mut lines = String::new();
                load(content, path, loaded, &mut lines)?;
                Some(format!("boltfs load --force db <<'END'\n{lines}END"))
            }
            Step::Remove(path) if has_parent(path) => {
                set(content, path, None)?;
                Some(format!("boltfs rm -r --force db {}", text(path)))
            }
            Step::Move(from, to) if has_parent(from) && has_parent(to) => {
                let moved = set(content, from, None)?;
                let is_key = matches!(moved, Node::Value(_));
                match set(content, to, Some(moved)) {
                    None => {}
                    Some(Node::Value(_)) if is_key => {}
                    Some(_) => return None,
                }
                Some(format!("boltfs mv --force db {} {}", text(from), text(to)))
            }
            Step::Sequence(path, number) => {
                content.bucket_mut(path)?.seq = *number;
                Some(format!("boltfs sequence --force db {} {number}", text(path)))
            }
            _ => None,
        }
    }
}

/// Merges `loaded` into `content`, and appends the input of `load` to `lines`.
fn load(content: &mut Tree, path: &Path, loaded: &Node, lines: &mut String) -> Option<()> {
    match loaded {
        Node::Value(value) => {
            if content.bucket(path).is_some() {
                return None;
            }
            set(content, path, Some(loaded.clone()));
            let line = json!({"path": text(path), "text": String::from_utf8_lossy(value)});
            *lines += &format!("{line}\n");
        }
        Node::Bucket(inner) => {
            if node(content, path).is_none() {
                set(content, path, Some(bucket([])));
            }
            let target = content.bucket_mut(path)?;
            target.seq = target.seq.max(inner.seq);
            let line = json!({"path": text(path), "bucket": true, "sequence": target.seq});
            *lines += &format!("{line}\n");
            for (name, loaded) in &inner.nodes {
                load(content, &child(path, name), loaded, lines)?;
            }
        }
    }
    Some(())
}

/// The times at which the application writes.
#[derive(Clone, Copy, PartialEq)]
pub enum Application {
    /// The application runs after the script.
    After,
    /// The application also runs between the commits.
    Between,
    /// The application runs at any time, but writes only to its own bucket.
    Elsewhere,
}

/// A history, and the facts about it that the promise of an undo refers to.
pub struct History {
    values: Values,
    application: Application,
    /// The most writes in one run of the application. With many, most ranges have a conflict.
    max_writes: usize,
    /// The keys that the application has written since the script last changed them, each with the
    /// value that the application has found there.
    unsettled: BTreeMap<Path, Option<Vec<u8>>>,
    /// The transactions of the script.
    pub txids: Vec<u64>,
    /// The application's last write to each key. `None` is a deletion.
    pub writes: BTreeMap<Path, Option<Vec<u8>>>,
    /// The keys that the script has changed after the application's last write.
    pub superseded: BTreeSet<Path>,
    /// The writes that the application has reversed before the script changed their key again.
    pub traceless: BTreeMap<Path, Option<Vec<u8>>>,
    /// The values that the application has overwritten or deleted at some key.
    pub replaced: BTreeSet<Vec<u8>>,
    /// The IDs that the application has taken from a sequence, by the path of their key.
    pub ids: BTreeMap<Path, u64>,
    /// The old and the new paths of the buckets that the script has renamed.
    pub renamed: BTreeSet<Path>,
    /// Each key that the database has had, with the values that it has had.
    pub seen: BTreeMap<Path, BTreeSet<Vec<u8>>>,
}

impl History {
    /// Runs a script of at least two commits, and the application.
    pub fn run(
        world: &mut World<'_>,
        rng: &mut Rng,
        values: Values,
        application: Application,
    ) -> History {
        let mut history = History {
            values,
            application,
            max_writes: *rng.pick(&[1, 1, 3]),
            unsettled: BTreeMap::new(),
            txids: Vec::new(),
            writes: BTreeMap::new(),
            superseded: BTreeSet::new(),
            traceless: BTreeMap::new(),
            replaced: BTreeSet::new(),
            ids: BTreeMap::new(),
            renamed: BTreeSet::new(),
            seen: BTreeMap::new(),
        };
        history.see(&world.state.content);
        let length = rng.range(2, 4);
        while history.txids.len() < length {
            for step in history.task(rng, &world.state.content) {
                if application != Application::After && !history.txids.is_empty() && rng.one_in(3) {
                    history.run_application(world, rng);
                }
                history.commit(world, &step);
            }
        }
        history.run_application(world, rng);
        let now = keys(&world.state.content);
        for path in history.unsettled.clone().into_keys() {
            history.settle(path, &now);
        }
        history
    }

    fn see(&mut self, content: &Tree) {
        for (path, value) in keys(content) {
            self.seen.entry(path).or_default().insert(value);
        }
    }

    fn commit(&mut self, world: &mut World<'_>, step: &Step) {
        let mut change = Change::starting_at(&world.state.content);
        let Some(command) = step.apply(&mut change.after).filter(|_| change.after != change.before)
        else {
            return;
        };
        if let Step::Move(from, to) = step
            && change.after.bucket(to).is_some()
        {
            self.renamed.extend([from.clone(), to.clone()]);
        }
        let before = keys(&change.before);
        for path in changed_keys(&before, &keys(&change.after)) {
            self.settle(path.clone(), &before);
            self.superseded.insert(path);
        }
        self.see(&change.after);
        self.txids.push(world.commit("a script", &command, change));
    }

    /// Returns one to three steps that belong together.
    fn task(&mut self, rng: &mut Rng, content: &Tree) -> Vec<Step> {
        use Step::{Load, Move, Remove, Sequence};
        let mut keys: Vec<_> = keys(content).into_iter().collect();
        keys.retain(|(path, _)| path[0] != OWN);
        let fresh = self.values.next(rng, "script");
        if keys.is_empty() {
            return vec![Load(vec![b"a".to_vec()], bucket([("k0", fresh)]))];
        }
        let mut buckets = content.bucket_paths();
        buckets.retain(|path| path[0] != OWN);
        let (key, old) = rng.pick(&keys).clone();
        let old = value(old);
        let source = rng.pick(&buckets).clone();
        let other_key = child(rng.pick::<Path>(&buckets), format!("k{}", rng.below(5)).as_bytes());
        let parent = if rng.one_in(4) { rng.pick(&buckets).clone() } else { Path::new() };
        let target = child(&parent, &[*rng.pick(b"abcd")]);
        let is_free = node(content, &target).is_none() && !target.starts_with(&source);
        let copy = node(content, &source).unwrap().clone();
        let edited = self.edit(rng, &copy);
        match rng.below(16) {
            0 => vec![Load(other_key, fresh)],
            1 => vec![Remove(if rng.one_in(2) { key } else { source })],
            2 => vec![Load(key.clone(), fresh), Load(key, self.values.next(rng, "script"))],
            3 => vec![Remove(key.clone()), Load(key, if rng.one_in(2) { old } else { fresh })],
            4 => vec![Remove(key.clone()), Load(key, bucket([("k0", old)]))],
            5 => vec![Load(source, edited)],
            6 => vec![Sequence(source, rng.below(9) as u64)],
            7 if key != other_key => vec![Move(key, other_key)],
            8 => vec![Load(other_key, old), Remove(key)],
            9 => vec![Remove(key), Load(other_key, old)],
            10 if is_free => vec![Move(source, target)],
            11 if is_free => vec![Load(target, copy), Remove(source)],
            12 if is_free => vec![Remove(source), Load(target, copy)],
            13 if is_free => vec![Move(source.clone(), target), Load(source, edited)],
            14 if is_free => {
                vec![Load(target.clone(), edited), Remove(source.clone()), Move(target, source)]
            }
            _ => vec![Remove(source.clone()), Load(source, edited)],
        }
    }

    /// Returns a copy of `original` in which half of the values are new, and a few keys are missing.
    fn edit(&mut self, rng: &mut Rng, original: &Node) -> Node {
        match original {
            Node::Value(_) if rng.one_in(2) => self.values.next(rng, "script"),
            Node::Value(_) => original.clone(),
            Node::Bucket(inner) => {
                let mut copy = Tree { seq: inner.seq, ..Tree::default() };
                for (name, node) in &inner.nodes {
                    if !rng.one_in(10) {
                        copy.nodes.insert(name.clone(), self.edit(rng, node));
                    }
                }
                Node::Bucket(copy)
            }
        }
    }

    /// Lets bbolt commit one or more writes.
    fn run_application(&mut self, world: &mut World<'_>, rng: &mut Rng) {
        for _ in 0..rng.range(1, self.max_writes + 1) {
            let mut after = world.state.content.clone();
            self.write(rng, &mut after);
            let before = keys(&world.state.content);
            for path in changed_keys(&before, &keys(&after)) {
                self.replaced.extend(before.get(&path).cloned());
                let found = before.get(&path).cloned();
                self.unsettled.entry(path).or_insert(found);
            }
            if after != world.state.content {
                self.see(&after);
                world.application_commits(after);
            }
        }
    }

    /// Records the net effect that the application's writes have had on `path` in `content`.
    fn settle(&mut self, path: Path, content: &Keys) {
        let Some(found) = self.unsettled.remove(&path) else { return };
        let written = content.get(&path).cloned();
        if written == found {
            self.traceless.insert(path, written);
        } else {
            self.superseded.remove(&path);
            self.traceless.remove(&path);
            self.writes.insert(path, written);
        }
    }

    /// Makes one write of the application. Most writes concern a key that the script has changed.
    fn write(&mut self, rng: &mut Rng, content: &mut Tree) {
        let fresh = self.values.next(rng, "application");
        if self.application == Application::Elsewhere || self.superseded.is_empty() {
            set(content, &[OWN.to_vec(), b"k0".to_vec()], Some(fresh));
            return;
        }
        let candidates: Vec<_> = if rng.one_in(3) {
            self.seen.keys().collect()
        } else {
            self.superseded.iter().collect()
        };
        let key = (*rng.pick(&candidates)).clone();
        let parent = &key[..key.len() - 1];
        // Like most applications, this one creates its buckets if they are missing.
        for len in 1..key.len() {
            if content.bucket(&key[..len]).is_none() {
                set(content, &key[..len], Some(bucket([])));
            }
        }
        match rng.below(10) {
            0..5 if node(content, &key).is_some() => drop(set(content, &key, None)),
            5 if parent != [OWN] => drop(set(content, parent, None)),
            6 => {
                let bucket = content.bucket_mut(parent).unwrap();
                bucket.seq += 1;
                let name = format!("id{}", bucket.seq).into_bytes();
                self.ids.insert(child(parent, &name), bucket.seq);
                bucket.nodes.insert(name, fresh);
            }
            _ => drop(set(content, &key, Some(fresh))),
        }
    }
}

fn changed_keys(before: &Keys, after: &Keys) -> BTreeSet<Path> {
    let all = before.keys().chain(after.keys());
    all.filter(|path| before.get(*path) != after.get(*path)).cloned().collect()
}
