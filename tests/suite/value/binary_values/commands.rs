//! Mounts and commands with `--values json`, on the databases of real programs.

use std::fs;

use crate::common::case::Case;
use crate::common::environment::commit_unsafe_edits;

/// Vault's `config/latest_config`, and the same with the node ID "vault-1".
const OLD: &[u8] = b"\x08\x01\x12\x15\x12\x03one\x1a\x0e127.0.0.1:8201";
const NEW: &[u8] = b"\x08\x01\x12\x19\x12\x07vault-1\x1a\x0e127.0.0.1:8201";

/// Returns the value that bbolt reads at `key` of the bucket `config`.
fn config_value(case: &Case, key: &str) -> Option<Vec<u8>> {
    let content = case.content();
    let value = content.value(&[b"config".to_vec()], key.as_bytes());
    value.map(<[u8]>::to_vec)
}

// Proves V19.
#[test]
fn utf_16_is_encoded_with_a_byte_order_mark_and_refused_without() {
    let case = Case::of_program("vault");
    case.sh_ok(
        "k=config/latest_config
         boltfs cat --values json db $k | sed s/one/vault-1/ >edited
         cp db before
         for order in LE BE; do
             iconv -t UTF-16$order edited >saved
             for key in $k config/new; do
                 not boltfs put --values json db $key saved 2>msgs
                 grep 'byte order mark' msgs
             done
         done
         boltfs --values json db mnt; cp saved mnt/$k; not boltfs umount mnt; boltfs umount --discard mnt
         cmp db before
         iconv -t UTF-16 edited | boltfs put --values json db $k",
    );
    assert_eq!(config_value(&case, "latest_config").as_deref(), Some(NEW));
}

/// An application may store UTF-16 itself, and a small number looks like it.
// Proves V19.
#[test]
fn utf_16_that_stands_for_no_binary_value_is_stored_as_written() {
    Case::of_program("vault").sh_ok(
        r#"store() {
               boltfs put -p --values json db $1 saved
               boltfs cat --raw db $1 | cmp - saved
           }
           for n in 1 2; do
               printf '{"name":"%s"}' $n | iconv -t UTF-16LE >saved
               store wide/a; store wide/$n
           done
           printf 'A\0' >saved; store numbers/short
           printf '{\0\0\0\0\0\0\0' >saved; store numbers/long"#,
    );
}

// Proves T37, V19, V22.
#[test]
#[ignore = "slow: scripts/test --all"]
fn every_way_to_edit_stores_protobuf() {
    commit_unsafe_edits();
    let ways = [
        "boltfs --values json --strict db mnt; sed -i s/one/vault-1/ mnt/$k; boltfs umount mnt",
        r#"boltfs -o values=json db mnt
           jq -S '."2"."2" = "vault-1"' mnt/$k >mnt/config/t
           mv mnt/config/t mnt/$k
           boltfs umount mnt"#,
        r#"boltfs --values json db mnt
           sed -i s/one/x/ mnt/$k
           boltfs commit mnt
           sed 's/"x"/"vault-1"/' mnt/$k >t
           cp t mnt/$k
           boltfs umount mnt"#,
        "boltfs cat --values json db $k | sed s/one/vault-1/ | boltfs put --values json db $k",
        r#"boltfs export --values json db files
           sed -i s/one/x/ files/$k
           boltfs apply files
           sed -i 's/"x"/"vault-1"/' files/$k
           boltfs apply files"#,
        "boltfs export --values json db files
         sed -i s/one/vault-1/ files/$k
         printf 1 | boltfs put db config/other
         boltfs apply --merge files",
    ];
    for way in ways {
        let case = Case::of_program("vault");
        let lines = format!("k=config/latest_config\n{way}");
        case.sh_ok(&lines);
        assert_eq!(config_value(&case, "latest_config").unwrap(), NEW, "{way}");
    }
}

// Proves V18, V21.
#[test]
#[ignore = "slow: scripts/test --all"]
fn rewriting_and_copying_all_values_changes_no_byte() {
    for (program, bucket, word) in [
        ("consul", "logs", "10.0.0.7"),
        ("containerd", "v1", "2026-12-17T"),
        ("docker", "libnetwork", "\"Count\": 1"),
        ("vault", "config", "\"one\""),
    ] {
        let case = Case::of_program(program);
        let before = case.content();
        case.sh_ok(&format!(
            r"boltfs --values json --strict db mnt
              grep -rq '{word}' mnt/{bucket}
              # The size of each file is the length of its content.
              find mnt/{bucket} -type f -printf '%s ' -exec wc -c {{}} \; |
                  awk '$1 != $2 {{exit 1}}'
              cp -r mnt/{bucket} mnt/copy
              for file in $(grep -rl '{word}' mnt/{bucket}); do
                  jq -S . $file >t
                  cp t $file
              done
              boltfs umount mnt"
        ));
        let after = case.content();
        let original = before.bucket(&[bucket.into()]).unwrap();
        for name in [bucket, "copy"] {
            original.assert_same(after.bucket(&[name.into()]).unwrap(), program);
        }
    }
}

// Proves V21.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_copied_or_moved_file_stays_binary() {
    let ways = [
        ("cp $k $new", OLD),
        ("mv $k $new", OLD),
        ("cp $k $new; sed -i s/one/vault-1/ $new", NEW),
        ("mv $k $new; sed -i s/one/vault-1/ $new", NEW),
    ];
    for (way, expected) in ways {
        for (start, end) in [
            ("boltfs --values json --strict db mnt; cd mnt", "boltfs umount mnt"),
            ("boltfs export --values json db files; cd files", "boltfs apply files"),
        ] {
            let case = Case::of_program("vault");
            let lines =
                format!("k=config/latest_config new=config/new; {start}; {way}; cd ..; {end}");
            case.sh_ok(&lines);
            assert_eq!(config_value(&case, "new").unwrap(), expected, "{lines}");
        }
    }
}

// Proves V21.
#[test]
fn a_key_keeps_its_encoding_and_plain_json_stays_plain() {
    let case = Case::of_program("vault");
    case.sh_ok(
        r#"
        printf '\201\241k\001' | boltfs put db config/packed
        printf '{"a":1}' | boltfs put db config/plain
        boltfs --values json db mnt
        cd mnt/config
        cp latest_config packed
        cp plain copy
        printf '{"b":2}' >new
        cd ../..
        boltfs umount mnt
    "#,
    );
    let packed = b"\x82\xa11\x01\xa12\x82\xa12\xa3one\xa13\xae127.0.0.1:8201";
    assert_eq!(config_value(&case, "packed").unwrap(), packed);
    assert_eq!(config_value(&case, "copy").unwrap(), b"{\"a\":1}");
    assert_eq!(config_value(&case, "new").unwrap(), b"{\"b\":2}");
}

// Proves V20, V21.
#[test]
#[ignore = "slow: scripts/test --all"]
fn json_that_cannot_be_encoded_is_not_committed() {
    let field = "2.2: expected a string";
    let unknown = "its place shows no encoding";
    let edits = [
        ("sed -i 's/\"one\"/1/' $k", field),
        (": >$k", "the file is empty"),
        ("sed 's/\"one\"/one/' $k >config/new", "this is not JSON"),
        ("jq '.\"3\" = 1' $k >config/new", "3: the stored value lacks this field"),
        // The edits in a copy of a bucket are checked against the original.
        ("cp -r config copy; sed -i 's/\"one\"/[1]/' copy/latest_config", unknown),
        // Simulates a copy from the mount of another database.
        ("jq -n '{Index: 7}' >config/new", "Index: the name of a protobuf field"),
        ("mkdir other; jq -n '{Index: 7}' >other/new", unknown),
    ];
    for (edit, message) in edits {
        let case = Case::of_program("vault");
        let before = fs::read(case.db()).unwrap();
        case.sh_ok(&format!(
            "k=config/latest_config
             boltfs --values json db mnt
             (cd mnt; {edit})
             not boltfs umount mnt 2>msgs
             grep -F '{message}' msgs
             boltfs umount --discard mnt
             boltfs export --values json db files
             (cd files; {edit})
             not boltfs apply files 2>msgs
             grep -F '{message}' msgs"
        ));
        assert!(fs::read(case.db()).unwrap() == before, "{edit}");
    }
}

// Proves V20, V21.
#[test]
fn put_stores_json_that_cannot_be_encoded_only_with_force() {
    let case = Case::of_program("vault");
    case.sh_ok(
        "printf '{\"1\":[[]]}' >json
         not boltfs put --values json db config/latest_config json
         boltfs put --values json --force db config/latest_config json 2>msgs
         grep 'cannot decode the file as written' msgs",
    );
    assert_eq!(config_value(&case, "latest_config").unwrap(), b"{\"1\":[[]]}");
}

// Proves V20.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_guessed_encoding_is_stored_only_with_force_and_a_warning() {
    for way in [
        "boltfs put --values json $force db $k new",
        "boltfs --values json $force db -- sh -c \"cp new \\$BOLTFS_MOUNT/$k\"",
        "rm -rf files; boltfs export --values json db files; cp new files/$k
         boltfs apply $force files",
    ] {
        let case = Case::of_program("vault");
        let run = |force: &str| case.sh(&format!("k=config/latest_config force={force}\n{way}"));
        case.sh_ok("boltfs cat --values json db config/latest_config | jq '.\"3\" = 20' >new");
        let refused = run("");
        assert!(!refused.is_success(), "{way}");
        assert!(refused.stderr.contains("3: the stored value lacks"), "{refused}");
        assert_eq!(config_value(&case, "latest_config").unwrap(), OLD);
        case.sh_ok("rm -f db.boltfs-journal");
        let forced = run("--force").expect_success();
        assert!(forced.stderr.contains("warning: config/latest_config: "), "{forced}");
        let expected = [OLD, b"\x18\x14"].concat();
        assert_eq!(config_value(&case, "latest_config").unwrap(), expected);
    }
}

// Proves V7.
#[test]
fn a_number_that_is_rounded_inside_a_binary_value_is_unsafe() {
    Case::new()
        .sh(r#"
            printf '\001{"id":9007199254740993}' | boltfs put db b/k
            boltfs --values json db mnt
            sed -i s/993/992/ mnt/b/k
            grep 'number 9007199254740993 was rounded' mnt/.boltfs/pending
            boltfs umount --discard mnt
        "#)
        .expect_success();
}

// Proves V22.
#[test]
#[ignore = "slow: scripts/test --all"]
fn recovery_needs_the_same_values_option() {
    for recover in ["--recover", "--recover-partial"] {
        let case = Case::of_program("vault");
        case.sh_ok(&format!(
            "boltfs --values json db mnt
             sed -i s/one/vault-1/ mnt/config/latest_config
             kill -9 $(jq .pid mnt/.boltfs/info)
             flock db true
             not boltfs umount mnt
             boltfs journal db.boltfs-journal >msgs
             grep 'with --values json' msgs
             not boltfs {recover} db mnt 2>msgs
             grep 'hint: to recover them: boltfs .* --values json' msgs
             boltfs {recover} --values json db mnt
             boltfs umount mnt"
        ));
        assert_eq!(config_value(&case, "latest_config").unwrap(), NEW);
    }
}

/// Earlier versions read an export only if its origin has `raw`.
// Proves V22.
#[test]
fn an_export_records_the_form_of_its_values() {
    Case::of_program("vault")
        .sh(r#"
            boltfs export db old
            jq -e '.format == 6 and .values == "binary"' old/.boltfs/origin
            boltfs export --values json db new
            jq -e '.format == 6 and .values == "json"' new/.boltfs/origin
        "#)
        .expect_success();
}

// Proves V18.
#[test]
fn the_keys_of_etcd_are_shown_and_edited_too() {
    let case = Case::cluster();
    case.sh_ok(
        r#"
        printf '\010\001\022\003one' | boltfs put db .etcd/app/a
        boltfs --values json db mnt
        cd mnt/.etcd
        grep -x 'kind: ConfigMap' registry/configmaps/shop/app
        cp app/a app/b
        sed -i s/one/three/ app/a
        cd ../..
        boltfs umount mnt
        boltfs cat db .etcd/app/a .etcd/app/b |
            cmp - <(printf '\b\1\22\5three\b\1\22\3one')
        not boltfs put --values json db .etcd/app/a <(printf '{"2":1}')
    "#,
    );
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn diff_shows_the_fields_that_changed() {
    let case = Case::of_program("vault");
    fs::write(case.join("new"), NEW).unwrap();
    let output = case.sh("
        cp db old
        boltfs put db config/latest_config new
        not boltfs diff old db
        not boltfs diff --values json old db
        # Count the lines of the hex dumps.
        boltfs diff --raw old db | grep -c '^.0000' || true
    ");
    assert_eq!(
        output.expect_success().text(),
        r#"Values a/config/latest_config and b/config/latest_config differ: 25 bytes; 29 bytes
-2.2: "one"
+2.2: "vault-1"
--- a/config/latest_config
+++ b/config/latest_config
@@ -1,7 +1,7 @@
 {
   "1": 1,
   "2": {
-    "2": "one",
+    "2": "vault-1",
     "3": "127.0.0.1:8201"
   }
 }
4
"#
    );
    // Diff a prefix, which JSON does not show, and a format that cannot be edited.
    let output = case.sh(r"
        printf '\001{}' | boltfs put db config/k
        printf a | gzip | boltfs put db config/z
        cp db old
        printf '\003{}' | boltfs put db config/k
        boltfs diff --values json old db | grep '^[-+]' || true
        boltfs db mnt
        printf b | gzip >mnt/config/z
        boltfs diff mnt | grep '^[-+]' || true
        boltfs umount --discard mnt
    ");
    assert_eq!(
        output.expect_success().text(),
        "-$prefix: \"0x01\"\n+$prefix: \"0x03\"\n-  a\n+  b\n"
    );
}
