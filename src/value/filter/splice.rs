//! Writes a changed value over the JSON that it was parsed from.
//!
//! Each part that equals its counterpart is copied from the old text. So `1.10`, `\u0026`, the order of
//! members and the indentation survive. Only equal parts are copied, so a wrong choice of a counterpart
//! can cost a spelling, but never a value.

use std::cell::LazyCell;

use jaq_json::{Map, Val};

use super::error::FilterError;
use super::write::{Style, write, write_name};
use crate::value::object::json::for_each_part;

/// Returns the JSON of `new`. `text` is the valid JSON of `old`.
pub fn splice(text: &[u8], old: &Val, new: &Val) -> Result<Vec<u8>, FilterError> {
    let start = text.len() - text.trim_ascii_start().len();
    let end = text.trim_ascii_end().len().max(start);
    let mut out = Vec::with_capacity(text.len() + 16);
    out.extend_from_slice(&text[..start]);
    splice_into(&mut out, &text[start..end], old, new)?;
    out.extend_from_slice(&text[end..]);
    Ok(out)
}

/// A member or an item of the new value.
struct NewChild<'v> {
    /// The name of a member.
    name: Option<&'v Val>,
    value: &'v Val,
    /// The position and the value of the old child that this one continues.
    counterpart: Option<(usize, &'v Val)>,
}

fn splice_into(out: &mut Vec<u8>, text: &[u8], old: &Val, new: &Val) -> Result<(), FilterError> {
    if old == new {
        out.extend_from_slice(text);
        return Ok(());
    }
    let (old_len, new_children): (_, Vec<_>) = match (old, new) {
        (Val::Obj(old), Val::Obj(new)) if !old.is_empty() && !new.is_empty() => {
            let children = new.iter().map(|(name, value)| {
                let counterpart = old.get_full(name).map(|(position, _, old)| (position, old));
                NewChild { name: Some(name), value, counterpart }
            });
            (old.len(), children.collect())
        }
        (Val::Arr(old), Val::Arr(new)) if !old.is_empty() && !new.is_empty() => {
            (old.len(), match_items(old, new))
        }
        _ => return write(out, new, Style::Stored),
    };
    // The text is valid, so only a repeated name makes the counts differ.
    let parsed = children(text).filter(|(children, _)| children.len() == old_len);
    let (old_children, end) = parsed.ok_or_else(|| {
        FilterError::new("a changed object has two members of one name")
            .with_hint("remove one of them first, with `boltfs edit`")
    })?;
    out.push(text[0]);
    for (position, child) in new_children.into_iter().enumerate() {
        // The white space belongs to the position, and a further child repeats that of the last.
        let layout = old_children[position.min(old_len - 1)];
        out.extend((position > 0).then_some(b','));
        out.extend_from_slice(layout.space);
        if position > 0 && old_len == 1 && layout.space.is_empty() && layout.colon == b": " {
            // In Python's style, only a second child would show the space after a comma.
            out.push(b' ');
        }
        if let Some((old_position, old)) = child.counterpart {
            let old_child = old_children[old_position];
            out.extend_from_slice(old_child.name);
            out.extend_from_slice(old_child.colon);
            splice_into(out, old_child.value, old, child.value)?;
        } else {
            if let Some(name) = child.name {
                write_name(out, name, Style::Stored)?;
            }
            out.extend_from_slice(layout.colon);
            write(out, child.value, Style::Stored)?;
        }
        if position + 1 < old_len {
            out.extend_from_slice(layout.space_before_comma);
        }
    }
    out.extend_from_slice(end);
    Ok(())
}

/// Pairs each of the `new` items with an equal old one, or else with the old one at its position.
fn match_items<'v>(old: &'v [Val], new: &'v [Val]) -> Vec<NewChild<'v>> {
    let positions = LazyCell::new(|| old.iter().zip(0..).collect::<Map<&Val, usize>>());
    let children = new.iter().enumerate().map(|(position, value)| {
        let has_stayed = old.get(position) == Some(value);
        let moved_from = if has_stayed { None } else { positions.get(value).copied() };
        let position = moved_from.unwrap_or(position);
        NewChild { name: None, value, counterpart: old.get(position).map(|old| (position, old)) }
    });
    children.collect()
}

/// The text of a member or an item. An item has no name and no colon.
#[derive(Clone, Copy)]
struct OldChild<'t> {
    space: &'t [u8],
    name: &'t [u8],
    /// The colon, with the white space around it.
    colon: &'t [u8],
    value: &'t [u8],
    space_before_comma: &'t [u8],
}

/// Splits an object or an array that is not empty. Returns its children, and the text after the last.
fn children(text: &[u8]) -> Option<(Vec<OldChild<'_>>, &[u8])> {
    let mut parts = Vec::new();
    for_each_part(text, |part| parts.push(part));
    let parts_per_child = if text.starts_with(b"{") { 2 } else { 1 };
    let mut children = Vec::new();
    // The offset after the bracket, or after the last comma.
    let mut start = 1;
    for child_parts in parts.chunks_exact(parts_per_child) {
        let (name, value) = match child_parts {
            [name, value] => (name.clone(), value),
            [item] => (item.start..item.start, item),
            _ => return None,
        };
        let rest = &text[value.end..];
        let (space_after, next) = rest.split_at(rest.len() - rest.trim_ascii_start().len());
        let is_last = !next.starts_with(b",");
        children.push(OldChild {
            space: &text[start..name.start],
            colon: &text[name.end..value.start],
            name: &text[name],
            value: &text[value.clone()],
            space_before_comma: if is_last { &[] } else { space_after },
        });
        if is_last {
            return Some((children, rest));
        }
        start = value.end + space_after.len() + 1;
    }
    None
}
