//! The next steps after `boltfs repair` on an undamaged data directory from which etcd cannot serve.

use super::plan::{Invocation, hint_to_compare_members, hint_to_replace_member};
use crate::etcd::datadir::outlook::Outlook;
use crate::fs::program::wal::WalOptions;
use crate::host::command_line::CommandLine;
use crate::host::terminal::message::Note;

/// The reason why etcd cannot serve from an undamaged data directory alone.
pub struct ServingObstacle {
    /// The reason, as a clause.
    pub reason: String,
    /// The next steps.
    pub hints: Vec<Note>,
}

impl ServingObstacle {
    /// Returns the obstacle in `outlook`, if there is one. `invocation` is the user's repair, and
    /// `has_output` is true if that has `--output`.
    pub(super) fn of(
        outlook: &Outlook,
        invocation: &Invocation<'_>,
        has_output: bool,
    ) -> Option<ServingObstacle> {
        let reason = outlook.describe_obstacles()?;
        let check = CommandLine::on("check", invocation.directory);
        if !outlook.needs_peers() {
            let hint = Note::hint("a repair does not change that; for the next step").run(check);
            return Some(ServingObstacle { reason, hints: vec![hint] });
        }
        let mut hints = Vec::new();
        if outlook.full_disk.is_some() {
            hints.push(Note::hint("for the steps that make room").run(check));
        } else if !outlook.alarms.is_empty() {
            hints.push(Note::hint("for the steps that clear the alarm").run(check));
        }
        hints.extend(steps_to_quorum(outlook, invocation, has_output));
        Some(ServingObstacle { reason, hints })
    }
}

/// Returns the hints for a member that needs its peers. The last one keeps the cluster.
fn steps_to_quorum(outlook: &Outlook, invocation: &Invocation<'_>, has_output: bool) -> [Note; 3] {
    // The committed index on disk lags, so the last acknowledged writes can lie after it.
    let wal = WalOptions { include_uncommitted: true, ..invocation.wal.clone() };
    let mut alone =
        Invocation { wal: &wal, force_new_cluster: true, ..invocation.clone() }.command();
    if has_output {
        // The user's output now holds a copy of the database.
        alone = alone.placeholder_option("--output", "NEWDIR");
    }
    let with_quorum = if outlook.is_forced {
        // The WAL ends with the removal of all peers, which must not reach the cluster.
        hint_to_replace_member()
    } else {
        Note::hint("if the others have quorum, start this member as it is")
    };
    [
        hint_to_compare_members(),
        Note::hint("if only this member is left, make a new cluster of it").run(alone),
        with_quorum,
    ]
}
