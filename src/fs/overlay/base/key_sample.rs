//! A sample of the keys in a bucket, from which the bucket's key convention is inferred.

use crate::fs::overlay::ino::Ino;
use crate::fs::overlay::merged::{ListingPosition, Merged};
use crate::fs::overlay::staged::NodeKind;
use crate::value::leftover::is_leftover;

/// Entries that are read at each of two places in the bucket.
const ENTRIES: usize = 16;

/// Some keys of one bucket. Nested buckets are kept apart: libraries such as Storm put their
/// metadata into a bucket with a text name, among records with binary IDs.
#[derive(Default)]
pub(in crate::fs::overlay) struct KeySample {
    values: Vec<Vec<u8>>,
    buckets: Vec<Vec<u8>>,
}

impl KeySample {
    /// Samples the directory `dir` of `tree`. Entries that damage hides are skipped.
    pub fn read(tree: Merged<'_>, dir: Ino) -> KeySample {
        let mut sample = KeySample::default();
        let mut add = |key: &[u8], kind| {
            if is_leftover(key, tree.base.view().names) {
                return;
            }
            match kind {
                NodeKind::File => sample.values.push(key.to_vec()),
                NodeKind::Directory => sample.buckets.push(key.to_vec()),
            }
        };
        let listing = tree.list(dir, ListingPosition::Start).into_iter().flatten();
        for entry in listing.take(ENTRIES).flatten() {
            add(entry.key, entry.found.kind);
        }
        // The first keys may all be small big-endian IDs. Text keys sort after them, so also sample
        // from the first printable character on.
        if let Ok(Some(base)) = tree.base.dir(dir) {
            for element in base.bucket.iter_from(b" ").take(ENTRIES).flatten() {
                if let Ok(Some(found)) = tree.find(dir, element.key) {
                    add(element.key, found.kind);
                }
            }
        }
        for keys in [&mut sample.values, &mut sample.buckets] {
            keys.sort_unstable();
            keys.dedup();
        }
        sample
    }

    /// Samples the first of `siblings` that have keys. They show the convention of a nested bucket
    /// that is still empty, as in a bucket for each user.
    pub fn of_siblings(tree: Merged<'_>, siblings: &[Ino]) -> KeySample {
        const BUCKETS: usize = 4;
        let samples = siblings.iter().map(|&sibling| KeySample::read(tree, sibling));
        let mut all = KeySample::default();
        for sample in samples.filter(|sample| !sample.is_empty()).take(BUCKETS) {
            all.values.extend(sample.values);
            all.buckets.extend(sample.buckets);
        }
        all
    }

    /// Returns true if no key was found.
    pub fn is_empty(&self) -> bool {
        self.values.is_empty() && self.buckets.is_empty()
    }

    /// Returns the sampled keys of the entries of this kind.
    pub fn keys(&self, kind: NodeKind) -> &[Vec<u8>] {
        match kind {
            NodeKind::Directory => &self.buckets,
            NodeKind::File => &self.values,
        }
    }
}

/// Returns the first buckets that `old` has beside the bucket `dir` of `new`. A top-level bucket
/// gets none, because such buckets have nothing in common. Only the first [`ENTRIES`] entries of the
/// parent are read.
pub(in crate::fs::overlay) fn sibling_buckets(
    old: Merged<'_>,
    new: Merged<'_>,
    dir: Ino,
) -> Vec<Ino> {
    let Some((parent, _)) = new.place(dir).filter(|(parent, _)| !parent.is_root()) else {
        return Vec::new();
    };
    let listing = old.list(parent, ListingPosition::Start).into_iter().flatten();
    let found = listing.take(ENTRIES).flatten().map(|entry| entry.found);
    found.filter(|it| it.kind == NodeKind::Directory && it.ino != dir).map(|it| it.ino).collect()
}
