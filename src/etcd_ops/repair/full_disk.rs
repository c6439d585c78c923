//! The message for a repair that has filled its disk: the space that it needs, the files that can
//! be deleted, and the command for another disk.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use crate::datadir::diagnosis::DirectoryFiles;
use crate::datadir::input::Input;
use crate::datadir::plan::not_repaired;
use crate::datadir::wal_files::WalFiles;
use crate::etcd::membership::new_cluster::SEGMENT;
use crate::host::command_line::CommandLine;
use crate::host::failure::Failure;
use crate::host::file::resolve;
use crate::host::terminal::message::Note;
use crate::host::text::quote::Quotable;

const MIB: u64 = 1 << 20;

/// The space on one disk.
struct Disk {
    directory: PathBuf,
    needed_bytes: u64,
    free_bytes: u64,
}

impl Disk {
    /// Examines the disk on which `path` is created.
    fn examine(path: &Path, needed_bytes: u64) -> Option<Disk> {
        let path = resolve::absolute(path).ok()?;
        let directory = path.ancestors().skip(1).find(|parent| parent.exists())?;
        let space = rustix::fs::statvfs(directory).ok()?;
        Some(Disk {
            directory: directory.to_owned(),
            needed_bytes,
            free_bytes: space.f_bavail.saturating_mul(space.f_frsize),
        })
    }
}

/// Explains a repair of `files` that found no space. `output` is the new data directory, if any,
/// and `command` the repair without `--output`.
pub(crate) fn explain(
    files: &DirectoryFiles,
    inputs: &[Input],
    output: Option<&Path>,
    command: CommandLine,
) -> Option<Failure> {
    let directory = &files.directory;
    // The state is about as large as its largest source. The WAL stands in for a lost database.
    let input_sizes = inputs.iter().map(|input| input.state.file_len());
    let own_size = match files.map.len() as u64 {
        0 => files.wal.as_ref().map_or(0, WalFiles::written),
        len => len,
    };
    let state_size = input_sizes.fold(own_size, u64::max);
    // The state is built in one file, and copied into the new `member` beside a WAL segment.
    let needed_bytes = state_size.saturating_mul(2).saturating_add(SEGMENT);
    let member = output.map_or(directory.member().to_owned(), |new| new.join("member"));
    let member_disk = Disk::examine(&member, needed_bytes)?;
    let wal = resolve::canonical(directory.wal()).ok();
    let wal_disk = wal.and_then(|wal| Disk::examine(&wal, SEGMENT));
    // The disk of the WAL is only to blame if that of `member` has enough space.
    let member_fits = member_disk.free_bytes >= member_disk.needed_bytes;
    let disk = match wal_disk {
        Some(wal_disk) if output.is_none() && member_fits && wal_disk.free_bytes < SEGMENT => {
            wal_disk
        }
        _ => member_disk,
    };

    let what = format!("no space is left on the disk of {}", disk.directory.maybe_quote());
    let mut notes = vec![Note::fact(format!(
        "the repair needs up to {} MiB, and {} are free",
        disk.needed_bytes.div_ceil(MIB),
        disk.free_bytes / MIB
    ))];
    let device_of = |path: &Path| fs::metadata(path).ok().map(|metadata| metadata.dev());
    if device_of(directory.wal()) == device_of(&disk.directory) {
        notes.push(Note::warning("do not delete *.wal files"));
        notes.extend(directory.spare_segment_hints(&disk.directory));
    }
    // With --output the damaged files stay, and a backup would only need more space.
    let elsewhere = command.without("--backup").placeholder_option("--output", "/OTHER/DISK/etcd");
    notes.push(Note::hint("make room, or use another disk").run(elsewhere));
    Some(not_repaired(&what).with_all(notes))
}
