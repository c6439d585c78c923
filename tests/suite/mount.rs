//! Tests with real mounts: their content, access control, lifecycle and commands.

mod access;
mod command_mode;
mod commands;
mod cut_off;
mod edit_warnings;
mod etcd_snapshot;
mod fixtures;
mod fstab;
mod greeting;
mod identity;
mod kernel_cache;
// Quick tier: needs bbolt, fuse.
mod lifecycle;
mod lock_holder;
mod next_command;
mod options;
mod ordinary_user;
mod path_names;
mod posix;
mod prefetch;
mod races;
// Quick tier: needs bbolt, fuse.
mod random_edits;
mod refusals;
mod salvage;
mod snapshot;
mod startup;
mod syslog;
// Quick tier: needs bbolt, fuse.
mod system_calls;
mod tools;
