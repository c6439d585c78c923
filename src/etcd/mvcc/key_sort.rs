//! Sorts the keys of the MVCC index, which are paths with long common prefixes.

/// The number of bytes that are compared at once.
const PIECE: usize = 8;
/// Keys with a common prefix of this length are compared as a whole.
const DEEPEST: usize = 256;

/// Sorts by key, and equal keys by their numbers.
///
/// The keys are scattered over a file, so each direct comparison would be a cache miss. Instead the
/// next eight bytes of each key are copied, and the copies are sorted.
pub(in crate::etcd) fn sort(keys: &mut [(&[u8], u64)]) {
    let mut pieces: Vec<_> = keys.iter().map(|&(key, number)| (0, key, number)).collect();
    sort_from(&mut pieces, 0);
    for (sorted, &(_, key, number)) in keys.iter_mut().zip(&pieces) {
        *sorted = (key, number);
    }
}

/// Sorts keys whose first `start` bytes are equal.
fn sort_from(keys: &mut [(u64, &[u8], u64)], start: usize) {
    const FEW: usize = 8;
    if keys.len() <= FEW || start >= DEEPEST {
        keys.sort_unstable_by_key(|&(_, key, number)| (key, number));
        return;
    }
    for (piece, key, _) in keys.iter_mut() {
        *piece = piece_at(key, start);
    }
    keys.sort_unstable_by_key(|&(piece, ..)| piece);
    for same in keys.chunk_by_mut(|(one, ..), (other, ..)| one == other) {
        if same.len() > 1 {
            sort_from(same, start + PIECE);
        }
    }
}

/// Returns eight bytes of `key` from `start` on as a big-endian number, padded with zeros. Keys
/// that differ only in trailing zeros are eventually compared as a whole.
fn piece_at(key: &[u8], start: usize) -> u64 {
    let rest = key.get(start..).unwrap_or_default();
    if let Some(piece) = rest.first_chunk::<PIECE>() {
        return u64::from_be_bytes(*piece);
    }
    let mut piece = [0; PIECE];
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
            &"x".repeat(DEEPEST - 3),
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
