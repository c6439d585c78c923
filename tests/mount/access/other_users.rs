//! The access of other users to a mount with `allow_other`.

use crate::access::{case, run_script};
use crate::common::process::needs_root;

/// Tries every operation on a mount, and prints each result.
const INTRUDER: &str = r#"
import errno, os, socket, sys
mnt = sys.argv[1]
paths = ["", "SECRET-BUCKET", "SECRET-BUCKET/SECRET-KEY", "SECRET-BUCKET/SECRET-STAGED",
         ".boltfs", ".boltfs/pending", ".boltfs/info",
         ".boltfs/control", ".boltfs/base",
         ".boltfs/base/SECRET-BUCKET", ".boltfs/base/SECRET-BUCKET/SECRET-KEY"]
def attempt(what, act):
    try: got = act()
    except OSError as e: return print(what, errno.errorcode[e.errno])
    print(what, "WORKS", repr(got))
def opened(path, flags): os.close(os.open(path, flags))
for number, path in enumerate(paths):
    path = os.path.join(mnt, path)
    for what, act in [
        ("stat", lambda: oct(os.stat(path).st_mode)), ("size", lambda: os.stat(path).st_size),
        ("list", lambda: os.listdir(path)),
        ("read", lambda: open(path, "rb").read()), ("write", lambda: opened(path, os.O_WRONLY)),
        ("path", lambda: opened(path, os.O_PATH)), ("enter", lambda: os.chdir(path)),
        ("xattrs", lambda: os.listxattr(path)),
        ("key", lambda: os.getxattr(path, "user.bbolt.key")),
        ("sequence", lambda: os.getxattr(path, "user.bbolt.sequence")),
        ("set", lambda: os.setxattr(path, "user.bbolt.sequence", b"7")),
        ("mkdir", lambda: os.mkdir(path + "/new")),
        ("create", lambda: opened(path + "/new", os.O_CREAT | os.O_WRONLY)),
        ("unlink", lambda: os.unlink(path)),
        ("rmdir", lambda: os.rmdir(path)), ("rename", lambda: os.rename(path, path + "-new")),
        ("chmod", lambda: os.chmod(path, 0o777)),
        ("chown", lambda: os.chown(path, 65534, 65534)), ("touch", lambda: os.utime(path)),
        ("cut", lambda: os.truncate(path, 0)),
        ("link", lambda: os.link(path, "/tmp/boltfs-link")),
    ]:
        attempt(f"{what} {number}", act)
attempt("secret 0", lambda: os.getxattr(mnt, "system.boltfs.secret"))
# The sockets of this mount's daemon, whose open files root has listed in the second argument.
sockets = [line.split() for line in open("/proc/net/unix") if "@boltfs/" in line]
names = [fields[-1] for fields in sockets if f"socket:[{fields[6]}]" in sys.argv[2].split()]
assert names
for name in names:
  for request in ['{"request": "status", "most": 9}', '{"request": "changes"}',
                    '{"request": "unmount", "discard": true}', '{"hello": "00"}']:
    with socket.socket(socket.AF_UNIX) as s:
        try:
            s.connect("\0" + name[1:])
            s.sendall(request.encode() + b"\n")
            got = s.recv(100000)
        except OSError as e: got = b""
        print("asked", "WORKS " + repr(got) if got else "nothing")
"#;

/// The attempts of [`INTRUDER`]: 21 operations on each of 11 paths, and a read of the secret.
const ATTEMPTS: usize = 11 * 21 + 1;

// Proves S1.
#[test]
fn a_user_who_cannot_read_the_file_sees_nothing_as_root() {
    needs_root!();
    let case = case();
    std::fs::write(case.join("intruder"), INTRUDER).unwrap();
    // Root reads everything first, so that the kernel could answer from its caches.
    let output = run_script(
        &case,
        r#"
        boltfs -o allow_other db mnt
        mkdir mnt/SECRET-BUCKET
        echo SECRET-VALUE > mnt/SECRET-BUCKET/SECRET-KEY
        echo commit > mnt/.boltfs/control
        printf SECRET-STAGED > mnt/SECRET-BUCKET/SECRET-STAGED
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
        "#,
    );
    let output = output.expect_success();
    let printed = format!("{}{}", output.text(), output.stderr);
    assert!(
        !printed.contains("SECRET") && !printed.contains("VALUE"),
        "{output}"
    );
    // The user learns only what a listing of the mount point's parent shows.
    let works: Vec<_> = printed
        .lines()
        .filter(|line| line.contains("WORKS"))
        .collect();
    let allowed = [
        "stat 0 WORKS '0o40700'",
        "size 0 WORKS 0",
        "path 0 WORKS None",
        "xattrs 0 WORKS []",
    ];
    assert_eq!(works, allowed, "{output}");
    // Every other operation fails.
    let failed = |line: &&str| {
        line.split(' ')
            .nth(2)
            .is_some_and(|errno| errno.starts_with('E'))
    };
    assert_eq!(
        output.text().lines().filter(failed).count(),
        ATTEMPTS - allowed.len(),
        "{output}"
    );
    // Each of the daemon's sockets gets four requests.
    let asked = printed.matches("asked nothing").count();
    assert!(asked >= 4 && asked.is_multiple_of(4), "{output}");
    assert_eq!(
        std::fs::read_to_string(case.join("staged")).unwrap(),
        "SECRET-STAGED"
    );
    assert!(
        output.stderr.contains("committed transaction 4"),
        "{output}"
    );
}

/// Defines `may FILE...`, which prints the read and write access of the owner, a member of the
/// group, and another user.
const PRINT_ACCESS: &str = r#"
may() {
    for who in "1 9" "9 2" "9 9"; do
        set -- $who "$@"
        setpriv --reuid=$1 --regid=$2 --clear-groups bash -c '
            for file; do
                (: < $file) 2> /dev/null && r=r || r=-
                (: >> $file) 2> /dev/null && w=w || w=-
                echo -n " $r$w"
            done' - "${@:3}"
        shift 2
    done
}
"#;

// Proves S1.
#[test]
fn only_readers_of_the_file_read_the_mount_as_root() {
    needs_root!();
    let case = case();
    let modes = [
        0o600, 0o640, 0o644, 0o604, 0o660, 0o666, 0o400, 0o444, 0o440, 0o700, 0o755, 0o4755,
    ];
    for mode in modes {
        let output = run_script(
            &case,
            &format!(
                r#"{PRINT_ACCESS}
                   fresh
                   chown 1:2 db
                   chmod {mode:o} db
                   file=$(may db)
                   boltfs -o allow_other db mnt
                   echo "[$file][$(may mnt/b/k)]"
                   stat -c %a:%u:%g mnt mnt/b mnt/.boltfs/base mnt/b/k mnt/.boltfs mnt/.boltfs/info
                   boltfs umount mnt"#
            ),
        );
        let text = output.expect_success().text();
        let (access, modes) = text.split_once('\n').unwrap();
        let (file_access, mount_access) = access[1..access.len() - 1].split_once("][").unwrap();
        assert_eq!(file_access, mount_access, "{mode:o}: {text}");
        let file = mode & 0o666;
        let dir = file | (file & 0o444) >> 2;
        let expected =
            [dir, dir, dir, file, dir & 0o555, file & 0o444].map(|mode| format!("{mode:o}:1:2\n"));
        assert_eq!(modes, expected.concat(), "{mode:o}");
    }
}

/// Sets the ACL of the file in the first argument to the other arguments, which are written as
/// for setfacl(1). The owner has read and write access.
const SET_ACL: &str = r#"
import os, struct, sys
NAMED = {"user": 2, "group": 8}
UNNAMED = {"user": 1, "group": 4, "mask": 16, "other": 32}
def entry(text):
    kind, name, access = text.split(":")
    bits = 4 * ("r" in access) + 2 * ("w" in access)
    return (NAMED[kind], bits, int(name)) if name else (UNNAMED[kind], bits, 0)
entries = sorted(map(entry, ["user::rw", *sys.argv[2:]]))
acl = struct.pack("<I", 2) + b"".join(struct.pack("<HHI", *entry) for entry in entries)
os.setxattr(sys.argv[1], "system.posix_acl_access", acl)
"#;

/// A mount has no ACLs, so its mode must not grant access that the database's ACL denies.
// Proves S2.
#[test]
fn a_mount_grants_no_more_than_the_acl_as_root() {
    needs_root!();
    let case = case();
    std::fs::write(case.join("set-acl"), SET_ACL).unwrap();
    for (acl, mode) in [
        ("user:9:rw group::- mask::rw other::-", "600"),
        ("user:9:- group::r mask::r other::r", "600"),
        ("group:9:- group::r mask::r other::r", "640"),
        ("user:9:rw group::r mask::rw other::r", "644"),
    ] {
        let output = run_script(
            &case,
            &format!(
                r#"{PRINT_ACCESS}
                   mkdir -p disk
                   mount -t tmpfs none disk
                   trap 'umount -l disk' EXIT
                   cp orig disk/db
                   chown 1:2 disk/db
                   python3 set-acl disk/db {acl}
                   file=$(may disk/db)
                   boltfs --backup disk/bak -o allow_other disk/db mnt
                   echo "$file;$(may mnt/b/k);$(stat -c %a mnt/b/k)"
                   echo x > mnt/b/k
                   boltfs umount mnt
                   may disk/bak"#
            ),
        );
        let text = output.expect_success().text();
        let (line, bak) = text.split_once('\n').unwrap();
        let [file, mount, shown] = line.split(';').collect::<Vec<_>>()[..] else {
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
