//! Correct scripts that get no alarm, each beside the nearest wrong one that does.

use crate::common::case::Case;

/// Bash functions. `key PATH FILE` prints the line that stores the bytes of FILE at PATH.
const FUNCTIONS: &str = r#"
    key() { printf '{"path":"%s","base64":"%s"}\n' "$1" "$(base64 -w0 "$2")"; }
    id() { key "$1/$(boltfs name --int "$2")" <(printf job); }
    bucket() { printf '{"path":"%s","sequence":%d}\n' "$1" "$2"; }
"#;

fn run(lines: &str) -> Case {
    let case = Case::new();
    case.sh_ok(&format!("{FUNCTIONS}{lines}"));
    case
}

// Proves V332.
#[test]
fn two_numbers_are_no_model_for_bytes_from_a_backup() {
    let case = run(
        "{ key meta/schema <(boltfs value --int 3); key meta/run <(boltfs value --int 9); } | boltfs load db
         key meta/version <(printf 1.4.2) >version
         printf 1.4.2 | not boltfs put --strict db meta/version
         boltfs load --strict db version; boltfs rm db meta/version
         printf 1.4.2 | boltfs put --raw --strict db meta/version
         cp db two; boltfs rm two meta/version; boltfs value --int 5 | boltfs put two meta/third
         not boltfs load --strict two version",
    );
    assert_eq!(case.value("meta", "version").as_deref(), Some("1.4.2"));
}

// Proves V334.
#[test]
fn other_values_make_no_number_little_endian_that_is_absurd_in_reverse() {
    let case = run(
        "for gib in 8 16 100; do key quota/$gib <(boltfs value --int $((gib << 30))); done | boltfs load db
         key quota/bob <(boltfs value --int 1000) | boltfs load db
         boltfs cat --int db quota/bob 2>msgs; test ! -s msgs
         echo 5000 | boltfs put --int --strict db quota/bob
         for n in 1 2 3 256 1767225600; do key le/$n <(boltfs value --int $n --little-endian); done | boltfs load db
         echo 5 | not boltfs put --int --strict db le/%3256
         echo 5 | not boltfs put --int --strict db le/%31767225600",
    );
    let stored = case.content().value(&[b"quota".to_vec()], b"bob").unwrap().to_vec();
    assert_eq!(stored, 5000u64.to_be_bytes());
}

// Proves V336.
#[test]
fn ids_need_no_sequence_if_they_are_moved_from_a_bucket_that_remains() {
    let case =
        run("{ bucket pending 2; id pending 1; id pending 2; bucket done 0; } | boltfs load db
         printf job | not boltfs put --int db done/2
         boltfs mv --int db pending/2 done/; [ $(boltfs sequence db done) = 0 ]");
    assert_eq!(case.value("done", "\0\0\0\0\0\0\0\x02").as_deref(), Some("job"));
}

// Proves V336.
#[cfg(feature = "mount")]
#[test]
fn ids_need_a_sequence_if_their_old_bucket_is_removed() {
    run("{ bucket pending 3; id pending 1; id pending 3; } | boltfs load db
         boltfs db mnt; mkdir mnt/new; mv mnt/pending/* mnt/new; rmdir mnt/pending
         not boltfs umount --strict mnt; boltfs discard mnt
         mkdir mnt/new; mv mnt/pending/* mnt/new; boltfs umount --strict mnt");
}

// Proves V336.
#[test]
fn ids_need_no_sequence_beside_two_buckets_that_have_none() {
    run("{ bucket u/ann 0; id u/ann 1; bucket u/new 0; } | boltfs load db
         add() { printf job | boltfs put -p --strict --int -n db $1/9; }
         not add u/new; not add u/newer
         { bucket u/bob 0; id u/bob 2; } | boltfs load db
         add u/new; add u/newer; not add top
         boltfs sequence db u/bob 2; not add u/new; not add u/newer");
}

// Proves V335, V500.
#[test]
fn a_hex_name_is_unsafe_beside_the_text_key_of_that_name() {
    let case = run("address=0x52908400098527886e0f7030069857d2e4169ee7
         key accounts/%3$address <(printf allowed) | boltfs load db
         printf blocked | not boltfs put --strict db accounts/$address 2>msgs
         not boltfs mv --strict db b/k accounts/$address
         printf other | boltfs put --strict -n db accounts/${address/52/53}
         printf binary | boltfs put --strict --exact -n db accounts/$address
         boltfs mv --strict -n db accounts/%3$address accounts/$address
         printf blocked | boltfs put --strict db accounts/$(grep -o '%3.*' msgs)");
    let accounts = case.content().bucket(&[b"accounts".to_vec()]).unwrap().nodes.len();
    assert_eq!(accounts, 1);
    let text_key = "0x52908400098527886e0f7030069857d2e4169ee7";
    assert_eq!(case.value("accounts", text_key).as_deref(), Some("blocked"));
}
