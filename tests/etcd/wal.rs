//! etcd's WAL, which after a crash has the writes that the database lacks.

use crate::common;

mod auth;
mod continuity;
mod differential;
// Quick tier: needs etcd.
mod edit;
mod encode;
mod failed_requests;
#[path = "../fuzz/src/wal.rs"]
mod fuzzed;
pub mod history;
#[allow(dead_code)]
#[path = "../fuzz/src/input.rs"]
mod input;
mod kills;
mod layer;
mod log_command;
mod malformed_entries;
#[allow(dead_code)]
#[path = "../fuzz/src/proto.rs"]
mod proto;
mod recovery;
mod replay;
mod restore;
mod undelete;

#[test]
fn reading_arbitrary_bytes_as_a_wal_never_panics() {
    common::rng::seeded(0x882b_7271_876d, 300, |_, rng| {
        let length = rng.range(1, 2000);
        fuzzed::run(&rng.bytes(length));
    });
}
