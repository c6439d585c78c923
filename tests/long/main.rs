//! The slowest tests: many keys, many operations and many mutations.

#[path = "../common/mod.rs"]
mod common;
// The fuzz targets include parts of tests/common a second time, as they do under libFuzzer.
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
