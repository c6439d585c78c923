//! Counts the differences of a bucket's records by their paths, in a tree of limited size.
//!
//! A path that does not fit into the tree is counted at its longest prefix that does. Each object
//! has its own limit, so a map with a million IDs leaves room for the members beside it.

use std::collections::BTreeMap;

use super::compare::{Difference, Step};
use super::excerpt;
use super::row::{Key, Row, Tally};
use crate::value::filter::is_identifier;

/// The number of members that are listed at the top of a record.
const MAX_TOP_NAMES: usize = 50;
/// The number of members that are listed in a nested object.
const MAX_NESTED_NAMES: usize = 20;
/// The number of paths from which no further nested path is listed.
const MAX_PATHS: usize = 150;
/// The length of the longest name that is listed, in bytes. A cut name would not be a jq path.
const MAX_NAME_LEN: usize = 200;

/// The text for the side of a change that lacks the member.
const ABSENT: &str = "(absent)";
/// The index of the whole value among the nodes.
const ROOT: usize = 0;

/// The kinds of change that get separate rows, so that the example of one does not hide another.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Changed,
    Added,
    Removed,
    Length,
    Order,
    /// Any change below this path that is not listed.
    Unlisted,
}

/// A path at or below which a member has changed.
#[derive(Default)]
struct Node {
    /// The path in jq's syntax; empty for the root.
    path: String,
    /// The names of the listed members with their nodes. The items of an array have the empty name.
    children: Vec<(Vec<u8>, usize)>,
    tallies: BTreeMap<Kind, Tally>,
}

/// The changed members of the records of a bucket.
pub struct Members {
    nodes: Vec<Node>,
}

impl Default for Members {
    fn default() -> Members {
        Members { nodes: vec![Node::default()] }
    }
}

impl Members {
    /// Counts a difference at `path` in the record of `key`.
    pub fn add(&mut self, key: Key<'_>, path: &[Step<'_>], difference: Difference<'_>) {
        let mut node = ROOT;
        for &step in path {
            let Some(child) = self.child(node, step) else {
                return self.add_unlisted(node, key, path, difference);
            };
            node = child;
        }
        let kind = match difference {
            Difference::Changed(_) => Kind::Changed,
            Difference::Added(_) => Kind::Added,
            Difference::Removed(_) => Kind::Removed,
            Difference::Length(_) => Kind::Length,
            Difference::Order => Kind::Order,
        };
        self.tally(node, kind).add(key, difference, || describe(difference));
    }

    /// Counts a change of the stored `values`, of which at most one has a JSON text in `texts`.
    pub fn add_whole(&mut self, key: Key<'_>, values: [&[u8]; 2], texts: [Option<&[u8]>; 2]) {
        self.tally(ROOT, Kind::Changed).add(key, values, || {
            let [old, new] = [0, 1].map(|side| {
                texts[side].map_or_else(|| excerpt::of_stored(values[side]), excerpt::compact)
            });
            excerpt::of_change(&old, &new)
        });
    }

    fn add_unlisted(
        &mut self,
        node: usize,
        key: Key<'_>,
        path: &[Step<'_>],
        difference: Difference<'_>,
    ) {
        self.tally(node, Kind::Unlisted).add(key, (path, difference), || {
            let path = path.iter().fold(String::new(), |path, &step| extend_path(&path, step));
            let length = if matches!(difference, Difference::Length(_)) { " | length" } else { "" };
            format!("{}{length}: {}", excerpt::of_path(&path), describe(difference))
        });
    }

    fn tally(&mut self, node: usize, kind: Kind) -> &mut Tally {
        self.nodes[node].tallies.entry(kind).or_default()
    }

    /// Returns the node at `step` from `parent`, and adds it if there is room.
    fn child(&mut self, parent: usize, step: Step<'_>) -> Option<usize> {
        let name = match step {
            Step::Name(name) => name,
            Step::Item => &[],
        };
        let Node { path, children, .. } = &self.nodes[parent];
        if let Some((_, child)) = children.iter().find(|(known, _)| known == name) {
            return Some(*child);
        }
        let has_room = if parent == ROOT {
            children.len() < MAX_TOP_NAMES
        } else {
            children.len() < MAX_NESTED_NAMES && self.nodes.len() < MAX_PATHS
        };
        if !has_room || name.len() > MAX_NAME_LEN {
            return None;
        }
        let child = self.nodes.len();
        self.nodes.push(Node { path: extend_path(path, step), ..Node::default() });
        self.nodes[parent].children.push((name.to_vec(), child));
        Some(child)
    }

    /// Returns the rows. The members of an object are in the order of their first changes.
    pub fn rows(&self) -> Vec<Row> {
        let mut rows = Vec::new();
        self.push_rows(ROOT, &mut rows);
        rows
    }

    fn push_rows(&self, node: usize, rows: &mut Vec<Row>) {
        let Node { path, children, tallies } = &self.nodes[node];
        let path = if path.is_empty() { "." } else { path };
        for (kind, tally) in tallies {
            match kind {
                Kind::Length => rows.push(tally.row(&format!("{path} | length"))),
                Kind::Unlisted => {}
                _ => rows.push(tally.row(path)),
            }
        }
        for (_, child) in children {
            self.push_rows(*child, rows);
        }
        if let Some(tally) = tallies.get(&Kind::Unlisted) {
            rows.push(tally.row(&format!("(other members of {path})")));
        }
    }
}

/// Appends `step` to a path in jq's syntax, such as `.items[]["unit price"]`.
fn extend_path(path: &str, step: Step<'_>) -> String {
    let base = if path.is_empty() { "." } else { path };
    let Step::Name(name) = step else {
        return format!("{base}[]");
    };
    let quoted = String::from_utf8_lossy(name);
    match quoted.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')) {
        Some(name) if is_identifier(name) => format!("{path}.{name}"),
        _ => format!("{base}[{}]", excerpt::escape(&quoted)),
    }
}

fn describe(difference: Difference<'_>) -> String {
    let start_of = |json| excerpt::of_value(&excerpt::compact(json));
    match difference {
        Difference::Changed([old, new]) => {
            excerpt::of_change(&excerpt::compact(old), &excerpt::compact(new))
        }
        Difference::Added(new) => format!("{ABSENT} → {}", start_of(new)),
        Difference::Removed(old) => format!("{} → {ABSENT}", start_of(old)),
        Difference::Length([old, new]) => format!("{old} → {new}"),
        Difference::Order => "members in another order".to_owned(),
    }
}
