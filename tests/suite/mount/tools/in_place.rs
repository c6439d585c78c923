//! Editing values in place: stream editors, redirections, and writes at an offset.

use crate::common::environment::commit_unsafe_edits;
use crate::mount::tools::harness::{MEMBER_A, MEMBER_B, PATH_A, PATH_B, TestMount, sample};

/// Pending changes, each with its warning.
const WARNINGS: [(&str, &str); 8] = [
    ("changed cluster/clusterVersion 5 5", "final newline left off"),
    ("added config/copy 64", "stored as compact JSON"),
    ("changed config/id 1 1", "ends in a newline"),
    ("changed config/name 2 2", "ends in a newline"),
    ("added config/new 3", ""),
    ("added config/newer 2", ""),
    ("changed config/number 1 1", ""),
    ("changed large/blob 300000 9", "ends in a newline"),
];

as_everybody! {
    // Quick tier: needs bbolt, fuse.
    fn sed_in_place(user) {
        let mut mount = TestMount::new(user);
        mount.sh(&format!("sed -i s/10.0.0.12/10.0.0.99/ {PATH_A}"));
        mount.sh("sed -i s/debug/info/ config/python config/with-newline");
        mount.sh("sed -i 2d config/lines");
        mount.sh("sed -i s/5/6/ cluster/clusterVersion");
        assert_eq!(mount.sh("ls -A members cluster | grep sed || true"), "");
        mount.expect_value(PATH_A, MEMBER_A.replace("10.0.0.12", "10.0.0.99"));
        mount.expect_value("config/python", br#"{"log": "info", "ports": [80, 443]}"#);
        mount.expect_value("config/with-newline", "{\"log\":\"info\"}\n");
        mount.expect_value("config/lines", "one\nthree\n");
        mount.expect_value("cluster/clusterVersion", "3.6.0");
        mount.assert_pending(&[
            "changed cluster/clusterVersion 5 5",
            "changed config/lines 14 10",
            "changed config/python 36 35",
            "changed config/with-newline 16 15",
            &format!("changed {PATH_A} 64 64"),
        ]);
        mount.commit();
    }

    /// sed rewrites the file even if the pattern does not match.
    // Proves V4.
    fn sed_that_changes_nothing(user) {
        let mount = TestMount::new(user);
        mount.sh("find . -type f -exec sed -i s/absent-everywhere/x/ {} +");
        mount.commit_nothing();
    }

    fn sed_with_a_backup(user) {
        commit_unsafe_edits();
        let mut mount = TestMount::new(user);
        mount.sh("sed -i.orig s/5/6/ cluster/clusterVersion");
        mount.expect_value("cluster/clusterVersion", "3.6.0");
        // The backup is the old key under a new name, byte for byte.
        mount.expect_value("cluster/clusterVersion.orig", "3.5.0");
        mount.commit();
    }

    fn perl_in_place(user) {
        let mut mount = TestMount::new(user);
        mount.sh("perl -pi -e 's/10\\.0\\.0\\.12/10.0.0.99/' members/*");
        mount.sh("perl -i.bak -pe 's/5/6/' cluster/clusterVersion; rm cluster/clusterVersion.bak");
        mount.expect_value(PATH_A, MEMBER_A.replace("10.0.0.12", "10.0.0.99"));
        mount.expect_value("cluster/clusterVersion", "3.6.0");
        mount.assert_pending(&[
            "changed cluster/clusterVersion 5 5",
            &format!("changed {PATH_A} 64 64"),
        ]);
        mount.commit();
    }

    // Proves V5.
    // Quick tier: needs bbolt, fuse, jq.
    fn jq_and_a_temporary_file(user) {
        commit_unsafe_edits();
        let mut mount = TestMount::new(user);
        // Use a temporary file in the mount, one outside, and a shell variable.
        mount.sh(&format!(
            r#"jq '.name = "two"' {PATH_B} >members/tmp && mv members/tmp {PATH_B}"#
        ));
        mount.sh(
            r#"jq '.ports += [8080]' config/python >"$OUT"/tmp && mv "$OUT"/tmp config/python"#,
        );
        mount.sh(r#"new=$(jq -c .log=1 config/with-newline); echo "$new" >config/with-newline"#);
        mount.expect_value(
            "config/python",
            br#"{"log": "debug", "ports": [80, 443, 8080]}"#,
        );
        mount.expect_value("config/with-newline", "{\"log\":1}\n");
        // jq 1.6 reads numbers as doubles.
        let id = mount.sh("jq -n 14897328164050071356").trim_end().to_owned();
        mount.expect_value(
            PATH_B,
            MEMBER_B
                .replace("control-plane-1", "two")
                .replace("14897328164050071356", &id),
        );
        mount.commit();
    }

    // Proves V4.
    fn jq_dot_is_no_change(user) {
        let mount = TestMount::new(user);
        mount.sh(r#"
            for f in config/python config/with-newline; do
                jq . $f >"$OUT"/tmp
                mv "$OUT"/tmp $f
            done
        "#);
        mount.commit_nothing();
    }

    /// A member ID does not fit in a double, so jq 1.6 and other tools round it.
    // Proves V7.
    fn a_rounded_number_is_reported(user) {
        commit_unsafe_edits();
        let mut mount = TestMount::new(user);
        let rounded = MEMBER_A.replace("9223940723929199765", "9223940723929200000");
        mount.sh(&format!("echo '{rounded}' >{PATH_A}"));
        mount.assert_pending(&[&format!(
            "changed {PATH_A} 64 64 number 9223940723929199765 was rounded"
        )]);
        mount.expect_value(PATH_A, rounded);
        let report = mount.commit();
        assert!(report.contains(PATH_A) && report.contains("rounded"), "{report}");
    }

    // Proves F2.
    // Quick tier: needs bbolt, fuse.
    fn redirections(user) {
        commit_unsafe_edits();
        let mut mount = TestMount::new(user);
        mount.sh("echo 3.4.27 >cluster/clusterVersion");
        mount.sh("echo -n four >>config/lines");
        mount.sh(">config/python");
        mount.sh(": >config/with-newline");
        mount.sh("echo new >config/new");
        mount.sh("printf 'no newline' >config/new-too");
        mount.sh("cat >config/here <<'end'\nfirst\nsecond\nend");
        mount.sh("printf ONE 1<>'config/nested/deep'");
        mount.sh("
            exec 3<>config/nested/deeper/deepest
            read -r -n 4 <&3
            printf LEVELS >&3
            exec 3>&-
        ");
        mount.sh("{ echo a; echo b >&2; } >config/both 2>&1");
        mount.assert_fails(
            "set -o noclobber; echo x >config/lines",
            "cannot overwrite existing file",
        );
        mount.expect_value("cluster/clusterVersion", "3.4.27");
        mount.expect_value("config/lines", "one\ntwo\nthree\nfour");
        mount.expect_value("config/python", "");
        mount.expect_value("config/with-newline", "");
        mount.expect_value("config/new", "new\n");
        mount.expect_value("config/new-too", "no newline");
        mount.expect_value("config/here", "first\nsecond\n");
        mount.expect_value("config/nested/deep", "ONE level\n");
        mount.expect_value("config/nested/deeper/deepest", "two LEVELS\n");
        mount.expect_value("config/both", "a\nb\n");
        mount.commit();
    }

    /// The final newline of `echo` is not stored, but further newlines are.
    // Proves V8.
    fn echo_and_the_final_newline(user) {
        let mut mount = TestMount::new(user);
        mount.sh("echo 3.5.0 >cluster/clusterVersion");
        mount.assert_pending(&[]);
        mount.sh("echo >>cluster/clusterVersion");
        mount.assert_pending(&["changed cluster/clusterVersion 5 6 final newline left off"]);
        mount.sh("printf '3.5.0\\r\\n' >cluster/clusterVersion");
        mount.assert_pending(&[]);
        mount.sh("echo 3.5.0 >cluster/clusterVersion; echo more >>config/empty");
        assert_eq!(
            mount.sh("cat config/empty"),
            "more\n",
            "a read returns the bytes as written"
        );
        mount.expect_value("config/empty", "more");
        mount.commit();
    }

    /// The commit's report and `pending` both name values that were stripped, converted, or gained
    /// a newline. A value of unchanged length, or a lone newline, is stored as written.
    // Proves C2.
    fn conversions_of_values_are_reported(user) {
        let mut mount = TestMount::new(user);
        mount.sh(r"
            printf A >config/id
            printf AB >config/name
            printf '\5' >config/number
            echo commit >.boltfs/control
        ");
        mount.sh(r"
            printf '\n' >config/id
            printf 'C\n' >config/name
            printf '\n' >config/number
        ");
        mount.sh("
            echo 3.6.0 >cluster/clusterVersion
            echo abcdefgh >large/blob
            cp members/80020537c70f3495 config/copy
        ");
        mount.sh("echo v3 >config/new; printf v3 >config/newer");
        let lines: Vec<_> = WARNINGS
            .iter()
            .map(|(line, warning)| format!("{line} {warning}").trim_end().to_owned())
            .collect();
        assert_eq!(mount.pending(), lines);
        for (path, value) in [
            ("id", "\n"),
            ("name", "C\n"),
            ("number", "\n"),
            ("new", "v3\n"),
            ("newer", "v3"),
            ("copy", MEMBER_A),
        ] {
            mount.expect_value(&format!("config/{path}"), value);
        }
        mount.expect_value("cluster/clusterVersion", "3.6.0");
        mount.expect_value("large/blob", "abcdefgh\n");
        let report = mount.commit();
        for note in [
            "note: config/id: ",
            "and 2 more changes like it",
            "note: cluster/clusterVersion: its final newline is not stored",
            "note: config/copy: ",
        ] {
            assert!(report.contains(note), "{report}");
        }
    }

    /// jq unescapes the characters that Go escapes.
    // Proves C2.
    fn jq_that_rewrites_escapes(user) {
        let mut mount = TestMount::new(user);
        mount
            .sh(r#"printf '{"url":"a\\u003cb\\u0026c"}' >config/go; echo commit >.boltfs/control"#);
        mount.sh("jq . config/go >$OUT/go; cat $OUT/go >config/go");
        mount.assert_pending(&["changed config/go 25 15 only escapes differ"]);
        mount.expect_value("config/go", r#"{"url":"a<b&c"}"#);
        let report = mount.commit();
        assert!(report.contains("note: config/go: only escapes"), "{report}");
    }

    // Proves F2.
    fn tee(user) {
        let mut mount = TestMount::new(user);
        assert_eq!(mount.sh("echo four | tee -a config/lines"), "four\n");
        assert_eq!(mount.sh("echo x | tee config/one config/two"), "x\n");
        mount.expect_value("config/lines", "one\ntwo\nthree\nfour\n");
        mount.expect_value("config/one", "x\n");
        mount.expect_value("config/two", "x\n");
        mount.commit();
    }

    // Proves F2, F3.
    fn truncate_and_fallocate(user) {
        commit_unsafe_edits();
        let mut mount = TestMount::new(user);
        mount.sh("
            truncate -s 3 cluster/clusterVersion
            truncate -s +2 config/lines
            truncate -s 0 config/python
        ");
        mount.sh("
            truncate -s 10000 config/new
            fallocate -l 5000 config/solid
            truncate -s 100000 large/blob
        ");
        mount.assert_fails("truncate -s 2G config/huge", "File too large");
        mount.assert_fails("fallocate -l 3G config/huge", "File too large");
        mount.sh("rm config/huge");
        mount.expect_value("cluster/clusterVersion", "3.5");
        mount.expect_value("config/lines", "one\ntwo\nthree\n\0\0");
        mount.expect_value("config/python", "");
        mount.expect_value("config/new", vec![0; 10_000]);
        mount.expect_value("config/solid", vec![0; 5000]);
        let blob = sample();
        let blob = blob.value(&[b"large".to_vec()], b"blob").unwrap()[..100_000].to_vec();
        mount.expect_value("large/blob", blob);
        mount.commit();
    }

    // Proves F2.
    fn dd_at_offsets(user) {
        commit_unsafe_edits();
        let mut mount = TestMount::new(user);
        mount.sh("printf 4 | dd of=cluster/clusterVersion bs=1 seek=2 conv=notrunc status=none");
        mount.sh("printf XY | dd of=config/lines bs=1 seek=20 conv=notrunc status=none");
        mount.sh("printf cut | dd of=config/with-newline bs=1 seek=1 status=none");
        mount.sh("printf end | dd of=config/empty oflag=append conv=notrunc status=none");
        mount.sh(
            "dd if=/dev/zero of=large/blob bs=4096 seek=10 count=5 conv=notrunc,fsync status=none",
        );
        mount.sh("dd if=/dev/zero of=large/zeros bs=1M count=9 status=none");
        assert_eq!(
            mount.sh("dd if=config/lines bs=1 skip=4 count=3 status=none"),
            "two"
        );
        mount.expect_value("cluster/clusterVersion", "3.4.0");
        mount.expect_value("config/lines", "one\ntwo\nthree\n\0\0\0\0\0\0XY");
        mount.expect_value("config/with-newline", "{cut");
        mount.expect_value("config/empty", "end");
        mount.expect_value("large/zeros", vec![0; 9 << 20]);
        let sample = sample();
        let mut blob = sample
            .value(&[b"large".to_vec()], b"blob")
            .unwrap()
            .to_vec();
        blob[40_960..61_440].fill(0);
        mount.expect_value("large/blob", blob);
        mount.commit();
    }

    // Proves A3.
    fn touch(user) {
        let mut mount = TestMount::new(user);
        mount.sh("touch config/* members/* rows");
        mount.assert_pending(&[]);
        mount.sh(
            "touch -d '2001-02-03 04:05:06 UTC' config/lines; touch -r config/lines config/new",
        );
        assert_eq!(
            mount.sh("stat -c %y config/lines config/new"),
            "2001-02-03 04:05:06.000000000 +0000\n".repeat(2)
        );
        mount.assert_pending(&["added config/new 0"]);
        mount.expect_value("config/new", "");
        mount.commit();
    }

    /// A value that is no longer valid JSON is stored as written, with a warning.
    // Proves V6.
    // Quick tier: needs bbolt, fuse.
    fn broken_json(user) {
        commit_unsafe_edits();
        let mut mount = TestMount::new(user);
        mount.sh(&format!("sed -i '$d' {PATH_A}"));
        let why = "line 6: a bracket or quote is not closed";
        mount.assert_pending(&[&format!("changed {PATH_A} 64 80 no longer JSON: {why}")]);
        mount.expect_value(
            PATH_A,
            "{\n  \"id\": 9223940723929199765,\n  \"peerURLs\": \
             [\n    \"https://10.0.0.12:2380\"\n  ]\n",
        );
        let report = mount.commit();
        assert!(
            report.contains(PATH_A) && report.contains("was JSON and is not any more"),
            "{report}"
        );
    }

    // Proves V5.
    fn python_rewrites_json(user) {
        let mut mount = TestMount::new(user);
        mount.python(&format!(
            "
            import json
            with open('{PATH_B}', 'r+') as file:
                member = json.load(file)
                member['name'] = 'two'
                file.seek(0)
                json.dump(member, file)
                file.truncate()
            with open('config/python') as file:
                config = json.load(file)
            config['log'] = 'info'
            with open('config/python', 'w') as file:
                json.dump(config, file, indent=4)
            "
        ));
        mount.expect_value(PATH_B, MEMBER_B.replace("control-plane-1", "two"));
        mount.expect_value("config/python", br#"{"log": "info", "ports": [80, 443]}"#);
        mount.commit();
    }
}
