//! Keys that are too long for a file name, and raw and read-only mounts.

use crate::common::Tree;
use crate::common::tree::{Edit, Node};
use crate::mount::tools::harness::{MEMBER_A, PATH_A, TestMount, sample};

const BUCKET: &str = "long";

/// Returns keys whose file names are truncated. Two of them differ only after the truncation.
fn long_keys() -> [Vec<u8>; 4] {
    let text = "a".repeat(299);
    [
        format!("{text}a").into(),
        format!("{text}b").into(),
        "ü".repeat(200).into(),
        (1..=200).collect(),
    ]
}

fn with_long_keys() -> Tree {
    let path = vec![BUCKET.as_bytes().to_vec()];
    let mut tree = sample();
    tree.apply(&Edit::CreateBucket { path: path.clone() }).unwrap();
    for (number, key) in long_keys().into_iter().enumerate() {
        let value = format!("{{\"number\":{number}}}").into_bytes();
        tree.apply(&Edit::Put { path: path.clone(), key, value }).unwrap();
    }
    tree
}

as_everybody! {
    // Proves N5.
    fn long_names(user) {
        let mut mount = TestMount::of(user, with_long_keys());
        assert_eq!(mount.sh("ls long | wc -l"), "4\n");
        assert_eq!(mount.sh("ls long | awk 'length > 255'"), "");
        assert_eq!(mount.sh("cat long/* | jq -c .number | sort"), "0\n1\n2\n3\n");
        // Moving or copying the files away and back changes nothing.
        mount.sh(r#"
            cd long
            for f in *; do
                mv "$f" t
                mv t "$f"
                cp "$f" "$OUT"
                rm "$f"
                cp "$OUT/$f" .
                sed -i s/absent/x/ "$f"
            done
        "#);
        mount.sh(r#"
            rsync -a long/ "$OUT"/all/
            rsync -a --delete "$OUT"/all/ long/
            tar c long | tar x
        "#);
        mount.assert_pending(&[]);
        mount.sh(r#"
            cd long
            for f in *; do
                sed -i 's/"number"/"n"/' "$f"
                perl -pi -e 's/: /: 7/' "$f"
            done
        "#);
        let swap_files = mount.sh(r#"
            cd long
            for f in *; do
                vim -es -c '%s/7/8/' \
                    -c 'call writefile([swapname(bufnr())], $OUT . "/swap", "a")' -c wq "$f"
            done
            cat "$OUT"/swap
        "#);
        assert!(!swap_files.contains("/var/tmp/"), "shared: {swap_files}");
        mount.sh("mv long moved; rm moved/ü*");
        // A copy in another bucket cannot recover the full key from a truncated name.
        mount.assert_fails("cp -r moved copy", "File name too long");
        mount.sh("rm -r copy");
        for (number, key) in long_keys().into_iter().enumerate() {
            mount.expected(BUCKET).nodes.insert(
                key,
                Node::Value(format!("{{\"n\":8{number}}}").into_bytes()),
            );
        }
        mount
            .expected(BUCKET)
            .nodes
            .remove("ü".repeat(200).as_bytes());
        mount.expect_moved(BUCKET, "moved");
        mount.commit();
    }

    /// With `--raw`, values are shown and stored without conversion.
    // Proves V2.
    fn raw(user) {
        let mut mount = TestMount::new(user);
        mount.commit_and_mount(&["--raw"]);
        assert_eq!(mount.sh(&format!("cat {PATH_A}")), MEMBER_A);
        mount.sh(&format!(
            r#"sed -i s/10.0.0.12/10.0.0.99/ {PATH_A}
               echo 3.4.27 >cluster/clusterVersion
               jq -c . config/python >"$OUT"/t
               cp "$OUT"/t config/python"#
        ));
        mount.expect_value(PATH_A, MEMBER_A.replace("10.0.0.12", "10.0.0.99"));
        mount.expect_value("cluster/clusterVersion", "3.4.27\n");
        mount.expect_value("config/python", "{\"log\":\"debug\",\"ports\":[80,443]}\n");
        mount.commit();
    }

    /// With `-r`, every edit fails with EROFS.
    // Proves T8.
    fn read_only(user) {
        let mut mount = TestMount::new(user);
        mount.commit_and_mount(&["-r"]);
        for line in [
            "echo x >config/lines",
            "touch config/new",
            "mkdir new",
            "rm config/lines",
            "rm -rf config",
            "rmdir hollow",
            "mv config x",
            "chmod 600 config/lines",
            "truncate -s 0 config/lines",
            "sed -i s/one/x/ config/lines",
            "cp config/lines config/x",
            "setfattr -n user.bbolt.sequence -v 9 config",
        ] {
            mount.assert_fails(line, "Read-only file system");
        }
        mount.sh(r#"
            grep -r one config >/dev/null
            vim -R -es -c q config/lines
            ls -lR >/dev/null
            rsync -a ./ "$OUT"/all/
            diff -r . "$OUT"/all
        "#);
        mount.commit_nothing();
    }
}
