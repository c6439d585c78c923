//! `--values json`: binary values as JSON that can be edited.

mod commands;
mod formats;
mod model;
mod schemas;
