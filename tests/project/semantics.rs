//! Checks that each statement of the semantics in docs/ is proved by a test. A test names its
//! statements in a comment above it: `// Proves V4, T12.`

use std::collections::{BTreeMap, HashSet};
use std::fs;

use crate::sources::{self, root};

const PAGES: [&str; 2] = ["docs/reference/semantics.md", "docs/reference/semantics-etcd.md"];

fn read_page(page: &str) -> String {
    fs::read_to_string(root().join(page)).unwrap()
}

/// Returns the labels of the statements, each of which starts with `- **LABEL Title.** `.
fn labels() -> Vec<String> {
    statements().iter().map(|statement| label_of(statement)).collect()
}

/// Returns the text of each statement, without the `- ` of its list item.
fn statements() -> Vec<String> {
    let mut statements = Vec::new();
    for page in PAGES {
        let text = read_page(page);
        let (_contents, sections) = text.split_once("\n## ").unwrap();
        for item in sections.split("\n- ").skip(1) {
            let statement = item.split("\n\n").next().unwrap();
            statements.push(statement.to_owned());
        }
    }
    statements
}

fn label_of(statement: &str) -> String {
    let heading = statement.strip_prefix("**").and_then(|rest| rest.split_once(".** "));
    match heading.and_then(|(heading, _)| heading.split_once(' ')) {
        Some((label, _title)) => label.to_owned(),
        None => panic!("no label and title: {statement}"),
    }
}

/// Returns the tests in `source` that name statements, each with its labels.
fn proofs(source: &str) -> Vec<(String, Vec<String>)> {
    let mut found = Vec::new();
    let mut pending_labels = String::new();
    for line in source.lines().map(str::trim) {
        if let Some(labels) = line.strip_prefix("// Proves ") {
            pending_labels = labels.to_owned();
        } else if !pending_labels.is_empty()
            && !pending_labels.ends_with('.')
            && let Some(more) = line.strip_prefix("// ")
        {
            pending_labels = format!("{pending_labels} {more}");
        } else if let Some(function) = line.strip_prefix("fn ")
            && !pending_labels.is_empty()
        {
            let labels = pending_labels.trim_end_matches('.').split(", ");
            found.push((function.to_owned(), labels.map(str::to_owned).collect()));
            pending_labels.clear();
        } else {
            let is_above_a_test = line.starts_with("#[") || line.starts_with("//");
            assert!(
                pending_labels.is_empty() || is_above_a_test,
                "no test follows `Proves {pending_labels}`: {line}"
            );
        }
    }
    found
}

#[test]
fn every_statement_is_proved_by_a_test() {
    let files = sources::files(&["src", "tests"], "rs");
    let mut proved = BTreeMap::<_, Vec<_>>::new();
    for (test, labels) in files.iter().flat_map(|file| proofs(&file.text)) {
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
    assert!(proved.is_empty(), "there are no such statements: {proved:?}");
}

/// A `// Proves` comment vouches for a whole statement, so a statement must stay small.
#[test]
fn no_statement_has_more_than_five_lines() {
    let statements = statements();
    let long: Vec<_> = statements
        .iter()
        .filter(|text| text.lines().count() > 5)
        .map(|statement| label_of(statement))
        .collect();
    assert!(long.is_empty(), "split {long:?}");
}

#[test]
fn the_readme_links_to_the_semantics() {
    let readme = read_page("README.md");
    for page in PAGES {
        assert!(readme.contains(&format!("({page})")), "{page}");
    }
}
