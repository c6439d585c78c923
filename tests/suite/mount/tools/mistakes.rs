//! Mistaken and unusual commands: each either works or fails with a clear error, and loses nothing.

use crate::common::Node;
use crate::mount::tools::harness::{MEMBER_A, PATH_A, TestMount};
use crate::mount::tools::terminal::Terminal;

as_everybody! {
    // Proves B2, N3, X1.
    fn unsupported_file_types_and_names_are_refused(user) {
        let mut mount = TestMount::new(user);
        mount.assert_fails("ln -s lines config/link", "Operation not permitted");
        mount.assert_fails("ln config/lines config/link", "Operation not permitted");
        mount.assert_fails("mkfifo config/pipe", "Operation not permitted");
        mount.assert_fails("cp -l config/lines config/link", "Operation not permitted");
        mount.assert_fails("echo x >file", "Operation not permitted");
        mount.assert_fails("touch file", "Operation not permitted");
        mount.assert_fails("cp config/lines .", "Operation not permitted");
        mount.assert_fails(
            &format!("echo x >config/{}", "n".repeat(256)),
            "File name too long",
        );
        mount.assert_fails("echo x >config/%41", "Invalid argument");
        mount.assert_fails("mkdir .boltfs", "File exists");
        mount.assert_fails("rmdir .boltfs", "Operation not permitted");
        mount.assert_fails("rm -r .boltfs", "Read-only file system");
        mount.assert_fails("mv .boltfs x", "Operation not permitted");
        mount.sh("echo x >>config/lines");
        mount.expect_value("config/lines", "one\ntwo\nthree\nx\n");
        mount.commit();
    }

    /// The effect of chmod and chown lasts as long as the mount, and does not change the database.
    // Proves A3, T3.
    fn chmod_and_chown_are_not_committed(user) {
        let mount = TestMount::new(user);
        mount.sh("
            chmod -R go-r .
            chmod 400 config/lines
            chmod a+x rows/row-000
            chown -R $(id -u):$(id -g) .
        ");
        assert_eq!(
            mount.sh("stat -c %a config config/lines rows/row-000"),
            "711\n400\n711\n"
        );
        mount.commit_nothing();
    }

    /// Covers spaces, dashes, quotes, Unicode and escaped names.
    // Proves N1, N2.
    fn unusual_names(user) {
        let mut mount = TestMount::new(user);
        for name in [
            "-rf",
            " ",
            "a b",
            "quote\"'",
            "*",
            "\\",
            "$HOME",
            "ünï",
            "日本",
            "a=b;c&d|e",
            "!",
            "...",
        ] {
            let quoted = name.replace('\'', r"'\''");
            mount.sh(&format!("echo x >'config/{quoted}'"));
            assert_eq!(mount.sh(&format!("cat 'config/{quoted}'")), "x\n");
            mount.expect_value(&format!("config/{name}"), "x\n");
        }
        mount.sh("
            echo x >config/a%2Fc
            echo x >config/0x00ff
            echo x >config/%30xy
            echo x >config/100%25
            mkdir config/%2E%2E
        ");
        mount
            .expected("config")
            .nodes
            .insert(b"a/c".to_vec(), Node::Value(b"x\n".to_vec()));
        mount
            .expected("config")
            .nodes
            .insert(b"\x00\xff".to_vec(), Node::Value(b"x\n".to_vec()));
        mount.expect_value("config/0xy", "x\n");
        mount.expect_value("config/100%", "x\n");
        mount.expect_bucket("config/..");
        mount.sh(r#"
            rsync -a --delete config/ "$OUT"/config/
            rm -r config
            cp -r "$OUT"/config .
        "#);
        // A line that starts with a dot is a file that needs no transfer.
        let changes = mount.sh(r#"rsync -acni --no-times --delete config/ "$OUT"/config/"#);
        assert!(changes.lines().all(|line| line.starts_with('.')), "{changes}");
        mount.commit();
    }

    // Proves F2.
    fn empty_values(user) {
        let mut mount = TestMount::new(user);
        mount.sh("
            cp config/empty config/copy
            : >config/colon
            >config/bare
            touch config/touched
            cp /dev/null config/null
            printf '' | tee config/tee
            mkdir e
            cp config/empty e
        ");
        for name in ["copy", "colon", "bare", "touched", "null", "tee"] {
            mount.expect_value(&format!("config/{name}"), "");
        }
        mount.expect_bucket("e");
        mount.expect_value("e/empty", "");
        mount.commit();
    }

    /// The edits of an interrupted script stay staged.
    fn an_interrupted_script_keeps_its_edits(user) {
        let mut mount = TestMount::new(user);
        let mut shell = Terminal::start(
            &mount,
            "trap 'exit 0' INT; for i in $(seq 1000000); do echo $i >config/$i; echo made $i; done",
        );
        shell.wait_for("made 20").send_keys("\x03");
        shell.expect_exit();
        let created = mount.sh("ls config | grep -x '[0-9]*' | sort -n");
        for number in created.lines() {
            let value = mount.sh(&format!("cat config/{number}"));
            assert!(
                value == format!("{number}\n") || value.is_empty(),
                "{number}: {value}"
            );
            mount.expect_value(&format!("config/{number}"), value);
            if number == "25" {
                mount.sh("
                    ls config | grep -x '[0-9]*' | sort -n | tail -n +26 | sed s,^,config/, |
                        xargs -r rm
                ");
                break;
            }
        }
        mount.commit();
    }

    // Proves C2.
    fn restoring_a_backup_copy_changes_nothing(user) {
        let mount = TestMount::new(user);
        mount.sh(&format!(
            "cp {PATH_A} {PATH_A}.bak
             sed -i s/2380/9999/ {PATH_A}
             diff {PATH_A} {PATH_A}.bak >/dev/null || mv {PATH_A}.bak {PATH_A}"
        ));
        mount.commit_nothing();
    }

    fn compressing_and_shredding(user) {
        let mut mount = TestMount::new(user);
        mount.sh("
            gzip config/lines
            gunzip config/lines.gz
            gzip -k large/blob
            zcat large/blob.gz | cmp - large/blob
            rm large/blob.gz
        ");
        mount.assert_pending(&[]);
        mount.sh(&format!(
            r"shred -u {PATH_A}
              shred -n 1 config/two\ words
              cp config/lines config/'two words'"
        ));
        mount.expect_deleted(PATH_A);
        mount.expect_value("config/two words", "one\ntwo\nthree\n");
        mount.commit();
    }

    fn patch_sort_split_and_python(user) {
        let mut mount = TestMount::new(user);
        mount.sh(&format!(
            r#"diff -u {PATH_A} <(sed s/10.0.0.12/10.0.0.99/ {PATH_A}) >"$OUT"/p || true
               patch -s {PATH_A} <"$OUT"/p"#
        ));
        mount.sh("
            sort -o config/lines config/lines
            cd config
            split -l 1 lines part-
            shuf -n 1 -e x -o shuffled
        ");
        mount.python(r"
            import os, shutil, tempfile
            shutil.move('config/shuffled', 'hollow/s')
            shutil.copytree('hollow', 'rows/h')
            shutil.rmtree('hollow')
            with tempfile.NamedTemporaryFile('w', dir='cluster', delete=False) as file:
                file.write('3.4.27\n')
            os.replace(file.name, 'cluster/clusterVersion')
        ");
        mount.expect_value(PATH_A, MEMBER_A.replace("10.0.0.12", "10.0.0.99"));
        mount.expect_value("config/lines", "one\nthree\ntwo\n");
        for (name, line) in [("aa", "one\n"), ("ab", "three\n"), ("ac", "two\n")] {
            mount.expect_value(&format!("config/part-{name}"), line);
        }
        mount.expect_bucket_deleted("hollow");
        mount.expect_bucket("rows/h");
        mount.expect_value("rows/h/s", "x\n");
        mount.expect_value("cluster/clusterVersion", "3.4.27");
        mount.commit();
    }
}
