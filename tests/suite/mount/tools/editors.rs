//! Interactive editors on a pseudo-terminal: vim, nano, emacs and busybox vi.

use crate::common::Rng;
use crate::common::environment::commit_unsafe_edits;
use crate::common::tree::{Node, Tree};
use crate::mount::tools::harness::{MEMBER_A, PATH_A, PATH_B, TestMount, sample};
use crate::mount::tools::terminal::Terminal;

/// Binary values that are typical of Go programs.
const BINARY: [(&str, &[u8]); 8] = [
    ("boltdb-number", b"\0\0\0\0\0\0\x01\x2c"),
    ("carriage-return", b"\r\xff\x01"),
    ("go-time", b"\x01\0\0\0\x0e\xdd\x1f\x2e\x3b\x09\x0b\x0c\x1d\xff\xff"),
    ("latin-1", b"Gr\xfc\xdfe aus K\xf6ln"),
    ("nul", b"\0"),
    ("one", b"\x05"),
    ("protobuf", b"\x12\x04root\x1a\x0c\x01\x02\x03abc\x7f"),
    ("utf-16", b"\xff\xfeh\0i\0"),
];

/// Ctrl-K, in nano and emacs.
const CUT_LINE: &str = "\x0b";

/// Returns [`MEMBER_A`] with a corrected address.
fn fixed_member() -> String {
    MEMBER_A.replace("10.0.0.12", "10.0.0.99")
}

/// Saves with Ctrl-O under the same name, and quits with Ctrl-X.
#[track_caller]
fn save_and_quit_nano(mut nano: Terminal) {
    nano.send_keys("\x0f").wait_for("Write");
    nano.send_keys("\r").wait_for("Wrote");
    nano.send_keys("\x18");
    nano.expect_exit();
}

as_everybody! {
    /// With Debian's defaults, which include swap files, vim keeps the JSON style and leaves no
    /// files.
    // Proves V5.
    fn vim_on_json(user) {
        let mut mount = TestMount::new(user);
        let mut vim = Terminal::start(&mount, &format!("vim {PATH_A}"));
        vim.wait_for("6L, 82B")
            .send_keys("/0.12\rfc")
            .send_keys(":s/0\\.12/0.99/\r")
            .send_keys("oX\x1b")
            .send_keys("u");
        vim.send_keys(":w\r").wait_for("written");
        assert_eq!(
            mount.sh("ls -A members"),
            ".80020537c70f3495.swp\n80020537c70f3495\ncebdf10928a06f3c\n"
        );
        vim.send_keys(":q\r");
        vim.expect_exit();
        assert_eq!(
            mount.sh("ls -A members"),
            "80020537c70f3495\ncebdf10928a06f3c\n"
        );
        mount.assert_pending(&[&format!("changed {PATH_A} 64 64")]);
        mount.expect_value(PATH_A, fixed_member());
        mount.commit();
    }

    /// vim adds a final newline to a value that has none. That newline is not stored.
    // Proves V8.
    fn vim_on_text_without_a_newline(user) {
        let mut mount = TestMount::new(user);
        let mut vim = Terminal::start(&mount, "vim cluster/clusterVersion");
        vim.wait_for("[noeol]").send_keys("cw3.4.27\x1b").send_keys(":wq\r");
        vim.expect_exit();
        assert_eq!(
            mount.sh("od -An -c cluster/clusterVersion | tr -s ' '"),
            " 3 . 4 . 2 7 . 5 . 0 \\n\n"
        );
        let mut vim = Terminal::start(&mount, "vim cluster/clusterVersion");
        vim.wait_for("1L, 11B").send_keys("cc3.4.27\x1b:x\r");
        vim.expect_exit();
        mount.assert_pending(&["changed cluster/clusterVersion 5 6 final newline left off"]);
        mount.expect_value("cluster/clusterVersion", "3.4.27");
        mount.commit();
    }

    /// `9` with an editor's newline is as long as `10`. Every editor must still store `9`.
    // Proves V8.
    fn editors_on_a_number_that_gets_shorter(user) {
        let mut content = sample();
        let keys = ["vim", "nano", "sed", "echo", "printf"];
        let numbers = keys.map(|key| (key.as_bytes().to_vec(), Node::Value(b"10".to_vec())));
        content.nodes.insert(
            b"numbers".to_vec(),
            Node::Bucket(Tree {
                nodes: numbers.into(),
                ..Tree::default()
            }),
        );
        let mut mount = TestMount::of(user, content);
        let mut vim = Terminal::start(&mount, "vim numbers/vim");
        vim.wait_for("[noeol]").send_keys("cc9\x1b:wq\r");
        vim.expect_exit();
        let mut nano = Terminal::start(&mount, "nano numbers/nano");
        nano.wait_for("Exit").send_keys(CUT_LINE).send_keys("9");
        save_and_quit_nano(nano);
        mount.sh("
            cd numbers
            sed -i s/10/9/ sed
            echo 9 >echo
            printf 9 >printf
        ");
        mount.assert_pending(&[
            "changed numbers/echo 2 1 final newline left off",
            "changed numbers/nano 2 1 final newline left off",
            "changed numbers/printf 2 1",
            "changed numbers/sed 2 1",
            "changed numbers/vim 2 1 final newline left off",
        ]);
        for key in keys {
            mount.expect_value(&format!("numbers/{key}"), "9");
        }
        mount.commit();
    }

    /// Saving without a change stages nothing, with or without a final newline.
    // Proves V4.
    fn vim_saving_without_changes_stages_nothing(user) {
        let mount = TestMount::new(user);
        for key in [
            PATH_A,
            "config/python",
            "config/with-newline",
            "config/lines",
            "cluster/clusterVersion",
            "config/empty",
        ] {
            mount.sh(&format!(
                "vim -es -c 'source $VIMRUNTIME/defaults.vim' -c wq {key}"
            ));
        }
        mount.sh("cd large && vim -b -es -c wq blob");
        mount.commit_nothing();
    }

    /// An editor's final newline would corrupt a binary value.
    // Proves V4.
    fn vim_and_nano_preserve_binary_values(user) {
        let mut content = sample();
        let mut bucket = Tree::default();
        for (key, value) in BINARY {
            bucket
                .nodes
                .insert(key.as_bytes().to_vec(), Node::Value(value.to_vec()));
        }
        // Add random values, with a fixed seed.
        let mut rng = Rng::new(11);
        for number in 0..40 {
            let len = rng.range(1, 40);
            let value = rng.bytes(len);
            bucket
                .nodes
                .insert(format!("random-{number}").into_bytes(), Node::Value(value));
        }
        content
            .nodes
            .insert(b"bytes".to_vec(), Node::Bucket(bucket));
        let mount = TestMount::of(user, content);
        // vim exits with 1 if it warns about the encoding, but still saves the file.
        mount.sh("
            for key in bytes/*; do
                vim -es -c 'source $VIMRUNTIME/defaults.vim' -c wq $key || true
            done
        ");
        mount.assert_pending(&[]);
        for (key, value) in BINARY {
            let newline = if key == "utf-16" { 2 } else { 1 };
            let len = format!("{}\n", value.len() + newline);
            assert_eq!(
                mount.sh(&format!("stat -c %s bytes/{key}")),
                len,
                "{key}: vim adds a newline"
            );
        }
        mount.sh("cp .boltfs/base/bytes/* bytes/");
        for (key, _) in BINARY {
            let mut nano = Terminal::start(&mount, &format!("nano bytes/{key}"));
            nano.wait_for("Exit");
            save_and_quit_nano(nano);
        }
        mount.assert_pending(&[]);
        mount.commit_nothing();
    }

    /// Tries each `backupcopy` mode. By default, vim makes no backups in /tmp.
    fn vim_with_backups(user) {
        commit_unsafe_edits();
        let mut mount = TestMount::new(user);
        for (copy, version) in [("yes", "3.6.1"), ("no", "3.6.2"), ("auto", "3.6.3")] {
            mount.sh(&format!(
                r"vim -es -c 'set backup backupskip= backupcopy={copy}' -c 's/.*/{version}/' \
                      -c wq cluster/clusterVersion"
            ));
            assert_eq!(
                mount.sh("ls -A cluster"),
                "clusterVersion\nclusterVersion~\n"
            );
            let pending = mount.pending();
            assert_eq!(
                pending[0],
                "changed cluster/clusterVersion 5 5 final newline left off"
            );
            assert!(
                pending[1].starts_with("added cluster/clusterVersion~ ")
                    && pending[1].ends_with("looks like an editor's leftover")
            );
        }
        mount.sh("echo kept >cluster/clusterVersion~");
        mount.expect_value("cluster/clusterVersion", "3.6.3");
        mount.expect_value("cluster/clusterVersion~", "kept\n");
        let report = mount.commit();
        assert!(
            report.contains("cluster/clusterVersion~"),
            "the report does not name the backup: {report}"
        );
    }

    /// With `backupcopy=no`, vim renames the old file to the backup and writes a new one. The JSON
    /// stays compact.
    // Proves V5.
    fn vim_with_backupcopy_no(user) {
        let mut mount = TestMount::new(user);
        mount.sh(&format!(
            "vim -es -c 'set writebackup backupcopy=no' -c '%s/0\\.12/0.99/' -c wq {PATH_A}"
        ));
        mount.assert_pending(&[&format!("changed {PATH_A} 64 64")]);
        mount.expect_value(PATH_A, fixed_member());
        mount.commit();
    }

    /// The swap file of a killed vim would become a member of the cluster.
    // Proves C8.
    fn swap_file_of_a_killed_vim_is_reported(user) {
        let mut mount = TestMount::new(user);
        let mut vim = Terminal::start(&mount, &format!("echo $$ >\"$OUT\"/pid; exec vim {PATH_A}"));
        vim.wait_for("6L, 82B")
            .send_keys("x:pre\r")
            .wait_for("preserved");
        mount.sh(r#"kill -9 $(cat "$OUT"/pid)"#);
        drop(vim);
        mount.wait_until_unused();
        let pending = mount.pending();
        assert_eq!(pending.len(), 1, "{pending:?}");
        let expected = "added members/.80020537c70f3495.swp";
        assert!(
            pending[0].starts_with(expected)
                && pending[0].ends_with("looks like an editor's leftover"),
            "{pending:?}"
        );
        mount.sh("rm members/.80020537c70f3495.swp");
        mount.assert_pending(&[]);
        mount.expect_value("members/new", "as written\n");
        mount.sh("printf 'as written\\n' >members/new");
        mount.commit();
    }

    /// A new file is stored exactly as written.
    // Proves V9.
    fn vim_on_a_new_file(user) {
        let mut mount = TestMount::new(user);
        let mut vim = Terminal::start(&mount, "vim config/fresh");
        vim.wait_for("[New]")
            .send_keys("ifirst\rsecond\x1b")
            .send_keys(":wq\r");
        vim.expect_exit();
        mount.assert_pending(&["added config/fresh 13"]);
        mount.expect_value("config/fresh", "first\nsecond\n");
        mount.commit();
    }

    fn nano(user) {
        let mut mount = TestMount::new(user);
        let mut nano = Terminal::start(&mount, "nano cluster/clusterVersion");
        nano.wait_for("Exit").send_keys(CUT_LINE).send_keys("3.4.27");
        save_and_quit_nano(nano);
        mount.assert_pending(&["changed cluster/clusterVersion 5 6 final newline left off"]);
        // Cut and paste the first line of the JSON, which changes only whitespace.
        let mut nano = Terminal::start(&mount, &format!("nano {PATH_B}"));
        nano.wait_for("Exit").send_keys(CUT_LINE).send_keys("\x15 ");
        save_and_quit_nano(nano);
        mount.assert_pending(&["changed cluster/clusterVersion 5 6 final newline left off"]);
        assert_eq!(
            mount.sh("ls -A cluster members"),
            "cluster:\nclusterVersion\n\nmembers:\n80020537c70f3495\ncebdf10928a06f3c\n"
        );
        mount.expect_value("cluster/clusterVersion", "3.4.27");
        mount.commit();
    }

    /// nano writes a backup and a lock file.
    fn nano_with_backups(user) {
        let mut mount = TestMount::new(user);
        let mut nano = Terminal::start(&mount, "nano --backup --locking cluster/clusterVersion");
        nano.wait_for("Exit");
        assert_eq!(
            mount.sh("ls -A cluster"),
            ".clusterVersion.swp\nclusterVersion\n"
        );
        nano.send_keys(CUT_LINE).send_keys("3.4.27");
        save_and_quit_nano(nano);
        mount.assert_pending(&[
            "changed cluster/clusterVersion 5 6 final newline left off",
            "added cluster/clusterVersion~ 5 looks like an editor's leftover",
        ]);
        mount.sh("rm cluster/clusterVersion~");
        mount.expect_value("cluster/clusterVersion", "3.4.27");
        mount.commit();
    }

    /// The lock file of emacs is a symbolic link, which a database cannot hold. Saving must still
    /// work.
    fn emacs(user) {
        let mut mount = TestMount::new(user);
        // By default, emacs makes no backups in /tmp.
        let mut emacs = Terminal::start(
            &mount,
            "emacs -nw -Q --eval \"(setq \
             temporary-file-directory \\\"$OUT/\\\" native-comp-deferred-compilation nil \
             backup-enable-predicate (lambda (name) t))\" cluster/clusterVersion",
        );
        emacs
            .wait_for("3.5.0")
            .send_keys(CUT_LINE)
            .send_keys("3.4.27\x18\x13")
            .wait_for("Wrote")
            .send_keys("\x18\x03");
        emacs.expect_exit();
        // emacs may have started a background process that compiles Lisp.
        mount.wait_until_unused();
        mount.assert_pending(&[
            "changed cluster/clusterVersion 5 6",
            "added cluster/clusterVersion~ 5 looks like an editor's leftover",
        ]);
        mount.sh("rm cluster/clusterVersion~");
        mount.expect_value("cluster/clusterVersion", "3.4.27");
        mount.commit();
    }

    fn busybox_vi(user) {
        let mut mount = TestMount::new(user);
        let mut vi = Terminal::start(&mount, "busybox vi cluster/clusterVersion");
        vi.wait_for("3.5.0").send_keys("rX:wq\r");
        vi.expect_exit();
        // The vi of BusyBox 1.37 adds a final newline, and that of 1.35 does not.
        let has_newline = mount.sh("cat cluster/clusterVersion").ends_with('\n');
        let note = if has_newline { " final newline left off" } else { "" };
        mount.assert_pending(&[&format!("changed cluster/clusterVersion 5 5{note}")]);
        mount.expect_value("cluster/clusterVersion", "X.5.0");
        mount.commit();
    }
}
