//! Reads the files with a cluster's encryption keys (`--encryption-config`).

use std::env;
use std::fmt::Display;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::host::failure::{Failure, Result};
use crate::host::text::quote::Quotable;
use crate::k8s::encryption::EncryptionKeys;
use crate::store::database::archive::{ArchiveFormat, openshift};

/// The environment variable with the colon-separated files, used if no option names any.
const VARIABLE: &str = "BOLTFS_ENCRYPTION_CONFIG";
/// The most bytes that are read of a file; far more than any real one has.
const MAX_LEN: u64 = 16 << 20;

/// Reads the keys in `files`, or else in the files that the [environment](VARIABLE) names. An
/// OpenShift backup folder among `files` only adds keys: it does not override the environment.
pub fn read_keys(files: &[PathBuf]) -> Result<Arc<EncryptionKeys>> {
    let mut key_paths = Vec::new();
    let mut archives = Vec::new();
    for file in files {
        match openshift::backup_in(file)? {
            Some(backup) => archives.push(backup.resources),
            None => key_paths.push(file.clone()),
        }
    }
    if key_paths.is_empty() {
        let variable = env::var_os(VARIABLE).unwrap_or_default();
        key_paths.extend(env::split_paths(&variable).filter(|path| !path.as_os_str().is_empty()));
    }
    let mut keys = EncryptionKeys::default();
    for file in &key_paths {
        let file_keys = read_key_file(file)?;
        if file_keys.is_empty() && file.to_string_lossy().ends_with(".tar.gz") {
            return Err(no_keys_failure(file, &"the archive has no encryption-config"));
        }
        keys.add(file_keys);
    }
    for archive in &archives {
        keys.add(read_key_file(archive)?);
    }
    Ok(Arc::new(keys))
}

/// Returns `files`, and those of `databases` that are backup folders, which bring their own keys.
pub fn with_backup_folders(files: &[PathBuf], databases: &[&Path]) -> Vec<PathBuf> {
    let mut paths = files.to_vec();
    for &database in databases {
        // Opening the database reports a folder with several backups.
        if let Ok(Some(_)) = openshift::backup_in(database) {
            paths.push(database.to_owned());
        }
    }
    paths
}

/// Reads the keys in `files`, and those of `database` if that is a backup folder.
pub fn read_keys_for(database: &Path, files: &[PathBuf]) -> Result<Arc<EncryptionKeys>> {
    read_keys(&with_backup_folders(files, &[database]))
}

/// Reads a key file, or the key files in an archive of OpenShift, which may have none.
fn read_key_file(path: &Path) -> Result<EncryptionKeys> {
    let read_failure = |e: io::Error| {
        Failure::new(
            format!("cannot read the key file {}: {e}", path.maybe_quote()),
            "give --encryption-config the cluster's key file, and run boltfs as root if necessary",
        )
    };
    let file = File::open(path).map_err(read_failure)?;
    let parse = |bytes: &[u8]| EncryptionKeys::read(bytes).map_err(|e| no_keys_failure(path, &e));
    if let Some(format) = ArchiveFormat::of(&file) {
        let mut keys = EncryptionKeys::default();
        for content in openshift::key_files(&file, format, path)? {
            keys.add(parse(&content)?);
        }
        return Ok(keys);
    }
    let mut bytes = Vec::new();
    file.take(MAX_LEN).read_to_end(&mut bytes).map_err(read_failure)?;
    parse(&bytes)
}

fn no_keys_failure(path: &Path, why: &dyn Display) -> Failure {
    Failure::new(
        format!("{} contains no keys: {why}", path.maybe_quote()),
        "give the file that kube-apiserver's --encryption-provider-config names",
    )
}
