//! Patterns in paths: their syntax, the seek for a literal prefix, and matches of hex digits.

use std::fs;
use std::ops::ControlFlow;

use boltfs::value::glob::KeyGlob;
use boltfs::value::name::{NameStyle, Parent, TextKeys};

use crate::common::case::Case;
use crate::common::fs::{options, tree, value};
use crate::common::rng::{Floor, assert_floor, seeded};
use crate::common::{Fs, Node, Options, Oracle, Rng, Tree};
use crate::ops::assert_refused;

/// Returns a database with `keys` in the bucket `b`.
fn with_keys(keys: impl IntoIterator<Item = Vec<u8>>) -> Tree {
    let nodes = keys.into_iter().map(|key| (key, value("v"))).collect();
    tree([("b", Node::Bucket(Tree { seq: 0, nodes }))])
}

fn case_of(content: &Tree) -> Case {
    Case::with(|db| Oracle::shared().create(db, content, Options::default()).unwrap())
}

#[test]
fn random_patterns_match_as_in_bash() {
    let case = Case::new();
    let names = ["a", "b", "ab", "é", "^", "!", "[", "]", "[a", "a]", "*", "[]", "-"];
    let parts = ["a", "é", "*", "*", "?", "[", "[", "]", "]", "^", "!", "[a-c]", "[^a]"];
    let mut matched = 0;
    seeded(0xba54, 30, |_, rng| {
        let mut script = format!(
            "LC_ALL=C.UTF-8; try() {{ for n in '{}'; do
                 if [[ $n == $1 ]]; then echo \"$1 $n\"; fi
             done; }}\n",
            names.join("' '")
        );
        let mut expected = String::new();
        for _ in 0..300 {
            let typed: String = (0..rng.range(1, 5)).map(|_| *rng.pick(&parts)).collect();
            if let Some(pattern) = KeyGlob::new(typed.as_bytes(), NameStyle::default()).unwrap() {
                script += &format!("try '{typed}'\n");
                let matches = names.iter().filter(|name| pattern.matches(name.as_bytes(), || None));
                expected.extend(matches.map(|name| format!("{typed} {name}\n")));
            }
        }
        matched += expected.lines().count();
        fs::write(case.join("expected"), expected).unwrap();
        case.sh_ok(&format!("({script}) | diff - expected"));
    });
    assert_floor("matches compared with bash", matched, Floor { quick: 400, full: 4000 });
}

fn random_key(rng: &mut Rng) -> Vec<u8> {
    let parts: [&[u8]; 12] =
        [b"a", b"user", b"0", b"0x", b"61", b"\0", b"\xff", b"/", b"%", b".", b"*", "é".as_bytes()];
    let key: Vec<u8> = (0..rng.range(1, 4)).flat_map(|_| rng.pick(&parts).to_vec()).collect();
    match rng.below(15) {
        0 => key.repeat(260 / key.len()),
        1 => [&NameStyle::from(TextKeys::Hex).encode(&key, Parent::Other)[..], b".bak\0boltfs"]
            .concat(),
        2 => (rng.below(300) as u64).to_be_bytes().to_vec(),
        _ => key,
    }
}

// Proves U67.
#[test]
fn a_seek_selects_the_keys_of_a_scan_and_reads_few_others() {
    let with_int = |int| TextKeys::EACH.map(|text| NameStyle { text, int });
    let styles = [with_int(false), with_int(true)].concat();
    seeded(0x5eec, 60, |seed, rng| {
        let style = styles[seed as usize % styles.len()];
        let keys: Vec<_> = (0..150).map(|_| random_key(rng)).collect();
        let mut options = options();
        std::sync::Arc::make_mut(&mut options.view).names = style;
        let fs = Fs::with(&with_keys(keys.clone()), options);
        let dir = fs.at(rng.pick::<&str>(&["b", ".boltfs/decoded/b"])).unwrap();
        let mut all = Vec::new();
        let scan = fs.vfs.readdir(dir, 0, &mut |entry| {
            all.push((entry.name.to_vec(), entry.attr.ino));
            ControlFlow::Continue(())
        });
        scan.unwrap();
        let (mut read, mut selected) = (0, 0);
        for key in &keys {
            let name = String::from_utf8(rng.pick(&styles).encode(key, Parent::Other)).unwrap();
            let start: String = name.chars().take(rng.range(1, name.len())).collect();
            let typed = start + *rng.pick(&["*", "*", "?*", "[!a]*", "*[0-9]", "[é%]*"]);
            let pattern = KeyGlob::new(typed.as_bytes(), style).unwrap().unwrap();
            let Some(prefixes) = pattern.key_prefixes() else { continue };
            let mut found = Vec::new();
            let seek = fs.vfs.readdir_prefixes(dir, &prefixes, &mut |entry| {
                found.push((entry.name.to_vec(), entry.attr.ino));
                ControlFlow::Continue(())
            });
            seek.unwrap();
            read += found.len();
            // The scan starts with `.` and `..`.
            let mut scanned = all[2..].to_vec();
            for entries in [&mut found, &mut scanned] {
                entries.retain(|(name, ino)| pattern.matches(name, || fs.vfs.key_of(*ino)));
            }
            assert_eq!(found, scanned, "{typed}");
            selected += found.len();
        }
        assert!(selected > 100 && read < 5 * selected, "read {read} keys for {selected}");
    });
}

/// A key on a wrong page shows whether the command has read that page.
// Proves U67.
#[test]
fn commands_seek_unless_a_check_has_found_damage() {
    for is_checked in [true, false] {
        let mut content = with_keys((0..2000).map(|n| format!("key-{n:04}").into()));
        if !is_checked {
            let nodes = [("large".into(), value(vec![0; 17 << 20]))].into();
            content.nodes.insert("z".into(), Node::Bucket(Tree { seq: 0, nodes }));
        }
        let case = case_of(&content);
        let listed = case.sh_ok(
            "at=$(grep -abo -m1 key-1501v db | cut -d: -f1)
             printf key-001x | dd of=db bs=1 seek=$at conv=notrunc status=none
             boltfs ls db 'b/key-001*'",
        );
        assert_eq!(listed.text().lines().count(), 10 + usize::from(is_checked));
        // An edit always checks, and cannot delete the misplaced key.
        case.refuses(&["rm", "--glob", "db", "b/key-001*"]);
        // The corrupted key must not end the run of its neighbours.
        assert_eq!(case.sh_ok("boltfs ls db 'b/key-1*'").text().lines().count(), 999);
    }
}

#[test]
fn edit_creates_a_key_that_matches_others_as_a_glob_only_with_force() {
    let case = Case::new();
    let edit = "EDITOR='printf new >' boltfs edit db 'b/k*'";
    let refusal = case.sh(edit).expect_failure();
    assert!(refusal.stderr.contains("such as b/k\n"), "{refusal}");
    case.sh_ok(&format!("{edit} --force"));
    assert_eq!(case.value("b", "k*").as_deref(), Some("new"));
}

#[test]
fn rm_f_names_all_keys_that_exist_under_their_encoded_names() {
    let case = case_of(&with_keys(["a/1".into(), "a/2".into()]));
    for line in [
        "boltfs rm -f db b/a/3 b/a/1 b/a/2",
        "printf 'b/a/1\\nb/a/2' | boltfs rm -f db --files-from -",
    ] {
        let refusal = case.sh(line).expect_failure().stderr;
        let warning = case.sh_ok(&format!("{line} --force")).stderr;
        assert_eq!(warning.matches("warning").count(), 1, "{warning}");
        for stderr in [refusal, warning] {
            assert!(stderr.contains("b/a%2F1") && stderr.contains("b/a%2F2"), "{stderr}");
        }
    }
}

#[test]
fn a_destination_that_matches_a_bucket_as_a_glob_is_unsafe() {
    let case = Case::new();
    case.sh_ok("boltfs mkdir db archive-2025; boltfs mkdir db b/old");
    assert_refused(&case, "mv --strict db b archive-*", "not the bucket archive-2025");
    assert_refused(&case, "mv --strict db b/k b/o?d", "not the bucket b/old");
    case.sh_ok("boltfs mv --strict db b/k b/www.org; boltfs mv --strict db b/www.org 'b/*.org'");
    assert_eq!(case.value("b", "*.org").as_deref(), Some("value"));
}

#[test]
fn any_new_name_that_matches_an_entry_as_a_glob_is_unsafe() {
    let case = case_of(&with_keys(["alice".into(), "bob".into()]));
    for line in [
        "put db b/ali* /dev/null",
        "put -p db ?/new /dev/null",
        "mv db b/bob b/ali*",
        "mkdir db b/ali*",
    ] {
        assert_refused(&case, &format!("{line} --strict"), "not expanded");
    }
    case.sh_ok("printf 1 | boltfs put --strict --force db 'b/ali*'; printf 2 | boltfs put --strict db 'b/ali*'");
    assert_eq!(case.value("b", "ali*").as_deref(), Some("2"));
}

// Proves U68.
#[test]
fn a_wildcard_never_matches_a_part_of_an_escape() {
    let long = "x".repeat(300);
    let keys = ["a/b", "50%", "v2", "0xy", "chunk\0", &long];
    for (pattern, matched) in [
        ("*2*", &["v2"][..]),
        ("*[0-9]*", &["50%", "v2", "0xy"]),
        ("*3*", &[]),
        ("*F*", &[]),
        ("a???b", &[]),
        ("a%2*", &[]),
        ("*00", &[]),
        ("*~*", &[]),
        ("a?b", &["a/b"]),
        ("*%2F*", &["a/b"]),
        ("*%*", &["50%"]),
        ("*%~*", &[&long]),
    ] {
        let case = case_of(&with_keys(keys.map(Vec::from)));
        let listed = case.boltfs(&["ls", "db", &format!("b/{pattern}")]);
        assert_eq!(listed.text().lines().count(), matched.len(), "{pattern}");
        case.sh_ok(&format!("boltfs rm -f --glob db 'b/{pattern}'"));
        let kept = keys.into_iter().filter(|key| !matched.contains(key));
        assert!(case.content() == with_keys(kept.map(Vec::from)), "{pattern}");
    }
}

// Proves U68.
#[test]
fn a_pattern_that_matches_bytes_and_hex_digits_is_unsafe() {
    let entry = |user: &str, id: u64| [user.as_bytes(), b"\0", &id.to_be_bytes()].concat();
    let keys =
        [entry("0042", 1), entry("alice", 0x42), entry("alice", 1), "a/b".into(), "2F".into()];
    let mut content = with_keys(keys);
    content.nodes.insert("to".into(), Node::Bucket(Tree::default()));
    let case = case_of(&content);
    for line in ["rm db b/*42*", "rm db b/0*", "mv db b/*42* to"] {
        assert_refused(&case, &format!("{line} --glob"), "hex digits");
    }
    for pattern in ["b/*", "b/0042*", "b/0x*42", "b/*01", "b/*%342*", "b/a*", "b/a%2F*"] {
        case.boltfs(&["rm", "-n", "--strict", "db", pattern]).expect_success();
    }
    let output = case.boltfs(&["rm", "--no-strict", "db", "b/*42*"]).expect_success();
    assert!(output.stderr.contains("hex digits") && output.stderr.contains("undo"), "{output}");
    assert_eq!(case.content().count(), (3, 2));
}
