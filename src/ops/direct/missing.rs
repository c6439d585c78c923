//! The advice on a path that does not exist, or cannot be created.

use std::ffi::{OsStr, OsString};
use std::ops::ControlFlow;
use std::os::unix::ffi::{OsStrExt, OsStringExt};

use super::operand::shown_paths;
use super::path::{PathEntry, for_each_child, lookup_child, resolve_etcd_key, root};
use super::spelling::{self, Reading, Spellings, from_first_name, lookup_printed};
use super::vfs_failure;
use crate::fs::overlay::Ino;
use crate::fs::vfs::{Error, Vfs};
use crate::host::command_line::CommandLine;
use crate::host::failure::{Failure, Result};
use crate::host::terminal::message::Note;
use crate::host::text::quote::Quotable;
use crate::store::Store;
use crate::value::name::{NameStyle, Parent};
use crate::value::time_name;

/// Returns the last bucket on the way to `typed` that exists, and the rest of `typed` after it.
pub fn nearest_bucket(store: &Store, typed: &OsStr) -> Result<(PathEntry, Vec<u8>)> {
    let mut bucket = root(store)?;
    let path = resolve_etcd_key(store, typed);
    let mut rest = from_first_name(path.as_bytes());
    while let Some(name) = spelling::texts_at_start(rest).next() {
        match lookup_child(&store.vfs(), &bucket, name) {
            Ok(child) if child.is_bucket() => bucket = child,
            _ => break,
        }
        rest = from_first_name(&rest[name.len()..]);
    }
    Ok((bucket, rest.to_vec()))
}

/// Returns the failure for a `path` that cannot be created, with its encoded name if that helps.
pub fn creation_failure(store: &Store, path: &str, e: &Error) -> Failure {
    if matches!(e, Error::Invalid)
        && let Some(next) = advice_on_new_time(store, path)
    {
        return Failure::new(
            format!("{} cannot be created by this name", path.maybe_quote()),
            next,
        );
    }
    match (e, escape_invalid_names(path, store.vfs().options().view.names)) {
        (Error::Invalid, Some(escaped)) => Failure::new(
            format!("{} is not the encoded name of a key", path.maybe_quote()),
            format!("for a key with that text, type {}", escaped.maybe_quote()),
        )
        .with(Note::hint("for other keys, see").run(CommandLine::new("name").flag("--help"))),
        _ => vfs_failure(store, path, e),
    }
}

/// Returns the advice if the first new name of `path` is meant as a time, but is not its name in the view.
fn advice_on_new_time(store: &Store, path: &str) -> Option<String> {
    let vfs = store.vfs();
    let style = vfs.options().view.names;
    let (bucket, missing) = nearest_bucket(store, path.as_ref()).ok()?;
    let name = spelling::texts_at_start(&missing).next()?;
    if bucket.attr.ino.is_in_key_tree() || style.decode(name, Parent::Other).is_ok() {
        return None;
    }
    let Some(key) = time_name::key(name).or_else(|| style.key_of_number(name)) else {
        let is_misspelled = time_name::resembles_name(name) && name.ends_with(&[time_name::MARK]);
        let next = "name a time like 2025-01-02T03:04:05.000Z%: a valid date since September 2001, with \
                    0, 3, 6 or 9 digits after the second";
        return (style.has_times() && is_misspelled).then(|| next.to_owned());
    };
    if !style.has_times() && vfs.program().is_none() {
        return Some("to create a key that is a time, use --names times".to_owned());
    }
    let shown = bucket.path_of(&style.encode(&key, Parent::Other));
    Some(format!("use its encoded name: {}", shown.maybe_quote()))
}

/// Returns the hint for a `missing` name such as `2025-01-*`, if `bucket` starts with a time that the
/// view does not show as a date.
pub fn advice_on_dates(store: &Store, bucket: &PathEntry, missing: &[u8]) -> Option<Note> {
    let vfs = store.vfs();
    let lacks_option = !vfs.options().view.names.has_times() && vfs.program().is_none();
    if !lacks_option || !missing.starts_with(b"2") || !missing.contains(&b'*') {
        return None;
    }
    let mut is_time = false;
    let _ = for_each_child(&vfs, bucket, &mut |first| {
        is_time = vfs.key_of(first.attr.ino).is_some_and(|key| time_name::is_time(&key));
        ControlFlow::Break(())
    });
    is_time.then(|| Note::hint("the keys may be times; to select them by date, add --names times"))
}

/// Returns `typed` with the missing `%`, if it leads to or through an existing time whose name lacks
/// that mark. Such a name is no spelling, because it is the name of a text key.
pub fn with_marks_of_times(vfs: &Vfs, typed: &[u8]) -> Option<OsString> {
    let mut names: Vec<_> = typed.split(|&byte| byte == b'/').map(<[u8]>::to_vec).collect();
    if !names.iter().any(|name| time_name::key_of_date(name).is_some()) {
        return None;
    }
    let style = vfs.options().view.names;
    let mut dir = Ino::ROOT;
    for name in names.iter_mut().filter(|name| !matches!(&name[..], b"" | b".")) {
        if let Ok((attr, _)) = lookup_printed(vfs, dir, name) {
            dir = attr.ino;
        } else if let Some(key) = time_name::key_of_date(name).filter(|_| !dir.is_in_key_tree())
            && let Ok(attr) = vfs.lookup(dir, &style.encode(&key, Parent::Other))
        {
            dir = attr.ino;
            name.push(time_name::MARK);
        } else {
            break;
        }
    }
    let marked = names.join(&b'/');
    (marked != typed).then(|| OsString::from_vec(marked))
}

/// Returns advice with the encoded name, if `typed` is another spelling of an existing key.
pub fn encoded_name_advice(store: &Store, typed: &OsStr) -> Option<Note> {
    let typed = typed.as_encoded_bytes();
    let typed = typed.strip_prefix(b".boltfs/decoded/").unwrap_or(typed);
    let path = find_existing(&store.vfs(), typed)?;
    Some(Note::hint(format!("use its encoded name: {path}")))
}

/// Returns the advice for a name that `bucket` lacks.
pub fn list_advice(store: &Store, bucket: &PathEntry) -> Note {
    let ls = CommandLine::on("ls", store.path());
    if bucket.path.is_empty() {
        return Note::hint("list the database").run(ls);
    }
    let text = if bucket.attr.ino.is_in_key_tree() { "list the keys" } else { "list the bucket" };
    Note::hint(text).run(ls.arg(bucket.operand(store)))
}

/// Returns the quoted paths of the existing entries that the missing path `typed` may mean, for the
/// hint of a command that does not accept this spelling.
pub fn find_existing(vfs: &Vfs, typed: &[u8]) -> Option<String> {
    if let Some(path) = with_marks_of_times(vfs, typed) {
        return Some(path.maybe_quote().to_string());
    }
    [Spellings::Usual, Spellings::Guessed].into_iter().find_map(|spellings| {
        let mut spelled = spelling::read(vfs, typed, spellings).spelled;
        spelled.retain(|reading| reading.missing().is_empty());
        (!spelled.is_empty()).then(|| shown_paths(&spelled, " or "))
    })
}

/// Returns the globs in which the first or the last slashes after the existing entries of `reading`
/// belong to a key, as in a URL.
pub fn with_encoded_slashes(reading: &Reading) -> Vec<OsString> {
    /// Each glob costs a search.
    const MAX_SLASHES: usize = 32;
    let rest = String::from_utf8_lossy(&reading.rest);
    let slashes = rest.matches('/').count();
    if slashes > MAX_SLASHES {
        return Vec::new();
    }
    let from_start = (1..=slashes).rev().map(|end| 0..end);
    let mut globs = Vec::new();
    for encoded in from_start.chain((1..slashes).map(|start| start..slashes)) {
        // A URL can have escapes of its own.
        for text in [&*rest, &rest.replace('%', "%25")] {
            let mut glob = reading.existing().to_vec();
            for (index, part) in text.split_inclusive('/').enumerate() {
                let slash = if encoded.contains(&index) { "%2F" } else { "/" };
                glob.extend(part.replace('/', slash).into_bytes());
            }
            globs.push(OsString::from_vec(glob));
        }
    }
    globs.dedup();
    globs
}

/// Returns `typed` with each invalid name replaced by the encoded name of the key with that text.
/// Returns `None` if all names are valid.
fn escape_invalid_names(typed: &str, style: NameStyle) -> Option<String> {
    let escape = |name: &str| {
        let key = name.as_bytes();
        if !key.is_empty() && key != b"." && style.decode(key, Parent::Other).is_err() {
            String::from_utf8_lossy(&style.encode(key, Parent::Other)).into_owned()
        } else {
            name.to_owned()
        }
    };
    let escaped = typed.split('/').map(escape).collect::<Vec<_>>().join("/");
    (escaped != typed).then_some(escaped)
}
