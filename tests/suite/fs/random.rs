//! Random operations on the file system, compared with a simple model: each result, listing and
//! file content, the pending changes, and the database after each commit.

mod etcd;
mod model;

use crate::common::fs::{Fs, database, options};
use crate::common::rng::{Rng, seeded};
use crate::common::tree::{Node, Tree};

use model::{Driver, PAGE_SIZES, View};

/// The depth of the root bucket. Depth decreases towards the leaves.
const ROOT_DEPTH: usize = 3;

/// Returns a random value. For [`View::Formatted`] most values are JSON or text.
fn random_value(rng: &mut Rng, view: View) -> Vec<u8> {
    const BINARY: usize = 4;
    let kind = match view {
        View::Formatted => rng.below(BINARY + 1),
        View::Raw => BINARY,
    };
    let n = rng.below(50);
    match kind {
        0 => format!("{{\"id\":{n},\"tags\":[\"a\",\"b\"]}}").into_bytes(),
        1 => format!("{{\"id\": {n}, \"tags\": []}}\n").into_bytes(),
        2 => format!("text {n}").into_bytes(),
        3 => format!("line {n}\n").into_bytes(),
        _ => {
            let len = if rng.one_in(20) { rng.below(3000) } else { n };
            rng.bytes(len)
        }
    }
}

fn random_tree(rng: &mut Rng, view: View, depth: usize) -> Tree {
    let mut tree = Tree::default();
    if depth < ROOT_DEPTH {
        tree.seq = [0, 0, 7, u64::MAX][rng.below(4)];
    }
    let keys = match (depth, rng.below(4)) {
        (ROOT_DEPTH, _) | (_, 0) => 0,
        (_, 1) => rng.below(100),
        _ => rng.below(12),
    };
    for _ in 0..keys {
        let key = model::random_key(rng);
        tree.nodes.insert(key, Node::Value(random_value(rng, view)));
    }
    let buckets = if depth == 0 { 0 } else { rng.below(4) };
    for _ in 0..buckets {
        let sub = random_tree(rng, view, depth - 1);
        tree.nodes.insert(model::random_key(rng), Node::Bucket(sub));
    }
    tree
}

fn compare_with_model(first_seed: u64, view: View) {
    let mut options = options();
    std::sync::Arc::make_mut(&mut options.view).raw = view == View::Raw;
    seeded(first_seed, 150, |_, rng| {
        let base = random_tree(rng, view, ROOT_DEPTH);
        let page_size = *rng.pick(&PAGE_SIZES);
        let fs = Fs::over(database(&base, page_size), options.clone());
        let mut driver = Driver::new(fs, base, view);
        for _ in 0..rng.range(1, 400) {
            driver.step(rng);
        }
        driver.finish();
    });
}

// Proves B10, C2, F2, T6, V2.
#[test]
fn raw_operations_match_the_model() {
    compare_with_model(0xd84a_b56b_5b3d, View::Raw);
}

// Proves V12.
#[test]
fn formatted_operations_match_the_model() {
    compare_with_model(0x23c6_7263_e07b, View::Formatted);
}
