//! The project itself: the docs agree with the code and the tests.

mod architecture;
mod idioms;
mod semantics;
mod size;
mod sources;
