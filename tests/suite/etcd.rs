//! Tests of etcd's formats, and of its keys as a tree, verified by a real etcd.

pub mod check;
mod mvcc;
pub mod support;
mod tree;
pub mod wal;
