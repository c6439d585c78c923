//! Code that relies on coercion, inference, variance or auto traits. A generic parameter, a new
//! field or a `Drop` in the library could break it, although every item is still there.

use std::borrow::Cow;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::rc::Rc;

use boltfs::bolt::{Bucket, BucketMut, CommitError, Cursor, Db, Error, Range, Result, Snapshot};

use super::create_database;

#[test]
fn arguments_are_coerced_and_inferred() {
    let (_directory, path) = create_database();
    let mut db = Db::open(&path).unwrap();
    let vector = b"vector".to_vec();
    let shared = Rc::new(b"shared".to_vec());
    let cow = Cow::Borrowed(&b"cow"[..]);
    let updated: Result<(), CommitError> = db.update(|root| {
        let mut bucket = root.bucket("b".as_ref())?.unwrap();
        bucket.put(&vector, &[])?;
        bucket.put(&shared, &cow)?;
        bucket.put(b"default", Default::default())?;
        bucket.put(if vector.is_empty() { b"no" } else { b"yes" }, &Vec::new())?;
        let delete: fn(&mut _, &[u8]) -> Result<()> = BucketMut::delete;
        delete(&mut bucket, b"one")?;
        // `bucket` is still in scope, but no longer borrows `root`.
        root.create_bucket(&[1, 2]).map(drop)
    });
    updated.unwrap();
    let count = db.view(|root| {
        let bucket = root.bucket("b".as_ref())?.unwrap();
        assert_eq!(bucket.value(&shared)?, Some(&b"cow"[..]));
        assert!(bucket.get(&[])?.is_none());
        Ok(bucket.range(..).count())
    });
    assert_eq!(count.unwrap(), 7);
    let aborted = db.update(|_| Err::<(), _>(Error::other("mine")));
    assert!(matches!(aborted, Err(CommitError::NotCommitted(Error::Other(_)))));
}

fn shorten<'short>(bucket: BucketMut<'static, 'static>) -> BucketMut<'short, 'short> {
    bucket
}

#[test]
fn types_keep_their_auto_traits_and_variance() {
    fn shared<T: Send + Sync + Unpin>() {}
    fn unwind_safe<T: UnwindSafe + RefUnwindSafe>() {}
    fn assert_shared(_: impl Send + Sync) {}
    shared::<(Db, Snapshot, Bucket<'_>, BucketMut<'_, '_>, Cursor<'_>, Range<'_>)>();
    shared::<(Error, CommitError)>();
    unwind_safe::<(Snapshot, Bucket<'_>)>();
    let _ = (shorten, |bucket: &BucketMut<'_, '_>| assert_shared(bucket.iter()));
}
