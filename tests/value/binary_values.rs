//! `--values`: binary values as JSON that can be edited.

mod commands;
// Quick tier.
mod formats;
mod gob;
// Quick tier: needs bbolt.
mod gob_generated;
mod model;
mod schemas;
