//! Resolves the paths and glob patterns that commands take. Every command uses this module.
//!
//! A path has the names that `ls` or `dump` prints. Empty components and `.` are ignored. A leading
//! slash marks one of etcd's keys, unless the database has no such keys or has that bucket.

use std::borrow::Cow;
use std::ffi::{OsStr, OsString};
use std::ops::ControlFlow;

use glob::Pattern;
use os_display::Quotable;

use super::vfs_failure;
use crate::bolt::text::is_text;
use crate::fs::overlay::{Ino, NodeKind};
use crate::fs::program::TREE;
use crate::fs::store::Store;
use crate::fs::vfs::{self, Attr, Error, Vfs};
use crate::host::failure::{Failure, Result};
use crate::host::text::visible::line;
use crate::value::codec::hex;
use crate::value::dump::path::printed_key;
use crate::value::ids;
use crate::value::name::{NameStyle, Parent};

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
        root.and_then(|root| lookup_child(&vfs, &root, name)).is_ok()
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
    Err(Failure::new(format!("{} matches {} entries", line(&shown), matches.len()), "Name one."))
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
                if is_match { each(entry) } else { ControlFlow::Continue(()) }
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
        return Failure::new(what, format!("It is one of etcd's keys: {}", in_tree.maybe_quote()));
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
    match (e, escape_invalid_names(path, store.vfs().options().view.names)) {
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
    let path = find_existing(&store.vfs(), typed)?;
    (path.as_bytes() != typed).then(|| format!("Use its encoded name: {}", path.maybe_quote()))
}

/// Returns the advice for a path that does not exist.
pub fn list_advice(store: &Store) -> String {
    format!("List the database: boltfs ls {}", store.path().maybe_quote())
}

// Matches a glob pattern against an entry: against the bytes of its key, or against its name.
//
// The name alone is not enough. In a series of keys with a text prefix and a binary suffix, the
// suffix decides by chance whether a key is named as text or in hex. A character class must not be
// tried on both: `[!a]*` would match the name `0x616c…` of the key `alice…`. The form of the
// pattern and the start of the key then decide which of the two is matched.

/// A pattern for one component of a path.
pub struct KeyPattern {
    /// The pattern as typed, for names.
    name: Pattern,
    form: Form,
    style: NameStyle,
    /// With `%XX` resolved, for a key that is text: `?` is one character.
    text: Option<Pattern>,
    /// Likewise for any other key: `?` is one byte. Bytes are matched as Latin-1 characters.
    bytes: Option<Pattern>,
}

/// The kind of a pattern, by its spelling.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Form {
    /// Matches names only. Examples: `0x*`, and `*%~*`, whose `%` is not an escape.
    Name,
    /// Starts with `0x` and a whole byte: matches names, and the hex digits of any binary key.
    Hex,
    /// Has no class: matches names and the bytes of keys alike.
    Either,
    /// Only wildcards and hex digits, such as `*0[12]`: matches the name of a key that does not
    /// start with text, and the bytes of any other.
    Digits,
    /// Matches the bytes of keys only.
    Key,
}

impl Form {
    fn of(typed: &str) -> Form {
        let starts_with_byte = |digits: &str| {
            digits.get(..2).map(str::to_ascii_lowercase).and_then(hex::decode).is_some()
        };
        let is_hex_or_wildcard = |c| matches!(c, '0'..='9' | 'a'..='f') || "*?[]!-".contains(c);
        match typed.strip_prefix("0x") {
            Some(digits) if starts_with_byte(digits) => Form::Hex,
            Some(_) => Form::Name,
            // The first rule that applies decides. A `%` that is no escape occurs only in a name.
            None if !typed.split('%').skip(1).all(starts_with_byte) => Form::Name,
            None if !typed.contains('[') => Form::Either,
            None if typed.chars().all(is_hex_or_wildcard) && !has_dash_outside_class(typed) => {
                Form::Digits
            }
            None => Form::Key,
        }
    }
}

impl KeyPattern {
    /// Parses `typed`, for names in `style`. Returns `None` if it has no wildcard, or is not a
    /// valid pattern.
    pub fn new(typed: &[u8], style: NameStyle) -> Option<KeyPattern> {
        let typed = str::from_utf8(typed).ok()?;
        if !typed.contains(['*', '?', '[']) {
            return None;
        }
        let unescaped = unescape(typed.as_bytes());
        let text = str::from_utf8(&unescaped).ok();
        // As bytes, `[é]` would match half of many other characters.
        let is_bytewise =
            typed.split('[').skip(1).all(|s| s.split(']').next().is_some_and(str::is_ascii));
        let bytes = is_bytewise.then(|| as_characters(&unescaped));
        Some(KeyPattern {
            name: Pattern::new(typed).ok()?,
            form: Form::of(typed),
            style,
            text: text.and_then(|text| Pattern::new(text).ok()),
            bytes: bytes.and_then(|bytes| Pattern::new(&bytes).ok()),
        })
    }

    /// Returns true if the pattern selects the entry `name`. `key` supplies the entry's key,
    /// and is called only if the name does not decide.
    pub fn matches(&self, name: &[u8], key: impl FnOnce() -> Option<Vec<u8>>) -> bool {
        let typed = self.name.as_str();
        if typed == "*" {
            return true;
        }
        let by_name = self.name.matches(&String::from_utf8_lossy(name));
        let name_is_unescaped = !name.starts_with(b"0x") && !name.contains(&b'%');
        if name_is_unescaped && !typed.contains('%') {
            return by_name;
        }
        key().map_or(by_name, |key| self.selects(name, &key, by_name))
    }

    /// Returns true if the pattern selects `key`. `by_name` is true if it matches `name`.
    fn selects(&self, name: &[u8], key: &[u8], by_name: bool) -> bool {
        let matches_hex = || !is_text(key) && self.name.matches(&format!("0x{}", hex::encode(key)));
        let has_negated_class = self.name.as_str().contains("[!");
        match self.form {
            Form::Name => by_name,
            Form::Hex => by_name || matches_hex(),
            Form::Either => by_name || self.matches_key(key),
            Form::Digits | Form::Key if self.has_suffix(name, key) => {
                by_name || (!has_negated_class && self.matches_key(key))
            }
            Form::Digits if !starts_with_text(key) => {
                // With a negated class, both the name and the bytes must match.
                by_name && (!has_negated_class || self.matches_key(key))
            }
            Form::Digits | Form::Key => self.matches_key(key),
        }
    }

    /// Returns true if `name` is more than a spelling of `key`, as `0x00ff.bak` is.
    fn has_suffix(&self, name: &[u8], key: &[u8]) -> bool {
        let is_name = |parent| self.style.encode(key, parent) == name;
        let is_spelling =
            name.starts_with(b"0x") || is_name(Parent::Other) || is_name(Parent::Root);
        self.style.is_derived(key) || !is_spelling
    }

    fn matches_key(&self, key: &[u8]) -> bool {
        match (&self.bytes, &self.text) {
            (Some(bytes), _) if !is_text(key) => bytes.matches(&as_characters(key)),
            (_, Some(text)) => text.matches(&String::from_utf8_lossy(key)),
            (_, None) => false,
        }
    }
}

fn starts_with_text(key: &[u8]) -> bool {
    key.utf8_chunks()
        .next()
        .and_then(|chunk| chunk.valid().chars().next())
        .is_some_and(|c| !c.is_control())
}

fn has_dash_outside_class(typed: &str) -> bool {
    typed.split(']').filter_map(|part| part.split('[').next()).any(|part| part.contains('-'))
}

/// Replaces each `%XX` in a pattern by its byte, which never becomes a wildcard.
fn unescape(mut typed: &[u8]) -> Vec<u8> {
    let mut pattern = Vec::new();
    while let [first, rest @ ..] = typed {
        if *first == b'%'
            && let Some((digits, after)) = rest.split_at_checked(2)
            && let Some(decoded) = hex::decode(digits.to_ascii_lowercase())
        {
            match decoded[..] {
                [byte @ (b'*' | b'?' | b'[' | b']')] => pattern.extend([b'[', byte, b']']),
                _ => pattern.extend(decoded),
            }
            typed = after;
        } else {
            pattern.push(*first);
            typed = rest;
        }
    }
    pattern
}

fn as_characters(bytes: &[u8]) -> String {
    bytes.iter().copied().map(char::from).collect()
}

// Finds the encoded name of a key that a user typed as the application sees it: with its slashes,
// with a plain `%`, or as a decimal ID.

/// Maximum number of lookups in one search: a database can match a path in very many ways.
const MAX_LOOKUPS: usize = 10_000;

/// Returns the path of an existing entry that `typed` can mean.
pub fn find_existing(vfs: &Vfs, typed: &[u8]) -> Option<String> {
    let typed = typed.strip_prefix(b"/").unwrap_or(typed);
    // Each item is a directory, its encoded path, and the part of `typed` to look up in it.
    let mut stack = vec![(Ino::ROOT, Vec::new(), typed)];
    let mut lookups = 0;
    while let Some((dir, path, rest)) = stack.pop() {
        // A slash may separate two names or be part of a key, so each one is tried as an end.
        let slashes = (0..rest.len()).filter(|&at| rest.get(at) == Some(&b'/'));
        for end in slashes.chain([rest.len()]) {
            let (key, after) = rest.split_at_checked(end)?;
            let after = after.get(1..).unwrap_or_default();
            for name in candidate_names(key, vfs.options().view.names, dir.is_root()) {
                if lookups == MAX_LOOKUPS {
                    return None;
                }
                lookups += 1;
                let Ok(attr) = vfs.lookup(dir, &name) else {
                    continue;
                };
                let entry_path = [&path[..], &name].concat();
                if after.is_empty() {
                    return String::from_utf8(entry_path).ok();
                }
                if attr.kind == NodeKind::Directory {
                    stack.push((attr.ino, [&entry_path[..], b"/"].concat(), after));
                }
            }
        }
    }
    None
}

/// Returns the file names that `typed` can mean.
fn candidate_names(typed: &[u8], style: NameStyle, at_root: bool) -> Vec<Vec<u8>> {
    let lower = typed.to_ascii_lowercase();
    let mut keys = vec![typed.to_vec(), [b"/", typed].concat()];
    keys.extend(ids::binary_keys(typed));
    // Hex in upper case, without its prefix, or with the dashes of a UUID.
    let mut digits = lower.strip_prefix(b"0x").unwrap_or(&lower).to_vec();
    digits.retain(|&byte| byte != b'-');
    if let Some(key) = hex::decode(digits) {
        keys.push(key);
    }

    let mut names = vec![typed.to_vec()];
    for key in &keys {
        names.push(style.encode(key, Parent::root_if(at_root)));
    }
    names.dedup();
    names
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
