//! How a database is shown, and what may be done with it.
//!
//! The command line makes one [`ViewOptions`]. It is passed on whole: whoever needs one of its
//! fields reads it there.

use super::form::Form;
use super::ino::Ino;
use crate::keyspace::keyring::Keyring;
use crate::keyspace::objects::ObjectFormat;
use crate::keyspace::wal::WalOptions;
use crate::view::name::Style;
use std::path::PathBuf;
use std::sync::Arc;

/// How a database is shown, and what may be done with it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ViewOptions {
    /// Show and store values without translation.
    pub raw: bool,
    /// How the objects in a tree of keys are shown.
    pub objects: ObjectFormat,
    /// The key files of the cluster whose tree of keys it is.
    pub key_files: Vec<PathBuf>,
    /// What is in them, once they are read.
    pub keyring: Option<Arc<dyn Keyring>>,
    /// Which writes of a WAL next to the database are included.
    pub wal: WalOptions,
    /// How keys are shown that are not all text.
    pub names: Style,
    /// Show the tree of keys alone, in the root.
    pub keys_alone: bool,
    /// How many revisions of a tree of keys the first commit leaves out, edited or not.
    pub bump: Option<i64>,
    /// Refuse every edit.
    pub read_only: bool,
    /// Refuse to commit if there is a remark on a change.
    pub strict: bool,
    /// A bucket in the root that is shown in `.boltfs` instead, as `lost+found`.
    pub lost_and_found: Option<Vec<u8>>,
    /// Owner and permissions of keys and buckets.
    pub owner: Owner,
}

impl ViewOptions {
    /// How the value of `ino` is shown, or those in it.
    pub fn form(&self, ino: Ino) -> Form {
        match (self.raw, ino.is_in_tree()) {
            (true, _) => Form::Raw,
            (false, false) => Form::Text,
            (false, true) => Form::Objects(self.objects),
        }
    }

    /// What encrypted objects are read with: nothing where values are shown as stored.
    pub fn opening(&self) -> Option<Arc<dyn Keyring>> {
        match self.raw || self.objects == ObjectFormat::Raw {
            true => None,
            false => self.keyring.clone(),
        }
    }
}

/// Owner and permissions of keys and buckets. `None`: as the database file has them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Owner {
    /// `uid=`, a number or a name.
    pub uid: Option<u32>,
    /// `gid=`, a number or a name.
    pub gid: Option<u32>,
    /// `umask=`, octal: permission bits that are off.
    pub umask: Option<u16>,
}
