//! The file that a journal is in, and what is known about it.

use os_display::Quotable;

use crate::bolt::Disk;
use crate::journal::{Journal, Mover, Origin};
use crate::overlay::Ino;
use crate::sync::Mutex;
use std::collections::{HashMap, HashSet};
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

/// Where the journal of a mount lies. It is there only while something is staged.
pub trait JournalStorage: Send {
    /// Makes an empty journal file.
    ///
    /// # Errors
    /// What the operating system says.
    fn create(&mut self) -> io::Result<Box<dyn Disk>>;

    /// Puts a new file in the place of the journal. `fill` writes it and makes it durable. The old
    /// one is as it was if this fails.
    ///
    /// # Errors
    /// What the operating system says, and those of `fill`.
    fn replace(
        &mut self,
        fill: &mut dyn FnMut(&dyn Disk) -> io::Result<()>,
    ) -> io::Result<Replaced>;

    /// Removes the journal file.
    ///
    /// # Errors
    /// What the operating system says.
    fn remove(&mut self) -> io::Result<()>;

    /// Where it is, for messages.
    fn path(&self) -> &std::path::Path;
}

/// A file that has taken the place of the journal.
pub struct Replaced {
    /// The file.
    pub disk: Box<dyn Disk>,
    /// Whether it is sure to have the journal's name after a power cut, or why not.
    pub named: io::Result<()>,
}

/// Creates and removes the journal file. It has a lock of its own, since that waits for the disk,
/// and no other lock may be held meanwhile.
pub(in crate::vfs) struct Site {
    pub path: PathBuf,
    pub place: Mutex<Box<dyn JournalStorage>>,
}

/// The journal of a mount.
#[derive(Default)]
pub(in crate::vfs) struct Journaled {
    pub place: Option<Arc<Site>>,
    pub journal: Option<Journal>,
    /// No file could be made for the journal: it ends with this process.
    pub in_memory: bool,
    /// The log says so.
    pub told_in_memory: bool,
    /// Where the replayed edits of an earlier mount end in it, in bytes, as long as it has them.
    pub recovered: Option<u64>,
    pub origin: Option<Origin>,
    /// The last transaction that was committed.
    pub committed: Option<u64>,
    /// The number that each directory has in the journal.
    pub dirs: HashMap<Ino, u64>,
    /// Files whose content was staged before this journal began. What the database shows of them
    /// may differ in white space and line ends.
    pub older: HashSet<Ino>,
}

impl Site {
    pub fn new(place: Box<dyn JournalStorage>) -> Site {
        Site {
            path: place.path().to_owned(),
            place: Mutex::new(place),
        }
    }

    /// Creates the file, and begins a journal in it or moves `moved` to it.
    pub fn start(&self, origin: Origin, moved: Option<Mover>) -> io::Result<Option<Journal>> {
        let mut place = self.place.lock();
        let disk = place.create()?;
        let begun = match moved {
            None => Journal::start(disk, origin).map(Some),
            Some(mover) => mover.copy_to(&*disk).map(|()| {
                mover.switch(disk, true);
                None
            }),
        };
        begun.inspect_err(|_| drop(place.remove()))
    }

    /// Writes the whole journal to a fresh file, which takes the place of the one that could not be
    /// synced.
    ///
    /// # Errors
    /// What the operating system says. The next sync fails, too, and this is to be tried again.
    pub fn renew(&self, mover: Mover) -> io::Result<()> {
        let replaced = self.place.lock().replace(&mut |disk| mover.copy_to(disk))?;
        // The old file has lost its name: after a kill nobody would find what is appended to it.
        mover.switch(replaced.disk, replaced.named.is_ok());
        replaced.named
    }
}

impl Journaled {
    /// Prepares to move the journal to the disk, if it is in memory.
    pub fn out_of_memory(&self) -> Option<Mover> {
        let journal = self.journal.as_ref().filter(|_| self.in_memory);
        journal.map(Journal::mover)
    }

    /// Logs once that there is no journal on the disk, and why.
    pub fn tell_in_memory(&mut self, e: &io::Error) {
        if !std::mem::replace(&mut self.told_in_memory, true) {
            log::warn!(
                "no journal can be written beside the database ({e}): edits are kept in memory \
                 alone, and are lost if boltfs is killed before they are committed. fsync fails \
                 until one can be written"
            );
        }
    }

    /// Notes that the journal is on the disk. Logs it if the log says otherwise.
    pub fn note_on_disk(&mut self) {
        self.in_memory = false;
        if std::mem::take(&mut self.told_in_memory)
            && let Some(site) = &self.place
        {
            let path = site.path.maybe_quote();
            log::warn!("the journal can be written again: {path} holds every edit");
        }
    }
}
