//! The states of a file after a power failure: all synced writes, and any subset of the others.

use std::collections::HashSet;
use std::hash::{DefaultHasher, Hash, Hasher};

use crate::common::disk::{Op, apply};
use crate::common::rng::Rng;

/// The unit that a disk writes atomically, in bytes.
const SECTOR: usize = 512;
/// Up to this many unsynced sectors, every subset is tried.
const EXHAUSTIVE_LIMIT: usize = 6;
/// With more sectors, this many subsets are sampled.
const SAMPLES: usize = 60;

/// One possible state of the file after a power failure.
pub struct State {
    /// The file.
    pub bytes: Vec<u8>,
    /// A description of the lost and the kept sectors, for messages.
    pub how: String,
    /// A sector was written in part, which no healthy disk does.
    pub torn_within_sector: bool,
}

/// A part of a write that reaches the disk whole or not at all.
struct Piece<'a> {
    start: usize,
    bytes: &'a [u8],
}

/// Calls `each` with the states that a power failure can leave after the first `done` of `ops`, or
/// with a sample of them. `seen` has the hashes of earlier states, which are skipped.
pub fn for_each_after(
    rng: &mut Rng,
    before: &[u8],
    ops: &[Op],
    done: usize,
    seen: &mut HashSet<u64>,
    each: &mut dyn FnMut(State),
) {
    let synced = ops[..done].iter().rposition(|op| *op == Op::Sync);
    let (durable_ops, unsynced) = ops[..done].split_at(synced.map_or(0, |sync| sync + 1));
    let mut durable = before.to_vec();
    durable_ops.iter().for_each(|op| apply(&mut durable, op));
    let pieces = split_into_pieces(unsynced);
    let lengths = possible_lengths(durable.len(), unsynced);
    let mut emit = |bytes: Vec<u8>, how: String, torn_within_sector| {
        let mut hash = DefaultHasher::new();
        bytes.hash(&mut hash);
        if seen.insert(hash.finish()) {
            each(State { bytes, how, torn_within_sector });
        }
    };
    let mut build = |kept: &dyn Fn(usize) -> bool, len: usize, garbage: bool| {
        let (file, shown) = with_pieces(&durable, &pieces, kept, len, garbage);
        let how = format!("after call {done}: {shown}, {len} bytes");
        emit(file, how, false);
    };
    let n = pieces.len();
    if n <= EXHAUSTIVE_LIMIT {
        for set in 0..1_u32 << n {
            for &len in &lengths {
                build(&|piece| set >> piece & 1 == 1, len, false);
            }
        }
    } else {
        for sample in 0..SAMPLES {
            let len = *rng.pick(&lengths);
            let garbage = rng.one_in(3);
            let cut = rng.below(n + 1);
            let one = rng.below(n);
            let seed = rng.next();
            let density = rng.range(1, 9) as u64;
            match sample {
                0 => build(&|_| false, len, garbage),
                1 => build(&|_| true, lengths[lengths.len() - 1], false),
                2 => build(&|piece| piece != one, len, garbage),
                3 => build(&|piece| piece == one, len, garbage),
                4..14 => build(&|piece| piece < cut, len, garbage),
                14..24 => build(&|piece| piece >= cut, len, garbage),
                _ => {
                    let draw = |piece| Rng::new(seed ^ piece as u64).next() % 10 < density;
                    build(&draw, len, garbage);
                }
            }
        }
    }
    // A single unsynced write, such as that of a meta page, can also tear within a sector.
    if let [Op::Write { offset, bytes }] = unsynced {
        for _ in 0..6 {
            let part = rng.range(1, bytes.len().min(90));
            let [head, tail] = torn_files(&durable, *offset as usize, bytes, part);
            emit(head, format!("the first {part} bytes of call {done}"), true);
            let how = format!("call {done} without its first {part} bytes");
            emit(tail, how, true);
        }
    }
}

/// Returns the file with the `pieces` that `kept` selects, truncated to `len`, and a string with
/// one character for each piece.
fn with_pieces(
    durable: &[u8],
    pieces: &[Piece<'_>],
    kept: &dyn Fn(usize) -> bool,
    len: usize,
    garbage: bool,
) -> (Vec<u8>, String) {
    let mut file = durable.to_vec();
    let piece_ends = pieces.iter().map(|piece| piece.start + piece.bytes.len());
    file.resize(piece_ends.max().unwrap_or(0).max(len).max(file.len()), 0);
    if garbage {
        // The file system may have allocated blocks that were never written.
        file[durable.len()..].fill(0xa5);
    }
    let mut pattern = String::new();
    for (n, piece) in pieces.iter().enumerate() {
        pattern.push(if kept(n) { '#' } else { '.' });
        if kept(n) {
            file[piece.start..piece.start + piece.bytes.len()].copy_from_slice(piece.bytes);
        }
    }
    file.truncate(len);
    (file, pattern)
}

/// Returns the file with only the first `part` bytes of a write at `at`, and with only the rest.
fn torn_files(durable: &[u8], at: usize, bytes: &[u8], part: usize) -> [Vec<u8>; 2] {
    let mut file = durable.to_vec();
    file.resize(file.len().max(at + bytes.len()), 0);
    let mut head = file.clone();
    let mut tail = file;
    head[at..at + part].copy_from_slice(&bytes[..part]);
    tail[at + part..at + bytes.len()].copy_from_slice(&bytes[part..]);
    [head, tail]
}

fn split_into_pieces(unsynced: &[Op]) -> Vec<Piece<'_>> {
    let mut pieces = Vec::new();
    for op in unsynced {
        let Op::Write { offset, bytes } = op else {
            continue;
        };
        let mut start = *offset as usize;
        let mut rest = &bytes[..];
        while !rest.is_empty() {
            let (piece, tail) = rest.split_at((SECTOR - start % SECTOR).min(rest.len()));
            pieces.push(Piece { start, bytes: piece });
            (start, rest) = (start + piece.len(), tail);
        }
    }
    pieces
}

/// Returns the possible lengths of the file: the synced one, and that after each later call.
fn possible_lengths(durable: usize, unsynced: &[Op]) -> Vec<usize> {
    let mut lengths = vec![durable];
    let mut now = durable;
    for op in unsynced {
        now = match op {
            Op::Write { offset, bytes } => now.max(*offset as usize + bytes.len()),
            Op::SetLen(len) => *len as usize,
            Op::Sync | Op::Failed => now,
        };
        lengths.push(now);
    }
    lengths.sort_unstable();
    lengths.dedup();
    lengths
}
