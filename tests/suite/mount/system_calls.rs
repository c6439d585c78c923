//! The guarantees of docs/reference/ that the tests of tools do not reach, in a real mount.

use std::fs::{self, File};
use std::io::Write;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use rustix::fs::{
    CWD, FallocateFlags, FileType, Mode, RenameFlags, fallocate, ftruncate, mknodat, renameat_with,
    statvfs,
};
use rustix::io::Errno;

use crate::common::case::Case;
use crate::common::environment::commit_unsafe_edits;
use crate::common::environment::new_command;
use crate::common::fs::{bucket, database, tree, value};
use crate::common::process::{needs_root, run, sh};
use crate::common::{Fixture, Mount, Oracle, TempDir, Tree, read};

fn sample() -> Tree {
    tree([
        ("b", bucket([("k", value("v")), ("l", value("{\"a\":1}")), ("sub", bucket([]))])),
        ("c", bucket([])),
    ])
}

/// Creates a database with this content in a new temporary directory.
fn create_database(content: &Tree) -> (TempDir, PathBuf) {
    let directory = TempDir::new("mounted");
    let file = directory.join("db");
    fs::write(&file, database(content, 4096)).unwrap();
    (directory, file)
}

/// Returns the content as bbolt reads it. Asserts that bbolt's check passes.
fn dump(file: &Path) -> Tree {
    let oracle = Oracle::shared();
    oracle.assert_sound(file);
    oracle.dump(file).unwrap()
}

// Proves C7.
#[test]
fn commands_to_the_control_file() {
    let (_directory, file) = create_database(&sample());
    let mount = Mount::new(&file, &[]);
    mount.sh("
        printf edited > b/k
        rm b/l
        mkdir d
        cat b/k > d/k
        echo commit > .boltfs/control
    ");
    let committed = tree([
        ("b", bucket([("k", value("edited")), ("sub", bucket([]))])),
        ("c", bucket([])),
        ("d", bucket([("k", value("edited"))])),
    ]);
    committed.assert_same(&read::read_all(&file), "after the first commit");
    let report = mount.sh("cat .boltfs/control .boltfs/pending");
    assert!(report.starts_with("committed transaction "), "{report}");
    assert_eq!(report.lines().count(), 1, "{report}");

    // The mount continues. A discard also invalidates the kernel's caches.
    mount.sh("
        echo dropped > b/k
        echo dropped > b/new
        mv d e
        rmdir c
        cat b/k b/new e/k
        ls . b e
        stat b/k
    ");
    mount.sh("echo discard > .boltfs/control");
    assert_eq!(
        mount.sh("ls . b; cat b/k d/k; stat -c %s b/k"),
        ".:\nb\nc\nd\n\nb:\nk\nsub\neditededited6\n"
    );
    assert_eq!(
        mount.sh("cat .boltfs/control .boltfs/pending; ls e 2>&1 || true").lines().count(),
        2
    );

    mount.sh("
        echo again > c/k
        printf commit > .boltfs/control
        echo last > c/k
    ");
    let failed = sh(mount.path(), "echo nonsense > .boltfs/control").expect_failure();
    assert!(failed.stderr.contains("Invalid argument"), "{failed}");
    assert!(mount.sh("cat .boltfs/control").contains("nonsense"));
    mount.umount();
    let found = dump(&file);
    assert_eq!(found.value(&[b"c".to_vec()], b"k"), Some(&b"last\n"[..]));
    assert_eq!(found.count(), (3, 4));
}

// Proves C1.
#[test]
fn the_control_directory_exists_but_is_not_listed() {
    let (_directory, file) = create_database(&sample());
    let mount = Mount::new(&file, &[]);
    assert_eq!(mount.sh("ls -A; find . -name '.boltfs*'; echo .b*"), "b\nc\n.b*\n");
    assert_eq!(
        mount.sh("ls -A .boltfs; ls .boltfs/base"),
        "base\ncontrol\ndamage\ndecoded\ninfo\npending\nb\nc\n"
    );
    mount.sh(r#"
        rm b/k
        cp .boltfs/base/b/k b/
        diff -r .boltfs/base .
        test -z "$(cat .boltfs/pending)"
    "#);
}

// Proves A1.
#[test]
fn the_mount_is_nosuid_and_nodev() {
    let (_directory, file) = create_database(&sample());
    let mount = Mount::new(&file, &[]);
    let table = crate::common::mount::mount_table();
    let mount_point = mount.path().to_str().unwrap();
    let line = table.lines().find(|line| line.split(' ').nth(4) == Some(mount_point)).unwrap();
    let options = line.split(' ').nth(5).unwrap();
    for option in ["nosuid", "nodev"] {
        assert!(options.split(',').any(|o| o == option), "{line}");
    }
    assert!(line.contains(" - fuse.boltfs "), "{line}");
}

// Proves B2.
#[test]
fn rename_with_noreplace_and_exchange() {
    let (_directory, file) = create_database(&sample());
    let mount = Mount::new(&file, &[]);
    let rename = |from: &str, to: &str, flags| {
        let here = File::open(mount.path()).unwrap();
        renameat_with(&here, from, &here, to, flags)
    };
    assert_eq!(rename("b/k", "b/l", RenameFlags::NOREPLACE), Err(Errno::EXIST));
    assert_eq!(rename("b/k", "b/m", RenameFlags::NOREPLACE), Ok(()));
    assert_eq!(rename("b/m", "b/none", RenameFlags::EXCHANGE), Err(Errno::NOENT));
    assert_eq!(rename("b/m", "b/sub", RenameFlags::EXCHANGE), Ok(()));
    assert_eq!(rename("b/sub", "c", RenameFlags::EXCHANGE), Err(Errno::PERM));
    assert_eq!(rename("b", "c", RenameFlags::EXCHANGE), Ok(()));
    assert_eq!(rename("b", "d", RenameFlags::WHITEOUT), Err(Errno::INVAL));
    mount.umount();
    let expected = tree([
        ("b", bucket([])),
        ("c", bucket([("l", value("{\"a\":1}")), ("m", bucket([])), ("sub", value("v"))])),
    ]);
    expected.assert_same(&dump(&file), "committed");
}

// Proves A3.
#[test]
fn inode_numbers_and_link_counts() {
    let (_directory, file) = create_database(&sample());
    let mount = Mount::new(&file, &[]);
    let inode = |path: &str| fs::metadata(mount.join(path)).unwrap().ino();
    let before = (inode("b"), inode("b/k"));
    mount.sh("echo x > b/k; mv b/k c/moved; mv b e");
    assert_eq!((inode("e"), inode("c/moved")), before);
    let open = File::options().read(true).write(true).open(mount.join("c/moved")).unwrap();
    assert_eq!(
        (open.metadata().unwrap().nlink(), fs::metadata(mount.join("e")).unwrap().nlink()),
        (1, 1)
    );
    fs::remove_file(mount.join("c/moved")).unwrap();
    assert_eq!(open.metadata().unwrap().nlink(), 0);
}

// Proves D1, D2.
#[test]
fn an_unreadable_bucket_gives_eio_and_can_be_removed() {
    let (_directory, file) = Fixture::named("page-zeroed.db").copy();
    let good = dump_readable(&file, "good");
    let mount = Mount::new(&file, &[]);
    let listed = sh(mount.path(), "ls bad").expect_failure();
    assert!(listed.stderr.contains("Input/output error"), "{listed}");
    assert!(!listed.text().is_empty(), "the readable keys are not listed: {listed}");
    sh(mount.path(), "grep -r . good > /dev/null; touch good/new; rm -r good/new").expect_success();
    sh(mount.path(), "rmdir bad").expect_failure();
    // The shell lists the readable keys: the `rm -r` of uutils removes nothing if a listing ends in
    // an error. rmdir removes the rest.
    mount.sh("rm -r bad/*; rmdir bad");
    assert_eq!(mount.sh("ls"), "good\n");
    mount.umount();
    let after = read::read_all(&file);
    let (_, buckets) = after.count();
    let (_, good_buckets) = good.count();
    assert_eq!(buckets, 1 + good_buckets);
    good.assert_same(after.bucket(&[b"good".to_vec()]).unwrap(), "the sound bucket");
}

fn dump_readable(file: &Path, bucket: &str) -> Tree {
    let reading = read::read(&read::open(file).unwrap());
    assert!(!reading.errors.is_empty());
    reading.tree.bucket(&[bucket.as_bytes().to_vec()]).unwrap().clone()
}

/// If the journal's disk is full, new edits fail with ENOSPC and earlier ones are kept. The mount
/// works again once there is space.
// Proves T7.
#[test]
fn edits_survive_a_full_disk_as_root() {
    commit_unsafe_edits();
    needs_root!();
    let directory = TempDir::new("full");
    let disk = SmallDisk::new(directory.join("disk"));
    let file = disk.point.join("db");
    fs::write(&file, database(&sample(), 4096)).unwrap();
    let mount = Mount::new(&file, &[]);
    mount.sh("echo first > b/k");
    let mut ballast = File::create(disk.point.join("ballast")).unwrap();
    while ballast.write_all(&[7; 1024]).is_ok() {}
    let full = sh(mount.path(), "head -c 100000 /dev/zero > b/large").expect_failure();
    assert!(full.stderr.contains("No space left on device"), "{full}");
    assert_eq!(mount.sh("cat b/k b/l"), "first\n{\n  \"a\": 1\n}\n");
    // A commit fails too, and the edits stay staged.
    let commit = sh(mount.path(), "echo commit > .boltfs/control").expect_failure();
    assert!(mount.sh("cat .boltfs/control").contains("NOT COMMITTED"), "{commit}");
    sample().assert_same(&read::read_all(&file), "the database");
    assert!(mount.sh("cat .boltfs/pending").contains("changed\tb/k\t1\t5\t"));

    drop(ballast);
    fs::remove_file(disk.point.join("ballast")).unwrap();
    mount.sh("echo second > b/l; rm -f b/large; mkdir d");
    mount.umount();
    let expected = tree([
        ("b", bucket([("k", value("first")), ("l", value("second\n")), ("sub", bucket([]))])),
        ("c", bucket([])),
        ("d", bucket([])),
    ]);
    expected.assert_same(&dump(&file), "committed");
    assert_eq!(fs::read_dir(&disk.point).unwrap().count(), 1, "no journal is left");
}

/// A file system of 256 KiB.
struct SmallDisk {
    point: PathBuf,
}

impl SmallDisk {
    fn new(point: PathBuf) -> SmallDisk {
        fs::create_dir(&point).unwrap();
        run(new_command("mount")
            .args(["-t", "tmpfs", "-o", "size=256k", "boltfs-test"])
            .arg(&point))
        .expect_success();
        SmallDisk { point }
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        let _ = run(new_command("umount").arg("-l").arg(&self.point));
    }
}

/// Covers system calls that no shell tool makes.
// Proves B2, F3, X1.
#[test]
fn errors_of_system_calls() {
    let (_directory, file) = create_database(&sample());
    let mount = Mount::new(&file, &[]);
    let k = File::options().read(true).write(true).open(mount.join("b/k")).unwrap();
    let mknod = |path: &str, kind| mknodat(CWD, mount.join(path), kind, Mode::RUSR, 0);
    for kind in [FileType::Fifo, FileType::CharacterDevice, FileType::BlockDevice, FileType::Socket]
    {
        assert_eq!(mknod("b/x", kind), Err(Errno::PERM), "{kind:?}");
    }
    assert_eq!(mknod("b/made", FileType::RegularFile), Ok(()));
    assert_eq!(mknod("made", FileType::RegularFile), Err(Errno::PERM));

    let punch = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
    assert_eq!(fallocate(&k, punch, 0, 1), Err(Errno::OPNOTSUPP));
    assert_eq!(fallocate(&k, FallocateFlags::empty(), 0, 3 << 30), Err(Errno::FBIG));
    assert_eq!(ftruncate(&k, 2 << 30), Err(Errno::FBIG));
    assert_eq!(k.metadata().unwrap().len(), 1);

    let limits = statvfs(mount.join("b")).unwrap();
    assert_eq!((limits.f_namemax, limits.f_frsize), (255, 4096));
}

#[test]
fn a_listing_and_a_large_write_take_one_request_each() {
    let case = Case::new();
    case.sh_ok(
        "
        boltfs -vv -f db mnt 2> msgs &
        until mountpoint -q mnt; do sleep 0.1; done
        ls -l mnt/b
        dd if=/dev/zero of=mnt/b/long bs=1M count=1
        boltfs umount mnt
        wait
    ",
    );
    let printed = fs::read_to_string(case.join("msgs")).unwrap();
    // The kernel gets the attributes with the names, and sends a whole megabyte in one write.
    assert!(printed.contains(" READDIRPLUS "), "{printed}");
    assert!(printed.contains(", size 1048576, write flags "), "{printed}");
}

// Proves A3.
#[test]
fn files_prefer_blocks_of_128_kib() {
    let (_directory, file) = create_database(&sample());
    let mount = Mount::new(&file, &[]);
    fs::write(mount.join("b/new"), "new").unwrap();
    let block_size = |path| fs::metadata(mount.join(path)).unwrap().blksize();
    assert_eq!(["b/k", "b/new", "b"].map(block_size), [128 << 10, 128 << 10, 4 << 10]);
}
