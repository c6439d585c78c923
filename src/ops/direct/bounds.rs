//! Gives `ls --from` and `--to` their meaning.
//!
//! A listing is a sequence of parts: the entries that its operands select. A bucket stands for its
//! contents, unless it is listed itself. A bound is one of two things:
//!
//! - A path that the listing prints, or would print if the key existed. It is one position in the
//!   whole listing, so the last line of a page leads to the next page.
//! - Any other text is the name of a key, which limits each part on its own.
//!
//! A path is compared with the parts, and not looked up: its key may have been deleted meanwhile.

use std::ffi::{OsStr, OsString};
use std::ops::Range;

use super::path::{PathEntry, path_components, requires_bucket, resolve_etcd_key, tree_name};
use super::range::{sample_keys, sample_ranges, sort_key};
use crate::bolt::live::KeyRange;
use crate::bolt::text::is_text;
use crate::fs::program::is_tree;
use crate::fs::store::Store;
use crate::host::failure::{Failure, Result};
use crate::host::terminal::message::Note;
use crate::host::text::plural::count;
use crate::host::text::quote::Quotable;
use crate::value::bound::{Mismatch, RangeEnd, Spelling, mismatch};
use crate::value::codec::hex;
use crate::value::dump::path::{PathError, decode_name};
use crate::value::glob::KeyGlob;
use crate::value::name::Parent;

/// The entries that the operands of `ls` select, in ascending order.
pub struct Listing<'a> {
    store: &'a Store,
    /// Buckets are listed themselves, not their contents.
    is_flat: bool,
    /// Each operand, and the indexes of its parts.
    operands: Vec<(&'a OsStr, Range<usize>)>,
    /// The entries, with the paths that are printed.
    pub parts: Vec<PathEntry>,
}

/// A bound with its meaning in one [`Listing`].
pub struct ListBound {
    end: RangeEnd,
    /// The parts that the bound falls into; empty between two parts, and all parts for a name.
    parts: Range<usize>,
    /// The key that limits these parts; `None` if they are listed in full.
    key: Option<Vec<u8>>,
    /// The bound has the mark of only one of etcd's key `a%` and the directory `a/` after it, and
    /// the other one is outside of the range.
    has_namesake_outside: bool,
}

/// The position of a path in a listing.
enum Position {
    /// The last name is compared with the keys of these parts.
    Inside(Range<usize>),
    /// The path is that of these parts, or lies between two.
    At(Range<usize>),
}

impl<'a> Listing<'a> {
    /// Starts a listing without operands.
    pub fn new(store: &'a Store, is_flat: bool) -> Listing<'a> {
        Listing { store, is_flat, operands: Vec::new(), parts: Vec::new() }
    }

    /// Adds an operand, and the `entries` that it selects.
    pub fn push(&mut self, operand: &'a OsStr, entries: Vec<PathEntry>) {
        let (vfs, start) = (self.store.vfs(), self.parts.len());
        self.parts.extend(entries.into_iter().map(|entry| entry.with_whole_path(&vfs)));
        self.operands.push((operand, start..self.parts.len()));
    }

    fn shows_contents(&self, part: &PathEntry) -> bool {
        part.is_bucket() && !self.is_flat
    }

    /// Returns the meaning of the bound `typed`.
    ///
    /// # Errors
    /// The bound names no key. Without `force`, also if it has another form than the listed keys.
    pub fn bound(&self, typed: &OsStr, end: RangeEnd, force: bool) -> Result<ListBound> {
        let all = 0..self.parts.len();
        let as_name = || (typed.as_encoded_bytes(), Position::Inside(all.clone()));
        let (name, position) = self.locate(typed).unwrap_or_else(as_name);
        let compared = match &position {
            Position::Inside(parts) => &self.parts[parts.clone()],
            // The key does not exist, so its neighbors show the form of the keys.
            Position::At(parts) if parts.is_empty() => {
                &self.parts[parts.start.saturating_sub(1)..all.end.min(parts.end + 1)]
            }
            Position::At(_) => &[],
        };
        let is_segment =
            !compared.is_empty() && compared.iter().all(|part| part.attr.ino.is_in_key_tree());
        let key = key_of_name(name, is_segment).map_err(|next| {
            Failure::new(format!("{} is not the name of a key", typed.maybe_quote()), next)
        })?;
        if !force {
            if is_segment && is_etcd_path(name) {
                return Err(Failure::new(
                    format!("{} {} is not a path of this listing", flag(end), typed.maybe_quote()),
                    "give a path that this command prints, or only its last name",
                ));
            }
            let is_plain = is_text(&key) && (key == name || !name.starts_with(b"0x"));
            let spelling = if is_plain { Spelling::Text } else { Spelling::Bytes };
            for sample in self.samples(compared, &key) {
                if let Some(found) = mismatch(&key, spelling, end, &sample) {
                    return Err(mismatch_failure(typed, name, end, spelling, &found));
                }
            }
        }
        let has_namesake_outside = is_segment
            && match end {
                RangeEnd::Lower => requires_bucket(typed),
                RangeEnd::Upper => {
                    !requires_bucket(typed) && name.len() > 1 && name.ends_with(b"%")
                }
            };
        let (parts, key) = match position {
            Position::Inside(parts) => (parts, Some(key)),
            Position::At(parts) => (parts, None),
        };
        Ok(ListBound { end, parts, key, has_namesake_outside })
    }

    /// Verifies that the path `typed`, whose meaning is `bound`, cannot be meant to limit each
    /// bucket. Only a listing without `--limit` needs this: for a page, the path is a position.
    ///
    /// # Errors
    /// The path lies in one listed bucket, and its last name is a key of another one.
    pub fn verify_one_meaning(&self, typed: &OsStr, bound: &ListBound) -> Result<()> {
        let (Some(key), Some(name)) = (&bound.key, path_components(typed).pop()) else {
            return Ok(());
        };
        let vfs = self.store.vfs();
        let own = &self.parts[bound.parts.clone()];
        let is_other_bucket = |part: &&PathEntry| {
            self.shows_contents(part) && own.iter().all(|own| own.attr.ino != part.attr.ino)
        };
        let outside = self.parts[..bound.parts.start].iter().chain(&self.parts[bound.parts.end..]);
        let Some(other) =
            outside.filter(is_other_bucket).find(|part| sample_keys(&vfs, part, key).contains(key))
        else {
            return Ok(());
        };
        let flag = flag(bound.end);
        let what = format!(
            "{flag} {} is ambiguous: {} has a key of that name too",
            typed.maybe_quote(),
            other.display_path().maybe_quote()
        );
        let name = String::from_utf8_lossy(name);
        let next = format!("to limit each bucket, give only the name: {}", name.maybe_quote());
        Err(Failure::new(what, next)
            .with(Note::hint("for one position in the whole listing, add --force")))
    }

    /// Returns a sample of the keys that `key` is compared with, for each bucket of `parts`.
    fn samples(&self, parts: &[PathEntry], key: &[u8]) -> impl Iterator<Item = Vec<Vec<u8>>> {
        let vfs = self.store.vfs();
        let are_siblings = |a: &PathEntry, b: &PathEntry| {
            a.dir == b.dir && !self.shows_contents(a) && !self.shows_contents(b)
        };
        parts.chunk_by(are_siblings).map(move |siblings| match siblings {
            [bucket] if self.shows_contents(bucket) => sample_keys(&vfs, bucket, key),
            _ => siblings.iter().map(|entry| sort_key(&vfs, entry)).collect(),
        })
    }

    /// Returns the last name of `typed` and its position, if `typed` is a path of this listing.
    fn locate<'t>(&self, typed: &'t OsStr) -> Option<(&'t [u8], Position)> {
        let name = path_components(typed).pop()?;
        if !typed.as_encoded_bytes().contains(&b'/') {
            return None;
        }
        let without_slash = || {
            let mut path = OsString::from(format!("{}/%noslash/", tree_name(self.store)?));
            path.push(typed);
            self.position(&path).filter(|_| !typed.as_encoded_bytes().starts_with(b"/"))
        };
        Some((name, self.position(&resolve_etcd_key(self.store, typed)).or_else(without_slash)?))
    }

    fn position(&self, path: &OsStr) -> Option<Position> {
        let (names, keys) = (path_components(path), path_keys(path));
        let (_, parent) = keys.split_last()?;
        // A top-level bucket is printed as `name/`. `/name` is a key that starts with a slash.
        if parent.is_empty() && path.as_encoded_bytes().starts_with(b"/") {
            return None;
        }
        let mut has_sibling = false;
        for (index, part) in self.parts.iter().enumerate() {
            let part_keys = path_keys(part.path.as_ref());
            if self.shows_contents(part) {
                if part_keys == parent {
                    return Some(Position::Inside(index..index + 1));
                }
            } else if part_keys == keys && part.is_bucket() == requires_bucket(path) {
                return Some(Position::At(index..index + 1));
            } else {
                has_sibling |= part_keys.split_last().is_some_and(|(_, above)| above == parent);
            }
        }
        let in_operand = self.operands.iter().find_map(|(operand, parts)| {
            self.position_in_operand(&resolve_etcd_key(self.store, operand), parts, &names, &keys)
        });
        in_operand.or_else(|| has_sibling.then_some(Position::Inside(0..self.parts.len())))
    }

    /// Returns the position of a path that `operand`, which has selected `parts`, would print.
    fn position_in_operand(
        &self,
        operand: &OsStr,
        parts: &Range<usize>,
        names: &[&[u8]],
        keys: &[Vec<u8>],
    ) -> Option<Position> {
        let patterns = path_components(operand);
        let style = self.store.vfs().options().view.names;
        let selected = &self.parts[parts.clone()];
        if names.split_last()?.1 == patterns
            && matches!(selected, [part] if self.shows_contents(part))
        {
            return Some(Position::Inside(parts.clone()));
        }
        let has_depth = match names.len().checked_sub(patterns.len())? {
            0 => self.is_flat || (names.len() > 1 && (patterns != names || selected.is_empty())),
            // A directory of etcd's keys vanishes with its last key.
            1 => !self.is_flat && is_tree(patterns.first()?),
            _ => false,
        };
        let is_match = patterns.iter().zip(names).zip(keys).all(|((pattern, name), key)| {
            let glob = || KeyGlob::new(pattern, style).ok().flatten();
            pattern == name || glob().is_some_and(|glob| glob.matches(name, || Some(key.clone())))
        });
        (has_depth && is_match).then(|| {
            let is_directory = names.len() > patterns.len();
            let wanted = listing_order(keys[..patterns.len()].to_vec(), is_directory);
            let order =
                |part: &PathEntry| listing_order(path_keys(part.path.as_ref()), part.is_bucket());
            let start = selected.partition_point(|part| order(part) < wanted);
            let is_part =
                selected.get(start).is_some_and(|part| path_keys(part.path.as_ref()) == keys);
            Position::At(parts.start + start..parts.start + start + usize::from(is_part))
        })
    }
}

impl ListBound {
    /// Returns true if the whole part `index` is outside of the range.
    pub fn excludes_part(&self, index: usize) -> bool {
        match self.end {
            RangeEnd::Lower => index < self.parts.start,
            RangeEnd::Upper => index >= self.parts.end,
        }
    }

    /// Returns the key that limits the part `index`.
    pub fn key_in(&self, index: usize) -> Option<&[u8]> {
        self.key.as_deref().filter(|_| self.parts.contains(&index))
    }

    /// Returns true if `entry` of the part `index` is outside of the range although it has the
    /// bound's key: etcd's key `a%` precedes the directory `a/`.
    pub fn excludes_namesake(&self, store: &Store, index: usize, entry: &PathEntry) -> bool {
        self.has_namesake_outside
            && entry.is_bucket() == (self.end == RangeEnd::Upper)
            && self.key_in(index) == Some(&sort_key(&store.vfs(), entry))
    }

    /// Returns true if this lower bound is above `upper`.
    pub fn is_above(&self, upper: &ListBound) -> bool {
        match (&self.key, &upper.key) {
            (Some(from), Some(to)) if self.parts == upper.parts => from > to,
            _ => self.parts != upper.parts && self.parts.start >= upper.parts.end,
        }
    }
}

/// Returns the ranges that `ls` may read in the buckets `operands`, before the database is open.
/// `order` has the direction and the limit.
pub fn ranges_to_copy(
    operands: &[OsString],
    typed: [Option<&OsStr>; 2],
    order: &KeyRange,
) -> Vec<KeyRange> {
    let [lower, upper] = typed.map(|typed| {
        let Some(typed) = typed else {
            return vec![None];
        };
        let mut parent = path_keys(typed);
        let last = parent.pop();
        let is_inside =
            !parent.is_empty() && operands.iter().any(|operand| path_keys(operand) == parent);
        let whole = key_of_name(typed.as_encoded_bytes(), false).ok();
        if operands.len() > 1 && !parent.is_empty() {
            // A position in one bucket leaves the others without a bound.
            vec![last, whole, None]
        } else {
            vec![if is_inside { last } else { whole }]
        }
    });
    let mut ranges: Vec<_> =
        lower.iter().chain(&upper).flatten().flat_map(|key| sample_ranges(key)).collect();
    for from in &lower {
        ranges.extend(upper.iter().map(|to| KeyRange {
            from: from.clone(),
            to: to.clone(),
            ..*order
        }));
    }
    ranges
}

/// Returns the key that `name` stands for, or the advice if there is none. Text that is no name
/// stands for itself. `is_segment` is true in the key tree, where a final `%` is a mark.
fn key_of_name(name: &[u8], is_segment: bool) -> Result<Vec<u8>, &'static str> {
    let name = match name.strip_suffix(b"%").filter(|_| is_segment) {
        Some(b"" | b"%") => return Ok(Vec::new()),
        unmarked => unmarked.unwrap_or(name),
    };
    let Ok(text) = str::from_utf8(name) else {
        return Ok(name.to_vec());
    };
    match decode_name(text, Parent::Other) {
        Ok(key) => Ok(key),
        Err(PathError::EmptyName) => Err("is a variable empty?"),
        Err(PathError::Shortened) => Err("give the whole name, as `boltfs ls` prints it"),
        Err(PathError::Hex) if name[2..].iter().all(u8::is_ascii_hexdigit) => {
            Err("give two hex digits for each byte; `boltfs name --int N` prints an integer key")
        }
        Err(PathError::Hex | PathError::Escape | PathError::Dots) => Ok(name.to_vec()),
    }
}

/// Returns the keys along `path`, which are the same in every naming style.
fn path_keys(path: &OsStr) -> Vec<Vec<u8>> {
    let names = path_components(path);
    let is_segment = names.first().is_some_and(|first| is_tree(first));
    names
        .iter()
        .map(|name| key_of_name(name, is_segment).unwrap_or_else(|_| name.to_vec()))
        .collect()
}

/// Returns a value that sorts as the matches of a wildcard do: etcd's keys by their whole bytes.
fn listing_order(mut keys: Vec<Vec<u8>>, is_directory: bool) -> Vec<Vec<u8>> {
    if !keys.first().is_some_and(|first| is_tree(first)) {
        return keys;
    }
    keys.extend(is_directory.then(Vec::new));
    vec![keys.join(&b'/')]
}

/// Returns true if `text` starts with a slash or with `.etcd/`, as no segment of a key does.
fn is_etcd_path(text: &[u8]) -> bool {
    text.iter().position(|&byte| byte == b'/').is_some_and(|end| end == 0 || is_tree(&text[..end]))
}

fn flag(end: RangeEnd) -> &'static str {
    match end {
        RangeEnd::Lower => "--from",
        RangeEnd::Upper => "--to",
    }
}

/// Returns the failure for the bound `typed`, whose last name is `name`.
fn mismatch_failure(
    typed: &OsStr,
    name: &[u8],
    end: RangeEnd,
    spelling: Spelling,
    found: &Mismatch<'_>,
) -> Failure {
    let problem = match spelling {
        Spelling::Text => "is text, but the keys are binary".to_owned(),
        Spelling::Bytes => format!(
            "has another width than the keys, which have {}",
            count(found.example.len() as u64, "byte")
        ),
    };
    let next = match &found.intended {
        Some(key) => {
            let typed = typed.to_string_lossy();
            let (parent, _) =
                typed.rsplit_once(&*String::from_utf8_lossy(name)).unwrap_or_default();
            format!(
                "use its encoded name: {}",
                format!("{parent}0x{}", hex::encode(key)).maybe_quote()
            )
        }
        None => format!(
            "give the bound in the form of the keys, such as 0x{}",
            hex::encode(found.example)
        ),
    };
    let order = "the keys seem to be little-endian, so a range of keys is no range of numbers";
    Failure::new(format!("{} {} {problem}", flag(end), typed.maybe_quote()), next)
        .with_all(found.is_little_endian.then(|| Note::warning(order)))
        .with(Note::hint("to compare the bytes as typed, add --force"))
}
