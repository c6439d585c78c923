//! `boltfs status`.

use std::fs;

use crate::common::case::{Case, signal};
use crate::common::process::as_ordinary_user;
use crate::common::process::is_root;

#[test]
fn edits_that_no_journal_holds_are_pointed_out() {
    if !is_root() {
        return not_as_user_but_root();
    }
    let case = Case::new();
    // A directory that only root could write to, and the database in it belongs to somebody else.
    let user = as_ordinary_user();
    case.sh(&format!(
        "mkdir dir; mv db dir/db; chown 65534 dir/db mnt; chmod 755 . dir; cp $(which boltfs) .; \
         PATH=.:$PATH
         {user} boltfs dir/db mnt; {user} sh -c 'echo x > mnt/b/k'; {user} boltfs status mnt > said
         {user} boltfs umount --discard mnt"
    ))
    .expect_success();
    let said = fs::read_to_string(case.join("said")).unwrap();
    let wanted = "No journal could be written: these changes are lost if boltfs is killed.\n";
    assert!(said.contains(wanted), "{said}");
}

/// An ordinary user makes a directory unwritable for himself.
fn not_as_user_but_root() {
    let case = Case::new();
    case.sh(
        "mkdir dir; mv db dir/db; chmod 500 dir; boltfs dir/db mnt; echo x > mnt/b/k
         boltfs status mnt > said; boltfs umount --discard mnt; chmod 700 dir",
    )
    .expect_success();
    let said = fs::read_to_string(case.join("said")).unwrap();
    assert!(said.contains("No journal could be written"), "{said}");
}

/// Root cannot look into a user's mount, and is told all the same; another user is not.
// Proves T12.
#[test]
fn root_is_told_about_the_mount_of_a_user_as_root() {
    let case = Case::new();
    let user = as_ordinary_user();
    let root = if is_root() {
        ""
    } else {
        "sudo -n env PATH=$PATH"
    };
    case.sh(&format!(
        "cp $(which boltfs) .; PATH=$PWD:$PATH; chmod 755 .; $as_root chown -R 65534 db mnt; \
         $as_root chmod 777 .
         [ -z '{user}' ] && $as_root chown $(id -u) db mnt
         {user} boltfs db mnt; {user} sh -c 'echo x > mnt/b/k'
         {root} ls mnt > listed 2>&1 || true
         {root} boltfs status mnt > said; {root} boltfs diff mnt > shown || [ $? = 1 ]
         $as_root setpriv --reuid=1 --regid=1 --clear-groups $(which boltfs) status $PWD/mnt > \
         other 2>&1 || echo $? >> other
         {user} boltfs umount mnt"
    ))
    .expect_success();
    let read = |name| fs::read_to_string(case.join(name)).unwrap();
    assert!(
        read("listed").contains("Permission denied"),
        "{}",
        read("listed")
    );
    assert!(
        read("said").contains("1 change is pending:\n  changed  b/k  5 → 1 byte"),
        "{}",
        read("said")
    );
    assert!(read("shown").contains("-value\n"), "{}", read("shown"));
    let other = read("other");
    assert!(
        other.starts_with("boltfs: ") && other.ends_with("\n1\n"),
        "{other}"
    );
    assert!(!other.contains("b/k"), "{other}");
}

#[test]
fn a_dead_mount_is_told_among_the_others() {
    let case = Case::new();
    case.sh("boltfs db mnt").expect_success();
    signal("KILL", &case.daemon().to_string());
    case.await_unlocked();
    let output = case.boltfs(&["status"]);
    assert_eq!(output.code(), Some(1), "{output}");
    let said = format!(
        "the process that served {} has died",
        case.join("mnt").display()
    );
    assert!(output.text().contains(&said), "{output}");
}

// Proves T12.
#[test]
fn invisible_characters_are_written_out() {
    let case = Case::new();
    case.boltfs(&["db", "mnt"]).expect_success();
    // A right-to-left override, and a blank of no width.
    let key = "gnp\u{202e}cod\u{200b}";
    fs::write(case.join("mnt/b").join(key), format!("value {key}\n")).unwrap();
    for tool in [
        "boltfs status mnt",
        "boltfs diff mnt || test $? = 1",
        "cat mnt/.boltfs/pending",
        "boltfs journal db.boltfs-journal",
    ] {
        let output = case.sh(tool).expect_success();
        let text = output.text();
        assert!(text.contains("gnp<U+202E>cod<U+200B>"), "{output}");
        assert!(!text.contains(['\u{202e}', '\u{200b}']), "{output}");
    }
    case.boltfs(&["umount", "--discard", "mnt"])
        .expect_success();
}

#[test]
fn a_script_gets_what_info_says() {
    let case = Case::rich();
    case.sh("boltfs db mnt; rm mnt/b/text
         boltfs status --json mnt | jq '.[0] | del(.changes)' | cmp - <(jq . mnt/.boltfs/info)
         [ \"$(boltfs status --json mnt | jq '.[0].pending')\" = 1 ]
         # 1: the mount of another test has just died.
         { boltfs status --json || [ $? = 1 ]; } > all
         jq -e --arg mnt $PWD/mnt 'any(.mountpoint == $mnt)' all")
        .expect_success();
    let server = case.daemon().to_string();
    signal("STOP", &server);
    let output = case.boltfs(&["status", "--json", "mnt"]);
    signal("CONT", &server);
    assert_eq!(output.code(), Some(1), "{output}");
    assert!(output.text().contains("\"error\": "), "{output}");
    case.boltfs(&["umount", "mnt"]).expect_success();
}

#[test]
fn json_lists_every_pending_change() {
    let case = Case::new();
    let output = case.sh(
        "boltfs db mnt; rm mnt/b/k; for i in $(seq 100); do printf 1 >mnt/b/new$i; done
         boltfs status --json mnt; boltfs umount --discard mnt",
    );
    let states: serde_json::Value = serde_json::from_str(&output.expect_success().text()).unwrap();
    let changes = states[0]["changes"].as_array().unwrap();
    assert_eq!((changes.len(), &states[0]["pending"]), (101, &101.into()));
    assert_eq!(changes[0]["kind"], "deleted");
    assert_eq!(changes[0]["path"], "b/k");
}
