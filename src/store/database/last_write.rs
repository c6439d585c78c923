//! Detects writes to a database file by its inode number, size and `ctime`.
//!
//! The transaction ID and checksum of a meta page do not identify the content: a database that was
//! restored from a copy and changed again can have the same ones. But every write advances the
//! `ctime`, which cannot be set back. So a file with the recorded inode number, size and `ctime`
//! has the same content as before. A mismatch proves nothing, since a copy, a rename or a chmod
//! causes one too; the caller then has to compare the content.

use std::fmt;
use std::fs::File;
use std::os::unix::fs::MetadataExt;
use std::str::FromStr;
use std::time::{Duration, SystemTime};

/// The interval after which two writes are sure to have different timestamps. File systems use a
/// clock that ticks at least 100 times a second.
const TICK: Duration = Duration::from_millis(20);

/// The inode number, size and `ctime` of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LastWrite {
    inode: u64,
    len: u64,
    ctime_seconds: i64,
    ctime_nanos: i64,
}

impl LastWrite {
    /// Returns the current values, for comparison with recorded ones; `None` if `fstat` fails.
    pub fn of(file: &File) -> Option<LastWrite> {
        let metadata = file.metadata().ok()?;
        Some(LastWrite {
            inode: metadata.ino(),
            len: metadata.len(),
            ctime_seconds: metadata.ctime(),
            ctime_nanos: metadata.ctime_nsec(),
        })
    }

    /// Returns values to record, such that no later write has the same `ctime`. Waits for a clock
    /// tick if the last write was just now. The file must be locked, so that no write happens
    /// meanwhile. Returns `None` if the file's timestamps are unreliable.
    pub fn settled(file: &File) -> Option<LastWrite> {
        let last = LastWrite::of(file)?;

        // Some file systems store only whole seconds.
        if last.ctime_nanos == 0 {
            return None;
        }
        let seconds = u64::try_from(last.ctime_seconds).ok()?;
        let nanos = u32::try_from(last.ctime_nanos).ok()?;
        let since_epoch = Duration::new(seconds, nanos);
        let next_tick = SystemTime::UNIX_EPOCH.checked_add(since_epoch + TICK)?;
        match next_tick.duration_since(SystemTime::now()) {
            Ok(left) if left > TICK => return None, // another clock, or one that was set back
            Ok(left) => std::thread::sleep(left),
            Err(_) => {}
        }
        (LastWrite::of(file)? == last).then_some(last)
    }
}

impl fmt::Display for LastWrite {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let LastWrite { inode, len, ctime_seconds, ctime_nanos } = self;
        write!(f, "{inode} {len} {ctime_seconds} {ctime_nanos}")
    }
}

impl FromStr for LastWrite {
    type Err = ();

    fn from_str(text: &str) -> Result<LastWrite, ()> {
        let words: Vec<_> = text.split(' ').collect();
        let [inode, len, ctime_seconds, ctime_nanos] = words[..] else {
            return Err(());
        };
        Ok(LastWrite {
            inode: inode.parse().map_err(drop)?,
            len: len.parse().map_err(drop)?,
            ctime_seconds: ctime_seconds.parse().map_err(drop)?,
            ctime_nanos: ctime_nanos.parse().map_err(drop)?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::FileExt;

    /// Covers writes that keep the size and restore the modification time.
    #[test]
    fn every_later_write_is_seen() {
        let file = tempfile::tempfile().unwrap();
        for n in 0..20 {
            file.write_all_at(&[n; 10], 0).unwrap();
            let noted = LastWrite::settled(&file).expect("no precise ctime in TMPDIR");
            assert_eq!(LastWrite::of(&file), Some(noted));
            assert_eq!(noted.to_string().parse(), Ok(noted));
            let time = file.metadata().unwrap().modified().unwrap();
            file.write_all_at(&[n + 1; 10], 0).unwrap();
            file.set_modified(time).unwrap();
            assert_ne!(LastWrite::of(&file), Some(noted));
        }
    }

    #[test]
    fn other_text_is_refused() {
        for text in ["", "1", "1 2 3", "1 2 3 4 5", "1 2 3 x", "-1 2 3 4"] {
            assert_eq!(text.parse::<LastWrite>(), Err(()), "{text}");
        }
    }
}
