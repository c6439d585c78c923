//! Tests of boltfs on etcd's databases and data directories, verified by a real etcd.

mod apiserver;
mod check;
mod commands;
mod datadir;
mod k8s;
mod kube_api;
mod mvcc;
mod repair;
mod salvage;
mod support;
mod tree;
mod undelete;
mod wal;
