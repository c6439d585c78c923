//! The review of changes: `diff` with paths, `-q` and `--json`, and the dry run of a mount.

use std::fs;

use serde_json::{Value, json};

use crate::common::case::Case;
use crate::common::fs::{database, tree, value};
use crate::common::tree::{Node, Tree};

/// Creates `db`, and defines `edit DIR` and `paths ARGUMENT...`, which prints the changed paths.
/// The name of the key 0xff sorts before `k`, and the key itself after it.
const SETUP: &str = r#"
    rm db
    boltfs load db <<'END'
{"path":"a/in/k","text":"old"}
{"path":"a/k","json":{"n":1}}
{"path":"a/0xff","base64":"AP8="}
{"path":"ab/k","text":"old"}
{"path":"gone","sequence":7}
{"path":"gone/k","text":"old"}
{"path":"same/k","text":"old"}
END
    edit() (
        cd $1; printf new | tee a/in/k >ab/k; sed -i s/1/2/ a/k
        rm -r a/0xff gone; mkdir z; printf new >z/k
    )
    paths() { not boltfs diff -q "$@" | awk '{ print $2 }' | xargs; }"#;

/// Makes the edits in each place. `$sides` are then the operands before the paths.
const PLACES: &[&str] = &[
    "boltfs export db out; edit out; boltfs apply --output new out; sides='db new'",
    "boltfs export db out; edit out; sides='out --'",
    #[cfg(feature = "mount")]
    "boltfs db mnt; edit mnt; sides='mnt --'",
];

fn json_lines(text: &str) -> Vec<Value> {
    text.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

// Proves U1630.
#[test]
fn paths_select_changes_in_the_order_of_ls() {
    for place in PLACES {
        Case::new().sh_ok(&format!(
            r#"{SETUP}
               {place}
               set -x
               [ "$(paths $sides)" = 'gone/ z/ a/k a/0xff a/in/k ab/k z/k' ]
               [ "$(paths $sides a)" = 'a/k a/0xff a/in/k' ]
               [ "$(paths $sides z/k a/in/ a/0xff a/in/k gone)" = 'gone/ a/0xff a/in/k z/k' ]
               paths $sides gone/k | grep ^gone/
               boltfs diff $sides same same/k
               for missing in nothing a/nothing gone/nothing a/k/ .boltfs; do
                   not 2 boltfs diff $sides a $missing >printed
                   [ ! -s printed ]
               done
               not boltfs diff -q $sides ab | grep -x '  changed  ab/k  3 → 3 bytes'"#
        ));
    }
}

// Proves U1631.
#[test]
fn json_has_both_sides_with_the_members_of_a_dump() {
    let [old, new] = ["old", "new"].map(|text| json!({ "text": text }));
    let expected = [
        json!({"path": "gone", "kind": "deleted", "old": {"bucket": true, "sequence": 7}}),
        json!({"path": "z", "kind": "added", "new": {"bucket": true, "sequence": 0}}),
        json!({"path": "a/k", "kind": "changed", "old": {"json": {"n": 1}}, "new": {"json": {"n": 2}}}),
        json!({"path": "a/0xff", "kind": "deleted", "old": {"base64": "AP8="}}),
        json!({"path": "a/in/k", "kind": "changed", "old": old, "new": new}),
        json!({"path": "ab/k", "kind": "changed", "old": old, "new": new}),
        json!({"path": "z/k", "kind": "added", "new": new}),
    ];
    for place in PLACES {
        let output = Case::new().sh_ok(&format!("{SETUP}\n{place}; not boltfs diff --json $sides"));
        assert_eq!(json_lines(&output.text()), expected, "{place}");
    }
}

// Proves U1631.
#[cfg(feature = "mount")]
#[test]
fn json_of_a_mount_has_moves_and_whole_names_and_values() {
    let long = "n".repeat(300);
    let output = Case::new().sh_ok(&format!(
        r#"{SETUP}
           echo '{{"path":"a/{long}","base64":"gaFrAQ=="}}' | boltfs load db
           boltfs db mnt; mv mnt/gone mnt/moved; rm mnt/a/nnn*
           head -c 5000000 /dev/zero | tr '\0' x >mnt/a/large
           not boltfs diff --json --values all mnt -- gone/k a/{long} a/large"#
    ));
    let bucket = json!({"bucket": true, "sequence": 7});
    let packed = json!({"base64": "gaFrAQ==", "shown": {"k": 1}});
    let expected = [
        json!({"path": "moved", "kind": "moved", "from": "gone", "old": bucket, "new": bucket}),
        json!({"path": "a/large", "kind": "added", "new": {"text": "x".repeat(5_000_000)}}),
        json!({"path": format!("a/{long}"), "kind": "deleted", "old": packed}),
    ];
    assert!(json_lines(&output.text()) == expected, "{:.900}", output.text());
}

// Proves U1631.
#[cfg(feature = "mount")]
#[test]
fn json_has_the_fields_that_a_mount_or_an_export_shows() {
    for start in ["boltfs --values all db mnt", "rmdir mnt; boltfs export --values all db mnt"] {
        let output = Case::new().sh_ok(&format!(
            r#"echo '{{"path":"b/packed","base64":"gaFrAQ=="}}' | boltfs load db
               {start}; sed -i s/1/2/ mnt/b/packed; not boltfs diff --json mnt"#
        ));
        let change = &json_lines(&output.text())[0];
        assert_eq!(change["old"]["shown"], json!({"k": 1}), "{start}");
        assert_eq!(change["new"]["shown"], json!({"k": 2}), "{start}");
    }
}

// Proves U1630.
#[cfg(feature = "mount")]
#[test]
fn two_dashes_start_the_paths_only_after_all_sides() {
    Case::new().sh_ok(&format!(
        r#"{SETUP}
           cp -- db -old; printf x | boltfs put -p db -- -b/k
           set -x
           [ "$(paths -- -old db)" = '-b/ -b/k' ]
           [ "$(paths db -- -old)" = -b/ ]
           [ "$(paths ./-old db -- -b/k)" = -b/k ]
           [ "$(paths ./-old db '*/k')" = -b/k ]
           boltfs db mnt; printf y >mnt/a/later; boltfs commit mnt; rm mnt/a/later
           [ "$(paths mnt -- a/later)" = a/later ]
           not 2 boltfs diff mnt a
           not 2 boltfs diff --raw mnt -- a
           not 2 boltfs diff mnt -- 'a/*'"#
    ));
}

// Proves U1630, U1631.
#[cfg(feature = "mount")]
#[test]
fn etcd_keys_are_selected_and_ordered_alike_in_a_mount_and_in_files() {
    Case::cluster().sh_ok(
        r#"for key in /a/b/c /a/b-c /a/d /z .etcd/%noslash/n; do printf old | boltfs put db $key; done
           cp db old; boltfs --etcd db mnt
           printf new | tee mnt/a/b/c mnt/a/b-c mnt/z >mnt/%noslash/n; rm mnt/a/d
           not boltfs diff --json mnt | sed 's,"path":",&.etcd/,' >pending
           not boltfs diff -q mnt -- /a/d | grep 'deleted  a/d  3 bytes'
           boltfs umount mnt
           not boltfs diff --json old db .etcd | diff - pending
           jq -r .path pending | diff - <(boltfs ls -R old .etcd | grep -Fxf <(jq -r .path pending))
           [ "$(not boltfs diff --json old db /a/b | jq -r .path)" = .etcd/a/b/c ]"#,
    );
}

// Proves U1630.
#[test]
fn damage_outside_of_the_paths_is_not_read() {
    Case::of_fixture("page-zeroed.db").sh_ok(
        "not 2 boltfs diff db db bad
         boltfs diff db db $(boltfs ls db | grep -vx bad/ | grep .)",
    );
}

/// The changes are read and printed in batches.
#[test]
fn many_changes_are_all_listed_once() {
    const COUNT: usize = 12_000;
    let content = |absent: usize, text: &str| {
        let keys = (0..COUNT).filter(|n| n % 3 != absent);
        let nodes = keys.map(|n| (format!("k{n:05}").into_bytes(), value(text))).collect();
        database(&tree([("b", Node::Bucket(Tree { seq: 0, nodes }))]), 4096)
    };
    let case = Case::with(|db| fs::write(db, content(0, "old")).unwrap());
    fs::write(case.join("new"), content(1, "new")).unwrap();
    let text = case.sh_ok("not boltfs diff -q db new | awk '{ print $1, $2 }'").text();
    let expected =
        (0..COUNT).map(|n| format!("{} b/k{n:05}", ["added", "deleted", "changed"][n % 3]));
    assert!(text.lines().eq(expected), "{text:.900}");
}

// Proves U1632.
#[cfg(feature = "mount")]
#[test]
fn the_dry_run_of_a_mount_lists_its_changes_as_rm_does() {
    Case::new().sh_ok(&format!(
        r#"{SETUP}
           boltfs rm -rn db a/k gone >expected; grep a/k expected
           boltfs -n db -- sh -c 'cd $BOLTFS_MOUNT; rm -r a/k gone' | diff - expected
           boltfs -n db mnt; rm -r mnt/a/k mnt/gone
           boltfs commit mnt | diff - expected
           boltfs umount mnt | diff - expected
           boltfs db mnt; rm mnt/a/k; boltfs umount mnt | diff - /dev/null"#
    ));
}
