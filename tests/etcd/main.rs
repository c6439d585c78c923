//! etcd's key space: what this program reads and writes, judged by a real etcd.

#[path = "../common/mod.rs"]
mod common;

mod alone;
mod apiserver;
mod as_clients_edit;
mod asked;
mod bumped;
mod checked;
mod commands;
mod compacted;
mod copied_live;
mod datadir;
mod edited;
mod edited_in_mount;
mod indexed;
mod kubernetes;
mod locked_out;
mod mounted;
mod moved;
mod reviewed;
mod salvaged;
mod sealed;
mod store;
mod twins;
mod wal;
