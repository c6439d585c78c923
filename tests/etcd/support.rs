//! Helpers that the tests of several subjects share.

pub mod cluster_state;
pub mod gateway;
pub mod keys;
pub mod traffic;
