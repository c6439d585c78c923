//! Files: permissions, extended attributes, locks and atomic creation.

pub(crate) mod blocks;
pub(crate) mod deleted;
pub(crate) mod lock;
pub(crate) mod new_file;
pub(crate) mod openers;
pub(crate) mod permissions;
pub mod side_file;
pub(crate) mod xattr;
