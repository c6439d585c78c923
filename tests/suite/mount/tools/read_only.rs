//! Tools that read or compare. They must leave the database file unchanged.

use crate::mount::tools::harness::{PATH_A, TestMount};
use crate::mount::tools::terminal::Terminal;

as_everybody! {
    fn find_and_grep(user) {
        let mount = TestMount::new(user);
        assert_eq!(mount.sh("grep -rl 10.0.0.12 ."), format!("./{PATH_A}\n"));
        assert_eq!(mount.sh("grep -rc two config/lines"), "1\n");
        assert_eq!(
            mount.sh(r#"grep -rhoE '"name": "[^"]*"' members"#),
            "\"name\": \"control-plane-1\"\n"
        );
        assert_eq!(
            mount.sh("grep -rl 'this is row 299$' rows | xargs cat | wc -l"),
            "8\n"
        );
        assert_eq!(
            mount.sh("find . -name '.boltfs*'; find . -type d | sort | tr '\\n' ' '"),
            ". \
             ./cluster ./config ./config/nested ./config/nested/deeper ./hollow ./key ./large \
             ./members ./rows "
        );
        assert_eq!(
            mount.sh("find . -size +100k; find . -type f -empty | sort"),
            "./large/blob\n./config/empty\n./key/0x0000000000000000\n"
        );
        assert_eq!(
            mount.sh("
                find . -type f | wc -l
                find . -links +1
                find rows -newer config/lines
            "),
            "333\n"
        );
        mount.commit_nothing();
    }

    // Proves A3, V2.
    fn ls_stat_du_df_file(user) {
        let mount = TestMount::new(user);
        assert_eq!(
            mount.sh("ls"),
            "cluster\nconfig\nhollow\nkey\nlarge\nmembers\nrows\n"
        );
        assert_eq!(
            mount.sh("ls -a config"),
            ".\n..\na%2Fb\nempty\nlines\nnested\npython\nschlüssel\ntwo words\nwith-newline\n"
        );
        assert_eq!(
            mount
                .sh("stat -c '%F %s %a' config config/lines config/empty members/80020537c70f3495"),
            "directory 0 755\nregular file 14 644\nregular empty file 0 644\nregular file 82 644\n"
        );
        assert_eq!(
            mount.sh("
                ls -lR . | grep -c '^-rw-r--r-- 1'
                wc -c <large/blob
                du -s --apparent-size -B1 large | cut -f1
            "),
            "333\n300000\n300000\n"
        );
        assert_eq!(
            mount.sh("
                file -b config/python config/lines key/0x0000000000000000
                cat < config/lines | sort -r | head -1
            "),
            "JSON text data\nASCII text\nempty\ntwo\n"
        );
        let df = mount.sh("df --output=source,size,avail,target . | tail -1");
        assert!(
            df.contains(mount.database().to_str().unwrap())
                && df.trim_end().ends_with(mount.mount_point().to_str().unwrap()),
            "{df}"
        );
        mount.sh("
            df -h . >/dev/null
            df -i . >/dev/null
            du -sh . >/dev/null
            stat -f . >/dev/null
            findmnt -T . >/dev/null
            realpath config/../rows >/dev/null
        ");
        mount.commit_nothing();
    }

    fn diff_and_git(user) {
        let mut mount = TestMount::new(user);
        assert_eq!(
            mount.sh("
                diff -r .boltfs/base/members members
                diff -r .boltfs/base/key key
                cmp large/blob .boltfs/base/large/blob
            "),
            ""
        );
        mount.sh(&format!(
            "sed -i s/10.0.0.12/10.0.0.99/ {PATH_A}; rm rows/row-000"
        ));
        let diff = mount.try_sh("diff -r .boltfs/base/members members").text();
        assert!(
            diff.contains(
                "<     \"https://10.0.0.12:2380\"\n---\n>     \"https://10.0.0.99:2380\""
            ),
            "{diff}"
        );
        let diff = mount.try_sh("diff -rq .boltfs/base/rows rows").text();
        assert_eq!(diff, "Only in .boltfs/base/rows: row-000\n");
        let git = mount.try_sh("git diff --no-index --stat .boltfs/base/members members");
        assert!(
            git.code() == Some(1)
                && git
                    .text()
                    .contains("1 file changed, 1 insertion(+), 1 deletion(-)"),
            "{git}"
        );
        let git = mount
            .try_sh("git diff --no-index .boltfs/base/members members")
            .text();
        assert!(
            git.contains("-    \"https://10.0.0.12:2380\"\n+    \"https://10.0.0.99:2380\""),
            "{git}"
        );
        mount.sh(&format!(
            "cp .boltfs/base/{PATH_A} {PATH_A}; cp .boltfs/base/rows/row-000 rows"
        ));
        mount.assert_pending(&[]);
        // A repository inside the mount works too.
        mount.sh("
            git init -q .
            git add -A
            git -c user.name=n -c user.email=e commit -qm all
            echo x >rows/x
            git add -A
            git stash -q
            git gc -q
            git status --short
        ");
        mount.sh(r#"
            rm -rf .git
            git diff --no-index .boltfs/base/members members
            git -C "$OUT" init -q .
            cp -r members "$OUT"
            git -C "$OUT" add -A
        "#);
        mount.sh("echo x >>config/lines");
        mount.expect_value("config/lines", "one\ntwo\nthree\nx\n");
        mount.commit();
    }

    // Proves C6.
    fn the_base_is_read_only(user) {
        let mount = TestMount::new(user);
        for line in [
            "echo x >.boltfs/base/config/lines",
            "rm .boltfs/base/config/lines",
            "mkdir .boltfs/base/x",
            "rm -r .boltfs/base/rows",
            "mv .boltfs/base/rows x",
        ] {
            let output = mount.try_sh(line).expect_failure();
            assert!(
                ["Read-only", "Permission denied", "not permitted"]
                    .iter()
                    .any(|why| output.stderr.contains(why)),
                "{output}"
            );
        }
        mount.commit_nothing();
    }

    fn less(user) {
        let mount = TestMount::new(user);
        let mut less = Terminal::start(&mount, "less rows/row-000");
        less.wait_for("this is row 0")
            .send_keys("G")
            .wait_for("END")
            .send_keys("q");
        less.expect_exit();
        let mut less = Terminal::start(&mount, &format!("less {PATH_A} config/lines"));
        less.wait_for("10.0.0.12")
            .send_keys(":n")
            .wait_for("three")
            .send_keys("q");
        less.expect_exit();
        mount.commit_nothing();
    }

    /// `tail -f` and `watch` see the writes of another process.
    fn tail_and_watch(user) {
        let mut mount = TestMount::new(user);
        let mut tail = Terminal::start(&mount, "tail -f config/lines");
        tail.wait_for("three");
        mount.sh("echo four >>config/lines");
        tail.wait_for("four").send_keys("\x03");
        let mut watch = Terminal::start(&mount, "watch -n 0.1 cat .boltfs/pending");
        watch.wait_for("config/lines");
        mount.sh("echo x >config/later; echo 5 >cluster/clusterVersion");
        watch.wait_for("config/later").send_keys("\x03");
        mount.expect_value("config/lines", "one\ntwo\nthree\nfour\n");
        mount.expect_value("config/later", "x\n");
        mount.expect_value("cluster/clusterVersion", "5");
        mount.commit();
    }

    /// `pending` changes without a write, so the kernel must not serve it from the cache, even if
    /// its length is unchanged.
    // Proves C2.
    fn pending_is_never_stale(user) {
        let mut mount = TestMount::new(user);
        for digit in 1..=9 {
            mount.sh(&format!("head -c {digit} large/blob >config/new"));
            mount.assert_pending(&[&format!("added config/new {digit}")]);
        }
        assert_eq!(
            mount.sh("
                jq .pending .boltfs/info
                echo >config/new-too
                jq .pending .boltfs/info
            "),
            "1\n2\n"
        );
        mount.sh("rm config/new config/new-too; echo x >config/lines");
        mount.assert_pending(&["changed config/lines 14 2"]);
        mount.expect_value("config/lines", "x\n");
        mount.commit();
    }
}
