//! `--values`: binary values as JSON that can be edited.

mod commands;
mod formats;
mod gob;
mod gob_generated;
mod model;
mod schemas;
