//! Checks that each statement of docs/semantics.md is proved by a test. A test names its statements
//! in a comment above it: `// Proves V4, T12.`

use std::collections::{BTreeMap, HashSet};
use std::fs;
use std::path::Path;

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// Returns the labels of the statements, each of which starts with `- **LABEL Title.** `.
fn labels() -> Vec<String> {
    let text = fs::read_to_string(root().join("docs/semantics.md")).unwrap();
    let (_contents, sections) = text.split_once("\n## ").unwrap();
    let items = sections.lines().filter_map(|line| line.strip_prefix("- "));
    let label = |item: &str| {
        let (heading, _) = item.strip_prefix("**")?.split_once(".** ")?;
        let (label, _title) = heading.split_once(' ')?;
        Some(label.to_owned())
    };
    items
        .map(|item| label(item).unwrap_or_else(|| panic!("no label and title: {item}")))
        .collect()
}

/// Returns the tests in `source` that name statements, each with its labels.
fn proofs(source: &str) -> Vec<(String, Vec<String>)> {
    let (mut found, mut named) = (Vec::new(), String::new());
    for line in source.lines().map(str::trim) {
        if let Some(labels) = line.strip_prefix("// Proves ") {
            named = labels.to_owned();
        } else if !named.is_empty()
            && !named.ends_with('.')
            && let Some(more) = line.strip_prefix("// ")
        {
            named = format!("{named} {more}");
        } else if let Some(function) = line.strip_prefix("fn ")
            && !named.is_empty()
        {
            let labels = named.trim_end_matches('.').split(", ");
            found.push((function.to_owned(), labels.map(str::to_owned).collect()));
            named.clear();
        } else {
            let is_above_a_test = line.starts_with("#[") || line.starts_with("///");
            assert!(
                named.is_empty() || is_above_a_test,
                "no test follows `Proves {named}`: {line}"
            );
        }
    }
    found
}

/// Appends the text of every Rust file below `directory` to `found`.
fn sources(directory: &Path, found: &mut Vec<String>) {
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            sources(&path, found);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            found.push(fs::read_to_string(path).unwrap());
        }
    }
}

#[test]
fn every_statement_is_proved_by_a_test() {
    let mut texts = Vec::new();
    for directory in ["src", "tests"] {
        sources(&root().join(directory), &mut texts);
    }
    let mut proved = BTreeMap::<_, Vec<_>>::new();
    for (test, labels) in texts.iter().flat_map(|text| proofs(text)) {
        for label in labels {
            proved.entry(label).or_default().push(test.clone());
        }
    }
    let labels = labels();
    let unproved: Vec<_> = labels.iter().filter(|l| !proved.contains_key(*l)).collect();
    assert!(unproved.is_empty(), "no test proves {unproved:?}");
    let known: HashSet<_> = labels.iter().collect();
    assert_eq!(known.len(), labels.len(), "a label occurs twice");
    proved.retain(|label, _| !known.contains(label));
    assert!(
        proved.is_empty(),
        "there are no such statements: {proved:?}"
    );
}

/// The numbers of each letter run from 1 without gaps or duplicates, in any order.
#[test]
fn labels_count_up() {
    let mut by_letter = BTreeMap::<_, Vec<usize>>::new();
    for label in labels() {
        let (letter, number) = label.split_at(1);
        let number = number.parse().expect("a letter and a number");
        by_letter.entry(letter.to_owned()).or_default().push(number);
    }
    for (letter, mut numbers) in by_letter {
        numbers.sort_unstable();
        assert_eq!(numbers, Vec::from_iter(1..=numbers.len()), "{letter}");
    }
}

#[test]
fn the_table_of_contents_lists_every_section_in_order() {
    let text = fs::read_to_string(root().join("docs/semantics.md")).unwrap();
    let listed: Vec<_> = text
        .lines()
        .filter_map(|line| Some(line.trim_start().strip_prefix("- [")?.split_once("](#")?.0))
        .collect();
    let headings: Vec<_> = text
        .lines()
        .filter_map(|line| line.strip_prefix("## ").or(line.strip_prefix("### ")))
        .collect();
    assert_eq!(listed, headings);
}

#[test]
fn the_readme_links_to_the_semantics() {
    let readme = fs::read_to_string(root().join("README.md")).unwrap();
    assert!(readme.contains("(docs/semantics.md)"));
}
