//! Many sibling buckets, and deeply nested buckets, in a real mount.

use std::fs::{self, File};
use std::path::Path;
use std::time::Instant;

use rustix::fs::{Mode, OFlags, mkdirat, openat};

use super::load::{create_database, daemon_memory};

use crate::common::environment::commit_unsafe_edits;
use crate::common::{Mount, Oracle, TempDir, Tree};

#[test]
fn twenty_thousand_sibling_buckets() {
    const BUCKETS: u32 = 20_000;
    let dir = TempDir::new("buckets");
    let database = create_database(&dir, &Tree::default());
    let started = Instant::now();
    let mount = Mount::new(&database, &[]);
    for number in 0..BUCKETS {
        fs::create_dir(mount.join(&format!("sibling-{number}"))).unwrap();
    }
    println!("{BUCKETS} buckets: {} MiB, {:?}", daemon_memory(&mount), started.elapsed());
    let report = mount.umount();
    assert!(report.contains("20000 buckets added"), "{report}");
    let mount = Mount::new(&database, &["-r"]);
    assert_eq!(mount.sh("ls -U | wc -l").trim(), BUCKETS.to_string());
    mount.umount();
    Oracle::shared().assert_sound(&database);
}

/// The flags for opening a directory. Processes that other tests start must not inherit it.
const DIRECTORY: OFlags = OFlags::DIRECTORY.union(OFlags::CLOEXEC);

/// Returns the depth of the buckets named `n` below `directory`. Uses `openat`, because the path
/// would exceed `PATH_MAX`.
fn nesting_depth(directory: &Path) -> u32 {
    let mut at = File::open(directory).unwrap();
    let mut depth = 0;
    while let Ok(next) = openat(&at, "n", DIRECTORY, Mode::empty()) {
        at = next.into();
        depth += 1;
    }
    depth
}

#[test]
fn twenty_thousand_nested_buckets() {
    const NESTED: u32 = 20_000;
    // The last commit deletes the only top-level bucket.
    commit_unsafe_edits();
    let dir = TempDir::new("nested");
    let database = create_database(&dir, &Tree::default());
    let boltfs =
        |words: &[&str], path: &Path| crate::common::mount::boltfs().args(words).arg(path).run();
    let mut clock = Instant::now();
    let mut check_memory = |what: &str, mount: &Mount| {
        println!("{what}: {} MiB, {:?}", daemon_memory(mount), clock.elapsed());
        assert!(daemon_memory(mount) < 100, "{what}");
        clock = Instant::now();
    };
    let mount = Mount::new(&database, &[]);
    let mut at = File::open(mount.path()).unwrap();
    for _ in 0..NESTED {
        mkdirat(&at, "n", Mode::from_raw_mode(0o755)).unwrap();
        at = openat(&at, "n", DIRECTORY, Mode::empty()).unwrap().into();
    }
    drop(at);
    check_memory("made", &mount);
    let inspect = |mount: &Mount| {
        // Each bucket has one line, in which the path is shortened.
        let pending = fs::read_to_string(mount.join(".boltfs/pending")).unwrap();
        assert_eq!(pending.lines().count(), NESTED as usize);
        assert!(pending.len() < 40 << 20, "{}", pending.len());
        let status = boltfs(&["status"], mount.path()).expect_success().text();
        assert!(status.contains("20000 changes are pending:"), "{status}");
        let diff = boltfs(&["diff"], mount.path());
        assert_eq!(diff.code(), Some(1));
        assert_eq!(mount.sh("find n -type d -printf x | wc -c").trim(), NESTED.to_string());
    };
    inspect(&mount);
    check_memory("pending, status, diff, find", &mount);
    let report = mount.umount();
    assert!(report.contains("20000 buckets added"), "{report}");

    let check = boltfs(&["check"], &database).expect_success();
    assert!(check.text().contains("20000 buckets"), "{check}");
    let mount = Mount::new(&database, &[]);
    assert_eq!(nesting_depth(mount.path()), NESTED);
    check_memory("committed, checked and walked down again", &mount);
    fs::create_dir(mount.join("beside")).unwrap();
    assert_eq!(nesting_depth(mount.path()), NESTED);
    assert_eq!(nesting_depth(&mount.join(".boltfs/base")), NESTED);
    check_memory("walked down beside an edit", &mount);
    mount.sh("rmdir beside; rm -r n");
    check_memory("removed", &mount);
    let pending = fs::read_to_string(mount.join(".boltfs/pending")).unwrap();
    assert!(pending.starts_with("deleted\tn/\t"), "{pending}");
    assert_eq!(pending.lines().count(), 1);
    let report = mount.umount();
    assert!(report.contains("20000 buckets deleted"), "{report}");
    Oracle::shared().assert_sound(&database);
}
