//! `--values`: binary values as JSON that can be edited.

mod commands;
mod databases;
mod detection;
mod encoding_rule;
mod filters;
// Quick tier.
mod formats;
mod gob;
mod gob_fields;
// Quick tier: needs bbolt.
mod gob_generated;
mod judges;
mod likeness;
mod load;
mod model;
mod schemas;
