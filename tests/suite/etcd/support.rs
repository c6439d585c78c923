//! Helpers that the tests of several subjects share.

pub mod cluster_state;
pub mod data_dirs;
pub mod gateway;
pub mod grown;
pub mod keys;
pub mod sparse;
pub mod traffic;

use crate::common::etcd::DEFAULT_ELECTION;
use crate::common::process::free_url;
use crate::common::{Etcd, TempDir};

/// Adds the member `two` to the cluster of `first`, and starts it in `dir`. `first` must run with
/// [`DEFAULT_ELECTION`].
#[track_caller]
pub fn add_second_member(first: &Etcd, dir: &TempDir) -> Etcd {
    let peer = free_url();
    first.add_member("two", &peer, &[]);
    let cluster = format!("--initial-cluster={}={},two={peer}", first.name(), first.peer());
    let mut flags = vec!["--initial-cluster-state=existing", &cluster];
    flags.extend(DEFAULT_ELECTION);
    Etcd::start_existing_with(&dir.join("two"), "two", &peer, &flags)
}

#[track_caller]
pub fn assert_contains(text: &str, expected: &str) {
    assert!(text.contains(expected), "{expected:?} is not in:\n{text}");
}
