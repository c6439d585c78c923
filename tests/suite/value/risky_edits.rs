//! The warnings that stop no commit, and the new values whose format makes them unsafe.

use crate::common::case::Case;

/// Runs `lines` with `--strict`. `raw PATH BYTES` stores a value. `warns TEXT COMMAND…` asserts
/// that the command commits with that warning, and `quiet COMMAND…` that it has none.
#[track_caller]
fn run(lines: &str) {
    Case::new().with_undo_records().sh_ok(&format!(
        r#"raw() {{ printf "$2" | BOLTFS_STRICT=0 boltfs put -p db $1 2>/dev/null; }}
           warns() {{ "${{@:2}}" 2>msgs; grep -q committed msgs; grep "warning: .*$1" msgs; }}
           quiet() {{ "$@" 2>msgs; not grep warning: msgs; }}
           edit() {{ boltfs db -- sh -ec "cd \$BOLTFS_MOUNT; $1"; }}
           export BOLTFS_STRICT=1
           {lines}"#
    ));
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_new_value_is_compared_with_the_format_of_its_neighbors() {
    for (value, format) in [
        (r#"{"a":1}"#, "JSON objects"),
        (r"\3\4\0\2", "gob"),
        (r"\201\241k\1", "MessagePack"),
        (r"\n\3abc", "protobuf"),
    ] {
        run(&format!(
            r#"raw r/a '{value}'
               printf text | quiet boltfs put db r/single
               boltfs rm db r/single
               raw r/b '{value}'
               printf '{value}' | quiet boltfs put db r/c
               not boltfs put db r/new </dev/null 2>msgs
               grep 'is empty, but the other values of its bucket are {format}' msgs
               cp db uniform
               printf '\377\377' | warns 'has another format.* {format}' boltfs put db r/new
               printf text | quiet boltfs put db r/mixed
               cp uniform db
               echo '{{"path":"r/new","text":"80"}}' >line
               if [ '{format}' = 'JSON objects' ]; then
                   warns 'another format' boltfs load db <line
               else
                   not boltfs load db <line 2>msgs
                   grep 'is text, but' msgs
               fi"#
        ));
    }
}

#[test]
fn text_is_safe_if_any_value_of_a_large_bucket_is_text() {
    run(r#"for n in $(seq 300); do echo "{\"path\":\"r/k$n\",\"base64\":\"AwQAAg==\"}"; done |
               boltfs load db
           raw r/version one
           printf two | quiet boltfs put db r/other"#);
}

// Proves V46.
#[test]
fn a_json_member_with_another_type_gets_a_warning() {
    run(r#"raw b/plain '{"port":80,"tls":null}'
           raw b/prefixed '\1{"port":80}'
           echo '{"port":81,"tls":true}' | quiet boltfs put db b/plain
           for key in plain prefixed; do
               echo '{"port":"http"}' |
                   warns 'port was a number and is a string' boltfs put --values all db b/$key
           done
           quiet boltfs undo db"#);
}

// Proves V46.
#[test]
fn a_resized_text_in_an_unknown_format_is_unsafe() {
    run(r#"raw b/k '\377\376\0\6viewer\0\6viewer\1'
           quiet edit 'LC_ALL=C sed -i s/viewer/editor/g b/k'
           not 125 edit 'LC_ALL=C sed -i s/editor/admin/g b/k' 2>msgs
           grep 'the text at byte 4 .* another length' msgs
           printf '\377\376\0\4root\0\4root\1' | quiet boltfs put db b/k"#);
}

// Proves V46.
#[test]
fn every_lowered_sequence_gets_a_warning() {
    run(r#"quiet boltfs sequence db b 9
           warns 'lowered from 9' boltfs sequence --force db b 8
           grep 'hint: raise the sequence: boltfs sequence .*db b 9' msgs
           warns 'lowered from 8' edit 'cp -a b c; setfattr -n user.bbolt.sequence -v 7 c
               rm -r b; mv c b'
           raw old/k value
           warns 'lowered from 7' edit 'rm -r b; mv old b'"#);
}

// Proves V47.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_change_to_a_bucket_of_bolthold_or_storm_names_reindex() {
    run(r#"raw Job/1 one
           raw Job/2 two
           raw _index:Job:Status/0x040c000161 keys
           raw User/0x060c0003616e6e ann
           raw Task/1 one
           raw Task/__storm_metadata/codec json
           raw Jo/1 one
           printf new | quiet boltfs put db Jo/1
           printf new | quiet boltfs put db _index:Job:Status/0x040c000161
           for change in 'put db Job/1' 'rm db Job/2' 'put db User/carol' 'rm -r db Job'; do
               warns 'belongs to bolthold' boltfs $change <<<new
               grep "^hint: .*bolthold's ReIndex" msgs
           done
           warns 'belongs to storm' edit 'mv Task/1 Task/2'
           grep "^hint: .*storm's ReIndex" msgs"#);
}
