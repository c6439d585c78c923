//! Checks the repository itself: its layers, and that the docs agree with the tests.

mod architecture;
mod contents;
mod environment;
mod messages;
mod named_paths;
mod paths;
mod semantics;
mod sources;
mod version;
