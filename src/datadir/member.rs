//! A new `member` of etcd's data directory: a database, and the log of a new cluster. It takes the
//! place of the old one in one step. A process that is killed leaves the old one or the new one.

use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, fchown};
use std::path::{Path, PathBuf};

use jiff::ZonedDateTime;
use os_display::Quotable;
use rustix::fs::{CWD, FallocateFlags, RenameFlags, fallocate, renameat_with};

use crate::bolt::{CommitError, DbFile, Error, Meta};
use crate::etcd::wal::new_cluster::{FIRST_SEGMENT, NewCluster, SEGMENT};
use crate::host::newfile::{self, NewFile, Over, PutError};
use crate::host::progress::Progress;
use crate::journal;
use crate::store::copy;

/// A `member` that is being made, under a hidden name.
pub struct NewMember {
    /// Where it will be.
    place: PathBuf,
    hidden: Hidden,
    /// Locked, so that no other process takes it for one that was left.
    directory: File,
    new: NewFile,
    database: DbFile,
    /// User and group.
    owner: (u32, u32),
}

impl NewMember {
    /// Starts one that is to stand at `place`, with a copy of `source`, at least `min_len` bytes
    /// long. It gets the owner of what is there, or else of the directory around it.
    ///
    /// # Errors
    /// It cannot be made.
    pub fn start(
        place: &Path,
        source: &DbFile,
        min_len: u64,
        progress: &Progress,
    ) -> Result<NewMember, CommitError> {
        let around = place.parent().unwrap_or(Path::new("/"));
        let begin = || {
            let model = fs::metadata(place).or_else(|_| fs::metadata(around))?;
            let hidden = around.join(".member.boltfs-new");
            let directory = newfile::directory_to_fill(&hidden)?;
            let hidden = Hidden(hidden);
            for below in ["snap", "wal"] {
                DirBuilder::new().mode(0o700).create(hidden.0.join(below))?;
            }
            Ok((hidden, directory, (model.uid(), model.gid())))
        };
        let (hidden, directory, owner) = begin().map_err(|e| cannot_make(place, e))?;
        let (new, database) = copy::start(source, &hidden.0.join("snap/db"), min_len, progress)?;
        Ok(NewMember {
            place: place.to_owned(),
            hidden,
            directory,
            new,
            database,
            owner,
        })
    }

    /// The database, for edits.
    pub fn database(&self) -> &DbFile {
        &self.database
    }

    /// Writes the log of `cluster`, and puts all of it in its place. `meta` is the database's.
    /// Returns where the old one is now, if there was one.
    ///
    /// # Errors
    /// [`CommitError::Unknown`] if it is in its place, and may not be after a power cut. After any
    /// other error what was there still is.
    pub fn finish(self, cluster: &NewCluster, meta: &Meta) -> Result<Option<PathBuf>, CommitError> {
        let place = self.place.clone();
        let old = self.put(cluster).map_err(|e| cannot_make(&place, e))?;
        let synced = File::open(place.parent().unwrap_or(Path::new("/")));
        match synced.and_then(|around| around.sync_all()) {
            Ok(()) => Ok(old),
            Err(e) => Err(CommitError::Unknown {
                why: Error::io("make the new directory durable", e),
                shows: Some(meta.txid),
                txid: meta.txid,
            }),
        }
    }

    fn put(self, cluster: &NewCluster) -> io::Result<Option<PathBuf>> {
        let (user, group) = self.owner;
        let own = |file: &File| match is_owned(file, user, group)? {
            true => Ok(()),
            false => fchown(file, Some(user), Some(group)),
        };
        own(self.new.file())?;
        self.new.put(Over::Nothing).map_err(|e| match e {
            PutError::Not(e) | PutError::Unknown(e) => e,
        })?;
        let (snap, wal) = (self.hidden.0.join("snap"), self.hidden.0.join("wal"));
        let (name, content) = cluster.snapshot();
        own(&write(&snap.join(name), &content, 0o666, 0)?)?;
        own(&write(
            &wal.join(FIRST_SEGMENT),
            &cluster.log(),
            0o600,
            SEGMENT,
        )?)?;
        // Edits that are not committed belong to what is there then.
        let journal = |member: &Path| journal::path_of(&member.join("snap/db"));
        match fs::hard_link(journal(&self.place), journal(&self.hidden.0)) {
            Err(e) if e.kind() != io::ErrorKind::NotFound => return Err(e),
            _ => {}
        }
        for directory in [snap, wal] {
            let directory = File::open(directory)?;
            own(&directory)?;
            directory.sync_all()?;
        }
        own(&self.directory)?;
        self.directory.sync_all()?;
        let old = put_in_place(&self.hidden.0, &self.place)?;
        if let Some(old) = &old {
            let _ = fs::remove_file(journal(old));
        }
        Ok(old)
    }
}

/// A directory that goes with this, unless it has got another name.
struct Hidden(PathBuf);

impl Drop for Hidden {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

fn is_owned(file: &File, user: u32, group: u32) -> io::Result<bool> {
    let metadata = file.metadata()?;
    Ok((metadata.uid(), metadata.gid()) == (user, group))
}

/// Writes a new file, `len` bytes long or as long as its content, durably.
fn write(path: &Path, content: &[u8], mode: u32, len: u64) -> io::Result<File> {
    let mut options = OpenOptions::new();
    let mut file = options.write(true).create_new(true).mode(mode).open(path)?;
    if len > 0 {
        match fallocate(&file, FallocateFlags::empty(), 0, len) {
            Err(rustix::io::Errno::NOSPC) => return Err(rustix::io::Errno::NOSPC.into()),
            Err(_) => file.set_len(len)?,
            Ok(()) => {}
        }
    }
    file.write_all(content)?;
    file.sync_all()?;
    Ok(file)
}

/// Puts the directory `new` at `place`. What is there is exchanged for it, and its new name
/// returned.
fn put_in_place(new: &Path, place: &Path) -> io::Result<Option<PathBuf>> {
    if let Err(e) = place.symlink_metadata() {
        return match e.kind() {
            io::ErrorKind::NotFound => {
                renameat_with(CWD, new, CWD, place, RenameFlags::NOREPLACE)?;
                Ok(None)
            }
            _ => Err(e),
        };
    }
    // It gets the name of the old one first: then one step is all.
    let old = free_name(place);
    renameat_with(CWD, new, CWD, &old, RenameFlags::NOREPLACE)?;
    match renameat_with(CWD, &old, CWD, place, RenameFlags::EXCHANGE) {
        Ok(()) => Ok(Some(old)),
        Err(e) => {
            fs::rename(&old, new)?;
            Err(e.into())
        }
    }
}

/// `member.old-2026-12-31T23-59-59`, with a number if there is one already.
fn free_name(place: &Path) -> PathBuf {
    let name = place.file_name().unwrap_or_default().to_string_lossy();
    let now = ZonedDateTime::now()
        .strftime("%Y-%m-%dT%H-%M-%S")
        .to_string();
    let names = (1..).map(|number| match number {
        1 => format!("{name}.old-{now}"),
        number => format!("{name}.old-{now}.{number}"),
    });
    let mut places = names.map(|name| place.with_file_name(name));
    let free = places.find(|place| place.symlink_metadata().is_err());
    free.unwrap_or_default() // never: there are numbers enough
}

fn cannot_make(place: &Path, e: io::Error) -> CommitError {
    CommitError::NotCommitted(Error::io(format!("make a new {}", place.maybe_quote()), e))
}
