//! The option that has named a new file, for messages about that file.

/// An option that names a file to create.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NewFileOption {
    /// `--backup`
    Backup,
    /// `--output`
    Output,
    /// `--report`
    Report,
    /// The output of `snapshot --rescue`, which has the format of its source.
    Rescue,
}

impl std::fmt::Display for NewFileOption {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            NewFileOption::Backup => "backup",
            NewFileOption::Output | NewFileOption::Rescue => "output",
            NewFileOption::Report => "report",
        })
    }
}
