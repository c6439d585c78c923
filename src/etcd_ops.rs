//! Operations on etcd's databases and data directories, as `ops` has those on any bbolt file.
//!
//! | module | content |
//! | --- | --- |
//! | `old_member` | whether a replaced `member` would save more |
//! | `continuation` | the repair that `check` advises for several members |
//! | `verdict` | whether etcd will work from a data directory, or from those of several members |
//! | `repair`, `rescue`, `restore`, `salvage` | the recovery of a damaged directory or database |
//! | `compact`, `put`, [`redact`], `undelete` | the commands of those names |
//! | `api` | the read-only Kubernetes API of `etcd shell` |

pub(crate) mod api;
pub(crate) mod compact;
pub(crate) mod continuation;
pub(crate) mod old_member;
pub(crate) mod put;
pub mod redact;
pub(crate) mod repair;
pub(crate) mod rescue;
pub(crate) mod restore;
pub(crate) mod salvage;
pub(crate) mod undelete;
pub(crate) mod verdict;
