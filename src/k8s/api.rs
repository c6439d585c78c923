//! The parts of the Kubernetes API that need neither a database nor a network: selectors, and the
//! `Table` form of objects.

mod built_in_columns;
pub mod json_path;
pub mod read_defaults;
pub mod selectors;
pub mod table;
