//! Rule 1, "types never decide a comparison".
//!
//! In jq, `null < 5`, `5 < "4"` and `5 != "5"` are all true. So a record without a time is older than
//! any date, and an ID from `--arg` differs from every stored one.

use jaq_core::ops::Cmp;
use jaq_json::{Num, Val};
use jiff::Timestamp;
use jiff::fmt::temporal::DateTimeParser;
use jiff::tz::Offset;

use super::error::{FilterError, type_of};
use crate::value::binary_number::ByteOrder;
use crate::value::codec::hex;
use crate::value::text::is_text;
use crate::value::time_name;

/// The two sides of a comparison as the user has written them, as far as they are simple terms.
#[derive(Default)]
pub struct Operands {
    pub left: Option<String>,
    pub right: Option<String>,
}

impl Operands {
    /// Returns true if one of the sides is `term`.
    fn have(&self, term: &str) -> bool {
        [&self.left, &self.right].iter().any(|side| side.as_deref() == Some(term))
    }

    /// Returns true if a side is `$key`, or if the sides are not known, as in `IN`.
    fn may_have_key(&self) -> bool {
        self.have("$key") || (self.left.is_none() && self.right.is_none())
    }
}

/// Compares two values, unless only their types would decide.
pub fn compare(op: Cmp, left: &Val, right: &Val, written: &Operands) -> Result<bool, FilterError> {
    if written.may_have_key()
        && left != right
        && let Some(left_time) = instant(left)
        && let Some(right_time) = instant(right)
    {
        match op {
            // As text, `00:00:00.000Z` would come before `00:00:00Z`.
            Cmp::Lt | Cmp::Le | Cmp::Gt | Cmp::Ge => return Ok(op.run(&left_time, &right_time)),
            // Both spellings can be keys of one bucket, so neither result is safe.
            Cmp::Eq | Cmp::Ne if left_time == right_time => {
                let what = format!("{left} and {right} are one time in two spellings");
                return Err(FilterError::new(what).with_hint("spell both times alike"));
            }
            Cmp::Eq | Cmp::Ne => {}
        }
    }
    if written.have("$key") && !matches!(op, Cmp::Eq | Cmp::Ne) {
        verify_dates_are_alike(left, right)?;
    }
    let either_way = |test: &dyn Fn(&Val, &Val) -> bool| test(left, right) || test(right, left);
    let stands_for = |shown: &Val, meant: &Val| stands_for(shown, meant, written.may_have_key());
    let is_decided_by_types = match op {
        // In `.. | select(. == true)`, the dot meets values of all types.
        Cmp::Eq | Cmp::Ne => either_way(&spells) || (!written.have(".") && either_way(&stands_for)),
        Cmp::Lt | Cmp::Le | Cmp::Gt | Cmp::Ge => {
            type_of(left) != type_of(right) || either_way(&is_hex_beside_text)
        }
    };
    if !is_decided_by_types {
        return Ok(op.run(left, right));
    }
    let describe = |value| if hex_bytes(value).is_some() { "bytes in hex" } else { type_of(value) };
    let (left_type, right_type) = (describe(left), describe(right));
    let what =
        format!("cannot compare {left_type} with {right_type}: {left} {} {right}", op.as_str());
    Err(FilterError::new(what).with_hint(advice(op, left, right, written)))
}

/// Refuses to order a date against other text, such as the key `meta`, `"2025-1-3"` or Unix seconds.
fn verify_dates_are_alike(left: &Val, right: &Val) -> Result<(), FilterError> {
    const DATE: &[u8] = b"0000-00-00";
    let fits = |(byte, pattern): (&u8, &u8)| {
        if *pattern == b'0' { byte.is_ascii_digit() } else { byte == pattern }
    };
    let is_date = |text: &[u8]| text.len() >= DATE.len() && text.iter().zip(DATE).all(fits);
    // A year or a month, with a dash or not. `~` sorts after all of its dates.
    let is_period = |text: &[u8]| {
        let text = text.strip_suffix(b"~").unwrap_or(text);
        matches!(text.len(), 4 | 5 | 7 | 8) && text.iter().zip(DATE).all(fits)
    };
    for (date, other) in [(left, right), (right, left)] {
        // A key in hex has a message of its own.
        if let (Val::TStr(date_text), Val::TStr(other_text)) = (date, other)
            && is_date(date_text)
            && !is_date(other_text)
            && !is_period(other_text)
            && hex_bytes(other).is_none()
        {
            let what = format!("cannot order the date {date} against the text {other}");
            let hint = "write a date as 2025-01-03 or 2025-01-03T04:05:06Z; to leave out keys that are \
                        no dates, put this before the comparison: ($key | test(\"^[0-9]{4}-\")) and";
            return Err(FilterError::new(what).with_hint(hint));
        }
    }
    Ok(())
}

/// Returns the time of a string that has a date and a time of day. Without a zone, it is in UTC. The
/// string may be the name of a time, which ends in `%`.
fn instant(value: &Val) -> Option<Timestamp> {
    let Val::TStr(text) = value else {
        return None;
    };
    let text = text.strip_suffix(b"%").unwrap_or(text);
    let parser = DateTimeParser::new();
    let in_utc = || Offset::UTC.to_timestamp(parser.parse_datetime(text).ok()?).ok();
    text.contains(&b':').then(|| parser.parse_timestamp(text).ok().or_else(in_utc))?
}

/// Returns true if `text` is a string that spells the number or boolean `other`.
fn spells(text: &Val, other: &Val) -> bool {
    match (text, other) {
        (Val::TStr(text), Val::Bool(other)) => **text == other.to_string(),
        (Val::TStr(text), Val::Num(other)) => {
            jaq_json::read::parse_single_num(text).is_some_and(|number| number == *other)
        }
        _ => false,
    }
}

/// Returns true if boltfs shows the value `meant` as `shown`, for lack of its type: protobuf's `true` as
/// 1, and a binary ID, time or UUID in hex. A key can also have its own bytes, and the user may spell
/// its hex differently.
fn stands_for(shown: &Val, meant: &Val, may_be_key: bool) -> bool {
    match (shown, meant) {
        (Val::Num(number), Val::Bool(meant)) => *number == Num::Int((*meant).into()),
        (Val::TStr(_), Val::Num(_) | Val::TStr(_)) => {
            let own_bytes = || may_be_key.then(|| binary_key_bytes(shown))?;
            let Some(bytes) = hex_bytes(shown).or_else(own_bytes) else {
                return false;
            };
            let id = (bytes.len() <= 8)
                .then(|| Val::Num(Num::from_integral(ByteOrder::BigEndian.read(&bytes))));
            let time = || instant(&time_name::date(&bytes)?.into());
            id.is_some_and(|id| *meant == id || spells(meant, &id))
                || instant(meant).is_some_and(|meant| time() == Some(meant))
                || (may_be_key && meant != shown && is_in_hex(meant, &bytes))
                || bare_hex_bytes(meant) == Some(bytes)
        }
        _ => false,
    }
}

/// Returns true if `hex` is bytes in hex, and `text` is another kind of string. For example, every binary
/// key sorts before `"2025-01-01"`.
fn is_hex_beside_text(hex: &Val, text: &Val) -> bool {
    matches!(text, Val::TStr(text) if !text.starts_with(b"0x")) && hex_bytes(hex).is_some()
}

/// Returns the bytes of a string such as `"0x0000002a"`, if there are at least four.
fn hex_bytes(value: &Val) -> Option<Vec<u8>> {
    let Val::TStr(text) = value else {
        return None;
    };
    hex::decode(text.strip_prefix(b"0x")?).filter(|bytes| bytes.len() >= 4)
}

/// Returns true if `value` is `0x` and the hex digits of `bytes`, in any case.
fn is_in_hex(value: &Val, bytes: &[u8]) -> bool {
    let Val::TStr(text) = value else {
        return false;
    };
    text.strip_prefix(b"0x")
        .is_some_and(|digits| digits.eq_ignore_ascii_case(hex::encode(bytes).as_bytes()))
}

/// Returns the bytes of a string that is no text, as `$key` can be with `--names text`.
fn binary_key_bytes(value: &Val) -> Option<Vec<u8>> {
    match value {
        Val::TStr(bytes) if bytes.len() >= 4 && !is_text(bytes) => Some(bytes.to_vec()),
        _ => None,
    }
}

/// Returns the bytes of a hash or a UUID: hex digits without `0x`, with any dashes.
fn bare_hex_bytes(value: &Val) -> Option<Vec<u8>> {
    let Val::TStr(text) = value else {
        return None;
    };
    let digits = text.iter().filter(|&&byte| byte != b'-').map(u8::to_ascii_lowercase);
    hex::decode(Vec::from_iter(digits))
}

fn advice(op: Cmp, left: &Val, right: &Val, written: &Operands) -> String {
    let sides = [(left, written.left.as_deref()), (right, written.right.as_deref())];
    if let Some((_, missing)) = sides.iter().find(|(value, _)| **value == Val::Null) {
        let (Some(missing), Some(left), Some(right)) = (missing, &written.left, &written.right)
        else {
            return "test for null first, as in .a != null and .a < 5".to_owned();
        };
        return format!(
            "to leave out such records, write {missing} != null and {left} {} {right}",
            op.as_str()
        );
    }
    if sides.iter().any(|(value, _)| binary_key_bytes(value).is_some()) {
        return "with --names text, $key has the bytes of a key; leave out that option".to_owned();
    }
    if sides.iter().any(|(value, _)| hex_bytes(value).is_some()) {
        return "with --int, the $key of an ID is a number, and with --names times, that of a time is \
                a date; with --names text, it has the text of a key; compare other bytes with 0x and their \
                hex digits, in lower case and without dashes"
            .to_owned();
    }
    if matches!((left, right), (Val::Num(_), Val::Bool(_)) | (Val::Bool(_), Val::Num(_))) {
        return "give both sides one type; protobuf has 1 for true, and leaves out false"
            .to_owned();
    }
    let string = sides.iter().find(|(value, _)| matches!(value, Val::TStr(_)));
    match string.and_then(|(_, written)| *written) {
        Some(variable) if variable.starts_with('$') && !matches!(variable, "$key" | "$path") => {
            format!(
                "--arg passes a string; for a number or a boolean, pass {variable} with --argjson"
            )
        }
        _ => "give both sides one type, as with tonumber, tostring or \
              (\"2025-03-01T00:00:00Z\" | fromdate)"
            .to_owned(),
    }
}
