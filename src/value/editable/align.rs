//! Finds the stored part whose encoding a list item or a map member follows.
//!
//! The position does not tell: after an insertion, the stored item at the same index is another
//! one. So items are matched by content, and then by similarity.

use std::collections::{BTreeSet, HashMap, HashSet, VecDeque};
use std::hash::{DefaultHasher, Hash, Hasher};

use super::part::{MapEntry, Part, is_long_integer, parse_binary};
use super::time::is_time;
use crate::value::object::{MapMember, Node, Value};

/// The number of candidates, and of members of each, that a search for a similar part looks at.
const WINDOW: usize = 32;

/// The type of a JSON value, including the strings that stand for something other than text.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum JsonType {
    Null,
    Bool,
    Number,
    Text,
    Hex,
    Time,
    List,
    Map,
}

impl JsonType {
    pub fn of(node: &Node) -> JsonType {
        match &node.value {
            Value::Null => JsonType::Null,
            Value::Bool(_) => JsonType::Bool,
            Value::Number(_) => JsonType::Number,
            Value::Text(text) if is_long_integer(text) => JsonType::Number,
            Value::Text(text) if parse_binary(text).is_some() => JsonType::Hex,
            Value::Text(text) if is_time(text) => JsonType::Time,
            Value::Text(_) | Value::Plain(_) => JsonType::Text,
            Value::List(_) => JsonType::List,
            Value::Map(_) => JsonType::Map,
        }
    }
}

/// Returns a hash that is the same in every run.
pub fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

/// Hashes the content of `node`, regardless of the order of members and the spelling of numbers.
pub fn digest(node: &Node) -> u64 {
    match &node.value {
        Value::Null => 0,
        Value::Bool(value) => hash(value),
        Value::Number(number) => hash(number.parse().map(f64::to_bits).ok()),
        Value::Text(text) | Value::Plain(text) => hash(text),
        Value::List(items) => hash((JsonType::List, items.iter().map(digest).collect::<Vec<_>>())),
        Value::Map(members) => hash_members(members, digest),
    }
}

/// Hashes the names and kinds in `node`, regardless of scalar values and the lengths of lists.
pub fn shape(node: &Node) -> u64 {
    match &node.value {
        Value::List(items) => {
            hash((JsonType::List, items.iter().map(shape).collect::<BTreeSet<_>>()))
        }
        Value::Map(members) => hash_members(members, shape),
        _ => hash(JsonType::of(node)),
    }
}

fn hash_members(members: &[MapMember], hash_node: fn(&Node) -> u64) -> u64 {
    let hashes = members.iter().map(|member| hash((&member.name, hash_node(&member.node))));
    hash((JsonType::Map, hashes.collect::<BTreeSet<_>>()))
}

/// Returns the names of the members of a map, or of the first item of a list.
pub fn names(node: &Node) -> impl Iterator<Item = &str> {
    let map = node.items_at(&[]).first().unwrap_or(node);
    let members = map.members().unwrap_or_default();
    members.iter().map(|member| &*member.name)
}

/// Returns true if `new` may be an edit of `old`: both have the same JSON type, and they share at
/// least half of the smaller set of member names.
fn is_related(old: &Node, new: &Node) -> bool {
    let old_names: HashSet<_> = names(old).take(WINDOW).collect();
    let new_names: HashSet<_> = names(new).take(WINDOW).collect();
    let common = old_names.intersection(&new_names).count();
    JsonType::of(old) == JsonType::of(new) && 2 * common >= old_names.len().min(new_names.len())
}

/// Scores how much `new` resembles `old`: 0 if their types differ, otherwise 1. A member that both
/// have adds 1 for the same type, and 1 more for the same scalar value.
fn similarity(old: &Node, new: &Node) -> usize {
    if JsonType::of(old) != JsonType::of(new) {
        return 0;
    }
    let old = old.members().unwrap_or_default();
    let new = new.members().unwrap_or_default();
    let score = |new: &MapMember| {
        let old = old.iter().take(WINDOW).find(|old| old.name == new.name)?;
        let is_equal = match (&old.node.value, &new.node.value) {
            (Value::List(_) | Value::Map(_), _) => false,
            (old, new) => old == new,
        };
        let is_same_kind = JsonType::of(&old.node) == JsonType::of(&new.node);
        Some(usize::from(is_same_kind) + usize::from(is_equal))
    };
    1 + new.iter().take(WINDOW).filter_map(score).sum::<usize>()
}

/// Returns the first of the `candidates` in `old` that resemble `new` most.
fn find_most_similar(
    old: &[Node],
    candidates: impl Iterator<Item = usize>,
    new: &Node,
) -> Option<usize> {
    candidates
        .filter_map(|index| old.get(index).map(|old| (similarity(old, new), index)))
        .min_by_key(|&(score, _)| std::cmp::Reverse(score))
        .map(|(_, index)| index)
}

/// Returns the indexes of a list of `len` items that are near `index`.
fn indexes_near(index: usize, len: usize) -> impl Iterator<Item = usize> {
    let start = index.min(len).saturating_sub(WINDOW / 2);
    (start..len).take(WINDOW)
}

/// Returns the template of each `new` item: an equal stored item, or else the most similar one,
/// preferably one that was removed. There is none only if `old` is empty.
pub fn match_items<'p, 'a>(old: &'p [Part<'a>], new: &[Node]) -> Vec<Option<&'p Part<'a>>> {
    let nodes: Vec<Node> = old.iter().map(Part::node).collect();
    match_nodes(&nodes, new).into_iter().map(|index| old.get(index?)).collect()
}

/// Like [`match_items`], but returns indexes in `old`.
pub fn match_nodes(old: &[Node], new: &[Node]) -> Vec<Option<usize>> {
    // Most edits leave most lists alone.
    if are_identical(old, new) {
        return (0..old.len()).map(Some).collect();
    }
    let mut by_digest: HashMap<u64, VecDeque<usize>> = HashMap::new();
    for (index, node) in old.iter().enumerate() {
        by_digest.entry(digest(node)).or_default().push_back(index);
    }
    let mut unmatched_indexes: BTreeSet<usize> = (0..old.len()).collect();
    let mut exact_matches = Vec::new();
    for node in new {
        let mut exact_match = None;
        if let Some(indexes) = by_digest.get_mut(&digest(node))
            && let Some(&index) = indexes.front()
        {
            // Equal items are used in turn, since their bytes may differ.
            indexes.rotate_left(1);
            unmatched_indexes.remove(&index);
            exact_match = Some(index);
        }
        exact_matches.push(exact_match);
    }

    let mut templates = Vec::new();
    for (position, (node, exact_match)) in new.iter().zip(exact_matches).enumerate() {
        let index = exact_match.or_else(|| {
            let candidates = unmatched_indexes.iter().copied().take(WINDOW);
            let neighbours = indexes_near(position, old.len());
            find_most_similar(old, candidates.chain(neighbours), node)
        });
        if let Some(index) = index {
            unmatched_indexes.remove(&index);
        }
        templates.push(index);
    }
    templates
}

/// Returns true if two lists differ only in their line numbers.
fn are_identical(old: &[Node], new: &[Node]) -> bool {
    old.len() == new.len() && old.iter().zip(new).all(|(old, new)| is_identical(old, new))
}

fn is_identical(old: &Node, new: &Node) -> bool {
    match (&old.value, &new.value) {
        (Value::List(old), Value::List(new)) => are_identical(old, new),
        (Value::Map(old), Value::Map(new)) => {
            let mut pairs = old.iter().zip(new);
            old.len() == new.len()
                && pairs
                    .all(|(old, new)| old.name == new.name && is_identical(&old.node, &new.node))
        }
        (old, new) => old == new,
    }
}

/// A member of an edited map.
pub struct Aligned<'p, 'a, 'n> {
    pub member: &'n MapMember,
    /// The stored bytes of the name, if the map had this member.
    pub key: Option<&'a [u8]>,
    /// The stored value of this member or, for a new name, of a member like it.
    pub template: Option<&'p Part<'a>>,
}

/// Pairs the `new` members with the stored ones. If the names are the same, the result has the
/// stored order, so that `jq --sort-keys` changes nothing.
pub fn match_members<'p, 'a, 'n>(
    old: &'p [MapEntry<'a>],
    new: &'n [MapMember],
) -> Vec<Aligned<'p, 'a, 'n>> {
    let positions: HashMap<&str, usize> = old.iter().map(|old| &*old.name).zip(0..).collect();
    let position = |member: &MapMember| positions.get(&*member.name).copied();
    let mut ordered: Vec<&MapMember> = new.iter().collect();
    // The stored values as JSON, which are needed only to find the template of a new name.
    let mut nodes = Vec::new();
    if new.iter().all(|member| position(member).is_some()) {
        ordered.sort_by_key(|member| position(member));
    } else {
        nodes.extend(old.iter().map(|old| old.part.node()));
    }
    let kept_indexes: HashSet<usize> = new.iter().filter_map(position).collect();
    let removed_indexes: Vec<usize> =
        (0..old.len()).filter(|index| !kept_indexes.contains(index)).take(WINDOW).collect();
    let mut aligned = Vec::new();
    for (index, member) in ordered.into_iter().enumerate() {
        let stored_entry = position(member).and_then(|position| old.get(position));
        let find_similar = || {
            let mut candidates = removed_indexes.clone();
            if sibling_shows_encoding(&member.node) {
                candidates.extend(indexes_near(index, old.len()));
            }
            let best = find_most_similar(&nodes, candidates.into_iter(), &member.node)?;
            if !is_related(nodes.get(best)?, &member.node) {
                return None;
            }
            old.get(best)
        };
        aligned.push(Aligned {
            member,
            key: stored_entry.map(|entry| entry.key),
            template: stored_entry.or_else(find_similar).map(|entry| &entry.part),
        });
    }
    aligned
}

/// Returns true if a sibling that looks like `node` is evidence of its encoding. Two numbers or two
/// texts in one map need not have anything in common.
fn sibling_shows_encoding(node: &Node) -> bool {
    matches!(JsonType::of(node), JsonType::Hex | JsonType::Time) || names(node).next().is_some()
}
