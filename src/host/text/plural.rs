//! Formats counts and lists of names for messages.

/// Returns `n` and the noun, in the plural unless there is exactly one: "1 key", "2 keys".
pub fn count(n: u64, noun: &str) -> String {
    let ending = if n == 1 { "" } else { "s" };
    format!("{n} {noun}{ending}")
}

/// Like [`count`], as the start of a statement: "1 key is", "2 keys are".
pub fn subject(n: u64, noun: &str) -> String {
    let verb = if n == 1 { "is" } else { "are" };
    format!("{} {verb}", count(n, noun))
}

/// Lists the first names and counts the rest: "a, b, and 3 more".
pub fn names(names: &[String]) -> String {
    const MAX_SHOWN: usize = 20;
    let first = names.get(..MAX_SHOWN).unwrap_or(names).join(", ");
    match names.len().saturating_sub(MAX_SHOWN) {
        0 => first,
        more => format!("{first}, and {more} more"),
    }
}

/// Lists the counts that are not zero: "2 keys added, 1 deleted". Only the first has the `noun`.
pub fn list_counts(noun: Option<&str>, counts: [(u64, &str); 3]) -> Option<String> {
    let mut parts = Vec::new();
    for (number, verb) in counts {
        if number == 0 {
            continue;
        }
        let amount = match noun {
            Some(noun) if parts.is_empty() => count(number, noun),
            _ => number.to_string(),
        };
        parts.push(format!("{amount} {verb}"));
    }
    (!parts.is_empty()).then(|| parts.join(", "))
}
