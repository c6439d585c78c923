//! Databases that are larger than a real memory limit. Each lies on a loop device of its own, whose
//! statistics count the bytes and the requests that a command reads.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;

use serde_json::{Value, json};

use crate::common::case::Case;
use crate::common::cgroup::MemoryLimit;
use crate::common::process::needs_root;
use crate::common::{Oracle, oracle};

/// The memory limit in bytes. The databases are about twice as large.
const LIMIT: u64 = 32 << 20;
/// Read-ahead windows in KiB: the kernel's default, and one that cloud images set.
const USUAL_WINDOW: u32 = 128;
const LARGE_WINDOW: u32 = 4096;

/// Commands on `db`, each with the number of passes that it makes over a database.
const READERS: &[(&str, u32)] = &[
    ("boltfs check db", 1),
    ("not boltfs grep db no-such-text", 1),
    ("boltfs stats db", 1),
    ("boltfs ls -R db", 1),
    // The check, the search for large integers, and the listing.
    ("boltfs dump db", 3),
];
const WRITERS: &[(&str, u32)] = &[
    ("boltfs put db bucket-000000/new /dev/null", 1),
    // The check, the copy, and the check of the copy.
    ("boltfs compact db out", 3),
    // The same, the plan, and the search for keys that only free pages have.
    ("boltfs salvage db out", 5),
    // The check, the search for unused data, and the check of the result.
    ("boltfs wipe db", 3),
];

/// A database that bbolt wrote, and a disk for copies of it.
struct Bench {
    case: Case,
    /// The loop device in sysfs.
    device: PathBuf,
    original_window: String,
}

/// The reads of one command.
#[derive(Debug)]
struct Reads {
    bytes: u64,
    requests: u64,
    /// The page faults that had to wait for a read which nobody had started.
    major_faults: u64,
}

impl Bench {
    /// `spec` describes the database: see tests/oracle/bulk.go.
    fn new(spec: &Value, window: u32) -> Bench {
        let case = Case::with(|_| ());
        fs::write(case.join("spec"), spec.to_string()).unwrap();
        // Direct I/O keeps the cache of the image out of the limit. A tmpfs needs no such cache.
        case.sh_ok(&format!(
            "'{}' create db spec
             fallocate -l 400M image
             /sbin/mkfs.ext4 -q -b 4096 -E nodiscard image
             mkdir disk
             [ -e /dev/loop-control ] || mknod /dev/loop-control c 10 237
             loop=$(/sbin/losetup -f)
             [ -e $loop ] || mknod $loop b 7 ${{loop#/dev/loop}}
             mount -o loop image disk
             /sbin/losetup --direct-io=on $(findmnt -no SOURCE disk) || true",
            oracle::program().display()
        ));
        let dev = fs::metadata(case.join("disk")).unwrap().dev();
        let (major, minor) = (rustix::fs::major(dev), rustix::fs::minor(dev));
        let device = PathBuf::from(format!("/sys/dev/block/{major}:{minor}"));
        let original_window = fs::read_to_string(device.join("queue/read_ahead_kb")).unwrap();
        fs::write(device.join("queue/read_ahead_kb"), window.to_string()).unwrap();
        Bench { case, device, original_window }
    }

    fn len(&self) -> u64 {
        fs::metadata(self.case.db()).unwrap().len()
    }

    /// Returns the requests and the bytes that the device has read so far.
    fn device_reads(&self) -> (u64, u64) {
        let stat = fs::read_to_string(self.device.join("stat")).unwrap();
        let fields: Vec<u64> = stat.split_whitespace().map(|n| n.parse().unwrap()).collect();
        (fields[0], fields[2] * 512)
    }

    /// Runs `line` on the disk, with `limit` bytes of memory. The disk has `db` and the other files
    /// `*.db` of the case, none of them cached.
    fn run(&self, limit: u64, line: &str) -> Reads {
        self.case.sh_ok(
            "shopt -s nullglob
             rm -rf disk/out disk/lost+found
             for file in db *.db; do
                 if [[ $file -nt disk/$file || $file -ot disk/$file ]]; then cp -p $file disk; fi
             done
             sync -f disk
             for file in disk/*; do dd if=$file iflag=nocache count=0 status=none; done",
        );
        let limit = MemoryLimit::new(limit).expect("a memory cgroup can be created");
        let (requests, bytes) = self.device_reads();
        self.case.sh_ok(&format!("{}; cd disk; {{ {line}; }} >/dev/null", limit.enter()));
        let (requests_after, bytes_after) = self.device_reads();
        let reads = Reads {
            bytes: bytes_after - bytes,
            requests: requests_after - requests,
            major_faults: limit.major_faults(),
        };
        println!(
            "{:5.2} times the file, {reads:?}: {line}",
            reads.bytes as f64 / self.len() as f64
        );
        assert!(reads.bytes > 0, "the file was cached: {line}");
        reads
    }

    /// Runs `line` under the limit, and asserts that it reads at most 1.5 times the file per pass.
    #[track_caller]
    fn assert_passes(&self, line: &str, passes: u32) -> Reads {
        assert!(self.len() > LIMIT * 3 / 2);
        let reads = self.run(LIMIT, line);
        let allowed = self.len() * u64::from(passes) * 3 / 2;
        assert!(reads.bytes <= allowed, "{line}: {reads:?}, of a file of {}", self.len());
        reads
    }

    /// Runs the readers and the writers. `judge` gets the reads of each.
    fn assert_all_commands(&self, judge: impl Fn(&str, &Reads)) {
        for &(line, passes) in READERS.iter().chain(WRITERS) {
            judge(line, &self.assert_passes(line, passes));
            if line.ends_with(" out") {
                Oracle::shared().assert_sound(&self.case.join("disk/out"));
            }
        }
        // The check in the background, and the listing.
        self.assert_passes(
            "boltfs -r db ../mnt; find ../mnt/bucket-* -false; boltfs umount ../mnt",
            2,
        );
    }
}

impl Drop for Bench {
    fn drop(&mut self) {
        // The device keeps the setting for its next user.
        let _ = fs::write(self.device.join("queue/read_ahead_kb"), &self.original_window);
    }
}

fn small_values() -> Value {
    json!({"keys": 50_000, "value": 900, "kind": "text", "scatter": true})
}

/// Asserts that a command did not wait for the pages one by one.
fn assert_reads_ahead(line: &str, reads: &Reads) {
    let pages = reads.bytes / 4096;
    assert!(reads.major_faults < pages / 4, "{line}: {reads:?}");
}

/// Asserts that a command read adjacent pages together.
fn assert_large_requests(line: &str, reads: &Reads) {
    assert!(reads.bytes / reads.requests >= 16 << 10, "{line}: {reads:?}");
}

// Proves T150.
#[test]
#[ignore = "slow: scripts/test --all"]
fn scattered_pages_are_read_once_for_each_pass_as_root() {
    needs_root!();
    Bench::new(&small_values(), LARGE_WINDOW).assert_all_commands(assert_reads_ahead);
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn pages_in_order_are_read_in_large_requests_as_root() {
    needs_root!();
    let spec = json!({"keys": 50_000, "value": 900, "kind": "text"});
    Bench::new(&spec, USUAL_WINDOW).assert_all_commands(assert_large_requests);
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn nested_buckets_are_read_once_for_each_pass_as_root() {
    needs_root!();
    let spec = json!(
        {"buckets": 100, "depth": 3, "keys": 120, "value": 900, "kind": "text", "scatter": true});
    Bench::new(&spec, LARGE_WINDOW).assert_all_commands(assert_reads_ahead);
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn overflow_pages_are_read_once_for_each_pass_as_root() {
    needs_root!();
    let spec = json!({"keys": 600, "value": 100_000, "kind": "text", "scatter": true});
    let bench = Bench::new(&spec, LARGE_WINDOW);
    bench.assert_all_commands(|_, _| ());
    // An export makes its base copy, writes the files, and checks for stale pages.
    for (line, passes) in [("boltfs cat db '*/*'", 1), ("boltfs export db out", 3)] {
        assert_large_requests(line, &bench.assert_passes(line, passes));
    }
    // A reader of keys leaves the values on the disk.
    assert!(bench.run(LIMIT, "boltfs stats db").bytes < bench.len() / 4);
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_value_that_is_larger_than_memory_is_read_in_large_requests_as_root() {
    needs_root!();
    let bench = Bench::new(&json!({"keys": 1, "value": 64 << 20}), USUAL_WINDOW);
    for line in [
        "not boltfs grep db no-such-text",
        "boltfs -r db ../mnt; cat ../mnt/*/key-*; boltfs umount ../mnt",
    ] {
        assert_large_requests(line, &bench.assert_passes(line, 2));
    }
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_damaged_file_is_read_once_for_each_pass_as_root() {
    needs_root!();
    let bench = Bench::new(&small_values(), LARGE_WINDOW);
    bench.case.sh_ok("dd if=/dev/zero of=db bs=4096 seek=5000 count=300 conv=notrunc");
    // Both states are checked, and all pages are searched for older ones. `salvage` then tries
    // mixtures of these states. They read 5 and 12.5 times the file, so one more pass over it in each
    // search exceeds these limits.
    for (line, percent) in [("not boltfs check db", 560), ("not boltfs salvage db out", 1400)] {
        let reads = bench.run(LIMIT, line);
        assert!(reads.bytes <= bench.len() * percent / 100, "{line}: {reads:?}");
        assert_reads_ahead(line, &reads);
    }
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn an_etcd_snapshot_is_read_once_for_each_pass_as_root() {
    needs_root!();
    let spec =
        json!({"keys": 8000, "records": 32_000, "value": 1100, "kind": "etcd", "scatter": true});
    let bench = Bench::new(&spec, LARGE_WINDOW);
    bench.assert_passes("boltfs ls db .etcd", 1);
    bench.assert_passes("boltfs etcd status db", 1);
    // These read the records, and then the last one of each key.
    bench.assert_passes("boltfs etcd du db", 2);
    bench.assert_passes("boltfs etcd get db", 2);
    // Most passes are scans of all pages, without the tree.
    assert_reads_ahead("salvage", &bench.assert_passes("boltfs salvage db out", 10));
    bench.case.sh_ok(r"printf $(sha256sum <db | cut -c-64 | sed 's/../\\x&/g') >>db");
    // The hash, the pages, the records, and the objects.
    let reads = bench.assert_passes("boltfs check db", 5);
    assert_reads_ahead("check", &reads);
}

// Proves T460.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_file_that_fits_keeps_the_read_ahead_of_the_kernel_as_root() {
    needs_root!();
    let bench = Bench::new(&small_values(), USUAL_WINDOW);
    let limit = bench.len() * 3 / 2;
    let reads = bench.run(limit, "boltfs check db");
    assert!(reads.bytes < bench.len() * 11 / 10, "{reads:?}");
    assert_large_requests("check", &reads);
    // Two such files do not fit together.
    bench.case.sh_ok("cp db other.db; boltfs put other.db bucket-000000/new /dev/null");
    let reads = bench.run(limit, "not boltfs diff db other.db");
    assert!(reads.bytes < bench.len() * 3, "{reads:?}");
    bench.assert_passes("not boltfs diff db other.db", 2);
    // The check, and the copy.
    bench.assert_passes("boltfs snapshot db out", 2);
}
