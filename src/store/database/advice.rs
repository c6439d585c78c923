//! Advice for the user about a database that is damaged or cannot be opened.

use std::path::Path;
use std::{fs, io};

use rustix::io::Errno;

use super::file_type;
use crate::bolt::page::Header;
use crate::bolt::salvage::has_data_page;
use crate::bolt::{Error, Map, Meta, Metas, OpenError, OpenOptions, Snapshot};
use crate::host::command_line::CommandLine;
use crate::host::failure::Failure;
use crate::host::terminal::logging;
use crate::host::terminal::message::{Message, Note};
use crate::host::text::plural::count;
use crate::host::text::quote::Quotable;
use crate::store::database::snapshot_hash::{self, is_text};

/// The hint for a file that cannot be used.
pub const ANOTHER: &str = "take another copy or a backup of the database";

/// Returns the hint for a file that may be a torn copy.
pub fn copy_again() -> Note {
    let snapshot = CommandLine::new("snapshot").placeholder("ORIGINAL").placeholder("COPY");
    Note::hint("if this is a copy, take another").run(snapshot)
}

/// Returns the command that mounts the state of meta page `meta`, or the current state, read-only.
pub fn read_only_mount_command(path: &Path, meta: Option<u8>) -> CommandLine {
    let mut command = CommandLine::mount();
    if let Some(slot) = meta {
        command = command.option("--meta", slot);
    }
    command.flag("-r").database(path).placeholder("MOUNTPOINT")
}

/// Returns the command that salvages the database at `path` into a new file.
pub fn salvage_command(path: &Path) -> CommandLine {
    CommandLine::on("salvage", path).placeholder("OUT")
}

/// Warns of a `refusal` that a later commit would meet. `when` says which commit that is.
pub fn warn_of_refusal(when: &str, refusal: &Failure) {
    let warning = Message::warning(format!("{when}:")).with(Note::detail(refusal.what()));
    logging::warn(warning.with_all(refusal.notes().to_vec()));
}

/// Warns that only the dry run has spared the command this `refusal`.
pub fn warn_of_dry_run_refusal(refusal: &Failure) {
    warn_of_refusal("without --dry-run this is refused", refusal);
}

/// Returns the hint for a temporary directory that is full or cannot be written to.
pub fn other_temp_dir() -> Note {
    Note::hint("to use another directory").run(format!("TMPDIR=DIRECTORY {}", CommandLine::again()))
}

/// Returns the advice for the error `e` from resolving or opening a path.
pub fn for_path_error(e: &io::Error) -> &'static str {
    match Errno::from_io_error(e) {
        Some(Errno::NOENT | Errno::NOTDIR | Errno::ISDIR | Errno::LOOP | Errno::NAMETOOLONG) => {
            "check the path"
        }
        Some(Errno::ACCESS | Errno::PERM) => "run the command as a user who may read it",
        Some(Errno::MFILE | Errno::NFILE) => "raise the limit on open files (ulimit -n)",
        _ => "see what the kernel says about its file system: dmesg | tail",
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
    if let Error::Open(OpenError::NotBolt) = e
        && has_data_page(map)
    {
        let what = format!("{shown}: both meta pages are overwritten, but data pages are left");
        return Failure::new(what, ANOTHER).with(save_data_pages(path));
    }
    let next = match e {
        Error::Open(e) => advice_for_open_error(path, map, meta, *e),
        _ => vec![Note::hint("find out more").run(CommandLine::on("check", path))],
    };
    Failure::of(format!("{shown}: {e}")).with_all(next)
}

/// Returns the hint for a database without a usable meta page.
fn save_data_pages(path: &Path) -> Note {
    Note::hint("keep this file as it is, and save its data pages").run(salvage_command(path))
}

fn advice_for_open_error(path: &Path, map: &Map, meta: Option<u8>, e: OpenError) -> Vec<Note> {
    // The state of the other meta page may be usable. In a truncated file it counts only if it is
    // complete.
    let allow_truncated = !matches!(e, OpenError::Truncated { .. });
    let can_open = |&slot: &u8| {
        let options = OpenOptions { meta: Some(slot), allow_truncated };
        Snapshot::open(map.clone(), options).is_ok()
    };
    let usable_slot = [0, 1].into_iter().filter(|&slot| meta != Some(slot)).find(can_open);
    match e {
        OpenError::Empty | OpenError::NeverInitialised => vec![
            Note::hint(ANOTHER),
            Note::hint("to start with a new one, remove the file and use --create"),
        ],
        OpenError::MetasLost { .. } | OpenError::Checksum => {
            vec![Note::hint(ANOTHER), save_data_pages(path)]
        }
        OpenError::NotBolt => vec![
            Note::background("bbolt databases have the bytes ED DA 0C ED at offset 16"),
            Note::hint("check the path; if this is a backup, decode it first, or take another"),
        ],
        OpenError::BigEndian => vec![Note::hint("open it on a big-endian machine")],
        OpenError::Version(_) => vec![
            Note::fact(
                "no released bbolt writes that: the file is damaged, or not a bbolt database",
            ),
            Note::hint(ANOTHER),
        ],
        OpenError::Truncated { other_fits, .. } => {
            let mut notes = vec![
                Note::fact("it cannot be edited as it is"),
                copy_again(),
                Note::hint("see what can be saved").run(CommandLine::on("check", path)),
                Note::hint("to browse it").run(read_only_mount_command(path, meta)),
            ];
            notes.extend(usable_slot.filter(|_| other_fits).map(|slot| {
                Note::hint(format!("the other state of the file, of meta page {slot}, is complete"))
                    .run(read_only_mount_command(path, Some(slot)))
            }));
            notes
        }
        OpenError::PageSize(_)
        | OpenError::PageSizeConflict(..)
        | OpenError::HighWaterMark(_)
        | OpenError::Root { .. }
        | OpenError::NoSuchMeta(_) => match usable_slot {
            Some(slot) => vec![
                Note::hint("the other meta page leads to a tree; check it")
                    .run(CommandLine::new("check").option("--meta", slot).database(path)),
                Note::hint("to browse it").run(read_only_mount_command(path, Some(slot))),
            ],
            None => {
                vec![
                    Note::fact("neither meta page leads to a tree"),
                    Note::hint(ANOTHER),
                    save_data_pages(path),
                ]
            }
        },
    }
}

// Recognizes a complete database that was altered on its way from another machine, and gives the
// shell command that undoes the change. boltfs does not read such files itself.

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
                "has {} of text in front of the database, as from a redirected command",
                bytes(len)
            ),
            Alteration::CarriageReturns { .. } => {
                "has passed through a terminal (exec -t, ssh -t), which turned LF into CR LF"
                    .to_owned()
            }
            Alteration::BytesAfter { extra, .. } => format!(
                "has {} after its end, such as the text of a redirected command",
                bytes(extra)
            ),
        }
    }

    /// Returns the advice for the database at `path`, which has `len` bytes.
    pub fn cure(self, path: &Path, len: usize) -> Note {
        // The offsets of an unpacked database mean nothing in its archive.
        if !fs::metadata(path).is_ok_and(|file| file.is_file() && file.len() == len as u64) {
            return Note::hint(
                "unpack the database, and check that file for the command that restores it",
            );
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
        let check = CommandLine::new("check").arg(&new);
        Note::hint("restore the original, and check it").run(format!("{filter} >{new} && {check}"))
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
    let start = file.iter().take(MAX_TEXT_BEFORE).position(|&byte| byte == 0)?;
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
