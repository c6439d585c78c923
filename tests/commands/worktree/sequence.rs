//! The sequence numbers of buckets whose directories are moved and copied. A program takes its next
//! id from it: a number that is lost gives ids twice.

use crate::common::case::Case;
use crate::common::tree::{Node, Tree};
use crate::common::{Options, Oracle};

/// Buckets `a/x/y` and `b/x`, each with its number and a key that says it.
fn numbered() -> Case {
    Case::with(|db| {
        let bucket = |seq: u64, inside: Option<(&str, Tree)>| {
            let key = (b"n".to_vec(), Node::Value(seq.to_string().into_bytes()));
            let inside = inside.map(|(name, tree)| (name.into(), Node::Bucket(tree)));
            Tree {
                seq,
                nodes: [key].into_iter().chain(inside).collect(),
            }
        };
        let x = bucket(2, Some(("y", bucket(3, None))));
        let nodes = [
            ("a", bucket(1, Some(("x", x)))),
            ("b", bucket(4, Some(("x", bucket(5, None))))),
        ];
        let nodes = nodes.map(|(name, tree)| (name.into(), Node::Bucket(tree)));
        let tree = Tree {
            seq: 0,
            nodes: nodes.into(),
        };
        let made = Oracle::shared().create(db, &tree, Options::default());
        made.expect("bbolt makes a database");
    })
}

/// All buckets in the order of their paths, each with its number.
fn numbers(case: &Case) -> String {
    let content = case.content();
    let paths = content.bucket_paths().into_iter();
    let shown = paths.map(|path| {
        let bucket = content.bucket(&path).expect("it is there");
        let name = String::from_utf8(path.join(&b'/')).expect("plain names");
        if let Some(Node::Value(key)) = bucket.nodes.get(&b"n"[..]) {
            assert_eq!(key, bucket.seq.to_string().as_bytes(), "{name}");
        }
        format!("{name}={}", bucket.seq)
    });
    shown.collect::<Vec<_>>().join(" ")
}

// Proves U3.
#[test]
fn a_bucket_keeps_its_number_wherever_its_directory_goes() {
    for (edits, wanted) in [
        (
            "mv a old; mkdir a; mv old/x a/x",
            "a=0 a/x=2 a/x/y=3 b=4 b/x=5 old=1",
        ),
        (
            "mv a t; mv b a; mv t b; mv a/x t; mv b/x a/x; mv t b/x",
            "a=4 a/x=2 a/x/y=3 b=1 b/x=5",
        ),
        (
            "mv a/x/y t; mv a/x t/x; mv t a/x",
            "a=1 a/x=3 a/x/x=2 b=4 b/x=5",
        ),
        ("mv b/x t; rm -r b; mv t b", "a=1 a/x=2 a/x/y=3 b=5"),
        (
            "cp -a a c; rm -r a; mv c/x/y c/y",
            "b=4 b/x=5 c=1 c/x=2 c/y=3",
        ),
        (
            "cd ..; cp -a out copy; rm -r out; mv copy out; mv out/a/x out/x",
            "a=1 b=4 b/x=5 x=2 x/y=3",
        ),
        (
            "mv a/x ../x; boltfs apply .; mv ../x b/z",
            "a=1 b=4 b/x=5 b/z=2 b/z/y=3",
        ),
        (
            "rm -r a/x; setfattr -n user.bbolt.sequence -v 7 b/x; rm b/x/n",
            "a=1 b=4 b/x=7",
        ),
    ] {
        let case = numbered();
        let output = case.sh(&format!(
            "boltfs export db out; cd out; {edits}; cd $OLDPWD; cd {}; boltfs apply out
             boltfs apply out",
            case.dir().display()
        ));
        let said = output.expect_success().stderr;
        assert!(said.contains("nothing to commit"), "{edits}: {said}");
        assert_eq!(numbers(&case), wanted, "{edits}");
    }
}

/// What a program has counted meanwhile is not set back.
// Proves U4.
#[test]
fn a_number_that_both_have_changed_is_a_conflict() {
    let case = numbered();
    let set = |number: u64| {
        let edit = crate::common::Edit::SetSequence {
            path: vec![b"b".to_vec()],
            seq: number,
        };
        let done = Oracle::shared().edit(&case.db(), &[vec![edit]], Options::default());
        done.expect("bbolt sets it");
    };
    case.sh("boltfs export db out; rm out/b/n").expect_success();
    set(40);
    case.sh("boltfs apply --merge out").expect_success();
    assert_eq!(numbers(&case), "a=1 a/x=2 a/x/y=3 b=40 b/x=5");
    case.sh("setfattr -n user.bbolt.sequence -v 9 out/b; not boltfs apply --merge out")
        .expect_success();
    assert_eq!(numbers(&case), "a=1 a/x=2 a/x/y=3 b=40 b/x=5");
    case.sh("setfattr -n user.bbolt.sequence -v x out/b")
        .expect_success();
    case.refuses(&["apply", "out"]);
}
