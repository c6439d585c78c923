//! `Db`, its transactions and their buckets.

use std::borrow::Cow;
use std::fmt::Debug;
use std::ops::Bound;

use boltfs::bolt::{
    CommitError, Db, KeyBounds, ReadBucket, ReadTransaction, Result, WriteBucket, WriteTransaction,
    error,
};

use super::create_database;

/// Other crates can implement the trait.
struct Only(&'static [u8]);

impl KeyBounds for Only {
    fn key_bounds(&self) -> (Bound<&[u8]>, Bound<&[u8]>) {
        (Bound::Included(self.0), Bound::Included(self.0))
    }
}

#[test]
fn a_read_transaction_reads_keys_and_ranges() -> Result<()> {
    let (_directory, path) = create_database();
    let db = Db::open(&path)?;
    let tx: ReadTransaction<'_> = db.begin_read()?;
    assert!(tx.bucket("missing")?.is_none());
    assert!(matches!(tx.open_bucket("missing"), Err(error::Error::Edit { .. })));
    assert!(tx.root().bucket(b"b")?.is_some());
    let bucket: ReadBucket<'_> = tx.open_bucket("b")?;
    assert_eq!(bucket.open_bucket("inner")?.sequence(), 0);
    assert_eq!(bucket.iter().next().unwrap()?, (&b"inner"[..], None));
    assert_eq!(bucket.iter().next_back().unwrap()?, (&b"two"[..], Some(&b"value"[..])));
    let counts = [
        bucket.range(..).count(),
        bucket.range("one".."two").count(),
        bucket.range("one"..="two").count(),
        bucket.range(b"three"..).count(),
        bucket.range(.."one").count(),
        bucket.range(..="one").count(),
        bucket.range((Bound::Excluded("one"), Bound::Unbounded)).count(),
        bucket.range(Only(b"one")).count(),
    ];
    assert_eq!(counts, [4, 2, 3, 2, 1, 2, 2, 1]);
    // A value borrows the database, not the transaction.
    let value: Option<&[u8]> = bucket.get("one")?;
    tx.finish()?;
    assert_eq!(value, Some(&b"value"[..]));
    Ok(())
}

#[test]
fn a_write_transaction_edits_several_buckets_at_once() -> Result<()> {
    let (_directory, path) = create_database();
    let mut db = Db::open(&path)?;
    let tx: WriteTransaction<'_> = db.begin_write()?;
    let old: WriteBucket<'_> = tx.open_bucket("b")?;
    let new = tx.create_bucket("new")?;
    for entry in old.range("t"..).rev() {
        let (key, value) = entry?;
        new.put(&key, value.unwrap())?;
        old.delete(key)?;
    }
    let value: Option<Cow<'_, [u8]>> = tx.create_bucket_if_missing("new")?.get("two")?;
    assert_eq!(value.as_deref(), Some(&b"value"[..]));
    new.create_bucket("ids")?.set_sequence(6)?;
    assert_eq!(new.create_bucket_if_missing("ids")?.next_sequence()?, 7);
    assert_eq!(new.open_bucket("ids")?.sequence()?, 7);
    old.delete_bucket("inner")?;
    assert!(old.bucket("inner")?.is_none());
    assert_eq!(*tx.root().iter().next_back().unwrap()?.0, *b"new");
    tx.commit()?;

    let tx = db.begin_write()?;
    tx.delete_bucket("new")?;
    assert!(tx.bucket("new")?.is_none());
    tx.rollback();

    assert_eq!(db.begin_read()?.open_bucket("b")?.iter().count(), 1);
    assert_eq!(db.begin_read()?.open_bucket("new")?.range("t"..).count(), 2);
    Ok(())
}

#[test]
fn the_opt_in_for_lost_writes_also_commits_to_a_sound_file() -> Result<()> {
    let (_directory, path) = create_database();
    let mut db = Db::open(&path)?;
    let allow: fn(&mut Db) = Db::allow_commit_after_lost_write;
    allow(&mut db);
    let tx = db.begin_write()?;
    tx.delete_bucket("b")?;
    tx.commit()?;
    assert!(db.begin_read()?.bucket("b")?.is_none());
    Ok(())
}

#[test]
fn an_unknown_outcome_of_a_commit_survives_the_conversion() {
    let why = error::Error::other("mine");
    let unknown = error::Error::from(CommitError::Unknown { why, shows: None, txid: 3 });
    assert!(matches!(unknown.as_commit_error(), Some(CommitError::Unknown { txid: 3, .. })));
    assert!(error::Error::other("mine").as_commit_error().is_none());
}

#[test]
fn types_keep_their_traits() {
    fn debug<T: Debug>() {}
    fn copy<T: Copy>() {}
    fn shared<T: Send + Sync>() {}
    debug::<Db>();
    debug::<(ReadTransaction<'_>, ReadBucket<'_>, WriteTransaction<'_>, WriteBucket<'_>)>();
    debug::<error::Result<(error::Damage, error::EditError, error::Limit, error::OpenError)>>();
    copy::<(ReadBucket<'_>, WriteBucket<'_>)>();
    shared::<(ReadTransaction<'_>, ReadBucket<'_>)>();
}
