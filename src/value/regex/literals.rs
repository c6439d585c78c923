//! Finds the texts that each match of a regex contains. For `image: .*:1\.27`, these are `image: ` and
//! `:1.27`.

use std::{mem, slice};

use regex_syntax::hir::{Class, Hir, HirKind};

use crate::value::stored_word::{ASCII_VARIANTS, Required};

/// Returns the texts that each match of `hir` contains. With `ignore_case`, they are in lower case.
pub fn required(hir: &Hir, ignore_case: bool) -> Required {
    match hir.kind() {
        HirKind::Concat(parts) => required_by_sequence(parts, ignore_case),
        HirKind::Literal(_) => required_by_sequence(slice::from_ref(hir), ignore_case),
        HirKind::Alternation(parts) => {
            Required::Any(parts.iter().map(|part| required(part, ignore_case)).collect())
        }
        HirKind::Repetition(it) if it.min > 0 => required(&it.sub, ignore_case),
        _ => Required::All(Vec::new()),
    }
}

fn required_by_sequence(parts: &[Hir], ignore_case: bool) -> Required {
    let (mut all, mut text) = (Vec::new(), Vec::new());
    for part in parts {
        match part.kind() {
            HirKind::Literal(it) if ignore_case => text.extend(it.0.to_ascii_lowercase()),
            HirKind::Literal(it) => text.extend_from_slice(&it.0),
            _ => match letter_in_any_case(part).filter(|_| ignore_case) {
                Some(letter) => text.push(letter),
                None => {
                    all.extend([Required::Text(mem::take(&mut text)), required(part, ignore_case)]);
                }
            },
        }
    }
    all.push(Required::Text(text));
    Required::All(all)
}

/// Returns the ASCII letter in lower case, if `hir` matches only the cases of that letter.
fn letter_in_any_case(hir: &Hir) -> Option<u8> {
    let HirKind::Class(Class::Unicode(class)) = hir.kind() else {
        return None;
    };
    let lower_case = |c: char| {
        let variant = ASCII_VARIANTS.iter().find(|(variant, _)| variant.starts_with(c));
        let letter = u8::try_from(c).ok().filter(u8::is_ascii_alphabetic);
        variant.map(|&(_, letter)| letter).or(letter.map(|it| it.to_ascii_lowercase()))
    };
    let mut letters = class.iter().flat_map(|range| range.start()..=range.end()).map(lower_case);
    let first = letters.next()??;
    letters.all(|letter| letter == Some(first)).then_some(first)
}
