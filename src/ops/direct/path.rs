//! Resolves the paths and globs that commands take. Every command uses this module.
//!
//! A path has the names that `ls` or `dump` prints. Empty components and `.` are skipped, but a path
//! that ends in one names only buckets. `..` is refused. [`resolve_etcd_key`] gives a leading slash
//! its meaning. An operand that matches nothing as a path may still be a [`spelling`] of a key.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::ops::ControlFlow;
use std::os::unix::ffi::OsStrExt;
use std::sync::atomic::{AtomicU64, Ordering};

use super::spelling::{self, Reading, Readings, Spellings, from_first_name, lookup_printed};
use super::vfs_failure;
use crate::fs::overlay::{Ino, NodeKind};
use crate::fs::program::TREE;
use crate::fs::store::Store;
use crate::fs::vfs::dir::DirEntry;
use crate::fs::vfs::{self, Attr, Error, Vfs};
use crate::host::command_line::CommandLine;
use crate::host::failure::{Failure, Result};
use crate::host::terminal::logging;
use crate::host::terminal::message::{Message, Note};
use crate::host::text::plural::count;
use crate::host::text::quote::Quotable;
use crate::host::text::visible::line;
use crate::value::glob::{KeyGlob, MatchedBy, WILDCARDS};
use crate::value::name::{NameStyle, Parent, is_shortened};

/// A key or bucket that a path leads to.
#[derive(Debug, Clone)]
pub struct PathEntry {
    /// The parent bucket. The root is its own parent.
    pub dir: Ino,
    /// The name in the parent; empty for the root.
    pub name: Vec<u8>,
    /// The path from the root, without a leading or trailing slash.
    pub path: String,
    /// The file attributes.
    pub attr: Attr,
}

impl PathEntry {
    fn root(vfs: &Vfs, ino: Ino) -> vfs::Result<PathEntry> {
        Ok(PathEntry { dir: ino, name: Vec::new(), path: String::new(), attr: vfs.getattr(ino)? })
    }

    /// Returns true for a bucket or the root.
    pub fn is_bucket(&self) -> bool {
        self.attr.kind == NodeKind::Directory
    }

    /// Returns the path for output, with a trailing `/` for a bucket.
    pub fn display_path(&self) -> String {
        let slash = if self.is_bucket() { "/" } else { "" };
        format!("{}{slash}", self.path)
    }

    /// Returns the path of the child `name`.
    pub fn path_of(&self, name: &[u8]) -> String {
        let name = String::from_utf8_lossy(name);
        match self.path.as_str() {
            "" => name.into_owned(),
            path => [path, "/", &name].concat(),
        }
    }

    /// Returns the entry of the child `name`.
    pub fn child(&self, name: &[u8], attr: Attr) -> PathEntry {
        PathEntry { dir: self.attr.ino, name: name.to_vec(), path: self.path_of(name), attr }
    }

    /// Returns the entry with the path that commands print, in which no name is shortened.
    pub fn with_whole_path(mut self, vfs: &Vfs) -> PathEntry {
        if !is_shortened(self.path.as_bytes()) {
            return self;
        }
        let mut whole = Vec::new();
        let mut end = 0;
        for name in self.path.split('/') {
            end += name.len();
            let ino = if !is_shortened(name.as_bytes()) {
                None
            } else if end == self.path.len() {
                Some(self.attr.ino)
            } else {
                lookup(vfs, self.path[..end].as_ref()).ok().flatten().map(|bucket| bucket.attr.ino)
            };
            let name = name.as_bytes();
            whole.push(ino.map_or(Cow::Borrowed(name), |ino| whole_name(vfs, ino, name)));
            end += 1;
        }
        self.path = String::from_utf8_lossy(&whole.join(&b'/')).into_owned();
        self
    }
}

/// Returns the name that commands print for the entry `ino`, whose file name is `name`.
pub fn whole_name<'a>(vfs: &Vfs, ino: Ino, name: &'a [u8]) -> Cow<'a, [u8]> {
    let Some(key) = is_shortened(name).then(|| vfs.key_of(ino)).flatten() else {
        return Cow::Borrowed(name);
    };
    let mut whole = Vec::new();
    vfs.options().view.names.encode_whole_into(&mut whole, &key, Parent::Other);
    // The mark of an etcd key that is also a prefix.
    whole.extend(name.last().filter(|&&byte| byte == b'%'));
    Cow::Owned(whole)
}

/// Returns the root of the database.
///
/// # Errors
/// The root bucket is damaged.
pub fn root(store: &Store) -> Result<PathEntry> {
    PathEntry::root(&store.vfs(), Ino::ROOT).map_err(|e| vfs_failure(store, "/", &e))
}

/// Returns the root of the same tree with decoded values, which a mount has at `.boltfs/decoded`.
///
/// # Errors
/// The root bucket is damaged.
pub fn decoded_root(store: &Store) -> Result<PathEntry> {
    PathEntry::root(&store.vfs(), Ino::DECODED_ROOT).map_err(|e| vfs_failure(store, "/", &e))
}

/// Splits a path into its components, without empty ones and `.`.
pub fn path_components(path: &OsStr) -> Vec<&[u8]> {
    path.as_encoded_bytes()
        .split(|&byte| byte == b'/')
        .filter(|name| !name.is_empty() && *name != b".")
        .collect()
}

/// Returns true if the last name in `path` is `.`, which cannot be created, moved or deleted.
pub fn ends_in_dot(path: &OsStr) -> bool {
    path.as_encoded_bytes().rsplit(|&byte| byte == b'/').find(|name| !name.is_empty()) == Some(b".")
}

/// Returns true if `path` can name only a bucket.
pub fn requires_bucket(path: &OsStr) -> bool {
    path.as_encoded_bytes().ends_with(b"/") || ends_in_dot(path)
}

/// Returns true if a component of `path` is `..`.
pub fn has_dot_dot(path: &OsStr) -> bool {
    path_components(path).contains(&&b".."[..])
}

/// Refuses a path with `..`. It must not count as missing: `rm -f` would succeed and leave the key.
fn refuse_dot_dot(store: &Store, typed: &OsStr) -> Result<()> {
    if !has_dot_dot(typed) {
        return Ok(());
    }
    Err(not_found_failure(store, typed))
}

/// Returns the name of the application's key tree (`.etcd`), if the database has one.
pub fn tree_name(store: &Store) -> Option<&'static str> {
    store.vfs().program().map(|_| TREE)
}

/// Returns `typed`, prefixed with the key tree if it is an etcd key such as `/registry/…`.
///
/// A leading slash leads to a bucket, as in `/members/…`, only if etcd has no key at or below that
/// name. Deleted keys count, so that a second `rm -r /auth` does not delete the bucket `auth`.
pub fn resolve_etcd_key<'a>(store: &Store, typed: &'a OsStr) -> Cow<'a, OsStr> {
    let vfs = store.vfs();
    let in_root = |name: &[u8]| lookup_child(&vfs, &PathEntry::root(&vfs, Ino::ROOT)?, name);
    let is_key = |first: &[u8], tree: &str| match in_root(first) {
        Ok(entry) => {
            stored_keys(&vfs, &entry).is_some_and(|keys| store.may_have_keys_at(&keys.concat()))
        }
        Err(_) => in_root(tree.as_bytes()).is_ok(),
    };
    let has_slash = typed.as_encoded_bytes().starts_with(b"/");
    match (path_components(typed).first(), tree_name(store)) {
        (Some(first), Some(tree)) if has_slash && is_key(first, tree) => {
            let mut path = OsString::from(tree);
            path.push(typed);
            Cow::Owned(path)
        }
        _ => Cow::Borrowed(typed),
    }
}

/// Returns the first name of `typed`, if it would be a new top-level bucket that etcd never serves.
pub fn foreign_bucket<'a>(store: &Store, typed: &'a OsStr) -> Option<&'a [u8]> {
    let vfs = store.vfs();
    let raw_edits = vfs.program()?.raw_edits(vfs.snapshot());
    let name = *path_components(typed).first()?;
    let is_missing = matches!(lookup_child(&vfs, &root(store).ok()?, name), Err(Error::NotFound));
    (is_missing && resolve_etcd_key(store, typed) == typed && raw_edits.is_foreign_bucket(name))
        .then_some(name)
}

/// Returns the entry `name` of `parent`. The entry has the name that a mount shows, also if `name`
/// is in another style, or is the whole name of a long key.
///
/// # Errors
/// [`Error::NotFound`], or damage.
pub fn lookup_child(vfs: &Vfs, parent: &PathEntry, name: &[u8]) -> vfs::Result<PathEntry> {
    let (attr, shown_name) = lookup_printed(vfs, parent.attr.ino, name)?;
    Ok(parent.child(shown_name.as_deref().unwrap_or(name), attr))
}

/// Returns the keys on the path of `entry`, from the root down. Returns `None` if `entry` is not a
/// stored key or bucket, as in `.etcd/` and `.boltfs/`.
pub fn stored_keys(vfs: &Vfs, entry: &PathEntry) -> Option<Vec<Vec<u8>>> {
    let mut dir = Ino::ROOT;
    let names = path_components(entry.path.as_ref());
    names
        .into_iter()
        .map(|name| {
            dir = vfs.lookup(dir, name).ok()?.ino;
            vfs.key_of(dir).filter(|_| !dir.is_in_key_tree())
        })
        .collect()
}

/// Returns the entry at `path`, if it exists. Globs are not expanded.
///
/// # Errors
/// A bucket on the path is damaged.
pub fn lookup(vfs: &Vfs, path: &OsStr) -> vfs::Result<Option<PathEntry>> {
    let mut entry = PathEntry::root(vfs, Ino::ROOT)?;
    for name in path_components(path) {
        if !entry.is_bucket() {
            return Ok(None);
        }
        entry = match lookup_child(vfs, &entry, name) {
            Ok(child) => child,
            Err(Error::NotFound) => return Ok(None),
            Err(e) => return Err(e),
        };
    }
    Ok((entry.is_bucket() || !requires_bucket(path)).then_some(entry))
}

/// Like [`lookup`], with an error message for the user.
///
/// # Errors
/// A bucket on the path is damaged.
pub fn find_exact(store: &Store, path: &OsStr) -> Result<Option<PathEntry>> {
    lookup(&store.vfs(), path).map_err(|e| vfs_failure(store, &path.to_string_lossy(), &e))
}

/// Like [`find_matches`], without wildcards and spellings.
///
/// # Errors
/// The path has `..`, or a bucket on it is damaged.
pub fn find_literal(store: &Store, typed: &OsStr) -> Result<Option<PathEntry>> {
    refuse_dot_dot(store, typed)?;
    find_exact(store, &resolve_etcd_key(store, typed))
}

/// Returns the entries that `typed` matches. `*`, `?` and `[…]` are wildcards, unless an entry has
/// exactly that name. They match names, and the bytes of keys. If nothing matches, `typed` may
/// spell a key.
///
/// # Errors
/// Nothing matches, `typed` spells several keys, or a bucket on the path is damaged.
pub fn find(store: &Store, typed: &OsStr) -> Result<Vec<PathEntry>> {
    let matches = collect_matches(store, typed, &mut warn_of_hidden_matches(store))?;
    if matches.is_empty() {
        return Err(not_found_failure(store, typed));
    }
    Ok(matches)
}

/// Like [`find`], but the result may be empty.
///
/// # Errors
/// The path is invalid, or a bucket on it is damaged.
pub fn find_matches(store: &Store, typed: &OsStr) -> Result<Vec<PathEntry>> {
    collect_matches(store, typed, &mut |_| {})
}

/// Like [`find_matches`], without spellings, for entries that will be edited. The edit is unsafe if
/// a glob selects some keys by their bytes and others only by hex digits: the user has meant one of
/// the two.
///
/// # Errors
/// As [`find_matches`].
pub fn find_to_edit(store: &Store, typed: &OsStr) -> Result<Vec<PathEntry>> {
    #[derive(Default)]
    struct Tally {
        by_bytes: u64,
        by_digits: u64,
        example: Option<String>,
    }
    let vfs = store.vfs();
    let shown = typed.to_string_lossy();
    if shown.contains(WILDCARDS) {
        // The check tells whether a seek finds all keys. The commit reuses its result.
        store.check();
    }
    let mut tallies = BTreeMap::<usize, Tally>::new();
    let mut warn = warn_of_hidden_matches(store);
    let matches = collect_path_matches(store, typed, &mut |wildcard| {
        let Wildcard::Matched { depth, glob, entry } = wildcard else {
            return warn(wildcard);
        };
        let tally = tallies.entry(depth).or_default();
        match vfs.key_of(entry.attr.ino).and_then(|key| glob.matched_by(&entry.name, &key)) {
            Some(MatchedBy::Bytes) => tally.by_bytes += 1,
            Some(MatchedBy::HexDigits) => {
                tally.by_digits += 1;
                tally.example.get_or_insert_with(|| entry.display_path());
            }
            None => {}
        }
    })?;
    for Tally { by_bytes, by_digits, example } in tallies.into_values() {
        if let Some(example) = example.filter(|_| by_bytes > 0 && !matches.is_empty()) {
            store.add_unsafe(vec![format!(
                "{}: matches the bytes of {}, but only hex digits of {by_digits} more, such as {}",
                line(&shown),
                count(by_bytes, "key"),
                line(&example)
            )]);
        }
    }
    Ok(matches)
}

/// The effect of a component that has a wildcard.
#[derive(Clone, Copy)]
enum Wildcard<'a> {
    /// The component with the index `depth` has selected `entry` as a glob.
    Matched { depth: usize, glob: &'a KeyGlob, entry: &'a PathEntry },
    /// The component is the name of `entry` in `parent`, and so selects nothing else.
    Named { parent: &'a PathEntry, entry: &'a PathEntry },
}

type OnWildcard<'a> = &'a mut dyn FnMut(Wildcard<'_>);

/// The number of entries that a command may still compare with names that have a wildcard. Without
/// a limit, naming each key of a bucket of such keys would take quadratic time.
static COMPARISONS_LEFT: AtomicU64 = AtomicU64::new(1_000_000);

/// Returns a callback that warns, once, of a name that hides other matches of its glob.
fn warn_of_hidden_matches(store: &Store) -> impl FnMut(Wildcard<'_>) {
    let mut has_warned = false;
    move |wildcard| {
        if let Wildcard::Named { parent, entry } = wildcard
            && !has_warned
            && let Some(other) = find_hidden_match(store, parent, entry)
        {
            has_warned = true;
            let warning = Message::warning(format!(
                "{} exists, so it is not taken as a glob, and does not select keys such as {}",
                entry.path.maybe_quote(),
                other.maybe_quote()
            ));
            let ls = CommandLine::on("ls", store.path()).arg(parent.display_path());
            logging::warn(warning.with_all([
                Note::hint("to select only this key, put the wildcard in brackets, as in [*]"),
                Note::hint("to select the others, give their names from this list").run(ls),
            ]));
        }
    }
}

/// Returns the path of another entry of `parent` that the name of `entry` matches as a glob.
fn find_hidden_match(store: &Store, parent: &PathEntry, entry: &PathEntry) -> Option<String> {
    let vfs = store.vfs();
    let glob = KeyGlob::new(&entry.name, vfs.options().view.names).ok()??;
    let mut hidden = None;
    // The entry itself is readable, so damage next to it is no reason to fail.
    let _ = list_candidates(store, parent, &glob, &mut |DirEntry { name, attr, .. }| {
        if COMPARISONS_LEFT.load(Ordering::Relaxed) == 0 {
            return ControlFlow::Break(());
        }
        COMPARISONS_LEFT.fetch_sub(1, Ordering::Relaxed);
        let is_other = !matches!(name, b"." | b"..") && name != entry.name;
        if is_other && glob.matches(name, || vfs.key_of(attr.ino)) {
            hidden = Some(parent.path_of(name));
            return ControlFlow::Break(());
        }
        ControlFlow::Continue(())
    });
    hidden
}

fn collect_matches(
    store: &Store,
    typed: &OsStr,
    on_wildcard: OnWildcard<'_>,
) -> Result<Vec<PathEntry>> {
    let mut matches = Vec::new();
    for_each_match(store, root(store)?, typed, on_wildcard, &mut |entry| {
        matches.push(entry);
        ControlFlow::Continue(())
    })?;
    Ok(matches)
}

/// Like [`collect_matches`], without spellings.
fn collect_path_matches(
    store: &Store,
    typed: &OsStr,
    on_wildcard: OnWildcard<'_>,
) -> Result<Vec<PathEntry>> {
    let mut matches = Vec::new();
    for_each_path_match(store, root(store)?, typed, on_wildcard, &mut |entry| {
        matches.push(entry);
        ControlFlow::Continue(())
    })?;
    Ok(matches)
}

/// Calls `each` with the entries below `root` that `typed` matches, until it breaks. Unlike
/// [`find`], this does not keep the matches of the last component in memory.
///
/// # Errors
/// As [`find`].
pub fn find_each(
    store: &Store,
    root: PathEntry,
    typed: &OsStr,
    each: &mut dyn FnMut(PathEntry) -> ControlFlow<()>,
) -> Result<()> {
    let mut has_match = false;
    for_each_match(store, root, typed, &mut warn_of_hidden_matches(store), &mut |entry| {
        has_match = true;
        each(entry)
    })?;
    if !has_match {
        return Err(not_found_failure(store, typed));
    }
    Ok(())
}

/// Returns true if `typed` matches one key below `root`, and nothing else.
pub fn is_one_key(store: &Store, root: &PathEntry, typed: &OsStr) -> bool {
    let mut matches = Vec::new();
    let found = for_each_match(store, root.clone(), typed, &mut |_| {}, &mut |entry| {
        matches.push(entry);
        if matches.len() < 2 { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    });
    found.is_ok() && matches!(&matches[..], [entry] if !entry.is_bucket())
}

/// Calls `each` with the entries that `typed` matches as a path, or else with those that it spells.
fn for_each_match(
    store: &Store,
    root: PathEntry,
    typed: &OsStr,
    on_wildcard: OnWildcard<'_>,
    each: &mut dyn FnMut(PathEntry) -> ControlFlow<()>,
) -> Result<()> {
    let mut has_match = false;
    let as_path = for_each_path_match(store, root.clone(), typed, on_wildcard, &mut |entry| {
        has_match = true;
        each(entry)
    });
    // Damage may hide a match. `..` is refused only in a path, not in a key's own text.
    if has_match || (as_path.is_err() && !has_dot_dot(typed)) {
        return as_path;
    }
    let spelled = find_spelled(store, typed)?;
    if spelled.is_empty() {
        return as_path;
    }
    let mut flow = ControlFlow::Continue(());
    for reading in spelled {
        let path = OsStr::from_bytes(&reading.path);
        for_each_path_match(store, root.clone(), path, on_wildcard, &mut |entry| {
            flow = each(entry);
            flow
        })?;
        if flow.is_break() {
            break;
        }
    }
    Ok(())
}

/// Returns the readings of `typed` with the usual spellings, unless it is an etcd key.
pub fn readings(store: &Store, typed: &OsStr) -> Option<Readings> {
    let is_etcd_key = resolve_etcd_key(store, typed) != typed;
    (!is_etcd_key).then(|| spelling::read(&store.vfs(), typed.as_bytes(), Spellings::Usual))
}

/// Returns the reading of `typed` whose spellings lead further than `typed` does as a path.
///
/// # Errors
/// There are several.
pub fn sole_spelling(store: &Store, typed: &OsStr) -> Result<Option<Reading>> {
    let Some(Readings { exact: None, mut spelled }) = readings(store, typed) else {
        return Ok(None);
    };
    if spelled.len() > 1 {
        let what = format!("{} spells {}", typed.maybe_quote(), shown_paths(&spelled, " and "));
        return Err(Failure::new(what, "give one of these paths"));
    }
    Ok(spelled.pop())
}

/// Returns the paths of `readings` for a message.
pub fn shown_paths(readings: &[Reading], separator: &str) -> String {
    let paths = readings.iter().map(|reading| OsStr::from_bytes(&reading.path).maybe_quote());
    paths.map(|path| path.to_string()).collect::<Vec<_>>().join(separator)
}

/// Returns the paths that `typed` spells: at most one, or one for each bucket that a glob before
/// the spelling matches. They may end in a glob, or in names that do not exist.
///
/// # Errors
/// As [`sole_spelling`].
pub fn find_spelled(store: &Store, typed: &OsStr) -> Result<Vec<Reading>> {
    find_spelled_in_end(store, typed, typed.len())
}

/// Like [`find_spelled`], if all but the last `end_len` bytes of `typed` exist. The limit ends the
/// recursion if a damaged bucket lists an entry that a lookup does not find.
fn find_spelled_in_end(store: &Store, typed: &OsStr, end_len: usize) -> Result<Vec<Reading>> {
    let sole = sole_spelling(store, typed)?;
    let Some(reading) = sole.clone().or_else(|| readings(store, typed)?.exact) else {
        return Ok(Vec::new());
    };
    let missing = &reading.path[reading.path.len() - reading.missing_len..];
    let name = spelling::texts_at_start(missing).next().unwrap_or_default();
    let after = missing.get(name.len() + 1..).unwrap_or_default();
    if !has_wildcard(name) || missing.len() > end_len || from_first_name(after).is_empty() {
        return Ok(Vec::from_iter(sole));
    }
    let glob = OsStr::from_bytes(&reading.path[..reading.path.len() - after.len()]);
    let mut spelled = Vec::new();
    for bucket in collect_path_matches(store, glob, &mut |_| {})? {
        let path = [bucket.with_whole_path(&store.vfs()).path.as_bytes(), b"/", after].concat();
        let mut below = find_spelled_in_end(store, OsStr::from_bytes(&path), after.len())?;
        if below.is_empty() && sole.is_some() {
            below.push(Reading { path, missing_len: after.len(), has_decimal: false });
        }
        for found in &mut below {
            found.has_decimal |= reading.has_decimal;
        }
        spelled.extend(below);
    }
    Ok(spelled)
}

fn has_wildcard(name: &[u8]) -> bool {
    name.iter().any(|&byte| WILDCARDS.contains(&byte.into()))
}

/// Returns an entry that the first new name in `typed` would match as a glob, except for `ignored`.
pub fn glob_match_of_new_name(
    store: &Store,
    typed: &OsStr,
    ignored: &[PathEntry],
) -> Option<PathEntry> {
    if !has_wildcard(typed.as_bytes()) {
        return None;
    }
    let (bucket, missing) = nearest_bucket(store, typed).ok()?;
    let name = spelling::texts_at_start(&missing).next()?;
    let mut found = None;
    // An invalid glob is a valid name.
    let _ = match_component(store, &bucket, name, &mut |entry, glob| {
        if glob.is_none() || ignored.iter().any(|other| other.path == entry.path) {
            return ControlFlow::Continue(());
        }
        found = Some(entry);
        ControlFlow::Break(())
    });
    found
}

fn for_each_path_match(
    store: &Store,
    root: PathEntry,
    typed: &OsStr,
    on_wildcard: OnWildcard<'_>,
    each: &mut dyn FnMut(PathEntry) -> ControlFlow<()>,
) -> Result<()> {
    refuse_dot_dot(store, typed)?;
    let path = resolve_etcd_key(store, typed);
    let names = path_components(&path);
    if names.is_empty() {
        let _ = each(root);
        return Ok(());
    }
    let mut buckets = vec![root];
    // Damage in one bucket must not hide the matches in the next ones.
    let mut result = Ok(());
    let mut flow = ControlFlow::Continue(());
    for (depth, name) in names.iter().enumerate() {
        let is_last_component = depth + 1 == names.len();
        let accepts_keys = is_last_component && !requires_bucket(&path);
        for parent in std::mem::take(&mut buckets) {
            result = result.and(match_component(store, &parent, name, &mut |entry, glob| {
                if !accepts_keys && !entry.is_bucket() {
                    return flow;
                }
                match glob {
                    Some(glob) => on_wildcard(Wildcard::Matched { depth, glob, entry: &entry }),
                    None if has_wildcard(name) => {
                        on_wildcard(Wildcard::Named { parent: &parent, entry: &entry });
                    }
                    None => {}
                }
                if is_last_component {
                    flow = each(entry);
                } else {
                    buckets.push(entry);
                }
                flow
            }));
            if flow.is_break() {
                return result;
            }
        }
    }
    result
}

/// Finds the one entry that `typed` names.
///
/// # Errors
/// As [`find`], and if it matches several.
pub fn find_one(store: &Store, typed: &OsStr) -> Result<PathEntry> {
    let mut matches = find(store, typed)?;
    if matches.len() == 1
        && let Some(entry) = matches.pop()
    {
        return Ok(entry);
    }
    let shown = typed.to_string_lossy();
    Err(Failure::new(format!("{} matches {} entries", line(&shown), matches.len()), "name one"))
}

/// Calls `each` with the entries of `parent` that `name` matches, until it breaks. `each` also gets
/// the glob, unless the entry has exactly this name.
fn match_component(
    store: &Store,
    parent: &PathEntry,
    name: &[u8],
    each: &mut dyn FnMut(PathEntry, Option<&KeyGlob>) -> ControlFlow<()>,
) -> Result<()> {
    let vfs = store.vfs();
    let to_failure = |e| vfs_failure(store, &parent.display_path(), &e);
    match lookup_child(&vfs, parent, name) {
        Ok(child) => {
            let _ = each(child, None);
            return Ok(());
        }
        Err(Error::NotFound) => {}
        Err(e) => return Err(to_failure(e)),
    }
    let Some(glob) = KeyGlob::new(name, vfs.options().view.names)? else {
        return Ok(());
    };
    let mut select = |DirEntry { name, attr, .. }: DirEntry<'_>| {
        if matches!(name, b"." | b"..") || !glob.matches(name, || vfs.key_of(attr.ino)) {
            return ControlFlow::Continue(());
        }
        each(parent.child(name, attr), Some(&glob))
    };
    list_candidates(store, parent, &glob, &mut select).map_err(to_failure)
}

/// Calls `each` with the entries of `parent` that `glob` can match, and possibly with others.
fn list_candidates(
    store: &Store,
    parent: &PathEntry,
    glob: &KeyGlob,
    each: &mut dyn FnMut(DirEntry<'_>) -> ControlFlow<()>,
) -> vfs::Result<()> {
    // Corruption can put a key where a seek misses it.
    match glob.key_prefixes().filter(|_| !store.has_failed_check()) {
        Some(prefixes) => store.vfs().readdir_prefixes(parent.attr.ino, &prefixes, each),
        None => store.vfs().readdir(parent.attr.ino, 0, each),
    }
}

/// Calls `each` with the entries of a bucket, until it breaks.
///
/// # Errors
/// As [`Vfs::readdir`]: damage is reported after all readable entries.
pub fn for_each_child(
    vfs: &Vfs,
    bucket: &PathEntry,
    each: &mut dyn FnMut(PathEntry) -> ControlFlow<()>,
) -> vfs::Result<()> {
    vfs.readdir(bucket.attr.ino, 0, &mut |entry| {
        if entry.name == b"." || entry.name == b".." {
            return ControlFlow::Continue(());
        }
        each(bucket.child(entry.name, entry.attr))
    })
}

/// Returns the failure for a path that does not exist.
pub fn not_found_failure(store: &Store, typed: &OsStr) -> Failure {
    let path = typed.to_string_lossy();
    let database = store.path().maybe_quote();
    let shown = path.maybe_quote();
    let what = format!("{database} has no {shown}");
    let relative_path = path.trim_start_matches('/');
    let exists = |path: &str| matches!(find_exact(store, path.as_ref()), Ok(Some(_)));
    if exists(resolve_etcd_key(store, typed).to_string_lossy().trim_end_matches('/')) {
        return Failure::new(what, "leave out the final slash, which means a bucket");
    }
    if exists(relative_path) {
        let next = "a leading slash means etcd's key; for the raw bucket, leave the slash out";
        return Failure::new(what, next);
    }
    if let Some(tree) = tree_name(store)
        && !relative_path.starts_with(tree)
        && let in_tree = format!("{tree}/{relative_path}")
        && find_matches(store, in_tree.as_ref()).is_ok_and(|matches| !matches.is_empty())
    {
        return Failure::new(what, format!("it is one of etcd's keys: {}", in_tree.maybe_quote()));
    }
    let next = match encoded_name_advice(store, typed) {
        Some(next) => next,
        None if has_dot_dot(typed) => {
            Note::hint("paths in a database cannot contain \"..\": give the path from the root")
        }
        None => {
            let spelled = sole_spelling(store, typed).ok().flatten();
            let path = spelled.as_ref().map_or(typed, |reading| OsStr::from_bytes(&reading.path));
            match nearest_bucket(store, path) {
                Ok((bucket, _)) => list_advice(store, &bucket),
                Err(failure) => return failure,
            }
        }
    };
    Failure::new(what, next)
}

/// Returns the last bucket on the way to `typed` that exists, and the rest of `typed` after it.
///
/// # Errors
/// The root bucket is damaged.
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
    match (e, escape_invalid_names(path, store.vfs().options().view.names)) {
        (Error::Invalid, Some(escaped)) => Failure::new(
            format!("{} is not the encoded name of a key", path.maybe_quote()),
            format!("for a key with that text, type {}", escaped.maybe_quote()),
        )
        .with(Note::hint("for other keys, see").run(CommandLine::new("name").flag("--help"))),
        _ => vfs_failure(store, path, e),
    }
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
    Note::hint(text).run(ls.arg(&bucket.path))
}

/// Returns the quoted paths of the existing entries that the missing path `typed` may mean, for the
/// hint of a command that does not accept this spelling.
pub fn find_existing(vfs: &Vfs, typed: &[u8]) -> Option<String> {
    [Spellings::Usual, Spellings::Guessed].into_iter().find_map(|spellings| {
        let mut spelled = spelling::read(vfs, typed, spellings).spelled;
        spelled.retain(|reading| reading.missing_len == 0);
        (!spelled.is_empty()).then(|| shown_paths(&spelled, " or "))
    })
}

/// Returns `typed` with each invalid name replaced by the encoded name of the key with that text.
/// Returns `None` if all names are valid.
pub fn escape_invalid_names(typed: &str, style: NameStyle) -> Option<String> {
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
