//! The `boltfs etcd` subcommands, which work on etcd's MVCC key space without a mount.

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

use crate::cli::exit::{FAILURE_WITH_COMMAND, TROUBLE};

super::table::commands!(EtcdCommand {
    Status(status::StatusArgs) TROUBLE,
    Get(get::GetArgs) TROUBLE,
    Shell(shell::ShellArgs) FAILURE_WITH_COMMAND,
    Log(log::LogArgs) TROUBLE,
    Put(put::PutArgs),
    Undelete(undelete::UndeleteArgs) TROUBLE,
    Compact(compact::CompactArgs),
    Restore(restore::RestoreArgs),
    Du(du::DuArgs) TROUBLE,
    Decode(decode::DecodeArgs) TROUBLE,
    Encode(encode::EncodeArgs),
});
