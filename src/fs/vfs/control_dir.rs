//! The directory `.boltfs` in the root of a mount.

pub mod damage_findings;
pub mod decoded;
pub mod files;
pub mod nodes;
