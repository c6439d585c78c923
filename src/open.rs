//! Opens the database of a command, whether or not it is etcd's. No command opens a database file
//! by itself; `tests/project/architecture/entry_points.rs` checks that.
//!
//! After a crash, the last acknowledged writes of etcd are only in its WAL, and a command that read
//! the file alone would lose them. So most commands call [`open`], and say what becomes of the WAL.
//! [`open`] also diagnoses a data directory, so that no command shows, copies or overwrites a
//! damaged one unawares. With [`Options::snapshot`], every entry point that only reads works on a
//! temporary copy. The other entry points are for commands with special needs:
//!
//! | functions | for |
//! | --- | --- |
//! | [`transaction`] | one transaction on the pages of the file |
//! | [`snapshot`] | a new file with a database that another program has open |
//! | [`salvage`], [`salvage_with_backup`], `salvaged` | a copy of what is left of a corrupted database |
//! | [`directory_files`], [`Diagnosed`], [`inputs`] | the files of a damaged data directory |
//! | [`to_check`], [`to_replace`], [`peek`] | a file that may be unreadable |

mod copies;
mod damaged;
mod data_dir;
mod database;
pub mod etcd;
pub mod inputs;
mod opened;
mod options;
mod rebuilt_file;
mod source;
pub mod store;
mod with_backup;

#[cfg(mounts)]
pub use copies::salvaged;
pub use copies::{salvage, snapshot};
pub use damaged::{
    Diagnosed, Idle, diagnose_if_idle, directory_files, files_beside_wal, find, refusal,
    warn_of_damage, whole_directory,
};
pub use data_dir::{find_member, peek};
pub use database::open;
pub use etcd::{refuse_untested, verify_etcd};
pub use inputs::inputs;
pub use opened::{Opened, to_check, to_replace};
pub use options::{Access, Depth, Options, WalMode};
pub use rebuilt_file::directory_with_wal;
pub use source::{SnapshotRead, advice_for_damage_in_use, is_in_use};
pub use store::{Coverage, transaction};
pub use with_backup::{has_state_of_etcd, refuse_backup_for_directory, salvage_with_backup};
