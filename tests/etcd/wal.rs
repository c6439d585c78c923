//! etcd's log: after a crash it holds what the database lacks.

use crate::common;

mod authenticated;
mod brought_back;
mod continued;
mod edited;
mod facts;
#[path = "../fuzz/src/log.rs"]
mod fuzzed;
pub mod gateway;
mod history;
#[allow(dead_code)]
#[path = "../fuzz/src/input.rs"]
mod input;
mod layered;
mod malformed;
mod recovery;
mod refused;
pub mod replayed;
mod restored;
mod told;
mod traffic;

#[test]
fn any_log_is_read_without_harm() {
    common::rng::seeded(300, |_, rng| {
        let length = rng.range(1, 2000);
        fuzzed::run(&rng.bytes(length));
    });
}
