//! A lot at once: many keys, many operations, many mutations. The slowest tests.

#[path = "../common/mod.rs"]
mod common;
// With what it takes of tests/common, as the fuzzers compile it.
#[path = "../fuzz/src/lib.rs"]
#[allow(dead_code, clippy::duplicate_mod)]
mod targets;

mod binary_values;
mod buckets;
mod chaos;
mod command_costs;
mod fuzz_corpus;
mod growth;
mod job_queue;
mod load;
mod mutations;
mod names;
mod round_trips;
mod wal_damage;
