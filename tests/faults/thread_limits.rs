//! A thread that only adds speed is optional.

use crate::common::Oracle;
use crate::common::case::{Case, assert_failed};
use crate::common::environment::commit_unsafe_edits;
use crate::common::process::needs_root;
use crate::corruption::read_errors::all_commands::command_lines;

/// The commands that need a mount, another program, or an export. An export needs the thread that
/// cleans up after a signal.
const WITH_THREADS: [&str; 6] = ["export", "apply", "commit", "umount", "edit", "etcd shell"];

/// Returns a case whose database `intact` is large enough for a parallel check and a parallel search.
fn large_database() -> Case {
    let case = Case::cluster().with_undo_records();
    case.sh_ok(
        r#"boltfs mkdir db files; echo EDGE | boltfs put db .etcd/photo
           for name in a photo $(seq -f n%g 100); do
               printf '{"path":"files/%s","text":"EDGE%0100000d"}\n' $name 0
           done | boltfs load --force db
           boltfs compact db intact"#,
    );
    case
}

// Proves U901.
#[test]
#[ignore = "slow: scripts/test --all"]
fn each_command_works_without_a_second_thread_as_root() {
    commit_unsafe_edits();
    needs_root!();
    let case = large_database();
    case.sh_ok(r#"cp "$(command -v boltfs)" program"#);
    let run = |limit: &str, lines: &str| {
        // The limit does not apply to root.
        let output = case.sh(&format!(
            r#"rm -rf out db* .local; cp intact db; chown -R 54321 .
               boltfs() {{
                   TMPDIR=. setpriv --reuid 54321 prlimit {limit} ./program "$@"
               }}
               db=db; {lines}"#
        ));
        (output, Oracle::shared().dump(&case.db()).unwrap().count())
    };
    let mut successes = 0;
    for (_, lines) in command_lines().filter(|(command, _)| !WITH_THREADS.contains(command)) {
        let (expected, expected_counts) = run("", lines);
        let (limited, counts) = run("--nproc=1", lines);
        assert_eq!(limited.code(), expected.code(), "{lines}: {}", limited.stderr);
        assert!(limited.stdout == expected.stdout, "{lines}: the output differs");
        assert_eq!(counts, expected_counts, "{lines}");
        successes += usize::from(limited.is_success());
    }
    assert!(successes >= 38, "{successes}");
    assert_failed(&run("--nproc=1", "boltfs export db out").0, 1, "ulimit -u");
}

// Proves U901.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_search_starts_no_worker_in_a_limited_address_space() {
    commit_unsafe_edits();
    large_database().sh_ok(
        r#"search() { strace -f -o trace -e prctl boltfs grep -c intact EDGE files; }
           search >expected
           [ $(nproc) = 1 ] || grep -q render trace
           ulimit -v 8000000
           search | cmp - expected
           not grep render trace"#,
    );
}
