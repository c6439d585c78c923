//! The one way from a path to a database.
//!
//! After a crash, the last acknowledged writes of etcd are only in its WAL. A command that opened
//! the database file by itself would lose them, so every command goes through [`open`], and must
//! say what becomes of the WAL. [`open`] also diagnoses a data directory, so that no command
//! shows, copies or overwrites a damaged one unawares. `tests/project/architecture.rs` forbids any
//! other way in.

mod copies;
mod damaged;
mod data_dir;
mod database;
mod etcd;
mod inputs;
mod member;
mod opened;
mod options;
mod rebuilt_file;
mod store;
mod untested;

#[cfg(mounts)]
pub use copies::salvaged;
pub use copies::{in_use, salvage, snapshot};
pub use damaged::{
    Diagnosed, Idle, diagnose_if_idle, directory_files, find, refusal, require_database,
    warn_of_damage, whole_directory,
};
pub use data_dir::peek;
pub use database::open;
pub use etcd::verify_etcd;
pub use inputs::inputs;
pub use member::find_member;
pub use opened::{Opened, to_check, to_replace};
pub use options::{Access, Depth, Options, WalMode};
pub use rebuilt_file::directory_with_wal;
pub use store::transaction;
pub use untested::refuse_untested;
