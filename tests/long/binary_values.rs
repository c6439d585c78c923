//! The fuzzer of `--values json`, on seeded mutations of its corpus.

use std::fs;
use std::path::Path;

use crate::common::rng::{Floor, assert_floor, seeded};
use crate::targets;

#[test]
fn mutated_values_and_edits_round_trip_or_are_refused() {
    let corpus = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fuzz/corpus/values");
    let read = |entry: std::io::Result<fs::DirEntry>| fs::read(entry.unwrap().path()).unwrap();
    let mut inputs: Vec<_> = fs::read_dir(corpus).unwrap().map(read).collect();
    inputs.sort();
    let mut shown = 0;
    seeded(0xdb70_d55f_a33c, 5000, |_, rng| {
        let mut input = rng.pick(&inputs).clone();
        for _ in 0..rng.range(1, 3) {
            let at = rng.below(input.len());
            input[at] = match rng.below(3) {
                0 => rng.next() as u8,
                1 => input[at] ^ (1 << rng.below(8)),
                _ => *rng.pick(b"\"{}[],:-0.e\n\0"),
            };
        }
        shown += usize::from(targets::values::verify(&input));
    });
    assert_floor("values shown as JSON", shown, Floor { quick: 100, full: 1000 });
}
