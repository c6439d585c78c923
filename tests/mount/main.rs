//! Tests with real mounts: their content, access control, lifecycle and commands.

#[path = "../common/mod.rs"]
mod common;

mod access;
mod binary_values;
mod command_mode;
mod commands;
mod decoded;
mod doc_recipes;
mod edit_warnings;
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
mod options;
mod ordinary_user;
mod path_names;
mod posix;
mod prefetch;
mod races;
mod random_edits;
mod refusals;
mod salvage;
mod snapshot;
mod startup;
mod syslog;
mod system_calls;
