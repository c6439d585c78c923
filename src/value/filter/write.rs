//! Writes a value as valid JSON. jaq's own writer also writes `NaN`, `3.0` and `{7:1}`.

use std::io::Write;

use jaq_json::{Num, Val};
use jaq_std::ValT as _;

use super::arithmetic::is_inexact;
use super::error::{FilterError, type_of};
use crate::value::codec::{go_json, hex};
use crate::value::encoding::needs_no_escape;
use crate::value::object::json::is_number;

type Result = std::result::Result<(), FilterError>;

/// The layout of the output of `boltfs query`.
#[derive(Debug, Clone, Copy, Default)]
pub struct Layout {
    /// A string is printed as its text.
    pub is_raw: bool,
    /// JSON is printed on one line.
    pub is_compact: bool,
}

/// The use of written JSON.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Style {
    /// Output on one line.
    Compact,
    /// Indented output, at this depth.
    Indented(usize),
    /// A value to store. It has Go's escapes, and must be exact.
    Stored,
}

/// Appends one result of a query, and a newline. After an error, `out` is as before.
pub fn write_output(out: &mut Vec<u8>, value: &Val, layout: Layout) -> Result {
    let start = out.len();
    let style = if layout.is_compact { Style::Compact } else { Style::Indented(0) };
    match value {
        Val::TStr(_) | Val::BStr(_) if layout.is_raw => write_text(out, value)?,
        _ => write(out, value, style).inspect_err(|_| out.truncate(start))?,
    }
    out.push(b'\n');
    Ok(())
}

/// Appends the result of `tostring`.
pub fn write_text(out: &mut Vec<u8>, value: &Val) -> Result {
    match value {
        Val::TStr(text) => out.extend_from_slice(text),
        Val::BStr(bytes) => out.extend(format!("0x{}", hex::encode(bytes)).bytes()),
        _ => write(out, value, Style::Compact)?,
    }
    Ok(())
}

/// Appends `value` as JSON.
pub fn write(out: &mut Vec<u8>, value: &Val, style: Style) -> Result {
    match value {
        Val::Null => out.extend_from_slice(b"null"),
        Val::Bool(true) => out.extend_from_slice(b"true"),
        Val::Bool(false) => out.extend_from_slice(b"false"),
        Val::Num(number) if style == Style::Stored && is_inexact(value) && is_finite(value) => {
            let what = format!("{number} was computed as a float, and may have lost digits");
            let hint =
                "use only integers, and subtract the remainder first, as in (.n - .n % 2) / 2";
            return Err(FilterError::new(what).with_hint(hint));
        }
        Val::Num(number) => write_number(out, value, number)?,
        Val::BStr(_) if style == Style::Stored => {
            return Err(FilterError::new("JSON has no bytes"));
        }
        Val::BStr(bytes) => out.extend(format!("\"0x{}\"", hex::encode(bytes)).bytes()),
        Val::TStr(text) => write_string(out, text, style)?,
        Val::Arr(items) => write_all(out, b"[]", items.iter(), style, write)?,
        Val::Obj(members) => {
            write_all(out, b"{}", members.iter(), style, |out, (name, member), style| {
                write_name(out, name, style)?;
                out.push(b':');
                out.extend(matches!(style, Style::Indented(_)).then_some(b' '));
                write(out, member, style)
            })?;
        }
    }
    Ok(())
}

/// Appends the name of a member.
pub fn write_name(out: &mut Vec<u8>, name: &Val, style: Style) -> Result {
    match name {
        Val::TStr(text) => write_string(out, text, style),
        _ => Err(FilterError::new(format!("the name of a member is {}", type_of(name)))),
    }
}

fn is_finite(value: &Val) -> bool {
    value.as_f64().is_some_and(f64::is_finite)
}

fn write_number(out: &mut Vec<u8>, value: &Val, number: &Num) -> Result {
    // Writing to a vector cannot fail.
    let _ = match (number, value.as_f64().unwrap_or_default()) {
        (Num::Int(_) | Num::BigInt(_), _) => write!(out, "{number}"),
        // `tonumber` and the filter itself can have other spellings, such as 01.5.
        (Num::Dec(text), _) if is_number(text) => write!(out, "{text}"),
        (_, float) if !float.is_finite() => {
            return Err(FilterError::new(format!("JSON has no number {float}")));
        }
        // These are the limits of Go and JavaScript.
        (_, float) if float == 0.0 || (1e-6..1e21).contains(&float.abs()) => write!(out, "{float}"),
        (_, float) => write!(out, "{float:e}"),
    };
    Ok(())
}

fn write_string(out: &mut Vec<u8>, bytes: &[u8], style: Style) -> Result {
    let is_stored = style == Style::Stored;
    if needs_no_escape(bytes) && !(is_stored && bytes.iter().any(|byte| b"<>&".contains(byte))) {
        out.push(b'"');
        out.extend_from_slice(bytes);
        out.push(b'"');
        return Ok(());
    }
    let text = str::from_utf8(bytes).map_err(|_| {
        let hint = "write binary data with @base64; the name of a key is in $path";
        FilterError::new("a string is not UTF-8").with_hint(hint)
    })?;
    let quoted = serde_json::Value::from(text).to_string();
    let mut escaped = String::new();
    if is_stored {
        go_json::push_escaped(&mut escaped, &quoted);
    } else {
        escaped = quoted.replace('\x7f', "\\u007f");
    }
    out.extend_from_slice(escaped.as_bytes());
    Ok(())
}

/// Appends the `children` of an array or an object between `brackets`.
fn write_all<T>(
    out: &mut Vec<u8>,
    brackets: &[u8; 2],
    children: impl ExactSizeIterator<Item = T>,
    style: Style,
    write_child: impl Fn(&mut Vec<u8>, T, Style) -> Result,
) -> Result {
    let inner_style = match style {
        Style::Indented(depth) => Style::Indented(depth + 1),
        _ => style,
    };
    let is_empty = children.len() == 0;
    out.push(brackets[0]);
    for (index, child) in children.enumerate() {
        out.extend((index > 0).then_some(b','));
        start_line(out, inner_style);
        write_child(out, child, inner_style)?;
    }
    if !is_empty {
        start_line(out, style);
    }
    out.push(brackets[1]);
    Ok(())
}

fn start_line(out: &mut Vec<u8>, style: Style) {
    if let Style::Indented(depth) = style {
        out.push(b'\n');
        out.resize(out.len() + 2 * depth, b' ');
    }
}
