//! Copying with cp, install, tar and busybox.

use crate::common::environment::commit_unsafe_edits;
use crate::common::tree::Node;
use crate::mount::tools::harness::{MEMBER_A, MEMBER_B, PATH_A, PATH_B, TestMount, sample};

as_everybody! {
    // Proves V9.
    fn cp_of_a_key(user) {
        commit_unsafe_edits();
        let mut mount = TestMount::new(user);
        mount.sh(&format!(
            "cp {PATH_A} members/copy
             cp config/lines cluster/
             cp config/empty config/empty-too
             cp large/blob config/blob"
        ));
        mount.sh("
            cp 'key/0x0000000000001300' 'key/0x0000000000009900'
            cp config/python config/lines config/nested
        ");
        // Copy over an existing key, which keeps its style, from outside the mount, and from
        // /dev/null.
        mount.sh(&format!(
            r#"cp {PATH_B} {PATH_A}
               echo 3.4.27 >"$OUT"/v
               cp "$OUT"/v cluster/clusterVersion
               cp /dev/null config/two\ words"#
        ));
        mount.expect_value("members/copy", MEMBER_A);
        mount.expect_value(PATH_A, MEMBER_B);
        mount.expect_value("cluster/lines", "one\ntwo\nthree\n");
        mount.expect_value("cluster/clusterVersion", "3.4.27");
        mount.expect_value("config/empty-too", "");
        mount.expect_value("config/two words", "");
        let sample = sample();
        mount.expect_value(
            "config/blob",
            sample.value(&[b"large".to_vec()], b"blob").unwrap(),
        );
        let value = Node::Value(
            sample
                .value(&[b"key".to_vec()], &0x1300u64.to_be_bytes())
                .unwrap()
                .to_vec(),
        );
        mount
            .expected("key")
            .nodes
            .insert(0x9900u64.to_be_bytes().to_vec(), value);
        // A new key takes its style from its content: indented JSON is stored compact, and other
        // JSON as it is.
        mount.expect_value(
            "config/nested/python",
            r#"{"log":"debug","ports":[80,443]}"#,
        );
        mount.expect_value("config/nested/lines", "one\ntwo\nthree\n");
        mount.commit();
    }

    // Proves B2.
    fn cp_of_a_bucket(user) {
        let mut mount = TestMount::new(user);
        mount.sh("
            cp -r config copy
            cp -r rows config/nested/
            cp -r key hollow members/
        ");
        let mut config = mount.expected("config").clone();
        mount.expect_bucket("copy");
        // `cp -r` copies no extended attributes, but the commit keeps the sequence of `nested`.
        compact_json_values(&mut config.nodes);
        *mount.expected("copy") = config;
        let rows = mount.expected("rows").clone();
        let key = mount.expected("key").clone();
        mount.expect_bucket("config/nested/rows");
        *mount.expected("config/nested/rows") = rows;
        mount.expect_bucket("members/key");
        *mount.expected("members/key") = key;
        mount.expect_bucket("members/hollow");
        assert_eq!(
            mount.sh("diff -r rows config/nested/rows; diff -r key members/key"),
            ""
        );
        mount.commit();
    }

    /// Modes and times last as long as the mount. Sequences are committed.
    // Proves A3.
    fn cp_with_attributes(user) {
        let mut mount = TestMount::new(user);
        mount.sh("
            chmod 600 config/lines
            touch -d @1000000000 config/lines
            cp -a config copy
        ");
        assert_eq!(mount.sh("stat -c '%a %Y' copy/lines"), "600 1000000000\n");
        assert_eq!(mount.sh("diff -r config copy"), "");
        let mut config = mount.expected("config").clone();
        compact_json_values(&mut config.nodes);
        mount.expect_bucket("copy");
        *mount.expected("copy") = config;
        mount.commit();
    }

    // Proves V5.
    fn cp_out_and_back_changes_nothing(user) {
        let mount = TestMount::new(user);
        mount.sh(r#"cp -a . "$OUT"/all; diff -r . "$OUT"/all"#);
        mount.sh(r#"cp -a "$OUT"/all/. .; cp -rT "$OUT"/all ."#);
        mount.commit_nothing();
    }

    /// A database has neither holes nor reflinks, so only the bytes are copied.
    fn cp_of_sparse_files(user) {
        let mut mount = TestMount::new(user);
        mount.sh(r#"
            truncate -s 1M "$OUT"/hole
            echo end >>"$OUT"/hole
            cp "$OUT"/hole config
            cp --sparse=always config/hole config/hole-too
            cp --reflink=auto config/hole rows
        "#);
        mount.sh(r#"
            cmp config/hole "$OUT"/hole
            cp --sparse=always config/hole "$OUT"/again
            cmp "$OUT"/again rows/hole
            tar cS config | tar x -C "$OUT"
            cmp "$OUT"/config/hole-too config/hole
        "#);
        mount.assert_fails(
            "cp --reflink=always config/hole config/clone",
            "failed to clone",
        );
        mount.sh("rm -f config/clone");
        let value = [&[0; 1 << 20][..], b"end\n"].concat();
        for path in ["config/hole", "config/hole-too", "rows/hole"] {
            mount.expect_value(path, &value);
        }
        mount.commit();
    }

    // Proves F2.
    fn install(user) {
        let mut mount = TestMount::new(user);
        mount.sh(r#"
            echo 3.4.27 >"$OUT"/v
            install -m 640 "$OUT"/v cluster/clusterVersion
            install -D "$OUT"/v new/sub/v
        "#);
        mount.expect_value("cluster/clusterVersion", "3.4.27");
        mount.expect_bucket("new");
        mount.expect_bucket("new/sub");
        mount.expect_value("new/sub/v", "3.4.27\n");
        mount.commit();
    }

    // Proves V5.
    fn tar_out_and_in(user) {
        let mount = TestMount::new(user);
        mount.sh(r#"tar c . | tar x -C "$OUT"; diff -r . "$OUT""#);
        // Extracting over the existing files changes nothing.
        mount.sh(r#"tar c -C "$OUT" . | tar x"#);
        mount.assert_pending(&[]);
        // Restore buckets that were removed.
        mount.sh(r#"tar czf "$OUT"/backup.tgz .; rm -r config rows members key"#);
        mount.sh(r#"
            tar xzf "$OUT"/backup.tgz
            diff -r rows .boltfs/base/rows
            diff -r key .boltfs/base/key
            diff -r config .boltfs/base/config
        "#);
        mount.commit();
    }

    /// With extended attributes, the sequence is restored too.
    // Proves X3.
    fn tar_with_attributes(user) {
        let mount = TestMount::new(user);
        mount.sh(r#"
            tar c --xattrs --xattrs-include='user.*' -f "$OUT"/all.tar .
            rm -r config
            tar x --xattrs --xattrs-include='user.*' -f "$OUT"/all.tar
        "#);
        mount.commit();
    }

    fn busybox(user) {
        let mut mount = TestMount::new(user);
        mount.sh("
            busybox cp -a rows copied
            busybox mv copied moved
            busybox sed -i s/5/6/ cluster/clusterVersion
        ");
        mount.sh(r#"
            busybox tar c moved | busybox tar x -C "$OUT"
            busybox diff -r moved "$OUT"/moved
            busybox rm -r rows
        "#);
        mount.sh(r#"
            busybox find moved -name 'row-1*' -exec busybox rm {} +
            busybox cp -r "$OUT"/moved rows
        "#);
        let rows = mount.expected("rows").clone();
        mount.expect_bucket("moved");
        *mount.expected("moved") = rows;
        mount
            .expected("moved")
            .nodes
            .retain(|key, _| !key.starts_with(b"row-1"));
        mount.expect_value("cluster/clusterVersion", "3.6.0");
        mount.commit();
    }
}

/// Replaces the JSON values of `config` by the compact form in which their copies are stored.
fn compact_json_values(nodes: &mut std::collections::BTreeMap<Vec<u8>, Node>) {
    nodes.insert(b"python".to_vec(), Node::Value(br#"{"log":"debug","ports":[80,443]}"#.to_vec()));
    nodes.insert(b"with-newline".to_vec(), Node::Value(br#"{"log":"debug"}"#.to_vec()));
}
