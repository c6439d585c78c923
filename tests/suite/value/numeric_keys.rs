//! Buckets with uint64 IDs and binary numbers, as most Go applications have them.

use crate::common::case::{Case, assert_failed};
use crate::common::environment::commit_unsafe_edits;
use crate::common::tree::{Node, Tree};
use crate::common::{Options, Oracle};

const ONE: &str = "0x0000000000000001";

/// Creates a database in which `users` has the IDs 1 to 3 and the sequence 3, and `meta/schema` is
/// the uint64 7.
fn application() -> Case {
    let value = |key: &[u8], value: &[u8]| (key.to_vec(), Node::Value(value.to_vec()));
    let bucket = |name: &str, seq, nodes: Vec<_>| {
        let nodes = nodes.into_iter().collect();
        (name.into(), Node::Bucket(Tree { seq, nodes }))
    };
    let users = (1..=3u64).map(|id| value(&id.to_be_bytes(), br#"{"name":"old"}"#));
    let meta = vec![
        value(b"schema", &7u64.to_be_bytes()),
        value(b"core/audit", b"on"),
        value(b"50%", b"half"),
    ];
    let time = 1_700_000_000u64.to_be_bytes();
    let nodes = [
        bucket("users", 3, users.collect()),
        bucket("meta", 0, meta),
        bucket("samples", 0, vec![value(&time, &21.5f64.to_be_bytes())]),
    ];
    Case::with(|db| {
        let content = Tree { seq: 0, nodes: nodes.into() };
        Oracle::shared().create(db, &content, Options::default()).unwrap();
    })
}

/// Reads a bucket with the real bbolt.
fn read_bucket(case: &Case, name: &str) -> Tree {
    case.content().bucket(&[name.into()]).unwrap().clone()
}

/// Runs `lines` in a strict mount, which must refuse them. Returns its message.
#[track_caller]
fn strict_refusal(case: &Case, lines: &str) -> String {
    let before = case.content();
    let lines = format!("cd \"$BOLTFS_MOUNT\" && {lines}");
    let output = case.boltfs(&["--strict", "db", "--", "sh", "-c", &lines]);
    assert_eq!(output.code(), Some(125), "{output}");
    assert!(case.content() == before);
    case.sh_ok("rm -f db.boltfs-journal.refused");
    output.to_string()
}

#[test]
fn a_sequence_that_repeats_ids_needs_force() {
    let case = application();
    case.refuses(&["sequence", "db", "users", "2"]);
    case.refuses(&["sequence", "db", "meta/schema", "2"]);
    case.sh_ok("boltfs sequence --force db users 1");
    assert_eq!(read_bucket(&case, "users").seq, 1);
    assert_failed(&case.boltfs(&["sequence", "db", "users", "2"]), 1, "give 3");
}

// Proves V7, V44.
#[test]
fn text_in_place_of_a_binary_number_is_refused_by_strict() {
    let case = application();
    for edit in ["printf 8 >meta/schema", "echo 8 >meta/schema"] {
        assert!(strict_refusal(&case, edit).contains("boltfs value --int 8"));
    }
    assert!(strict_refusal(&case, "printf {} >users/21").contains("0x0000000000000015"));
    for (arguments, expected) in [
        ("--int 10", 10u64.to_be_bytes()),
        ("--int -2 --little-endian", (-2i64).to_le_bytes()),
        ("--float 0.1", 0.1f64.to_be_bytes()),
    ] {
        case.sh_ok(&format!(
            "boltfs --strict db mnt
             boltfs value {arguments} >mnt/meta/schema
             boltfs umount mnt"
        ));
        let stored = &read_bucket(&case, "meta").nodes[&b"schema"[..]];
        assert!(*stored == Node::Value(expected.to_vec()), "{arguments}");
    }
    let too_long = case.boltfs(&["value", "--int", "256", "--bytes", "1"]);
    assert_failed(&too_long, 1, "from -128 to 255");
}

// Proves C8, N7.
#[test]
fn tools_make_temporary_files_and_backups_beside_a_binary_key() {
    for edit in [
        "sed -i s/old/new/ $f
         boltfs diff mnt >patch || true
         boltfs discard mnt
         patch -d mnt -p1 <patch",
        "jq '.name = \"new\"' $f >$f.tmp && mv $f.tmp $f",
        "sed -i.bak s/old/new/ $f
         grep old mnt/users/*.bak
         grep 'bak.*leftover' mnt/.boltfs/pending
         rm $f.bak",
    ] {
        let case = application();
        let mut expected = read_bucket(&case, "users");
        let new = Node::Value(br#"{"name":"new"}"#.to_vec());
        expected.nodes.insert(1u64.to_be_bytes().to_vec(), new);
        case.sh_ok(&format!(
            "f=mnt/users/{ONE}
             boltfs --strict db mnt
             {edit}
             boltfs umount mnt"
        ));
        assert!(read_bucket(&case, "users") == expected, "{edit}");
    }
}

// Proves N7.
#[test]
fn a_committed_backup_keeps_its_name() {
    commit_unsafe_edits();
    application()
        .sh(&format!(
            "boltfs db mnt
             sed -i.bak s/old/new/ mnt/users/{ONE}
             boltfs umount mnt
             boltfs ls db users | grep -x users/{ONE}.bak
             boltfs mv db users/{ONE}.bak users/{ONE}
             boltfs cat db users/{ONE} | grep old"
        ))
        .expect_success();
}

// Proves C9.
#[test]
fn floats_and_binary_keys_are_decoded() {
    let case = application();
    let key = "the key can be a number: 1700000000 (2023-11-14T22:13:20Z)\n";
    for read in [
        "boltfs cat --decoded db 'samples/*'",
        "boltfs db mnt; cat mnt/.boltfs/decoded/samples/*; boltfs umount mnt",
        "boltfs db mnt
         f=$(echo mnt/samples/*)
         boltfs value --float 21.5 >$f
         cat mnt/.boltfs/decoded/samples/*
         boltfs umount mnt",
    ] {
        let text = case.sh_ok(read).text();
        assert!(text.starts_with("can be a float64, big-endian: 21.5\n"));
        assert!(text.ends_with(key), "{text}");
    }
    let json = case.sh(&format!(
        "boltfs cat --decoded db users/{ONE} | jq -r .name; boltfs key --decoded {ONE} a"
    ));
    let expected = format!("old\n{ONE}\ta number: 1\na\n");
    assert!(json.to_string().contains("the key can be a number: 1\n"));
    assert_eq!(json.expect_success().text(), expected);
}

#[test]
fn the_error_for_a_missing_path_suggests_its_encoded_name() {
    let case = application();
    for (line, name) in [
        ("get db users 1", "users/0x0000000000000001"),
        ("ls db users/0000000000000002", "users/0x0000000000000002"),
        ("rm db users/2", "users/0x0000000000000002"),
        ("put db meta/75% /dev/null", "meta/75%25"),
    ] {
        let args: Vec<_> = line.split(' ').collect();
        assert_failed(&case.boltfs(&args), 1, name);
    }
    let restore = case.boltfs(&["restore", "db", "new"]);
    assert_failed(&restore, 2, "boltfs etcd restore --help");
    assert_failed(&case.boltfs(&["import", "files"]), 1, "boltfs load --help");
}
