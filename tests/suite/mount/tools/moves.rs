//! Moving and deleting keys and buckets with mv and rm.

use crate::common::environment::commit_unsafe_edits;
use crate::common::tree::to_hex;
use crate::mount::tools::harness::{MEMBER_A, MEMBER_B, PATH_A, PATH_B, TestMount};

as_everybody! {
    /// A move keeps the stored bytes, however they are displayed.
    // Proves V10.
    fn mv_of_a_key(user) {
        let mut mount = TestMount::new(user);
        mount.sh("
            mv config/python config/nested/python
            mv config/lines config/renamed
            mv config/with-newline rows/
            mv large/blob config
        ");
        mount.sh("mv config/nested/deep config/two\\ words; mv rows/row-000 hollow/");
        mount.expect_moved("config/python", "config/nested/python");
        mount.expect_moved("config/lines", "config/renamed");
        mount.expect_moved("config/with-newline", "rows/with-newline");
        mount.expect_moved("large/blob", "config/blob");
        mount.expect_moved("config/nested/deep", "config/two words");
        mount.expect_moved("rows/row-000", "hollow/row-000");
        mount.commit();
    }

    /// A rename over an existing key does not adopt the style of the replaced value.
    // Proves V10.
    fn mv_over_a_key(user) {
        let mut mount = TestMount::new(user);
        mount.sh(&format!(
            "mv {PATH_A} {PATH_B}
             mv config/python config/with-newline
             mv -n config/lines config/empty || true
             mv -f config/lines cluster/clusterVersion"
        ));
        mount.expect_deleted(PATH_A);
        mount.expect_value(PATH_B, MEMBER_A);
        mount.expect_moved("config/python", "config/with-newline");
        mount.expect_moved("config/lines", "cluster/clusterVersion");
        mount.commit();
    }

    /// Three moves swap two values. Moves that return to the start change nothing.
    // Proves C2.
    fn mv_in_a_circle(user) {
        let mut mount = TestMount::new(user);
        mount.sh(&format!("mv {PATH_A} members/t
                           mv {PATH_B} {PATH_A}
                           mv members/t {PATH_B}"));
        mount.sh("
            mv config/python config/t
            mv config/t config/python
            mv rows t
            mv t rows
            mv config/nested t
            mv t config/nested
        ");
        mount.assert_pending(&[
            &format!("changed {PATH_A} 64 130"),
            &format!("changed {PATH_B} 130 64"),
        ]);
        mount.expect_value(PATH_A, MEMBER_B);
        mount.expect_value(PATH_B, MEMBER_A);
        mount.commit();
    }

    /// `mv -b` keeps the replaced value as `NAME~`.
    fn mv_with_a_backup(user) {
        commit_unsafe_edits();
        let mut mount = TestMount::new(user);
        mount.sh("mv -b config/lines cluster/clusterVersion");
        mount.assert_pending(&[
            "changed cluster/clusterVersion 5 14",
            "added cluster/clusterVersion~ 5 looks like an editor's leftover",
            "deleted config/lines 14",
        ]);
        mount.expect_value("cluster/clusterVersion~", "3.5.0");
        mount.expect_moved("config/lines", "cluster/clusterVersion");
        mount.commit();
    }

    fn mv_out_and_in(user) {
        let mut mount = TestMount::new(user);
        mount.sh(r#"mv config/lines rows "$OUT""#);
        assert_eq!(
            mount.sh("ls; ls config/lines 2>&1 || true"),
            "cluster\nconfig\nhollow\nkey\nlarge\nmembers\nls: cannot access 'config/lines': \
             No such file or directory\n"
        );
        mount.sh(r#"
            rm "$OUT"/rows/row-1*
            mv "$OUT"/lines config/back
            mv "$OUT"/rows .
        "#);
        mount.expect_moved("config/lines", "config/back");
        mount
            .expected("rows")
            .nodes
            .retain(|key, _| !key.starts_with(b"row-1"));
        mount.commit();
    }

    /// The bucket moves with its content and sequence, and is edited before and after the move.
    // Proves B4.
    fn mv_of_a_bucket(user) {
        let mut mount = TestMount::new(user);
        mount.sh("
            echo before >>config/nested/deep
            mv config renamed
            echo after >>renamed/nested/deep
            mv key rows members
        ");
        mount.sh("
            mv renamed/nested/deeper hollow
            rm members/rows/row-00*
            mv hollow/deeper top
            mv members/key/0x0000000000001300 top/
        ");
        assert_eq!(
            mount.sh("getfattr --only-values -n user.bbolt.sequence renamed/nested"),
            "7"
        );
        mount.expect_value("config/nested/deep", "one level\nbefore\nafter\n");
        mount.expect_moved("config", "renamed");
        mount.expect_moved("key", "members/key");
        mount.expect_moved("rows", "members/rows");
        mount.expect_moved("renamed/nested/deeper", "top");
        mount
            .expected("members/rows")
            .nodes
            .retain(|key, _| !key.starts_with(b"row-00"));
        let key = 0x1300u64.to_be_bytes();
        let value = mount
            .expected("members/key")
            .nodes
            .remove(&key[..])
            .unwrap();
        mount.expected("top").nodes.insert(key.to_vec(), value);
        mount.commit();
    }

    // Proves B2.
    fn mv_of_a_bucket_into_itself(user) {
        let mount = TestMount::new(user);
        mount.assert_fails("mv config config/nested", "subdirectory of itself");
        mount.assert_fails("mv rows rows/x", "subdirectory of itself");
        mount.assert_fails("mv config/lines rows/row-001/x", "Not a directory");
        mount.assert_fails("mv config/lines .", "Operation not permitted");
        mount.assert_fails("mv rows config/lines", "cannot overwrite non-directory");
        mount.assert_fails("mv -T config/lines rows", "cannot overwrite directory");
        mount.commit_nothing();
    }

    /// mv moves a bucket into an existing one. It replaces only an empty one, so nothing is lost.
    // Proves B2.
    fn mv_of_a_bucket_over_another(user) {
        let mut mount = TestMount::new(user);
        mount.assert_fails("mv -T rows config", "Directory not empty");
        mount.assert_fails(
            "mkdir rows/config; echo x >rows/config/x; mv config rows",
            "Directory not empty",
        );
        mount.sh("rm -r rows/config");
        mount.assert_pending(&[]);
        mount.sh("
            mv -T rows hollow
            mkdir empty
            mv -T key empty
            rm -r members
            mkdir members
            mv -T config members
        ");
        mount.expect_moved("rows", "hollow");
        mount.expect_moved("key", "empty");
        mount.expect_moved("config", "members");
        mount.commit();
    }

    // Proves B2.
    fn rm_and_rmdir(user) {
        let mut mount = TestMount::new(user);
        mount.assert_fails("rm rows", "Is a directory");
        mount.assert_fails("rmdir rows", "Directory not empty");
        mount.assert_fails("rm config/absent", "No such file or directory");
        mount.assert_fails("rmdir config/lines", "Not a directory");
        mount.sh(&format!(
            "rm {PATH_A} config/'two words' config/a%2Fb config/schlüssel
             rm -f absent
             rmdir hollow
             rm -r config/nested key"
        ));
        mount.expect_deleted(PATH_A);
        mount.expect_deleted("config/two words");
        mount.expect_deleted("config/schlüssel");
        mount.expected("config").nodes.remove(&b"a/b"[..]).unwrap();
        for bucket in ["hollow", "config/nested", "key"] {
            mount.expect_bucket_deleted(bucket);
        }
        mount.assert_pending(&[
            "deleted config/a%2Fb 6",
            "deleted config/nested/",
            "deleted config/schlüssel 8",
            "deleted config/two words 6",
            "deleted hollow/",
            "deleted key/",
            &format!("deleted {PATH_A} 64"),
        ]);
        mount.commit();
    }

    fn find_delete(user) {
        let mut mount = TestMount::new(user);
        mount.sh("
            find rows -name 'row-1*' -delete
            find config key -type f -empty -delete
            find . -type d -empty -delete
        ");
        mount.sh("
            find config/nested -delete
            find members -newer rows -delete
            find rows -type f -size +1k -exec false {} +
        ");
        mount
            .expected("rows")
            .nodes
            .retain(|key, _| !key.starts_with(b"row-1"));
        mount.expect_deleted("config/empty");
        mount.expected("key").nodes.remove(&[0; 8][..]).unwrap();
        mount.expect_bucket_deleted("hollow");
        mount.expect_bucket_deleted("config/nested");
        mount.commit();
    }

    /// An empty database is valid, and can be filled again.
    // Proves B2, T2.
    fn rm_of_everything(user) {
        commit_unsafe_edits();
        let mut mount = TestMount::new(user);
        mount.sh("rm -rf -- *");
        assert_eq!(mount.sh("ls -A"), "");
        for bucket in [
            "cluster", "config", "hollow", "key", "large", "members", "rows",
        ] {
            mount.expect_bucket_deleted(bucket);
        }
        mount.commit_and_mount(&[]);
        mount.sh("mkdir -p a/b/c; echo x >a/b/c/d");
        for bucket in ["a", "a/b", "a/b/c"] {
            mount.expect_bucket(bucket);
        }
        mount.expect_value("a/b/c/d", "x\n");
        mount.commit();
    }

    /// A bucket that is emptied and refilled keeps its sequence.
    // Proves V5.
    fn refilling_a_bucket(user) {
        let mut mount = TestMount::new(user);
        mount.sh("
            rm -r config/nested/*
            echo new >config/nested/new
            rm rows/*
            echo x >rows/x
        ");
        mount.expected("config/nested").nodes.clear();
        mount.expect_value("config/nested/new", "new\n");
        mount.expected("rows").nodes.clear();
        mount.expect_value("rows/x", "x\n");
        mount.commit();
    }

    /// The sequence of a bucket is an extended attribute.
    // Proves X3.
    fn sequences(user) {
        let mut mount = TestMount::new(user);
        let sequence = mount.sh("getfattr --only-values -n user.bbolt.sequence config/nested");
        assert_eq!(sequence, "7");
        let key = mount.sh("getfattr --only-values -n user.bbolt.key rows/row-000");
        assert_eq!(key, to_hex(b"row-000"));
        mount.sh("
            setfattr -n user.bbolt.sequence -v 8 config/nested
            setfattr -n user.bbolt.sequence -v 18446744073709551615 hollow
            mkdir new
            setfattr -n user.bbolt.sequence -v 1 new
        ");
        mount.assert_fails(
            "setfattr -n user.bbolt.sequence -v -1 hollow",
            "Invalid argument",
        );
        mount.assert_fails(
            "setfattr -n user.bbolt.key -v 41 rows/row-000",
            "Operation not permitted",
        );
        mount.assert_fails("setfattr -n user.other -v x rows/row-000", "not supported");
        mount.assert_pending(&[
            "changed config/nested/ sequence 8 (was 7)",
            "changed hollow/ sequence 18446744073709551615 (was 0)",
            "added new/ sequence 1 (was 0)",
        ]);
        mount.expected("config/nested").seq = 8;
        mount.expected("hollow").seq = u64::MAX;
        mount.expect_bucket("new");
        mount.expected("new").seq = 1;
        mount.commit();
    }

    // Proves C6.
    fn rm_is_undone_by_copying_from_the_base(user) {
        let mount = TestMount::new(user);
        mount.sh(&format!(
            "rm {PATH_A}
             cp .boltfs/base/{PATH_A} members/
             rm -r rows
             cp -r .boltfs/base/rows ."
        ));
        mount.sh("echo x >config/python; cat .boltfs/base/config/python >config/python");
        mount.commit();
    }

    /// If a bucket is deleted and recreated with some of its keys, `pending` shows that the others
    /// are gone.
    // Proves B4.
    fn recreating_a_bucket(user) {
        let mut mount = TestMount::new(user);
        mount.sh(r#"
            cp rows/row-007 "$OUT"
            rm -r rows
            mkdir rows
            cp "$OUT"/row-007 rows
        "#);
        assert_eq!(mount.pending()[..2], ["deleted rows/", "added rows/"]);
        mount
            .expected("rows")
            .nodes
            .retain(|key, _| key == b"row-007");
        mount.commit();
    }

    /// Replaces a bucket by a key, and a key by a bucket.
    fn a_key_becomes_a_bucket(user) {
        let mut mount = TestMount::new(user);
        mount.sh("
            rm -r config/nested
            echo key >config/nested
            rm config/lines
            mkdir config/lines
            echo x >config/lines/y
        ");
        mount.assert_pending(&[
            "deleted config/lines 14",
            "added config/lines/",
            "added config/lines/y 2 ends in a newline",
            "deleted config/nested/",
            "added config/nested 4",
        ]);
        mount.expect_bucket_deleted("config/nested");
        mount.expect_value("config/nested", "key\n");
        mount.expect_deleted("config/lines");
        mount.expect_bucket("config/lines");
        mount.expect_value("config/lines/y", "x\n");
        mount.commit();
    }
}
