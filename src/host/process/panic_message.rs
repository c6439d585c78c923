//! Extracts the message from a panic's payload.

use std::any::Any;

/// Returns the message of a panic that was caught.
pub fn of(panic: &(dyn Any + Send)) -> &str {
    let text = panic.downcast_ref::<String>().map(String::as_str);
    let text = text.or_else(|| panic.downcast_ref::<&str>().copied());
    text.unwrap_or("no reason given")
}
