//! Text for messages: counts, sizes, tables, and bytes made safe for a terminal.

pub mod os_error;
pub mod plural;
pub mod quote;
pub mod size;
pub mod table;
pub mod visible;
