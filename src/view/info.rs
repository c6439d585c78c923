//! What a mount says about itself from its beginning to its end.

/// Where the edits of a mount go.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    /// Edits are refused.
    ReadOnly,
    /// Into the database itself.
    ReadWrite,
    /// Into another file.
    Output,
    /// Nowhere.
    DryRun,
}

impl Mode {
    /// The word for it in `.boltfs/info`.
    pub fn word(self) -> &'static str {
        match self {
            Mode::ReadOnly => "read-only",
            Mode::ReadWrite => "read-write",
            Mode::Output => "output",
            Mode::DryRun => "dry-run",
        }
    }
}

/// What stays the same for the life of a mount. Paths are as messages show them.
#[derive(Debug, Clone)]
pub struct MountInfo {
    /// The database.
    pub database: String,
    /// The directory that it is mounted on.
    pub mountpoint: String,
    /// Where edits go.
    pub mode: Mode,
    /// The file that commits go to, if it is not the database.
    pub output: Option<String>,
    /// The copy of the database that the first commit makes.
    pub backup: Option<String>,
    /// When it was mounted, in UTC, as RFC 3339 has it.
    pub started: String,
    /// The user that serves it.
    pub user: u32,
}

/// A mount that nobody has described yet: messages call its database `DB`.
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
