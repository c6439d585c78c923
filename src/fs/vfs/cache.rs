//! Caches of rendered values, and the kernel's caches: read-ahead and invalidation.

pub mod invalidation;
pub mod listing_cache;
pub mod read_ahead;
pub mod text_cache;
