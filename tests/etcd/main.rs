//! etcd's key space: what this program reads and writes, judged by a real etcd.

#[path = "../common/mod.rs"]
mod common;

mod apiserver;
mod archives;
mod as_clients_edit;
mod bumped;
mod check;
mod commands;
mod compacted;
mod conflicting_edits;
mod copied_live;
mod datadir;
mod edited;
mod edited_in_mount;
mod encrypted;
mod get_objects;
mod index;
mod key_and_prefix;
mod keys_only_mount;
mod kubernetes;
mod locked_out;
mod mounted;
mod moved_keys;
mod no_start;
mod queries;
mod salvaged;
mod shell;
mod store;
mod undelete;
mod wal;
