//! Invalid and unusual invocations, in addition to those in `tests/messages`.

use crate::common::case::{Case, assert_failed};
use crate::common::process::needs_root;

#[test]
fn options_and_help_are_accepted_in_any_position() {
    let case = Case::new();
    // Options may precede a command.
    case.sh_ok("boltfs db mnt; echo new > mnt/b/k; boltfs --discard umount mnt");
    assert_eq!(case.value("b", "k").as_deref(), Some("value"));
    case.sh_ok("boltfs -v db mnt; boltfs -v umount mnt");
    // An existing file takes precedence over a guessed command.
    case.sh_ok("cp db unmount; boltfs unmount mnt; boltfs umount mnt");
    let help = case.boltfs(&["--help"]).expect_success().text();
    assert_eq!(case.boltfs(&["help"]).expect_success().text(), help);
    let help = case.boltfs(&["umount", "--help"]).expect_success().text();
    assert_eq!(case.boltfs(&["help", "umount"]).expect_success().text(), help);
    let version = format!("boltfs {}\n", env!("CARGO_PKG_VERSION"));
    for word in ["version", "--version"] {
        assert_eq!(case.boltfs(&[word]).expect_success().text(), version);
    }
}

/// An ordinary user cannot nest mounts: `fusermount3` runs as root, who may not enter the outer one.
#[test]
fn a_nested_mount_must_be_unmounted_first_as_root() {
    needs_root!();
    let case = Case::new();
    case.sh_ok(
        "
        cp db other
        boltfs db mnt
        mkdir mnt/b/inner
        boltfs other mnt/b/inner
    ",
    );
    assert_failed(&case.boltfs(&["umount", "mnt"]), 1, ": boltfs umount mnt/b/inner\n");
    case.sh_ok("boltfs umount mnt/b/inner; boltfs umount --discard mnt");
}

// Proves K18.
#[test]
fn an_etcd_data_directory_selects_its_database() {
    let case = Case::new();
    case.sh_ok("mkdir -p data/member/snap data/member/wal; cp db data/member/snap/db");
    for given in ["data", "data/member", "data/member/snap/db"] {
        let output = case.boltfs(&["-r", given, "mnt"]).expect_success();
        assert_eq!(output.stderr, "");
        let info = case.sh_ok("cat mnt/.boltfs/info").text();
        assert!(info.contains("data/member/snap/db"), "{info}");
        case.boltfs(&["umount", "mnt"]).expect_success();
    }
}

// Proves S6.
#[test]
fn commands_in_messages_can_be_pasted() {
    let case = Case::rich();
    let output = case.sh(r#"
        # Runs the command that follows the given words in the last message.
        paste() { sh -c "$(sed -n "s/.*$1: //p" msgs)"; }
        mkdir 'my files'
        mv db "my files/it's"
        cd 'my files'
        not boltfs "it's" 'm p' 2> msgs
        paste 'create it'
        boltfs "it's" 'm p'
        rm 'm p/b/text'
        not boltfs discard 'm p/b/text' 2> msgs
        not grep -w rm msgs
        not paste 'see the pending edits' > /dev/null
        paste 'to drop all'
        echo 2 > 'm p/b/line'
        wc -l < 'm p/.boltfs/pending'
        not boltfs rm "it's" b/text 2> msgs
        paste 'unmount it first' 2> /dev/null
        boltfs cat "it's" b/line
        cd ..
        mv "my files/it's" db
    "#);
    assert_eq!(output.expect_success().text(), "1\n2\n");
}

#[test]
fn edits_can_be_recovered_after_an_overwritten_database_is_restored() {
    let case = Case::rich();
    case.sh_ok(
        "
        cp db before
        boltfs --create other -- true
        boltfs db mnt
        rm mnt/b/text
        cp other db
    ",
    );
    let output = case.boltfs(&["umount", "mnt"]);
    assert_eq!(output.code(), Some(1), "{output}");
    case.sh_ok(
        "
        cp before db
        boltfs --recover db mnt
        boltfs umount mnt
        not boltfs cat db b/text
    ",
    );
}

#[test]
fn missing_proc_and_dev_are_reported_as_root() {
    needs_root!();
    let case = Case::new();
    // Simulate a chroot that has only the program and a database.
    let run_in_bare_root = |line: &str| {
        let hide = "mount -t tmpfs none /dev && mount -t tmpfs none /proc";
        let line = format!("unshare -m --propagation private sh -c '{hide} && {line}'");
        case.sh(&line)
    };
    for options in ["", "-f "] {
        let printed = "no /proc and no /dev/null";
        assert_failed(&run_in_bare_root(&format!("boltfs {options}db mnt")), 1, printed);
    }
    // Creating new files works without /proc too.
    run_in_bare_root("boltfs compact db small && echo new > f && boltfs put db b/k f")
        .expect_success();
    assert_eq!(case.value("b", "k").as_deref(), Some("new"));
    case.sh_ok("boltfs check small");
}

// Proves N7.
#[test]
fn a_hex_name_takes_the_suffix_of_busybox_sed_but_no_wrong_digits() {
    let case = Case::new();
    case.sh_ok(
        "printf draft | boltfs put db b/0x0000000000000001
         boltfs db mnt
         busybox sed -i s/draft/done/ mnt/b/0x*
         not touch mnt/b/0x00000000000000FF 2>&1 | grep 'Invalid argument'
         not touch mnt/b/0x00000000000000001 2>&1 | grep 'Invalid argument'
         not touch mnt/b/0x0000000000000001aB3dEf 2>&1 | grep 'File exists'
         boltfs umount --strict mnt",
    );
    assert_eq!(case.value("b", "\0\0\0\0\0\0\0\x01").as_deref(), Some("done"));
}
