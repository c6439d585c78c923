//! The message for a repair that has filled its disk: the space that it needs, the files that can
//! be deleted, and the command for another disk.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use os_display::Quotable;

use crate::datadir::diagnosis::DirectoryFiles;
use crate::datadir::input::Input;
use crate::datadir::plan::not_repaired;
use crate::datadir::wal_files::WalFiles;
use crate::etcd::membership::new_cluster::SEGMENT;
use crate::host::failure::Failure;

const MIB: u64 = 1 << 20;
/// The unit of `st_blocks`, in bytes.
const STAT_BLOCK: u64 = 512;

/// The space on one disk, in bytes.
struct Disk {
    directory: PathBuf,
    needed: u64,
    free: u64,
}

impl Disk {
    /// Examines the disk on which `path` is created.
    fn examine(path: &Path, needed: u64) -> Option<Disk> {
        let path = std::path::absolute(path).ok()?;
        let directory = path.ancestors().skip(1).find(|parent| parent.exists())?;
        let space = rustix::fs::statvfs(directory).ok()?;
        Some(Disk {
            directory: directory.to_owned(),
            needed,
            free: space.f_bavail.saturating_mul(space.f_frsize),
        })
    }
}

/// Explains a repair of `files` that found no space. `output` is the new data directory, if any,
/// and `command` the repair without `--output`.
pub(super) fn explain(
    files: &DirectoryFiles,
    inputs: &[Input],
    output: Option<&Path>,
    command: &str,
) -> Option<Failure> {
    let directory = &files.directory;
    // The state is built in one file, and copied into the new `member` beside a WAL segment.
    let sizes = inputs.iter().map(|input| input.state.file_len());
    let own_size = match files.map.len() as u64 {
        0 => files.wal.as_ref().map_or(0, WalFiles::written),
        len => len,
    };
    let needed = sizes.fold(own_size, u64::max).saturating_mul(2);
    let member = output.map_or(directory.member().to_owned(), |new| new.join("member"));
    let member_disk = Disk::examine(&member, needed.saturating_add(SEGMENT))?;
    let wal = directory.wal().canonicalize().ok();
    let wal_disk = wal.and_then(|wal| Disk::examine(&wal, SEGMENT));
    // The disk of the WAL is only to blame if that of `member` has enough space.
    let member_fits = member_disk.free >= member_disk.needed;
    let disk = match wal_disk {
        Some(wal_disk) if output.is_none() && member_fits && wal_disk.free < SEGMENT => wal_disk,
        _ => member_disk,
    };

    let mut lines = vec![format!(
        "No space is left on the disk of {}: the repair needs up to {} MiB, and {} are free.",
        disk.directory.maybe_quote(),
        disk.needed.div_ceil(MIB),
        disk.free / MIB
    )];
    let device = |path: &Path| fs::metadata(path).ok().map(|metadata| metadata.dev());
    if device(directory.wal()) == device(&disk.directory) {
        let spare = spare_segment_note(directory.wal()).unwrap_or_default();
        lines.push(format!("Do not delete *.wal files.{spare}"));
    }
    lines.push(format!(
        "Make room, or use another disk: {command} --output /OTHER/DISK/etcd"
    ));
    Some(not_repaired(&lines))
}

/// Names the empty segment that etcd has allocated in advance, and creates anew at its start.
fn spare_segment_note(wal: &Path) -> Option<String> {
    for name in ["0.tmp", "1.tmp"] {
        let path = wal.join(name);
        let Ok(metadata) = path.symlink_metadata() else {
            continue;
        };
        let size = metadata.blocks().saturating_mul(STAT_BLOCK) / MIB;
        if size > 0 {
            return Some(format!(
                " {} ({size} MiB) is safe to delete.",
                path.maybe_quote()
            ));
        }
    }
    None
}
