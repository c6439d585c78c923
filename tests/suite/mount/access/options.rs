//! Each access option admits the users that it names, and no others.

use std::fs;

use crate::common::process::needs_root;
use crate::mount::access::case;
use crate::mount::ordinary_user::FUSE_FOR_EVERYONE;

const NOTHING: &str = "";
const READING: &str = "stat list read mmap getxattr listxattr control base relative reopen";
const EVERYTHING: &str =
    "stat list read mmap getxattr listxattr control base relative reopen write create";

/// Lets ordinary users mount with `allow_other`. Defines `as UID COMMAND`.
const SETUP: &str = r#"
echo user_allow_other > fuse.conf
mount --bind fuse.conf /etc/fuse.conf
as() { setpriv --reuid=$1 --regid=$1 --clear-groups env PATH=/usr/bin:/bin "${@:2}"; }
"#;

/// The ways to give a third user, with UID and GID 1, permission bits in a mount: the mode of the
/// database, further options, and a command of the owner. The last field is the resulting access.
const PERMISSIONS: [(&str, &str, &str, &str); 7] = [
    ("600", "", "true", NOTHING),
    ("644", "", "true", READING),
    ("666", "", "true", EVERYTHING),
    ("600", "umask=000", "true", EVERYTHING),
    ("600", "uid=1,umask=007", "true", EVERYTHING),
    ("660", "gid=1", "true", EVERYTHING),
    ("644", "", "chmod -R 777 mnt", EVERYTHING),
];

/// Mounts as `owner` in each of these ways. Returns the operations that work for the owner, for
/// root and for the third user.
fn operations_that_work(owner: u32, allow: &str) -> Vec<[String; 3]> {
    let case = case();
    fs::write(case.join("attempts"), include_str!("options/attempts.py")).unwrap();
    let mut script = format!("{FUSE_FOR_EVERYONE}{SETUP}\nmkdir home; chown {owner} home mnt\n");
    for (mode, options, command, _) in PERMISSIONS {
        script.push_str(&format!(
            "install -o {owner} -g {owner} -m {mode} orig home/db
             as {owner} ./boltfs -o '{allow},{options}' home/db mnt
             as {owner} sh -c '{command}'
             python3 attempts {owner} 0 1
             as {owner} ./boltfs umount --discard mnt\n"
        ));
    }
    let text = case.sh_in_namespace(&script).expect_success().text();
    let lines: Vec<_> = text.lines().map(str::to_owned).collect();
    assert_eq!(lines.len(), 3 * PERMISSIONS.len(), "{text}");
    lines.as_chunks().0.to_vec()
}

const OWNERS: [u32; 2] = [0, 65534];

// Proves S1.
#[test]
#[ignore = "slow: scripts/test --all"]
fn by_default_only_the_owner_has_access_as_root() {
    needs_root!();
    for owner in OWNERS {
        for (way, found) in PERMISSIONS.iter().zip(operations_that_work(owner, "")) {
            let root = if owner == 0 { EVERYTHING } else { NOTHING };
            assert_eq!(found, [EVERYTHING, root, NOTHING], "{owner}: {way:?}");
        }
    }
}

// Proves A1.
#[test]
#[ignore = "slow: scripts/test --all"]
fn allow_root_admits_only_the_owner_and_root_as_root() {
    needs_root!();
    for owner in OWNERS {
        let found = operations_that_work(owner, "allow_root");
        for (way, found) in PERMISSIONS.iter().zip(found) {
            assert_eq!(found, [EVERYTHING, EVERYTHING, NOTHING], "{owner}: {way:?}");
        }
    }
}

// Proves A1.
#[test]
fn allow_other_admits_users_by_their_permissions_as_root() {
    needs_root!();
    for owner in OWNERS {
        let found = operations_that_work(owner, "allow_other");
        for (way, found) in PERMISSIONS.iter().zip(found) {
            assert_eq!(found, [EVERYTHING, EVERYTHING, way.3], "{owner}: {way:?}");
        }
    }
}
