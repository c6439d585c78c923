//! Races between requests, including the kernel's own caching of names and content.

use std::fs;

use crate::common::case::Case;
use crate::common::fs::{bucket, tree, value};
use crate::common::mount::BARRIER;
use crate::common::process::needs_root;
use crate::common::{Node, Options, Oracle, Tree};

fn small_case() -> Case {
    Case::with(|db| {
        let content = tree([
            ("b", bucket([("k", value("value"))])),
            ("c", bucket([("k", value("other"))])),
            ("d", bucket([])),
        ]);
        Oracle::shared().create(db, &content, Options::default()).unwrap();
    })
}

/// Creates a bucket `b` with `count` keys, each of which holds its own name.
fn case_with_keys(count: usize) -> (Case, Tree) {
    let mut keys = Tree::default();
    for number in 0..count {
        let key = format!("key{number:04}");
        keys.nodes.insert(key.clone().into_bytes(), Node::Value(key.into_bytes()));
    }
    let content = tree([("b", Node::Bucket(keys))]);
    let case = Case::with(|db| {
        Oracle::shared().create(db, &content, Options::default()).unwrap();
    });
    (case, content)
}

// Proves C15.
#[test]
fn an_open_file_whose_content_is_discarded_is_stale() {
    let case = small_case();
    let output = case.sh(r#"
        boltfs db mnt
        # Open the file for appending (3), and for reading and writing (4).
        exec 3>> mnt/b/k 4<> mnt/b/k
        head -c 50 /dev/zero | tr '\0' x >&3
        echo discard > mnt/.boltfs/control
        echo "discarded: $(cat mnt/b/k)"

        not printf 12345 >&3
        not printf 12345 >&4
        not cat <&4
        echo "refused: $(cat mnt/b/k)"

        exec 3>> mnt/b/k
        printf 12345 >&3
        echo "reopened: $(cat mnt/b/k), $(stat -c %s mnt/b/k) bytes"
        exec 3>&- 4>&-
        boltfs umount mnt
    "#);
    assert_eq!(
        output.expect_success().text(),
        "discarded: value\nrefused: value\nreopened: value12345, 10 bytes\n"
    );
    assert_eq!(case.value("b", "k").as_deref(), Some("value12345"));
}

// Proves C15.
#[test]
fn an_open_file_that_was_not_edited_survives_a_discard() {
    let case = small_case();
    let output = case.sh("
        boltfs db mnt
        exec 3>> mnt/b/k 4< mnt/b/k
        echo edited > mnt/c/k
        echo discard > mnt/.boltfs/control
        cat <&4
        printf 12345 >&3
        exec 3>&- 4>&-
        boltfs umount mnt
    ");
    assert_eq!(output.expect_success().text(), "value");
    assert_eq!(case.value("b", "k").as_deref(), Some("value12345"));
    assert_eq!(case.value("c", "k").as_deref(), Some("other"));
}

// Proves C15.
#[test]
#[ignore = "slow: scripts/test --all"]
fn reads_and_appends_during_discards_see_no_zeros() {
    let case = small_case();
    fs::write(case.join("append.py"), include_str!("races/append.py")).unwrap();
    case.sh_ok(
        "
        boltfs db mnt
        python3 append.py mnt
        printf end >> mnt/b/k
        boltfs umount mnt
    ",
    );
    let stored = case.value("b", "k").unwrap();
    let is_whole = stored.starts_with("value") && stored.ends_with("end");
    assert!(is_whole && !stored.contains('\0'), "{stored:?}");
}

// Proves C15.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_discard_during_unlinks_keeps_the_committed_values() {
    const KEYS: usize = 1000;
    const ROUNDS: usize = 12;
    let (case, mut content) = case_with_keys(KEYS);
    fs::write(case.join("unlink.py"), include_str!("races/unlink.py")).unwrap();
    case.sh_ok(&format!(
        "boltfs db mnt
         python3 unlink.py mnt {KEYS} {ROUNDS}
         echo x > mnt/b/edit
         rm mnt/b/edit
         boltfs umount mnt"
    ));
    let bucket = content.bucket_mut(&[b"b".to_vec()]).unwrap();
    for node in bucket.nodes.values_mut() {
        *node = value("committed");
    }
    content.assert_same(&case.content(), "the database");
}

/// Under memory pressure the kernel sends FORGET for an inode, and may look it up again before the
/// daemon handles that request.
// Proves F5.
#[test]
#[ignore = "slow: scripts/test --all"]
fn an_open_unlinked_file_survives_memory_pressure_as_root() {
    needs_root!();
    let (case, _) = case_with_keys(3000);
    fs::write(case.join("open.py"), include_str!("races/open.py")).unwrap();
    let _caches = crate::common::mount::lock_kernel_caches();
    case.sh_ok(
        "
        boltfs db mnt
        ls -l mnt/b > /dev/null
        until [ -e done ]; do
            ls -l mnt/b > /dev/null 2>&1 || true
            echo 2 > /proc/sys/vm/drop_caches
        done &
        pressure=$!
        # End the loop even if the check fails.
        status=0
        python3 open.py mnt/b || status=$?
        touch done
        wait $pressure
        boltfs umount mnt
        exit $status
    ",
    );
}

/// The program does not flush its mapping.
// Proves F5.
#[test]
fn a_commit_includes_writes_through_a_mapping() {
    let case = Case::rich();
    let output = case.sh("mkdir other; boltfs db mnt; python3 - <<'end'
import mmap, subprocess
with open('mnt/b/text', 'r+b') as f:
    m = mmap.mmap(f.fileno(), 0)
    for n in b'12':
        m[0] = n
        subprocess.run(['boltfs', 'commit', 'mnt'], check=True)
        subprocess.run(['boltfs', '-r', '--snapshot', 'db', 'other'], check=True)
        print(open('other/b/text').read()[0], end='')
        subprocess.run(['boltfs', 'umount', 'other'], check=True)
end
         boltfs umount mnt");
    assert_eq!(output.expect_success().text(), "12");
}

/// The program requests the commit itself, right after its writes.
// Proves F5.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_commit_by_the_writer_includes_its_mapped_writes() {
    const ROUNDS: usize = 40;
    let case = Case::rich();
    let output = case.sh(&format!(
        "boltfs db mnt; python3 - <<'end'
import mmap, os
os.truncate('mnt/b/text', 300000)
with open('mnt/b/text', 'r+b') as f:
    m = mmap.mmap(f.fileno(), 0)
    for n in range({ROUNDS}):
        for page in range(0, len(m), 4096):
            m[page] = 65 + n % 26
        with open('mnt/.boltfs/control', 'w') as control:
            control.write('commit')
        print(open('mnt/.boltfs/pending').read(), end='')
end
         boltfs umount mnt"
    ));
    // A write that missed the commit would be listed as pending.
    assert_eq!(output.expect_success().text(), "");
    let last = b'A' + ((ROUNDS - 1) % 26) as u8;
    let value = case.value("b", "text").unwrap();
    assert!(value.bytes().step_by(4096).all(|byte| byte == last));
}

/// One of the two mounts succeeds, and the other leaves it alone.
#[test]
#[ignore = "slow: scripts/test --all"]
fn of_two_simultaneous_mounts_on_one_directory_one_succeeds() {
    let case = Case::rich();
    for _ in 0..10 {
        let output = case.sh(r#"
            cp db db2
            boltfs db mnt &
            one=$!
            boltfs db2 mnt &
            two=$!
            successes=0
            for pid in $one $two; do
                if wait $pid; then successes=$((successes + 1)); fi
            done
            echo $successes $(grep -c "$PWD/mnt " /proc/mounts)
            cat mnt/b/text
            boltfs umount mnt
        "#);
        assert_eq!(output.expect_success().text(), "1 1\nsome text");
    }
}

/// A refused write makes the mount daemon invalidate the page that the write has locked. If the
/// daemon exits before it has replied, each waits for the other forever. strace delays the replies,
/// so that the exit nearly always meets such a write.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_mount_that_ends_during_a_refused_write_releases_the_writer_as_root() {
    let case = small_case();
    let lines = r"
        boltfs db mnt
        pid=$(jq .pid mnt/.boltfs/info)
        exec 3>mnt/b/new
        printf first >&3
        $as_root strace -qq -f -o /dev/null -p $pid -e trace=writev,fsync,fdatasync \
            -e inject=fsync,fdatasync:delay_enter=400000 -e inject=writev:delay_enter=200000 3>&- &
        await_tracer $! $pid
        kill $pid
        while [ -e /proc/$pid/fd/0 ]; do
            printf ' late' >&3 2>/dev/null || true
        done
        wait";
    case.sh_ok(&format!("{BARRIER}{lines}"));
    case.await_end();
    case.sh_ok("boltfs --recover db mnt; boltfs umount mnt");
    let stored = case.value("b", "new").expect("the key is recovered");
    assert!(stored.starts_with("first"), "{stored}");
}
