//! The differences between etcd's releases in which requests they refuse.
//!
//! A data directory records the minor version of the cluster, but not the patch release. Replay
//! therefore judges a request by the first and by the latest patch release. If they disagree, the
//! entry is an [`Ambiguity`].

use std::fmt;

use crate::etcd::meta::Cluster;

/// Returns the minor version of etcd 3 in a cluster version such as `3.5.0`.
pub fn minor_version(version: &[u8]) -> Option<u32> {
    let rest = std::str::from_utf8(version).ok()?.strip_prefix("3.")?;
    rest.split('.').next()?.parse().ok()
}

/// Returns the minor version that a database records.
pub fn minor_version_of(cluster: &Cluster) -> Option<u32> {
    minor_version(cluster.cluster_version.as_ref()?.as_bytes())
}

/// An end of the series of patch releases.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Patch {
    /// The release x.y.0.
    First,
    /// The latest release.
    Latest,
}

/// The behavior that replay assumes where the data directory does not record it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Assumptions {
    /// The patch release. With `None`, entries that depend on it are ambiguous.
    pub patch: Option<Patch>,
    /// The member dropped the top-level reads of each transaction before checking it. Up to 3.6,
    /// etcd does so when no client waits for the result: on the other members, and after a restart.
    pub drops_reads: bool,
}

/// The checks of one release.
#[derive(Debug, Clone, Copy)]
pub struct ReleaseRules {
    /// `None` if the database does not record it.
    pub minor: Option<u32>,
    pub patch: Patch,
}

impl ReleaseRules {
    /// Returns true if the release has a fix. The latest patch releases have it from the minor
    /// version `backported_since` on, and the x.y.0 releases from `included_since` on.
    fn has_fix(self, backported_since: u32, included_since: u32) -> bool {
        match self.patch {
            Patch::First => self.minor.is_some_and(|minor| minor >= included_since),
            Patch::Latest => self.minor.is_none_or(|minor| minor >= backported_since),
        }
    }

    /// NOSPACE refuses a put in a nested transaction: since 3.5.33, 3.6.14 and 3.7.1.
    pub fn counts_nested_puts(self) -> bool {
        self.has_fix(5, 8)
    }

    /// Permissions are checked for nested transactions, and for the lease and `prev_kv` of a put in
    /// a transaction: since 3.4.44, 3.5.30 and 3.6.11.
    pub fn checks_whole_transaction(self) -> bool {
        self.has_fix(4, 7)
    }

    /// The keys of a lease are not checked for a user with the root role, not even against an
    /// outdated auth revision: since 3.4.27 and 3.5.10.
    pub fn trusts_root_with_leases(self) -> bool {
        self.has_fix(4, 6)
    }

    /// Permissions are checked while an alarm is active. Before 3.6 that holds only if the member
    /// has restarted since the alarm was raised, so both outcomes are possible.
    pub fn checks_permissions_under_alarm(self) -> bool {
        self.has_fix(4, 6)
    }
}

/// An entry that etcd may have applied or refused. Replay has left it out.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Ambiguity {
    /// The index of the entry.
    pub entry: u64,
    /// The revision before the entry.
    pub revision: i64,
    /// The reason for the doubt.
    pub cause: Cause,
}

/// The reason why the outcome of an entry is not known.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cause {
    /// See `ReleaseRules::counts_nested_puts`.
    NestedPutWithoutSpace,
    /// Releases differ in the permissions that they check.
    Permission,
    /// See [`Assumptions::drops_reads`].
    RefusedRead,
    /// Since 3.6, `--max-learners` decides; after an update of the first learner, the release.
    SecondLearner,
}

impl Cause {
    /// Returns true if the revisions of later writes are unknown. A transaction with a refused read
    /// has one outcome that counts: the client was told that it failed.
    pub fn blocks_later_writes(self) -> bool {
        matches!(self, Cause::NestedPutWithoutSpace | Cause::Permission)
    }

    /// Says why the data directory does not show the outcome.
    pub fn explanation(self) -> &'static str {
        match self {
            Cause::NestedPutWithoutSpace => {
                "etcd 3.5.33, 3.6.14, 3.7.1 and newer refuse it, and older releases apply it"
            }
            Cause::Permission => "the data directory does not record the patch release",
            Cause::RefusedRead => {
                "up to etcd 3.6, other members and a restarted member apply its writes all the same"
            }
            Cause::SecondLearner => "etcd usually refuses that unless --max-learners allows it",
        }
    }
}

impl fmt::Display for Ambiguity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Ambiguity { entry, revision, .. } = self;
        write!(f, "WAL entry {entry}, after revision {revision}, ")?;
        f.write_str(match self.cause {
            Cause::NestedPutWithoutSpace => {
                "is a nested put under NOSPACE; only new releases refuse it"
            }
            Cause::Permission => "needs a permission that only some releases check",
            Cause::RefusedRead => "is a transaction with a refused read",
            Cause::SecondLearner => "adds a second learner",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_backported_fixes_depend_on_the_patch_release() {
        let both = |version: &str| {
            let minor = minor_version(version.as_bytes());
            [Patch::First, Patch::Latest]
                .map(|patch| ReleaseRules { minor, patch }.counts_nested_puts())
        };
        assert_eq!(both("3.4.0"), [false, false]);
        assert_eq!(both("3.5.0"), [false, true]);
        assert_eq!(both("3.7.0"), [false, true]);
        assert_eq!(both("3.10.0"), [true, true]);
        assert_eq!(both(""), [false, true]);
    }
}
