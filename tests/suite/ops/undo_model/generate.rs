//! Random content, and the scripts that commit random changes with each command of boltfs.

use serde_json::json;

use super::revert::{Change, Move, Path, child, node, paths, set, text};
use crate::common::fs::{bucket, tree, value};
use crate::common::rng::Rng;
use crate::common::tree::{Edit, Tree};

/// A way to commit with boltfs.
#[derive(Clone, Copy, Debug)]
pub enum Form {
    Mount,
    Put,
    MoveKey,
    MoveBucket,
    Remove,
    Edit,
    Sequence,
    Load,
    Apply,
}

pub const FORMS: [Form; 9] = [
    Form::Mount,
    Form::Put,
    Form::MoveKey,
    Form::MoveBucket,
    Form::Remove,
    Form::Edit,
    Form::Sequence,
    Form::Load,
    Form::Apply,
];

/// Returns the content of a new database. Only bbolt writes the values that a view would alter or
/// that need an overflow page; an undo must restore their bytes.
pub fn content(rng: &mut Rng) -> Tree {
    let stored = |rng: &mut Rng| match rng.below(8) {
        0 => value(""),
        1 => value(rng.bytes(12)),
        2 => value(r#"{"b": 1.0,"a":[ ]}"#),
        3 => value(word(rng).repeat(150)),
        _ => value(word(rng)),
    };
    let mut content = tree(["n0", "n1", "n2"].map(|name| {
        let inner = bucket([("n0", stored(rng)), ("n1", value(word(rng)))]);
        (name, bucket([("n0", stored(rng)), ("n1", stored(rng)), ("n2", inner)]))
    }));
    for path in content.bucket_paths() {
        content.bucket_mut(&path).unwrap().seq = rng.below(3) as u64;
    }
    content
}

/// Returns a new value of fixed length.
pub fn word(rng: &mut Rng) -> String {
    format!("v{:08x}", rng.next() as u32)
}

/// Returns a path in `parent`. Keys and buckets share few names, so that commits collide.
fn place_in(rng: &mut Rng, parent: &[Vec<u8>]) -> Path {
    child(parent, format!("n{}", rng.below(5)).as_bytes())
}

fn choose(rng: &mut Rng, paths: impl IntoIterator<Item = Path>) -> Option<Path> {
    let paths: Vec<_> = paths.into_iter().collect();
    paths.get(rng.below(paths.len())).cloned()
}

fn place(rng: &mut Rng, tree: &Tree) -> Path {
    let parent = choose(rng, tree.bucket_paths().into_iter().chain([Vec::new()])).unwrap();
    place_in(rng, &parent)
}

fn place_for_key(rng: &mut Rng, tree: &Tree) -> Option<Path> {
    Some(place(rng, tree)).filter(|path| path.len() > 1 && tree.bucket(path).is_none())
}

/// Deletes the entry at `path`, or replaces it with a value or a bucket.
fn mutate(rng: &mut Rng, tree: &mut Tree, path: &[Vec<u8>]) {
    let node = match rng.below(6) {
        0 | 1 if node(tree, path).is_some() => None,
        2.. if path.len() > 1 => Some(value(word(rng))),
        _ if tree.bucket(path).is_some() => return,
        _ if rng.one_in(3) => Some(bucket([])),
        _ => Some(bucket([("n0", value(word(rng)))])),
    };
    set(tree, path, node);
}

/// Returns `now` after a write of the application, at or in an entry that `near` has changed.
pub fn application_write(rng: &mut Rng, now: &Tree, near: Option<&Change>) -> Tree {
    let changed = near.into_iter().flat_map(|Change { before, after, .. }| {
        paths([before, after]).into_iter().filter(|path| node(before, path) != node(after, path))
    });
    let reachable = changed.filter(|path| now.bucket(&path[..path.len() - 1]).is_some());
    let mut path = choose(rng, reachable).unwrap_or_else(|| place(rng, now));
    let mut after = now.clone();
    if let Some(bucket) = after.bucket_mut(&path) {
        match rng.below(6) {
            0 => {}
            1 => {
                bucket.seq = if bucket.seq > 1 { 0 } else { bucket.seq + 1 };
                return after;
            }
            _ => path = place_in(rng, &path),
        }
    }
    mutate(rng, &mut after, &path);
    if after == *now { application_write(rng, now, None) } else { after }
}

/// Returns a script that commits to `db`, and its effect; `None` if `before` offers no such change.
pub fn commit(rng: &mut Rng, form: Form, before: &Tree) -> Option<(String, Change)> {
    (0..20).find_map(|_| {
        let mut change = Change::starting_at(before);
        let script = try_commit(rng, form, &mut change)?;
        (change.after != *before).then_some((script, change))
    })
}

fn try_commit(rng: &mut Rng, form: Form, change: &mut Change) -> Option<String> {
    let after = &mut change.after;
    let word = word(rng);
    Some(match form {
        Form::Put => {
            let path = place_for_key(rng, after)?;
            set(after, &path, Some(value(&word)));
            format!("printf {word} | boltfs put --force db {}", text(&path))
        }
        Form::Edit => {
            let path = place_for_key(rng, after)?;
            set(after, &path, Some(value(&word)));
            format!("EDITOR='printf {word} >' boltfs edit --force db {}", text(&path))
        }
        Form::Remove => {
            let path = choose(rng, paths([&*after]))?;
            set(after, &path, None);
            format!("boltfs rm -r --force db {}", text(&path))
        }
        Form::MoveKey => {
            let (from, to) = (place_for_key(rng, after)?, place_for_key(rng, after)?);
            let moved = set(after, &from, None)?;
            set(after, &to, Some(moved));
            format!("boltfs mv --force db {} {}", text(&from), text(&to))
        }
        Form::MoveBucket => format!("boltfs mv --force db {}", move_bucket(rng, change)?),
        Form::Sequence => {
            let (path, number) = (choose(rng, after.bucket_paths())?, rng.below(9));
            after.bucket_mut(&path)?.seq = number as u64;
            format!("boltfs sequence --force db {} {number}", text(&path))
        }
        Form::Load => {
            let path = place_for_key(rng, after)?;
            set(after, &path, Some(value(&word)));
            let parent = &path[..path.len() - 1];
            let bucket = after.bucket_mut(parent)?;
            bucket.seq += 1;
            let first = json!({"path": text(parent), "bucket": true, "sequence": bucket.seq});
            let second = json!({"path": text(&path), "text": word});
            format!("printf '%s\\n' '{first}' '{second}' | boltfs load --force db")
        }
        Form::Mount => in_mount(&edit_mount(rng, change)?),
        Form::Apply => {
            let lines = edit_files(rng, after);
            format!("boltfs export db x; (cd x; {lines}); boltfs apply --force x; rm -r x")
        }
    })
}

/// Returns a script that commits twice in one mount, and the effect of each commit.
pub fn two_commits(rng: &mut Rng, before: &Tree) -> Option<(String, [Change; 2])> {
    let mut first = Change::starting_at(before);
    let mut lines = edit_mount(rng, &mut first)? + "; boltfs commit --force .; ";
    let mut second = Change::starting_at(&first.after);
    lines += &edit_mount(rng, &mut second)?;
    Some((in_mount(&lines), [first, second]))
}

/// Returns a script that runs `lines` in a mount.
pub fn in_mount(lines: &str) -> String {
    format!("boltfs --force db mnt -- sh -ec 'cd mnt; {lines}'")
}

/// Like [`edit_files`], and may move a bucket first.
fn edit_mount(rng: &mut Rng, change: &mut Change) -> Option<String> {
    let operands = if rng.one_in(2) { move_bucket(rng, change) } else { None };
    let first = operands.map(|operands| format!("mv {operands}; ")).unwrap_or_default();
    let rest = edit_files(rng, &mut change.after);
    if let Some(Move { from, to }) = &change.moved {
        change.after.bucket(to)?;
        // A bucket that is created again gets the sequence of the one that has moved away.
        for path in change.before.bucket_paths().iter().filter(|path| path.starts_with(from)) {
            if let Some(created) = change.after.bucket_mut(path) {
                created.seq = change.before.bucket(path)?.seq;
            }
        }
    }
    (!rest.is_empty()).then(|| first + &rest)
}

/// Moves a bucket to an unused path. Returns the operands of `mv`.
fn move_bucket(rng: &mut Rng, change: &mut Change) -> Option<String> {
    let after = &mut change.after;
    let (from, to) = (choose(rng, after.bucket_paths())?, place(rng, after));
    if to.starts_with(&from) || node(after, &to).is_some() {
        return None;
    }
    let moved = set(after, &from, None);
    set(after, &to, moved);
    let operands = format!("{} {}", text(&from), text(&to));
    change.moved = Some(Move { from, to });
    Some(operands)
}

/// Makes several changes to `tree`. Returns the commands that make them in a mount or an export.
fn edit_files(rng: &mut Rng, tree: &mut Tree) -> String {
    let mut target = tree.clone();
    for _ in 0..rng.range(2, 5) {
        let path = place(rng, &target);
        mutate(rng, &mut target, &path);
    }
    commands(tree, &target)
}

/// Gives `tree` the entries of `target`. Returns the commands that do the same to files.
pub fn commands(tree: &mut Tree, target: &Tree) -> String {
    let mut lines = Vec::new();
    for edit in tree.edits_to(target) {
        lines.push(match &edit {
            Edit::Put { path, key, value } => {
                format!("printf {} >{}", value.escape_ascii(), text(&child(path, key)))
            }
            Edit::Delete { path, key } => format!("rm {}", text(&child(path, key))),
            Edit::CreateBucket { path } => format!("mkdir {}", text(path)),
            Edit::DeleteBucket { path } => format!("rm -r {}", text(path)),
            // The quick tier has no `setfattr`.
            Edit::SetSequence { .. } => continue,
        });
        tree.apply(&edit).unwrap();
    }
    lines.join("; ")
}
