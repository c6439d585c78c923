//! Ranges of keys, written with strings or with bytes.

use std::ops::{
    Bound, Range, RangeBounds, RangeFrom, RangeFull, RangeInclusive, RangeTo, RangeToInclusive,
};

/// The lower and the upper bound of a range of keys.
pub(super) type Bounds<'k> = (Bound<&'k [u8]>, Bound<&'k [u8]>);

/// A range of keys, such as `"a".."n"`, `key..` or `..=id.to_be_bytes()`.
///
/// Keys are compared byte by byte. A range that ends before its start is empty.
// With `RangeBounds<K>`, the compiler could not infer `K` for `..`, `b"a"..` or `&vector..`.
pub trait KeyBounds {
    /// Returns the lower and the upper bound.
    fn key_bounds(&self) -> Bounds<'_>;
}

impl KeyBounds for RangeFull {
    fn key_bounds(&self) -> Bounds<'_> {
        (Bound::Unbounded, Bound::Unbounded)
    }
}

macro_rules! impl_key_bounds {
    ($($range:ty),*) => {$(
        impl<K: AsRef<[u8]>> KeyBounds for $range {
            fn key_bounds(&self) -> Bounds<'_> {
                (self.start_bound().map(K::as_ref), self.end_bound().map(K::as_ref))
            }
        }
    )*};
}

impl_key_bounds!(Range<K>, RangeFrom<K>, RangeInclusive<K>, RangeTo<K>, RangeToInclusive<K>);
impl_key_bounds!((Bound<K>, Bound<K>));
