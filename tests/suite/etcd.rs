//! Tests of boltfs on etcd's databases and data directories, verified by a real etcd.

mod api;
mod apiserver;
mod check;
mod commands;
mod datadir;
mod mvcc;
mod repair;
mod salvage;
pub mod support;
mod tree;
mod undelete;
mod wal;
