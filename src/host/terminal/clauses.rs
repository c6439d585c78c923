//! Breaks a long finding into lines at the ends of its clauses.

use super::message::Note;

/// The longest text of a finding on one line. The rest of 100 columns is for its label.
const MAX_WIDTH: usize = 90;
/// The shortest first line that is worth a break.
const MIN_WIDTH: usize = 25;

/// Continues a long finding on detail lines, at the end of a clause. A finding is composed of a
/// place, a cause and an effect, and stays one string in the library and in JSON.
pub fn split(mut note: Note) -> Vec<Note> {
    let mut lines = Vec::new();
    while let Some((head, rest)) = split_at_clause(&note.text) {
        let next = Note { command: note.command.take(), ..Note::detail(rest) };
        lines.push(Note { kind: note.kind, text: head.to_owned(), command: None });
        note = next;
    }
    lines.push(note);
    lines
}

/// Splits `text` at the strongest punctuation that leaves a first line which fits. Returns `None`
/// if all of it fits.
fn split_at_clause(text: &str) -> Option<(&str, &str)> {
    if width(text) <= MAX_WIDTH {
        return None;
    }
    ["; ", ". ", ": ", ", ", " ("].into_iter().find_map(|separator| {
        text.rmatch_indices(separator).find_map(|(at, _)| {
            let (head, rest) = text.split_at(at + separator.find(' ')?);
            let is_in_key = head.matches('"').count() % 2 == 1;
            let fits = (MIN_WIDTH..=MAX_WIDTH).contains(&width(head));
            (fits && !is_in_key).then(|| (head, rest.trim_start()))
        })
    })
}

/// Counts the characters outside paths, so that the layout is the same in every directory.
fn width(text: &str) -> usize {
    let words = text.split_inclusive(' ').filter(|word| !word.contains('/'));
    words.map(|word| word.chars().count()).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_finding_continues_after_its_cause() {
        let cause = "bucket b: page 9 is all zeros (a write that never reached the disk);";
        let effect = r#"the keys from "a; b" to before "c" cannot be read"#;
        let lines = split(Note::error(format!("{cause} {effect}")));
        assert_eq!(lines, [Note::error(cause), Note::detail(effect)]);
        assert_eq!(split(Note::error(effect)), [Note::error(effect)]);
    }
}
