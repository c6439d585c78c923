//! A file is replaced only by one with the same owner. Here boltfs may write, but not chown.

use crate::common::case::Case;
use crate::common::process::needs_root;
use crate::common::{Etcd, Oracle};

const WITHOUT_CHOWN: &str = "setpriv --bounding-set -chown boltfs";

/// Asserts that `command`, which replaces `file`, keeps its owner, is refused, or is forced.
#[track_caller]
fn assert_keeps_owner(case: &Case, file: &str, command: &str) {
    let reset = format!("cp --remove-destination original {file}; chown 1234:1234 {file}");
    let identity = || case.sh_ok(&format!("stat -c '%u:%g %i' {file}")).text();
    let run = |program: &str, option: &str| {
        let line = match command.split_once(" -- ") {
            Some((mount, rest)) => format!("{program} {mount} {option} -- {rest}"),
            None => format!("{program} {command} {option}"),
        };
        case.sh(&format!("rm -f {file}.boltfs-journal; echo value | {line}"))
    };

    case.sh_ok(&reset);
    let before = identity();
    let refused = run(WITHOUT_CHOWN, "").expect_failure();
    assert!(refused.stderr.contains("it belongs to 1234:1234"), "{refused}");
    assert_eq!(identity(), before, "{refused}");
    case.sh_ok(&format!("cmp original {file}"));

    let forced = run(WITHOUT_CHOWN, "--force").expect_success();
    assert!(
        forced.stderr.contains("loses its owner") && identity().starts_with("0:0 "),
        "{forced}"
    );

    case.sh_ok(&reset);
    run("boltfs", "").expect_success();
    assert!(identity().starts_with("1234:1234 "), "{command}");
    Oracle::shared().assert_sound(&case.join(file));
}

// Proves T160.
#[test]
fn a_snapshot_keeps_its_owner_as_root() {
    needs_root!();
    let case = Case::cluster();
    case.sh_ok("{ cat db; openssl dgst -sha256 -binary db; } >original");
    for command in [
        "put db .etcd/new",
        "rm db /registry/configmaps/shop/app",
        "sequence db key 7",
        "compact --in-place db",
        "etcd compact db",
        "etcd undelete db configmap/notes -n shop",
        "db mnt -- rm mnt/.etcd/registry/configmaps/shop/app",
    ] {
        assert_keeps_owner(&case, "db", command);
    }
    // The commit leaves the old pages for a wipe.
    case.sh_ok("boltfs rm original /registry/configmaps/shop/app");
    assert_keeps_owner(&case, "db", "wipe db");
}

// Proves T160.
#[test]
fn the_database_of_a_data_directory_keeps_its_owner_as_root() {
    needs_root!();
    let case = Case::with(|_| {});
    let etcd = Etcd::start_new(&case.join("d"), "one");
    for value in ["1", "2"] {
        etcd.ask(&["put", "key", value]);
    }
    etcd.stop();
    case.sh_ok("cp d/member/snap/db original; chown -R 1234:1234 d");
    // A new `member` is never written with another owner.
    case.sh_ok("cp -a d bad; dd if=/dev/zero of=bad/member/snap/db bs=4K count=2 conv=notrunc");
    for command in ["rm d .etcd/%noslash/key", "etcd restore d d", "repair bad"] {
        let refused = case.sh(&format!("{WITHOUT_CHOWN} {command}")).expect_failure();
        for words in ["it belongs to 1234:1234", "hint: run boltfs as that user"] {
            assert!(refused.stderr.contains(words), "{refused}");
        }
        case.sh_ok("cmp original d/member/snap/db");
    }
    assert_keeps_owner(&case, "d/member/snap/db", "etcd compact d");
}
