//! The work and the memory of the commands without a mount grow no faster than their job.
//!
//! The commands run in this process, whose allocator counts. Each lookup and each staged edit
//! allocates, so the number of allocations measures work, whatever the load of the machine.

use std::ffi::{OsStr, OsString};
use std::fs;

use rustix::thread::{CpuSet, sched_getcpu, sched_setaffinity};

use crate::common::case::Case;
use crate::common::fs::{database, tree, value};
use crate::common::tree::{Node, Tree};
use crate::mutations::memory::{allocations_in, peak_in};

/// The cost of one command.
#[derive(Debug)]
struct Cost {
    allocations: usize,
    peak_bytes: usize,
}

/// Runs `boltfs` in this thread, which must end with `status`.
#[track_caller]
fn measure(status: u8, args: &[&dyn AsRef<OsStr>]) -> Cost {
    let args: Vec<OsString> = args.iter().map(|arg| arg.as_ref().to_owned()).collect();
    let run = || peak_in(|| boltfs::cli::run_as_typed(&args));
    let ((ended_with, peak_bytes), allocations) = allocations_in(run);
    assert_eq!(ended_with, status, "{args:?}");
    Cost { allocations, peak_bytes }
}

/// Runs `work` on one core, where the number of batches in memory does not depend on the scheduler.
fn on_one_core(work: impl FnOnce() -> Cost + Send) -> Cost {
    let pinned = || {
        let mut core = CpuSet::new();
        core.set(sched_getcpu());
        sched_setaffinity(None, &core).unwrap();
        work()
    };
    std::thread::scope(|scope| scope.spawn(pinned).join().unwrap())
}

/// Makes a database whose bucket `b` has `count` entries, each a copy of `node`.
fn case_with_entries(count: usize, node: &Node) -> Case {
    let nodes = (0..count).map(|n| (format!("key-{n:06}").into_bytes(), node.clone()));
    let bucket = Tree { seq: 0, nodes: nodes.collect() };
    let content = tree([("b", Node::Bucket(bucket))]);
    Case::with(|db| fs::write(db, database(&content, 4096)).unwrap())
}

const FEW: usize = 1_000;
const MANY: usize = 101_000;

#[test]
fn rm_does_no_work_for_each_key_of_a_bucket() {
    let [few, many] = [FEW, MANY].map(|count| {
        let case = case_with_entries(count, &value("v"));
        let cost = measure(0, &[&"rm", &"-r", &case.db(), &"b"]);
        assert!(case.content().nodes.is_empty());
        cost
    });
    let page_allowance = (MANY - FEW) / 20;
    let is_flat = many.allocations < few.allocations + page_allowance;
    assert!(is_flat, "{few:?} {many:?}");
}

#[test]
fn cat_keeps_no_list_of_the_matching_keys() {
    // The smaller bucket fills several batches too.
    let [few, many] = [20 * FEW, 20 * FEW + MANY].map(|count| {
        let case = case_with_entries(count, &value(""));
        on_one_core(|| measure(0, &[&"cat", &case.db(), &"b/*"]))
    });
    assert!(many.peak_bytes < few.peak_bytes + MANY, "{few:?} {many:?}");
}

#[test]
fn cat_renders_ahead_in_bounded_memory() {
    // The batches of the pipeline take up to 7 MiB. A list of these keys would take over 60 MiB.
    let case = case_with_entries(4 * MANY, &value(""));
    let cost = measure(0, &[&"cat", &case.db(), &"b/*"]);
    assert!(cost.peak_bytes < 12 << 20, "{cost:?}");
}

#[test]
fn load_needs_little_memory_for_each_changed_key() {
    const MAX_BYTES_PER_KEY: usize = 170;
    let case = case_with_entries(MANY, &value("old value"));
    let line = |n| format!("{{\"path\":\"b/key-{n:06}\",\"text\":\"new value\"}}\n");
    fs::write(case.join("lines"), String::from_iter((0..MANY).map(line))).unwrap();
    let cost = on_one_core(|| measure(0, &[&"load", &case.db(), &case.join("lines")]));
    case.sh_ok("test \"$(boltfs cat db b/key-100999)\" = 'new value'");
    assert!(cost.peak_bytes < MANY * MAX_BYTES_PER_KEY, "{cost:?}");
}

#[test]
fn diff_does_no_work_for_each_equal_key() {
    let [few, many] = [FEW, MANY].map(|count| {
        let case = case_with_entries(count, &value("v"));
        case.sh_ok("cp db new; printf w | boltfs put new b/key-000500");
        measure(1, &[&"diff", &"--stat", &case.db(), &case.join("new")])
    });
    let is_flat = many.allocations < few.allocations + 100;
    assert!(is_flat, "{few:?} {many:?}");
}

#[test]
fn apply_of_renamed_buckets_is_linear() {
    let [few, many] = [200, 800].map(|count| {
        let case = case_with_entries(count, &Node::Bucket(Tree::default()));
        case.boltfs(&["export", "db", "out"]).expect_success();
        for n in 0..count {
            let path = |prefix| case.join(&format!("out/b/{prefix}-{n:06}"));
            fs::rename(path("key"), path("renamed")).unwrap();
        }
        let cost = measure(0, &[&"apply", &case.join("out")]);
        let content = case.content();
        let renamed: Vec<_> = content
            .bucket(&[b"b".to_vec()])
            .unwrap()
            .nodes
            .keys()
            .map(|name| name.starts_with(b"renamed"))
            .collect();
        assert_eq!(renamed, vec![true; count]);
        cost
    });
    assert!(many.allocations < 5 * few.allocations, "{few:?} {many:?}");
}

#[test]
fn redact_of_nested_buckets_takes_linear_memory() {
    let [few, many] = [1_000, 4_000].map(|depth| {
        let case = Case::new();
        let key = "a/".repeat(depth) + "k";
        case.sh_ok(&format!("printf secret | boltfs put -p db {key}"));
        let cost = measure(0, &[&"redact", &case.db(), &case.join("out"), &"a/a"]);
        assert_eq!(case.boltfs(&["cat", "out", &key]).text(), "xxxxxx");
        cost
    });
    assert!(many.peak_bytes < 5 * few.peak_bytes, "{few:?} {many:?}");
}
