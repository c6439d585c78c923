//! A model test of `boltfs export` and `boltfs apply`. It edits the exported files, kills `apply`
//! at random system calls, and lets another program change the database. After each step, the
//! content that bbolt reads must match the model.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;

use super::case::Case;
use super::environment::new_command;
use super::process::run;
use super::tree::{Edit, Node, Tree};
use super::{Options, Oracle, Rng};

/// The keys that lead from the root to a node.
type Path = Vec<Vec<u8>>;

/// The model's sequence for a new directory without a sequence attribute. The bucket gets 0, or the
/// sequence of the bucket that it replaces.
const NEW: u64 = u64::MAX;

/// The names of keys and buckets. There are few, so that edits collide.
const NAMES: [&str; 6] = ["a", "b", "c", "d", "e", "f"];

/// The system calls at which an apply is killed.
const CALLS: [&str; 6] = ["pwrite64", "write", "fdatasync", "renameat", "openat", "ftruncate"];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Transfer {
    Copy,
    Move,
}

/// A database and its exported directory, with a model of both.
pub struct RoundTrip<'r> {
    case: Case,
    rng: &'r mut Rng,
    /// The content of the directory.
    files: Tree,
    /// The content as of the last export or apply.
    synced: Tree,
    /// The content of the database.
    stored: Tree,
    /// The paths that an interrupted apply may have committed before the external changes.
    doubtful: BTreeSet<Path>,
    /// The old paths of buckets that were moved in the directory. An external change at such a path
    /// belongs to the moved bucket, even if a new one has taken its place.
    moved: BTreeSet<Path>,
    /// The paths of the directories that were copied since the last complete apply.
    copied: BTreeSet<Path>,
    /// The sequences that new directories inherited without an attribute. A copy of such a
    /// directory gets 0.
    inherited: BTreeSet<u64>,
    /// A counter that makes every value and sequence unique.
    count: u64,
    /// The steps so far, for failure messages.
    history: Vec<String>,
}

/// Creates a database, exports it, and runs `rounds` rounds of edits with an interrupted apply.
/// Returns the numbers of killed and of refused applies.
pub fn round_trip(rng: &mut Rng, rounds: usize) -> [usize; 2] {
    let case = Case::new().with_undo_records();
    let stored = case.content();
    let mut trip = RoundTrip {
        case,
        rng,
        files: Tree::default(),
        synced: Tree::default(),
        stored,
        doubtful: BTreeSet::new(),
        moved: BTreeSet::new(),
        copied: BTreeSet::new(),
        inherited: BTreeSet::new(),
        count: 0,
        history: Vec::new(),
    };
    for _ in 0..20 {
        trip.external_edit();
    }
    trip.export();
    let mut killed = 0;
    let mut refused = 0;
    for _ in 0..rounds {
        trip.edit_both_sides();
        killed += usize::from(trip.apply_killed());
        trip.edit_both_sides();
        refused += usize::from(!trip.apply());
    }
    [killed, refused]
}

impl RoundTrip<'_> {
    fn export(&mut self) {
        self.history = vec![format!("export {:?}", self.stored.bucket_paths().len())];
        self.case.sh_ok("rm -rf out; boltfs export db out");
        self.files = self.stored.clone();
        self.synced = self.stored.clone();
        self.doubtful.clear();
        self.moved.clear();
        self.copied.clear();
    }

    fn edit_both_sides(&mut self) {
        for _ in 0..self.rng.below(6) {
            self.edit();
        }
        if self.rng.one_in(3) {
            for _ in 0..self.rng.range(1, 2) {
                self.external_edit();
            }
        }
    }

    fn next_number(&mut self) -> u64 {
        self.count += 1;
        self.count
    }

    /// Picks an existing bucket of `tree`, or a random name in a bucket or in the root.
    fn random_path(&mut self, tree: &Tree) -> Path {
        let mut buckets = tree.bucket_paths();
        if self.rng.one_in(3) && !buckets.is_empty() {
            return self.rng.pick(&buckets).clone();
        }
        buckets.push(Vec::new());
        let mut path = self.rng.pick(&buckets).clone();
        path.push(self.rng.pick(&NAMES).as_bytes().to_vec());
        path
    }

    fn file(&self, path: &[Vec<u8>]) -> PathBuf {
        let names = path.iter().map(|name| String::from_utf8_lossy(name).into_owned());
        [self.case.join("out").display().to_string()].into_iter().chain(names).collect()
    }

    /// Changes the database with bbolt, as another program would.
    fn external_edit(&mut self) {
        let ours: Vec<_> = changed_paths(&self.synced, &self.files).into_iter().collect();
        let path = if !ours.is_empty() && self.rng.one_in(8) {
            self.rng.pick(&ours).clone()
        } else {
            self.random_path(&self.stored.clone())
        };
        if !path.iter().all(|name| name.len() == 1)
            || path.len() > 1 && self.stored.bucket(&path[..path.len() - 1]).is_none()
        {
            return;
        }
        let number = self.next_number();
        let existing = node_at(&self.stored, &path).cloned();
        let (key, bucket) = path.split_last().unwrap();
        let edit = match (existing, self.rng.below(4)) {
            (Some(Node::Bucket(_)), _) => Edit::SetSequence { path, seq: number },
            (None, 0 | 1) if path.len() < 4 => Edit::CreateBucket { path },
            _ if bucket.is_empty() => return,
            (_, _) => Edit::Put {
                path: bucket.to_vec(),
                key: key.clone(),
                value: format!("theirs {number}").into_bytes(),
            },
        };
        self.history.push(format!("others: {edit:?}"));
        self.stored.apply(&edit).unwrap();
        Oracle::shared().edit(&self.case.db(), &[vec![edit]], Options::default()).unwrap();
    }

    /// Makes one random edit in the directory.
    fn edit(&mut self) {
        let path = self.random_path(&self.files.clone());
        let file = self.file(&path);
        let existing = node_at(&self.files, &path).cloned();
        let number = self.next_number();
        match (existing, self.rng.below(8)) {
            (Some(Node::Bucket(bucket)), 0) => self.transfer(path, bucket, Transfer::Copy),
            (Some(Node::Bucket(bucket)), 1..=4) => self.transfer(path, bucket, Transfer::Move),
            (Some(Node::Bucket(_)), 5) => {
                self.history.push(format!("rm -r {}", display_path(&path)));
                fs::remove_dir_all(&file).unwrap();
                remove(&mut self.files, &path);
            }
            (Some(Node::Bucket(mut bucket)), _) => {
                self.history.push(format!("number {} {number}", display_path(&path)));
                let mut set = new_command("setfattr");
                let digits = number.to_string();
                set.args(["-n", "user.bbolt.sequence", "-v", &digits]).arg(&file);
                run(&mut set).expect_success();
                bucket.seq = number;
                put(&mut self.files, &path, Node::Bucket(bucket));
            }
            (None, 0..=2) if path.len() < 4 => {
                self.history.push(format!("mkdir {}", display_path(&path)));
                fs::create_dir(&file).unwrap();
                let new = Tree { seq: NEW, ..Tree::default() };
                put(&mut self.files, &path, Node::Bucket(new));
            }
            (Some(Node::Value(_)), 0 | 1) => {
                self.history.push(format!("rm {}", display_path(&path)));
                fs::remove_file(&file).unwrap();
                remove(&mut self.files, &path);
            }
            _ if path.len() == 1 => {}
            _ => {
                // Either revert an edit or make a new one.
                let before = node_at(&self.synced, &path).cloned();
                let value = match before {
                    Some(Node::Value(value)) if self.rng.one_in(2) => value,
                    _ => format!("ours {number}").into_bytes(),
                };
                self.history.push(format!(
                    "write {} {}",
                    display_path(&path),
                    value.escape_ascii()
                ));
                fs::write(&file, &value).unwrap();
                put(&mut self.files, &path, Node::Value(value));
            }
        }
    }

    /// Moves or copies a bucket to a random path. Does nothing if that path is taken.
    fn transfer(&mut self, path: Path, bucket: Tree, transfer: Transfer) {
        let to = self.random_path(&self.files.clone());
        if to.starts_with(&path) || node_at(&self.files, &to).is_some() {
            return;
        }
        let command = match transfer {
            Transfer::Copy => "cp -a",
            Transfer::Move => "mv",
        };
        let from = display_path(&path);
        let place = display_path(&to);
        self.history.push(format!("{command} {from} {place}"));
        self.case.sh_ok(&format!("cd out; {command} {from} {place}"));
        if transfer == Transfer::Move {
            if self.synced.bucket(&path).is_some() {
                self.moved.insert(path.clone());
            }
            remove(&mut self.files, &path);
        } else {
            self.copied.insert(path);
        }
        put(&mut self.files, &to, Node::Bucket(bucket));
    }

    /// Runs an apply that is killed at a random system call. Returns false if the apply finished
    /// first.
    fn apply_killed(&mut self) -> bool {
        let consent = self.consent().unwrap_or_default();
        let call = *self.rng.pick(&CALLS);
        let number = self.rng.range(1, 10);
        let output = self.case.sh(&format!(
            "strace -qq -f -o trace -e trace={call} -e inject={call}:signal=KILL:when={number} \
             boltfs apply --merge {consent} out"
        ));
        let trace = fs::read_to_string(self.case.join("trace")).unwrap();
        let is_killed = trace.contains("killed by SIGKILL");
        self.history
            .push(format!("apply, {call} {number}, killed: {is_killed}: {}", output.stderr));
        let expected = self.expected_merge();
        let found = self.read_database();
        if expected.is_none() && self.compare_trees(&self.stored, &found).is_err() {
            // Both sides changed the same path.
            self.assert_external_values_are_kept(&found);
            self.stored = found;
            self.export();
        } else if expected.is_some_and(|expected| self.compare_trees(&expected, &found).is_ok()) {
            self.doubtful = changed_paths(&self.synced, &self.files);
            self.record_apply(&found);
        } else if let Err(difference) = self.compare_trees(&self.stored, &found) {
            self.fail(&format!("neither before nor after the apply: {difference}"));
        }
        is_killed
    }

    /// Returns the option that an apply needs if the edits have deleted everything.
    fn consent(&self) -> Option<&'static str> {
        self.files.nodes.is_empty().then_some("--no-strict")
    }

    /// Runs an apply to completion. Returns false if it is refused because of a conflict.
    fn apply(&mut self) -> bool {
        let args = Vec::from_iter(["apply", "--merge", "out"].into_iter().chain(self.consent()));
        let output = self.case.boltfs(&args);
        self.history.push(format!("apply: {output}"));
        let expected = self.expected_merge();
        let found = self.read_database();
        if !output.is_success() {
            let external = changed_paths(&self.synced, &self.stored);
            let is_doubtful =
                paths_overlap(&self.doubtful, &external) || paths_overlap(&self.moved, &external);
            if expected.is_some() && !is_doubtful {
                self.fail("refused without a conflict");
            }
            if let Err(difference) = self.compare_trees(&self.stored, &found) {
                self.fail(&format!("refused, and changed: {difference}"));
            }
            self.export();
            return false;
        }
        let Some(expected) = expected else {
            // Both sides made the same change, or one without effect.
            self.assert_external_values_are_kept(&found);
            self.stored = found;
            self.export();
            return true;
        };
        if let Err(difference) = self.compare_trees(&expected, &found) {
            self.fail(&difference);
        }
        self.record_apply(&found);
        self.doubtful.clear();
        self.moved.clear();
        self.copied.clear();
        let again = self.case.boltfs(&["apply", "--merge", "out"]);
        if !again.stderr.contains("nothing to commit") {
            self.fail(&format!("a second apply found changes: {again}"));
        }
        true
    }

    /// Asserts that an apply has not overwritten or deleted a value of the other program.
    fn assert_external_values_are_kept(&self, found: &Tree) {
        for path in changed_paths(&self.synced, &self.stored) {
            let theirs = node_at(&self.stored, &path);
            if matches!(theirs, Some(Node::Value(_))) && node_at(found, &path) != theirs {
                self.fail(&format!("the other program's {} is lost", display_path(&path)));
            }
        }
    }

    /// Returns the content that bbolt reads.
    fn read_database(&self) -> Tree {
        let oracle = Oracle::shared();
        oracle.assert_sound(&self.case.db());
        oracle.dump(&self.case.db()).unwrap()
    }

    /// Updates the model after a successful apply.
    fn record_apply(&mut self, found: &Tree) {
        resolve_new_sequences(&mut self.files, found, &mut self.inherited);
        self.stored = found.clone();
        self.synced = self.files.clone();
    }

    /// Returns the expected result of an apply, or `None` if both sides changed the same path.
    fn expected_merge(&self) -> Option<Tree> {
        let external = changed_paths(&self.synced, &self.stored);
        if paths_overlap(&external, &changed_paths(&self.synced, &self.files)) {
            return None;
        }
        let mut merged = self.files.clone();
        for path in &external {
            match (node_at(&self.stored, path), path.split_last()) {
                (Some(existing), _) => put(&mut merged, path, existing.clone()),
                // The path denotes the sequence of a bucket.
                (None, Some((_, bucket))) => {
                    let seq = self.stored.bucket(bucket)?.seq;
                    merged.bucket_mut(bucket)?.seq = seq;
                }
                (None, None) => {}
            }
        }
        Some(merged)
    }

    fn compare_trees(&self, expected: &Tree, found: &Tree) -> Result<(), String> {
        let mut expected = expected.clone();
        for path in expected.bucket_paths() {
            let found_seq = found.bucket(&path).map(|bucket| bucket.seq);
            let synced_seq = self.synced.bucket(&path).map_or(0, |bucket| bucket.seq);
            let bucket = expected.bucket_mut(&path).unwrap();
            if bucket.seq == NEW {
                // The replaced bucket may have been moved here with its parent.
                let is_of_replaced_bucket = |found_seq: &u64| {
                    self.synced
                        .bucket_paths()
                        .into_iter()
                        .filter(|old| old.last() == path.last())
                        .any(|old| {
                            self.synced.bucket(&old).is_some_and(|old| old.seq == *found_seq)
                        })
                };
                let found_seq = found_seq.filter(|found_seq| {
                    *found_seq == synced_seq || is_of_replaced_bucket(found_seq)
                });
                bucket.seq = found_seq.unwrap_or(0);
            } else if self.inherited.contains(&bucket.seq)
                && synced_seq == 0
                && found_seq == Some(0)
            {
                bucket.seq = 0;
            } else if bucket.seq == 0 && self.synced.bucket(&path).is_none() {
                // A copy gets the sequence that another program has given to its original.
                bucket.seq =
                    found_seq.filter(|&seq| self.is_sequence_of_original(seq)).unwrap_or(0);
            }
        }
        expected.difference(found).map_or(Ok(()), Err)
    }

    /// Returns true if the database has the sequence `seq` for a directory that was copied.
    fn is_sequence_of_original(&self, seq: u64) -> bool {
        self.stored.bucket_paths().iter().any(|path| {
            self.copied.iter().any(|original| path.starts_with(original))
                && self.stored.bucket(path).is_some_and(|bucket| bucket.seq == seq)
        })
    }

    fn fail(&self, why: &str) -> ! {
        panic!("{why}\n{}", self.history.join("\n"))
    }
}

/// Replaces the placeholder sequences of new buckets by the stored ones.
fn resolve_new_sequences(files: &mut Tree, found: &Tree, inherited: &mut BTreeSet<u64>) {
    for path in files.bucket_paths() {
        let bucket = files.bucket_mut(&path).unwrap();
        let seq = found.bucket(&path).map_or(0, |found| found.seq);
        if bucket.seq == NEW || (seq == 0 && inherited.contains(&bucket.seq)) {
            bucket.seq = seq;
            if seq != 0 {
                inherited.insert(seq);
            }
        }
    }
}

fn display_path(path: &[Vec<u8>]) -> String {
    String::from_utf8_lossy(&path.join(&b'/')).into_owned()
}

/// Returns the node at `path`.
fn node_at<'t>(tree: &'t Tree, path: &[Vec<u8>]) -> Option<&'t Node> {
    let (name, parent) = path.split_last()?;
    tree.bucket(parent)?.nodes.get(name)
}

fn put(tree: &mut Tree, path: &[Vec<u8>], node: Node) {
    let (name, parent) = path.split_last().unwrap();
    let parent = tree.bucket_mut(parent).unwrap();
    parent.nodes.insert(name.clone(), node);
}

fn remove(tree: &mut Tree, path: &[Vec<u8>]) {
    let (name, parent) = path.split_last().unwrap();
    tree.bucket_mut(parent).unwrap().nodes.remove(name);
}

/// Returns the paths at which two trees differ. A bucket's sequence counts as a child of the
/// bucket.
fn changed_paths(old: &Tree, current: &Tree) -> BTreeSet<Path> {
    fn compare(old: &Tree, current: &Tree, at: &mut Path, changed: &mut BTreeSet<Path>) {
        let names: BTreeSet<_> = old.nodes.keys().chain(current.nodes.keys()).collect();
        for name in names {
            at.push(name.clone());
            match (old.nodes.get(name), current.nodes.get(name)) {
                (Some(Node::Bucket(old)), Some(Node::Bucket(current))) => {
                    if old.seq != current.seq {
                        at.push(b"(number)".to_vec());
                        changed.insert(at.clone());
                        at.pop();
                    }
                    compare(old, current, at, changed);
                }
                (old, current) if old == current => {}
                _ => {
                    changed.insert(at.clone());
                }
            }
            at.pop();
        }
    }
    let mut changed = BTreeSet::new();
    compare(old, current, &mut Vec::new(), &mut changed);
    changed
}

/// Returns true if a path of one set equals or contains a path of the other.
fn paths_overlap(one: &BTreeSet<Path>, other: &BTreeSet<Path>) -> bool {
    one.iter().any(|one| other.iter().any(|other| one.starts_with(other) || other.starts_with(one)))
}
