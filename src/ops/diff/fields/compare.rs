//! Finds the members in which two JSON texts differ.
//!
//! Tokens are compared as they are written, so no number is rounded, and `1.0` differs from `1`.
//! Only the objects and arrays whose bytes differ are split into their parts.

use std::collections::{HashMap, VecDeque};

use similar::{Algorithm, DiffTag, capture_diff_slices};

use crate::value::object::json::for_each_part;

/// The depth from which objects and arrays are compared as a whole. Each level reads its text again.
const MAX_DEPTH: usize = 32;

/// The number of items in two arrays up to which equal items are aligned, in quadratic time.
const MAX_ALIGNED: usize = 1000;

/// One step of the path to a member.
#[derive(Clone, Copy, Hash)]
pub enum Step<'a> {
    /// A member of an object. The name is a JSON string, with its quotes.
    Name(&'a [u8]),
    /// Any item of an array.
    Item,
}

/// A difference at one path. Values are JSON texts.
#[derive(Clone, Copy, Hash)]
pub enum Difference<'a> {
    Changed([&'a [u8]; 2]),
    Added(&'a [u8]),
    Removed(&'a [u8]),
    /// An array has this old and this new length.
    Length([usize; 2]),
    /// The members that both objects have are in another order.
    Order,
}

type OnDifference<'f, 'a> = dyn FnMut(&[Step<'a>], Difference<'a>) + 'f;

/// Calls `each` with every difference between an old and a new valid JSON text.
pub fn for_each_difference<'a>(texts: [&'a [u8]; 2], each: &mut OnDifference<'_, 'a>) {
    let [old, new] = texts.map(<[u8]>::trim_ascii);
    if old != new {
        Comparison { path: Vec::new(), each }.compare_unequal(old, new);
    }
}

struct Comparison<'f, 'a> {
    path: Vec<Step<'a>>,
    each: &'f mut OnDifference<'f, 'a>,
}

impl<'a> Comparison<'_, 'a> {
    fn compare_unequal(&mut self, old: &'a [u8], new: &'a [u8]) {
        let is_split = self.path.len() < MAX_DEPTH;
        match (old, new) {
            ([b'{', ..], [b'{', ..]) if is_split => self.compare_objects(&parts(old), &parts(new)),
            ([b'[', ..], [b'[', ..]) if is_split => self.compare_arrays(&parts(old), &parts(new)),
            _ => (self.each)(&self.path, Difference::Changed([old, new])),
        }
    }

    /// Compares the values at `step`, of which one may be missing.
    fn compare_at(&mut self, step: Step<'a>, old: Option<&'a [u8]>, new: Option<&'a [u8]>) {
        if old == new {
            return;
        }
        self.path.push(step);
        match (old, new) {
            (Some(old), Some(new)) => self.compare_unequal(old, new),
            (Some(old), None) => (self.each)(&self.path, Difference::Removed(old)),
            (None, Some(new)) => (self.each)(&self.path, Difference::Added(new)),
            (None, None) => {}
        }
        self.path.pop();
    }

    /// Compares two objects, given as alternating names and values. The members with one name are
    /// paired in their order.
    fn compare_objects(&mut self, old: &[&'a [u8]], new: &[&'a [u8]]) {
        let (mut old, mut new) = (old.as_chunks::<2>().0, new.as_chunks::<2>().0);
        while let ([[name, before], old_rest @ ..], [[new_name, after], new_rest @ ..]) = (old, new)
            && name == new_name
        {
            self.compare_at(Step::Name(name), Some(before), Some(after));
            (old, new) = (old_rest, new_rest);
        }
        if old.is_empty() && new.is_empty() {
            return;
        }
        let mut positions: HashMap<&[u8], VecDeque<usize>> = HashMap::new();
        for (position, [name, _]) in old.iter().enumerate() {
            positions.entry(name).or_default().push_back(position);
        }
        let mut paired = Vec::new();
        for [name, after] in new {
            let position = positions.get_mut(name).and_then(VecDeque::pop_front);
            paired.extend(position);
            self.compare_at(Step::Name(name), position.map(|at| old[at][1]), Some(after));
        }
        if !paired.is_sorted() {
            (self.each)(&self.path, Difference::Order);
            paired.sort_unstable();
        }
        for (position, [name, before]) in old.iter().enumerate() {
            if paired.binary_search(&position).is_err() {
                self.compare_at(Step::Name(name), Some(before), None);
            }
        }
    }

    /// Compares two arrays. If the length has changed, equal items are aligned first: `[1,2,3]` and
    /// `[2,3]` differ in one removed item, and not in every position.
    fn compare_arrays(&mut self, old: &[&'a [u8]], new: &[&'a [u8]]) {
        if old.len() == new.len() {
            return self.compare_by_position(old, new);
        }
        (self.each)(&self.path, Difference::Length([old.len(), new.len()]));
        if old.len() + new.len() > MAX_ALIGNED {
            return self.compare_by_position(old, new);
        }
        for operation in capture_diff_slices(Algorithm::Myers, old, new) {
            let (tag, old_range, new_range) = operation.as_tag_tuple();
            if tag != DiffTag::Equal {
                let old = old.get(old_range).unwrap_or_default();
                self.compare_by_position(old, new.get(new_range).unwrap_or_default());
            }
        }
    }

    fn compare_by_position(&mut self, old: &[&'a [u8]], new: &[&'a [u8]]) {
        for position in 0..old.len().max(new.len()) {
            self.compare_at(Step::Item, old.get(position).copied(), new.get(position).copied());
        }
    }
}

/// Splits a valid array into its items, or a valid object into alternating names and values.
fn parts(container: &[u8]) -> Vec<&[u8]> {
    let mut parts = Vec::with_capacity(32);
    for_each_part(container, |part| parts.push(&container[part]));
    parts
}
