//! Tests of the operations on etcd's databases and data directories, verified by a real etcd.

mod api;
mod apiserver;
pub mod commands;
pub mod repair;
mod salvage;
mod undelete;
