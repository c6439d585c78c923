//! Tests of how keys are named, and of how values are shown and edited as text.

mod binary_values;
mod decoded;
mod encodings;
mod filter;
mod int;
mod numeric_keys;
mod risky_edits;
mod spoiled;
mod stored_word;
mod verbatim;
