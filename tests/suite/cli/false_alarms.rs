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

#[test]
fn a_sequence_that_a_commit_has_given_refuses_no_later_id() {
    run("{ bucket pending 9; id pending 2; id pending 7; bucket done 0; } | boltfs load db
         boltfs mv --strict --int db pending/2 done/; [ $(boltfs sequence db done) = 2 ]
         boltfs mv --strict --int db pending/7 done/; [ $(boltfs sequence db done) = 7 ]");
}

// Proves V1760.
#[test]
fn a_command_may_store_any_name_and_exact_bytes() {
    run(r#"printf x | boltfs put --strict db b/k.bak; boltfs mv --strict db b/k.bak b/.k.swp
           boltfs mkdir --strict db b/.git; key b/k~ <(printf x) | boltfs load --strict db
           printf cafe | boltfs put db b/k; printf 'caf\xe9' >latin
           not boltfs put --strict db b/k latin
           boltfs put --raw --strict -n db b/k latin; key b/k latin | boltfs load --strict -n db
           boltfs put db b/latin latin; boltfs mv --strict -n db b/latin b/k
           boltfs export db files; cp files/b/k files/b/other~; not boltfs apply files"#);
    Case::cluster().sh_ok("printf x | boltfs put --strict db .etcd/app/nginx.conf.bak");
}

// Proves V1761.
#[test]
fn json_may_change_its_length_after_an_index_but_not_after_its_length() {
    for (prefix, verdict) in [
        (r"\x2a\0\0\0\0\0\0\0", ""),
        (r"\x09\0\0\0\0\0\0\0", "not"),
        (r"\0\0\0\x09", "not"),
        (r"\x91\x13\xfe\x07\xa1\x02\x83\x44", "not"),
    ] {
        run(&format!(
            r#"printf '{prefix}["abcde"]' | boltfs put --raw db b/new
               printf '{prefix}["abcdefg"]' | {verdict} boltfs put --strict db b/new"#
        ));
    }
}

// Proves V1762.
#[test]
fn a_decimal_in_an_empty_bucket_is_compared_with_the_other_buckets_that_have_a_sequence() {
    run("{ bucket queue 5; bucket plain 0; bucket users 1; id users 1; } | boltfs load db
         printf job | not boltfs put db queue/3 2>msgs; grep 'add --int' msgs
         printf job | boltfs put -n db queue/name; printf job | boltfs put -n db plain/3
         printf job | boltfs put -n --raw db queue/3; key queue/3 <(printf job) | boltfs load -n db
         boltfs sequence --force db users 0; printf job | boltfs put db queue/3");
}

// Proves V1762.
#[test]
fn a_first_bucket_with_a_number_as_its_name_is_compared_with_the_keys_beside_it() {
    run("for day in 01 02 03; do key events/2025-01-$day <(printf x); id jobs 1$day; done | boltfs load db
         not boltfs mkdir --int db events/2025 2>msgs; grep %32025 msgs
         boltfs mkdir --int db events/%32025; boltfs mkdir --int db jobs/7");
}

// Proves V1762.
#[cfg(feature = "mount")]
#[test]
fn a_decimal_without_a_model_is_unsafe_only_as_a_copy_of_text() {
    run("printf 3 | boltfs put -p db meta/version; mv db backup; boltfs create db; mkdir old
         not 125 boltfs -r --int backup old -- boltfs --int db mnt -- cp -a old/meta mnt/ 2>msgs
         grep 'copy of text' msgs
         boltfs --int db mnt -- sh -ec 'mkdir mnt/meta; printf 3 >mnt/meta/version'");
}

/// Adds the bucket `idx`. Alice and Carol each have two keys that are named as text, and one in hex.
#[cfg(feature = "mount")]
const INDEX: &str = r#"
    for user in alice carol; do for id in abcdefg%01 bcdefgh%02 %01%02%03%04%05%06%07%08; do
        key idx/user:$user:$id <(printf x)
    done; done | boltfs load db
"#;

// Proves V1763.
#[cfg(feature = "mount")]
#[test]
fn a_wildcard_that_misses_names_in_hex_is_unsafe() {
    for (options, deletion, verdict) in [
        ("", "user:alice:*", "not 125"),
        ("", "user:alice:* user:carol:*", "not 125"),
        ("", "user:alice:a*", ""),
        ("", "*", ""),
        ("--names text", "user:alice:*", ""),
    ] {
        let output = run(INDEX).sh_ok(&format!(
            "{verdict} boltfs {options} db mnt -- sh -c 'cd mnt/idx; rm {deletion}'"
        ));
        assert_eq!(output.stderr.contains("with --names text"), !verdict.is_empty(), "{output}");
    }
}

// Proves V1763.
#[cfg(feature = "mount")]
#[test]
fn the_refusal_of_two_wildcards_names_the_keys_of_both() {
    run(INDEX).sh_ok(
        "not 125 boltfs db mnt -- sh -c 'cd mnt/idx; rm user:alice:* user:carol:*' 2>msgs
         grep '^  idx/user:alice' msgs; grep '^  idx/user:carol' msgs",
    );
}

#[cfg(feature = "mount")]
#[test]
fn a_replacing_bucket_may_not_take_the_sequence_below_its_ids() {
    run("{ bucket live 3; id live 3; bucket src 0; id src 1; id src 2; } | boltfs load db
         for how in mv 'cp -a'; do
             not 125 boltfs db mnt -- sh -c \"rm -r mnt/live; $how mnt/src mnt/live\" 2>msgs
             grep 'lost its sequence, 3' msgs
         done");
}

// Proves C8.
#[cfg(feature = "mount")]
#[test]
fn a_binary_id_that_ends_in_a_tilde_is_no_backup() {
    run(&format!(
        "{INDEX} boltfs db mnt -- sh -c 'printf x >mnt/idx/user:alice:%01bcdefg~'
         not 125 boltfs db mnt -- cp mnt/idx/user:alice:abcdefg%01{{,~}}"
    ));
}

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
