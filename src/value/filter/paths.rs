//! Looks up, replaces and deletes the parts of a value as jq does.

use std::collections::BTreeSet;
use std::iter;

use jaq_core::ValT as _;
use jaq_core::path::Opt;
use jaq_json::{Error, Map, Rc, Val, ValR, ValX};
use jaq_std::ValT as _;

use super::arithmetic::whole;

/// Returns `step` as an index of `container`.
///
/// # Errors
/// An object gets no string. jaq would find nothing, so `$known[.id]` would miss every numeric ID.
pub fn checked_step(container: &Val, step: Val) -> ValR {
    match container {
        Val::Obj(_) if !step.is_utf8_str() => Err(Error::index(container.clone(), step)),
        _ => Ok(whole(step)),
    }
}

/// Returns true if the object or array `container` has the member or item `step`.
pub fn has(container: &Val, step: Val) -> Result<bool, Error> {
    let step = checked_step(container, step)?;
    match (container, step.as_f64()) {
        (Val::Obj(members), _) => Ok(members.contains_key(&step)),
        (Val::Arr(items), Some(index)) => Ok((0.0..items.len() as f64).contains(&index)),
        (Val::Null, _) => Ok(false),
        _ => Err(Error::index(container.clone(), step)),
    }
}

/// Replaces the part at `path` by the result of `change`, and creates missing objects on the way.
pub fn replace<'a>(value: Val, path: &[Val], change: &dyn Fn(Val) -> ValX<'a>) -> ValX<'a> {
    let [step, rest @ ..] = path else {
        return change(value);
    };
    let is_missing = value == Val::Null && step.is_utf8_str();
    let value = if is_missing { Val::obj(Map::default()) } else { value };
    value.map_index(step, Opt::Essential, |inner| iter::once(replace(inner, rest, change)))
}

/// Deletes `paths`, which all refer to `root` as it is now. The other members keep their order.
pub fn delete(mut root: Val, paths: &Val) -> ValR {
    let mut existing = Vec::new();
    for path in items(paths)? {
        resolve(&root, items(path)?, &mut Vec::new(), &mut existing)?;
    }
    existing.sort();
    if existing.first().is_some_and(Vec::is_empty) {
        return Ok(Val::Null);
    }
    prune(&mut root, &existing, 0);
    Ok(root)
}

fn items(array: &Val) -> Result<&[Val], Error> {
    match array {
        Val::Arr(items) => Ok(items),
        _ => Err(Error::typ(array.clone(), "array")),
    }
}

/// Adds the existing parts that `path` names below `value` to `found`. Each is given by positions:
/// those that lead to `value`, and then that of a member or an item for each further level.
fn resolve(
    value: &Val,
    mut path: &[Val],
    positions: &mut Vec<usize>,
    found: &mut Vec<Vec<usize>>,
) -> Result<(), Error> {
    let mut descend = |position: usize, child: &Val, rest: &[Val]| {
        positions.push(position);
        let resolved = resolve(child, rest, positions, found);
        positions.pop();
        resolved
    };
    match (value, path) {
        (_, []) => found.push(positions.clone()),
        (Val::Null, _) => {}
        (Val::Obj(members), [step, rest @ ..]) => {
            if let Some((position, _, child)) =
                members.get_full(&checked_step(value, step.clone())?)
            {
                descend(position, child, rest)?;
            }
        }
        (Val::Arr(children), _) => {
            // Each slice narrows the range, and a number ends the steps in this array.
            let mut range = 0..children.len();
            while let Some(step) = path.split_off_first() {
                if let Val::Obj(_) = step {
                    let slice = range.map(Val::from).collect::<Val>().index(step)?;
                    let start = items(&slice)?.first().and_then(Val::as_isize).unwrap_or(0);
                    range = start as usize..start as usize + items(&slice)?.len();
                    continue;
                }
                let index = whole(step.clone()).as_isize();
                let index = index.ok_or_else(|| Error::index(value.clone(), step.clone()))?;
                let position = match usize::try_from(index) {
                    Ok(index) => range.nth(index),
                    Err(_) => range.nth_back(index.unsigned_abs() - 1),
                };
                range = position.map_or(0..0, |position| position..position + 1);
                break;
            }
            for position in range {
                descend(position, &children[position], path)?;
            }
        }
        (_, [step, ..]) => return Err(Error::index(value.clone(), step.clone())),
    }
    Ok(())
}

/// Deletes the sorted `paths` of positions, whose first `depth` positions lead to `value`.
fn prune(value: &mut Val, paths: &[Vec<usize>], depth: usize) {
    let mut deleted = BTreeSet::new();
    for group in paths.chunk_by(|a, b| a[depth] == b[depth]) {
        let position = group[0][depth];
        if group[0].len() == depth + 1 {
            deleted.insert(position);
            continue;
        }
        match value {
            Val::Obj(members) => prune(&mut Rc::make_mut(members)[position], group, depth + 1),
            Val::Arr(items) => prune(&mut Rc::make_mut(items)[position], group, depth + 1),
            _ => {}
        }
    }
    let mut positions = 0..;
    let mut stays = || positions.next().is_some_and(|position| !deleted.contains(&position));
    match value {
        _ if deleted.is_empty() => {}
        Val::Obj(members) => Rc::make_mut(members).retain(|_, _| stays()),
        Val::Arr(items) => Rc::make_mut(items).retain(|_| stays()),
        _ => {}
    }
}
