//! What etcd keeps beside its database, and what follows from it for who reads or edits that: the
//! data directory with the log, and the files with the keys of encrypted objects.

mod added;
mod commit;
pub mod history;
pub mod key_files;
pub mod member;
mod place;
pub mod replay;
pub mod state;
pub mod wal_files;

pub use place::store;

/// The former names of the types in [`history`].
pub mod past {
    pub use super::history::{HistoryRange as Reach, WalHistory as Past};
}
