//! The part of a database that typed paths can lead to. `--snapshot` copies only this part.
//!
//! The selection must cover every lookup of [`path`](super::path). A page that the copy lacks reads
//! as damage, never as an absent key.

use std::ffi::OsString;

use super::path::{candidate_names, path_components};
use crate::bolt::live::{Below, KeyRange, Selection, Step};
use crate::value::dump::path::printed_key;
use crate::value::glob::KeyGlob;
use crate::value::name::{Decoded, NameStyle, Parent};

/// The number of components of a path up to which it gets a selection of its own.
const MAX_COMPONENTS: usize = 32;

/// Returns the selection of `paths`, or of the root if there are none, with the part `below`.
pub fn of_paths(paths: &[OsString], style: NameStyle, below: Below) -> Selection {
    let mut selection = select(paths, style, |selection, steps| selection.add(steps, below));
    if paths.is_empty() {
        selection.add(&[], below);
    }
    selection
}

/// Returns the selection of `paths`, with the entries in `ranges` of those that are buckets.
pub fn of_ranges(paths: &[OsString], style: NameStyle, ranges: &[KeyRange]) -> Selection {
    // The root is always listed in full.
    if paths.is_empty() || paths.iter().any(|path| path_components(path).is_empty()) {
        return of_paths(paths, style, Below::Entries);
    }
    select(paths, style, |selection, steps| {
        for range in ranges {
            selection.add_range(steps, range);
        }
    })
}

fn select(
    paths: &[OsString],
    style: NameStyle,
    add: impl Fn(&mut Selection, &[Step]),
) -> Selection {
    let mut selection = Selection::nothing();
    for path in paths {
        let names = path_components(path);
        // `.boltfs/` has views of the whole database.
        if names.len() > MAX_COMPONENTS || names.first() == Some(&&b".boltfs"[..]) {
            return Selection::everything();
        }
        let steps: Vec<_> = (0..names.len()).map(|depth| step(&names, depth, style)).collect();
        add(&mut selection, &steps);
    }
    selection
}

/// Returns the keys that the component `depth` of `names` can name.
fn step(names: &[&[u8]], depth: usize, style: NameStyle) -> Step {
    let name = names[depth];
    let parent = Parent::at_depth(depth);
    let mut step = Step::default();
    step.keys.extend(printed_key(name, parent));
    // The advice for a missing path tries other spellings, and keys that contain its slashes.
    let rest = names[depth..].join(&b'/');
    for typed in [name, &rest] {
        for candidate in candidate_names(typed, style, depth == 0) {
            match style.decode(&candidate, parent) {
                Ok(Decoded::Key(key)) => step.keys.push(key),
                // A shortened name is looked up in an index of the whole bucket.
                Ok(Decoded::Hashed { .. }) if typed == name => step.prefixes.push(Vec::new()),
                _ => {}
            }
        }
    }
    if let Ok(Some(glob)) = KeyGlob::new(name, style) {
        step.prefixes.extend(glob.key_prefixes().unwrap_or(vec![Vec::new()]));
    }
    step
}
