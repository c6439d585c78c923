//! Commands on etcd's database files and backups. `datadir` has those on data directories.

mod archives;
mod broken_backups;
mod get_objects;
mod literal_keys;
mod live_snapshot;
mod lost_root_password;
mod queries;
pub mod status_and_get;
