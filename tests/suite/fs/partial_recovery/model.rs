//! Random edits by a user and by the application, merged by a partial recovery. Every value that is
//! written is unique, so the model can follow it through moves and copies.

use std::collections::BTreeMap;

use boltfs::fs::overlay::NodeKind;
use boltfs::fs::vfs::{Error, RenameMode, SetXattr, Skipped, SkippedEdit};

use super::merge_into;
use crate::common::fs::Fs;
use crate::common::rng::{Rng, seeded};
use crate::common::tree::{Node, Tree};

/// The keys and buckets of a database by path. A bucket has no value.
type Entries = BTreeMap<String, Option<String>>;

fn entries(tree: &Tree) -> Entries {
    let mut all = Entries::new();
    for (key, node) in &tree.nodes {
        let name = String::from_utf8_lossy(key).into_owned();
        match node {
            Node::Value(value) => {
                all.insert(name, Some(String::from_utf8_lossy(value).into_owned()));
            }
            Node::Bucket(bucket) => {
                let inner = entries(bucket).into_iter();
                all.extend(inner.map(|(path, value)| (format!("{name}/{path}"), value)));
                all.insert(name, None);
            }
        }
    }
    all
}

/// Returns the paths whose value starts with `value`: the user may have appended to it.
fn paths_holding<'e>(entries: &'e Entries, value: &str) -> Vec<&'e String> {
    let holds = |held: &Option<String>| held.as_ref().is_some_and(|held| held.starts_with(value));
    entries.iter().filter(|(_, held)| holds(held)).map(|(path, _)| path).collect()
}

/// The first kinds of edit in [`Editor::edit`], which only create keys and buckets.
const CREATING_KINDS: usize = 6;
/// The first kinds of edit, which a program can make through bbolt.
const BBOLT_KINDS: usize = 8;
/// All kinds of edit, including moves and copies.
const ALL_KINDS: usize = 15;

/// One of the parties that edit the database.
struct Editor<'a> {
    fs: &'a Fs,
    rng: &'a mut Rng,
    name: &'static str,
}

impl Editor<'_> {
    fn unique_value(&mut self) -> String {
        format!("<{} {:x}>", self.name, self.rng.next())
    }

    fn paths(&self, below: &str) -> Vec<String> {
        let names = self.fs.ls(below).into_iter().filter(|name| name != ".boltfs");
        let subtree = |name| {
            let path = format!("{below}/{name}");
            let mut paths = vec![path.clone()];
            if self.is_bucket(&path) {
                paths.extend(self.paths(&path));
            }
            paths
        };
        names.flat_map(subtree).collect()
    }

    fn is_bucket(&self, path: &str) -> bool {
        self.fs.stat(path).is_ok_and(|attr| attr.kind == NodeKind::Directory)
    }

    /// Returns a path in an existing bucket. With few names, the parties often collide.
    fn random_path(&mut self, existing: &[String]) -> String {
        let mut buckets = existing.to_vec();
        buckets.retain(|path| self.is_bucket(path) && path.matches('/').count() < 3);
        buckets.push(String::new());
        let bucket = self.rng.pick(&buckets);
        format!("{bucket}/{}", self.rng.pick(&["a", "b", "c", "d"]))
    }

    fn copy(&self, from: &str, to: &str) -> Result<(), Error> {
        if !self.is_bucket(from) {
            return self.fs.save(to, self.fs.read(from)?).map(drop);
        }
        let names = self.fs.ls(from);
        self.fs.mkdir(to)?;
        let copy = |name: &String| self.copy(&format!("{from}/{name}"), &format!("{to}/{name}"));
        names.iter().try_for_each(copy)
    }

    /// Makes one of the first `kinds` kinds of edit.
    fn edit(&mut self, kinds: usize) {
        let fs = self.fs;
        let value = self.unique_value();
        let existing = self.paths("");
        let path = self.random_path(&existing);
        let other = self.random_path(&existing);
        let old = existing.get(self.rng.below(existing.len().max(1)));
        let old = old.unwrap_or(&path);
        let is_outside = !format!("{other}/").starts_with(&format!("{old}/"));
        let kind = self.rng.below(kinds);
        eprintln!("{} {kind}: {path} {old} {other} {value}", self.name);
        // Many edits are refused, as they are for a user.
        let _ = match kind {
            0..=3 => fs.save(&path, value).map(drop),
            4 | 5 => fs.mkdir(&path).map(drop),
            6 => fs.rm_r(old),
            7 => fs.at(old).and_then(|ino| {
                let sequence = self.rng.range(1, 9).to_string();
                let name = b"user.bbolt.sequence";
                fs.vfs.setxattr(ino, name, sequence.as_bytes(), SetXattr::Any)
            }),
            8 if !self.is_bucket(old) => fs.save_by_rename(old, value).map(drop),
            9 => fs.stat(old).and_then(|file| fs.vfs.write(file.ino, file.size, value.as_bytes())),
            10 | 11 => fs.mv(old, &other),
            12 => fs.rename(old, &other, RenameMode::Exchange),
            13 if is_outside => self.copy(old, &other).and_then(|()| fs.rm_r(old)),
            14 if self.is_bucket(old) => {
                self.copy(old, "/copy").unwrap();
                let _ = fs.save("/copy/a", value);
                fs.rm_r(old).and_then(|()| fs.mv("/copy", old))
            }
            _ => Ok(()),
        };
    }
}

/// Makes `count` random edits of the first `kinds` kinds. Returns the resulting content.
fn edit_randomly(mut editor: Editor<'_>, count: usize, kinds: usize) -> Tree {
    (0..count).for_each(|_| editor.edit(kinds));
    editor.fs.would_commit()
}

/// The states of one merge.
struct Merge {
    base: Entries,
    ours: Entries,
    theirs: Entries,
    result: Entries,
    skipped: Vec<Skipped>,
}

impl Merge {
    fn skipped_paths(&self) -> Vec<String> {
        let path = |keys: &[Vec<u8>]| String::from_utf8(keys.join(&b'/')).unwrap();
        self.skipped
            .iter()
            .filter(|skipped| !matches!(skipped.edit, SkippedEdit::Sequence(_)))
            .map(|skipped| path(&skipped.path))
            .collect()
    }

    /// A value of the database disappears only if the user has destroyed that very value.
    fn assert_nothing_disappears(&self) {
        for value in self.theirs.values().flatten() {
            let is_kept_by_user = self.ours.values().flatten().any(|ours| ours == value);
            let may_go = !paths_holding(&self.base, value).is_empty() && !is_kept_by_user;
            assert!(may_go || !paths_holding(&self.result, value).is_empty(), "{value} is lost");
        }
    }

    /// Each entry of the user's result is recovered, listed, or was changed by the application.
    fn assert_missing_entries_are_listed(&self) {
        let listed = self.skipped_paths();
        let has_lost_bucket = self
            .base
            .iter()
            .any(|(path, value)| value.is_none() && self.theirs.get(path) != Some(&None));
        for (path, value) in &self.ours {
            if self.result.get(path) == Some(value) || listed.contains(path) {
                continue;
            }
            let is_below = |listed: &String| path.starts_with(&format!("{listed}/"));
            let is_explained = match value {
                Some(value) if paths_holding(&self.base, value).is_empty() => false,
                _ if listed.iter().any(is_below) => true,
                Some(value) => paths_holding(&self.theirs, value).is_empty(),
                None => has_lost_bucket,
            };
            assert!(is_explained, "{path} is neither recovered nor listed");
        }
    }

    /// A value that the user has destroyed stays only if a change of its key is listed.
    fn assert_skipped_removals_are_listed(&self) {
        let is_listed = |path: &&String| {
            let name = path.rsplit('/').next().unwrap().as_bytes();
            self.skipped.iter().any(|skipped| {
                let is_source = matches!(&skipped.edit, SkippedEdit::Move(from)
                    if from.last().unwrap() == name);
                is_source || skipped.path.last().unwrap() == name
            })
        };
        for value in self.base.values().flatten() {
            if paths_holding(&self.ours, value).is_empty() {
                let left = paths_holding(&self.result, value);
                assert!(left.iter().all(is_listed), "{left:?} stays but is not listed");
            }
        }
    }
}

// Proves T40, T103.
#[test]
fn nothing_disappears_and_all_that_is_skipped_is_listed() {
    seeded(0x089c_9f75_ea71, 150, |_, rng| {
        let creator = Editor { fs: &Fs::new(&Tree::default()), rng, name: "base" };
        let base = edit_randomly(creator, 25, CREATING_KINDS);

        let killed = Fs::new(&base);
        killed.keep_journal();
        let count = rng.range(1, 20);
        let user = Editor { fs: &killed, rng, name: "user" };
        let ours = edit_randomly(user, count, ALL_KINDS);

        let count = rng.below(10);
        let application = Editor { fs: &Fs::new(&base), rng, name: "application" };
        let theirs = edit_randomly(application, count, BBOLT_KINDS);

        let recovered = Fs::new(&theirs);
        let skipped = merge_into(&recovered, &killed);
        eprintln!("{skipped:?}");
        let merge = Merge {
            base: entries(&base),
            ours: entries(&ours),
            theirs: entries(&theirs),
            result: entries(&recovered.would_commit()),
            skipped,
        };
        merge.assert_nothing_disappears();
        merge.assert_missing_entries_are_listed();
        merge.assert_skipped_removals_are_listed();

        // Without a change in the database, all is recovered.
        let unchanged = Fs::new(&base);
        assert!(merge_into(&unchanged, &killed).is_empty());
        ours.assert_same(&unchanged.would_commit(), "the whole recovery");
    });
}
