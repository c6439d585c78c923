//! The fields of a binary record as JSON, with nothing that boltfs has added.
//!
//! The text of `--decoded` would not do: its headings and guesses match patterns such as `bytes` or `can`.

use memchr::{memchr, memmem};

use crate::value::editable::{self, Values};
use crate::value::format::Format;
use crate::value::gob::search::OWN_NAMES;
use crate::value::gob::starts_with_definition;
use crate::value::object::json::string_len;

/// Stands for a string that is left out: Unicode's object replacement character, in quotes.
const PLACEHOLDER: &str = "\"\u{fffc}\"";

/// Returns the JSON that `--values all` shows for `stored`, without the strings that `stored` lacks.
///
/// These are gob's own names, and bytes in hex, whose digits would match `42` by chance. The bytes
/// themselves are searched as stored.
pub fn json(stored: &[u8]) -> Option<Vec<u8>> {
    let shown = editable::shown(stored, Values::All)?;
    let (mut hex_strings, mut added_names) = (None, None);
    let mut json = Vec::with_capacity(shown.len());
    let mut rest = &shown[..];
    while let Some(start) = memchr(b'"', rest) {
        let (quoted, after) = rest[start..].split_at(string_len(&rest[start..])?);
        let string = &quoted[1..quoted.len() - 1];
        let is_added = if is_hex(string) {
            !hex_strings.get_or_insert_with(|| HexStrings::within(stored)).contains(string)
        } else {
            let is_among = |names: &[&str]| names.iter().any(|name| name.as_bytes() == string);
            is_among(&OWN_NAMES)
                && is_among(added_names.get_or_insert_with(|| names_added_to(stored)))
        };
        json.extend_from_slice(&rest[..start]);
        json.extend_from_slice(if is_added { PLACEHOLDER.as_bytes() } else { quoted });
        rest = after;
    }
    json.extend_from_slice(rest);
    Some(json)
}

/// Returns true if `stored` is a record beyond doubt, even if it is damaged or too large for [`json`].
pub fn is_record(stored: &[u8]) -> bool {
    /// Random bytes below this length can be a message with a string by chance.
    const MIN_PROTOBUF_LEN: usize = 1024;
    match Format::of_record(stored) {
        Some(Format::Gob | Format::MessagePack) => true,
        Some(Format::Protobuf) => stored.len() >= MIN_PROTOBUF_LEN,
        Some(Format::Json | Format::GoTime) => false,
        None => starts_with_definition(stored),
    }
}

/// Returns those of gob's own names that are no string of `stored`.
fn names_added_to(stored: &[u8]) -> Vec<&'static str> {
    /// In MessagePack, the first byte of a short string is this marker plus the length.
    const SHORT_STRING: u8 = 0xa0;
    let is_stored = |name: &str| {
        // The length precedes a binary string, and a quote precedes one of JSON.
        let len = name.len() as u8;
        let starts_string = |byte: &u8| [len, SHORT_STRING + len, b'"'].contains(byte);
        memmem::find_iter(stored, name).any(|at| stored[..at].last().is_some_and(starts_string))
    };
    OWN_NAMES.into_iter().filter(|name| !is_stored(name)).collect()
}

fn is_hex(string: &[u8]) -> bool {
    string.strip_prefix(b"0x").is_some_and(|digits| digits.iter().all(u8::is_ascii_hexdigit))
}

/// Each `0x` of a value with the hex digits that follow it, sorted.
struct HexStrings<'a>(Vec<&'a [u8]>);

impl<'a> HexStrings<'a> {
    fn within(stored: &'a [u8]) -> HexStrings<'a> {
        let string_at = |at: usize| {
            let digits = stored[at + 2..].iter().take_while(|byte| byte.is_ascii_hexdigit());
            &stored[at..at + 2 + digits.count()]
        };
        let mut strings: Vec<_> = memmem::find_iter(stored, "0x").map(string_at).collect();
        strings.sort_unstable();
        HexStrings(strings)
    }

    /// Returns true if the value has `string`. The tag of the next field can look like one more digit.
    fn contains(&self, string: &[u8]) -> bool {
        let index = self.0.partition_point(|&other| other < string);
        self.0.get(index).is_some_and(|other| other.starts_with(string))
    }
}

/// Returns the members of indented `json` as `cat` shows fields at a terminal: `Status: "paid"`.
pub fn with_bare_names(json: &[u8]) -> Vec<u8> {
    let mut text = Vec::with_capacity(json.len());
    for line in json.split(|&byte| byte == b'\n') {
        let line = line.strip_suffix(b",").unwrap_or(line);
        let (indentation, member) = line.split_at(line.len() - line.trim_ascii_start().len());
        if member.starts_with(b"\"")
            && let Some(len) = string_len(member)
            && member[len..].starts_with(b": ")
        {
            for part in [indentation, &member[1..len - 1], &member[len..], b"\n"] {
                text.extend_from_slice(part);
            }
        }
    }
    text
}
