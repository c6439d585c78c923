//! Checks the repository itself: its layers, its style, and that the docs agree with the tests.

mod architecture;
mod idioms;
mod semantics;
mod size;
mod sources;
