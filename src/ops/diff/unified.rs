//! Writes changes as a unified diff of the files that a mount shows.
//!
//! Text is compared by lines, so that `patch` can apply the output. Binary values are compared by
//! their fields if they can be decoded, in lines that `patch` ignores. Other values are shown in
//! hex, as `xxd` does, or by length and hash if they are long.

use std::io::{self, Write};
use std::time::Duration;

use memchr::memchr_iter;
use similar::{ChangeTag, TextDiff};

use crate::fs::overlay::Form;
use crate::fs::overlay::diff::pending::{ChangeKind, ChangeValue, SequenceChange, ShownChange};
use crate::host::text::plural::count;
use crate::host::text::visible::{is_plain_ascii, visible};
use crate::value::codec::hex;
use crate::value::decoded::render_structure;
use crate::value::editable::{FieldLine, fields};

/// Length of the longest value that is shown in hex, in bytes.
const MAX_HEX: usize = 256;

/// Parts of the output, each with its colour.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Part {
    Header,
    Hunk,
    Removed,
    Added,
    Plain,
}

/// The way in which one side of a change can be shown.
enum Shown {
    /// The key does not exist on this side.
    Missing,
    Text(String),
    /// The value is not text, or is too long to be compared by lines.
    Binary,
}

impl Shown {
    fn of(side: &Option<ChangeValue<'_>>, form: Form) -> Shown {
        match side {
            Some(value) => text_of(value, form).map_or(Shown::Binary, Shown::Text),
            None => Shown::Missing,
        }
    }

    fn text(&self) -> Option<&str> {
        match self {
            Shown::Text(text) => Some(text),
            Shown::Missing | Shown::Binary => None,
        }
    }
}

/// A writer of unified diffs.
pub struct Diff<W> {
    pub out: W,
    /// The form in which values are shown.
    pub form: Form,
    pub colours: bool,
}

impl<W: Write> Diff<W> {
    /// Writes a change with its old and its new value.
    pub fn write_change(
        &mut self,
        change: &ShownChange,
        sides: [Option<ChangeValue<'_>>; 2],
    ) -> io::Result<()> {
        for warning in &change.warnings {
            self.write_line(Part::Header, &format!("Note on b/{}: {warning}", change.path))?;
        }
        if change.bucket {
            return self.write_bucket(change);
        }
        let [old, new] = sides;
        match (Shown::of(&old, self.form), Shown::of(&new, self.form)) {
            (Shown::Missing, Shown::Missing) => Ok(()),
            (Shown::Binary, _) | (_, Shown::Binary) => {
                self.write_binary(change, "differ", &old, &new)
            }
            (old_shown, new_shown) => {
                let old_text = old_shown.text();
                let new_text = new_shown.text();
                let old_lines = split_lines(old_text.unwrap_or_default());
                let new_lines = split_lines(new_text.unwrap_or_default());
                if old_lines == new_lines {
                    let relation = "are shown alike and stored differently";
                    return self.write_binary(change, relation, &old, &new);
                }
                let path = change.path.as_str();
                self.write_header(old_text.map(|_| path), new_text.map(|_| path))?;
                self.write_hunks(&old_lines, &new_lines)
            }
        }
    }

    fn write_bucket(&mut self, change: &ShownChange) -> io::Result<()> {
        let path = &change.path;
        let text = match (&change.kind, &change.from) {
            (ChangeKind::Added, _) => Some(format!("Bucket b/{path} is new")),
            (ChangeKind::Deleted, _) => {
                Some(format!("Bucket a/{path} is deleted with all that is in it"))
            }
            (ChangeKind::Moved, Some(from)) => {
                Some(format!("Bucket a/{from} is moved to b/{path}"))
            }
            _ => None,
        };
        if let Some(text) = text {
            self.write_line(Part::Header, &text)?;
        }
        if let Some(SequenceChange { old, new }) = change.sequence {
            let text = format!("Sequence of bucket b/{path} is {new}, was {old}");
            self.write_line(Part::Header, &text)?;
        }
        Ok(())
    }

    /// Writes values that are not compared by lines. `relation` completes "Values a and b …".
    fn write_binary(
        &mut self,
        change: &ShownChange,
        relation: &str,
        old: &Option<ChangeValue<'_>>,
        new: &Option<ChangeValue<'_>>,
    ) -> io::Result<()> {
        let path = &change.path;
        let text = match (old.as_ref().map(summarize_value), new.as_ref().map(summarize_value)) {
            (Some(old), Some(new)) => {
                format!("Values a/{path} and b/{path} {relation}: {old}; {new}")
            }
            (Some(old), None) => format!("Key a/{path} is deleted: {old}"),
            (None, Some(new)) => format!("Key b/{path} is new: {new}"),
            (None, None) => return Ok(()),
        };
        self.write_line(Part::Header, &text)?;
        if let Some(changed) = self.changed_fields([old, new]) {
            return changed.iter().try_for_each(|field| match field {
                Changed::Removed(line) => {
                    self.write_line(Part::Removed, &format!("-{}", visible(line)))
                }
                Changed::Added(line) => {
                    self.write_line(Part::Added, &format!("+{}", visible(line)))
                }
            });
        }
        for (side, sign, part) in [(old, '-', Part::Removed), (new, '+', Part::Added)] {
            let bytes = side.as_ref().and_then(bytes_if_short).unwrap_or_default();
            for line in hex_lines(bytes) {
                self.write_line(part, &format!("{sign}{line}"))?;
            }
        }
        Ok(())
    }

    /// Returns the fields in which two values differ, if they can be decoded.
    fn changed_fields(&self, sides: [&Option<ChangeValue<'_>>; 2]) -> Option<Vec<Changed>> {
        if self.form == Form::Raw {
            return None;
        }
        let mut values = [None, None];
        for (value, side) in values.iter_mut().zip(sides) {
            match side {
                Some(ChangeValue::Whole(bytes)) => *value = Some(&**bytes),
                Some(ChangeValue::Long { .. }) => return None,
                None => {}
            }
        }
        diff_fields(values)
    }

    /// Writes the names of the old and the new file; `None` for one that does not exist.
    fn write_header(&mut self, old: Option<&str>, new: Option<&str>) -> io::Result<()> {
        for (mark, side, path) in [("--- ", "a/", old), ("+++ ", "b/", new)] {
            let pieces: &[&str] = match path {
                // As diff(1) does: a tab marks the end of a name with spaces.
                Some(path) if path.contains(' ') => &[mark, side, path, "\t"],
                Some(path) => &[mark, side, path],
                None => &[mark, "/dev/null"],
            };
            self.write_pieces(Part::Header, pieces)?;
        }
        Ok(())
    }

    fn write_hunks(&mut self, old: &[&str], new: &[&str]) -> io::Result<()> {
        let diff = compare_lines(old, new);
        for hunk in diff.unified_diff().context_radius(3).iter_hunks() {
            self.write_line(Part::Hunk, &hunk.header().to_string())?;
            for change in hunk.iter_changes() {
                let (sign, part) = match change.tag() {
                    ChangeTag::Equal => (" ", Part::Plain),
                    ChangeTag::Delete => ("-", Part::Removed),
                    ChangeTag::Insert => ("+", Part::Added),
                };
                let without_newline = change.value().strip_suffix('\n');
                let text = visible(without_newline.unwrap_or(change.value()));
                self.write_pieces(part, &[sign, &text])?;
                if without_newline.is_none() {
                    self.write_line(Part::Plain, "\\ No newline at end of file")?;
                }
            }
        }
        Ok(())
    }

    fn write_line(&mut self, part: Part, text: &str) -> io::Result<()> {
        self.write_pieces(part, &[text])
    }

    /// Writes one line that consists of `pieces`.
    fn write_pieces(&mut self, part: Part, pieces: &[&str]) -> io::Result<()> {
        let colour = match part {
            Part::Header => "\x1b[1m",
            Part::Hunk => "\x1b[36m",
            Part::Removed => "\x1b[31m",
            Part::Added => "\x1b[32m",
            Part::Plain => "",
        };
        let (start, end) =
            if self.colours && part != Part::Plain { (colour, "\x1b[m\n") } else { ("", "\n") };
        let mut all = [&start].into_iter().chain(pieces).chain([&end]);
        all.try_for_each(|piece| self.out.write_all(piece.as_bytes()))
    }
}

/// Returns a value in `form`, if that is text.
pub fn text_of(side: &ChangeValue<'_>, form: Form) -> Option<String> {
    let ChangeValue::Whole(bytes) = side else {
        return None;
    };
    let text = String::from_utf8(form.shown(bytes).into_owned()).ok()?;
    // Log files may contain colours and form feeds. Any other control character marks binary data
    // that only happens to be valid UTF-8.
    let is_binary_char =
        |c: char| c.is_control() && !matches!(c, '\t' | '\n' | '\r' | '\x0c' | '\x1b');
    (is_plain_ascii(&text) || !text.contains(is_binary_char)).then_some(text)
}

/// Returns the bytes of a value that is short enough to be shown in hex.
fn bytes_if_short<'a>(side: &'a ChangeValue<'_>) -> Option<&'a [u8]> {
    match side {
        ChangeValue::Whole(bytes) if bytes.len() <= MAX_HEX => Some(bytes),
        _ => None,
    }
}

/// Returns the length of a value, and its hash if its bytes are not shown.
fn summarize_value(side: &ChangeValue<'_>) -> String {
    let len = match side.length() {
        0 => return "empty".to_owned(),
        len => count(len, "byte"),
    };
    match bytes_if_short(side) {
        Some(_) => len,
        None => format!("{len}, sha256 {}", side.sha256()),
    }
}

/// Returns the lines that `xxd` prints for these bytes.
fn hex_lines(bytes: &[u8]) -> impl Iterator<Item = String> {
    bytes.chunks(16).enumerate().map(|(index, line)| {
        let pairs = line.chunks(2).map(hex::encode).collect::<Vec<_>>().join(" ");
        let text: String = line
            .iter()
            .map(|&byte| match byte {
                b' '..=b'~' => char::from(byte),
                _ => '.',
            })
            .collect();
        format!("{:08x}: {pairs:<39}  {text}", index * 16)
    })
}

// Compares binary values by their decoded fields.

/// A field that only one of two values has.
pub enum Changed {
    Removed(String),
    Added(String),
}

/// A function that lists the fields of a value, if it knows the format.
type Decoder = fn(&[u8]) -> Option<Vec<FieldLine>>;

/// Returns the fields that differ between the old and the new value, either of which may be
/// missing. Returns `None` if a value cannot be decoded, or if no field shows the difference.
fn diff_fields(values: [Option<&[u8]>; 2]) -> Option<Vec<Changed>> {
    let decoders: [Decoder; 2] = [fields, decoded_lines];
    for decode in decoders {
        // A missing value has no fields.
        let [Some(old), Some(new)] = values.map(|value| value.map_or(Some(Vec::new()), decode))
        else {
            continue;
        };
        let changed = diff_field_lines(&old, &new);
        if !changed.is_empty() {
            return Some(changed);
        }
    }
    None
}

/// Returns the lines of `.boltfs/decoded`, for the formats that cannot be shown as JSON.
fn decoded_lines(value: &[u8]) -> Option<Vec<FieldLine>> {
    let line = |text: &str| FieldLine { text: text.to_owned(), identity: text.to_owned() };
    Some(render_structure(value)?.lines().map(line).collect())
}

fn diff_field_lines(old: &[FieldLine], new: &[FieldLine]) -> Vec<Changed> {
    let old_identities: Vec<&str> = old.iter().map(|line| &*line.identity).collect();
    let new_identities: Vec<&str> = new.iter().map(|line| &*line.identity).collect();
    let text = |lines: &[FieldLine], index: Option<usize>| Some(lines.get(index?)?.text.clone());
    let diff = compare_lines(&old_identities, &new_identities);
    let changed = diff.iter_all_changes().filter_map(|line| match line.tag() {
        ChangeTag::Equal => None,
        ChangeTag::Delete => text(old, line.old_index()).map(Changed::Removed),
        ChangeTag::Insert => text(new, line.new_index()).map(Changed::Added),
    });
    changed.collect()
}

// Compares texts by their lines.

/// How long the exact comparison of two values may take. After that it becomes coarser.
const COMPARE_TIMEOUT: Duration = Duration::from_secs(3);

/// Compares two texts by their lines.
pub fn compare_lines<'t>(old: &[&'t str], new: &[&'t str]) -> TextDiff<'t, 't, str> {
    TextDiff::configure().timeout(COMPARE_TIMEOUT).diff_slices(old, new)
}

/// Returns the lines of a text, each with its line end.
pub fn split_lines(text: &str) -> Vec<&str> {
    let line_ends = || memchr_iter(b'\n', text.as_bytes());
    let mut lines = Vec::with_capacity(line_ends().count() + 1);
    let mut start = 0;
    for end in line_ends() {
        lines.push(&text[start..=end]);
        start = end + 1;
    }
    if start < text.len() {
        lines.push(&text[start..]);
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::{COMPARE_TIMEOUT, *};

    fn change(kind: ChangeKind, path: &str) -> ShownChange {
        ShownChange {
            kind,
            path: path.to_owned(),
            bucket: path.ends_with('/'),
            from: None,
            old_len: None,
            new_len: None,
            sequence: None,
            warnings: Vec::new(),
        }
    }

    /// Returns a writer of text values, without colours.
    fn plain() -> Diff<Vec<u8>> {
        Diff { out: Vec::new(), form: Form::Text, colours: false }
    }

    fn raw() -> Diff<Vec<u8>> {
        Diff { form: Form::Raw, ..plain() }
    }

    fn in_colour() -> Diff<Vec<u8>> {
        Diff { colours: true, ..plain() }
    }

    fn render_with(
        change: &ShownChange,
        values: [Option<&[u8]>; 2],
        mut diff: Diff<Vec<u8>>,
    ) -> String {
        diff.write_change(change, values.map(|value| value.map(ChangeValue::of))).unwrap();
        String::from_utf8(diff.out).unwrap()
    }

    fn render(path: &str, old: Option<&str>, new: Option<&str>) -> String {
        let values = [old, new].map(|value| value.map(str::as_bytes));
        render_with(&change(ChangeKind::Changed, path), values, plain())
    }

    #[test]
    fn text_is_shown_by_its_lines() {
        assert_eq!(
            render("b/k", Some("a\nb\n"), Some("a\nc\n")),
            "--- a/b/k\n+++ b/b/k\n@@ -1,2 +1,2 @@\n a\n-b\n+c\n"
        );
        assert_eq!(
            render("b/k", Some("a"), Some("b\n")),
            "--- a/b/k\n+++ b/b/k\n@@ -1 +1 @@\n-a\n\\ No newline at end of file\n+b\n"
        );
        assert_eq!(
            render("b/k", None, Some("x")),
            "--- /dev/null\n+++ b/b/k\n@@ -0,0 +1 @@\n+x\n\\ No newline at end of file\n"
        );
        assert_eq!(
            render("b/a b", Some("x\n"), None),
            "--- a/b/a b\t\n+++ /dev/null\n@@ -1 +0,0 @@\n-x\n"
        );
        assert_eq!(render("b/k", None, Some("")), "Key b/b/k is new: empty\n");
        assert_eq!(render("b/k", Some(""), None), "Key a/b/k is deleted: empty\n");
    }

    #[test]
    fn json_is_shown_indented_unless_raw() {
        let values = [Some(&br#"{"a":1,"b":2}"#[..]), Some(br#"{"a":1,"b":3}"#)];
        assert_eq!(
            render_with(&change(ChangeKind::Changed, "k"), values, plain()),
            "--- a/k\n+++ b/k\n@@ -1,4 +1,4 @@\n {\n   \"a\": 1,\n-  \"b\": 2\n+  \"b\": 3\n }\n"
        );
        let no_end = "\n\\ No newline at end of file\n";
        assert_eq!(
            render_with(&change(ChangeKind::Changed, "k"), values, raw()),
            format!(
                "--- a/k\n+++ b/k\n@@ -1 +1 @@\n-{{\"a\":1,\"b\":2}}{no_end}\
                 +{{\"a\":1,\"b\":3}}{no_end}"
            )
        );
        let alike = render("k", Some(r#"{"a":1}"#), Some("{\"a\": 1}\n"));
        let expected = "Values a/k and b/k are shown alike and stored differently: \
                        7 bytes; 9 bytes\n\
                        -00000000: 7b22 6122 3a31 7d                        {\"a\":1}\n\
                        +00000000: 7b22 6122 3a20 317d 0a                   {\"a\": 1}.\n";
        assert_eq!(alike, expected);
    }

    #[test]
    fn short_values_that_are_binary_are_shown_in_hex() {
        let render_bytes = |old: Option<&[u8]>, new: Option<&[u8]>| {
            render_with(&change(ChangeKind::Changed, "k"), [old, new], plain())
        };
        assert_eq!(
            render("k", Some("abc"), Some("\0")),
            "Values a/k and b/k differ: 3 bytes; 1 byte\n\
             -00000000: 6162 63                                  abc\n\
             +00000000: 00                                       .\n"
        );
        assert_eq!(
            render_bytes(None, Some(b"\x0a\x05hello\x12 and more")),
            "Key b/k is new: 17 bytes\n\
             +00000000: 0a05 6865 6c6c 6f12 2061 6e64 206d 6f72  ..hello. and mor\n\
             +00000010: 65                                       e\n"
        );
        assert_eq!(
            render_bytes(Some(b"\xfc"), None),
            "Key a/k is deleted: 1 byte\n\
             -00000000: fc                                       .\n"
        );
        assert_eq!(
            render_bytes(Some(b"\xfc"), Some(b"")),
            "Values a/k and b/k differ: 1 byte; empty\n\
             -00000000: fc                                       .\n"
        );
        let coloured =
            render_with(&change(ChangeKind::Changed, "k"), [Some(b"\x1b\xff"), None], in_colour());
        assert!(coloured.contains("\x1b[31m-00000000: 1bff "), "{coloured:?}");
    }

    #[test]
    fn long_values_that_are_binary_are_described_by_length_and_hash() {
        let long = [0; MAX_HEX + 1];
        let found =
            render_with(&change(ChangeKind::Changed, "k"), [Some(&long), Some(b"\0")], plain());
        let (first, rest) = found.split_once('\n').unwrap();
        let expected = "Values a/k and b/k differ: 257 bytes, sha256 ";
        assert!(first.starts_with(expected) && first.ends_with("; 1 byte"), "{first}");
        assert_eq!(rest, "+00000000: 00                                       .\n");
    }

    #[test]
    fn nothing_acts_on_the_terminal() {
        let text = render("k", Some("a\r\n"), Some("\x1b[2Ja\rb\x0c\n"));
        assert_eq!(text, "--- a/k\n+++ b/k\n@@ -1 +1 @@\n-a^M\n+^[[2Ja^Mb^L\n");
        let values = [None, Some(&b"\x1b]0;x\n"[..])];
        let coloured = render_with(&change(ChangeKind::Changed, "k"), values, in_colour());
        let plain = coloured.replace("\x1b[1m", "").replace("\x1b[36m", "");
        let plain = plain.replace("\x1b[32m", "").replace("\x1b[m", "");
        assert!(!plain.contains('\x1b') && coloured.len() > plain.len(), "{coloured:?}");
    }

    #[test]
    fn buckets_are_described_in_words() {
        let render = |change: &ShownChange| render_with(change, [None, None], plain());
        assert_eq!(render(&change(ChangeKind::Added, "n/")), "Bucket b/n/ is new\n");
        assert_eq!(
            render(&change(ChangeKind::Deleted, "o/")),
            "Bucket a/o/ is deleted with all that is in it\n"
        );
        let mut moved = change(ChangeKind::Moved, "n/");
        moved.from = Some("o/".to_owned());
        moved.sequence = Some(SequenceChange { old: 0, new: 3 });
        assert_eq!(
            render(&moved),
            "Bucket a/o/ is moved to b/n/\nSequence of bucket b/n/ is 3, was 0\n"
        );
        let mut changed = change(ChangeKind::Changed, "n/");
        changed.sequence = Some(SequenceChange { old: 4, new: 3 });
        assert_eq!(render(&changed), "Sequence of bucket b/n/ is 3, was 4\n");
    }

    #[test]
    #[ignore = "slow: scripts/test --all"]
    fn a_hard_pair_of_values_does_not_take_for_ever() {
        let text = |salt: u64| {
            let numbers = (0..400_000u64).map(|n| n.wrapping_mul(salt) % 977);
            numbers.map(|n| format!("{n}\n")).collect::<String>()
        };
        let started = std::time::Instant::now();
        let diff = render("k", Some(&text(7919)), Some(&text(104_729)));
        assert!(diff.starts_with("--- a/k\n"));
        assert!(started.elapsed() < COMPARE_TIMEOUT * 10, "{:?}", started.elapsed());
    }
}
