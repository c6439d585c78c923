//! Concurrent access: shared mappings, parallel writers, and files that are renamed or unlinked
//! while they are open.

use crate::common::Node;
use crate::common::environment::commit_unsafe_edits;
use crate::mount::tools::harness::{MEMBER_A, MEMBER_B, PATH_A, PATH_B, TestMount};

as_everybody! {
    // Proves F5.
    fn mmap_writes_are_committed(user) {
        let mut mount = TestMount::new(user);
        mount.python(include_str!("concurrency/mmap_writes.py"));
        assert_eq!(
            mount.sh("head -c 4 large/blob; head -1 config/lines; tail -c 3 config/new"),
            "MMAPONE\nend"
        );
        let blob = mount.expected("large").nodes.get_mut(&b"blob"[..]);
        let Some(Node::Value(blob)) = blob else {
            panic!("no blob")
        };
        blob[..4].copy_from_slice(b"MMAP");
        blob[200_000..200_004].copy_from_slice(b"PAMM");
        *blob.last_mut().unwrap() = b'.';
        mount.expect_value("config/lines", "ONE\ntwo\nthree\n");
        let mut new = vec![0; 20_000];
        new[9000..9003].copy_from_slice(b"abc");
        new[19_997..].copy_from_slice(b"end");
        mount.expect_value("config/new", new);
        mount.commit();
    }

    /// Four processes append at the same time. No line is lost or torn.
    // Proves F2.
    fn concurrent_appends_lose_no_line(user) {
        let mut mount = TestMount::new(user);
        mount.sh(r#"
            for p in 1 2 3 4; do
                (
                    for i in $(seq 250); do echo "process $p line $i"; done >>config/log
                ) &
            done
            wait
        "#);
        mount.sh(r#"
            for p in 1 2 3 4; do
                (
                    for i in $(seq 50); do echo "process $p echo $i" >>config/log; done
                ) &
            done
            wait
        "#);
        assert_eq!(
            mount.sh("
                wc -l <config/log
                sort -u config/log | wc -l
                grep -cvxE 'process [1-4] (line|echo) [0-9]+' config/log || true
            "),
            "1200\n1200\n0\n"
        );
        let log = mount.sh("cat config/log");
        mount.expect_value("config/log", log);
        mount.commit();
    }

    /// Two processes write keys of one bucket, and two replace the same key by renaming.
    // Proves F2.
    fn concurrent_writes_and_renames(user) {
        let mut mount = TestMount::new(user);
        mount.sh("
            for p in a b; do
                (
                    for i in $(seq 100); do echo $p$i >config/$p-$i; done
                ) &
            done
            wait
        ");
        mount.sh(&format!(
            "for n in one two; do
                 (
                     for i in $(seq 50); do
                         jq -c --arg n $n '.name = $n | .id = 1' {PATH_B} >members/$n &&
                             mv members/$n {PATH_B}
                     done
                 ) &
             done
             wait"
        ));
        mount.sh("
            for p in 1 2 3 4; do
                (
                    for i in $(seq 50); do
                        rm -rf config/dir
                        mkdir -p config/dir/sub && echo x >config/dir/sub/x || true
                    done
                ) 2>/dev/null &
            done
            wait
            rm -rf config/dir
        ");
        let name = mount.sh(&format!("jq -r .name {PATH_B}"));
        assert!(["one\n", "two\n"].contains(&&name[..]), "{name}");
        mount.expect_value(
            PATH_B,
            MEMBER_B
                .replace("14897328164050071356", "1")
                .replace("control-plane-1", name.trim_end()),
        );
        for process in ["a", "b"] {
            for number in 1..=100 {
                mount.expect_value(
                    &format!("config/{process}-{number}"),
                    format!("{process}{number}\n"),
                );
            }
        }
        mount.commit();
    }

    /// Many processes edit disjoint keys.
    // Proves F2.
    fn xargs_in_parallel(user) {
        let mut mount = TestMount::new(user);
        mount
            .sh("ls rows | xargs -P 8 -n 7 sh -c 'for f; do sed -i s/this/that/ rows/$f; done' sh");
        mount.sh("
            seq 200 | xargs -P 8 -I{} sh -c '
                echo {} >hollow/{}
                mv hollow/{} hollow/n{}
                mkdir large/d{}
                cp hollow/n{} large/d{}/'
        ");
        mount.sh("seq 100 | xargs -P 8 -I{} rm -r large/d{}");
        for node in mount.expected("rows").nodes.values_mut() {
            let Node::Value(value) = node else {
                panic!("unexpected bucket")
            };
            *value = String::from_utf8_lossy(value)
                .replace("this", "that")
                .into_bytes();
        }
        for number in 1..=200 {
            mount.expect_value(&format!("hollow/n{number}"), format!("{number}\n"));
            if number > 100 {
                mount.expect_bucket(&format!("large/d{number}"));
                mount.expect_value(&format!("large/d{number}/n{number}"), format!("{number}\n"));
            }
        }
        mount.commit();
    }

    /// An unlinked file stays readable and writable, and is not committed.
    // Proves B2, F5.
    fn unlinked_open_files_stay_usable(user) {
        commit_unsafe_edits();
        let mut mount = TestMount::new(user);
        mount.sh(&format!(
            r#"exec 3<>{PATH_A} 4<config/lines 5>>config/new
               rm {PATH_A} config/lines config/new
               echo lost >&5
               grep -q 10.0.0.12 <&3
               printf gone >&3
               test "$(cat <&4)" = $'one\ntwo\nthree'
               echo again >{PATH_A}
               cat <&4
               exec 3>&- 4<&- 5>&-"#
        ));
        assert_eq!(mount.sh(&format!("cat {PATH_A}")), "again\n");
        // The same holds across a rename, and in a deleted bucket.
        mount.sh("
            exec 3>>config/python
            mv config/python config/with-newline
            echo ' ' >&3
            exec 3>&-
        ");
        mount.sh("
            exec 3>rows/row-000
            cd rows
            rm -r ../rows
            echo x >&3
            exec 3>&-
            ls
            not touch z 2>/dev/null
        ");
        mount.expect_value(PATH_A, "again\n");
        mount.expect_deleted("config/lines");
        mount.expect_deleted("config/python");
        // An edited value takes the JSON style of the key that it was renamed to.
        mount.expect_value(
            "config/with-newline",
            "{\"log\":\"debug\",\"ports\":[80,443]}\n",
        );
        mount.expect_bucket_deleted("rows");
        mount.commit();
    }

    // Proves F2.
    fn flock_and_lockf(user) {
        let mut mount = TestMount::new(user);
        mount.sh(&format!(
            "flock {PATH_A} sed -i s/10.0.0.12/10.0.0.99/ {PATH_A}; flock -s rows true"
        ));
        mount.sh("exec 3<config/lines; flock -n 3; not flock -n config/lines true");
        mount.python("
            import fcntl
            with open('config/lines', 'r+') as file:
                fcntl.lockf(file, fcntl.LOCK_EX)
                file.write('ONE')
                fcntl.lockf(file, fcntl.LOCK_UN)
        ");
        mount.expect_value(PATH_A, MEMBER_A.replace("10.0.0.12", "10.0.0.99"));
        mount.expect_value("config/lines", "ONE\ntwo\nthree\n");
        mount.commit();
    }

    fn fsync_fdatasync_and_syncfs_succeed(user) {
        let mut mount = TestMount::new(user);
        mount.sh("
            echo x >>config/lines
            sync config/lines
            sync -d config/lines
            sync -f config
            sync config
        ");
        mount.expect_value("config/lines", "one\ntwo\nthree\nx\n");
        mount.commit();
    }
}
