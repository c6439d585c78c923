//! The properties of a mount that never change, as shown in `.boltfs/info`.

/// The destination of the edits of a mount.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    /// Edits are refused.
    ReadOnly,
    /// Edits are committed to the database itself.
    ReadWrite,
    /// Edits are committed to another file.
    Output,
    /// Edits are accepted, but never committed.
    DryRun,
}

impl Mode {
    /// Returns the name of the mode in `.boltfs/info`.
    pub fn word(self) -> &'static str {
        match self {
            Mode::ReadOnly => "read-only",
            Mode::ReadWrite => "read-write",
            Mode::Output => "output",
            Mode::DryRun => "dry-run",
        }
    }
}

/// The fixed properties of a mount. Paths are formatted for messages.
#[derive(Debug, Clone)]
pub struct MountInfo {
    /// The database.
    pub database: String,
    /// The mount point.
    pub mountpoint: String,
    /// The destination of edits.
    pub mode: Mode,
    /// The file that commits go to, if it is not the database.
    pub output: Option<String>,
    /// The backup file that the first commit creates.
    pub backup: Option<String>,
    /// The time of the mount, in UTC and RFC 3339 format.
    pub started: String,
    /// The user ID of the mount daemon.
    pub user: u32,
}

/// A placeholder: messages call its database `DB`.
impl Default for MountInfo {
    fn default() -> MountInfo {
        MountInfo {
            database: "DB".to_owned(),
            mountpoint: String::new(),
            mode: Mode::ReadWrite,
            output: None,
            backup: None,
            started: String::new(),
            user: 0,
        }
    }
}
