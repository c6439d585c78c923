//! The command that runs a plan. It has every flag that the plan needs, so it runs as printed.

use std::path::{Path, PathBuf};

use os_display::Quotable;

use super::{Plan, Refusal};
use crate::etcd::rebuild::report::Unproved;
use crate::keyspace::wal::WalOptions;

impl Plan {
    /// Returns the command that repairs the directory at `given`, and says what it costs.
    pub fn next_step(&self, given: &Path, wal: &WalOptions) -> String {
        let step = self.own_step(given, wal);
        if self.other_members == 0 {
            return step;
        }
        format!(
            "This is one of several members. If the others have quorum, replace it: `etcdctl \
             member remove`, then `etcdctl member add`. Otherwise compare the members (boltfs \
             check DIR1 DIR2 …). To continue with this one alone:\n{step}"
        )
    }

    pub(super) fn own_step(&self, given: &Path, wal: &WalOptions) -> String {
        let command = self.command(given, wal);
        let mut refusals = self.refusals.iter();
        let gravest = refusals.find(|refusal| !matches!(refusal, Refusal::OtherMembers));
        match gravest {
            Some(Refusal::DiscardedEntries(discarded)) => discarded.advice(),
            Some(Refusal::LostUsers | Refusal::LostDatabase) => {
                // The backup is to end the loss of keys, which --force would accept.
                let mut with_backup = self.clone();
                (with_backup.refusals).retain(|refusal| {
                    !matches!(refusal, Refusal::LostDatabase | Refusal::MostKeysDropped)
                });
                let command = with_backup.command(given, wal);
                format!("A backup is needed. Run: {command} --from SNAPSHOT")
            }
            _ if self.lacks_member_name() => format!(
                "The member's name is lost. With that of etcd's --name, run: {}",
                self.naming_command(given, wal)
            ),
            Some(Refusal::MostKeysDropped) => format!(
                "A repair drops {} keys and keeps {}. To accept that, run: {command}",
                self.dropped_keys(),
                self.keys
            ),
            Some(Refusal::NoWalDirectory) => format!("If the WAL is lost, run: {command}"),
            Some(Refusal::V2Keys) => {
                format!("A repair drops the keys of the v2 store. To accept that, run: {command}")
            }
            _ if self.is_exact() => format!("Nothing is lost. Run: {command}"),
            _ if self.has_lost_no_request() => format!("Run: {command}"),
            _ => format!(
                "Some writes may be lost; with a backup, add --from SNAPSHOT. Run: {command}"
            ),
        }
    }

    /// Returns true if `boltfs repair` cannot tell which member the directory is.
    pub fn lacks_member_name(&self) -> bool {
        let mut refusals = self.refusals.iter();
        refusals.any(|refusal| matches!(refusal, Refusal::NoMemberName))
    }

    fn has_lost_no_request(&self) -> bool {
        self.has_only(|doubt| {
            matches!(
                doubt,
                Unproved::OtherMembers { .. } | Unproved::Uncommitted { .. }
            )
        })
    }

    /// Returns `wal` with `--include-uncommitted` if the plan has skipped requests. Their clients
    /// may have had an answer.
    pub fn keeping_last_requests(&self, wal: &WalOptions) -> WalOptions {
        let mut doubts = self.report.unproved.iter();
        let has_skipped = doubts.any(|doubt| matches!(doubt, Unproved::Uncommitted { .. }));
        WalOptions {
            include_uncommitted: wal.include_uncommitted || has_skipped,
            ..wal.clone()
        }
    }

    /// Returns the `boltfs repair` command with the flags that override the refusals.
    fn command(&self, given: &Path, wal: &WalOptions) -> String {
        self.keeping_last_requests(wal).command("repair", given) + &self.flags()
    }

    /// Returns the commands that replace a repair if the member's name is lost. The user fills in
    /// NAME, and URL if no member has a name.
    pub fn naming_command(&self, given: &Path, wal: &WalOptions) -> String {
        // `salvage` exits with 1 for an inexact state, so the restore runs whatever it does, and
        // must not find an older file of that name.
        let mut names = (1..).map(|number| PathBuf::from(format!("saved-{number}.db")));
        let saved = names.find(|name| name.symlink_metadata().is_err());
        let saved = saved.unwrap_or_default();
        let salvage = self.keeping_last_requests(wal).command("salvage", given);
        let dir = wal.dir.as_ref();
        let dir = dir.map_or(String::new(), |dir| {
            format!(" --wal-dir {}", dir.maybe_quote())
        });
        let mut refusals = self.refusals.iter();
        let is_forced =
            refusals.any(|one| matches!(one, Refusal::NoWalDirectory | Refusal::V2Keys));
        let force = if is_forced { " --force" } else { "" };
        let url = if self.other_members == 0 {
            " --peer-url URL"
        } else {
            ""
        };
        let (saved, shown) = (saved.display(), given.maybe_quote());
        format!(
            "{salvage} {saved}; boltfs etcd restore {saved} {shown}{dir}{force} --name NAME{url}"
        )
    }
}
