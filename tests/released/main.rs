//! A program written against the documented library of 2.0.0 keeps working.
//!
//! No test of this binary may start a process: until its `exec`, a child would keep the file locks
//! that another test has released. `program.rs` is therefore part of the binary `suite`.

mod library;
