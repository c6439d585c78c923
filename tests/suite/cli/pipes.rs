//! A command that prints into a pipe does not keep the lock while the pipe is full.

use crate::common::case::Case;

/// Returns a case whose list of keys is several times as long as a pipe and a batch of xargs.
fn many_keys() -> Case {
    let case = Case::new();
    case.sh_ok(
        r#"cp db old; seq -f '{"path":"many/%0200g","text":"v"}' 2000 |
        sed 's/"v"/"'$(printf %0100d 0)'"/' | boltfs load db"#,
    );
    case
}

/// Asserts that the lock is free while the output of `line` is unread, and that none of it is lost.
fn assert_releases_lock(case: &Case, line: &str) {
    // After the first byte, the command is known to have taken the lock.
    case.sh_ok(&format!(
        "{{ boltfs {line}; }} >expected
         test $(wc -c <expected) -gt 70000
         {{ boltfs {line}; }} | {{ dd bs=1 count=1; flock -w 60 db true; cat; }} >found
         cmp found expected"
    ));
}

// Proves U72.
#[test]
fn readers_release_the_lock_before_their_output_is_read() {
    let case = many_keys();
    for line in [
        "ls db many",
        "ls db many 2>&1",
        "ls --json db many",
        "grep -l db 0",
        "grep db 0",
        "cat db 'many/*'",
        "dump db",
        "diff old db || test $? = 1",
    ] {
        assert_releases_lock(&case, line);
    }
}

// Proves U72.
#[test]
fn readers_of_etcd_release_the_lock_before_their_output_is_read() {
    let case = Case::cluster();
    case.sh_ok(
        r#"seq -f '{"apiVersion":"v1","kind":"Node","metadata":{"name":"n%0200g"}}' 400 |
           sed 'i---' | boltfs etcd put db -"#,
    );
    for line in ["etcd get db -o keys", "etcd get db nodes -o json", "etcd log db"] {
        assert_releases_lock(&case, line);
    }
}

// Proves U72.
#[test]
fn a_list_that_is_piped_into_rm_is_deleted_in_full() {
    let case = many_keys();
    case.sh_ok("boltfs grep -l db 0 many | xargs boltfs rm db");
    assert!(case.content().bucket(&[b"many".to_vec()]).unwrap().nodes.is_empty());
}

#[test]
fn a_message_in_the_same_pipe_keeps_its_place() {
    many_keys().sh_ok(
        "search() { boltfs grep db 0 many absent many 2>&1 || test $? = 2; }
         search >expected
         search | dd bs=16 | cmp - expected",
    );
}
