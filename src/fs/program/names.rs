//! Maps the keys of an application to file paths, and back.
//!
//! A key is a path by convention only; any bytes can be one. The rules, under which **each key has
//! one path and each path stands for one key or for none**:
//!
//! 1. A leading `/` is dropped, and the rest is split at each `/`. The path of a key without a
//!    leading `/` starts with `%noslash`.
//! 2. An empty segment is `%`: `/a//x` is `a/%/x`, `/a/` is `a/%`, and `/` is `%`.
//! 3. Any other segment is named like a key in a bucket; see [`crate::value::name`]. Those names
//!    never contain a `%` without an escape, which leaves such names free for rules 1, 2 and 4.
//! 4. A key that is also a prefix of other keys, such as `/a` with `/a/b`, is the file `a%` next to
//!    the directory `a`. If that name would be too long, the file is [`INSIDE`] the directory.

use crate::value::name::{Decoded, MAX_NAME, NameError, NameStyle, Parent};

/// The directory of the keys without a leading `/`.
pub const NO_SLASH: &[u8] = b"%noslash";
/// The name of an empty segment, and the suffix of a key that is also a directory.
const MARK: u8 = b'%';
/// The file of a directory's own key, inside a directory whose name is too long for a `%` suffix.
pub const INSIDE: &[u8] = b"%key";

/// The relation of a key to the other live keys, on which its file name depends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeyKind {
    /// No key is below this one.
    Leaf,
    /// The key is also a directory, such as `/a` with `/a/b`.
    Prefix,
}

impl KeyKind {
    /// Returns [`Prefix`](Self::Prefix) if `is_directory`, and otherwise [`Leaf`](Self::Leaf).
    pub fn prefix_if(is_directory: bool) -> KeyKind {
        if is_directory { KeyKind::Prefix } else { KeyKind::Leaf }
    }
}

/// The location of the file of a key that is also a prefix of other keys.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Beside {
    /// Next to the directory, under this name.
    Sibling(Vec<u8>),
    /// In the directory, as [`INSIDE`].
    Inside,
}

/// Returns the file name of a segment. `is_first` is true for the first segment of a path.
pub fn segment(segment: &[u8], is_first: bool, style: NameStyle) -> Vec<u8> {
    let mut name = Vec::new();
    segment_into(&mut name, segment, is_first, style);
    name
}

/// Appends [`segment`]'s name of `segment` to `out`.
pub fn segment_into(out: &mut Vec<u8>, segment: &[u8], is_first: bool, style: NameStyle) {
    match segment {
        [] => out.push(MARK),
        _ => style.encode_into(out, segment, Parent::root_if(is_first)),
    }
}

/// Returns the location of the file of the key that is also the directory `name`.
pub fn beside(name: &[u8]) -> Beside {
    if name.len() >= MAX_NAME {
        return Beside::Inside;
    }
    Beside::Sibling([name, &[MARK]].concat())
}

/// The possible meaning of a file name in the key tree. The existing keys decide which entry it
/// refers to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Name {
    /// A directory, or a key that is not also a directory.
    Segment(KeySegment),
    /// The key next to the directory of this segment.
    BesideDirectory(KeySegment),
    /// The key that the directory itself stands for.
    Inside,
    /// In the root: the directory of the keys without a leading `/`.
    NoSlash,
}

/// A segment of a key, as far as its file name determines it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum KeySegment {
    /// The whole segment.
    Whole(Vec<u8>),
    /// A truncated name. Only a comparison with the [name](segment) of a candidate identifies the
    /// segment.
    Cut {
        /// The start of the segment.
        prefix: Vec<u8>,
    },
}

/// Decodes a file name. `is_first` is true for the first segment of a path, also below `%noslash`.
pub fn decode(name: &[u8], is_first: bool, style: NameStyle) -> Result<Name, NameError> {
    if name.len() > MAX_NAME {
        return Err(NameError::TooLong);
    }
    match name {
        NO_SLASH if is_first => return Ok(Name::NoSlash),
        INSIDE if !is_first => return Ok(Name::Inside),
        [] => return Err(NameError::NotCanonical),
        [MARK] => return Ok(Name::Segment(KeySegment::Whole(Vec::new()))),
        _ => {}
    }
    match name.split_last() {
        Some((&MARK, directory)) => {
            let segment = decode_segment(directory, is_first, style)?;
            // Longer names have no room for the mark, so their key is inside the directory.
            Ok(Name::BesideDirectory(segment))
        }
        _ => decode_segment(name, is_first, style).map(Name::Segment),
    }
}

fn decode_segment(name: &[u8], is_first: bool, style: NameStyle) -> Result<KeySegment, NameError> {
    if name == [MARK] {
        return Ok(KeySegment::Whole(Vec::new()));
    }
    match style.decode(name, Parent::root_if(is_first))? {
        Decoded::Key(segment) if segment.contains(&b'/') => Err(NameError::NotCanonical),
        Decoded::Key(segment) => Ok(KeySegment::Whole(segment)),
        Decoded::Hashed { prefix, .. } => Ok(KeySegment::Cut { prefix }),
    }
}

/// Returns the path of `key` in the default style.
pub fn path(key: &[u8], kind: KeyKind) -> Vec<u8> {
    let (mut path, rest) = match key.strip_prefix(b"/") {
        Some(rest) => (Vec::new(), rest),
        None => ([NO_SLASH, b"/"].concat(), key),
    };
    let mut segments = rest.split(|&byte| byte == b'/').enumerate().peekable();
    while let Some((index, bytes)) = segments.next() {
        let name = segment(bytes, index == 0, NameStyle::default());
        if segments.peek().is_some() {
            path.extend_from_slice(&name);
            path.push(b'/');
        } else if kind == KeyKind::Leaf {
            path.extend_from_slice(&name);
        } else {
            match beside(&name) {
                Beside::Sibling(name) => path.extend_from_slice(&name),
                Beside::Inside => path.extend([&name[..], b"/", INSIDE].concat()),
            }
        }
    }
    path
}

/// Returns the key of a file path in the default style.
pub fn key(path: &[u8]) -> Result<Vec<u8>, NameError> {
    let mut key = vec![b'/'];
    let mut is_first = true;
    let mut names = path.split(|&byte| byte == b'/').peekable();
    if names.peek() == Some(&NO_SLASH) {
        names.next();
        key.clear();
    }
    let mut is_in_long_directory = false;
    while let Some(name) = names.next() {
        let is_last = names.peek().is_none();
        let segment = match decode(name, is_first, NameStyle::default())? {
            Name::Segment(KeySegment::Whole(segment)) => segment,
            Name::BesideDirectory(KeySegment::Whole(segment)) if is_last => segment,
            Name::Inside if is_last && is_in_long_directory => {
                key.pop(); // the slash after the directory
                return Ok(key);
            }
            _ => return Err(NameError::NotCanonical),
        };
        if key.is_empty() && segment.is_empty() {
            return Err(NameError::NotCanonical); // the key would have a leading slash
        }
        is_in_long_directory = name.len() == MAX_NAME;
        key.extend_from_slice(&segment);
        if !is_last {
            key.push(b'/');
        }
        is_first = false;
    }
    if is_first {
        return Err(NameError::NotCanonical); // nothing after `%noslash`
    }
    Ok(key)
}

#[cfg(test)]
mod tests;
