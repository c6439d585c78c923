//! `boltfs diff DB1 DB2`.

mod fields;
mod review;

use crate::common::case::Case;

#[test]
fn diff_shows_changed_keys_and_buckets_of_two_databases() {
    let case = Case::rich();
    let output = case.sh("cp db new
         boltfs diff db new
         boltfs cat db b/json | sed s/x/y/ | boltfs put new b/json
         boltfs rm -r new c
         boltfs put -p new e/f/k <(echo hello)
         not boltfs diff db new
         not boltfs diff --stat new db");
    let output = output.expect_success();
    let text = output.text();
    let expected = r#"--- a/b/json
+++ b/b/json
@@ -1,4 +1,4 @@
 {
   "id": 9223940723929199765,
-  "name": "x"
+  "name": "y"
 }
"#;
    assert!(text.contains(expected), "{text}");
    assert!(text.contains("a/c/ is deleted"), "{text}");
    assert!(text.contains("b/e/ is new"), "{text}");
    assert!(text.contains("+++ b/e/f/k\n@@ -0,0 +1 @@\n+hello\n"), "{text}");
    assert!(text.contains(" c/       | bucket added\n"), "{text}");
}

/// Raw MVCC records would be unreadable in a diff.
#[test]
fn diff_compares_etcd_databases_by_key() {
    let case = Case::cluster();
    let output = case.sh("cp db new
         key=.etcd/registry/configmaps/shop/app
         boltfs cat new $key | sed s/10.0.0.99/10.0.0.11/ | boltfs put new $key
         boltfs rm new .etcd/registry/secrets/shop/db-password
         not boltfs diff db new");
    let text = output.expect_success().text();
    let change = "\n-  database: 10.0.0.99\n+  database: 10.0.0.11\n";
    assert!(text.contains(change), "{text}");
    assert!(text.contains("a/.etcd/registry/secrets/shop/db-password is deleted"), "{text}");
    assert!(!text.contains("b/key/"), "{text}");
}

/// A key that is also a prefix has another file name, even if its value is the same.
#[test]
fn diff_skips_only_the_etcd_keys_that_are_equal() {
    let case = Case::cluster();
    let output = case.sh_ok(
        "for key in /a/b /a/b/c /a/b-c /a/c /a/d; do echo old | boltfs put db $key; done
         cp db new
         boltfs diff db new
         for key in /a/b /a/b/c /a/d /a/c/d; do echo new | boltfs put new $key; done
         not boltfs diff --stat db new",
    );
    let text = output.text();
    let paths =
        text.lines().filter_map(|line| line.trim().strip_prefix(".etcd/a/")?.split(' ').next());
    assert_eq!(paths.collect::<Vec<_>>(), ["b%", "c", "c%", "d", "b/c", "c/d"], "{text}");
}
