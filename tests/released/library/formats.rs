//! The file format: meta pages, page headers, page sets, keys as text, and the report of a check.

use boltfs::bolt::check::{
    Counts, DescribeTrailing, Finding, Findings, KEPT, Kind, OtherMeta, OtherState, Place, Report,
    Severity, check, show_key, show_pages, show_path,
};
use boltfs::bolt::limits::{MAX_ELEMENT, MAX_KEY, MAX_VALUE, MIN_FILE};
use boltfs::bolt::meta::{
    MAGIC, MAX_PAGE_SIZE, META_LEN, MIN_PAGE_SIZE, NO_FREELIST, VERSION, fnv1a,
};
use boltfs::bolt::page::{
    BRANCH, BUCKET_FLAG, FREELIST, HEADER, Header, LEAF, MAX_COUNT, META, u16_at, u32_at, u64_at,
};
use boltfs::bolt::text::{escaped_head, is_mostly_text, is_text, push_escaped};
use boltfs::bolt::{FreePages, Meta, Metas, PageSet, empty_database};

use super::{create_database, open_snapshot};

#[test]
fn a_file_is_read_by_hand() {
    let bytes = empty_database(4096);
    let metas = Metas::find(&bytes).unwrap();
    let Metas { page_size, slots } = metas;
    assert_eq!((page_size, slots.len(), metas.current()), (4096, 2, Some(1)));
    let meta = metas.get(1).unwrap();
    let Meta { page_size: _, flags: 0, root: 3, sequence: 0, freelist: 2, hwm: 4, txid: 1 } = meta
    else {
        panic!("{meta:?}");
    };
    assert_eq!(Meta::read(&meta.to_page(1)).unwrap(), meta);
    assert_eq!(meta.bytes_in_use(), Some(16_384));
    let record = &bytes[4096 + HEADER..][..META_LEN];
    assert_eq!((u32_at(record, 0), u32_at(record, 4)), (Some(MAGIC), Some(VERSION)));
    assert_eq!(u64_at(record, 56), Some(fnv1a(&record[..56])));
    assert_eq!(u64_at(record, 56), Some(meta.checksum()));
    let header = Header::read(&bytes[2 * 4096..]).unwrap();
    let Header { id, flags, count, overflow } = header;
    assert_eq!((id, flags, count, overflow), (2, FREELIST, 0, 0));
    assert_eq!(u16_at(&header.to_bytes(), 8), Some(FREELIST));
    assert_eq!([BRANCH, LEAF, META], [1, 2, 4]);
    assert_eq!((BUCKET_FLAG, MAX_COUNT, NO_FREELIST), (1, 65_534, u64::MAX));
    assert_eq!((MIN_PAGE_SIZE, MAX_PAGE_SIZE), (512, 16 << 20));
    assert_eq!((MAX_KEY, MIN_FILE), (32_768, 4096));
    assert_eq!(MAX_VALUE as usize + MAX_KEY + HEADER, MAX_ELEMENT);
}

#[test]
fn a_set_of_pages() {
    let mut pages = PageSet::new();
    assert!(pages.is_empty() && pages.insert(7) && pages.insert_run(9, 3));
    assert!(pages.contains(10) && pages.remove(7));
    pages.remove_run(11, 1);
    assert_eq!((pages.len(), pages.next_from(0)), (2, Some(9)));
    assert_eq!(pages.iter().collect::<Vec<_>>(), [9, 10]);
    assert_eq!(pages.runs().collect::<Vec<_>>(), [(9, 2)]);
    assert_eq!(pages.first_fit(2, 0), Some(9));
    assert_eq!(pages.absent_in(8, 12).len(), 2);
    assert!(pages.intersects(&[10].into_iter().collect()));
    assert_eq!(show_pages(&pages), "9, 10");
    pages.extend([12]);
}

#[test]
fn a_key_is_text_or_not() {
    assert!(is_text(b"key") && !is_text(b"\0\x01\x02") && is_mostly_text(b"chunk\0"));
    let mut out = Vec::new();
    push_escaped(&mut out, b"chunk\0", escaped_head(b"chunk\0"), usize::MAX);
    assert_eq!(out, b"chunk%00");
    assert_eq!(show_key(b"key"), "\"key\"");
    assert!(show_path(&[b"b".to_vec()]).contains('b'));
}

#[test]
fn a_check_reports_its_findings() {
    let (_directory, path) = create_database();
    let described: DescribeTrailing = |_state| Some((Kind::Trailing, "something".to_owned()));
    let options = boltfs::bolt::check::Options {
        other_meta: true,
        trailing: Some(described),
        ..Default::default()
    };
    let report = check(&open_snapshot(&path), options, &mut |_| ());
    assert!(report.is_sound() && report.worst() == Some(Severity::Note));
    let Report {
        findings,
        counts,
        reachable,
        free,
        dangling,
        unshared: true,
        freelist_ok: true,
        other,
        walks: 1,
    } = report
    else {
        panic!("unexpected report");
    };
    check_findings(&findings);
    let borrowed: std::slice::Iter<'_, Finding> = IntoIterator::into_iter(&findings);
    assert_eq!(borrowed.len(), 1);
    let owned: std::vec::IntoIter<Finding> = findings.into_iter();
    assert_eq!(owned.len(), 1);
    let free: FreePages = free.unwrap();
    assert!(!free.intersects(&reachable) && dangling.is_empty());
    let OtherMeta { slot, state } = other.unwrap();
    match state {
        OtherState::Invalid(why) => panic!("{why}"),
        OtherState::Unusable(why) => panic!("{why}"),
        OtherState::Walked { txid, errors, warnings } => {
            assert_eq!((slot, txid, errors, warnings), (1, 1, 0, 0))
        }
    }
    check_counts(&counts);
}

fn check_findings(findings: &Findings) {
    assert!(!findings.is_empty() && findings.dropped() == 0 && KEPT == 1000);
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
        allocated: 8192,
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
