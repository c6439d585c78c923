//! Resolves the paths and glob patterns that commands take. Every command uses this module.
//!
//! A path has the names that `ls` or `dump` prints. Empty components and `.` are ignored. A leading
//! slash marks one of etcd's keys, unless the database has no such keys or has that bucket.

mod pattern;
mod spelling;

use std::borrow::Cow;
use std::ffi::{OsStr, OsString};
use std::ops::ControlFlow;

use os_display::Quotable;

use super::vfs_failure;
use crate::fs::overlay::{Ino, NodeKind};
use crate::fs::program::TREE;
use crate::fs::store::Store;
use crate::fs::vfs::{self, Attr, Error, Vfs};
use crate::host::failure::{Failure, Result};
use crate::host::text::visible::line;
use crate::value::dump::path::printed_key;
use crate::value::name::Parent;
use pattern::KeyPattern;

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
        Ok(PathEntry {
            dir: ino,
            name: Vec::new(),
            path: String::new(),
            attr: vfs.getattr(ino)?,
        })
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
        PathEntry {
            dir: self.attr.ino,
            name: name.to_vec(),
            path: self.path_of(name),
            attr,
        }
    }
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

/// Returns the name of the application's key tree (`.etcd`), if the database has one.
pub fn tree_name(store: &Store) -> Option<&'static str> {
    store.vfs().program().map(|_| TREE)
}

/// Returns `typed`, prefixed with the key tree if it is an etcd key such as `/registry/…`.
pub fn resolve_etcd_key<'a>(store: &Store, typed: &'a OsStr) -> Cow<'a, OsStr> {
    let vfs = store.vfs();
    let is_in_root = |name: &[u8]| {
        let root = PathEntry::root(&vfs, Ino::ROOT);
        root.and_then(|root| lookup_child(&vfs, &root, name))
            .is_ok()
    };
    let has_slash = typed.as_encoded_bytes().starts_with(b"/");
    match (path_components(typed).first(), tree_name(store)) {
        (Some(first), Some(tree))
            if has_slash && !is_in_root(first) && is_in_root(tree.as_bytes()) =>
        {
            let mut path = OsString::from(tree);
            path.push(typed);
            Cow::Owned(path)
        }
        _ => Cow::Borrowed(typed),
    }
}

/// Returns the entry `name` of `parent`. The entry has the name that a mount shows, also if `name`
/// is in another style, or is the whole name of a long key.
///
/// # Errors
/// [`Error::NotFound`], or damage.
pub fn lookup_child(vfs: &Vfs, parent: &PathEntry, name: &[u8]) -> vfs::Result<PathEntry> {
    let dir = parent.attr.ino;
    match vfs.lookup(dir, name) {
        Err(Error::NotFound | Error::NameTooLong) => {}
        found => return found.map(|attr| parent.child(name, attr)),
    }
    let level = Parent::root_if(dir.undecoded().unwrap_or(dir).is_root());
    let key = printed_key(name, level).ok_or(Error::NotFound)?;
    let shown_name = vfs.options().view.names.encode(&key, level);
    let attr = vfs.lookup(dir, &shown_name)?;
    // Two long keys can have the same shortened name.
    if vfs.key_of(attr.ino) != Some(key) {
        return Err(Error::NotFound);
    }
    Ok(parent.child(&shown_name, attr))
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

/// Returns the entry at `path`, if it exists. Patterns are not expanded.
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
    Ok(Some(entry))
}

/// Like [`lookup`], with an error message for the user.
///
/// # Errors
/// A bucket on the path is damaged.
pub fn find_exact(store: &Store, path: &OsStr) -> Result<Option<PathEntry>> {
    lookup(&store.vfs(), path).map_err(|e| vfs_failure(store, &path.to_string_lossy(), &e))
}

/// Returns the entries that `typed` matches. `*`, `?` and `[…]` are wildcards, unless an entry has
/// exactly that name. They match names, and the bytes of keys.
///
/// # Errors
/// Nothing matches, or a bucket on the path is damaged.
pub fn find(store: &Store, typed: &OsStr) -> Result<Vec<PathEntry>> {
    let matches = find_matches(store, typed)?;
    if matches.is_empty() {
        return Err(not_found_failure(store, typed));
    }
    Ok(matches)
}

/// Like [`find`], but the result may be empty.
///
/// # Errors
/// A bucket on the path is damaged.
pub fn find_matches(store: &Store, typed: &OsStr) -> Result<Vec<PathEntry>> {
    let mut matches = Vec::new();
    for_each_match(store, root(store)?, typed, &mut |entry| {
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
    for_each_match(store, root, typed, &mut |entry| {
        has_match = true;
        each(entry)
    })?;
    if !has_match {
        return Err(not_found_failure(store, typed));
    }
    Ok(())
}

fn for_each_match(
    store: &Store,
    root: PathEntry,
    typed: &OsStr,
    each: &mut dyn FnMut(PathEntry) -> ControlFlow<()>,
) -> Result<()> {
    let vfs = store.vfs();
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
        for parent in std::mem::take(&mut buckets) {
            let search_result = match_component(&vfs, &parent, name, &mut |entry| {
                if is_last_component {
                    flow = each(entry);
                } else if entry.is_bucket() {
                    buckets.push(entry);
                }
                flow
            });
            result = result
                .and(search_result.map_err(|e| vfs_failure(store, &parent.display_path(), &e)));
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
    Err(Failure::new(
        format!("{} matches {} entries", line(&shown), matches.len()),
        "Name one.",
    ))
}

/// Calls `each` with the entries of `parent` that `name` matches, until it breaks.
fn match_component(
    vfs: &Vfs,
    parent: &PathEntry,
    name: &[u8],
    each: &mut dyn FnMut(PathEntry) -> ControlFlow<()>,
) -> vfs::Result<()> {
    match lookup_child(vfs, parent, name) {
        Ok(child) => {
            let _ = each(child);
        }
        Err(Error::NotFound) => {
            let Some(pattern) = KeyPattern::new(name, vfs.options().view.names) else {
                return Ok(());
            };
            for_each_child(vfs, parent, &mut |entry| {
                let is_match = pattern.matches(&entry.name, || vfs.key_of(entry.attr.ino));
                if is_match {
                    each(entry)
                } else {
                    ControlFlow::Continue(())
                }
            })?;
        }
        Err(e) => return Err(e),
    }
    Ok(())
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
    // Without quotes, final dots would be taken for the end of the sentence.
    let shown = path.maybe_quote().force(path.ends_with('.'));
    let what = format!("{database} has no {shown}");
    let relative_path = path.trim_start_matches('/');
    if let Some(tree) = tree_name(store)
        && !relative_path.starts_with(tree)
        && let in_tree = format!("{tree}/{relative_path}")
        && find_matches(store, in_tree.as_ref()).is_ok_and(|matches| !matches.is_empty())
    {
        return Failure::new(
            what,
            format!("It is one of etcd's keys: {}", in_tree.maybe_quote()),
        );
    }
    let next = match encoded_name_advice(store, typed) {
        Some(next) => next,
        None if path_components(typed).contains(&&b".."[..]) => {
            "Paths in a database cannot contain \"..\": give the path from the root.".to_owned()
        }
        None => list_advice(store),
    };
    Failure::new(what, next)
}

/// Returns the failure for a `path` that cannot be created, with its encoded name if that helps.
pub fn creation_failure(store: &Store, path: &str, e: &Error) -> Failure {
    match (
        e,
        spelling::escape_invalid_names(path, store.vfs().options().view.names),
    ) {
        (Error::Invalid, Some(escaped)) => Failure::new(
            format!("{} is not the encoded name of a key", path.maybe_quote()),
            format!(
                "For a key with that text, type {}. For other keys see: boltfs name --help",
                escaped.maybe_quote()
            ),
        ),
        _ => vfs_failure(store, path, e),
    }
}

/// Returns advice with the encoded name, if `typed` is another spelling of an existing key.
pub fn encoded_name_advice(store: &Store, typed: &OsStr) -> Option<String> {
    let typed = typed.as_encoded_bytes();
    let typed = typed.strip_prefix(b".boltfs/decoded/").unwrap_or(typed);
    let path = spelling::find_existing(&store.vfs(), typed)?;
    (path.as_bytes() != typed).then(|| format!("Use its encoded name: {}", path.maybe_quote()))
}

/// Returns the advice for a path that does not exist.
pub fn list_advice(store: &Store) -> String {
    format!(
        "List the database: boltfs ls {}",
        store.path().maybe_quote()
    )
}
