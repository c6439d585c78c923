//! `boltfs salvage`, compared with the content that the database had before its corruption.

mod one_page;
mod root;
mod stale_branch;

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use serde_json::Value;

use crate::bolt::assertions::assert_output;
use crate::bolt::repair::UNVERIFIED;
use crate::common::build::{Build, paged, plain};
use crate::common::case::while_in_use;
use crate::common::environment::new_command;
use crate::common::mount::BOLTFS;
use crate::common::process::{Output, run};
use crate::common::read::{open, read_all, show};
use crate::common::steps::at_each_step;
use crate::common::{Edit, Fixture, Node, Options, Oracle, TempDir, Tree};

fn salvage(arguments: &[&dyn AsRef<std::ffi::OsStr>]) -> Output {
    run(new_command(BOLTFS).arg("salvage").args(arguments))
}

/// The result of a salvage.
struct Salvaged {
    /// The content that is at its original path.
    in_place: Tree,
    /// The content of `lost+found`.
    orphans: Tree,
}

impl Salvaged {
    fn split(mut tree: Tree) -> Salvaged {
        let orphans = match tree.nodes.remove(&b"lost+found"[..]) {
            Some(Node::Bucket(orphans)) => orphans,
            _ => Tree::default(),
        };
        Salvaged { in_place: tree, orphans }
    }

    /// Reads `file`, which must pass bbolt's check.
    fn read(file: &Path) -> Salvaged {
        Oracle::shared().assert_sound(file);
        Salvaged::split(read_all(file))
    }
}

/// The entry at a path: a value, or a bucket with its sequence number.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Content {
    Value(Vec<u8>),
    Bucket(u64),
}

/// Returns every key and bucket by its path.
fn elements(tree: &Tree) -> BTreeMap<Vec<Vec<u8>>, Content> {
    let mut by_path = BTreeMap::new();
    for (name, node) in &tree.nodes {
        let path = vec![name.clone()];
        match node {
            Node::Value(value) => {
                by_path.insert(path, Content::Value(value.clone()));
            }
            Node::Bucket(below) => {
                for (rest, content) in elements(below) {
                    by_path.insert([&path[..], &rest].concat(), content);
                }
                by_path.insert(path, Content::Bucket(below.seq));
            }
        }
    }
    by_path
}

// Proves R3.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_sound_database_is_salvaged_completely() {
    for fixture in Fixture::all() {
        let name = fixture.name();
        if fixture.class() == "corrupt" || name == "big-endian-s390x.db" {
            continue;
        }
        let (directory, path) = fixture.copy();
        let before = fs::read(&path).unwrap();
        let out = directory.join("made");
        // An invalid meta page may have been the newer one.
        let has_both_metas = open(&path).unwrap().metas().slots.iter().all(Result::is_ok);
        let output = salvage(&[&path, &out]);
        if !has_both_metas {
            assert_output(&output, 1, "is damaged: if it was the newer one");
        } else if UNVERIFIED.contains(&name) || name == "freelist-missing.db" {
            // A leaked page can be the sign of a stale one.
            assert_output(&output, 1, "not verified");
        } else {
            assert_output(&output, 0, "all content is there");
        }
        read_all(&path).assert_same(&Salvaged::read(&out).in_place, name);
        assert!(before == fs::read(&path).unwrap(), "{name} was changed");
    }
}

/// The number of keys and buckets that each corrupted fixture had before its corruption.
const ENTRIES: usize = 117;

/// The losses in the salvage of a fixture.
#[derive(Debug, PartialEq, Eq)]
struct Loss {
    name: &'static str,
    /// The entries that are not at their paths.
    missing: usize,
    /// The keys that are not in `lost+found` either.
    lost_keys: usize,
}

/// The expected losses. The other corrupted fixtures lose nothing.
#[rustfmt::skip]
const LOST: &[Loss] = &[
    Loss { name: "truncated-2-pages.db", missing: ENTRIES, lost_keys: 112 },
    Loss { name: "cycle-branch-ancestor.db", missing: 11, lost_keys: 11 },
    Loss { name: "leaf-unsorted.db", missing: 11, lost_keys: 0 },
    Loss { name: "leaf-key-past-next.db", missing: 1, lost_keys: 1 },
    Loss { name: "page-id-mismatch.db", missing: 11, lost_keys: 0 },
    Loss { name: "page-zeroed.db", missing: 11, lost_keys: 11 },
    Loss { name: "page-stale.db", missing: 11, lost_keys: 11 },
    Loss { name: "elem-pos-past-page.db", missing: 1, lost_keys: 1 },
    Loss { name: "elem-pos-past-file.db", missing: 1, lost_keys: 1 },
    Loss { name: "elem-pos-max.db", missing: 1, lost_keys: 1 },
    Loss { name: "elem-ksize-past-page.db", missing: 1, lost_keys: 1 },
    Loss { name: "elem-vsize-max.db", missing: 1, lost_keys: 1 },
    Loss { name: "bucket-value-short.db", missing: ENTRIES, lost_keys: 0 },
    Loss { name: "inline-short.db", missing: 1, lost_keys: 1 },
    Loss { name: "inline-root-0-no-page.db", missing: 1, lost_keys: 1 },
    Loss { name: "inline-wrong-flags.db", missing: 1, lost_keys: 1 },
    Loss { name: "inline-count-large.db", missing: 1, lost_keys: 1 },
    Loss { name: "inline-pos-past-value.db", missing: 1, lost_keys: 1 },
    Loss { name: "bucket-flag-on-plain.db", missing: 1, lost_keys: 1 },
];

// Proves R3.
#[test]
#[ignore = "slow: scripts/test --all"]
fn corrupted_fixtures_lose_only_the_expected_entries() {
    let (_directory, sound) = Fixture::named("freelist-live-page.db").copy();
    let original = elements(&read_all(&sound));
    assert_eq!(original.len(), ENTRIES);
    let mut losses = Vec::new();
    for fixture in Fixture::of_class("corrupt") {
        let name = fixture.name();
        let (directory, path) = fixture.copy();
        let out = directory.join("made");
        let output = salvage(&[&path, &out]);
        if output.code() == Some(2) {
            let unsalvageable = ["zero-length.db", "random-16k.db"];
            assert!(unsalvageable.contains(&name) && !out.exists(), "{name}: {output}");
            continue;
        }
        let salvaged = Salvaged::read(&out);
        let in_place = elements(&salvaged.in_place);
        let orphans = elements(&salvaged.orphans);
        for (path, content) in &in_place {
            assert_eq!(original.get(path), Some(content), "{name}: invented {}", show(path));
        }
        let missing: Vec<_> =
            original.iter().filter(|(path, _)| !in_place.contains_key(*path)).collect();
        let is_orphan = |path: &[Vec<u8>], content: &Content| {
            orphans
                .iter()
                .any(|(orphan_path, orphan)| orphan_path.last() == path.last() && orphan == content)
        };
        let lost_keys = missing
            .iter()
            .filter(|(path, content)| {
                matches!(content, Content::Value(_)) && !is_orphan(path, content)
            })
            .count();
        // Any loss is reported by the exit status.
        let is_whole = missing.is_empty() && orphans.is_empty();
        assert!(is_whole || output.code() == Some(1), "{output}");
        if !missing.is_empty() {
            losses.push(Loss { name, missing: missing.len(), lost_keys });
        }
    }
    assert_eq!(losses, LOST);
}

// Proves R3.
#[test]
fn missing_key_ranges_are_reported() {
    let (directory, path) = Fixture::named("page-zeroed.db").copy();
    let out = directory.join("made");
    let report = directory.join("report");
    let output = salvage(&[&path, &out, &"--report", &report]);
    let range = "missing: bucket bad: the keys from \"key-010\" to before \"key-021\":";
    assert_output(&output, 1, range);
    assert_output(&output, 1, "page 9 is all zeros");
    let report: Value = serde_json::from_slice(&fs::read(&report).unwrap()).unwrap();
    assert_eq!(report["whole"], false);
    let missing = &report["missing"][0];
    assert_eq!(missing["bucket"], serde_json::json!(["bad"]));
    assert_eq!((&missing["from"], &missing["to"]), (&"key-010".into(), &"key-021".into()));
    assert_eq!(missing["page"], 9);
}

// Proves R3.
#[test]
fn filled_key_ranges_are_reported() {
    let (directory, path) = Fixture::named("branch-zeroed.db").copy();
    let output = salvage(&[&path, &directory.join("made")]);
    assert_output(&output, 1, "filled: bucket bad: its keys: page ");
    assert_output(&output, 1, "their keys follow each other");
}

/// A deleted key appears in `lost+found` until its page is reused or the file is compacted.
// Quick tier: needs bbolt.
#[test]
fn deleted_keys_are_recovered_from_free_pages() {
    let directory = TempDir::new("deleted");
    let path = directory.join("db");
    let bucket = vec![b"b".to_vec()];
    let put = |key: &str| Edit::Put {
        path: bucket.clone(),
        key: key.into(),
        value: format!("the value of {key}").into(),
    };
    let creation = vec![Edit::CreateBucket { path: bucket.clone() }, put("kept"), put("gone")];
    let deletion = Edit::Delete { path: bucket.clone(), key: b"gone".to_vec() };
    let options = Options::default();
    Oracle::shared().edit(&path, &[creation, vec![deletion]], options).unwrap();
    let out = directory.join("found");
    assert_output(&salvage(&[&path, &out]), 0, "deleted keys or other values");
    let salvaged = Salvaged::read(&out);
    read_all(&path).assert_same(&salvaged.in_place, "the live keys");
    let orphans: Vec<_> = elements(&salvaged.orphans)
        .into_iter()
        .filter(|(_, c)| matches!(c, Content::Value(_)))
        .map(|(path, value)| (path.last().cloned(), value))
        .collect();
    let value = Content::Value(b"the value of gone".to_vec());
    assert_eq!(orphans, [(Some(b"gone".to_vec()), value)]);

    let compacted = directory.join("compacted");
    run(new_command(BOLTFS).arg("compact").args([&path, &compacted])).expect_success();
    let bytes = fs::read(&compacted).unwrap();
    assert!(!bytes.windows(12).any(|bytes| bytes == b"value of gon"), "the deleted value survived");
}

/// Stale branch pages may link to reused pages, or form a cycle. Their leaves are still salvaged.
#[test]
fn stale_branch_pages_hide_no_leaf() {
    let directory = TempDir::new("old-links");
    let path = directory.join("db");
    let out = directory.join("made");
    let mut build = Build::new(4096);
    let kept = build.leaf(&[plain(b"kept", b"1")]);
    build.root = build.leaf(&[paged(b"b", kept)]);
    // The upper branch limits the lower one to keys from "m" on.
    let ruled_out = build.leaf(&[plain(b"a-ruled-out", b"2")]);
    let other = build.leaf(&[plain(b"a-other", b"3")]);
    let lower = build.branch(&[(b"n", ruled_out)]);
    build.branch(&[(b"a", other), (b"m", lower)]);
    // Each of these two has the other one as its first child.
    let in_circle = build.leaf(&[plain(b"x-in-circle", b"4")]);
    let next = build.next() + 1;
    let first = build.branch(&[(b"c", next), (b"x", in_circle)]);
    build.branch(&[(b"c", first)]);
    fs::write(&path, build.file()).unwrap();

    salvage(&[&path, &out]).expect_success();
    let orphans = elements(&Salvaged::read(&out).orphans);
    let mut names: Vec<_> = orphans
        .iter()
        .filter_map(|(path, content)| match content {
            Content::Value(_) => path.last().map(|name| show(std::slice::from_ref(name))),
            Content::Bucket(_) => None,
        })
        .collect();
    names.sort();
    assert_eq!(names, ["/a-other", "/a-ruled-out", "/x-in-circle"]);
}

// Proves R1.
#[test]
fn invalid_input_is_refused_with_a_reason() {
    let (directory, path) = Fixture::named("page-zeroed.db").copy();
    let out = directory.join("made");
    fs::write(&out, "mine").unwrap();
    assert_output(&salvage(&[&path, &out]), 2, "exists already, and is never replaced");
    assert_output(&salvage(&[&path, &path]), 2, "exists already, and is never replaced");
    let report = salvage(&[&path, &directory.join("new"), &"--report", &out]);
    assert_output(&report, 2, "exists already, and is never replaced");
    assert_eq!(fs::read(&out).unwrap(), b"mine");
    fs::remove_file(&out).unwrap();
    assert_output(&salvage(&[&path, &out, &"--report", &out]), 2, "give two names");
    assert_output(&salvage(&[&directory.path(), &out]), 2, "is a directory");
    assert_output(&salvage(&[&directory.join("none"), &out]), 2, "does not exist");
    assert_eq!(salvage(&[&path]).code(), Some(2));
    assert_eq!(salvage(&[&path, &out, &"--meta", &"0", &"--root", &"3"]).code(), Some(2));
    let (_other, foreign) = Fixture::named("big-endian-s390x.db").copy();
    assert_output(&salvage(&[&foreign, &out]), 2, "big-endian");

    let refused = while_in_use(&path, || salvage(&[&path, &out]));
    assert_output(&refused, 2, "is in use by ");
    let limited = format!("ulimit -f 8; exec boltfs salvage {} {}", path.display(), out.display());
    let output = run(new_command("bash").args(["-c", &limited]));
    assert_output(&output, 2, "a higher limit (ulimit -f)");
}

// Quick tier: needs bbolt.
#[test]
fn the_rest_of_a_truncated_file_is_salvaged() {
    let (directory, path) = Fixture::named("three-levels.db").copy();
    let out = directory.join("made");
    let original = elements(&read_all(&path));
    let bytes = fs::read(&path).unwrap();
    fs::write(&path, &bytes[..bytes.len() / 8]).unwrap();
    assert_output(&salvage(&[&path, &out]), 1, "missing");
    for (path, content) in &elements(&Salvaged::read(&out).in_place) {
        assert_eq!(original.get(path), Some(content));
    }
}

// Proves R1.
#[test]
#[ignore = "slow: scripts/test --all"]
fn an_interrupted_salvage_leaves_no_partial_file() {
    let (directory, path) = Fixture::named("freelist-long-form-short.db").copy();
    let out = directory.join("made");
    let command = [BOLTFS, "salvage", path.to_str().unwrap(), out.to_str().unwrap()];
    let steps = at_each_step(&command, |step| {
        let file_count = fs::read_dir(directory.path()).unwrap().count();
        if out.exists() {
            let salvaged = Salvaged::read(&out);
            assert_eq!(elements(&salvaged.in_place).len(), ENTRIES, "{step:?}");
        } else {
            assert_eq!(file_count, 1, "{step:?}");
        }
        let _ = fs::remove_file(&out);
    });
    assert!(steps > 8, "{steps}");
}

// Proves R3.
#[test]
fn a_leaf_with_a_damaged_header_is_saved_at_any_length() {
    const PAGE: usize = 512;
    for (pages, is_last) in (1..=9).flat_map(|pages| [(pages, false), (pages, true)]) {
        let long = vec![b'x'; pages * PAGE - 100];
        let mut build = Build::new(PAGE);
        let leaf = 3;
        build.root = build.leaf(&[paged(b"a", leaf)]);
        build.leaf(&[plain(b"k", &long)]);
        if !is_last {
            build.list(&[]);
        }
        // The flags, the count and the number of overflow pages.
        build.put(leaf, 8, 8, 0);
        let directory = TempDir::new("salvage");
        let (database, saved) = (directory.join("db"), directory.join("saved"));
        fs::write(&database, build.file()).unwrap();
        let output = salvage(&[&database, &saved]);
        let content = Salvaged::read(&saved).in_place;
        let found = content.value(&[b"a".to_vec()], b"k");
        assert!(found == Some(&long[..]), "{pages} pages: {output}");
    }
}
