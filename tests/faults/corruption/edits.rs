//! Edits of every corrupted fixture that can be mounted. No readable content is lost, and no
//! salvageable page is overwritten.

mod mounted;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use boltfs::bolt::check::{Report, Severity};
use boltfs::bolt::{CommitError, CommitOptions, FreePages, Snapshot};
use boltfs::fs::overlay::NodeKind;
use boltfs::fs::vfs::Error;

use crate::common::commits::findings;
use crate::common::fs::options;
use crate::common::{Fixture, Fs};

/// The visible state of a file system: the content of each file, `None` for each directory, and the
/// paths that give an error.
#[derive(Default)]
struct View {
    nodes: BTreeMap<String, Option<Vec<u8>>>,
    errors: BTreeSet<String>,
}

/// A depth limit for cyclic buckets. No intact fixture is this deep.
const MAX_DEPTH: usize = 40;

fn view_of(fs: &Fs) -> View {
    let mut view = View::default();
    let mut directories = vec![(String::new(), 0)];
    while let Some((path, depth)) = directories.pop() {
        let Ok(dir) = fs.at(&path) else {
            view.errors.insert(path);
            continue;
        };
        let (names, end) = fs.list(dir, 7);
        if end.is_err() {
            view.errors.insert(path.clone());
        }
        for name in names {
            let name = String::from_utf8(name).expect("a name is text");
            let path = format!("{path}/{name}");
            match fs.stat(&path) {
                Ok(attr) if attr.kind == NodeKind::Directory => {
                    view.nodes.insert(path.clone(), None);
                    if depth < MAX_DEPTH {
                        directories.push((path, depth + 1));
                    }
                }
                Ok(_) => match fs.read(&path) {
                    Ok(bytes) => {
                        view.nodes.insert(path, Some(bytes));
                    }
                    Err(_) => {
                        view.errors.insert(path);
                    }
                },
                Err(_) => {
                    view.errors.insert(path);
                }
            }
        }
    }
    view
}

/// Returns the paths of the keys in each bucket that has at least two.
fn keys_by_bucket(view: &View) -> BTreeMap<String, Vec<String>> {
    let mut keys: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for (path, node) in &view.nodes {
        let (bucket, _) = path.rsplit_once('/').expect("a path starts with a slash");
        if node.is_some() {
            keys.entry(bucket.to_owned()).or_default().push(path.clone());
        }
    }
    keys.retain(|_, keys| keys.len() > 1);
    keys
}

/// In each of `buckets`, adds, changes and deletes a key and creates a bucket. Also creates a
/// top-level bucket. Applies the accepted edits to `view`, and returns the numbers of accepted and
/// of refused edits.
fn edit_buckets(
    fs: &Fs,
    view: &mut View,
    buckets: &BTreeMap<String, Vec<String>>,
) -> (usize, usize) {
    let nodes = &mut view.nodes;
    let mut accepted = 0;
    let mut refused = 0;
    let mut count_and_accept = |done: Result<(), Error>| match done {
        Ok(()) => {
            accepted += 1;
            true
        }
        Err(Error::Damaged(_)) => {
            refused += 1;
            false
        }
        Err(e) => panic!("{e}"),
    };
    for (bucket, keys) in buckets {
        let [first, .., last] = &keys[..] else {
            continue;
        };
        let new = format!("{bucket}/zz-new");
        let sub_bucket = format!("{bucket}/a-bucket");
        if count_and_accept(fs.save(&new, "new").map(drop)) {
            nodes.insert(new, Some(b"new".to_vec()));
        }
        if count_and_accept(fs.save(first, "changed").map(drop)) {
            nodes.insert(first.clone(), Some(b"changed".to_vec()));
        }
        if count_and_accept(fs.rm(last)) {
            nodes.remove(last);
        }
        if count_and_accept(fs.mkdir(&sub_bucket).map(drop)) {
            nodes.insert(sub_bucket, None);
        }
    }
    if count_and_accept(fs.mkdir("/a-bucket").map(drop)) {
        nodes.insert("/a-bucket".to_owned(), None);
    }
    (accepted, refused)
}

fn error_kinds(report: &Report) -> BTreeSet<String> {
    report
        .findings
        .iter()
        .filter(|found| found.severity() == Severity::Error)
        .map(|found| format!("{:?}", found.kind))
        .collect()
}

fn raw_options() -> boltfs::fs::vfs::VfsOptions {
    let mut raw = options();
    std::sync::Arc::make_mut(&mut raw.view).raw = true;
    raw
}

/// Asserts that only the pages in `free` and the older meta page were overwritten.
#[track_caller]
fn assert_live_pages_kept(old: &[u8], new: &[u8], base: &Snapshot, free: Option<&FreePages>) {
    let pages = base.meta().hwm as usize;
    for (page, old) in old.chunks(base.page_size()).enumerate().take(pages) {
        let now = &new[page * base.page_size()..][..old.len()];
        let is_older_meta = page == 1 - usize::from(base.slot());
        let is_free = free.is_some_and(|free| free.contains(page as u64));
        assert!(now == old || is_free || is_older_meta, "page {page} was overwritten");
    }
}

/// Edits all buckets, or `only` one, and commits. Returns the number of accepted edits, and the
/// reason if the commit was refused. `proven` says whether the commit may use the result of a
/// check.
fn edit_and_commit(
    bytes: &[u8],
    only: Option<&str>,
    proven: bool,
    name: &str,
) -> (usize, Option<String>) {
    let mut fs = Fs::over(bytes.to_vec(), raw_options());
    fs.keep_journal();
    let base = fs.vfs.snapshot().clone();
    let (report, _) = findings(&base);
    let mut expected = view_of(&fs);
    let mut edited = keys_by_bucket(&expected);
    edited.retain(|bucket, _| only.is_none_or(|only| only == bucket));
    let (accepted, refused) = edit_buckets(&fs, &mut expected, &edited);
    assert_eq!(accepted + refused, edited.len() * 4 + 1);
    assert_eq!(view_of(&fs).nodes, expected.nodes, "{name}: staged");
    let done = if proven {
        fs.try_commit()
    } else {
        // This is the commit of a database that is too large to be checked first.
        fs.try_commit_with(&CommitOptions::default())
    };
    let after = fs.disk.bytes();
    let reusable = if proven { report.free.as_ref() } else { None };
    assert_live_pages_kept(bytes, &after, &base, reusable);
    match done {
        Err(CommitError::NotCommitted(why)) => {
            assert_eq!(view_of(&fs).nodes, expected.nodes, "{name}: the edits are still staged");
            assert!(fs.journal().is_some(), "{name}: and in the journal");
            return (accepted, Some(why.to_string()));
        }
        other => other.unwrap_or_else(|e| panic!("{name}: {e}")),
    }
    let after = Fs::over(after, raw_options());
    let found = view_of(&after);
    if proven {
        assert_eq!(found.nodes, expected.nodes, "{name}: committed");
        let old = &expected.errors;
        let new = &found.errors;
        assert!(new.is_subset(old), "{name}: {old:?} {new:?}");
        let now = findings(after.vfs.snapshot()).0;
        let old = error_kinds(&report);
        let new = error_kinds(&now);
        assert!(new.is_subset(&old), "{name}: {old:?} {new:?}");
    } else {
        // Without a check, a dangling link may now lead to a new page.
        for (path, node) in &expected.nodes {
            assert_eq!(found.nodes.get(path), Some(node), "{name}: {path}");
        }
    }
    (accepted, None)
}

/// The remedies that the message of a refused commit offers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Advice {
    /// Copy the readable keys to a new bucket, and remove the corrupted one.
    Copy,
    /// Revert the edits in the corrupted bucket.
    Revert,
}

/// Follows `advice` for the bucket `bad`, and updates `expected`.
fn follow_advice(fs: &Fs, original: &View, expected: &mut View, advice: Advice) {
    let nodes_of_bad = |view: &View| -> Vec<(String, Option<Vec<u8>>)> {
        view.nodes
            .iter()
            .filter(|(path, _)| path.starts_with("/bad"))
            .map(|(path, node)| (path.clone(), node.clone()))
            .collect()
    };
    let staged = nodes_of_bad(expected);
    expected.nodes.retain(|path, _| !path.starts_with("/bad"));
    let put = |path: &str, node: &Option<Vec<u8>>| {
        match node {
            Some(content) => fs.save(path, content).unwrap(),
            None => fs.mkdir(path).unwrap(),
        };
    };
    if advice == Advice::Copy {
        for (path, node) in &staged {
            let path = path.replacen("/bad", "/new", 1);
            put(&path, node);
            expected.nodes.insert(path, node.clone());
        }
        for (path, node) in staged.iter().rev() {
            match node {
                Some(_) => fs.rm(path).unwrap(),
                None => fs.rmdir(path).unwrap(),
            }
        }
        expected.errors.retain(|path| !path.starts_with("/bad"));
    } else {
        for (path, _) in staged.iter().rev() {
            match original.nodes.get(path) {
                None if path.ends_with("a-bucket") => fs.rmdir(path).unwrap(),
                None => fs.rm(path).unwrap(),
                Some(_) => {}
            }
        }
        for (path, node) in nodes_of_bad(original) {
            if fs.at(&path).is_err() || node.is_some() && fs.read(&path).ok() != node {
                put(&path, &node);
            }
            expected.nodes.insert(path, node);
        }
    }
}

// Proves D2.
#[test]
fn a_refused_commit_succeeds_after_following_the_advice() {
    for name in ["cycle-branch-self.db", "cycle-branch-ancestor.db", "leaf-key-past-next.db"] {
        for advice in [Advice::Copy, Advice::Revert] {
            if advice == Advice::Copy && name == "leaf-key-past-next.db" {
                continue; // A misplaced key cannot be removed, so the bucket is never empty.
            }
            let (_directory, file) = Fixture::named(name).copy();
            let mut fs = Fs::over(fs::read(file).unwrap(), raw_options());
            let original = view_of(&fs);
            let mut expected = view_of(&fs);
            let all = keys_by_bucket(&expected);
            edit_buckets(&fs, &mut expected, &all);
            assert!(fs.try_commit().is_err(), "{name}");
            follow_advice(&fs, &original, &mut expected, advice);
            assert_eq!(view_of(&fs).nodes, expected.nodes, "{name} {advice:?}: staged");
            fs.try_commit().unwrap_or_else(|e| panic!("{name} {advice:?}: {e}"));
            let after = Fs::over(fs.disk.bytes(), raw_options());
            assert_eq!(view_of(&after).nodes, expected.nodes, "{name} {advice:?}: committed");
        }
    }
}

// Proves D10.
#[test]
#[ignore = "slow: scripts/test --all"]
fn edits_of_any_corrupted_fixture_lose_nothing() {
    let mut count = 0;
    let mut not_committed = BTreeSet::new();
    for fixture in Fixture::of_class("corrupt") {
        let name = fixture.name();
        let (_directory, file) = fixture.copy();
        let bytes = fs::read(&file).unwrap();
        if crate::common::read::open(&file).is_err() {
            continue; // The file cannot be mounted.
        }
        count += 1;
        let all = keys_by_bucket(&view_of(&Fs::over(bytes.clone(), raw_options())));
        assert!(all.contains_key("/good"), "{name}");
        for proven in [true, false] {
            // All together, and each alone.
            for only in std::iter::once(None).chain(all.keys().map(Some)) {
                let only = only.map(String::as_str);
                let (accepted, why) = edit_and_commit(&bytes, only, proven, name);
                if let Some(why) = why {
                    println!("{name} {only:?} {proven}: {accepted} edits not committed: {why}");
                    assert!(only != Some("/good"), "{name}: {why}");
                    if proven {
                        not_committed.insert((name, only.map(str::to_owned)));
                    }
                }
            }
        }
    }
    assert_eq!(count, 37, "the corrupted fixtures that can be mounted");
    // Commits are refused for cycles, for keys on a neighbour's page, and for edits of both buckets
    // that share a page.
    let expected = [
        ("cycle-branch-self.db", vec![None, Some("/bad"), Some("/bad/sub")]),
        ("cycle-branch-ancestor.db", vec![None, Some("/bad"), Some("/bad/sub")]),
        ("shared-bucket-root.db", vec![None]),
        ("leaf-key-past-next.db", vec![None, Some("/bad")]),
    ];
    let expected = expected
        .into_iter()
        .flat_map(|(name, only)| only.into_iter().map(move |only| (name, only.map(str::to_owned))));
    assert_eq!(not_committed, expected.collect());
}
