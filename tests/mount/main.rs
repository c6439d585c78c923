//! A real mount: what it shows and takes, who may, how it begins and ends, what its commands say.

#[path = "../common/mod.rs"]
mod common;

mod access;
mod binary_values;
mod command_mode;
mod commands;
mod damaging_edits;
mod decoded;
mod doc_recipes;
mod encodings;
mod etcd_snapshot;
mod fixtures;
mod fstab;
mod help;
mod identity;
mod installed;
mod kernel_cache;
mod lifecycle;
mod lock_holder;
mod numeric_keys;
mod odd_paths;
mod options;
mod ordinary_user;
mod posix;
mod prefetch;
mod races;
mod random_edits;
mod ready;
mod refusals;
mod salvage;
mod snapshot;
mod syslog;
mod system_calls;
