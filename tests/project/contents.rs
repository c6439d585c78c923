//! Checks that the table of contents of each long page in docs/ agrees with its headings, and
//! that the links between the pages lead somewhere.

use std::fs;

use regex::Regex;

use crate::sources::{self, root};

const PAGES: [&str; 7] = [
    "docs/guide.md",
    "docs/reference/refusals.md",
    "docs/reference/keys.md",
    "docs/reference/values.md",
    "docs/reference/mounts.md",
    "docs/reference/copies.md",
    "docs/etcd/reference.md",
];

/// Returns the line that the table of contents must have for `line`, if `line` is a heading.
fn entry_for(line: &str) -> Option<String> {
    let (indent, title) = match line.split_once(' ')? {
        ("##", title) => ("", title),
        ("###", title) => ("  ", title),
        _ => return None,
    };
    let mut anchor = title.to_lowercase().replace(' ', "-");
    anchor.retain(|c| c.is_alphanumeric() || c == '-' || c == '_');
    Some(format!("{indent}- [{title}](#{anchor})"))
}

#[test]
fn the_table_of_contents_links_to_every_section_in_order() {
    for page in PAGES {
        let text = fs::read_to_string(root().join(page)).unwrap();
        let (introduction, _) = text.split_once("\n## ").unwrap();
        let listed: Vec<_> =
            introduction.lines().filter(|line| line.trim_start().starts_with("- [")).collect();
        let expected: Vec<_> = text.lines().filter_map(entry_for).collect();
        assert_eq!(listed, expected, "{page}");
    }
}

#[test]
fn every_link_leads_to_a_file_and_a_heading() {
    let link = Regex::new(r"\]\(([^):#]*)(#[^)]+)?\)").unwrap();
    let top = ["README.md", "ARCHITECTURE.md", "CONTRIBUTING.md", "CHANGELOG.md", "UPGRADING.md"];
    let pages =
        sources::files(&["docs", "benches", "release"], "md").into_iter().map(|file| file.path);
    let mut broken = Vec::new();
    for page in pages.chain(top.map(Into::into)) {
        let path = root().join(&page);
        for found in link.captures_iter(&fs::read_to_string(&path).unwrap()) {
            let target =
                if found[1].is_empty() { path.clone() } else { path.with_file_name(&found[1]) };
            let has_heading = |anchor: &str| {
                let text = fs::read_to_string(&target).unwrap();
                text.lines()
                    .filter_map(entry_for)
                    .any(|entry| entry.ends_with(&format!("({anchor})")))
            };
            if !target.exists() || found.get(2).is_some_and(|anchor| !has_heading(anchor.as_str()))
            {
                broken.push(format!("{}: {}", page.display(), &found[0]));
            }
        }
    }
    assert!(broken.is_empty(), "{broken:#?}");
}
