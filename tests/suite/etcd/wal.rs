//! etcd's WAL, which after a crash has the writes that the database lacks.

use crate::common;
use crate::common::rng::{Floor, assert_floor, seeded};

mod auth;
mod continuity;
mod differential;
// Quick tier: needs etcd.
mod edit;
mod encode;
mod failed_requests;
#[allow(dead_code)]
#[path = "../../fuzz/src/wal.rs"]
mod fuzzed;
pub mod history;
#[allow(dead_code)]
#[path = "../../fuzz/src/input.rs"]
mod input;
mod kills;
mod layer;
mod log_command;
mod malformed_entries;
#[allow(dead_code)]
#[path = "../../fuzz/src/proto.rs"]
mod proto;
mod recovery;
mod replay;
mod restore;
mod undelete;

#[test]
fn reading_arbitrary_bytes_as_a_wal_never_panics() {
    let mut replayed = 0;
    seeded(0x882b_7271_876d, 3000, |_, rng| {
        // Long inputs almost never give a replay with writes.
        let max_length = *rng.pick(&[40, 2000]);
        let length = rng.range(1, max_length);
        replayed += usize::from(fuzzed::verify(&rng.bytes(length)));
    });
    assert_floor("replays with writes", replayed, Floor { quick: 3, full: 30 });
}
