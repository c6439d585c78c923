//! A compaction in place keeps all content after any power failure, and after any failed call.

use boltfs::bolt::compact::compact_in_place;
use rustix::io::Errno;

use super::{Allowed, Bbolt, Case, Counters, PowerCuts, verify_content};
use crate::common::commits::findings;
use crate::common::disk::{Fail, MemDisk};
use crate::common::rng::{Floor, assert_floor, seeded};
use crate::common::tier::all_cases_in_ci;
use crate::common::{Oracle, TempDir};

// Proves R2.
#[test]
fn a_compaction_in_place_has_all_content_at_any_moment() {
    let _all = all_cases_in_ci();
    let directory = TempDir::new("power-cut-compacted");
    let mut bbolt = Bbolt { oracle: Oracle::shared(), directory: directory.path() };
    let mut counters = Counters::default();
    seeded(0xa9cd_bbaa_b7de, 150, |_, rng| {
        let case = Case::random(rng);
        let base = case.disk.snapshot();
        let before = case.disk.bytes();
        let fill = *rng.pick(&[50, 90, 100]);
        compact_in_place(&case.disk, &base, fill, &mut || ())
            .expect("the in-memory disk does not fail");
        let ops = case.disk.ops();
        let cuts = PowerCuts {
            has_succeeded: true,
            before: &before,
            ops: &ops,
            old: &case.tree,
            new: &case.tree,
            page_size: case.page_size,
        };
        cuts.verify(rng, &mut bbolt, &mut counters);
        let now = case.disk.snapshot();
        let (report, texts) = findings(&now);
        assert_eq!(report.counts.free, 0, "{texts:?}");
        assert_eq!(now.file_len(), now.meta().bytes_in_use().unwrap().max(4096));

        let at = rng.below(ops.len());
        let disk = MemDisk::new(before);
        let errno = Errno::IO.raw_os_error();
        disk.fail(Fail { at, through: 0, errno });
        if let Err(e) = compact_in_place(&disk, &base, fill, &mut || ()) {
            let what = format!("call {at} of {} fails: {e}", ops.len());
            let bytes = disk.bytes();
            verify_content(&bytes, &case.tree, &case.tree, Allowed::Either)
                .unwrap_or_else(|why| panic!("{what}: {why}"));
            let is_new = disk.snapshot().meta().txid > base.meta().txid;
            assert!(is_new || !e.is_committed(), "{what}");
            counters.failures += 1;
        }
    });
    println!("{counters:?}");
    assert_floor("states", counters.states, Floor { quick: 200, full: 2001 });
    assert_floor("failed compactions", counters.failures, Floor { quick: 7, full: 70 });
}
