//! The `boltfs etcd` subcommands, which work on etcd's MVCC key space without a mount.

pub mod check;
pub mod compact;
mod database_args;
pub mod decode;
pub mod du;
pub mod encode;
pub mod get;
pub mod log;
mod not_found;
pub mod put;
pub mod restore;
pub mod shell;
pub mod status;
pub mod undelete;

use super::exit::or_trouble;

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
