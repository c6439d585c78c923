//! etcd's data directory: the WAL next to the database, the replacement of `member` by a commit or
//! a restore, and the key files of encrypted objects.

pub mod access;
pub mod broken_segment;
pub mod commit;
pub mod deleted;
pub mod diagnosis;
pub mod displaced;
pub mod exchange;
pub mod full_disk;
pub(super) mod generations;
pub mod history;
mod identity;
pub mod installation;
pub mod key_files;
pub mod layer;
pub mod member;
pub mod notices;
pub mod path;
pub mod running;
mod snap_files;
pub mod spare_segment;
pub mod state;
pub mod successor;
pub mod unproved_end;
pub mod wal_files;
