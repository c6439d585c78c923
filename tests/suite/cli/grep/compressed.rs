//! Compressed values in a search without `--decoded`, and those of several members or a large size.

use std::fs;

use crate::common::case::Case;
use crate::common::environment::commit_unsafe_edits;
use crate::common::fs::{database, tree, value};
use crate::common::rng::seeded;
use crate::common::tree::{Node, Tree};

#[track_caller]
fn run(case: &Case, lines: &str) {
    commit_unsafe_edits();
    case.sh_ok(&format!("store() {{ boltfs put -p --raw db $1 2>/dev/null; }}\n{lines}"));
}

// Proves U741.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_compressed_value_is_listed_only_if_its_content_has_no_match() {
    run(
        &Case::new(),
        r#"record() { printf '{"owner":"%s","note":"%s"}' "$1" "$(echo 'keep & co'{1..30})"; }
           seq -f "{\"path\":\"b/a%g\",\"base64\":\"$(record other | gzip | base64 -w0)\"}" 20 | boltfs load db
           boltfs ls db b >expected
           record 'keep&co' | gzip | store b/gzip
           record 'keep&co' | xz | store b/xz
           record 'keep\u0026co' | gzip | store b/escaped
           { echo first | gzip; record 'keep&co' | gzip; } | store b/second
           { echo first | gzip; record 'keep&co' | gzip | head -c -12; } | store b/second-damaged
           { head -c 5000000 /dev/zero; record 'keep&co'; } | gzip | store b/large
           # Valid S2, but not snappy: the last copy repeats the offset of the one before it.
           printf '\x14\x0cabcd\x11\x04\x11\0' | store b/s2
           for pattern in 'keep&co' '"owner":"keep&co"' '"owner": "keep&co"'; do
               not 2 boltfs grep -L db "$pattern" b >listed 2>msgs
               cmp listed expected; grep '4 values' msgs
               test "$(boltfs grep -l db "$pattern" b | xargs)" = 'b/escaped b/gzip b/second'
           done
           for option in --force --raw; do
               not boltfs grep -L $option db 'keep&co' b/xz >listed; test -s listed
           done
           not 2 boltfs grep -L --decoded db 'keep&co' b/s2"#,
    );
}

#[test]
fn random_bytes_that_start_like_a_stream_are_listed() {
    const STARTS: [&[u8]; 3] = [b"", b"\x78\x9c", b"\x1f\x8b\x08\0"];
    seeded(0x0bad_2001, 10, |_, rng| {
        let mut values = Tree::default();
        for n in 0..400 {
            let noise = (0..*rng.pick(&[8, 32, 300])).map(|_| rng.next() as u8);
            let bytes: Vec<u8> = STARTS[n % 3].iter().copied().chain(noise).collect();
            values.nodes.insert(format!("k{n}").into(), value(bytes));
        }
        let content = tree([("b", Node::Bucket(values))]);
        let case = Case::with(|db| fs::write(db, database(&content, 4096)).unwrap());
        let output = case.boltfs(&["grep", "-L", "db", "keep@example.org"]);
        assert_eq!((output.code(), output.text().lines().count()), (Some(1), 400), "{output}");
    });
}

// Proves V1103.
#[test]
#[ignore = "slow: scripts/test --all"]
fn all_members_are_decoded_up_to_a_limit_that_is_named() {
    run(
        &Case::new(),
        r#"for program in gzip zstd; do
               for part in 'one\ntw' 'o\n' '' 'three\n'; do printf "$part" | $program; done >value
               store b/a <value
               boltfs cat --decoded db b/a | sed '1d; s/^  //' | cmp - <($program -d <value)
               boltfs grep -q --decoded db two b/a
               for n in 1 2; do printf '\x0a\x05user%s' $n | $program; done | store b/a
               test $(boltfs cat --decoded db b/a | grep -c '1: "user[12]"') = 2
               for n in 1 2; do printf '{"id":%s}' $n | $program; done | store b/a
               test $(boltfs grep -c --decoded db '"id": [12]' b/a) = 2
               { cat value; printf end; } | store b/a
               boltfs cat --decoded db b/a | tail -1 | grep 0x656e64
               head -c 3000000 /dev/zero | $program >half
               cat half half | store b/a
               boltfs cat --decoded db b/a | grep "$program.*4 MiB"
           done
           head -c 5000000 /dev/zero | gzip | store b/a
           boltfs cat --decoded db b/a | grep 'gzip.*4 MiB'
           head -c 4300000 /dev/urandom | gzip -1 | store b/a
           boltfs cat --decoded db b/a | grep 'gzip.*4 MiB'"#,
    );
}
