//! The report of a check: a match without a wildcard goes on compiling.

use std::os::unix::fs::FileExt;

use boltfs::bolt::check::{
    Counts, Finding, Findings, Kind, OtherMeta, OtherState, Place, Report, Severity,
};
use boltfs::bolt::{Db, survive_lost_bytes};

use super::create_database;

#[test]
fn a_check_reports_its_findings() {
    survive_lost_bytes();
    let (_directory, path) = create_database();
    // Bytes after the last page are worth a note.
    let file = std::fs::File::options().write(true).open(&path).unwrap();
    file.write_all_at(b"trailing", file.metadata().unwrap().len()).unwrap();
    let report = Db::open(&path).unwrap().check();
    assert!(report.is_sound() && report.worst() == Some(Severity::Note));
    let Report { findings, counts, freelist_ok: true, other, .. } = report else {
        panic!("unexpected report");
    };
    check_findings(&findings);
    let borrowed: std::slice::Iter<'_, Finding> = IntoIterator::into_iter(&findings);
    assert_eq!(borrowed.len(), 1);
    let owned: std::vec::IntoIter<Finding> = findings.into_iter();
    assert_eq!(owned.len(), 1);
    if let Some(OtherMeta { slot, state }) = other {
        match state {
            OtherState::Invalid(why) => panic!("{why}"),
            OtherState::Unusable(why) => panic!("{why}"),
            OtherState::Walked { txid, errors, warnings } => {
                assert_eq!((slot, txid, errors, warnings), (1, 1, 0, 0))
            }
        }
    }
    check_counts(&counts);
}

fn check_findings(findings: &Findings) {
    assert!(!findings.is_empty() && findings.dropped() == 0);
    assert_eq!(findings.count(Severity::Note), 1);
    let finding = findings.iter().next().unwrap();
    assert_eq!((finding.severity(), finding.path().len()), (Severity::Note, 0));
    let Finding { kind, place, pgid: None, text } = finding else {
        panic!("{finding}");
    };
    match place {
        Place::Bucket(_) | Place::Freelist | Place::Meta(_) => panic!("{text}"),
        Place::File => assert_eq!(kind.severity(), Severity::Note),
    }
    assert!(!kind.condemns_freelist() && !kind.misshapes_bucket() && !kind.hides_pages());
    use Kind::*;
    match kind {
        Unreadable | Shared | Cycle | KeyOrder | EmptyKey | Overlap | Truncated | Hidden
        | FreelistUnreadable | FreelistRange | FreelistTwice | FreelistLive | BranchKey
        | LoneChild | EmptyLeaf | UnevenDepth | Oversize | Surplus | Gaps | ElementFlags
        | BucketValue | Inline | RootKey | Leak | Meta | SnapshotHash | MetaFlags | NoFreelist => {
            panic!("{text}")
        }
        Trailing => {}
    }
}

fn check_counts(counts: &Counts) {
    let Counts {
        buckets: 1,
        inline_buckets: 1,
        keys: 3,
        branches: 0,
        leaves: 2,
        overflow: 0,
        allocated: _,
        used: _,
        height: 1,
        depth: 2,
        longest_run: 1,
        free: _,
        leaked: 0,
        freelist: 1,
    } = counts
    else {
        panic!("{counts:?}");
    };
    assert!(counts.fill() < 100);
}
