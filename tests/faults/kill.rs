//! The mount daemon is killed at a random time. Recovery must restore every acknowledged operation.

mod operation;

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};
use std::time::Duration;

use rustix::io::Errno;

use crate::common::case::{Case, signal};
use crate::common::environment::commit_unsafe_edits;
use crate::common::mount::boltfs;
use crate::common::process::{WAIT_LIMIT, needs_root, wait_until};
use crate::common::rng::{Floor, assert_floor, seeded};
use crate::common::{Mount, Node, Options, Oracle, Rng, TempDir, Tree};
use operation::{Op, random_op};

/// The length of a journal without records.
const JOURNAL_HEADER: u64 = 48;

/// The operations that ran before the daemon died.
struct Script {
    /// The initial tree, and then the tree after each completed operation.
    states: Vec<Tree>,
    /// The operation that was in progress.
    interrupted: Option<Op>,
    /// The index in `states` at the last successful fsync.
    synced_state: usize,
    /// The length of the journal at that fsync.
    synced_len: u64,
}

impl Script {
    fn last_state(&self) -> &Tree {
        self.states.last().expect("`states` starts with the initial tree")
    }

    /// Returns the tree that the interrupted operation would have produced.
    fn state_after_interrupted(&self) -> Tree {
        let mut tree = self.last_state().clone();
        let op = self.interrupted.as_ref().expect("the script was interrupted");
        op.apply(&mut tree);
        tree
    }
}

/// The script's use of fsync.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Fsync {
    Never,
    Sometimes,
}

/// Runs random operations below `root` until the file system is gone.
/// Sets `is_acknowledged` once an edit has returned and, if the script syncs, has been synced.
fn run_script(
    seed: u64,
    start: Tree,
    root: &Path,
    journal: &Path,
    fsync: Fsync,
    is_acknowledged: &AtomicBool,
) -> Script {
    let mut rng = Rng::new(seed);
    let mut serial = 0;
    let mut script =
        Script { states: vec![start], interrupted: None, synced_state: 0, synced_len: 0 };
    loop {
        let tree = script.last_state();
        let op = random_op(&mut rng, tree, &mut serial);
        if let Err(e) = op.run(root) {
            let disconnects = [Errno::NOTCONN, Errno::CONNABORTED, Errno::INTR, Errno::IO];
            let gone = Errno::from_io_error(&e).is_some_and(|errno| disconnects.contains(&errno));
            assert!(gone, "{op:?} failed while the file system was there: {e}");
            script.interrupted = Some(op);
            return script;
        }
        let mut tree = tree.clone();
        op.apply(&mut tree);
        script.states.push(tree);
        let should_sync = fsync == Fsync::Sometimes && rng.one_in(20);
        if should_sync && File::open(root).and_then(|dir| dir.sync_all()).is_ok() {
            script.synced_state = script.states.len() - 1;
            script.synced_len = fs::metadata(journal).map_or(0, |m| m.len());
        }
        if fsync == Fsync::Never || script.synced_state > 0 {
            is_acknowledged.store(true, Ordering::Relaxed);
        }
    }
}

fn initial_tree(rng: &mut Rng) -> Tree {
    let mut tree = Tree::default();
    for bucket in 0..3 {
        let mut content = Tree::default();
        for key in 0..rng.below(40) {
            let len = rng.range(0, 300);
            content.nodes.insert(format!("k{key}").into(), Node::Value(rng.bytes(len)));
        }
        tree.nodes.insert(format!("b{bucket}").into(), Node::Bucket(content));
    }
    tree
}

/// A database on which a script ran until its mount was killed.
struct Killed {
    _dir: TempDir,
    database: PathBuf,
    journal: PathBuf,
    script: Script,
}

/// The start of the random delay after which the daemon is killed.
#[derive(Clone, Copy, PartialEq, Eq)]
enum KillAfter {
    Mount,
    FirstEdit,
    FirstAcknowledgement,
}

impl KillAfter {
    /// Lets every fourth case wait for an edit that must survive, however slow the machine is.
    fn for_seed(seed: u64) -> KillAfter {
        if seed.is_multiple_of(4) { KillAfter::FirstAcknowledgement } else { KillAfter::Mount }
    }
}

fn run_until_killed(seed: u64, rng: &mut Rng, fsync: Fsync, after: KillAfter) -> Killed {
    // The random script empties values, and so does a kill between a truncation and a write.
    commit_unsafe_edits();
    let dir = TempDir::new("kill");
    let database = dir.join("db");
    let journal = dir.join("db.boltfs-journal");
    let tree = initial_tree(rng);
    let options = Options::default();
    Oracle::shared().create(&database, &tree, options).unwrap();
    let mount = Mount::with_undo_records(&database, &["--raw"]);
    let root = mount.path().to_owned();
    let (done, script) = mpsc::channel();
    let path = journal.clone();
    let is_acknowledged = Arc::new(AtomicBool::default());
    let flag = Arc::clone(&is_acknowledged);
    std::thread::spawn(move || done.send(run_script(seed, tree, &root, &path, fsync, &flag)));
    match after {
        KillAfter::Mount => {}
        KillAfter::FirstEdit => wait_until("the journal has an edit", WAIT_LIMIT, || {
            fs::metadata(&journal).is_ok_and(|m| m.len() > JOURNAL_HEADER)
        }),
        KillAfter::FirstAcknowledgement => {
            wait_until("an edit is acknowledged", WAIT_LIMIT, || {
                is_acknowledged.load(Ordering::Relaxed)
            })
        }
    }
    std::thread::sleep(Duration::from_micros(rng.below(60_000) as u64));
    for pid in mount.processes() {
        signal("KILL", &pid.to_string());
    }
    let script = script
        .recv_timeout(Duration::from_secs(60))
        .expect("the script ends when the file system is gone");
    drop(mount);
    Killed { _dir: dir, database, journal, script }
}

/// Like [`run_until_killed`], but the journal has edits.
fn killed_with_edits(seed: u64) -> Killed {
    run_until_killed(seed, &mut Rng::new(seed), Fsync::Never, KillAfter::FirstEdit)
}

impl Killed {
    /// Recovers, commits, and reads the result with bbolt.
    fn recover(&self) -> Tree {
        // The killed daemon may still hold the lock. boltfs waits for it.
        let mount = Mount::with_undo_records(&self.database, &["--raw", "--recover"]);
        mount.umount();
        assert!(!self.journal.exists(), "the journal is still there after the commit");
        let oracle = Oracle::shared();
        oracle.assert_sound(&self.database);
        oracle.dump(&self.database).unwrap()
    }
}

// Proves T6, T8.
#[test]
#[ignore = "slow: scripts/test --all"]
fn acknowledged_edits_survive_a_kill() {
    let mut kills = 0;
    let mut operations = 0;
    seeded(0x6588_b9bf_ee3a, 200, |seed, rng| {
        let killed = run_until_killed(seed, rng, Fsync::Never, KillAfter::for_seed(seed));
        let found = killed.recover();
        if found != *killed.script.last_state() {
            let after = killed.script.state_after_interrupted();
            after.assert_same(&found, "neither before nor after the interrupted operation");
        }
        kills += usize::from(killed.script.states.len() > 1);
        operations += killed.script.states.len() - 1;
    });
    println!("{operations} operations that had returned, none lost");
    assert_floor("kills after an edit", kills, Floor { quick: 5, full: 50 });
}

// Proves T6.
#[test]
fn edits_before_fsync_survive_a_power_cut() {
    let mut cuts = 0;
    let mut lost = 0;
    seeded(0x0857_e9b7_3b84, 40, |seed, rng| {
        let killed = run_until_killed(seed, rng, Fsync::Sometimes, KillAfter::for_seed(seed));
        let synced_state = killed.script.synced_state;
        let journal = fs::read(&killed.journal).unwrap_or_default();
        if journal.len() < JOURNAL_HEADER as usize {
            // The daemon was killed before it acknowledged the first operation.
            assert_eq!(killed.script.states.len(), 1, "operations returned without a journal");
            return;
        }
        // Any prefix of the unsynced bytes may have reached the disk, followed by zeros or garbage.
        // The header is durable before the first operation is acknowledged.
        let len = killed.script.synced_len.max(JOURNAL_HEADER) as usize;
        let full_len = journal.len();
        let kept = rng.range(len, full_len);
        let mut torn = journal[..kept].to_vec();
        if rng.one_in(2) {
            torn.resize(rng.range(kept, full_len), 0);
        } else {
            let garbage_len = rng.range(0, 600).min(full_len - kept);
            torn.extend(rng.bytes(garbage_len));
        }
        fs::write(&killed.journal, torn).unwrap();
        let found = killed.recover();
        let steps_after_sync =
            killed.script.states[synced_state..].iter().position(|tree| *tree == found);
        if steps_after_sync.is_none() {
            // The interrupted operation was in the journal too.
            let last = killed.script.state_after_interrupted();
            last.assert_same(&found, "no state since the last fsync");
        }
        cuts += usize::from(synced_state > 0);
        lost += killed.script.states.len() - 1 - synced_state - steps_after_sync.unwrap_or(0);
    });
    println!("{lost} operations after the last fsync lost, none before it");
    assert_floor("power cuts after an fsync", cuts, Floor { quick: 1, full: 10 });
}

#[test]
fn the_edits_of_a_killed_mount_wait_for_a_decision() {
    let killed = killed_with_edits(7);
    let journal = fs::read(&killed.journal).unwrap();
    let before = fs::read(&killed.database).unwrap();
    let mountpoint = TempDir::new("refused");
    let output = boltfs()
        .args(&["--raw"])
        .arg(&killed.database)
        .arg(mountpoint.path())
        .run()
        .expect_failure();
    assert_eq!(output.code(), Some(1));
    for word in ["uncommitted edits", "--recover", "boltfs discard", "boltfs journal"] {
        assert!(output.stderr.contains(word), "{output}");
    }
    assert_eq!(fs::read(&killed.journal).unwrap(), journal);

    let shown = boltfs().args(&["journal"]).arg(&killed.journal).run().expect_success();
    assert!(shown.text().lines().count() > 1, "{shown}");

    // A read-only mount is always possible, and warns about the uncommitted edits.
    let mount = Mount::with_undo_records(&killed.database, &["--raw", "-r"]);
    assert!(mount.stderr.contains("uncommitted edits"), "{}", mount.stderr);
    mount.umount();
    assert_eq!(fs::read(&killed.journal).unwrap(), journal);

    let mount = Mount::with_undo_records(&killed.database, &["--raw", "--discard"]);
    assert!(mount.stderr.contains("dropped"), "{}", mount.stderr);
    mount.umount();
    assert!(!killed.journal.exists());
    assert_eq!(fs::read(&killed.database).unwrap(), before);
}

#[test]
fn edits_are_not_mixed_with_a_database_that_was_changed_since() {
    let killed = killed_with_edits(8);
    let edit = crate::common::Edit::CreateBucket { path: vec![b"since".to_vec()] };
    let again = crate::common::Edit::CreateBucket { path: vec![b"again".to_vec()] };
    // Use two transactions: after one, the older meta page would still have the journal's base.
    Oracle::shared()
        .edit(&killed.database, &[vec![edit], vec![again]], Options::default())
        .unwrap();
    let before = fs::read(&killed.database).unwrap();
    let mountpoint = TempDir::new("refused");
    let output = boltfs()
        .args(&["--raw", "--recover"])
        .arg(&killed.database)
        .arg(mountpoint.path())
        .run()
        .expect_failure();
    for word in ["changed since", "--recover-partial", "boltfs journal"] {
        assert!(output.stderr.contains(word), "{output}");
    }
    assert!(killed.journal.exists(), "the journal was not kept");
    assert_eq!(fs::read(&killed.database).unwrap(), before);
}

// Proves T20.
#[test]
fn a_journal_of_committed_edits_is_removed() {
    let dir = TempDir::new("done");
    let database = dir.join("db");
    let journal = dir.join("db.boltfs-journal");
    let tree = initial_tree(&mut Rng::new(9));
    Oracle::shared().create(&database, &tree, Options::default()).unwrap();
    let mount = Mount::with_undo_records(&database, &["--raw"]);
    fs::write(mount.join("b0/new"), "x").unwrap();
    // A hard link preserves the journal with its commit record, as it is just before its removal.
    fs::hard_link(&journal, dir.join("kept")).unwrap();
    mount.umount();
    assert!(!journal.exists());
    let committed = fs::read(&database).unwrap();
    fs::rename(dir.join("kept"), &journal).unwrap();

    let mount = Mount::with_undo_records(&database, &["--raw", "--recover"]);
    assert_eq!(fs::read_to_string(mount.join(".boltfs/pending")).unwrap(), "");
    mount.umount();
    assert!(!journal.exists(), "the journal is still there");
    assert_eq!(fs::read(&database).unwrap(), committed);
}

#[test]
fn a_read_only_directory_is_a_warning_as_root() {
    needs_root!();
    // Only the database is writable in a read-only bind mount of its directory. That needs root.
    let tree = initial_tree(&mut Rng::new(10));
    let case = Case::with(|db| {
        Oracle::shared().create(db, &tree, Options::default()).unwrap();
    });
    let lines = "mkdir folder
        touch folder/db
        mount --bind folder folder
        mount --bind db folder/db
        mount -o remount,bind,ro folder
        boltfs --raw folder/db mnt
        echo x > mnt/b0/new
        boltfs umount mnt";
    let output = case.sh_in_namespace(lines).expect_success();
    assert!(output.stderr.contains("no journal can be kept"), "{output}");
    assert!(output.stderr.contains("1 key added"), "{output}");
}

/// Before a commit, the daemon sends a request to its own mount. strace holds back the reply.
#[test]
fn a_daemon_that_is_killed_while_it_waits_for_itself_frees_the_database_as_root() {
    needs_root!();
    Case::new().sh_ok(
        r#"boltfs db mnt; printf new >mnt/b/k; daemon=$(jq .pid mnt/.boltfs/info)
           strace -f -o trace -p $daemon -P /dev/fuse -e trace=write,writev \
               -e inject=write,writev:delay_enter=2s 2>attached & tracer=$!
           until grep -q attached attached; do sleep 0.05; done
           boltfs commit "$PWD/mnt" & client=$!
           until grep -qs request_wait_answer /proc/$daemon/task/*/wchan; do sleep 0.05; done
           # A request that no thread has read yet would end with the signal.
           until [ "$(tail -c 1 trace)" ]; do sleep 0.05; done; sleep 0.1
           kill -9 $daemon $tracer
           flock db true; not wait $client; fusermount3 -uz mnt"#,
    );
}
