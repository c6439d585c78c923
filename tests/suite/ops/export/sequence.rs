//! The sequences of buckets whose directories are moved or copied. Applications take their next ID
//! from the sequence, so a lost sequence causes duplicate IDs.

use crate::common::case::Case;
use crate::common::tree::{Node, Tree};
use crate::common::{Options, Oracle};
use crate::ops::assert_refused;

/// Creates the buckets `a/x/y` and `b/x`. Each bucket has a key `n` that repeats its sequence.
fn case_with_sequences() -> Case {
    Case::with(|db| {
        let bucket = |seq: u64, inside: Option<(&str, Tree)>| {
            let key = (b"n".to_vec(), Node::Value(seq.to_string().into_bytes()));
            let inside = inside.map(|(name, tree)| (name.into(), Node::Bucket(tree)));
            Tree { seq, nodes: [key].into_iter().chain(inside).collect() }
        };
        let x = bucket(2, Some(("y", bucket(3, None))));
        let nodes =
            [("a", bucket(1, Some(("x", x)))), ("b", bucket(4, Some(("x", bucket(5, None)))))];
        let nodes = nodes.map(|(name, tree)| (name.into(), Node::Bucket(tree)));
        let tree = Tree { seq: 0, nodes: nodes.into() };
        Oracle::shared().create(db, &tree, Options::default()).unwrap();
    })
}

/// Lists all buckets as `PATH=SEQUENCE`, ordered by path.
fn sequences(case: &Case) -> String {
    let content = case.content();
    content
        .bucket_paths()
        .into_iter()
        .map(|path| {
            let bucket = content.bucket(&path).unwrap();
            let name = String::from_utf8(path.join(&b'/')).unwrap();
            if let Some(Node::Value(key)) = bucket.nodes.get(&b"n"[..]) {
                assert_eq!(key, bucket.seq.to_string().as_bytes(), "{name}");
            }
            format!("{name}={}", bucket.seq)
        })
        .collect::<Vec<_>>()
        .join(" ")
}

// Proves U35.
#[test]
fn a_bucket_keeps_its_sequence_when_its_directory_moves() {
    for (edits, expected) in [
        ("mv a old; mkdir a; mv old/x a/x", "a=1 a/x=2 a/x/y=3 b=4 b/x=5 old=1"),
        ("mv a t; mv b a; mv t b; mv a/x t; mv b/x a/x; mv t b/x", "a=4 a/x=2 a/x/y=3 b=1 b/x=5"),
        ("mv a/x/y t; mv a/x t/x; mv t a/x", "a=1 a/x=3 a/x/x=2 b=4 b/x=5"),
        ("mv b/x t; rm -r b; mv t b", "a=1 a/x=2 a/x/y=3 b=5"),
        ("cp -a a c; rm -r a; mv c/x/y c/y", "b=4 b/x=5 c=1 c/x=2 c/y=3"),
        (
            "cd ..; cp -a out copy; rm -r out; mv copy out; mv out/a/x out/x",
            "a=1 b=4 b/x=5 x=2 x/y=3",
        ),
        ("mv a/x ../x; boltfs apply .; mv ../x b/z", "a=1 b=4 b/x=5 b/z=2 b/z/y=3"),
        ("rm -r a/x; setfattr -n user.bbolt.sequence -v 7 b/x; rm b/x/n", "a=1 b=4 b/x=7"),
    ] {
        let case = case_with_sequences();
        let output = case.sh(&format!(
            "boltfs export db out
             (cd out; {edits})
             boltfs apply out
             boltfs apply out"
        ));
        let stderr = output.expect_success().stderr;
        assert!(stderr.contains("nothing to commit"), "{edits}: {stderr}");
        assert_eq!(sequences(&case), expected, "{edits}");
    }
}

// Proves U1635.
#[test]
fn the_command_sequence_takes_an_exported_directory() {
    let case = case_with_sequences();
    case.sh_ok(
        r#"boltfs export db out; rm out/b/n; mkdir out/new
           [ "$(boltfs sequence out/a/x) $(boltfs sequence out/new)" = "2 0" ]
           (cd out/b; boltfs sequence . 9; boltfs sequence ../new 6)
           [ "$(boltfs sequence out/b)" = 9 ]
           not boltfs sequence out/b 8 2>msgs; grep 'has used IDs up to 9' msgs
           not boltfs sequence out 2>msgs; grep 'has no sequence' msgs
           not boltfs sequence out/missing 1 2>msgs; grep 'give the directory of a bucket' msgs
           # A file system without extended attributes.
           setfattr -x user.bbolt.sequence out/a/x/y; mv out/a/x/y out/y
           [ "$(boltfs sequence out/y)" = 3 ]
           boltfs apply out"#,
    );
    assert_eq!(sequences(&case), "a=1 a/x=2 b=9 b/x=5 new=6 y=3");
}

/// A sequence that the application has advanced meanwhile is not reset.
// Proves U4.
#[test]
fn a_sequence_changed_on_both_sides_is_a_conflict() {
    let case = case_with_sequences();
    let set_sequence = |number: u64| {
        let edit = crate::common::Edit::SetSequence { path: vec![b"b".to_vec()], seq: number };
        Oracle::shared().edit(&case.db(), &[vec![edit]], Options::default()).unwrap();
    };
    case.sh_ok("boltfs export db out; rm out/b/n");
    set_sequence(40);
    case.sh_ok("boltfs apply --merge out");
    assert_eq!(sequences(&case), "a=1 a/x=2 a/x/y=3 b=40 b/x=5");
    case.sh_ok("setfattr -n user.bbolt.sequence -v 9 out/b");
    assert_refused(&case, "apply --merge out", "conflicting changes");
    assert_eq!(sequences(&case), "a=1 a/x=2 a/x/y=3 b=40 b/x=5");
    case.sh_ok("setfattr -n user.bbolt.sequence -v x out/b");
    assert_refused(&case, "apply out", "is not a number");
}
