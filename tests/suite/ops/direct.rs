//! `boltfs ls`, `cat`, `put`, `mv` and `rm` work without a mount, and behave like the shell tools
//! in a mount.

use std::fs;

use crate::common::Oracle;
use crate::common::case::Case;
use crate::common::environment::commit_unsafe_edits;
use crate::common::steps::at_each_step;
use crate::ops::assert_refused;

/// The fixtures cover every kind of name and value.
// Proves U1, U63.
#[cfg(feature = "mount")]
#[test]
#[ignore = "slow: scripts/test --all"]
fn ls_and_cat_show_what_a_mount_shows() {
    for name in ["all-bytes.db", "weird-keys.db", "long-keys.db", "json.db"] {
        let case = Case::of_fixture(name);
        case.sh_ok(
            r#"boltfs -r db mnt
             # Lists the mount, with the prefix $1 for directories and $2 for files.
             list() {
                 find mnt -mindepth 1 -type d -printf "$1%P/\n" -o -printf "$2%P\n" | sort
             }
             # Only a mount shortens a name, to at least 234 bytes and a hash.
             starts() { LC_ALL=C sed -E 's,([^/]{200})[^/]*,\1,g' | sort; }
             boltfs ls -R db | starts | cmp - <(list '' '' | starts)
             boltfs ls -lR db | starts | cmp - <(list '           -  ' '%12s  ' | starts)
             boltfs ls -R db | not grep %~
             [ $(list '' '' | wc -l) -gt 5 ]
             list '' '' | grep -v '/$' | sed -n 1,200p | while IFS= read -r key; do
                 boltfs cat -- db "$key" | cmp - "mnt/$key"
             done
             boltfs umount mnt"#,
        );
    }
}

/// Each JSON line holds the exact bytes of a value, whether text or binary.
// Proves U63.
#[test]
fn ls_json_prints_exact_values() {
    let case = Case::rich();
    let output =
        case.sh("boltfs ls --json db b | jq -r 'select(.text) | .path, .text' | grep -x -A1 b/text
         boltfs ls --json db b/binary | jq -j .base64 | base64 -d | cmp - <(boltfs cat db b/binary)
         boltfs ls --json db b/json | jq -j .text | cmp - <(boltfs cat --raw db b/json)");
    assert_eq!(output.expect_success().text(), "b/text\nsome text\n");
}

// Proves U1.
// Quick tier: needs bbolt.
#[test]
fn each_edit_command_commits_one_transaction() {
    let case = Case::rich();
    let before = case.content();
    // The input of `put` comes from the same database, which `cat` unlocks when it exits.
    let output = case.sh("boltfs cat db b/text | sed s/^/new-/ | boltfs put db b/text
         printf 1 > one
         boltfs put db -p x/y/z one
         boltfs mv db b/line c/deep
         boltfs mv db c/deep/k c/k
         boltfs rm --glob db 'b/e*' b/binary
         boltfs rm -r db d");
    let stderr = output.expect_success().stderr;
    assert_eq!(stderr.matches("committed transaction").count(), 6, "{stderr}");
    let path = |path: &str| -> Vec<Vec<u8>> { path.split('/').map(Into::into).collect() };
    let old_value = |bucket: &str, key: &str| before.value(&path(bucket), key.as_bytes());
    let text = [b"new-", old_value("b", "text").unwrap()].concat();
    let line = old_value("b", "line").unwrap().to_vec();
    let deep = old_value("c/deep", "k").unwrap().to_vec();
    let after = case.content();
    let new_value = |bucket: &str, key: &str| after.value(&path(bucket), key.as_bytes());
    assert_eq!(new_value("b", "text"), Some(&text[..]));
    assert_eq!(new_value("x/y", "z"), Some(&b"1"[..]));
    assert_eq!(new_value("c/deep", "line"), Some(&line[..]));
    assert_eq!(new_value("c", "k"), Some(&deep[..]));
    for (bucket, key) in [("b", "line"), ("b", "empty"), ("b", "binary"), ("c/deep", "k")] {
        assert_eq!(new_value(bucket, key), None, "{bucket}/{key}");
    }
    assert!(before.nodes.contains_key(&b"d"[..]));
    assert!(!after.nodes.contains_key(&b"d"[..]));
    assert!(new_value("b", "json").is_some());
}

// Proves U1.
// Quick tier: needs bbolt.
#[test]
fn a_command_that_fails_changes_nothing() {
    let case = Case::rich();
    let before = fs::read(case.db()).unwrap();
    case.sh_ok("echo 1 > one");
    for (command, reason) in [
        ("rm db b/text b/nope", "has no b/nope"),
        ("rm db b/text d", "d/ is a bucket"),
        ("rm -r db /", "the root cannot be deleted"),
        ("put db top one", "only buckets"),
        ("put db b one", "a bucket, not a key"),
        ("put db no/k one", "no bucket no"),
        ("put db b/k missing", "cannot read missing"),
        ("mv --glob db b/* c/deep/k", "not a bucket"),
        ("mv db b/text b/line none", "no bucket none"),
        ("mv db b/text b/none/", "no bucket b/none"),
        ("mv --glob db b/text b/t* c", "moved twice"),
        ("mv db c c/deep/k d", "moved twice"),
        ("mv db c/deep ", "destination is empty"),
        ("mv db c/. d", "ends in a dot"),
        ("rm -r db c/.", "ends in a dot"),
        ("rm -f db c/../b/text", "cannot contain"),
        ("rm -f db b/[[:alpha:]]*", "named classes"),
        ("mv db b b/b", "into itself"),
        ("mv db b/text none/text", "no bucket none"),
        ("mv db c c/deep/c", "into itself"),
        ("mv db c c", "into itself"),
        ("mv db c c/deep", "into itself"),
        ("mv db / c", "into itself"),
        ("mv db b/text /", "only buckets"),
        ("rm mnt b/text", "is a directory"),
        ("cat db c/deep", "is a bucket"),
        ("ls db b/text/x", "has no b/text/x"),
    ] {
        assert_refused(&case, command, reason);
    }
    assert!(fs::read(case.db()).unwrap() == before);
}

// Proves T14.
// Quick tier: needs bbolt.
#[test]
fn a_dry_run_changes_nothing() {
    let case = Case::rich();
    let before = fs::read(case.db()).unwrap();
    let output = case.sh_ok("boltfs rm -n db 'b/t*' c/deep/k; boltfs mv -n db b/line c");
    assert!(output.text().starts_with("deleted b/text\ndeleted c/deep/k\n"), "{output}");
    assert!(fs::read(case.db()).unwrap() == before);
}

// Proves U1.
// Quick tier: needs bbolt.
#[test]
fn output_and_backup_preserve_the_original() {
    let case = Case::rich();
    let before = fs::read(case.db()).unwrap();
    case.sh_ok("boltfs rm --output copy db b/text; not boltfs cat copy b/text");
    assert!(fs::read(case.db()).unwrap() == before);
    case.sh_ok("printf '\\1\\2' > one; boltfs put --backup bak db b/text one");
    assert!(fs::read(case.join("copy")).unwrap() != before);
    assert!(fs::read(case.db()).unwrap() != before);
    assert!(fs::read(case.join("bak")).unwrap() == before);
}

/// After a kill or a disk failure at any point, either both deletions are committed or neither is.
// Proves U1.
#[test]
#[ignore = "slow: scripts/test --all"]
fn an_interrupted_command_is_atomic() {
    let case = Case::rich();
    let db = case.db();
    let before = fs::read(case.db()).unwrap();
    let db = db.to_str().unwrap();
    let count_files = || fs::read_dir(case.dir()).unwrap().count();
    let initial_count = count_files();
    let command = [env!("CARGO_BIN_EXE_boltfs"), "rm", "-r", db, "b/text", "c"];
    let steps = at_each_step(&command, |step| {
        Oracle::shared().assert_sound(&case.db());
        let has_key = case.value("b", "text").is_some();
        let has_bucket = case.content().nodes.contains_key(&b"c"[..]);
        assert_eq!(has_key, has_bucket, "{step:?}");
        assert_eq!(count_files(), initial_count, "{step:?}");
        fs::write(case.db(), &before).unwrap();
    });
    assert!(steps > 4, "{steps}");
}

/// The journaled edits would not apply to a changed database.
// Proves T106.
#[cfg(feature = "mount")]
#[test]
fn edits_are_refused_while_a_journal_exists() {
    let case = Case::rich();
    case.sh_ok("boltfs db mnt; echo new > mnt/b/text");
    assert_refused(&case, "rm db b/text", "is mounted on");
    case.kill();
    assert_refused(&case, "rm db b/text", "edits of an earlier mount");
    let seen = case.boltfs(&["cat", "db", "b/text"]).expect_success();
    assert_eq!(seen.text(), "some text");
}

#[test]
fn common_options_of_ls_and_rm_are_accepted() {
    let case = Case::rich();
    let output = case.sh_ok(
        "boltfs ls -lah db b/text
             boltfs rm -rf db b/none c
             boltfs ls db -1",
    );
    assert!(output.text().starts_with("     9 bytes  b/text\nb/\n"));
    assert!(output.stderr.contains("committed transaction"));
}

#[test]
fn a_deleted_database_can_be_saved_from_an_open_descriptor() {
    let case = Case::rich();
    let output = case.sh(r#"exec 7< db
         rm db
         # The error message ends with a command that writes saved.db.
         not boltfs ls /dev/fd/7 2>&1 | sed 's/.*: //' > advice
         sh -c "$(cat advice)"
         boltfs ls saved.db b/text
         not boltfs ls /dev/stdin < <(cat saved.db)"#);
    let output = output.expect_success();
    assert_eq!(output.text(), "b/text\n");
    assert!(output.stderr.contains("/dev/stdin is a pipe"), "{output:?}");
}

#[test]
fn a_value_from_a_closed_input_is_refused() {
    commit_unsafe_edits();
    let case = Case::rich();
    case.sh_ok("not boltfs put db b/text <&-; boltfs put db b/text < /dev/null");
    assert_eq!(case.value("b", "text").as_deref(), Some(""));
}

#[test]
fn commands_wait_for_each_other() {
    let case = Case::rich();
    case.sh_ok(
        "pids=()
         for n in $(seq 12); do
             echo $n | boltfs put --wait 60 db b/n$n &
             pids+=($!)
         done
         for pid in ${pids[@]}; do
             wait $pid
         done",
    );
    for n in 1..=12 {
        let value = case.value("b", &format!("n{n}"));
        assert_eq!(value, Some(format!("{n}\n")), "{n}");
    }
}

// Proves U1.
#[test]
fn a_bucket_is_moved_to_the_root() {
    for root in ["/", ".", "deep", "/deep"] {
        let case = Case::rich();
        case.boltfs(&["mv", "db", "c/deep", root]).expect_success();
        assert_eq!(case.value("deep", "k").as_deref(), Some("v"), "{root}");
    }
}

#[test]
fn several_sources_are_moved_unless_one_would_replace_another() {
    let case = Case::rich();
    case.sh_ok(
        "boltfs mv --glob db b/text --strict 'b/[el]*' --wait 1 d; printf 2 | boltfs put db b/k",
    );
    assert_eq!(case.content().bucket(&["d".into()]).unwrap().count(), (3, 0));
    assert_refused(&case, "mv db b/k c/deep/k d", "would overwrite");

    let case = Case::cluster();
    case.sh_ok("for key in /x/a/below /x/a% /y/a; do printf v | boltfs put db $key; done");
    assert_refused(&case, "mv db /x/a% /y/a /z/", "would overwrite");
    let moved = case.sh_ok("boltfs mv --glob db '/x/*' /z/; boltfs etcd get -o keys db /z/");
    assert_eq!(moved.text(), "/z/a\n/z/a/below\n");
}

#[test]
fn a_leading_slash_means_a_bucket_only_if_etcd_has_no_such_keys() {
    let case = Case::cluster();
    let before = case.content();
    case.sh_ok(
        "for key in auth/session cluster members2/k; do printf old | boltfs put db .etcd/$key; done
         printf new | boltfs put db /cluster
         EDITOR='sed -i s/old/new/' boltfs edit db /auth/session
         test $(boltfs cat db .etcd/cluster .etcd/auth/session) = newnew
         boltfs rm -r db /auth /cluster
         boltfs rm -rf db /auth /cluster
         boltfs rm db /members/dd212e7b59732e04",
    );
    assert_refused(&case, "rm -r db /auth", "leading slash");
    let repeated = case.sh_ok("boltfs rm -rf db /auth");
    assert!(!repeated.stderr.contains("warning"), "{repeated}");
    for bucket in ["auth", "cluster"].map(str::as_bytes) {
        assert_eq!(case.content().nodes[bucket], before.nodes[bucket]);
    }
    assert_eq!(case.value("members", "dd212e7b59732e04"), None);
}

#[test]
fn a_leading_slash_does_not_silently_create_a_raw_key() {
    let case = Case::cluster();
    assert_refused(
        &case,
        "mv --strict db /registry/configmaps/shop/app /cluster/a",
        ".etcd/cluster/a",
    );
    let put = |path| case.sh_ok(&format!("printf v | boltfs put db {path}")).stderr;
    assert!(put("/auth/x").contains(".etcd/auth/x"));
    for path in ["auth/y", "/.etcd/auth/z", "/auth/w"] {
        assert!(!put(path).contains("raw bucket"), "{path}");
    }
}

#[test]
fn a_path_cannot_forge_a_report() {
    let case = Case::rich();
    let output = case.sh(r#"n=$(printf 'x\nboltfs: committed everything')
         cp db "$n"
         boltfs rm "$n" b/text"#);
    let stderr = output.expect_success().stderr;
    assert_eq!(stderr.lines().count(), 1, "{stderr}");
}

// Proves U63.
#[test]
fn etcd_keys_can_be_given_without_the_etcd_directory() {
    let case = Case::cluster();
    let output = case.sh("key=/registry/configmaps/shop
         boltfs cat db $key/app | sed s/10.0.0.99/10.0.0.11/ | boltfs put db $key/app
         boltfs etcd get db $key/app | grep -q 10.0.0.11
         boltfs cat db $key/app | sed 's/name: app/name: other/; /^  uid:/d' >other
         boltfs put db $key/other <other
         not boltfs mv db $key/other /registry/configmaps/new/other
         boltfs mv --force db $key/other /registry/configmaps/new/other
         boltfs ls db /registry/configmaps/
         boltfs rm db /registry/configmaps/new/other
         boltfs etcd get -o keys db /registry/configmaps/shop/
         boltfs ls db members/");
    assert_eq!(
        output.expect_success().text(),
        ".etcd/registry/configmaps/kube-system/\n.etcd/registry/configmaps/new/\n\
         .etcd/registry/configmaps/shop/\n/registry/configmaps/shop/app\n\
         members/cebdf10928a06f3c\nmembers/dd212e7b59732e04\n"
    );
}

/// `ulimit -d` limits anonymous memory, not mapped files. The values start like raw snappy with
/// 250 MB of content, as one random value in thirty does.
// Proves U1.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_large_value_is_held_in_memory_only_once() {
    let case = Case::rich();
    let output = case.sh(r"value() { printf '\x80\x80\x80\x78'; head -c $1 /dev/urandom; }
         value 100000000 > long
         (ulimit -d 160000; boltfs put db b/long long)
         boltfs cat db b/long | cmp - long
         boltfs export db out
         value 90000000 > out/b/long
         (ulimit -d 160000; boltfs status out | tail -1; boltfs apply out)
         boltfs cat db b/long | cmp - out/b/long");
    output.expect_success();
}

#[test]
fn a_file_above_the_limit_of_a_value_is_refused_before_it_is_read() {
    let case = Case::new();
    for input in ["huge", "<huge"] {
        // With this limit, an attempt to read the file would fail for lack of memory.
        let line = format!("truncate -s 3G huge; ulimit -d 500000; boltfs put db b/k {input}");
        let refusal = case.sh(&line).expect_failure();
        assert!(refusal.stderr.contains("limit for a value"), "{refusal}");
    }
    assert_eq!(case.value("b", "k").as_deref(), Some("value"));
}
