//! The access of other users to a mount with `allow_other`.

use crate::common::process::needs_root;
use crate::mount::access::{case, run_script};

/// The attempts of `intruder.py`: 21 operations on each of 11 paths, and a read of the secret.
const ATTEMPTS: usize = 11 * 21 + 1;

/// Mounts secret keys as root, and lets `nobody` try `intruder.py`, boltfs and other tools on them.
/// Each success prints `WORKS`.
const INTRUSION: &str = r#"
boltfs -o allow_other db mnt
mkdir mnt/SECRET-BUCKET
echo SECRET-VALUE > mnt/SECRET-BUCKET/SECRET-KEY
echo commit > mnt/.boltfs/control
printf SECRET-STAGED > mnt/SECRET-BUCKET/SECRET-STAGED
# Root reads everything first, so that the kernel could answer from its caches.
find mnt mnt/.boltfs | xargs stat > /dev/null
grep -r . mnt mnt/.boltfs > /dev/null
cp mnt/.boltfs/pending before

chmod 755 .
mkdir -m 777 open
open_files=$(readlink /proc/$(jq .pid mnt/.boltfs/info)/fd/* || true)
nobody python3 intruder mnt "$open_files"
for command in "status mnt" "diff mnt" "umount mnt" "umount --discard mnt" "check db" \
    "-r db open" "db open" "journal db.boltfs-journal" "--output open/out db open"; do
    nobody ./boltfs $command 2>&1 && echo "WORKS $command"
    echo "$command: $?"
done
nobody cat db db.boltfs-journal 2>&1 && echo "WORKS cat"
nobody umount mnt 2>&1 && echo "WORKS umount"
nobody fusermount3 -u mnt 2>&1 && echo "WORKS fusermount3"
nobody cp -r mnt open 2>&1 && echo "WORKS cp"
nobody tar -cf - mnt 2> /dev/null | tar -t || true
ls -A open
cmp mnt/.boltfs/pending before
stat -c %a mnt mnt/SECRET-BUCKET
cat mnt/SECRET-BUCKET/SECRET-STAGED > staged
boltfs umount mnt
"#;

// Proves S1.
#[test]
fn a_user_who_cannot_read_the_file_sees_nothing_as_root() {
    needs_root!();
    let case = case();
    std::fs::write(case.join("intruder"), include_str!("other_users/intruder.py")).unwrap();
    let output = run_script(&case, INTRUSION).expect_success();
    let printed = format!("{}{}", output.text(), output.stderr);
    assert!(!printed.contains("SECRET") && !printed.contains("VALUE"), "{output}");
    // The user learns only what a listing of the mount point's parent shows.
    let works: Vec<_> = printed.lines().filter(|line| line.contains("WORKS")).collect();
    let allowed =
        ["stat 0 WORKS '0o40700'", "size 0 WORKS 0", "path 0 WORKS None", "xattrs 0 WORKS []"];
    assert_eq!(works, allowed, "{output}");
    // Every other operation fails.
    let failed = |line: &&str| line.split(' ').nth(2).is_some_and(|errno| errno.starts_with('E'));
    assert_eq!(output.text().lines().filter(failed).count(), ATTEMPTS - allowed.len(), "{output}");
    // Each of the daemon's sockets gets four requests.
    let asked = printed.matches("asked nothing").count();
    assert!(asked >= 4 && asked.is_multiple_of(4), "{output}");
    assert_eq!(std::fs::read_to_string(case.join("staged")).unwrap(), "SECRET-STAGED");
    assert!(output.stderr.contains("committed transaction 4"), "{output}");
}

/// Defines `may FILE`, which prints one line with the read and write access of the owner (1), a
/// member of the group (2), and another user.
const PRINT_ACCESS: &str = r#"
may() {
    for ids in "--reuid=1 --regid=9" "--reuid=9 --regid=2" "--reuid=9 --regid=9"; do
        as_user="setpriv $ids --clear-groups"
        $as_user bash -c ": < $1" 2> /dev/null && printf r || printf -
        $as_user bash -c ": >> $1" 2> /dev/null && printf w || printf -
    done
    echo
}
"#;

// Proves S1.
#[test]
#[ignore = "slow: scripts/test --all"]
fn only_readers_of_the_file_read_the_mount_as_root() {
    needs_root!();
    let case = case();
    let modes =
        [0o600, 0o640, 0o644, 0o604, 0o660, 0o666, 0o400, 0o444, 0o440, 0o700, 0o755, 0o4755];
    for mode in modes {
        let output = run_script(
            &case,
            &format!(
                "{PRINT_ACCESS}
                 fresh
                 chown 1:2 db
                 chmod {mode:o} db
                 may db
                 boltfs -o allow_other db mnt
                 may mnt/b/k
                 stat -c %a:%u:%g mnt mnt/b mnt/.boltfs/base mnt/b/k mnt/.boltfs mnt/.boltfs/info
                 boltfs umount mnt"
            ),
        );
        let text = output.expect_success().text();
        let [file_access, mount_access, ref modes @ ..] = text.lines().collect::<Vec<_>>()[..]
        else {
            panic!("{text}")
        };
        assert!(file_access.starts_with('r'), "the owner cannot read: {text}");
        assert_eq!(file_access, mount_access, "{mode:o}: {text}");
        let file = mode & 0o666;
        // Read permission implies search permission.
        let dir = file | (file & 0o444) >> 2;
        let expected =
            [dir, dir, dir, file, dir & 0o555, file & 0o444].map(|mode| format!("{mode:o}:1:2"));
        assert_eq!(modes, expected, "{mode:o}");
    }
}

/// A mount has no ACLs, so its mode must not grant access that the database's ACL denies.
// Proves S2.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_mount_grants_no_more_than_the_acl_as_root() {
    needs_root!();
    let case = case();
    std::fs::write(case.join("set-acl"), include_str!("other_users/set_acl.py")).unwrap();
    for (acl, mode) in [
        ("user:9:rw group::- mask::rw other::-", "600"),
        ("user:9:- group::r mask::r other::r", "600"),
        ("group:9:- group::r mask::r other::r", "640"),
        ("user:9:rw group::r mask::rw other::r", "644"),
    ] {
        let output = run_script(
            &case,
            &format!(
                "{PRINT_ACCESS}
                 mkdir -p disk
                 mount -t tmpfs none disk
                 trap 'umount -l disk' EXIT
                 cp orig disk/db
                 chown 1:2 disk/db
                 python3 set-acl disk/db {acl}
                 may disk/db
                 boltfs --backup disk/bak -o allow_other disk/db mnt
                 may mnt/b/k
                 stat -c %a mnt/b/k
                 echo x > mnt/b/k
                 boltfs umount mnt
                 may disk/bak"
            ),
        );
        let text = output.expect_success().text();
        let [file, mount, shown, bak] = text.lines().collect::<Vec<_>>()[..] else {
            panic!("{text}")
        };
        assert_eq!(shown, mode, "{acl}: {text}");
        for (file, mount) in file.chars().zip(mount.chars()) {
            assert!(mount == file || mount == '-', "{acl}: {text}");
        }
        // The backup has the same ACL.
        assert_eq!(bak, file, "{acl}: {text}");
    }
}
