//! Steps: the byte strings that identify the entries of a directory in the key tree.
//!
//! | step | leads to |
//! | --- | --- |
//! | `/name` | the key that ends here |
//! | `/name/` | the directory of the keys that continue after `name/` |
//! | `/name//` | the key, if that directory also exists: the file is called `name%` |
//! | `.` | the same, if `name` is too long for a `%`: the file is [`INSIDE`] the directory |
//! | `%noslash/` | the keys without a leading slash; their first step has no leading slash either |
//!
//! A segment never contains a slash, so steps are unique within a directory, and a step alone
//! determines the file name. All but the last three forms are part of the key itself: concatenating
//! the steps to a file gives its key ([`key`]).

use super::names::{self, Beside, INSIDE, KeyKind, KeySegment, NO_SLASH, Name};
use crate::value::name::{NameError, NameStyle, Parent};

/// The step from the root to the keys without a leading slash.
pub const TO_NO_SLASH: &[u8] = b"%noslash/";
/// The step to a directory's own key, if its file is inside the directory.
pub const TO_INSIDE: &[u8] = b".";

/// The position of a directory in the tree, which determines how its steps are parsed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TreeLevel {
    /// The root.
    Root,
    /// The keys without a leading slash.
    NoSlash,
    /// A directory inside one of these.
    Inner,
}

impl TreeLevel {
    /// Returns the level of the directory that `step` leads to.
    pub fn after(self, step: &[u8]) -> TreeLevel {
        if self == TreeLevel::Root && step == TO_NO_SLASH {
            TreeLevel::NoSlash
        } else {
            TreeLevel::Inner
        }
    }

    fn is_first(self) -> bool {
        self != TreeLevel::Inner
    }
}

/// A parsed step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step<'a> {
    /// The key that ends with this segment.
    Key(&'a [u8]),
    /// The same, if a directory with this name also exists.
    KeyBeside(&'a [u8]),
    /// The key of the directory itself.
    KeyInside,
    /// The directory of the keys that continue after this segment.
    Directory(&'a [u8]),
    /// The directory of the keys without a leading slash.
    NoSlash,
}

impl<'a> Step<'a> {
    /// Parses a step from a directory at `level`. Returns `None` if it is invalid.
    pub fn read(step: &'a [u8], level: TreeLevel) -> Option<Step<'a>> {
        let rest = match (level, step) {
            (TreeLevel::Root, TO_NO_SLASH) => return Some(Step::NoSlash),
            (TreeLevel::Inner, TO_INSIDE) => return Some(Step::KeyInside),
            (TreeLevel::NoSlash, _) => step,
            _ => step.strip_prefix(b"/")?,
        };
        let (segment, parsed) = match rest {
            [segment @ .., b'/', b'/'] => (segment, Step::KeyBeside(segment)),
            [segment @ .., b'/'] => (segment, Step::Directory(segment)),
            _ => (rest, Step::Key(rest)),
        };
        let is_single_segment =
            !segment.contains(&b'/') && (level != TreeLevel::NoSlash || !segment.is_empty());
        is_single_segment.then_some(parsed)
    }

    /// Returns true if the step leads to a directory.
    pub fn is_directory(self) -> bool {
        matches!(self, Step::Directory(_) | Step::NoSlash)
    }

    fn to_bytes(self, level: TreeLevel) -> Vec<u8> {
        let slash: &[u8] = match level {
            TreeLevel::NoSlash => b"",
            _ => b"/",
        };
        match self {
            Step::Key(segment) => [slash, segment].concat(),
            Step::KeyBeside(segment) => [slash, segment, b"//"].concat(),
            Step::KeyInside => TO_INSIDE.to_vec(),
            Step::Directory(segment) => [slash, segment, b"/"].concat(),
            Step::NoSlash => TO_NO_SLASH.to_vec(),
        }
    }
}

/// Appends the name of the entry that `step` leads to from a directory at `level`.
pub fn name_into(out: &mut Vec<u8>, step: &[u8], level: TreeLevel, style: NameStyle) {
    match Step::read(step, level) {
        Some(Step::Key(segment) | Step::Directory(segment)) => {
            names::segment_into(out, segment, level.is_first(), style);
        }
        Some(Step::KeyBeside(segment)) => {
            match names::beside(&names::segment(segment, level.is_first(), style)) {
                Beside::Sibling(name) => out.extend_from_slice(&name),
                Beside::Inside => out.extend_from_slice(INSIDE),
            }
        }
        Some(Step::KeyInside) => out.extend_from_slice(INSIDE),
        Some(Step::NoSlash) => out.extend_from_slice(NO_SLASH),
        None => style.encode_into(out, step, Parent::Other),
    }
}

/// Like [`name_into`], but never shortens the name.
pub fn whole_name_into(out: &mut Vec<u8>, step: &[u8], level: TreeLevel, style: NameStyle) {
    match Step::read(step, level) {
        Some(
            parsed @ (Step::Key(segment) | Step::KeyBeside(segment) | Step::Directory(segment)),
        ) if style.is_cut(segment) => {
            style.encode_whole_into(out, segment, Parent::Other);
            out.extend(matches!(parsed, Step::KeyBeside(_)).then_some(b'%'));
        }
        _ => name_into(out, step, level, style),
    }
}

/// Returns the steps that `name` can stand for in a directory at `level`: at most one to a
/// directory and one to a key. A truncated name yields no step: only a search of the entries finds
/// it.
pub fn of_name(name: &[u8], level: TreeLevel, style: NameStyle) -> Result<Vec<Vec<u8>>, NameError> {
    let decoded = names::decode(name, level.is_first(), style).or_else(|e| {
        match escape_temporary_name(name) {
            Some(name) => names::decode(&name, level.is_first(), style),
            None => Err(e),
        }
    });
    let steps = match decoded? {
        Name::Segment(KeySegment::Whole(segment)) => {
            let both = [Step::Directory(&segment), Step::Key(&segment)];
            both.map(|step| step.to_bytes(level)).to_vec()
        }
        Name::BesideDirectory(KeySegment::Whole(segment)) => {
            vec![Step::KeyBeside(&segment).to_bytes(level)]
        }
        Name::Inside => vec![TO_INSIDE.to_vec()],
        Name::NoSlash if level == TreeLevel::Root => vec![TO_NO_SLASH.to_vec()],
        Name::NoSlash => return Err(NameError::NotCanonical),
        Name::Segment(KeySegment::Cut { .. }) | Name::BesideDirectory(KeySegment::Cut { .. }) => {
            Vec::new()
        }
    };
    Ok(steps.into_iter().filter(|step| Step::read(step, level).is_some()).collect())
}

/// Escapes the `%` in the name of a temporary file that a tool creates next to `name%` or
/// [`INSIDE`]: rsync writes `.name%.Xw3f5a`, and vim `name%~`. Returns `None` for other names.
fn escape_temporary_name(name: &[u8]) -> Option<Vec<u8>> {
    let mut escaped = Vec::new();
    for (index, &byte) in name.iter().enumerate() {
        escaped.push(byte);
        let rest = name.get(index..).unwrap_or_default();
        let after = rest.strip_prefix(INSIDE).or(rest.strip_prefix(b"%"));
        if after.is_some_and(|after| matches!(after.first(), Some(b'.' | b'~'))) {
            // `%25` is the escape of the `%` that was just copied.
            escaped.extend_from_slice(b"25");
        }
    }
    (escaped.len() > name.len()).then_some(escaped)
}

/// Returns the key that these steps from the root lead to, or the key prefix if they lead to a
/// directory.
pub fn key<'a>(steps: impl Iterator<Item = &'a [u8]>) -> Vec<u8> {
    let mut key = Vec::new();
    let mut level = TreeLevel::Root;
    for step in steps {
        if let Some(parsed) = Step::read(step, level) {
            key = key_below(&key, parsed, step);
        }
        level = level.after(step);
    }
    key
}

/// Like [`key`], for one `step` (parsed as `parsed`) from the directory with this `prefix`.
pub fn key_below(prefix: &[u8], parsed: Step<'_>, step: &[u8]) -> Vec<u8> {
    // A directory's slash is also the first byte of the next step.
    let prefix = prefix.strip_suffix(b"/").unwrap_or(prefix);
    let end = match parsed {
        Step::NoSlash | Step::KeyInside => 0,
        Step::KeyBeside(_) => step.len() - b"//".len(),
        Step::Key(_) | Step::Directory(_) => step.len(),
    };
    [prefix, step.get(..end).unwrap_or(step)].concat()
}

/// A directory entry, identified by the application's key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StepTarget {
    /// The key, or the key prefix of a directory.
    pub key: Vec<u8>,
    /// True for a directory.
    pub is_directory: bool,
}

/// Returns the target of `step` from the directory at `level` with this `prefix`.
pub fn target(prefix: &[u8], step: &[u8], level: TreeLevel) -> Option<StepTarget> {
    let parsed = Step::read(step, level)?;
    Some(StepTarget { key: key_below(prefix, parsed, step), is_directory: parsed.is_directory() })
}

/// Returns the other step to the same key: `/name//` for `/name`, and the reverse. Returns `None`
/// for [`TO_INSIDE`].
pub fn alias(step: &[u8]) -> Option<Vec<u8>> {
    match step {
        TO_INSIDE => None,
        [key_step @ .., b'/', b'/'] if !key_step.is_empty() => Some(key_step.to_vec()),
        _ => Some([step, b"//"].concat()),
    }
}

/// Returns the steps from the root to `key`.
pub fn to_key(key: &[u8], kind: KeyKind, style: NameStyle) -> Vec<Vec<u8>> {
    let mut steps = Vec::new();
    let mut level = TreeLevel::Root;
    let rest = match key.strip_prefix(b"/") {
        Some(rest) => rest,
        None => {
            steps.push(TO_NO_SLASH.to_vec());
            level = TreeLevel::NoSlash;
            key
        }
    };
    let mut segments = rest.split(|&byte| byte == b'/').peekable();
    while let Some(segment) = segments.next() {
        let is_last = segments.peek().is_none();
        let is_inside =
            || names::beside(&names::segment(segment, level.is_first(), style)) == Beside::Inside;
        let step = match kind {
            KeyKind::Leaf if is_last => Step::Key(segment),
            KeyKind::Prefix if is_last && !is_inside() => Step::KeyBeside(segment),
            _ => Step::Directory(segment),
        };
        steps.push(step.to_bytes(level));
        // The name is too long for a sibling file, so the key's file is inside its directory.
        if is_last && step.is_directory() {
            steps.push(TO_INSIDE.to_vec());
        }
        level = TreeLevel::Inner;
    }
    steps
}

/// Returns the file path that these steps from the root lead to, without a trailing slash.
pub fn path<'a>(steps: impl Iterator<Item = &'a [u8]>, style: NameStyle) -> Vec<u8> {
    let mut path = Vec::new();
    let mut level = TreeLevel::Root;
    for step in steps {
        if !path.is_empty() {
            path.push(b'/');
        }
        name_into(&mut path, step, level, style);
        level = level.after(step);
    }
    path
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steps_put_together_are_the_key() {
        /// Steps, the key, its path.
        type Case = (&'static [&'static [u8]], &'static [u8], &'static [u8]);
        let cases: [Case; 9] = [
            (&[b"/a/", b"/b/", b"/c"], b"/a/b/c", b"a/b/c"),
            (&[b"/a"], b"/a", b"a"),
            (&[b"/a//"], b"/a", b"a%"),
            (&[b"/a/", b"/"], b"/a/", b"a/%"),
            (&[b"/a/", b"//", b"/x"], b"/a//x", b"a/%/x"),
            (&[b"/a/", b"///"], b"/a/", b"a/%%"),
            (&[b"/"], b"/", b"%"),
            (&[TO_NO_SLASH, b"a/", b"/b"], b"a/b", b"%noslash/a/b"),
            (&[b"/a/", TO_INSIDE], b"/a", b"a/%key"),
        ];
        for (steps, expected_key, expected_path) in cases {
            assert_eq!(key(steps.iter().copied()), expected_key);
            assert_eq!(path(steps.iter().copied(), NameStyle::default()), expected_path);
            let is_directory = steps.last().is_some_and(|step| step.ends_with(b"//"));
            if !steps.contains(&TO_INSIDE) {
                assert_eq!(
                    to_key(expected_key, KeyKind::prefix_if(is_directory), NameStyle::default()),
                    steps
                );
            }
        }
    }

    #[test]
    fn a_name_leads_back_to_its_step() {
        let steps: [(&[u8], TreeLevel); 12] = [
            (b"/a", TreeLevel::Root),
            (b"/a/", TreeLevel::Inner),
            (b"/a//", TreeLevel::Inner),
            (b"/", TreeLevel::Inner),
            (b"//", TreeLevel::Inner),
            (b"///", TreeLevel::Root),
            (b"a", TreeLevel::NoSlash),
            (b"a/", TreeLevel::NoSlash),
            (b"/.boltfs", TreeLevel::Root),
            (b"/\xff\x00", TreeLevel::Inner),
            (TO_NO_SLASH, TreeLevel::Root),
            (TO_INSIDE, TreeLevel::Inner),
        ];
        for (step, level) in steps {
            let mut name = Vec::new();
            name_into(&mut name, step, level, NameStyle::default());
            let found = of_name(&name, level, NameStyle::default()).unwrap();
            assert!(found.contains(&step.to_vec()), "{step:?} {level:?}");
        }
        assert!(of_name(b"%", TreeLevel::NoSlash, NameStyle::default()).unwrap().is_empty());
    }
}
