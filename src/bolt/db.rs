//! The high-level API: open a database, then read and update it in transactions.

mod bounds;
mod bucket_mut;
mod lost_bytes;
mod read;
mod scan;
mod staged;
mod store;
mod write;

use std::path::Path;
use std::{fmt, io};

use super::check::Report;
use super::create::create_file;
use super::error::{Error, ErrorKind, KindMarker, Result};
use super::example::example;
use super::file::{DbFile, Disk};
pub use bounds::KeyBounds;
pub use read::{ReadBucket, ReadTransaction};
use store::LockedDb;
pub use write::{WriteBucket, WriteTransaction};

/// An open database. Holds bbolt's file lock until it is dropped.
///
/// # Readers, writers and threads
///
/// A read transaction borrows the `Db`, and a write transaction borrows it mutably. So there are
/// either any number of readers or one writer, no transaction waits for another, and a commit
/// cannot reuse a page that a reader still needs. The compiler refuses a read across a write:
///
/// ```compile_fail,E0502
/// # fn run(mut db: boltfs::bolt::Db) -> boltfs::bolt::Result<()> {
/// let users = db.begin_read()?.open_bucket("users")?;
/// db.begin_write()?.commit()?;
/// users.get("alice")?;
/// # Ok(()) }
/// ```
///
/// The database, its transactions and its buckets are `Send` and `Sync`. Threads that only read can
/// share a `&Db`. If one of them writes, put the `Db` into a [`RwLock`](std::sync::RwLock):
///
#[doc = example!(db)]
/// let db = std::sync::RwLock::new(db);
/// std::thread::scope(|scope| {
///     let writer = scope.spawn(|| {
///         let mut db = db.write().unwrap();
///         let tx = db.begin_write()?;
///         tx.open_bucket("users")?.put("dave", "guest")?;
///         tx.commit()
///     });
///     let count = db.read().unwrap().begin_read()?.open_bucket("users")?.iter().count();
///     assert!(count == 3 || count == 4);
///     writer.join().unwrap()
/// })?;
#[doc = example!(end)]
pub struct Db {
    store: LockedDb,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Access {
    ReadOnly,
    ReadWrite,
}

impl Db {
    /// Creates an empty database, and opens it for reading and writing. As in bbolt, the page size
    /// is that of the system. Only the owner can read the file (mode 0600).
    ///
    #[doc = example!(db)]
    /// # let path = directory.path().join("new.db");
    /// let db = if path.exists() { Db::open(&path)? } else { Db::create(&path)? };
    #[doc = example!(end)]
    ///
    /// # Errors
    /// [`Error::Io`] if the file cannot be created, with [`io::ErrorKind::AlreadyExists`] if `path`
    /// exists. An existing file is never changed.
    pub fn create(path: impl AsRef<Path>) -> Result<Db> {
        let path = path.as_ref();
        let io_error = |e| Error::io(format!("create {}", path.display()), e);
        let file = create_file(path).map_err(io_error)?;
        let map = file.map().map_err(io_error)?;
        Ok(Db { store: LockedDb::open(file, map)? })
    }

    /// Opens a database for reading and writing, with an exclusive lock. Does not wait for the lock.
    ///
    #[doc = example!(db)]
    /// # drop(db);
    /// let db = Db::open(&path)?;
    /// assert!(Db::open(&path).is_err());
    #[doc = example!(end)]
    ///
    /// # Errors
    /// [`Error::Io`] if the file cannot be opened, with [`io::ErrorKind::WouldBlock`] if another
    /// program holds the lock; [`Error::Open`] if the file is not a usable bbolt database.
    pub fn open(path: impl AsRef<Path>) -> Result<Db> {
        Db::open_as(path.as_ref(), Access::ReadWrite)
    }

    /// Opens a database read-only, with a shared lock.
    ///
    #[doc = example!(db)]
    /// # drop(db);
    /// let first = Db::open_read_only(&path)?;
    /// let second = Db::open_read_only(&path)?;
    #[doc = example!(end)]
    ///
    /// # Errors
    /// As [`open`](Self::open).
    pub fn open_read_only(path: impl AsRef<Path>) -> Result<Db> {
        Db::open_as(path.as_ref(), Access::ReadOnly)
    }

    fn open_as(path: &Path, access: Access) -> Result<Db> {
        let io_error = |e| Error::io(format!("open {}", path.display()), e);
        let file = DbFile::open(path, access == Access::ReadWrite).map_err(io_error)?;
        if !file.try_lock().map_err(io_error)? {
            let why = "the file is locked by another program, or by another Db in this one";
            let marker = KindMarker::new(ErrorKind::Locked, why);
            return Err(io_error(io::Error::new(io::ErrorKind::WouldBlock, marker)));
        }
        let map = file.map().map_err(io_error)?;
        Ok(Db { store: LockedDb::open(file, map)? })
    }

    /// Begins a read-only transaction.
    ///
    #[doc = example!(db)]
    /// let tx = db.begin_read()?;
    /// let users = tx.open_bucket("users")?;
    /// assert_eq!(users.get("alice")?, Some("admin".as_bytes()));
    #[doc = example!(end)]
    ///
    /// # Errors
    /// [`Error::Io`] if the database must be opened again after
    /// [`CommitError::Unknown`](super::CommitError::Unknown).
    pub fn begin_read(&self) -> Result<ReadTransaction<'_>> {
        self.store.verify_current("read the database")?;
        Ok(ReadTransaction::begin(self.store.snapshot()))
    }

    /// Begins a read-write transaction. Its changes are discarded unless
    /// [`commit`](WriteTransaction::commit) is called.
    ///
    #[doc = example!(db)]
    /// let tx = db.begin_write()?;
    /// let users = tx.open_bucket("users")?;
    /// let emails = tx.create_bucket_if_missing("emails")?;
    /// users.put("dave", "guest")?;
    /// emails.put("dave@example.com", "dave")?;
    /// tx.commit()?;
    #[doc = example!(end)]
    ///
    /// # Errors
    /// [`Error::Io`] with [`io::ErrorKind::PermissionDenied`] if the database was opened read-only.
    /// [`Error::Io`] if the database must be opened again after
    /// [`CommitError::Unknown`](super::CommitError::Unknown).
    pub fn begin_write(&mut self) -> Result<WriteTransaction<'_>> {
        if !self.store.file().is_writable() {
            let why = "it was opened read-only; use Db::open";
            let marker = KindMarker::new(ErrorKind::ReadOnly, why);
            let source = io::Error::new(io::ErrorKind::PermissionDenied, marker);
            return Err(Error::io("change the database", source));
        }
        WriteTransaction::begin(&mut self.store)
    }

    /// Checks the whole database for corruption. Finds all that `bbolt check` finds, and more.
    ///
    #[doc = example!(db)]
    /// let report = db.check();
    /// for finding in &report.findings {
    ///     println!("{finding}");
    /// }
    /// assert!(report.is_sound());
    #[doc = example!(end)]
    pub fn check(&self) -> Report {
        self.store.check()
    }

    /// Allows commits to a file that has lost a write, as after a power failure on a disk that
    /// ignores flushes.
    ///
    /// If such a file still holds a complete earlier state, `boltfs repair` can roll back to it. A
    /// commit destroys that way back, so [`WriteTransaction::commit`] refuses the file by default.
    /// Copy the file before you call this method.
    ///
    #[doc = example!(db)]
    /// std::fs::copy(&path, path.with_extension("damaged"))?;
    /// db.allow_commit_after_lost_write();
    #[doc = example!(end)]
    pub fn allow_commit_after_lost_write(&mut self) {
        self.store.allow_commit_after_lost_write();
    }
}

impl fmt::Debug for Db {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Db")
            .field("path", &self.store.file().path())
            .field("is_writable", &self.store.file().is_writable())
            .field("txid", &self.store.snapshot().meta().txid)
            .finish_non_exhaustive()
    }
}
