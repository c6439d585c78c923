//! Checks that the table of contents of each long page in docs/ agrees with its headings.

use std::fs;

use crate::sources::root;

const PAGES: [&str; 3] =
    ["docs/guide.md", "docs/reference/semantics.md", "docs/reference/semantics-etcd.md"];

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
