//! Transaction objects: handles, iteration during changes, errors and threads. `bolt::db` in the
//! binary `suite` compares their results with a model and with the real bbolt.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::ops::Bound::{Excluded, Included};
use std::path::PathBuf;
use std::sync::RwLock;
use std::thread;

use boltfs::bolt::{
    CommitError, Db, EditError, Error, ReadBucket, ReadTransaction, Result, WriteBucket,
    WriteTransaction,
};
use tempfile::TempDir;

/// Creates a database whose bucket `b` holds the keys `b`, `d` and `f`, and the bucket `inner`.
fn sample() -> Result<(TempDir, PathBuf, Db)> {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("db");
    let mut db = Db::create(&path)?;
    let tx = db.begin_write()?;
    let bucket = tx.create_bucket("b")?;
    ["b", "d", "f"].iter().try_for_each(|key| bucket.put(key, "secret"))?;
    bucket.create_bucket("inner")?.put("k", "secret")?;
    tx.commit()?;
    Ok((directory, path, db))
}

/// Returns the keys of `items`, separated by spaces.
fn keys<B: AsRef<[u8]>>(items: impl Iterator<Item = Result<(B, Option<B>)>>) -> String {
    let keys = items.map(|item| item.unwrap().0.as_ref().escape_ascii().to_string());
    keys.collect::<Vec<_>>().join(" ")
}

fn refusal<T>(result: Result<T>) -> Option<EditError> {
    match result {
        Err(Error::Edit { why, .. }) => Some(why),
        _ => None,
    }
}

#[test]
fn a_transaction_without_a_commit_writes_nothing() -> Result<()> {
    let (_directory, path, mut db) = sample()?;
    let before = fs::read(&path).unwrap();
    db.begin_write()?.delete_bucket("b")?;
    let tx = db.begin_write()?;
    tx.delete_bucket("b")?;
    tx.rollback();
    let panicked = thread::scope(|scope| {
        let writer = scope.spawn(|| {
            let tx = db.begin_write().unwrap();
            tx.delete_bucket("b").unwrap();
            panic!("a bug in the caller");
        });
        writer.join().is_err()
    });
    assert!(panicked);

    // Opening buckets is no change, so even a commit writes nothing.
    let tx = db.begin_write()?;
    tx.create_bucket_if_missing("b")?.open_bucket("inner")?.delete("missing")?;
    tx.commit()?;
    assert!(fs::read(&path).unwrap() == before);
    Ok(())
}

#[test]
fn two_handles_of_one_bucket_see_the_same_content() -> Result<()> {
    let (_directory, _, mut db) = sample()?;
    let tx = db.begin_write()?;
    let first = tx.open_bucket("b")?;
    let second = tx.open_bucket("b")?;
    first.put("new", "one")?;
    let earlier = second.get("new")?;
    second.put("new", "two")?;
    assert_eq!(earlier.as_deref(), Some("one".as_bytes()));
    assert_eq!(first.get("new")?.as_deref(), Some("two".as_bytes()));
    assert_eq!((first.next_sequence()?, second.next_sequence()?), (1, 2));
    Ok(())
}

#[test]
fn a_bucket_shows_committed_and_staged_values() -> Result<()> {
    let (_directory, _, mut db) = sample()?;
    let tx = db.begin_write()?;
    let bucket = tx.open_bucket("b")?;
    bucket.put("c", "staged")?;
    bucket.put("g", "staged")?;
    bucket.delete("d")?;
    assert_eq!(bucket.get("b")?.as_deref(), Some("secret".as_bytes()));
    assert_eq!(bucket.get("c")?.as_deref(), Some("staged".as_bytes()));
    assert_eq!((bucket.get("d")?, bucket.get("inner")?), (None, None));
    assert_eq!(keys(bucket.iter()), "b c f g inner");
    assert_eq!(keys(bucket.range(..="c")), "b c");
    assert_eq!(keys(bucket.range("g"..).rev()), "inner g");
    Ok(())
}

#[test]
fn a_bucket_that_is_created_again_starts_empty() -> Result<()> {
    let (_directory, _, mut db) = sample()?;
    let tx = db.begin_write()?;
    tx.delete_bucket("b")?;
    tx.create_bucket("b")?;
    assert_eq!(keys(tx.bucket("b")?.unwrap().iter()), "");
    Ok(())
}

#[test]
fn a_sequence_number_is_committed() -> Result<()> {
    let (_directory, _, mut db) = sample()?;
    let tx = db.begin_write()?;
    tx.open_bucket("b")?.set_sequence(7)?;
    tx.commit()?;
    assert_eq!(db.begin_read()?.bucket("b")?.unwrap().sequence(), 7);
    assert_eq!(db.begin_write()?.open_bucket("b")?.sequence()?, 7);
    Ok(())
}

#[test]
fn the_handle_of_a_deleted_bucket_refuses_everything() -> Result<()> {
    let (_directory, _, mut db) = sample()?;
    let tx = db.begin_write()?;
    let outer = tx.open_bucket("b")?;
    let handles = [outer, outer.open_bucket("inner")?, outer.create_bucket("new")?];
    let mut started = outer.iter();
    started.next();
    tx.delete_bucket("b")?;
    tx.create_bucket("b")?.create_bucket("inner")?;
    for handle in handles {
        let refusals = [
            refusal(handle.get("k")),
            refusal(handle.put("k", "v")),
            refusal(handle.delete("k")),
            refusal(handle.bucket("inner")),
            refusal(handle.create_bucket("x")),
            refusal(handle.create_bucket_if_missing("x")),
            refusal(handle.delete_bucket("inner")),
            refusal(handle.sequence()),
            refusal(handle.set_sequence(1)),
            refusal(handle.next_sequence()),
            refusal(handle.iter().next().unwrap()),
        ];
        assert_eq!(refusals, [Some(EditError::NoBucket); 11]);
    }
    assert_eq!(outer.get("k").unwrap_err().to_string(), "\"b\": there is no such bucket");
    assert_eq!(started.map(refusal).collect::<Vec<_>>(), [Some(EditError::NoBucket)]);
    tx.commit()?;
    let outer = db.begin_read()?.open_bucket("b")?;
    assert_eq!(keys(outer.iter()), "inner");
    assert_eq!(keys(outer.open_bucket("inner")?.iter()), "");
    assert!(db.check().is_sound());
    Ok(())
}

#[test]
fn an_iterator_follows_the_changes_ahead_of_it() -> Result<()> {
    let (_directory, _, mut db) = sample()?;
    let tx = db.begin_write()?;
    let bucket = tx.open_bucket("b")?;
    let mut items = bucket.iter();
    assert_eq!(keys(items.by_ref().take(1)), "b");
    assert_eq!(keys(items.by_ref().rev().take(1)), "inner");
    ["a", "c", "g", "z"].iter().try_for_each(|key| bucket.put(key, ""))?;
    bucket.delete("d")?;
    assert_eq!(keys(items), "c f g");
    Ok(())
}

/// Each form must compile without a type annotation.
#[test]
fn a_range_takes_strings_and_bytes() -> Result<()> {
    macro_rules! assert_ranges {
        ($bucket:expr) => {
            let vector = b"d".to_vec();
            assert_eq!(keys($bucket.range(..)), "b d f inner");
            assert_eq!(keys($bucket.range("b".."f")), "b d");
            assert_eq!(keys($bucket.range(b"b"..=b"f").rev()), "f d b");
            assert_eq!(keys($bucket.range(&vector..)), "d f inner");
            assert_eq!(keys($bucket.range(..&vector[..])), "b");
            assert_eq!(keys($bucket.range(..=String::from("d"))), "b d");
            assert_eq!(keys($bucket.range(0x6400u16.to_be_bytes()..)), "f inner");
            assert_eq!(keys($bucket.range((Excluded("b"), Included("d")))), "d");
            assert_eq!(keys($bucket.range((Excluded("d"), Excluded("d")))), "");
            assert_eq!(keys($bucket.range("f".."b")), "");
        };
    }
    let (_directory, _, mut db) = sample()?;
    assert_ranges!(db.begin_read()?.open_bucket("b")?);
    let tx = db.begin_write()?;
    let bucket = tx.open_bucket("b")?;
    bucket.put("d", "staged")?;
    assert_ranges!(bucket);
    Ok(())
}

#[test]
fn deeply_nested_buckets_do_not_overflow_the_stack() -> Result<()> {
    const DEPTH: u64 = 20_000;
    let (_directory, _, mut db) = sample()?;
    let tx = db.begin_write()?;
    for name in ["kept", "deleted"] {
        (1..DEPTH).try_fold(tx.create_bucket(name)?, |bucket, _| bucket.create_bucket("x"))?;
    }
    tx.delete_bucket("deleted")?;
    tx.commit()?;
    assert_eq!(db.check().counts.depth, DEPTH);
    Ok(())
}

#[test]
fn a_write_that_could_not_be_stored_is_refused_at_once() -> Result<()> {
    let (_directory, path, mut db) = sample()?;
    let tx = db.begin_write()?;
    assert_eq!(refusal(tx.root().put("k", "v")), Some(EditError::KeyInRoot));
    assert_eq!(refusal(tx.root().set_sequence(1)), Some(EditError::KeyInRoot));
    assert_eq!(refusal(tx.root().next_sequence()), Some(EditError::KeyInRoot));
    tx.rollback();
    drop(db);
    let e = Db::open_read_only(path)?.begin_write().unwrap_err();
    assert!(matches!(&e, Error::Io { source, .. } if source.kind() == ErrorKind::PermissionDenied));
    assert_eq!(e.to_string(), "cannot change the database: it was opened read-only; use Db::open");
    Ok(())
}

#[test]
fn a_truncation_fails_the_end_of_a_transaction() -> Result<()> {
    let truncate = |path| {
        let file = File::options().write(true).open(path).unwrap();
        file.set_len(file.metadata().unwrap().len() - 1).unwrap();
    };
    let (_directory, path, db) = sample()?;
    db.begin_read()?.finish()?;
    let tx = db.begin_read()?;
    truncate(path);
    assert!(matches!(tx.finish(), Err(Error::Io { .. })));

    let (_directory, path, mut db) = sample()?;
    let tx = db.begin_write()?;
    truncate(path);
    assert!(matches!(tx.commit(), Err(Error::Io { .. })));
    Ok(())
}

#[test]
fn a_commit_reports_that_another_program_has_written() -> Result<()> {
    let (directory, path, mut db) = sample()?;
    let copy = directory.path().join("copy");
    fs::copy(&path, &copy).unwrap();
    let mut other = Db::open(&copy)?;
    let theirs = other.begin_write()?;
    theirs.create_bucket("theirs")?;
    theirs.commit()?;
    let tx = db.begin_write()?;
    tx.create_bucket("ours")?;
    let mut file = File::options().write(true).open(&path).unwrap();
    io::copy(&mut File::open(&copy).unwrap(), &mut file).unwrap();
    let e = tx.commit().unwrap_err();
    assert!(matches!(e.as_commit_error(), Some(CommitError::Changed { .. })), "{e:?}");
    Ok(())
}

/// A caller that takes an unknown outcome for "not committed" could apply its change twice.
#[test]
fn the_outcome_of_a_commit_survives_conversions() {
    let unknown = || Error::from(CommitError::Unknown { why: Error::lost(), shows: None, txid: 7 });
    assert!(unknown().to_string().starts_with("it is not known whether the commit"));
    assert!(matches!(CommitError::from(unknown()), CommitError::Unknown { txid: 7, .. }));
    let aborted = Error::from(CommitError::NotCommitted(unknown()));
    assert!(matches!(aborted.as_commit_error(), Some(CommitError::NotCommitted(_))));
}

#[test]
fn a_chain_of_errors_names_each_cause_once() {
    #[derive(Debug)]
    struct Outer(io::Error);
    impl std::fmt::Display for Outer {
        fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            f.write_str("outer cause")
        }
    }
    impl std::error::Error for Outer {
        fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
            Some(&self.0)
        }
    }
    let cause = || io::Error::other(Outer(io::Error::other("inner cause")));
    let unknown = || CommitError::Unknown { why: Error::io("sync", cause()), shows: None, txid: 7 };
    let errors: [&dyn std::error::Error; 6] = [
        &Error::io("read", cause()),
        &Error::LostEdit { what: "a value".to_owned(), source: cause() },
        &Error::other(cause()),
        &CommitError::NotCommitted(Error::io("write", cause())),
        &unknown(),
        &Error::from(unknown()),
    ];
    for error in errors {
        let chain = std::iter::successors(Some(error), |e| e.source());
        let text = chain.map(|e| e.to_string()).collect::<Vec<_>>().join(": ");
        assert_eq!(
            ["outer cause", "inner cause"].map(|c| text.matches(c).count()),
            [1, 1],
            "{text}"
        );
    }
}

#[test]
fn debug_shows_no_data() -> Result<()> {
    let (_directory, path, mut db) = sample()?;
    let tx = db.begin_read()?;
    let state = crate::state_of(&path)?;
    let bucket = state.root().bucket(b"b")?.unwrap();
    let mut text = format!("{db:?} {tx:?} {:?}", tx.open_bucket("b")?);
    text += &format!("{:?}", (bucket.iter(), bucket.range(..), &state, state.map()));
    let tx = db.begin_write()?;
    tx.open_bucket("b")?.put("k", "secret")?;
    text += &format!("{tx:?} {:?}", tx.open_bucket("b")?);
    assert!(!text.contains("secret") && !text.contains("115, 101, 99"), "{text}");
    Ok(())
}

#[test]
fn every_type_can_cross_threads() {
    fn shared<T: Send + Sync>() {}
    fn boxed<E: std::error::Error + Send + Sync + 'static>() {}
    shared::<(Db, ReadTransaction<'_>, ReadBucket<'_>, WriteTransaction<'_>, WriteBucket<'_>)>();
    boxed::<Error>();
    boxed::<CommitError>();
}

#[test]
fn threads_share_a_write_transaction() -> Result<()> {
    let (_directory, _, mut db) = sample()?;
    let tx = db.begin_write()?;
    let log = tx.create_bucket("log")?;
    thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| {
                for _ in 0..200 {
                    log.put(log.next_sequence().unwrap().to_be_bytes(), "entry").unwrap();
                }
            });
        }
    });
    tx.commit()?;
    assert_eq!(db.begin_read()?.open_bucket("log")?.iter().count(), 800);
    Ok(())
}

/// Each commit replaces every value, and reuses the pages of earlier ones.
#[test]
fn readers_in_other_threads_see_whole_transactions() -> Result<()> {
    let (_directory, _, db) = sample()?;
    let db = RwLock::new(db);
    let write = |round: u8| {
        let mut db = db.write().unwrap();
        let tx = db.begin_write()?;
        let bucket = tx.create_bucket_if_missing("rounds")?;
        (0..50u8).try_for_each(|key| bucket.put([key], [round; 500]))?;
        tx.commit()
    };
    let read = || {
        let db = db.read().unwrap();
        let bucket = db.begin_read()?.open_bucket("rounds")?;
        let first = bucket.get([0])?;
        thread::yield_now();
        assert_eq!(bucket.iter().flatten().filter(|&(_, value)| value == first).count(), 50);
        Ok(())
    };
    write(0)?;
    thread::scope(|scope| {
        let readers = [(); 2].map(|()| scope.spawn(|| (0..100).try_for_each(|_| read())));
        (1..10).try_for_each(write)?;
        readers.into_iter().try_for_each(|reader| reader.join().unwrap())
    })
}
