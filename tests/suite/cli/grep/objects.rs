//! Searches of Kubernetes objects: data in Base64, and objects that cannot be decrypted or decoded.

use crate::common::TempDir;
use crate::common::case::Case;
use crate::common::environment::commit_unsafe_edits;
use crate::common::fixture::copy_content;
use crate::etcd::support::keys::unpack;

/// Bash functions. `secret NAME` stores a Secret whose field `data.a` is the input, as protobuf.
/// `json_secret NAME` stores it as JSON.
const FUNCTIONS: &str = r#"
    dir=.etcd/registry/secrets/test
    manifest() {
        printf '{"apiVersion":"v1","kind":"Secret","metadata":{"name":"%s","namespace":"test"},' $1
        printf '"data":{"a":"%s"}}' "$(base64 -w0)"
    }
    secret() { manifest $1 | boltfs put -p --force db $dir/$1; }
    json_secret() { manifest $1 | boltfs put -p --raw --force db $dir/$1; }
"#;

#[track_caller]
fn run(lines: &str) {
    commit_unsafe_edits();
    Case::cluster().sh_ok(&format!("{FUNCTIONS}{lines}"));
}

// Proves U1621.
#[test]
fn the_secrets_of_a_real_cluster_are_searched_decoded() {
    for (fixture, name) in [("k136.snap.db", "default/s1"), ("k134-cbor.db", "shop/db-password")] {
        let dir = TempDir::new("secrets");
        Case::with(|db| copy_content(&unpack(fixture, &dir), db)).sh_ok(&format!(
            r#"dir=.etcd/registry/secrets; key=$dir/{name}
               test "$(boltfs grep -l db hunter2 $dir)" = $key
               boltfs grep -L db hunter2 $dir >listed; not grep $key listed
               test "$(boltfs grep -c db '^hunter2$' $key)" = 1
               test "$(boltfs grep --decoded db hunter2 $key)" = hunter2
               boltfs cat db $key >shown; boltfs cat --decoded db $key >decoded
               cmp -n $(wc -c <shown) shown decoded
               grep -A1 -e '^--- data.password' decoded | grep -x hunter2
               boltfs grep -v db absent $key | cmp - shown"#
        ));
    }
}

// Proves U1621.
#[test]
fn no_option_but_decoded_prints_data_that_is_in_base64() {
    run(r#"printf 'host=db.old.example password=hunter2' | secret text
        printf 'host=db.old.example password=hunter2' | json_secret json
        printf '{\n  "user": "bob",\n  "password": "hunter2"\n}\n' | secret spaced
        printf '{"user":"bob","password":"hunter2"}' | secret compact
        for pattern in 'db.old.example.*' '"user":"bob".*' '"user": "bob"'; do
            for options in -s -a -o -A9 '--values all'; do
                boltfs grep $options db "$pattern" $dir >out 2>msgs
                test ! -s out; not grep hunter2 msgs
                test $(grep -c ': data in Base64 matches$' msgs) = 2
            done
            test $(boltfs grep -l db "$pattern" $dir | wc -l) = 2
            test $(boltfs grep -L db "$pattern" $dir | wc -l) = 2
        done
        test $(boltfs grep -lF db db.old.example $dir | wc -l) = 2
        test $(boltfs grep -l --decoded db '"user":"bob"' $dir | wc -l) = 2"#);
}

// Proves U1621.
#[test]
fn only_the_data_of_secrets_and_the_binary_data_of_config_maps_are_decoded() {
    run(r#"object() {
            printf '{"apiVersion":"%s","kind":"%s","metadata":{"name":"%s"},"%s":{"a":"%s"}}' \
                $2 $3 $1 $4 $(printf needle | base64) | boltfs put -p --force db $dir/$1
        }
        object binary v1 ConfigMap binaryData
        object text v1 ConfigMap data
        object custom example.com/v1 Secret data
        test "$(boltfs grep -l db needle $dir)" = $dir/binary
        # Only the stored bytes have the prefix, and both names on one line.
        printf needle | secret web
        for pattern in k8s 'web.*test'; do
            boltfs grep -qa --raw db "$pattern" $dir/web
            not boltfs grep -L db "$pattern" $dir/web >out 2>&1; test "$(cat out)" = $dir/web
        done
        # The text and the data both match.
        printf web | secret web
        test $(boltfs grep -c db web $dir/web) = 2; test $(boltfs grep -cm1 db web $dir/web) = 1"#);
}

// Proves U1621.
#[test]
fn data_is_also_searched_decompressed_and_unescaped() {
    run(r#"printf 'https://db.old.example/a\n%.0s' {1..99} | gzip | secret packed
        printf %s '{"url":"https:\/\/db.old.example\/a"}' | secret escaped
        seq 99 | gzip | secret other
        test "$(boltfs grep -LF db db.old.example/a $dir)" = $dir/other
        for options in -s --decoded; do
            test "$(boltfs grep -lF $options db db.old.example/a $dir | xargs)" = "$dir/escaped $dir/packed"
        done"#);
}

// Proves U741.
#[test]
fn an_object_that_cannot_be_decrypted_or_decoded_is_not_listed() {
    run(r#"printf a | secret sound
        store() { boltfs put -p --raw --force db $dir/$1; }
        printf 'k8s:enc:aescbc:v1:key1:opaque' | store encrypted
        printf 'k8s\0\x0a\x09\x0a\x02v9\x12\x03Foo\x12\0\x1a\0\x22\0' | store unknown
        printf 'k8s\0\x0a\x0c\x0a\x02v1\x12\x06Secret\x12\x02\x0a\x7f\x1a\0\x22\0' | store damaged
        boltfs cat --raw db $dir/sound | head -c 30 | store truncated
        for options in -L '-L --decoded' '-L --values all'; do
            for name in encrypted unknown damaged truncated; do
                not 2 boltfs grep $options db bob@example.org $dir/{$name,sound} >listed 2>msgs
                test "$(cat listed)" = $dir/sound; grep -e --force msgs
            done
            not 2 boltfs grep $options db bob@example.org $dir >listed; test "$(cat listed)" = $dir/sound
            not boltfs grep $options --force db bob@example.org $dir >listed; test $(wc -l <listed) = 5
        done
        not boltfs grep -L --raw db bob@example.org $dir >listed; test $(wc -l <listed) = 5
        boltfs grep -L db aescbc $dir/encrypted
        test "$(boltfs cat --decoded db $dir/encrypted)" = k8s:enc:aescbc:v1:key1:opaque"#);
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn the_decoded_fields_of_an_object_have_a_limit() {
    run(r#"field=$(head -c 3000000 /dev/zero | tr '\0' x | gzip | base64 -w0)
        { printf 'apiVersion: v1\nkind: Secret\nmetadata: {name: a}\ndata:\n'
          seq -f "  f%g: $field" 20; } | boltfs put -p --force db $dir/a
        boltfs cat --decoded db $dir/a >shown
        test $(wc -c <shown) -lt 9000000; tail -1 shown | grep '4 MiB'
        not 2 boltfs grep -L --decoded db absent $dir"#);
}
