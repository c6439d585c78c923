//! A new file in a directory of undo records, from its creation to its final name.

use std::fs::File;
use std::io;
use std::sync::Arc;

use super::directory::{RecordFile, RecordName, Stage};
use super::index::Index;
use super::place::give_record;
use crate::host::file::open_dir::OpenDir;

/// A record, a spare copy or a journal under a temporary name. Dropping it removes that name.
pub(super) struct Draft {
    pub directory: Arc<OpenDir>,
    name: RecordName,
}

impl Draft {
    /// Creates the file that will be called `name`, for data of `database`.
    pub fn create(
        directory: Arc<OpenDir>,
        name: RecordName,
        database: &File,
    ) -> io::Result<(Draft, File)> {
        let index = Index::open(&directory);
        // The database is locked, so only a killed process can have left this name.
        let _ = directory.remove(temporary(name));
        let file = directory.create(temporary(name))?;
        // A draft counts only when it is published. After an error, the records are listed again.
        let _ = index.map(|index| index.confirm());
        let draft = Draft { directory, name };
        give_record(&draft.directory, &file, database)?;
        Ok((draft, file))
    }

    /// Gives the file its final name. The directory is not synced.
    pub fn publish(self) -> io::Result<RecordFile> {
        let status = self.directory.status(temporary(self.name))?;
        self.directory.rename(temporary(self.name), self.name.to_string())?;
        Ok(RecordFile::new(&self.directory, self.name, status))
    }
}

impl Drop for Draft {
    fn drop(&mut self) {
        let _ = self.directory.remove(temporary(self.name));
    }
}

fn temporary(name: RecordName) -> String {
    RecordName { stage: Stage::Unfinished, ..name }.to_string()
}
