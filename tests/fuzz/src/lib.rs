//! The fuzz targets. Each is a function `run` that takes any bytes, and panics if an invariant is
//! violated.
//!
//! `scripts/fuzz` runs them under libFuzzer. `tests/long/fuzz_corpus.rs` replays the inputs in
//! `corpus/` and `regressions/` through the same functions.

pub mod commit;
pub mod common;
pub mod decoded;
pub mod dump;
pub mod edits;
pub mod encryption;
pub mod etcd;
pub mod filter;
pub mod input;
pub mod journal;
pub mod json;
pub mod mutant;
pub mod names;
pub mod pattern;
pub mod proto;
pub mod reader;
pub mod rebuild;
pub mod values;
pub mod wal;
pub mod wal_damage;
