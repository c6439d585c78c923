//! `boltfs diff --fields`.

use crate::common::case::Case;

/// Each of these runs `edit DIR`, and sets `$sides` to the operands before the paths.
const PLACES: &[&str] = &[
    "boltfs export $view db out; edit out; boltfs apply --output new out >&2; sides='db new'",
    "boltfs export $view db out; edit out; sides='out --'",
    #[cfg(feature = "mount")]
    "boltfs $view db mnt; edit mnt; sides='mnt --'",
];

#[test]
fn the_summary_is_the_same_for_files_exports_and_mounts() {
    let setup = r#"
        rm db
        boltfs load db <<'END'
{"path":"gone/k","text":"old"}
{"path":"orders/a","json":{"status":"PAID","cents":1250,"items":[{"price":1},{"price":1}]}}
{"path":"orders/b","json":{"status":"PAID","cents":9007199254740992,"items":[]}}
{"path":"orders/c","json":{}}
{"path":"orders/in/k","text":"old"}
{"path":"same/k","text":"old"}
END
        edit() (
            cd $1; rm -r gone orders/c; mkdir z; printf new | tee z/k >orders/in/k
            sed -i 's/PAID/paid/; s/1250/1375/; s/992,/993,/; s/"price": 1/"price": 2/' orders/[ab]
        )
        view="#;
    let expected = r#"gone: bucket deleted with all its content
orders: 2 changed, 1 deleted
  (deleted keys)  1  orders/c
  .status         2  "PAID" → "paid"
  .cents          2  such as 1250 → 1375 in orders/a
  .items[].price  1  1 → 2
orders/in: 1 changed
  .  1  "old" → "new"
z: bucket added, 1 added
  (added keys)  1  z/k
"#;
    for place in PLACES {
        let output = Case::new().sh_ok(&format!(
            "{setup}\n{place}
             not boltfs diff --fields $sides
             boltfs diff --fields $sides same
             not 2 boltfs diff --fields $sides nothing
             for other in -q --stat --json; do not 2 boltfs diff --fields $other $sides; done"
        ));
        assert_eq!(output.text(), expected, "{place}");
    }
}

#[test]
fn gob_is_decoded_unless_raw() {
    for place in PLACES {
        let output = Case::new().sh_ok(&format!(
            r#"cp '{}/examples/app.db' db; view='--values all'
               edit() {{ sed -i s/failed/queued/ $1/jobs/0x0000000000000002; }}
               {place}
               not boltfs diff --fields $sides
               if [ -e new ]; then not boltfs diff --fields --raw db new | not grep Status; fi"#,
            env!("CARGO_MANIFEST_DIR")
        ));
        let expected = "jobs: 1 changed\n  .Status  1  \"failed\" → \"queued\"\n";
        assert_eq!(output.text(), expected, "{place}");
    }
}

#[test]
fn jq_finds_each_member_by_its_printed_path() {
    Case::new().sh_ok(
        r#"echo '{"a b":{"1":[1],"if":1},"":1,"é\"\\(":1,"x.y":[[1]],"\u001b":1,"_1":1}' >record
           boltfs put -p db r/k record; cp db new
           sed 's/1\([],}]\)/2\1/g' record | boltfs put new r/k
           not boltfs diff --fields db new | sed -n 's/^  \(.*\)  1  1 → 2$/\1/p' >paths
           [ "$(while read -r path; do jq "$path" record; done <paths | xargs)" = '1 1 1 1 1 1 1' ]"#,
    );
}

#[cfg(feature = "mount")]
#[test]
fn a_mount_reports_moves_sequences_notes_and_large_records() {
    let output = Case::rich().sh_ok(
        r#"{ printf '{"pad":"'; head -c 4200000 /dev/zero | tr '\0' x; printf '","n":1}'; } |
               boltfs put db b/large
           boltfs db mnt
           mv mnt/c/deep mnt/c/moved; setfattr -n user.bbolt.sequence -v 7 mnt/c
           sed -i 's/"n": 1/"n": 2/' mnt/b/large; echo '{' >mnt/b/json
           not boltfs diff --fields mnt | tr -s ' '
           boltfs umount --discard mnt"#,
    );
    let text = output.text();
    for part in ["c: sequence 0 → 7\n", "c/moved: bucket moved from c/deep\n", " .n 1 1 → 2\n"]
    {
        assert!(text.contains(part), "{text}");
    }
    assert!(text.lines().any(|line| line.contains("(note)") && line.contains("JSON")), "{text}");
}

#[cfg(feature = "mount")]
#[test]
fn kubernetes_objects_have_members() {
    let output = Case::cluster().sh_ok(
        r#"cp db old; boltfs db mnt
           sed -i s/10.0.0.99/10.0.0.11/ mnt/.etcd/registry/configmaps/shop/app
           not boltfs diff --fields mnt
           boltfs umount mnt >&2
           not boltfs diff --fields old db .etcd"#,
    );
    let expected = ".etcd/registry/configmaps/shop: 1 changed\n  \
                    .data.database  1  \"10.0.0.99\" → \"10.0.0.11\"\n";
    assert_eq!(output.text(), expected.repeat(2));
}
