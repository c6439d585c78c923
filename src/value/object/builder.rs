//! The receiver of a binary value as JSON: its text, or a tree of some kind.

/// A value without parts.
#[derive(Clone, Copy)]
pub enum Scalar<'a> {
    /// Null.
    Null,
    /// True or false.
    Bool(bool),
    /// An integer of at most 64 bits.
    Integer(i128),
    /// A finite float.
    Float(f64),
    /// A number in JSON syntax.
    Number(&'a str),
    /// A string.
    Text(&'a str),
}

/// Makes JSON from the parts of a value, in their order. Each method returns `None` past a limit.
pub trait Builder {
    /// The result for one part.
    type Value;

    /// Makes a scalar.
    fn scalar(&mut self, scalar: Scalar<'_>) -> Option<Self::Value>;

    /// Makes an array, and calls `build` for each item.
    fn list<T>(
        &mut self,
        items: impl ExactSizeIterator<Item = T>,
        build: impl FnMut(&mut Self, T) -> Option<Self::Value>,
    ) -> Option<Self::Value>;

    /// Makes an object, and calls `build` for each member. The names are distinct.
    fn object<'n, T>(
        &mut self,
        members: impl ExactSizeIterator<Item = (&'n str, T)>,
        build: impl FnMut(&mut Self, T) -> Option<Self::Value>,
    ) -> Option<Self::Value>;
}
