//! Warnings and notes about a data directory. Mounts, single commands and `etcd restore` share
//! these texts.

use std::path::Path;

use super::member::{Kept, Layout, backups_of};
use crate::bolt::Snapshot;
use crate::etcd::directory::DataDir;
use crate::etcd::membership::new_cluster::NewCluster;
use crate::etcd::meta::{AlarmKind, Cluster};
use crate::host::failure::Failure;
use crate::host::text::plural;
use crate::host::text::quote::Quotable;
use crate::host::text::visible::line;

/// Warns, before anything is replaced, that a multi-member cluster is about to be split.
pub fn warn_of_split(source: &Path, members: usize) {
    if members > 1 {
        log::warn!(
            "{} is from a cluster of {members} members. A commit or a restore creates a new \
             one-member cluster, without the other members. If they still have quorum, do not do \
             that: replace this member with `etcdctl member remove` and `etcdctl member add` \
             instead",
            source.maybe_quote()
        );
    }
}

/// Says that `count` other members may be ahead of the one that a new cluster is made from, and
/// how to find out. `own` is a directory that has the old files of that member.
pub fn members_ahead(count: usize, own: Option<&Path>) -> Option<String> {
    let own = own.unwrap_or(Path::new("DIR1")).maybe_quote();
    (count > 0).then(|| {
        format!(
            "{} may have later writes. Compare first: boltfs check {own} DIR2 …",
            plural::count(count as u64, "other member")
        )
    })
}

/// Describes the keys of the v2 API in `member`.
pub fn v2_keys(member: &Path, count: u64) -> String {
    format!(
        "{} has {} in etcd's v2 store (--enable-v2)",
        member.maybe_quote(),
        plural::count(count, "key")
    )
}

/// The advice on the keys of the v2 API.
pub const SAVE_V2_KEYS: &str = "Save them while etcd runs (curl \
    'http://HOST:2379/v2/keys/?recursive=true'), and put them back afterwards.";

/// Refuses to build a new `member`, whose v2 store is empty, in place of one with v2 keys.
pub fn refuse_to_drop_v2_keys(member: &Path, count: u64) -> Failure {
    Failure::new(
        format!("{}, which a new member would lose", v2_keys(member, count)),
        format!(
            "{SAVE_V2_KEYS} To go on without them, add --force to boltfs umount, put, mv, rm, \
             apply or etcd restore."
        ),
    )
}

/// Names the member and the cluster that a new `member` belongs to.
pub fn identity(cluster: &NewCluster) -> String {
    let Some(member) = cluster.own() else {
        return String::new();
    };
    let kind = match cluster.members().len() {
        1 => "the only member of a new cluster".to_owned(),
        count => format!("one of the {count} members of a new cluster"),
    };
    let text = format!(
        "{} ({}), {kind}: member ID {:x}, cluster ID {:x}",
        member.name,
        member.peer_urls.join(","),
        member.id,
        cluster.id()
    );
    line(&text).into_owned()
}

/// Returns advice on clearing the alarms that the new cluster has inherited from `state`, if any.
pub fn alarms(state: &Snapshot) -> Option<String> {
    let alarm = Cluster::read(state).alarms.first()?.kind;
    let advice = match alarm {
        AlarmKind::NoSpace => "`boltfs etcd compact` frees space and clears it, or else run",
        _ => "When its cause is fixed, run",
    };
    Some(format!(
        "the alarm {alarm} is still active, so etcd refuses writes. {advice} `etcdctl alarm disarm`"
    ))
}

/// Returns a note that `count` WAL entries are not in the new cluster, if there are any.
pub fn skipped_entries(count: u64) -> Option<String> {
    (count > 0).then(|| {
        format!(
            "the new cluster lacks the last {} of the WAL, whose clients may have had an answer. \
             To include them, start again from the previous state with --include-uncommitted",
            plural::count(count, "request")
        )
    })
}

/// Returns the notes on a replaced `member`. The old cluster had `member_count` members.
pub fn after_replacement(layout: &Layout, kept: &Kept, member_count: usize) -> Vec<String> {
    let mut notes = Vec::new();
    if let Some(wal) = &layout.separate_wal {
        let start = match layout.wal_link {
            Some(_) => "member/wal links to it",
            None => "start etcd with that --wal-dir",
        };
        notes.push(format!("the new WAL is in {}: {start}", wal.maybe_quote()));
    }
    notes.extend(kept_state(layout, kept));
    if member_count > 1 {
        notes.push(
            "the other members of the old cluster are rejected (\"cluster ID mismatch\"): stop \
             each, move its data directory and any --wal-dir away, and let it join (etcdctl \
             member add)"
                .to_owned(),
        );
    }
    notes
}

/// Returns the notes on the `kept` directories, and on how to put them back.
pub fn kept_state(layout: &Layout, kept: &Kept) -> Vec<String> {
    let Some(command) = way_back(layout, kept) else {
        return Vec::new();
    };
    let paths: Vec<_> =
        kept.member.iter().chain(&kept.wal).map(|path| path.maybe_quote().to_string()).collect();
    vec![
        format!(
            "the previous state is kept in {}. It has the older revisions (boltfs etcd log). \
             Remove it when etcd runs well and you no longer need them",
            paths.join(" and ")
        ),
        format!("to go back, stop etcd and run: {command}"),
    ]
}

/// Returns the command that puts the `kept` directories back, if there are any.
pub fn way_back(layout: &Layout, kept: &Kept) -> Option<String> {
    let put_back = |backup: &Path, place: &Path| {
        let backup = backup.maybe_quote();
        let place = place.maybe_quote();
        format!("mv -T {place} {backup}.undone && mv -T {backup} {place}")
    };
    let mut steps = Vec::new();
    if let Some(backup) = &kept.member {
        steps.push(put_back(backup, &layout.member));
    }
    if let (Some(wal), Some(backup)) = (&layout.separate_wal, &kept.wal) {
        steps.push(put_back(backup, wal));
    }
    if let (Some(wal), Some(_)) = (&layout.separate_wal, &kept.member) {
        // The backup links to the old WAL under its backup name.
        let link = layout.member.join("wal");
        steps.push(format!("ln -sfn {} {}", wal.maybe_quote(), link.maybe_quote()));
    }
    (!steps.is_empty()).then(|| steps.join(" && "))
}

/// Names the files of `directory`, other than its database, that still hold deleted values.
pub fn deleted_values_remain(directory: &DataDir) -> String {
    let wal = directory.wal();
    let wal = wal.canonicalize().unwrap_or_else(|_| wal.to_owned());
    let received_databases = directory.received_databases();
    let mut other_paths = backups_of(directory.member());
    other_paths.extend(backups_of(&wal));
    other_paths.extend(received_databases.into_iter().map(|(_, path)| path));
    let others: String =
        other_paths.iter().map(|path| format!(", and in {}", path.maybe_quote())).collect();
    let root = directory.root().maybe_quote();
    let option = if directory.wal().starts_with(directory.member()) {
        String::new()
    } else {
        format!(" --wal-dir {}", wal.maybe_quote())
    };
    format!(
        "deleted and overwritten values are still in etcd's WAL, {}{others}. etcd purges old WAL \
         segments as it writes new ones. To remove the values now, start a new one-member cluster \
         with a new WAL, and then delete the *.old-… directories: boltfs etcd restore {root} \
         {root} --include-uncommitted{option} && boltfs etcd compact {root}{option}",
        wal.maybe_quote()
    )
}
