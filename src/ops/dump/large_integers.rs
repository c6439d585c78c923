//! Searches a database for integers that no double holds, and that a dump writes as JSON numbers:
//! those in JSON values, and sequences.

use crate::bolt::check::leaves;
use crate::bolt::{Bucket, Element, Error, PageSet, Result, Snapshot};
use crate::value::dump::write::has_inexact_integer;
use crate::value::number::fits_double;

/// Returns true if `state`, whose tree has the pages `reachable`, has such an integer. Calls `tick`
/// for each leaf.
pub fn are_in_tree(state: &Snapshot, reachable: &PageSet, tick: &dyn Fn()) -> Result<bool> {
    for leaf in leaves::in_file_order(state, reachable) {
        tick();
        for index in 0..leaf.count() {
            let element = leaf.leaf(index)?;
            if is_in_line(state, &element)? {
                return Ok(true);
            }
            // Any other bucket has leaves of its own.
            if let Some(bucket) = bucket_of(state, &element)?
                && bucket.at().is_inline()
                && are_below(bucket, &|| ())?
            {
                return Ok(true);
            }
        }
    }
    Ok(false)
}

/// Returns true if a dump of `paths` has such an integer. Each path is a list of keys from the root
/// down. Calls `tick` for each entry below a path.
pub fn are_at_paths<'a>(
    state: &Snapshot,
    paths: impl IntoIterator<Item = &'a Vec<Vec<u8>>>,
    tick: &dyn Fn(),
) -> Result<bool> {
    for keys in paths {
        let mut bucket = Some(state.root());
        for key in keys {
            let element = bucket.map(|bucket| bucket.get(key)).transpose()?.flatten();
            let element = element.ok_or_else(Error::lost)?;
            if is_in_line(state, &element)? {
                return Ok(true);
            }
            bucket = bucket_of(state, &element)?;
        }
        if let Some(bucket) = bucket
            && are_below(bucket, tick)?
        {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns true if `bucket` has such an integer at any depth.
fn are_below(bucket: Bucket<'_>, tick: &dyn Fn()) -> Result<bool> {
    let state = bucket.state();
    let mut cursors = vec![bucket.iter()];
    while let Some(cursor) = cursors.last_mut() {
        let Some(element) = cursor.next().transpose()? else {
            cursors.pop();
            continue;
        };
        tick();
        if is_in_line(state, &element)? {
            return Ok(true);
        }
        if let Some(nested) = bucket_of(state, &element)? {
            cursors.push(nested.iter());
        }
    }
    Ok(false)
}

/// Returns true if the line of `element` has such an integer.
fn is_in_line(state: &Snapshot, element: &Element<'_>) -> Result<bool> {
    Ok(match bucket_of(state, element)? {
        Some(bucket) => !fits_double(bucket.sequence().into()),
        None => has_inexact_integer(element.value),
    })
}

/// Returns the content of `element` if it is a bucket.
fn bucket_of<'a>(state: &'a Snapshot, element: &Element<'_>) -> Result<Option<Bucket<'a>>> {
    if !element.is_bucket() {
        return Ok(None);
    }
    Ok(Some(state.bucket(state.bucket_ref(element)?)))
}
