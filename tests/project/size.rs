//! No file, function or line of the sources is longer than a reader can take in.

use crate::sources::{File, files, rust_files};

const MOST_LINES_OF_A_FILE: usize = 500;
const MOST_LINES_OF_A_FUNCTION: usize = 70;
/// In characters.
const LONGEST_LINE: usize = 100;

/// The functions of a source that rustfmt has formatted: where each starts, and its number of
/// lines. The closing brace of a function stands below the start of its first line.
fn functions(text: &str) -> Vec<(usize, usize)> {
    let lines: Vec<&str> = text.lines().collect();
    let starts = lines.iter().enumerate().filter(|(_, line)| {
        let mut words = line.split_whitespace();
        let is_before = |word: &str| {
            let words = ["const", "async", "unsafe", "extern", "\"C\""];
            word.starts_with("pub") || word.starts_with("in") || words.contains(&word)
        };
        words.find(|word| !is_before(word)) == Some("fn")
    });
    let lengths = starts.map(|(start, first)| {
        let indent = &first[..first.len() - first.trim_start().len()];
        let is_last = |line: &&str| {
            let ends = line.ends_with(['}', ';']);
            ends && line
                .strip_prefix(indent)
                .is_some_and(|line| !line.starts_with(' '))
        };
        let more = lines[start..].iter().position(is_last);
        (start + 1, more.map_or(0, |more| more + 1))
    });
    lengths.collect()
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
    let mut wrong = Vec::new();
    for File { path, text } in rust_files() {
        let path = path.display();
        let count = text.lines().count();
        if count > MOST_LINES_OF_A_FILE {
            wrong.push(format!("{path} has {count} lines"));
        }
        let functions = functions(&text).into_iter();
        let long = functions.filter(|&(_, count)| count > MOST_LINES_OF_A_FUNCTION);
        wrong.extend(long.map(|(line, count)| format!("{path}:{line} has {count} lines")));
    }
    assert!(wrong.is_empty(), "too long:\n{}", wrong.join("\n"));
}

#[test]
fn no_line_is_too_long() {
    let mut wrong = Vec::new();
    // A row of a table and a single word cannot be broken.
    let is_whole = |line: &str| line.starts_with('|') || !line.trim().contains(' ');
    let mut texts = files(&["."], "md");
    texts.extend(rust_files());
    for File { path, text } in texts {
        let lines = (1..).zip(text.lines());
        let long = lines
            .filter(|(_, line)| line.chars().count() > LONGEST_LINE)
            .filter(|(_, line)| path.extension().is_some_and(|e| e == "rs") || !is_whole(line));
        wrong.extend(long.map(|(number, _)| format!("{}:{number}", path.display())));
    }
    assert!(
        wrong.is_empty(),
        "more than {LONGEST_LINE} characters in:\n{}",
        wrong.join("\n")
    );
}
