//! Checks that each labelled statement is proved by a test. A label stands in an HTML comment, such
//! as `<!-- V4 -->`, in a page of the manual. A test names its statements in a comment above it:
//! `// Proves V4, T12.`

use std::collections::{BTreeMap, HashSet};
use std::fs;
use std::sync::LazyLock;

use regex::Regex;

use crate::sources::{self, root};

const PAGES: [&str; 7] = [
    "docs/reference/guarantees.md",
    "docs/reference/refusals.md",
    "docs/reference/keys.md",
    "docs/reference/values.md",
    "docs/reference/mounts.md",
    "docs/reference/copies.md",
    "docs/etcd/reference.md",
];

fn read_page(page: &str) -> String {
    fs::read_to_string(root().join(page)).unwrap()
}

/// Returns the labels in the manual.
fn labels() -> Vec<String> {
    let mut labels = labels_in(&read_page("README.md"));
    labels.extend(labels_in(&read_page("ARCHITECTURE.md")));
    labels.extend(labels_in(&read_page("UPGRADING.md")));
    for page in sources::files(&["docs", "src"], "md") {
        labels.extend(labels_in(&page.text));
    }
    labels
}

/// Returns the labels in `markdown`. A comment can have several, as in `<!-- V4 T12 -->`.
fn labels_in(markdown: &str) -> Vec<String> {
    static COMMENT: LazyLock<Regex> =
        LazyLock::new(|| Regex::new("<!-- ((?:[A-Z][0-9]+ )+)-->").unwrap());
    let lists = COMMENT.captures_iter(markdown).map(|found| found.get(1).unwrap().as_str());
    lists.flat_map(str::split_whitespace).map(str::to_owned).collect()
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

#[test]
fn a_label_counts_only_in_a_comment_of_its_own() {
    let page = "Text. <!-- V4 -->\n<!-- before: cp A1 B2 -->\n<!-- T12 K3 -->\nU5";
    assert_eq!(labels_in(page), ["V4", "T12", "K3"]);
}

#[test]
fn the_readme_links_to_the_semantics() {
    let readme = read_page("README.md");
    for page in PAGES {
        assert!(readme.contains(&format!("({page})")), "{page}");
    }
}
