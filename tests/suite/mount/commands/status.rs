//! `boltfs status`.

use std::fs;

use crate::common::case::{Case, signal};
use crate::common::process::as_ordinary_user;
use crate::common::process::is_root;

#[test]
fn status_warns_of_edits_without_a_journal() {
    if !is_root() {
        return assert_warning_in_a_read_only_directory();
    }
    let case = Case::new();
    // Only root can write to the directory, and another user owns the database.
    let user = as_ordinary_user();
    case.sh_ok(&format!(
        "mkdir dir
         mv db dir/db
         chown 65534 dir/db mnt
         chmod 755 . dir
         cp \"$boltfs\" .
         PATH=.:$PATH
         {user} boltfs dir/db mnt
         {user} sh -c 'echo x > mnt/b/k'
         {user} boltfs status mnt > msgs
         {user} boltfs umount --discard mnt"
    ));
    let printed = fs::read_to_string(case.join("msgs")).unwrap();
    let expected = "No journal could be written";
    assert!(printed.contains(expected), "{printed}");
}

/// The variant for an ordinary user, who removes the write permission of the directory.
fn assert_warning_in_a_read_only_directory() {
    let case = Case::new();
    case.sh_ok(
        "
        mkdir dir
        mv db dir/db
        chmod 500 dir
        boltfs dir/db mnt
        echo x > mnt/b/k
        boltfs status mnt > msgs
        boltfs umount --discard mnt
        chmod 700 dir
    ",
    );
    let printed = fs::read_to_string(case.join("msgs")).unwrap();
    assert!(printed.contains("No journal could be written"), "{printed}");
}

/// Root cannot enter a user's mount, but gets its status. Other users do not.
#[test]
fn status_of_a_users_mount_is_available_only_as_root() {
    let case = Case::new();
    let user = as_ordinary_user();
    let root = if is_root() { "" } else { "sudo -n env PATH=\"$PATH\"" };
    case.sh_ok(&format!(
        r#"cp "$boltfs" .
          PATH=$PWD:$PATH
          chmod 755 .
          $as_root chown -R 65534 db mnt
          $as_root chmod 777 .
          # A caller other than root mounts the database itself.
          if [ -z '{user}' ]; then $as_root chown $(id -u) db mnt; fi
          {user} boltfs db mnt
          {user} sh -c 'echo x > mnt/b/k'
          {root} ls mnt > listed 2>&1 || true
          {root} boltfs status mnt > msgs
          {root} boltfs diff mnt > shown || [ $? = 1 ]
          $as_root setpriv --reuid=1 --regid=1 --clear-groups $(which boltfs) status $PWD/mnt \
              > other 2>&1 || echo $? >> other
          {user} boltfs umount mnt"#
    ));
    let read = |name| fs::read_to_string(case.join(name)).unwrap();
    assert!(read("listed").contains("Permission denied"), "{}", read("listed"));
    assert!(
        read("msgs").contains("1 change is pending:\n  changed  b/k  5 → 1 byte"),
        "{}",
        read("msgs")
    );
    assert!(read("shown").contains("-value\n"), "{}", read("shown"));
    let other = read("other");
    assert!(other.starts_with("boltfs: ") && other.ends_with("\n1\n"), "{other}");
    assert!(!other.contains("b/k"), "{other}");
}

#[test]
fn status_reports_a_dead_mount() {
    let case = Case::new();
    case.sh_ok("boltfs db mnt");
    signal("KILL", &case.daemon().to_string());
    case.await_unlocked();
    let output = case.boltfs(&["status"]);
    assert_eq!(output.code(), Some(1), "{output}");
    let printed = format!("the process that served {} has died", case.join("mnt").display());
    assert!(output.text().contains(&printed), "{output}");
}

// Proves S6.
#[test]
fn invisible_characters_are_escaped() {
    let case = Case::new();
    case.boltfs(&["db", "mnt"]).expect_success();
    // The key contains a right-to-left override and a zero-width space.
    let key = "gnp\u{202e}cod\u{200b}";
    fs::write(case.join("mnt/b").join(key), format!("value {key}\n")).unwrap();
    for tool in [
        "boltfs status mnt",
        "boltfs diff mnt || test $? = 1",
        "cat mnt/.boltfs/pending",
        "boltfs journal db.boltfs-journal",
    ] {
        let output = case.sh_ok(tool);
        let text = output.text();
        assert!(text.contains("gnp<U+202E>cod<U+200B>"), "{output}");
        assert!(!text.contains(['\u{202e}', '\u{200b}']), "{output}");
    }
    case.boltfs(&["umount", "--discard", "mnt"]).expect_success();
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn status_json_equals_the_info_file() {
    let case = Case::rich();
    case.sh_ok(
        r#"
        boltfs db mnt
        rm mnt/b/text
        boltfs status --json mnt | jq '.[0] | del(.changes)' | cmp - <(jq . mnt/.boltfs/info)
        [ "$(boltfs status --json mnt | jq '.[0].pending')" = 1 ]
        # 1: the mount of another test has just died.
        { boltfs status --json || [ $? = 1 ]; } > all
        jq -e --arg mnt $PWD/mnt 'any(.mountpoint == $mnt)' all
    "#,
    );
    let daemon = case.daemon().to_string();
    signal("STOP", &daemon);
    let output = case.boltfs(&["status", "--json", "mnt"]);
    signal("CONT", &daemon);
    assert_eq!(output.code(), Some(1), "{output}");
    assert!(output.text().contains("\"error\": "), "{output}");
    case.boltfs(&["umount", "mnt"]).expect_success();
}

#[test]
fn json_lists_every_pending_change() {
    let case = Case::new();
    let output = case.sh("
        boltfs db mnt
        rm mnt/b/k
        for i in $(seq 100); do printf 1 >mnt/b/new$i; done
        boltfs status --json mnt
        boltfs umount --discard mnt
    ");
    let states: serde_json::Value = serde_json::from_str(&output.expect_success().text()).unwrap();
    let changes = states[0]["changes"].as_array().unwrap();
    assert_eq!((changes.len(), &states[0]["pending"]), (101, &101.into()));
    assert_eq!(changes[0]["kind"], "deleted");
    assert_eq!(changes[0]["path"], "b/k");
}
