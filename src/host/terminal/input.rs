//! The input of a command, with the progress of reading it.

use std::io::{self, IsTerminal, Read};
use std::os::fd::AsFd;
use std::path::Path;

use rustix::fs::{FileType, fstat};

use super::progress::{Completed, Phase, ProgressReporter};

/// The number of bytes from which progress is shown. Before that, the source of a pipe may be asking
/// for a password, and a slow source is not the work of this command.
const MIN_BYTES: u64 = 64 << 10;

/// A reader that shows its progress until it is dropped.
pub struct ProgressReader<R> {
    input: R,
    progress: ProgressReporter,
    read_bytes: u64,
    /// The length of a regular file.
    total_bytes: Option<u64>,
}

impl<R: AsFd> ProgressReader<R> {
    /// Wraps `input`, which the line calls `name`. Nothing is shown while the user types the input.
    pub fn new(input: R, name: &Path) -> ProgressReader<R> {
        let progress = if input.as_fd().is_terminal() {
            ProgressReporter::default()
        } else {
            ProgressReporter::shown(name)
        };
        ProgressReader { total_bytes: regular_file_len(&input), input, progress, read_bytes: 0 }
    }
}

impl<R: Read> Read for ProgressReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.input.read(buffer)?;
        self.read_bytes += count as u64;
        if self.read_bytes >= MIN_BYTES {
            match self.total_bytes {
                Some(total) => self.progress.of(Phase::Reading)(self.read_bytes, total),
                None => self.progress.report(Phase::Reading, Completed::Bytes(self.read_bytes)),
            }
        }
        Ok(count)
    }
}

/// Returns the length of `stream` in bytes, if it is a regular file.
pub fn regular_file_len(stream: impl AsFd) -> Option<u64> {
    let stat = fstat(stream).ok()?;
    FileType::from_raw_mode(stat.st_mode).is_file().then_some(stat.st_size.unsigned_abs())
}
