//! rsync, in both directions.

use crate::mount::tools::harness::{MEMBER_A, PATH_A, TestMount};

/// The rsync command, which prints one line for each change.
const RSYNC: &str = "rsync -a --delete --itemize-changes";

as_everybody! {
    fn rsync_out(user) {
        let mount = TestMount::new(user);
        let first = mount.sh(&format!(r#"{RSYNC} ./ "$OUT"/all/"#));
        assert!(first.contains(">f+++++++++ config/lines"), "{first}");
        assert_eq!(
            mount.sh(&format!(r#"{RSYNC} ./ "$OUT"/all/"#)),
            "",
            "the second run transfers nothing"
        );
        assert_eq!(mount.sh(r#"diff -r . "$OUT"/all"#), "");
        // The next run transfers only the changes.
        mount.sh("echo four >>config/lines; rm -r rows; mkdir new");
        let third = mount.sh(&format!(r#"{RSYNC} ./ "$OUT"/all/"#));
        let files: Vec<_> = third
            .lines()
            .filter(|line| !line.starts_with("*deleting   rows/r") && !line.starts_with(".d"))
            .collect();
        assert_eq!(
            files,
            [
                "*deleting   rows/",
                ">f.st...... config/lines",
                "cd+++++++++ new/"
            ],
            "{third}"
        );
        mount.sh("
            rmdir new
            rsync -a .boltfs/base/rows .
            cp .boltfs/base/config/lines config
        ");
        mount.commit();
    }

    fn rsync_in(user) {
        let mut mount = TestMount::new(user);
        mount.sh(&format!(
            r#"{RSYNC} ./ "$OUT"/all/ >/dev/null
               cd "$OUT"/all
               rm -r rows config/lines
               mkdir new
               echo v >new/k"#
        ));
        mount.sh(&format!(
            r#"cd "$OUT"/all
               sed -i s/10.0.0.12/10.0.0.99/ {PATH_A}
               echo 3.4.27 >cluster/clusterVersion"#
        ));
        mount.sh(&format!(r#"{RSYNC} "$OUT"/all/ ./ >/dev/null"#));
        assert_eq!(
            mount.sh(&format!(r#"{RSYNC} "$OUT"/all/ ./"#)),
            "",
            "the second run transfers nothing"
        );
        assert_eq!(mount.sh(r#"diff -r . "$OUT"/all"#), "");
        mount.expect_bucket_deleted("rows");
        mount.expect_deleted("config/lines");
        mount.expect_bucket("new");
        mount.expect_value("new/k", "v\n");
        mount.expect_value(PATH_A, MEMBER_A.replace("10.0.0.12", "10.0.0.99"));
        mount.expect_value("cluster/clusterVersion", "3.4.27");
        // Times do not outlast a mount, so rsync transfers the files again. Nothing changes.
        mount.commit_and_mount(&[]);
        mount.sh(&format!(r#"{RSYNC} "$OUT"/all/ ./ >/dev/null"#));
        assert_eq!(mount.sh(&format!(r#"{RSYNC} "$OUT"/all/ ./"#)), "");
        mount.commit_nothing();
    }

    /// Covers `--inplace`, `--delay-updates`, `--backup` and `--remove-source-files`.
    fn rsync_with_other_options(user) {
        let mut mount = TestMount::new(user);
        mount.sh(r#"
            rsync -a ./ "$OUT"/all/
            echo 3.4.27 >"$OUT"/all/cluster/clusterVersion
            printf x >>"$OUT"/all/large/blob
        "#);
        mount.sh(r#"rsync -a --inplace --no-whole-file "$OUT"/all/ ./"#);
        mount.assert_pending(&[
            "changed cluster/clusterVersion 5 6 final newline left off",
            "changed large/blob 300000 300001",
        ]);
        mount.sh(r#"
            cp -r .boltfs/base/large .
            rsync -rc --delay-updates --partial --backup --suffix=.old "$OUT"/all/ ./
        "#);
        mount.assert_pending(&[
            "changed cluster/clusterVersion 5 6 final newline left off",
            "changed large/blob 300000 300001",
            "added large/blob.old 300000 looks like an editor's leftover",
        ]);
        mount.sh("rm large/blob.old; cp .boltfs/base/large/blob large");
        mount.sh(r#"rsync -a --remove-source-files config/lines "$OUT"/moved/"#);
        mount.expect_deleted("config/lines");
        mount.expect_value("cluster/clusterVersion", "3.4.27");
        mount.commit();
    }

    /// With `-X`, rsync sets the attributes while the file still has its temporary name.
    // Proves X3.
    fn rsync_with_extended_attributes(user) {
        let mut mount = TestMount::new(user);
        mount.sh(r#"
            rsync -aHAX ./ "$OUT"/all/
            echo 3.4.27 >"$OUT"/all/cluster/clusterVersion
            rm -r config
        "#);
        mount.sh(r#"rsync -aHAX "$OUT"/all/ ./"#);
        assert_eq!(
            mount.sh(r#"rsync -aHAX --itemize-changes "$OUT"/all/ ./"#),
            ""
        );
        mount.expect_value("cluster/clusterVersion", "3.4.27");
        // Copy files that have no attributes.
        mount.sh(r#"
            mkdir "$OUT"/plain
            echo 1 >"$OUT"/plain/new
            rsync -aX "$OUT"/plain/ cluster/
            rm cluster/new
        "#);
        mount.commit();
    }
}
