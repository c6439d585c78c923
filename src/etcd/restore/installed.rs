//! The new `member` that a restore or a repair has put in place.

use crate::etcd::datadir::layout::Layout;
use crate::etcd::datadir::member::Kept;
use crate::etcd::membership::new_cluster::NewCluster;
use crate::etcd::meta::Member;
use crate::host::terminal::message::Message;

/// The command that installs a `member`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// `etcd restore` warns before it splits a cluster, and prints every note.
    Restore,
    /// `repair` has refused to split a cluster unless it was told to, and has a report of its own.
    Repair,
}

/// A new `member`, or the one that would be written without `--dry-run`.
pub struct Installed {
    /// The identity of the member, and the notes on it. For a restore, these include the way back
    /// and the next steps.
    pub message: Message,
    /// The notes that must be read before etcd starts, as lines for the terminal.
    pub warnings: Vec<String>,
    /// The new directories.
    pub layout: Layout,
    /// The replaced directories.
    pub kept: Kept,
    /// The members that have started, and are not in the new cluster.
    pub left_out: Vec<Member>,
}

impl Installed {
    /// Describes the member of `cluster` before it is written. `split_members` are all members of
    /// the old cluster if this member is split off from it, and otherwise empty.
    pub(super) fn new(
        cluster: &NewCluster,
        split_members: &[Member],
        layout: Layout,
        notes: Vec<String>,
    ) -> Installed {
        let own_name = cluster.own().map_or("", |member| &member.name);
        // A member that has never started has no name.
        let others = split_members
            .iter()
            .filter(|m| !m.name.is_empty() && m.name != own_name);
        Installed {
            message: Message {
                text: String::new(),
                notes,
            },
            warnings: Vec::new(),
            layout,
            kept: Kept::default(),
            left_out: others.cloned().collect(),
        }
    }

    /// Adds a note that must be read before etcd starts.
    pub(super) fn warn(&mut self, note: String) {
        self.warnings.push(format!("warning: {note}"));
        self.message.notes.push(note);
    }
}
