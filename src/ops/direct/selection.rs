//! The part of a database that typed paths can lead to. `--snapshot` copies only this part.
//!
//! The selection must cover every lookup of [`path`](super::path). A page that the copy lacks reads
//! as damage, never as an absent key.

use std::ffi::OsString;

use super::path::path_components;
use super::spelling::{self, Spellings, from_first_name, texts_at_start};
use crate::bolt::live::{Below, KeyRange, Selection, Step};
use crate::value::dump::path::{decode_name, printed_key};
use crate::value::glob::KeyGlob;
use crate::value::name::{Decoded, NameStyle, Parent};
use crate::value::time_name;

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
        let steps: Vec<_> =
            names.iter().enumerate().map(|(depth, name)| step(name, depth, style)).collect();
        add(&mut selection, &steps);
        // A key with slashes takes several components, so the later steps do not apply below it.
        let mut rest = path.as_encoded_bytes();
        for (depth, name) in names.iter().enumerate() {
            let from_name = from_first_name(rest);
            let mut spelled = Step::default();
            let texts = texts_at_start(rest).chain(texts_at_start(from_name));
            for text in texts.filter(|text| text.contains(&b'/')) {
                add_spelled_keys(&mut spelled, text, style);
            }
            if !spelled.prefixes.is_empty() {
                let index =
                    Step { prefixes: std::mem::take(&mut spelled.prefixes), ..Step::default() };
                selection.add(&[&steps[..depth], &[index]].concat(), Below::Nothing);
            }
            if !spelled.keys.is_empty() {
                selection.add(&[&steps[..depth], &[spelled]].concat(), Below::Everything);
            }
            rest = from_name.get(name.len() + 1..).unwrap_or_default();
        }
    }
    selection
}

/// Returns the keys that `name`, the component `depth` of a path, can name.
fn step(name: &[u8], depth: usize, style: NameStyle) -> Step {
    let parent = Parent::at_depth(depth);
    let mut step = Step::default();
    step.keys.extend(printed_key(name, parent, style));
    match style.decode(name, parent) {
        Ok(Decoded::Key(key)) => step.keys.push(key),
        Ok(Decoded::Hashed { .. }) => step.prefixes.push(Vec::new()),
        Err(_) => {}
    }
    // The key that the name stands for with `--exact`.
    if let Some(key) = str::from_utf8(name).ok().and_then(|name| decode_name(name, parent).ok()) {
        add_key(&mut step, key, style);
    }
    add_spelled_keys(&mut step, name, style);
    // The time that the name may mean, for the hint about its missing `%`.
    step.keys.extend(time_name::key_of_date(name).map(Vec::from));
    if let Ok(Some(glob)) = KeyGlob::new(name, style) {
        step.prefixes.extend(glob.key_prefixes().unwrap_or(vec![Vec::new()]));
    }
    step
}

/// Adds the keys that `text` may spell, for an operand or for the hint about a missing one.
fn add_spelled_keys(step: &mut Step, text: &[u8], style: NameStyle) {
    for key in spelling::keys(text, Spellings::Guessed, style) {
        add_key(step, key, style);
    }
}

fn add_key(step: &mut Step, key: Vec<u8>, style: NameStyle) {
    // A shortened name is looked up in an index of the whole bucket.
    if style.is_cut(&key) {
        step.prefixes.push(Vec::new());
    }
    step.keys.push(key);
}
