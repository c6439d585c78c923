//! Advice for the user about a database that is damaged or cannot be opened.

pub mod transit;

use std::io;
use std::path::Path;

use os_display::Quotable;
use rustix::io::Errno;

use super::file_type;
use crate::bolt::{Error, Map, OpenError, OpenOptions, Snapshot};
use crate::host::failure::Failure;
use transit::Alteration;

/// Advice for an incomplete copy of a database.
pub const COPY_AGAIN: &str =
    "Copy it again while nothing writes to it, or take a snapshot (etcdctl snapshot save).";
/// Advice for a file that cannot be used.
const ANOTHER: &str = "Take another copy or a backup of the database.";

/// Returns the command that mounts the state of meta page `meta`, or the current state, read-only.
pub fn read_only_mount_command(path: &Path, meta: Option<u8>) -> String {
    let meta = meta.map_or(String::new(), |slot| format!("--meta {slot} "));
    format!("boltfs {meta}-r {} MOUNTPOINT", path.maybe_quote())
}

/// Returns the advice for the error `e` from resolving or opening a path.
pub fn for_path_error(e: &io::Error) -> &'static str {
    match Errno::from_io_error(e) {
        Some(Errno::NOENT | Errno::NOTDIR | Errno::ISDIR | Errno::LOOP | Errno::NAMETOOLONG) => {
            "Check the path."
        }
        Some(Errno::ACCESS | Errno::PERM) => "Run the command as a user who may read it.",
        Some(Errno::MFILE | Errno::NFILE) => "Raise the limit on open files (ulimit -n).",
        _ => "See what the kernel says about its file system: dmesg | tail",
    }
}

/// Explains why the database in `map` cannot be opened. `meta` is the meta page that the user
/// chose, if any.
pub fn unusable(path: &Path, map: &Map, meta: Option<u8>, e: &Error) -> Failure {
    let shown = path.maybe_quote();
    if let Error::Open(OpenError::NotBolt) = e
        && let Some(kind) = file_type::of_file(path)
    {
        let what = format!("{shown} is {}, not a bbolt database", kind.name);
        return Failure::new(what, kind.advice_for(path));
    }
    if let Some(alteration) = Alteration::of_file(map) {
        let what = format!("{shown} {}", alteration.describe());
        return Failure::new(what, alteration.cure(path, map.len()));
    }
    let next = match e {
        Error::Open(e) => advice_for_open_error(path, map, meta, *e),
        _ => format!("Find out more with: boltfs check {shown}"),
    };
    Failure::new(format!("{shown}: {e}"), next)
}

fn advice_for_open_error(path: &Path, map: &Map, meta: Option<u8>, e: OpenError) -> String {
    let shown = path.maybe_quote();
    // The state of the other meta page may be usable. In a truncated file it counts only if it is
    // complete.
    let allow_truncated = !matches!(e, OpenError::Truncated { .. });
    let can_open = |&slot: &u8| {
        let options = OpenOptions {
            meta: Some(slot),
            allow_truncated,
        };
        Snapshot::open(map.clone(), options).is_ok()
    };
    let usable_slot = [0, 1]
        .into_iter()
        .filter(|&slot| meta != Some(slot))
        .find(can_open);
    match e {
        OpenError::Empty | OpenError::NeverInitialised => format!(
            "There is nothing in it. {ANOTHER} To start with a new one, remove the file and use \
             --create."
        ),
        OpenError::MetasLost { .. } => format!(
            "Keep this file as it is. {ANOTHER} The data pages can be saved: boltfs salvage \
             {shown} OUT"
        ),
        OpenError::NotBolt => "bbolt databases have the bytes ED DA 0C ED at offset 16, and etcd \
             keeps its own at member/snap/db. If this is a backup, see \"snapshot missing hash\" in \
             troubleshooting.md."
            .to_owned(),
        OpenError::BigEndian => "Mount it on a big-endian machine.".to_owned(),
        OpenError::Version(_) => {
            "No released bbolt writes that: the file is damaged, or not a bbolt database."
                .to_owned()
        }
        OpenError::Truncated { other_fits, .. } => {
            let other = match usable_slot {
                Some(slot) if other_fits => format!(
                    ". The other state of the file, of meta page {slot}, is complete: {}",
                    read_only_mount_command(path, Some(slot))
                ),
                _ => String::new(),
            };
            format!(
                "{COPY_AGAIN} It cannot be edited as it is. See what can be saved: boltfs \
                 check {shown}. To browse it: {}{other}",
                read_only_mount_command(path, meta)
            )
        }
        OpenError::Checksum => {
            format!("{ANOTHER} The data pages can be saved: boltfs salvage {shown} OUT")
        }
        OpenError::PageSize(_)
        | OpenError::PageSizeConflict(..)
        | OpenError::HighWaterMark(_)
        | OpenError::Root { .. }
        | OpenError::NoSuchMeta(_) => match usable_slot {
            Some(slot) => format!(
                "The other meta page leads to a tree. Check it with: boltfs check --meta {slot} \
                 {shown}, and browse it with: {}",
                read_only_mount_command(path, Some(slot))
            ),
            None => format!(
                "Neither meta page leads to a tree. {ANOTHER} To save the remaining data: boltfs \
                 salvage {shown} OUT"
            ),
        },
    }
}
