//! The commands that are not the mount, one file each: its arguments, and what it does.

mod apply;
pub mod args;
mod bbolt;
mod cat;
mod check;
mod commit;
mod compact;
mod create;
mod diff;
mod discard;
mod dump;
mod etcd;
mod export;
mod filter_args;
mod grep;
mod journal;
mod load;
mod ls;
mod mkdir;
#[cfg(mounts)]
pub mod mounted;
mod mv;
mod names;
mod put;
mod query;
mod redact;
mod repair;
mod rm;
mod salvage;
mod sequence;
mod snapshot;
mod stats;
mod status;
mod table;
mod tree;
mod umount;
mod undo;
mod update;
mod value;
mod wipe;
#[cfg(not(mounts))]
pub mod without_mounts;

use super::exit::TROUBLE;
#[cfg(not(mounts))]
use without_mounts as mounted;

table::commands!(Command {
    "Look" {
        Ls(ls::LsArgs),
        Tree(tree::TreeArgs),
        Cat(cat::CatArgs),
        Grep(grep::GrepArgs) TROUBLE,
        Query(query::QueryArgs),
        Diff(diff::DiffArgs) TROUBLE,
        Stats(stats::StatsArgs) TROUBLE,
        /// The same as stats
        ///
        /// Exit status: 0 done; 1 part of the database is unreadable; 2 it cannot be read.
        #[command(after_help = "Example: boltfs du db")]
        Du(stats::StatsArgs) TROUBLE,
        /// The same as stats
        ///
        /// Exit status: 0 done; 1 part of the database is unreadable; 2 it cannot be read.
        #[command(after_help = "Example: boltfs info db")]
        Info(stats::StatsArgs) TROUBLE,
        Status(status::StatusArgs),
        Journal(journal::JournalArgs),
    }
    "Change" {
        Put(put::PutArgs),
        Update(update::UpdateArgs),
        Mv(mv::MvArgs),
        Rm(rm::RmArgs),
        Mkdir(mkdir::MkdirArgs),
        Commit(commit::CommitArgs),
        Discard(discard::DiscardArgs),
        Umount(umount::UmountArgs),
        Undo(undo::UndoArgs),
    }
    "Copy" {
        Snapshot(snapshot::SnapshotCommandArgs),
        Compact(compact::CompactArgs),
        Redact(redact::RedactArgs),
        Dump(dump::DumpArgs),
        Load(load::LoadArgs),
        Export(export::ExportArgs),
        Apply(apply::ApplyArgs),
    }
    "Repair" {
        Check(check::CheckArgs) TROUBLE,
        Repair(repair::RepairArgs),
        Salvage(salvage::SalvageArgs) TROUBLE,
        Wipe(wipe::WipeArgs),
    }
    "etcd" {
        /// Work on etcd's own keys
        #[command(subcommand)]
        Etcd(etcd::EtcdCommand),
    }
    "Others" {
        Create(create::CreateArgs),
        Sequence(sequence::SequenceArgs),
        Name(names::NameArgs),
        Key(names::KeyArgs),
        Value(value::ValueArgs),
        /// Print the top-level buckets, as bbolt buckets does
        ///
        /// With BUCKET, does the same as keys. Exit status: 0 done; 1 the list is incomplete.
        #[command(after_help = "Example: boltfs buckets db")]
        Buckets(bbolt::KeysArgs),
        /// Print the keys of a bucket, as bbolt keys does
        ///
        /// Exit status: 0 done; 1 the bucket does not exist, or the list is incomplete.
        #[command(after_help = "Example: boltfs keys db users")]
        #[command(mut_arg("buckets", |arg| arg.required(true)))]
        Keys(bbolt::KeysArgs),
        Get(bbolt::GetArgs),
    }
});
