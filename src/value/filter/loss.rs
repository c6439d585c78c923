//! Rule 3, "only `del` removes members": finds a value that an update drops without saying so.

use std::borrow::Cow;
use std::collections::BTreeMap;

use jaq_json::{Rc, Val};
use jaq_std::ValT as _;

use super::names::member_path;
use super::program::Program;

/// A member whose value is gone, although the filter does not say so.
#[derive(Debug, Clone)]
pub enum LostMember {
    /// The top-level member with this path is missing, and the filter has no `del`.
    Removed(String),
    /// The member has become null, and the filter has no `null` for it. A second run of
    /// `.new = .old | del(.old)` does that.
    Nulled {
        /// The path of the member's object, such as `.items[]`. That of the record is empty.
        parent: String,
        /// The path of the member in that object.
        member: String,
    },
}

/// Returns the first member that `filter` loses by turning the record `old` into `new`.
pub fn lost_member(old: &Val, new: &Val, filter: &Program) -> Option<LostMember> {
    if let (Val::Obj(old), Val::Obj(new)) = (old, new)
        && !filter.deletes()
        && let Some(name) = old.keys().find(|name| !new.contains_key(*name))
    {
        return Some(LostMember::Removed(path_of(name)));
    }
    find_nulled(old, new, &mut Vec::new(), filter)
}

/// Returns the first member that is null only in `new`, although `filter` has no null for it. `steps`
/// lead to these values; `None` stands for an item of an array.
fn find_nulled<'v>(
    old: &'v Val,
    new: &'v Val,
    steps: &mut Vec<Option<&'v Val>>,
    filter: &Program,
) -> Option<LostMember> {
    let descend = |steps: &mut Vec<_>, step, old, new| {
        steps.push(step);
        let lost = find_nulled(old, new, steps, filter);
        steps.pop();
        lost
    };
    match (old, new) {
        (Val::Obj(before), Val::Obj(after)) if !Rc::ptr_eq(before, after) => {
            before.iter().find_map(|(name, value)| match after.get(name)? {
                // A nested object that the filter has moved or copied brings its own nulls.
                Val::Null if !steps.is_empty() && !filter.assigns(&text_of(name)) => None,
                Val::Null if *value != Val::Null => {
                    let step = |step: &Option<&Val>| step.map_or_else(|| "[]".to_owned(), path_of);
                    let mut parent: String = steps.iter().map(step).collect();
                    if parent.starts_with('[') {
                        parent.insert(0, '.');
                    }
                    let member = path_of(name);
                    let is_meant = filter.has_null_for(&format!("{parent}{member}"));
                    (!is_meant).then_some(LostMember::Nulled { parent, member })
                }
                changed => descend(steps, Some(name), value, changed),
            })
        }
        // In an array of another length, the items cannot be paired.
        (Val::Arr(before), Val::Arr(after))
            if before.len() == after.len() && !Rc::ptr_eq(before, after) =>
        {
            // Items that are only in another order have as many nulls as before.
            let mut gained = BTreeMap::new();
            count_nulls(new, 1, &mut gained);
            count_nulls(old, -1, &mut gained);
            gained.values().find(|&&count| count > 0)?;
            let items = pair_items(before, after);
            items.filter_map(|(old, new)| descend(steps, None, old, new)).find(
                |lost| matches!(lost, LostMember::Nulled { member, .. } if gained[member] > 0),
            )
        }
        _ => None,
    }
}

/// Pairs each item of `before` with the item of `after` that it has become.
///
/// The filter may have reordered the items. They are recognized by the members that have the same
/// values in both arrays, such as an ID. Items that these members do not tell apart keep their order.
fn pair_items<'v>(before: &'v [Val], after: &'v [Val]) -> impl Iterator<Item = (&'v Val, &'v Val)> {
    let members = |item: &'v Val| match item {
        Val::Obj(members) => Some(members),
        _ => None,
    };
    // As text, because the order of long integers and floats is not total, and a sort may panic then.
    let member = |item: &'v Val, name: &Val| members(item)?.get(name).map(Val::to_string);
    let sorted_values = |items: &'v [Val], name: &Val| {
        let mut values: Vec<_> = items.iter().map(|it| member(it, name)).collect::<Option<_>>()?;
        values.sort();
        Some(values)
    };
    let names = before.first().and_then(members).into_iter().flat_map(|members| members.keys());
    let unchanged: Vec<_> = names
        .filter(|name| {
            sorted_values(before, name).is_some_and(|old| Some(old) == sorted_values(after, name))
        })
        .collect();
    let identity = |item| Vec::from_iter(unchanged.iter().map(|name| member(item, name)));
    let sorted = |items: &'v [Val]| {
        let mut items: Vec<_> = items.iter().collect();
        items.sort_by_cached_key(|item| identity(*item));
        items
    };
    sorted(before).into_iter().zip(sorted(after))
}

/// For each member within `value` that is null, adds `step` to the count of its name.
fn count_nulls(value: &Val, step: isize, counts: &mut BTreeMap<String, isize>) {
    match value {
        Val::Arr(items) => items.iter().for_each(|item| count_nulls(item, step, counts)),
        Val::Obj(members) => members.iter().for_each(|(name, value)| match value {
            Val::Null => *counts.entry(path_of(name)).or_default() += step,
            inner => count_nulls(inner, step, counts),
        }),
        _ => {}
    }
}

fn text_of(name: &Val) -> Cow<'_, str> {
    String::from_utf8_lossy(name.as_bytes().unwrap_or_default())
}

fn path_of(name: &Val) -> String {
    member_path(&text_of(name))
}
