//! The folder that OpenShift's `cluster-backup.sh` writes: `snapshot_DATE.db`, and
//! `static_kuberesources_DATE.tar.gz` with the files of the control plane's static pods.

use std::fs::{self, File};
use std::path::{Path, PathBuf};

use super::{Archive, ArchiveFormat, Problem};
use crate::host::failure::{Failure, Result};
use crate::host::terminal::message::Note;
use crate::host::text::quote::Quotable;
use crate::store::database::archive;

/// The end of the path of kube-apiserver's key file in the archive.
const KEY_FILE: &str = "/encryption-config/encryption-config";
/// The most bytes that are read of all key files together; far more than real ones have.
const MAX_LEN: u64 = 16 << 20;

/// The two files of a backup.
pub struct OpenShiftBackup {
    /// The etcd snapshot.
    pub snapshot: PathBuf,
    /// The archive of the static pods' files.
    pub resources: PathBuf,
}

/// Finds the backup in `folder`. Returns `None` if that is no backup folder.
pub fn backup_in(folder: &Path) -> Result<Option<OpenShiftBackup>> {
    let mut names: Vec<String> = fs::read_dir(folder)
        .into_iter()
        .flatten()
        .flatten()
        .filter_map(|entry| entry.file_name().into_string().ok())
        .collect();
    names.sort_unstable();
    let files_named = |prefix: &str, suffixes: &[&str]| -> Vec<PathBuf> {
        names
            .iter()
            .filter(|name| name.starts_with(prefix))
            .filter(|name| suffixes.iter().any(|suffix| name.ends_with(suffix)))
            .map(|name| folder.join(name))
            .filter(|path| path.is_file())
            .collect()
    };
    let mut snapshots = files_named("snapshot_", &[".db", ".db.gz", ".db.zst", ".db.zip"]);
    let mut archives = files_named("static_kuberesources_", &[".tar.gz"]);
    // The dates in the names sort by time.
    let (Some(snapshot), Some(resources)) = (snapshots.pop(), archives.pop()) else {
        return Ok(None);
    };
    if !snapshots.is_empty() {
        return Err(Failure::new(
            format!("{} holds {} OpenShift backups", folder.maybe_quote(), snapshots.len() + 1),
            format!(
                "give the files of one, such as the newest: {} --encryption-config {}",
                snapshot.maybe_quote(),
                resources.maybe_quote()
            ),
        ));
    }
    Ok(Some(OpenShiftBackup { snapshot, resources }))
}

/// Returns the key files in `archive`, which was opened at `path`, the newest revision of the
/// static pod first. A cluster without encryption has none.
pub fn key_files(archive: &File, format: ArchiveFormat, path: &Path) -> Result<Vec<Vec<u8>>> {
    let mut files = Vec::new();
    let mut bytes_left = MAX_LEN;
    let mut walker = Archive::new(archive, format);
    let walked = walker.walk(&mut |member| {
        if member.name.ends_with(KEY_FILE) {
            bytes_left = bytes_left.checked_sub(member.min_len).ok_or(Problem::TooLarge)?;
            let mut content = Vec::new();
            member.content.read_to_end(&mut content)?;
            files.push((member.name, content));
        }
        Ok(())
    });
    walked.map_err(|problem| {
        let command = archive::unpack_command(&walker, path, &problem);
        let failure = problem.explain(path, &command);
        let next = Note::hint(
            "give the snapshot file alone, or unpack what there is and look for the key file",
        )
        .run(command);
        Failure::new(failure.what(), next)
    })?;
    // The names differ only in the revision: `kube-apiserver-pod-10` follows `…-pod-9`.
    files.sort_by(|(a, _), (b, _)| (b.len(), b).cmp(&(a.len(), a)));
    Ok(files.into_iter().map(|(_, content)| content).collect())
}
