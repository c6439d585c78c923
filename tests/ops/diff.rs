//! `boltfs diff DB1 DB2`.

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
