//! etcd's MVCC store, the bucket `key`: one record for each revision of a key.

pub mod append;
pub mod authorship;
pub mod compact;
pub mod history;
pub mod index;
pub mod plaintext_cache;
pub mod record;
pub mod usage;
