//! Measures how much two values have in common, to recognize an edited copy by its content.
//!
//! Only both ends of a long value count, so the cost has a limit. Whitespace does not count,
//! because JSON is indented in a file and compact in the database.

/// The bytes that count at each end of a value.
const END_LEN: usize = 512;
/// The size of a [`Sketch`] in 64-bit words: 16 bits for each byte that counts.
const SKETCH_WORDS: usize = 256;
/// The width of a hash that selects one bit of a [`Sketch`].
const HASH_BITS: u32 = (SKETCH_WORDS * 64).ilog2();

fn ends(value: &[u8]) -> [&[u8]; 2] {
    let (head, rest) = value.split_at(value.len().min(END_LEN));
    let (_, tail) = rest.split_at(rest.len().saturating_sub(END_LEN));
    [head, tail]
}

/// Returns the first words and numbers of `value`, by which similar values can be looked up. A long
/// word is cut, so that a number is the same after rounding.
pub fn words(value: &[u8]) -> impl Iterator<Item = &[u8]> {
    const MIN_WORD_LEN: usize = 3;
    const MAX_WORD_LEN: usize = 14;
    const WORDS_PER_END: usize = 32;
    ends(value).into_iter().flat_map(|end| {
        end.split(|byte| !byte.is_ascii_alphanumeric())
            .filter(|word| word.len() >= MIN_WORD_LEN)
            .map(|word| word.get(..MAX_WORD_LEN).unwrap_or(word))
            .take(WORDS_PER_END)
    })
}

/// The hashed set of the three-byte sequences in a value.
pub struct Sketch([u64; SKETCH_WORDS]);

impl Sketch {
    /// Returns the sketch of `value`.
    pub fn of(value: &[u8]) -> Sketch {
        let mut bits = [0; SKETCH_WORDS];
        let bytes = ends(value).into_iter().flatten();
        let mut window = 0u32;
        for (at, &byte) in bytes.filter(|b| !b.is_ascii_whitespace()).enumerate() {
            window = ((window << 8) | u32::from(byte)) & 0x00ff_ffff;
            // Fibonacci hashing: the top bits of the product are the hash.
            let bit = (window.wrapping_mul(0x9e37_79b1) >> (u32::BITS - HASH_BITS)) as usize;
            let is_window_full = at >= 2;
            if is_window_full && let Some(word) = bits.get_mut(bit / 64) {
                *word |= 1 << (bit % 64);
            }
        }
        Sketch(bits)
    }

    /// Returns the share of sequences that both values have, from 0 to 1 (the Dice coefficient).
    pub fn likeness(&self, other: &Sketch) -> f64 {
        let mut common = 0;
        let mut total = 0;
        for (a, b) in self.0.iter().zip(&other.0) {
            common += (a & b).count_ones();
            total += a.count_ones() + b.count_ones();
        }
        f64::from(2 * common) / f64::from(total.max(1))
    }
}
