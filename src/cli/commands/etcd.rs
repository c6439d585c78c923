//! The `boltfs etcd` subcommands, which work on etcd's MVCC key space without a mount.

pub mod check;
mod compact;
mod database_args;
mod decode;
mod du;
mod encode;
mod get;
mod log;
mod not_found;
mod put;
mod restore;
mod shell;
mod status;
mod undelete;

use crate::cli::exit::or_trouble;

super::table::commands!(EtcdCommand {
    Status(status::StatusArgs) or_trouble,
    Get(get::GetArgs) or_trouble,
    Shell(shell::ShellArgs),
    Log(log::LogArgs) or_trouble,
    Put(put::PutArgs),
    Undelete(undelete::UndeleteArgs) or_trouble,
    Compact(compact::CompactArgs),
    Restore(restore::RestoreArgs),
    Du(du::DuArgs) or_trouble,
    Decode(decode::DecodeArgs) or_trouble,
    Encode(encode::EncodeArgs),
});
