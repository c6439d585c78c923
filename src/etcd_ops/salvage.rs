//! The salvage of a damaged data directory, and the forecast of a salvage.

pub(crate) mod directory;
pub(crate) mod forecast;
