//! What the operator is told about a data directory. Mounts, single commands and `etcd restore`
//! share these texts.

use std::path::Path;

use os_display::Quotable;

use super::layout::Layout;
use super::member::{Kept, backups_of};
use crate::etcd::directory::DataDir;
use crate::etcd::membership::new_cluster::NewCluster;
use crate::host::failure::Failure;
use crate::view::plural;
use crate::view::visible::line;

/// Warns, before anything is replaced, that a cluster of several `members` is about to be split.
pub fn warn_of_split(source: &Path, members: usize) {
    if members > 1 {
        log::warn!(
            "{} is from a cluster of {members} members. The result is a new one-member cluster, \
             without the other members. If they still have quorum, do not use it: replace this \
             member with `etcdctl member remove` and `etcdctl member add` instead",
            source.maybe_quote()
        );
    }
}

/// Describes the keys of the v2 API in `member`.
pub fn v2_keys(member: &Path, count: u64) -> String {
    format!(
        "{} has {} in etcd's v2 store (--enable-v2)",
        member.maybe_quote(),
        plural::count(count, "key")
    )
}

/// Refuses to build a new `member`, whose v2 store is empty, in place of one with v2 keys.
pub fn refuse_to_drop_v2_keys(member: &Path, count: u64) -> Failure {
    Failure::new(
        format!("{}, which a new member would lose", v2_keys(member, count)),
        "Save them while etcd runs (curl 'http://HOST:2379/v2/keys/?recursive=true'), and put them \
         back afterwards. To go on without them, add --force to boltfs umount, put, mv, rm, apply \
         or etcd restore.",
    )
}

/// Names the member and the cluster that a new `member` belongs to.
pub fn identity(cluster: &NewCluster) -> String {
    let Some(own) = cluster.own() else {
        return String::new();
    };
    let kind = match cluster.members().len() {
        1 => "the only member of a new cluster".to_owned(),
        count => format!("one of the {count} members of a new cluster"),
    };
    let text = format!(
        "{} ({}), {kind}: member ID {:x}, cluster ID {:x}",
        own.name,
        own.peer_urls.join(","),
        own.id,
        cluster.id()
    );
    line(&text).into_owned()
}

/// Returns the notes on a replaced `member`. The old cluster had `members` members.
pub fn after_replacement(layout: &Layout, kept: &Kept, members: usize) -> Vec<String> {
    let mut notes = Vec::new();
    if let Some(wal) = &layout.separate_wal {
        let wal = wal.maybe_quote();
        notes.push(format!(
            "the new WAL is in {wal}, in place of the old one: leave etcd's --wal-dir as it is"
        ));
    }
    let paths = kept.member.iter().chain(&kept.wal);
    let paths: Vec<_> = paths.map(|path| path.maybe_quote().to_string()).collect();
    if !paths.is_empty() {
        notes.push(format!(
            "the previous state is kept in {}. Its WAL holds the only long history (boltfs etcd \
             log): remove it when etcd runs well and you no longer need that",
            paths.join(" and ")
        ));
    }
    if members > 1 {
        notes.push(
            "the other members of the old cluster are turned away (\"cluster ID mismatch\"): stop \
             each, empty its data directory, and let it join (etcdctl member add)"
                .to_owned(),
        );
    }
    notes
}

/// Names the files of `directory`, other than its database, that still hold deleted values.
pub fn deleted_values_remain(directory: &DataDir) -> String {
    let wal = directory.wal();
    let wal = wal.canonicalize().unwrap_or_else(|_| wal.to_owned());
    let received = directory.received_databases().into_iter();
    let others = [backups_of(directory.member()), backups_of(&wal)].concat();
    let others = others.into_iter().chain(received.map(|(_, path)| path));
    let others: String = others
        .map(|path| format!(", and in {}", path.maybe_quote()))
        .collect();
    format!(
        "deleted and overwritten values are still in etcd's WAL, {}{others}. etcd purges old WAL \
         segments as it writes new ones. To be rid of them now, start a new cluster with a new WAL \
         (boltfs etcd restore DIR DIR), and remove the *.old-… directories",
        wal.maybe_quote()
    )
}
