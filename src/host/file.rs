//! Files: permissions, extended attributes, locks and atomic creation.

pub mod blocks;
pub mod lock;
pub mod new_file;
pub mod openers;
pub mod permissions;
pub mod side_file;
pub mod xattr;
