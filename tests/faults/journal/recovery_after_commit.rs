//! After an intermediate commit, a recovered mount has the same pending changes as the killed one.

use std::fs;

use crate::common::case::Case;
use crate::common::environment::commit_unsafe_edits;
use crate::common::{Node, Options, Oracle, Tree};

/// A hashed name can only be created in a bucket that had its key. Recovery must remember that key,
/// even after a commit has deleted it.
// Proves T6.
#[test]
fn a_recreated_key_with_a_long_name_is_recovered() {
    let long = "long ".repeat(100);
    let case = Case::with(|db| {
        let value = |value: &str| Node::Value(value.into());
        let mut deep = Tree::default();
        deep.nodes.insert(b"k".to_vec(), value("deep"));
        let mut bucket = Tree::default();
        for key in [long.as_bytes(), &[1; 400], b"k"] {
            bucket.nodes.insert(key.to_vec(), value("value"));
        }
        bucket.nodes.insert([2; 400].into(), Node::Bucket(deep));
        let mut tree = Tree::default();
        tree.nodes.insert(b"b".to_vec(), Node::Bucket(bucket));
        Oracle::shared().create(db, &tree, Options::default()).unwrap();
    });
    let text = case.sh(r#"boltfs db mnt
         cd mnt/b
         text=$(ls | grep ^long)
         binary=$(ls | grep ^0x01)
         bucket=$(ls | grep ^0x02)
         rm -r "$text" $binary $bucket
         echo commit > ../.boltfs/control
         echo anew > "$text"
         mv k $binary
         mkdir $bucket
         echo inside > $bucket/new
         mkdir n
         mv $bucket n/short
         mkdir $bucket
         cat ../.boltfs/pending"#);
    let pending = text.expect_success().text();
    assert_eq!(pending.lines().count(), 7, "{pending}");
    case.kill();
    let output = case.sh("boltfs --recover db mnt
         cat mnt/.boltfs/pending
         boltfs umount mnt");
    let mut before_kill: Vec<_> = pending.lines().collect();
    let text = output.expect_success().text();
    let mut after_recovery: Vec<_> = text.lines().collect();
    before_kill.sort_unstable();
    after_recovery.sort_unstable();
    assert!(after_recovery == before_kill, "{after_recovery:#?}\n{before_kill:#?}");
    let content = case.content();
    let b = [b"b".to_vec()];
    assert_eq!(content.value(&b, long.as_bytes()), Some(&b"anew\n"[..]));
    assert_eq!(content.value(&b, &[1; 400]), Some(&b"value"[..]));
    assert_eq!(content.value(&b, b"k"), None);
    assert!(content.bucket(&[b"b".to_vec(), vec![2; 400]]).is_some());
    let moved = [b"b".to_vec(), b"n".to_vec(), b"short".to_vec()];
    assert_eq!(content.value(&moved, b"new"), Some(&b"inside\n"[..]));
    assert!(!fs::exists(case.join("db.boltfs-journal")).unwrap());
}

/// Two edits with a commit between them.
struct EditPair {
    first: &'static str,
    then: &'static str,
    /// The value that is finally stored in the key that `then` writes last.
    value: &'static str,
}

const EDITS: [EditPair; 8] = [
    // The commit turns text into JSON, whose style the next save keeps.
    EditPair {
        first: r#"echo '{"a": 11}' > mnt/b/text"#,
        then: r#"printf '{\n  "a": 2\n}\n' > mnt/b/text"#,
        value: r#"{"a": 2}"#,
    },
    // The commit turns JSON into text, so there is no style to keep.
    EditPair {
        first: "echo gone > mnt/b/json",
        then: r#"printf '{\n  "a": 2\n}\n' > mnt/b/json"#,
        value: "{\n  \"a\": 2\n}\n",
    },
    // The commit creates a key without a final newline.
    EditPair { first: "printf new > mnt/b/new", then: "echo newer > mnt/b/new", value: "newer" },
    EditPair {
        first: "printf new > mnt/b/new",
        then: "mv mnt/b/new mnt/b/other; echo newer > mnt/b/other",
        value: "newer",
    },
    // The commit adds a final newline to an existing key, or deletes the key.
    EditPair {
        first: "printf 'two\\n\\n' > mnt/b/text",
        then: "printf 'no newline' > mnt/b/text",
        value: "no newline",
    },
    EditPair { first: "rm mnt/b/text", then: "echo anew > mnt/b/text", value: "anew\n" },
    EditPair {
        first: "mv mnt/b/json mnt/b/text",
        then: r#"printf '{"a": 3}' > mnt/b/text"#,
        value: r#"{"a":3}"#,
    },
    EditPair {
        first: "rm mnt/b/text; mv mnt/b/json mnt/b/moved",
        then: "echo text > mnt/b/text",
        value: "text\n",
    },
];

/// A save is compared with the last committed value, so the result is the same in a live mount and
/// in a recovered one.
// Proves V12.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_save_is_compared_with_the_last_commit() {
    commit_unsafe_edits();
    for EditPair { first, then, value } in EDITS {
        let case = Case::with(|db| {
            let mut bucket = Tree::default();
            for (key, value) in [("text", "some text"), ("json", r#"{"a":1}"#)] {
                bucket.nodes.insert(key.into(), Node::Value(value.into()));
            }
            let mut tree = Tree::default();
            tree.nodes.insert(b"b".to_vec(), Node::Bucket(bucket));
            Oracle::shared().create(db, &tree, Options::default()).unwrap();
        });
        let key = then.rsplit('/').next().expect("a path ends in a key");
        let pending = case
            .sh_ok(&format!(
                r#"boltfs db mnt
                   {first}
                   echo commit > mnt/.boltfs/control
                   [ -z "$(cat mnt/.boltfs/pending)" ]
                   {then}
                   cat mnt/.boltfs/pending
                   cp db before"#
            ))
            .text();
        assert!(!pending.is_empty(), "{first}; {then}");
        let journal = fs::read(case.join("db.boltfs-journal")).unwrap();
        case.boltfs(&["umount", "mnt"]).expect_success();
        assert_eq!(case.value("b", key).as_deref(), Some(value), "{first}; {then}");
        let live = case.content();
        // Restore the files as a kill before the unmount would have left them.
        fs::rename(case.join("before"), case.db()).unwrap();
        fs::write(case.join("db.boltfs-journal"), journal).unwrap();
        let recovered = case.sh("boltfs --recover db mnt
             cat mnt/.boltfs/pending
             boltfs umount mnt");
        assert_eq!(recovered.expect_success().text(), pending, "{first}; {then}");
        live.assert_same(&case.content(), &format!("{first}; {then}"));
    }
}

/// The mounted state decides how these edits are stored, although a commit has superseded it.
// Proves V10, V12.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_recovery_stores_copies_of_mounted_values_as_the_mount_does() {
    commit_unsafe_edits();
    let case = Case::cluster();
    case.sh_ok(
        r#"printf '\b\1\22\3one' | boltfs put -p db b/message
           printf '\201\241k\5' | boltfs put db b/packed
           printf '\7{"p":1}' | boltfs put db b/prefixed
           echo '{"a": 1, "b": [1, 2]}' | boltfs put db b/spaced
           echo line | boltfs put db b/text
           printf '\b\2\32\3two' | boltfs put db .etcd/app/key
           cp db original"#,
    );
    let remove = "rm b/*";
    let overwrite = r#"printf '{"z":1}' >b/spaced; printf other >b/text"#;
    let values_json = "--values json";
    for (options, first, then) in [
        ("", remove, "cp $base/b/* b"),
        ("", overwrite, "cp $base/b/* b"),
        (values_json, remove, "cp $base/b/* b"),
        (values_json, "rm -r b", "mkdir new; cat $base/b/spaced >new/spaced; mv new b"),
        (values_json, remove, "cp $base/b/message b/other; cp $base/b/prefixed b/another"),
        (values_json, remove, "sed s/one/three/ $base/b/message >b/message"),
        (values_json, remove, "touch b/x; echo discard >.boltfs/control; cp $base/b/* b"),
        (
            values_json,
            "cp b/packed b/one; cp b/prefixed b/two",
            "mv b/one b/two; sed s/5/6/ b/two >../t; cat ../t >b/two",
        ),
        (values_json, "cp .etcd/app/key ../saved; rm .etcd/app/key", "cp ../saved .etcd/app/key"),
    ] {
        let output = case.sh(&format!(
            "cp original db
             boltfs {options} db mnt
             cd mnt
             base=.boltfs/base
             {first}
             echo commit >.boltfs/control
             {then}
             cd ..
             sort mnt/.boltfs/pending >pending
             cp db killed
             cp db.boltfs-journal killed.boltfs-journal
             boltfs umount mnt
             boltfs --recover {options} killed mnt
             sort mnt/.boltfs/pending | diff - pending
             boltfs umount mnt"
        ));
        assert!(output.is_success(), "{first}; {then}: {output}");
        let recovered = Oracle::shared().dump(&case.join("killed")).unwrap();
        case.content().assert_same(&recovered, &format!("{first}; {then}"));
    }
}

/// A second commit keeps the stored bytes of unedited keys, even if a new save would change them.
// Proves V12.
#[test]
fn a_second_commit_leaves_other_keys_alone() {
    let case = Case::with(crate::create_database);
    let output = case.sh(r"boltfs db mnt
         printf 'three\n\n' > mnt/b/k
         echo commit > mnt/.boltfs/control
         echo x > mnt/b/l
         cat mnt/.boltfs/pending
         cp mnt/b/k saved
         cat saved > mnt/b/k
         cat mnt/.boltfs/pending
         boltfs umount mnt");
    let line = "changed\tb/l\t5\t1\tfinal newline left off\n";
    assert_eq!(output.expect_success().text(), format!("{line}{line}"));
    assert_eq!(case.value("b", "k").as_deref(), Some("three\n"));
}

/// The commit deletes an object whose last finalizer was removed. Its file must go, too.
// Proves T6, K27.
#[test]
fn an_object_that_a_commit_has_deleted_leaves_the_mount() {
    let case = Case::with(|db| {
        let sample = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures/etcd-sample.db");
        fs::copy(sample, db).unwrap();
    });
    let key = "/registry/example.com/things/shop/stuck";
    let object = r#"{"apiVersion":"example.com/v1","kind":"Thing","metadata":{"name":"stuck",
        "deletionTimestamp":"2026-01-01T00:00:00Z","finalizers":["a/b"],"namespace":"shop"}}"#;
    fs::write(case.join("object"), object).unwrap();
    let output = case.sh(&format!(
        "boltfs put --raw db {key} object
         boltfs db mnt
         file=mnt/.etcd{key}
         sed -i '/finalizers:/,+1d' $file
         ls $(dirname $file)
         boltfs commit mnt
         ls $(dirname $file)
         not [ -e $file ]
         printf one > mnt/.etcd/plain
         boltfs commit mnt
         rm -f $file
         printf precious > mnt/.etcd/plain"
    ));
    assert_eq!(output.expect_success().text(), "stuck\n");
    case.kill();
    let output = case.sh(&format!(
        "boltfs --recover db -- true
         boltfs cat db /plain
         not boltfs cat db {key}"
    ));
    assert_eq!(output.expect_success().text().trim(), "precious");
}
