//! A database that is compacted where it lies has all content whenever the power goes, and whatever
//! call fails.

use boltfs::bolt::compact::compact_in_place;

use super::{Case, Counted, Cuts, May, Real, verdict};
use crate::common::commits::findings;
use crate::common::disk::{Fail, MemDisk};
use crate::common::rng::seeded;
use crate::common::{Oracle, TempDir};

// Proves R2.
#[test]
fn a_compaction_in_place_has_all_content_at_any_moment() {
    let directory = TempDir::new("power-cut-compacted");
    let mut real = Real {
        oracle: Oracle::shared(),
        directory: directory.path(),
    };
    let mut counted = Counted::default();
    seeded(150, |_, rng| {
        let case = Case::random(rng);
        let (base, before) = (case.disk.snapshot(), case.disk.bytes());
        let fill = *rng.pick(&[50, 90, 100]);
        compact_in_place(&case.disk, &base, fill, &mut || ()).expect("the disk is healthy");
        let ops = case.disk.ops();
        let cuts = Cuts {
            before: &before,
            ops: &ops,
            old: &case.tree,
            new: &case.tree,
            page_size: case.page_size,
        };
        cuts.judge(rng, &mut real, &mut counted);
        let now = case.disk.snapshot();
        let (report, texts) = findings(&now);
        assert_eq!(report.counts.free, 0, "{texts:?}");
        assert_eq!(now.file_len(), now.meta().bytes_in_use().unwrap().max(4096));

        let at = rng.below(ops.len());
        let (disk, errno) = (MemDisk::new(before), libc::EIO);
        disk.fail(Fail {
            at,
            through: 0,
            errno,
        });
        if let Err(e) = compact_in_place(&disk, &base, fill, &mut || ()) {
            let what = format!("call {at} of {} fails: {e}", ops.len());
            let bytes = disk.bytes();
            verdict(&bytes, &case.tree, &case.tree, May::Either)
                .unwrap_or_else(|why| panic!("{what}: {why}"));
            let is_new = disk.snapshot().meta().txid > base.meta().txid;
            assert!(is_new || !e.is_committed(), "{what}");
            counted.failures += 1;
        }
    });
    println!("{counted:?}");
    assert!(
        counted.states > 2000 || counted.failures < 100,
        "{counted:?}"
    );
}
