//! Reading: the database as a whole, buckets, cursors, pages, the memory map.

use std::fs::File;
use std::sync::Arc;

use boltfs::bolt::page::{Child, Page};
use boltfs::bolt::{
    Bucket, BucketMut, BucketRef, Cursor, Db, Element, Map, Range, survive_lost_bytes,
};

use super::{create_database, open_snapshot};

#[test]
fn a_database_is_changed_and_read() {
    let (_directory, path) = create_database();
    let mut db = Db::open(&path).unwrap();
    db.update(|root: &mut BucketMut<'_, '_>| {
        let mut bucket = root.create_bucket_if_missing(b"b")?;
        assert_eq!(bucket.value(b"one")?, Some(&b"value"[..]));
        bucket.delete(b"one")?;
        bucket.delete_bucket(b"inner")?;
        bucket.set_sequence(6);
        assert_eq!((bucket.next_sequence(), bucket.sequence()), (7, 7));
        for entry in bucket.iter() {
            let (key, value): (&[u8], Option<&[u8]>) = entry?;
            assert!(key.starts_with(b"t") && value == Some(b"value"));
        }
        assert!(root.bucket(b"none")?.is_none());
        Ok(())
    })
    .unwrap();
    assert!(db.check().is_sound());
    #[expect(deprecated)]
    let state = db.snapshot();
    assert_eq!(state.slot(), 1);
    drop(db);
    let db = Db::open_read_only(&path).unwrap();
    let count = db.view(|root| Ok(root.bucket(b"b")?.unwrap().iter().count()));
    assert_eq!(count.unwrap(), 2);
}

#[test]
fn a_state_is_read_bucket_by_bucket() {
    let (_directory, path) = create_database();
    let state = open_snapshot(&path);
    assert!(state.newer().is_none() && !state.is_cut());
    assert_eq!((state.page_size(), state.pgid_at(4096)), (4096, 1));
    assert_eq!(state.file_len(), state.map().len() as u64);
    assert!(state.freelist().unwrap().unwrap().len() > 0);
    let (_, run) = state.run(state.meta().root).unwrap();
    assert!(run.len() >= 4096);
    let root: Bucket<'_> = state.root();
    let at: BucketRef = state.root_ref();
    assert_eq!(state.bucket(at).at().root, root.at().root);
    let BucketRef { root: _, sequence, value_offset, value_len } = at;
    assert_eq!((sequence, value_offset, value_len), (0, 0, 0));
    let element = root.get(b"b").unwrap().unwrap();
    let Element { flags, key, value, offset, value_offset, .. } = element;
    assert!(element.is_bucket() && value_offset > offset && !value.is_empty());
    assert_eq!((flags, key), (1, &b"b"[..]));
    assert!(!BucketRef::read(&element, 0).unwrap().is_inline());
    assert!(!state.bucket_ref(&element).unwrap().is_inline());
    assert_eq!(state.element_at(offset).unwrap().key, b"b");
    let bucket = root.sub_bucket(&element).unwrap();
    #[expect(deprecated)]
    let same_state = bucket.snapshot();
    assert_eq!(same_state.slot(), state.slot());
    assert_eq!((bucket.sequence(), bucket.value(b"two").unwrap().is_some()), (0, true));
    assert!(bucket.bucket(b"inner").unwrap().is_some());
    bucket.verify_path(b"two", |_page| false).unwrap();
    assert!(bucket.get_knowing(b"two", |_page| false).unwrap().is_some());
    let mut cursor: Cursor<'_> = bucket.iter();
    let first = cursor.next().unwrap().unwrap();
    assert!(!cursor.is_disordered() && cursor.position().is_some());
    assert_eq!(bucket.iter_from(b"o").count(), 3);
    assert_eq!(bucket.iter_after(&first).count(), 3);
    assert_eq!(Cursor::first(bucket).count(), 4);
    assert_eq!(Cursor::seek(bucket, b"t").count(), 2);
    assert_eq!(Cursor::after(bucket, &first).count(), 3);
    check_page(&bucket.root_page().unwrap());
    assert!(state.page(state.meta().root).is_ok());
}

fn check_page(page: &Page<'_>) {
    assert!(page.is_leaf() && page.pgid() < 100 && page.offset() > 0);
    assert_eq!((page.count(), page.overflow()), (4, 0));
    page.verify_count().and_then(|()| page.verify_order()).unwrap();
    assert!(page.used().unwrap() <= page.bytes().len());
    assert_eq!(page.leaf(0).unwrap().key, page.key(0).unwrap());
    assert_eq!(page.search(b"one").unwrap(), Ok(1));
    let _: fn(&Page<'_>, usize) -> boltfs::bolt::Result<usize> = |page, _| page.child_for(b"");
    if let Ok(Child { key, pgid, .. }) = page.child(0) {
        panic!("{key:?} {pgid}");
    }
}

#[test]
fn a_file_is_mapped() {
    survive_lost_bytes();
    let (_directory, path) = create_database();
    let file = Arc::new(File::open(&path).unwrap());
    let mut map = Map::shared(file).unwrap();
    assert_eq!(map.steady(|| map[0]), map[0]);
    assert!(!map.has_lost_since(map.losses()) && !map.has_lost(0..1) && map.cut().is_none());
    assert!(map.close_file());
    map.give_up();
    assert!(map.has_lost(0..1));
    assert_eq!(Map::from(vec![7])[..], [7]);
}

/// These items came with 0.3.0. 0.4.0 has added none.
#[test]
fn a_database_is_created_and_a_range_is_read() {
    let (directory, path) = create_database();
    assert!(Db::create(directory.path().join("new")).unwrap().check().is_sound());
    let state = open_snapshot(&path);
    let bucket = state.root().bucket(b"b").unwrap().unwrap();
    let range: Range<'_> = bucket.range(&b"one"[..]..&b"two"[..]);
    let keys: Vec<_> = range.rev().map(|element| element.unwrap().key).collect();
    assert_eq!(keys, [&b"three"[..], b"one"]);
}
