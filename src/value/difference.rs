//! Locates the difference between two values, so that a check of an edit can skip the equal parts.

use std::ops::Range;

/// The number of bytes that are compared at once.
const CHUNK_LEN: usize = 16;

/// Returns the length of the common prefix of `a` and `b`.
pub fn common_prefix_len(a: &[u8], b: &[u8]) -> usize {
    let chunks = a.as_chunks::<CHUNK_LEN>().0.iter().zip(b.as_chunks::<CHUNK_LEN>().0);
    let len = CHUNK_LEN * chunks.take_while(|(a, b)| a == b).count();
    len + a[len..].iter().zip(&b[len..]).take_while(|(a, b)| a == b).count()
}

fn common_suffix_len(a: &[u8], b: &[u8]) -> usize {
    let (a_chunks, b_chunks) = (a.as_rchunks::<CHUNK_LEN>().1, b.as_rchunks::<CHUNK_LEN>().1);
    let chunks = a_chunks.iter().rev().zip(b_chunks.iter().rev());
    let len = CHUNK_LEN * chunks.take_while(|(a, b)| a == b).count();
    let bytes = a.iter().rev().skip(len).zip(b.iter().rev().skip(len));
    len + bytes.take_while(|(a, b)| a == b).count()
}

/// Returns the range of `old` that differs in `new`. The range is empty for a pure insertion.
pub fn changed_range(old: &[u8], new: &[u8]) -> Range<usize> {
    let start = common_prefix_len(old, new);
    start..old.len() - common_suffix_len(&old[start..], &new[start..])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_replaced_range_is_found() {
        let old: Vec<u8> = (0..50).collect();
        for start in 0..=old.len() {
            for end in start..=old.len() {
                let new = [&old[..start], b"new", &old[end..]].concat();
                assert_eq!(changed_range(&old, &new), start..end);
            }
        }
        assert_eq!(changed_range(&[7; 40], &[7; 20]), 20..40);
        assert_eq!(changed_range(&[7; 20], &[7; 40]), 20..20);
    }
}
