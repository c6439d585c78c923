//! A script is safe with no option. `mount::options::commit_forms` tests the options of each route.

mod corpus;
mod refused_commands;
mod sequences;

use crate::common::case::Case;

/// Returns a case with three certificates, one of them with a wildcard in its name.
fn with_certificates() -> Case {
    let case = Case::with(|_| {});
    case.sh_ok(
        r#"printf '{"path":"certs/%s.example.com","text":"pem"}\n' '*' www api | boltfs load db"#,
    );
    case
}

fn certificates(case: &Case) -> Vec<String> {
    let keys = case.content().bucket(&[b"certs".to_vec()]).unwrap().nodes.clone().into_keys();
    keys.map(|key| String::from_utf8(key).unwrap()).collect()
}

#[test]
fn a_repeated_removal_of_a_name_with_a_wildcard_deletes_no_other_key() {
    let case = with_certificates();
    case.sh_ok("boltfs rm db 'certs/*.example.com'; boltfs mkdir db old");
    let path = "certs/*.example.com";
    for args in [&["rm", "db", path][..], &["rm", "-f", "db", path], &["mv", "db", path, "old"]] {
        let refusal = case.refuses(args);
        assert!(refusal.stderr.contains("certs/www.example.com"), "{refusal}");
    }
    let refusal = case.refuses(&["rm", "-f", "db", path]);
    case.sh_ok(refusal.advice("if it is one name"));
    assert_eq!(certificates(&case), ["api.example.com", "www.example.com"]);
    case.sh_ok(refusal.advice("if it is a pattern"));
    assert!(certificates(&case).is_empty());
}

#[test]
fn an_option_or_an_answer_lets_a_pattern_match() {
    for command in [
        "boltfs rm --glob db 'certs/w*'",
        "boltfs rm --glob --strict db 'certs/w*'",
        "boltfs rm --no-strict db 'certs/w*'",
        "boltfs rm --force db 'certs/w*'",
        "boltfs mkdir db old; boltfs mv --glob db 'certs/w*' old",
        "boltfs ls db 'certs/w*' | boltfs rm db --files-from -",
        "echo y | script -qec \"boltfs rm db 'certs/w*'\" /dev/null | grep -F www.example.com",
    ] {
        let case = with_certificates();
        case.sh_ok(
            "boltfs rm -n db 'certs/w*' | grep www; boltfs rm -f db 'certs/none*'
             echo n | not script -qec \"boltfs rm db 'certs/w*'\" /dev/null",
        );
        assert_eq!(certificates(&case).len(), 3);
        case.sh_ok(command);
        assert_eq!(certificates(&case), ["*.example.com", "api.example.com"], "{command}");
    }
}

#[test]
fn rm_f_fails_for_a_key_that_only_a_spelling_finds() {
    let case = Case::new();
    let name = "0x123e4567e89b12d3a456426614174000";
    let uuid = "b/123e4567-e89b-12d3-a456-426614174000";
    case.sh_ok(&format!("printf alice | boltfs put db b/{name}; boltfs cat db {uuid}"));
    let refusal = case.refuses(&["rm", "-f", "db", "b/k", uuid]);
    assert!(refusal.stderr.contains(name), "{refusal}");
    case.sh_ok(&format!(
        "echo {uuid} | not boltfs rm -f db --files-from -
         boltfs rm -f --exact db {uuid}; boltfs cat db {uuid}
         boltfs rm -f db b/{name}; boltfs rm -f db {uuid}"
    ));
    assert_eq!(case.content().count().1, 1);
}

#[test]
fn a_plain_unmount_keeps_an_unsafe_edit_in_the_journal() {
    let case = Case::rich();
    let before = case.content();
    case.sh_ok("boltfs db mnt; sed -i.bak s/e/E/ mnt/b/text; fusermount3 -u mnt");
    case.await_end();
    before.assert_same(&case.content(), "after the unmount");
    let next = case.boltfs(&["ls", "db"]);
    assert!(next.stderr.contains("db.boltfs-journal"), "{next}");
    case.sh_ok("boltfs --recover -o nostrict db mnt; fusermount3 -u mnt");
    case.await_end();
    assert!(case.value("b", "text.bak").is_some());
}

#[test]
fn the_hint_of_a_refused_unmount_keeps_the_edits() {
    let case = Case::new();
    case.sh_ok("boltfs db mnt; : >mnt/b/k");
    let refusal = case.refuses(&["umount", "mnt"]);
    case.sh_ok(refusal.advice("to keep the edits in the journal"));
    case.await_end();
    assert_eq!(case.value("b", "k").as_deref(), Some("value"));
    case.sh_ok("boltfs --recover db mnt; boltfs umount --no-strict mnt");
    assert_eq!(case.value("b", "k").as_deref(), Some(""));
}

#[test]
fn the_cleanup_of_a_script_after_a_failed_unmount_is_not_committed() {
    for failure in [
        ": >mnt/b/text; not boltfs umount mnt",
        "not boltfs umount mnt 3<mnt/b/text",
        "cp -a mnt/b mnt/new; rm -r mnt/[!n]*; mv mnt/new mnt/b; : >mnt/b/x~; not boltfs umount mnt",
    ] {
        for next_run in ["", "mkdir -p mnt/b; printf new >mnt/b/text"] {
            let case = Case::rich();
            let before = case.content();
            case.sh_ok(&format!("boltfs db mnt; {failure}; not rm -rf mnt; {next_run}"));
            case.sh_ok("not boltfs umount mnt; not boltfs commit mnt; not boltfs umount mnt");
            case.sh_ok("fusermount3 -u mnt");
            case.await_end();
            before.assert_same(&case.content(), failure);
        }
    }
}

#[test]
fn the_cleanup_of_a_mount_of_etcd_keys_is_not_committed() {
    let sample = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/cluster.db");
    Case::with(|_| {}).sh_ok(&format!(
        "cp '{sample}' db; boltfs --etcd db mnt
         sed -i 's/replicas: 2/replicas: two/' mnt/registry/deployments/shop/web
         not boltfs umount mnt; not rm -rf mnt; not boltfs umount mnt
         boltfs umount --discard mnt; cmp db '{sample}'"
    ));
}

#[test]
fn a_mount_does_not_empty_a_database() {
    let case = Case::new();
    case.sh_ok("boltfs mkdir db c");
    let before = case.content();
    case.sh_ok(
        r#"not 125 boltfs db mnt -- sh -c 'rm -r "mnt/$unset"*'
           boltfs db mnt; not fusermount3 -u mnt 3<mnt/b/k; not rm -rf mnt; fusermount3 -u mnt"#,
    );
    case.await_end();
    case.sh_ok("boltfs --recover db mnt; not boltfs umount mnt; boltfs umount --discard mnt");
    before.assert_same(&case.content(), "after the refusals");
    case.sh_ok(
        "boltfs rm -r db c; not 125 boltfs db mnt -- rm -r mnt/b; boltfs cat db b/k
         boltfs --no-strict db mnt -- rm -r mnt/b",
    );
    assert!(case.content().nodes.is_empty());
}

#[test]
fn a_mount_does_not_delete_all_keys_of_etcd() {
    let sample = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/cluster.db");
    Case::with(|_| {}).sh_ok(&format!(
        "cp '{sample}' db; boltfs --etcd db mnt
         not fusermount3 -u mnt 3<mnt; not rm -rf mnt; not boltfs umount mnt
         boltfs umount --discard mnt; cmp db '{sample}'
         not 125 boltfs --etcd db mnt -- sh -c 'find mnt/* -type f -delete' 2>msgs
         grep 'everything was deleted' msgs
         boltfs -n --etcd db mnt -- sh -c 'find mnt/* -type f | sed 1d | xargs rm'
         boltfs --etcd db mnt -- sh -c 'rm -r mnt/*; printf 1 >mnt/flag'
         boltfs --etcd db mnt -- sed -i s/1/2/ mnt/flag
         not 125 boltfs --etcd db mnt -- rm mnt/flag
         boltfs --no-strict --etcd db mnt -- rm mnt/flag
         boltfs --etcd db mnt -- sh -c 'printf 1 >mnt/flag; rm mnt/flag'"
    ));
}

#[test]
fn an_emptied_export_does_not_empty_the_database() {
    let case = Case::new();
    case.sh_ok("boltfs mkdir db c; boltfs export db files");
    let before = case.content();
    case.sh_ok("rm -r files/*; not boltfs apply files; not boltfs apply --merge files");
    before.assert_same(&case.content(), "after the refusals");
    case.sh_ok("boltfs apply --no-strict files");
    assert!(case.content().nodes.is_empty());

    let sample = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/cluster.db");
    Case::with(|_| {}).sh_ok(&format!(
        "cp '{sample}' db; boltfs export --etcd db files; rm -r files/*
         not boltfs apply files; cmp db '{sample}'
         printf 1 >files/flag; boltfs apply files; test \"$(boltfs ls db .etcd)\" = .etcd/flag"
    ));
}

#[test]
fn other_deletions_in_an_export_are_applied() {
    for (steps, buckets) in [
        ("boltfs export db e; rm -r e/*; mkdir e/d", "d/"),
        ("boltfs export db e; rm -r e/b; boltfs apply e; rm -r e/c; mkdir e/d", "d/"),
        ("boltfs mkdir db d; boltfs export db e b c; rm -r e/*", "d/"),
    ] {
        Case::new().sh_ok(&format!(
            "boltfs mkdir db c; {steps}; boltfs apply e
             test \"$(boltfs ls db | xargs)\" = '{buckets}'"
        ));
    }
}

#[test]
fn a_recovered_cleanup_does_not_delete_the_only_bucket() {
    let case = Case::new();
    let before = case.content();
    case.sh_ok(
        "boltfs db mnt; : >mnt/b/k; not boltfs umount mnt; not rm -rf mnt; fusermount3 -u mnt",
    );
    case.await_end();
    case.sh_ok("boltfs --recover db mnt; not boltfs umount mnt; boltfs umount --discard mnt");
    before.assert_same(&case.content(), "after the recovery");
}

#[test]
fn other_deletions_of_buckets_are_committed() {
    const FAILURE: &str = ": >mnt/b/k; not boltfs umount mnt";
    for (edits, buckets) in [
        ("rm -r mnt/*; mkdir mnt/b".to_owned(), "b/"),
        ("rm -r mnt/b; boltfs commit mnt; rm -r mnt/c; mkdir mnt/d".to_owned(), "d/"),
        (format!("{FAILURE}; rm -r mnt/b"), "c/"),
        (format!("{FAILURE}; boltfs discard mnt; mv mnt/b mnt/d; mv mnt/c mnt/e"), "d/ e/"),
        (format!("{FAILURE}; boltfs discard mnt; rm -r mnt/*; mkdir mnt/d"), "d/"),
        (format!("{FAILURE}; rm -r mnt/*; boltfs commit --no-strict mnt; mkdir mnt/d"), "d/"),
        ("rm -r mnt/*; mkdir mnt/d mnt/.git; not boltfs umount mnt; rmdir mnt/.git".into(), "d/"),
    ] {
        Case::new().sh_ok(&format!(
            "boltfs mkdir db c; boltfs db mnt; {edits}; boltfs umount mnt
             test \"$(boltfs ls db | xargs)\" = '{buckets}'"
        ));
    }
}

#[test]
fn a_bucket_can_be_kept_under_the_name_of_a_backup() {
    let case = Case::new();
    case.sh_ok(
        "boltfs sequence db b 7; boltfs mv db b b.old
         boltfs db mnt -- sh -c 'printf 1 | tee mnt/b.old/l >mnt/b.old/m'
         boltfs db mnt -- cp -r mnt/b.old mnt/b.bak
         test \"$(boltfs sequence db b.bak)\" = 7",
    );
    assert_eq!(case.value("b.bak", "k").as_deref(), Some("value"));
}

// Proves T34.
#[test]
fn no_strict_beats_the_variable_but_not_the_option_of_a_mount() {
    let case = Case::new();
    case.sh_ok(
        "boltfs --strict db mnt; : >mnt/b/k
         not boltfs umount --no-strict mnt; not boltfs commit --no-strict mnt
         boltfs umount --discard mnt
         boltfs --no-strict db mnt; : >mnt/b/k; not boltfs umount --strict mnt
         boltfs umount --discard mnt
         not 125 boltfs -o nostrict,strict db mnt -- truncate -s0 mnt/b/k",
    );
    assert_eq!(case.value("b", "k").as_deref(), Some("value"));
    case.sh_ok("BOLTFS_STRICT=1 boltfs put --no-strict db b/k /dev/null");
    assert_eq!(case.value("b", "k").as_deref(), Some(""));
}

#[test]
fn a_quoted_number_and_a_resized_text_are_unsafe() {
    let case = Case::new();
    case.sh_ok(
        r#"printf '{"phone":"","port":80,"admin":false}' | boltfs put db b/json
           printf '\2\0\16gw.old.example\1\273\0\0\0\7' | boltfs put db b/peer
           edit() { boltfs cat db b/json | jq "$@" | boltfs put db b/json; }
           not edit --arg v true '.admin = $v'
           not edit --arg v 8080 '.port = $v'
           not edit --arg v 8080 '.phone = [] | .port = $v'
           boltfs cat db b/peer | perl -0777 -pe s/gw.old/gateway.new/ | not boltfs put db b/peer
           edit '.phone = [] | .port = "http"'
           boltfs cat db b/peer | perl -0777 -pe 's/\x0egw.old/\x13gateway.new/' | boltfs put db b/peer"#,
    );
    let json = r#"{"phone":[],"port":"http","admin":false}"#;
    assert_eq!(case.value("b", "json").as_deref(), Some(json));
    assert!(case.value("b", "peer").unwrap().contains("gateway.new"));
}

#[test]
fn a_failed_step_of_a_hint_stops_the_steps_that_would_lose_edits() {
    let case = Case::new();
    case.sh_ok("boltfs --output out db mnt; printf precious >mnt/b/k");
    case.kill();
    let recovered = case.sh_ok(r#"boltfs --recover "$PWD/db" "$PWD/mnt""#);
    let hint = recovered.advice("if they were meant for a copy");
    // No file can be created in a deleted directory.
    case.sh(&format!("mkdir gone; cd gone; rmdir ../gone; set +e; {hint}")).expect_failure();
    case.sh_ok("grep precious mnt/b/k");
}
