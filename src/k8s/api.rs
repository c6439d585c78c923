//! The parts of the Kubernetes API that need neither a database nor a network: selectors, and the
//! `Table` form of objects.

mod built_in_columns;
mod cells;
pub mod field_selector;
pub mod json_path;
pub mod label_selector;
pub mod read_defaults;
pub mod table;
