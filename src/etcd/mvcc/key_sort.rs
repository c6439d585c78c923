//! Sorts the keys of the MVCC index, which are paths with long common prefixes.

/// The number of bytes that are compared at once.
const PIECE_LEN: usize = 8;
/// Keys with a common prefix of this length are compared as a whole.
const MAX_PREFIX_LEN: usize = 256;

#[derive(Clone, Copy)]
struct SortEntry<'a> {
    /// A copy of the bytes of `key` that the current pass compares.
    piece: u64,
    key: &'a [u8],
    number: u64,
}

/// Sorts by key, and equal keys by their numbers.
///
/// The keys are scattered over a file, so each direct comparison would be a cache miss. Instead the
/// next eight bytes of each key are copied, and the copies are sorted.
pub(in crate::etcd) fn sort(keys: &mut [(&[u8], u64)]) {
    let mut entries: Vec<_> = keys
        .iter()
        .map(|&(key, number)| SortEntry {
            piece: 0,
            key,
            number,
        })
        .collect();
    sort_from(&mut entries, 0);
    for (sorted, entry) in keys.iter_mut().zip(&entries) {
        *sorted = (entry.key, entry.number);
    }
}

/// Sorts keys whose first `start` bytes are equal.
fn sort_from(entries: &mut [SortEntry<'_>], start: usize) {
    const MAX_DIRECT_SORT: usize = 8;
    if entries.len() <= MAX_DIRECT_SORT || start >= MAX_PREFIX_LEN {
        entries.sort_unstable_by_key(|entry| (entry.key, entry.number));
        return;
    }
    for entry in entries.iter_mut() {
        entry.piece = piece_at(entry.key, start);
    }
    entries.sort_unstable_by_key(|entry| entry.piece);
    for ties in entries.chunk_by_mut(|one, other| one.piece == other.piece) {
        if ties.len() > 1 {
            sort_from(ties, start + PIECE_LEN);
        }
    }
}

/// Returns eight bytes of `key` from `start` on as a big-endian number, padded with zeros. Keys
/// that differ only in trailing zeros are eventually compared as a whole.
fn piece_at(key: &[u8], start: usize) -> u64 {
    let rest = key.get(start..).unwrap_or_default();
    if let Some(piece) = rest.first_chunk::<PIECE_LEN>() {
        return u64::from_be_bytes(*piece);
    }
    let mut piece = [0; PIECE_LEN];
    for (to, byte) in piece.iter_mut().zip(rest) {
        *to = *byte;
    }
    u64::from_be_bytes(piece)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_in_the_order_of_their_bytes() {
        let mut state = 1u64;
        let mut random = |below: u64| {
            state = state
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1);
            (state >> 33) % below
        };
        let starts = [
            "",
            "/registry/pods/",
            &"x".repeat(MAX_PREFIX_LEN - 3),
            &"y".repeat(1000),
        ];
        let keys: Vec<Vec<u8>> = (0..5000)
            .map(|_| {
                let start = starts[random(4) as usize].as_bytes().to_vec();
                let end = (0..random(20)).map(|_| [0, 1, b'/', b'a', 255][random(5) as usize]);
                start.into_iter().chain(end).collect()
            })
            .collect();
        let mut sorted: Vec<(&[u8], u64)> =
            (0..).zip(&keys).map(|(n, key)| (&key[..], n)).collect();
        sort(&mut sorted);
        let mut expected: Vec<(&[u8], u64)> =
            (0..).zip(&keys).map(|(n, key)| (&key[..], n)).collect();
        expected.sort();
        assert_eq!(sorted, expected);
    }
}
