//! `boltfs status` and `boltfs diff` of an exported directory.

use crate::common::case::Case;

// Proves U3.
#[cfg(feature = "mount")]
#[test]
fn diff_of_a_directory_equals_diff_of_a_mount() {
    let case = Case::rich();
    let edits = "sed -i s/some/more/ b/text
        rm b/binary
        rm -r c
        mkdir n
        echo x > n/k";
    case.sh_ok(&format!(
        "boltfs export db out
         (cd out; {edits})
         boltfs db mnt
         (cd mnt; {edits})
         for options in '' --stat; do
             not boltfs diff $options mnt > pending
             not boltfs diff $options out | cmp - pending
         done
         boltfs umount --discard mnt"
    ));
}

// Proves U3.
#[test]
fn status_and_diff_show_what_was_changed() {
    let case = Case::rich();
    let output = case.sh("boltfs export db out
         boltfs status out | tail -1
         boltfs diff out
         sed -i s/some/more/ out/b/text
         rm out/b/binary
         boltfs status out
         boltfs status --json out | jq -c '[.txid, .changes[].path]'
         not boltfs diff out
         not boltfs diff --stat out");
    let text = output.expect_success().text();
    let expected = [
        "Nothing was changed",
        "\n2 changes are pending:\n",
        ":\n  deleted  b/binary  3 bytes\n  changed  b/text    9 → 9 bytes\n",
        "boltfs diff out\n",
        "boltfs apply out\n",
        "[2,\"b/binary\",\"b/text\"]\n",
        "--- a/b/text\n+++ b/b/text\n@@ -1 +1 @@\n-some text\n",
        " b/binary | 3 bytes deleted\n b/text   | +1 -1\n 2 changes, 1 line added, 1 line \
         removed\n",
    ];
    for expected in expected {
        assert!(text.contains(expected), "{text}\nlacks\n{expected}");
    }
}
