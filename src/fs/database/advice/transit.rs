//! Recognizes a complete database that was altered on its way from another machine, and gives the
//! shell command that undoes the change. boltfs does not read such files itself.

use std::fs;
use std::path::Path;

use os_display::Quotable;

use crate::bolt::page::Header;
use crate::bolt::{Meta, Metas, Snapshot};
use crate::fs::copy::snapshot_hash::{self, is_text};
use crate::host::text::plural::count;

/// The most bytes of text that are recognized before a database.
const MAX_TEXT_BEFORE: usize = 1 << 20;
/// The number of bytes that are searched for the work of a terminal.
const SAMPLE_LEN: usize = 16 << 20;

/// A change to a file in transit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Alteration {
    /// This many bytes of text precede the database.
    TextBefore(usize),
    /// A terminal has put CR before each LF. It may also have added this many bytes of text before
    /// the database.
    CarriageReturns { text_before: usize },
    /// The file should end after `len` bytes, and has `extra` more.
    BytesAfter { len: usize, extra: usize },
}

impl Alteration {
    /// Returns the change that has moved the pages of the database in `file`, if there is one.
    pub fn of_file(file: &[u8]) -> Option<Alteration> {
        let sample = file.get(..SAMPLE_LEN).unwrap_or(file);
        if let Some(restored) = without_carriage_returns(sample)
            && let Some(start) = database_start(&restored)
        {
            let line_feeds = restored[..start].iter().filter(|&&byte| byte == b'\n');
            let text_before = start + line_feeds.count();
            let is_whole_file = sample.len() == file.len();
            if is_in_better_shape(&restored[start..], &sample[text_before..], is_whole_file) {
                return Some(Alteration::CarriageReturns { text_before });
            }
        }
        let start = database_start(sample)?;
        (start > 0).then_some(Alteration::TextBefore(start))
    }

    /// Like [`of_file`](Self::of_file), for a file that opens. Also finds bytes after its end.
    pub fn of_state(state: &Snapshot) -> Option<Alteration> {
        Alteration::of_file(state.map()).or_else(|| {
            let len = snapshot_hash::len_before_appended_bytes(state)?;
            let extra = state.map().len() - len;
            Some(Alteration::BytesAfter { len, extra })
        })
    }

    /// Describes the change, as the rest of a sentence about the file.
    pub fn describe(self) -> String {
        let bytes = |len: usize| count(len as u64, "byte");
        match self {
            Alteration::TextBefore(len) => format!(
                "has {} of text in front of the database, as a redirected command leaves them",
                bytes(len)
            ),
            Alteration::CarriageReturns { .. } => {
                "has passed through a terminal (kubectl exec -t, \
                docker exec -t, ssh -t), which has put a carriage return before each line feed"
                    .to_owned()
            }
            Alteration::BytesAfter { extra, .. } => format!(
                "has {} after its end, such as the text of a redirected command",
                bytes(extra)
            ),
        }
    }

    /// Returns the advice for the database at `path`, which has `len` bytes.
    pub fn cure(self, path: &Path, len: usize) -> String {
        // The offsets of an unpacked database mean nothing in its archive.
        if !fs::metadata(path).is_ok_and(|file| file.is_file() && file.len() == len as u64) {
            return "Unpack the database, and check that file for the command that restores it."
                .to_owned();
        }
        let shown = path.maybe_quote();
        let skip = |len: usize| format!("tail -c +{} {shown}", len + 1);
        let convert = r"perl -pe 's/\r\n/\n/'";
        let filter = match self {
            Alteration::TextBefore(len) => skip(len),
            Alteration::CarriageReturns { text_before: 0 } => format!("{convert} <{shown}"),
            Alteration::CarriageReturns { text_before } => {
                format!("{} | {convert}", skip(text_before))
            }
            Alteration::BytesAfter { len, .. } => format!("head -c {len} {shown}"),
        };
        let new = unused_name();
        format!("Restore the original, and check it: {filter} >{new} && boltfs check {new}")
    }
}

/// Returns a name that no file in the current directory has, so that a redirection destroys none.
fn unused_name() -> String {
    let mut name = "fixed.db".to_owned();
    for number in 2.. {
        if fs::symlink_metadata(&name).is_err() {
            break;
        }
        name = format!("fixed-{number}.db");
    }
    name
}

/// Returns the offset of the first meta page, if only text precedes it.
fn database_start(file: &[u8]) -> Option<usize> {
    // The page starts with its ID, 0, and text has no NUL.
    let start = file
        .iter()
        .take(MAX_TEXT_BEFORE)
        .position(|&byte| byte == 0)?;
    let (text, database) = file.split_at(start);
    Meta::read(database).ok()?;
    (text.is_empty() || is_text(text)).then_some(start)
}

/// Turns each CR LF into LF. Returns `None` unless there is an LF, and each one follows a CR.
fn without_carriage_returns(file: &[u8]) -> Option<Vec<u8>> {
    let mut restored = Vec::new();
    for line in file.split_inclusive(|&byte| byte == b'\n') {
        match line.strip_suffix(b"\n") {
            Some(text) => {
                restored.extend_from_slice(text.strip_suffix(b"\r")?);
                restored.push(b'\n');
            }
            None => restored.extend_from_slice(line),
        }
    }
    (restored.len() < file.len()).then_some(restored)
}

/// Returns true if the database `restored` has more pages in their places than `found`. A small
/// one may have all its line feeds in the last page: then only its length tells.
fn is_in_better_shape(restored: &[u8], found: &[u8], is_whole_file: bool) -> bool {
    let Ok(Metas { page_size, .. }) = Metas::find(restored) else {
        return false;
    };
    let page_size = page_size as usize;
    let shape = |file: &[u8]| {
        let pages = (0..).zip(file.chunks(page_size));
        let in_place = pages
            .filter(|&(pgid, page)| Header::read(page).is_some_and(|header| header.id == pgid));
        let has_right_length = [0, snapshot_hash::LEN].contains(&(file.len() % page_size));
        (in_place.count(), is_whole_file && has_right_length)
    };
    shape(restored) > shape(found)
}
