//! etcd's log: after a crash it holds what the database lacks.

use crate::common;

mod authenticated;
mod cluster_state;
mod continued;
mod differential;
mod edited;
#[path = "../fuzz/src/wal.rs"]
mod fuzzed;
pub mod gateway;
pub mod history;
#[allow(dead_code)]
#[path = "../fuzz/src/input.rs"]
mod input;
mod layered;
mod log_command;
mod malformed;
mod recovery;
mod refused;
pub mod replayed;
mod restored;
pub mod traffic;
mod undelete;

#[test]
fn any_log_is_read_without_harm() {
    common::rng::seeded(300, |_, rng| {
        let length = rng.range(1, 2000);
        fuzzed::run(&rng.bytes(length));
    });
}
