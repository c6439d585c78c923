//! Edits that spoil a compressed value, or leave the traces of a text editor in a binary one.

mod generated;

use crate::common::case::Case;

/// Bash functions. `store PATH` stores its input without a check. `refused COMMAND…` asserts that
/// `--strict` refuses the command, and `quiet COMMAND…` that the command has no warning.
const FUNCTIONS: &str = r#"
    line() { printf '{"path":"%s","base64":"%s"}\n' "$1" "$(base64 -w0)"; }
    store() { line "$1" | BOLTFS_STRICT=0 boltfs load db 2>/dev/null; }
    refused() { cp db before; not "$@" 2>msgs; grep 'unsafe edit' msgs; cmp db before; }
    quiet() { "$@" 2>msgs; not grep warning: msgs; }
    export BOLTFS_STRICT=1
"#;

#[track_caller]
fn run(case: Case, lines: &str) {
    case.sh_ok(&format!("{FUNCTIONS}{lines}"));
}

// Proves V1100.
#[cfg(feature = "mount")]
#[test]
fn every_way_to_commit_refuses_a_broken_stream() {
    let lines = r#"seq 300 | gzip | store pages/a
        seq 301 | gzip | head -c 200 >broken
        refused boltfs put db pages/a broken
        refused boltfs put --exact db pages/a broken
        line pages/a <broken | refused boltfs load db
        cp db edited; EDITOR='cp broken' not 125 boltfs edit edited pages/a; cmp db edited
        boltfs export db out; cp broken out/pages/a; refused boltfs apply out
        boltfs db mnt; mv mnt/pages/a mnt/pages/moved; cat broken >mnt/pages/moved
        not boltfs umount mnt; grep 'cannot be decompressed' mnt/.boltfs/pending
        boltfs umount --discard mnt; cmp db before"#;
    run(Case::new(), lines);
}

// Proves V1100.
#[test]
fn any_compressor_may_replace_a_compressed_value() {
    let lines = r#"seq 300 | gzip | store pages/a
        accept() { quiet boltfs put --dry-run db pages/a; }
        seq 9 >named; gzip -c named | accept
        : | gzip | accept
        head -c 5000000 /dev/zero | gzip | accept
        seq 300 | xz | accept
        printf 'BZh9\x17rE8P\x90\0\0\0\0' | accept
        # Snappy that saves no space, zlib with a dictionary, and zstd with a window of 2 GiB.
        printf '\3\10abc' | accept
        printf '\x78\xbb\x02\x4d\x01\x27\x4b\x4c\x4a\x06\0\x02\x4d\x01\x27' | accept
        printf '\x28\xb5\x2f\xfd\0\xa8\x19\0\0abc' | accept
        # A value that was damaged before is no model.
        seq 300 | gzip | head -c 200 | store pages/a
        printf '\xff\0 other' | accept"#;
    run(Case::new(), lines);
}

// Proves V1100.
#[test]
fn a_new_text_is_refused_only_if_all_other_values_are_compressed() {
    let lines = r#"echo '{"a":1}' >plain; gzip <plain >packed
        store docs/a <packed; quiet boltfs put --dry-run db docs/new plain
        store docs/b <packed; refused boltfs put db docs/new plain; grep 'are gzip' msgs
        line docs/new <plain | quiet boltfs load --dry-run db
        quiet boltfs put db docs/c packed
        store docs/small <plain; quiet boltfs put db docs/new plain"#;
    run(Case::new(), lines);
}

// Proves V1102.
#[test]
fn a_record_over_a_compressed_one_is_only_risky_in_a_bucket_with_uncompressed_records() {
    let lines = r#"for record in '\x0a\x05alice\x10\x07' '\x81\xa4name\xa5alice'; do
            printf "$record" >plain
            gzip <plain >packed
            store carts/large <packed; store carts/small <packed
            refused boltfs put db carts/large plain
            # Only a neighbor of the same format shows that the application reads this one.
            printf text | store carts/small
            refused boltfs put db carts/large plain
            store carts/small <plain
            printf text | refused boltfs put db carts/large
            iconv -f latin1 -t utf8 packed | refused boltfs put db carts/large
            boltfs put --dry-run db carts/large plain 2>msgs; grep 'warning: .*compressed' msgs
            head -c 20 packed | refused boltfs put db carts/large
        done"#;
    run(Case::new(), lines);
}

// Proves V1102.
#[test]
fn plain_text_over_a_compressed_value_is_only_risky_in_a_bucket_with_text() {
    let lines = r#"seq 300 | gzip | store carts/large
        : | store carts/empty
        printf '[]' >plain
        refused boltfs put db carts/large plain
        # Only the values before the edit count.
        { line carts/a <plain; line carts/large <plain; } | refused boltfs load db
        printf '[1]' | store carts/small
        for exact in '' --exact; do
            boltfs put $exact --dry-run db carts/large plain 2>msgs; grep 'warning: .*compressed' msgs
        done
        printf 'a\xef\xbf\xbdb' | refused boltfs put db carts/large
        printf 'a\xffb' | refused boltfs put db carts/large
        # Raw snappy has no header by which an application could tell it from text.
        printf '\x2b\x08abc\x9e\x03\0' | store carts/snappy
        refused boltfs put db carts/snappy plain"#;
    run(Case::new(), lines);
}

// Proves V1102.
#[test]
fn plain_text_over_a_compressed_etcd_key_is_unsafe() {
    let lines = r#"seq 300 | gzip | boltfs put -p db /app/large
        printf text | boltfs put db /app/small
        printf text | refused boltfs put db /app/large"#;
    run(Case::cluster(), lines);
}

// Proves V1101.
#[test]
fn the_traces_of_an_editor_are_told_from_correct_binary_values() {
    let lines = r#"edit() { printf "$2" | store b/k; printf "$3" | $1 boltfs put --raw db b/k; }
        session='k9\x97\xfa\0\5admin\3'
        edit refused "$session" "$session\n"
        edit refused "$session" 'k9\x97\xfa\0\5guest\3\n'
        edit refused "$session" 'k9\xef\xbf\xbd\xef\xbf\xbd\0\5guest\3'
        # A counter, JSON after a prefix, a new field of protobuf, and U+FFFD by chance.
        edit env "$session" 'k9\x97\xfa\0\2bo\n'
        edit env '\1\0{"on":true}' '\1\0{"on":false}\n'
        edit env '\x08\1\x10\2' '\x08\1\x10\2\x20\n'
        edit env '\x9c\1\xfe\x80\x11' '\x83\xef\xbf\xbd\x99\2\xc4'
        edit env '\1\0 tenant' '\1\0 te\xef\xbf\xbdt'"#;
    run(Case::new(), lines);
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn large_raw_snappy_is_judged_without_the_memory_for_its_content() {
    const COPY_OF_64_BYTES: &[u8] = b"\xfe\x01\x00";
    const COPIES: usize = 2 << 20;
    let case = Case::new();
    for name in ["a", "b"] {
        // The length of the content, 128 MiB and a byte, and a literal of one byte.
        let start = b"\x81\x80\x80\x40\x00";
        let block = [start, name.as_bytes(), &COPY_OF_64_BYTES.repeat(COPIES)].concat();
        std::fs::write(case.join(name), block).unwrap();
    }
    let lines = "boltfs put -p db blobs/k a
        ulimit -d 100000
        quiet boltfs put db blobs/k b
        boltfs cat db blobs/k | cmp - b
        head -c -1 a >broken; refused boltfs put db blobs/k broken";
    run(case, lines);
}
