//! Saves the content that a journal holds as ordinary files, without the database.

use std::collections::HashMap;
use std::ffi::OsString;
use std::fs::{DirBuilder, OpenOptions};
use std::io;
use std::os::unix::ffi::OsStringExt;
use std::os::unix::fs::{DirBuilderExt, FileExt, OpenOptionsExt};
use std::path::Path;

use super::operations::OperationPrinter;
use crate::fs::journal::{DirKey, JournalReader, Op};
use crate::fs::overlay::naming;
use crate::fs::program::{self, Keyring, step};
use crate::host::failure::{Failure, Result};
use crate::host::terminal::message::Note;
use crate::host::text::quote::Quotable;
use crate::value::name::NameStyle;

/// The directory for files of which the journal has only the changed bytes. No bucket is shown
/// under the name `.boltfs`.
pub const PARTIAL: &str = ".boltfs/partial";

/// The counts of saved files.
#[derive(Debug, Default)]
pub struct SavedCounts {
    /// Files with their whole content.
    pub whole: u64,
    /// Files in [`PARTIAL`].
    pub partial: u64,
}

/// The edits of one file.
#[derive(Default)]
struct Edits<'a> {
    /// The file was created or emptied, so `ops` produce all of its content.
    is_whole: bool,
    /// Writes and truncations, in order.
    ops: Vec<Op<'a>>,
}

/// The edited files, by the number of their directory and their key.
type Files<'a> = HashMap<(u64, Vec<u8>), Edits<'a>>;

/// Writes the last content of each file that `journal` has edited into the new directory `to`,
/// under its path in the mount. `keyring` decrypts the content written to a tree of keys.
pub fn save(
    journal: JournalReader<'_>,
    keyring: Option<&dyn Keyring>,
    to: &Path,
) -> Result<SavedCounts> {
    let mut printer = OperationPrinter::new(NameStyle::default());
    let mut files = Files::new();
    for op in journal {
        printer.track_dirs(&op);
        apply_op(&mut files, op, &printer);
    }
    DirBuilder::new().mode(0o700).create(to).map_err(|e| {
        let what = format!("cannot create the directory {}: {e}", to.maybe_quote());
        Failure::new(what, "give the name of a new directory")
    })?;
    let mut saved = SavedCounts::default();
    for ((dir, key), edits) in files {
        let key = key.into();
        let keys = printer.keys(&DirKey { dir, key });
        let top = if edits.is_whole { to.to_owned() } else { to.join(PARTIAL) };
        let path = top.join(OsString::from_vec(naming::full_path(&keys, NameStyle::default())));
        let keyring = if is_in_key_tree(&keys) { keyring } else { None };
        write_file(&path, &edits, keyring).map_err(|e| {
            let what = format!("cannot save {}: {e}", path.maybe_quote());
            Failure::new(what, "fix that, and save to a new directory")
                .with(Note::fact("the journal is unchanged"))
        })?;
        if edits.is_whole {
            saved.whole += 1;
        } else {
            saved.partial += 1;
        }
    }
    Ok(saved)
}

/// Applies one operation to `files`.
fn apply_op<'a>(files: &mut Files<'a>, op: Op<'a>, printer: &OperationPrinter) {
    let slot = |place: &DirKey<'_>| (place.dir, place.key.to_vec());
    match &op {
        Op::Create { at } | Op::Resize { at, size: 0 } => {
            // A new file replaces the one that has the same key under its other name.
            if let Some(alias) = step::alias(&at.key)
                && is_in_key_tree(&printer.keys(at))
            {
                files.remove(&(at.dir, alias));
            }
            let emptied = Edits { is_whole: true, ops: Vec::new() };
            files.insert(slot(at), emptied);
        }
        Op::Write { at, .. } | Op::Resize { at, .. } => {
            files.entry(slot(at)).or_default().ops.push(op);
        }
        Op::Unlink { at } => {
            files.remove(&slot(at));
        }
        Op::Rename { from, to, exchange } => {
            let moved = files.remove(&slot(from));
            let replaced = files.remove(&slot(to));
            if let Some(edits) = moved {
                files.insert(slot(to), edits);
            }
            if *exchange && let Some(edits) = replaced {
                files.insert(slot(from), edits);
            }
        }
        _ => {}
    }
}

fn is_in_key_tree(keys: &[Vec<u8>]) -> bool {
    keys.first().is_some_and(|root| program::is_tree(root))
}

fn write_file(path: &Path, edits: &Edits<'_>, keyring: Option<&dyn Keyring>) -> io::Result<()> {
    if let Some(parent) = path.parent() {
        DirBuilder::new().mode(0o700).recursive(true).create(parent)?;
    }
    let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?;
    for op in &edits.ops {
        match (op, keyring) {
            (Op::Write { offset, data, .. }, None) => file.write_all_at(data, *offset)?,
            (Op::Write { offset, data, .. }, Some(keyring)) => {
                let no_key = || io::Error::other("no key of --encryption-config decrypts it");
                let plaintext = keyring.decrypt_edit(data).ok_or_else(no_key)?;
                file.write_all_at(&plaintext, *offset)?;
            }
            (Op::Resize { size, .. }, _) => file.set_len(*size)?,
            _ => {}
        }
    }
    Ok(())
}
