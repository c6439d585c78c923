//! Limits the length of files, functions and lines.

use crate::sources::{File, files, rust_files};

const MAX_FILE_LINES: usize = 500;
const MAX_FUNCTION_LINES: usize = 70;
/// In characters.
const MAX_LINE_LENGTH: usize = 100;

/// Returns the first line and the number of lines of each function, in a source that rustfmt has
/// formatted. The closing brace of a function stands below the start of its first line.
fn functions(text: &str) -> Vec<(usize, usize)> {
    let lines: Vec<&str> = text.lines().collect();
    let starts = lines.iter().enumerate().filter(|(_, line)| {
        let mut words = line.split_whitespace();
        let is_qualifier = |word: &str| {
            let keywords = ["const", "async", "unsafe", "extern", "\"C\""];
            word.starts_with("pub") || word.starts_with("in") || keywords.contains(&word)
        };
        words.find(|word| !is_qualifier(word)) == Some("fn")
    });
    starts
        .map(|(start, first)| {
            let indent = &first[..first.len() - first.trim_start().len()];
            let is_last = |line: &&str| {
                let ends = line.ends_with(['}', ';']);
                ends && line
                    .strip_prefix(indent)
                    .is_some_and(|line| !line.starts_with(' '))
            };
            let more = lines[start..].iter().position(is_last);
            (start + 1, more.map_or(0, |more| more + 1))
        })
        .collect()
}

#[test]
fn the_length_of_a_function_is_found() {
    let text = "pub(crate) fn one() {}\n\nimpl A {\n    const fn four(\n        a: \
                u8,\n    ) -> u8 {\n        \
                a\n    }\n}\ntrait B {\n    fn c(&self);\n}\n";
    assert_eq!(functions(text), [(1, 1), (4, 5), (11, 1)]);
}

#[test]
fn no_file_and_no_function_is_too_long() {
    let mut violations = Vec::new();
    for File { path, text } in rust_files() {
        let path = path.display();
        let count = text.lines().count();
        if count > MAX_FILE_LINES {
            violations.push(format!("{path} has {count} lines"));
        }
        let long = functions(&text)
            .into_iter()
            .filter(|&(_, count)| count > MAX_FUNCTION_LINES);
        violations.extend(long.map(|(line, count)| format!("{path}:{line} has {count} lines")));
    }
    assert!(
        violations.is_empty(),
        "too long:\n{}",
        violations.join("\n")
    );
}

#[test]
fn no_line_is_too_long() {
    let mut violations = Vec::new();
    // A row of a table and a single word cannot be broken.
    let is_unbreakable = |line: &str| line.starts_with('|') || !line.trim().contains(' ');
    let mut texts = files(&["."], "md");
    texts.extend(rust_files());
    for File { path, text } in texts {
        let lines = (1..).zip(text.lines());
        let long = lines
            .filter(|(_, line)| line.chars().count() > MAX_LINE_LENGTH)
            .filter(|(_, line)| {
                path.extension().is_some_and(|e| e == "rs") || !is_unbreakable(line)
            });
        violations.extend(long.map(|(number, _)| format!("{}:{number}", path.display())));
    }
    assert!(
        violations.is_empty(),
        "more than {MAX_LINE_LENGTH} characters in:\n{}",
        violations.join("\n")
    );
}
