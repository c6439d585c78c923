//! Creates or fills a database from JSON Lines, in two steps.
//!
//! 1. [`input`] validates all lines and puts them in key order into a [`spool`], a temporary file.
//!    The database is not open yet: the input may come from a command that holds its lock.
//! 2. [`create`] bulk-loads a new database from the spool, or [`fill`] stages the spool in an
//!    existing one.

pub mod create;
pub mod fill;
pub mod input;
pub mod spool;
pub mod spool_writer;
