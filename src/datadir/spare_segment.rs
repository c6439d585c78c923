//! The WAL segment that etcd allocates in advance. On a disk that etcd has filled, it is often the
//! only file that can be deleted.

use std::fs::File;
use std::io::{self, BufRead, BufReader};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use crate::etcd::directory::DataDir;
use crate::host::terminal::message::Note;
use crate::host::text::quote::Quotable;

/// The unit of `st_blocks`, in bytes.
pub(super) const STAT_BLOCK: u64 = 512;

impl DataDir {
    /// Returns a hint for each empty spare segment that takes space on the disk of `full`.
    ///
    /// etcd renames a segment before it appends entries, but a disk can lose that rename. So the
    /// name alone does not prove that the file is empty.
    pub fn spare_segment_hints(&self, full: &Path) -> Vec<Note> {
        let hint = |name| {
            let path = self.wal().join(name);
            let file = path.symlink_metadata().ok().filter(|file| file.is_file())?;
            let mib = file.blocks().saturating_mul(STAT_BLOCK) >> 20;
            let frees_space = mib > 0 && file.dev() == full.metadata().ok()?.dev();
            (frees_space && has_only_zeros(&path).ok()?).then(|| {
                let shown = path.maybe_quote();
                let text = format!("{shown} ({mib} MiB) is safe to delete while etcd is stopped");
                Note::hint(text).run(format!("rm {}", path.as_os_str().maybe_quote()))
            })
        };
        ["0.tmp", "1.tmp"].into_iter().filter_map(hint).collect()
    }
}

/// Reads the file without a map, which on a full tmpfs would need space for the holes.
fn has_only_zeros(path: &Path) -> io::Result<bool> {
    let zeros = vec![0; 1 << 16];
    let mut reader = BufReader::with_capacity(zeros.len(), File::open(path)?);
    loop {
        let chunk = reader.fill_buf()?;
        let len = chunk.len();
        if len == 0 || !zeros.starts_with(chunk) {
            return Ok(len == 0);
        }
        reader.consume(len);
    }
}
