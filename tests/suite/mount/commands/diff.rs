//! `boltfs diff`.

use std::fs;

use crate::common::case::Case;
use crate::common::environment::commit_unsafe_edits;

/// Returns the diff of `mnt`. Asserts that the exit status reports differences.
#[track_caller]
fn pending_diff(case: &Case) -> String {
    let output = case.boltfs(&["diff", "mnt"]);
    assert_eq!((output.code(), output.stderr.as_str()), (Some(1), ""), "{output}");
    output.text()
}

#[test]
fn diff_is_empty_without_pending_changes() {
    let case = Case::rich();
    for options in [&["db", "mnt"][..], &["-r", "db", "mnt"]] {
        case.boltfs(options).expect_success();
        assert!(case.mount_entry().is_some());
        let output = case.boltfs(&["diff", "mnt"]).expect_success();
        assert_eq!((output.text(), output.stderr), (String::new(), String::new()));
        case.boltfs(&["umount", "mnt"]).expect_success();
    }
}

// Proves V6, C2.
#[test]
fn each_kind_of_change_is_shown() {
    commit_unsafe_edits();
    let case = Case::rich();
    case.boltfs(&["db", "mnt"]).expect_success();
    case.sh_ok(
        r#"
        cd mnt
        sed -i s/two/2/ b/line
        sed -i 's/"x"/"y"/' b/json
        rm b/text b/empty
        printf '\0' > b/binary
        mkdir n
        echo new > 'n/two words'
        : > n/empty
        echo '{' > n/4913~
        mv c/deep c/moved
        rmdir d
        setfattr -n user.bbolt.sequence -v 7 c
        mkdir n/sub
    "#,
    );
    let expected = "Sequence of bucket b/c/ is 7, was 0
Bucket a/d/ is deleted with all that is in it
Bucket b/n/ is new
Values a/b/binary and b/b/binary differ: 3 bytes; 1 byte
-00000000: 0001 ff                                  ...
+00000000: 00                                       .
Key a/b/empty is deleted: empty
--- a/b/json
+++ b/b/json
@@ -1,4 +1,4 @@
 {
   \"id\": 9223940723929199765,
-  \"name\": \"x\"
+  \"name\": \"y\"
 }
--- a/b/line
+++ b/b/line
@@ -1,3 +1,3 @@
 one
-two
+2
 three
--- a/b/text
+++ /dev/null
@@ -1 +0,0 @@
-some text
\\ No newline at end of file
Bucket a/c/deep/ is moved to b/c/moved/
Note on b/n/4913~: looks like an editor's leftover
--- /dev/null
+++ b/n/4913~
@@ -0,0 +1 @@
+{
Key b/n/empty is new: empty
Bucket b/n/sub/ is new
Note on b/n/two words: ends in a newline
--- /dev/null
+++ b/n/two words\t
@@ -0,0 +1 @@
+new
";
    assert_eq!(pending_diff(&case), expected);
    // After a commit, later edits are compared with the committed state.
    case.sh_ok("echo commit > mnt/.boltfs/control; sed -i s/2/zwei/ mnt/b/line");
    assert_eq!(
        pending_diff(&case),
        "--- a/b/line\n+++ b/b/line\n@@ -1,3 +1,3 @@\n one\n-2\n+zwei\n three\n"
    );
    case.boltfs(&["umount", "--discard", "mnt"]).expect_success();
}

/// `patch` turns the base into the edited tree, so the diff is complete and accurate.
#[test]
fn patch_applies_the_diff() {
    let case = Case::rich();
    case.boltfs(&["db", "mnt"]).expect_success();
    case.sh_ok(
        r#"
        cp -r mnt/.boltfs/base before
        cd mnt
        seq 1 1000 > b/numbers
        echo commit > .boltfs/control
        cp b/numbers ../before/b/
        chmod -R u+w ../before
        sed -i '3d;500s/$/ and more/;700i between' b/numbers
        sed -i 's/"x"/"y",\n  "z": []/' b/json
        rm b/text
        printf '\1\2' > d/bytes
        echo more >> b/line
        printf 'no end' > c/new
        echo b > 'c/two words'
    "#,
    );
    case.sh_ok(
        "
        boltfs diff mnt > patch || [ $? = 1 ]
        cd before
        patch -p1 < ../patch
        diff -r b ../mnt/b
        diff -r c ../mnt/c
        not [ -e b/text ]
    ",
    );
    case.boltfs(&["umount", "--discard", "mnt"]).expect_success();
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn large_binary_values_are_shown_by_hash() {
    let case = Case::rich();
    case.sh_ok(
        "
        boltfs db mnt
        head -c 5000000 /dev/zero > mnt/b/long
        (yes no || true) | head -c 4194304 > mnt/b/lines
        sha256sum < mnt/b/long > sum
    ",
    );
    let text = pending_diff(&case);
    let sum = &fs::read_to_string(case.join("sum")).unwrap()[..64];
    let expected = format!("Key b/b/long is new: 5000000 bytes, sha256 {sum}\n");
    assert!(text.ends_with(&expected), "{}", &text[text.len() - 200..]);
    assert_eq!(text.lines().filter(|&line| line == "+no").count(), 4_194_304 / "no\n".len());
    case.boltfs(&["umount", "--discard", "mnt"]).expect_success();
}

/// The values of a hostile database can contain escape sequences.
// Proves S6.
#[test]
fn control_characters_are_escaped() {
    let case = Case::rich();
    case.sh_ok(
        r"
        boltfs db mnt
        printf '\e[2J\e]0;title\a' > mnt/b/binary
        printf '\e[31mred\e[m\r\n' > mnt/b/line
        printf 'x\302\2332J' > mnt/b/text
        mkdir mnt/$'\e'[2J 2> refused || true
    ",
    );
    // On a terminal, the diff has colours.
    let output = case.sh_ok("script -qec 'boltfs diff mnt; boltfs status mnt' /dev/null");
    let text = output.text();
    let mut rest = text.clone();
    for colour in ["\x1b[1m", "\x1b[31m", "\x1b[32m", "\x1b[36m", "\x1b[1;36m", "\x1b[m", "\x1b[0m"]
    {
        rest = rest.replace(colour, "");
    }
    let is_terminal_control = |c: char| c.is_control() && !matches!(c, '\n' | '\r' | '\t');
    assert!(!rest.contains(is_terminal_control), "{rest:?}");
    assert!(text.contains("\x1b[32m+^[[31mred^[[m^M\x1b[m"), "{text:?}");
    // There are no colours in a pipe, or with `NO_COLOR`.
    let plain = case
        .sh("boltfs diff mnt || true; NO_COLOR=1 script -qec 'boltfs diff mnt' /dev/null || true");
    assert!(!plain.text().contains('\x1b'), "{plain}");
    case.boltfs(&["umount", "--discard", "mnt"]).expect_success();
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_closed_or_stalled_pipe_blocks_nothing() {
    let case = Case::rich();
    case.sh_ok("boltfs db mnt; for i in 1 2 3 4 5 6; do seq 600000 > mnt/b/$i; done");
    let head = case.sh("boltfs diff mnt | head -3 || [ ${PIPESTATUS[0]} = 1 ]");
    assert_eq!(head.expect_success().stderr, "");
    // A reader that holds the pipe open without reading blocks neither edits nor the unmount.
    case.sh_ok(
        "
        mkfifo pipe
        boltfs diff mnt > pipe &
        diff=$!
        exec 3< pipe
        # The diff has started, and is far larger than the pipe's buffer.
        read -r first_line <&3
        echo x > mnt/b/x
        echo commit > mnt/.boltfs/control
        rm mnt/b/1
        boltfs umount mnt
        kill $diff
        wait || true
    ",
    );
    assert_eq!(case.value("b", "1"), None);
    assert_eq!(case.value("b", "x").as_deref(), Some("x\n"));
    let full = case.sh("
        boltfs db mnt
        echo y > mnt/b/x
        boltfs diff mnt > /dev/full || echo $?
        boltfs umount mnt
    ");
    assert!(full.stderr.contains("cannot write to standard output"), "{full}");
    assert_eq!(full.text(), "2\n");
}

#[test]
fn a_failed_diff_exits_with_2() {
    let output = Case::new().boltfs(&["diff", "mnt"]);
    assert_eq!(output.code(), Some(2), "{output}");
}
