//! Reads the files with a cluster's encryption keys (`--encryption-config`).

use std::env;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use os_display::Quotable;

use crate::host::failure::{Failure, Result};
use crate::k8s::encryption::EncryptionKeys;

/// The environment variable with the colon-separated files, used if no option names any.
pub const VARIABLE: &str = "BOLTFS_ENCRYPTION_CONFIG";
/// The most bytes that are read of a file; far more than any real one has.
const LONGEST: u64 = 16 << 20;

/// Reads the keys in `files`, or else in the files that the [environment](VARIABLE) names.
///
/// # Errors
/// A file cannot be read, or has no keys.
pub fn read_keys(files: &[PathBuf]) -> Result<Arc<EncryptionKeys>> {
    let named = match files {
        [] => env::var_os(VARIABLE).unwrap_or_default(),
        _ => Default::default(),
    };
    let named = env::split_paths(&named).filter(|path| !path.as_os_str().is_empty());
    let mut keys = EncryptionKeys::default();
    for file in files.iter().cloned().chain(named) {
        keys.add(read(&file)?);
    }
    Ok(Arc::new(keys))
}

fn read(path: &Path) -> Result<EncryptionKeys> {
    let shown = path.maybe_quote();
    let unreadable = |e: io::Error| {
        Failure::new(
            format!("cannot read the key file {shown}: {e}"),
            "Give the cluster's key file, and run boltfs as root if necessary: \
             --encryption-config FILE",
        )
    };
    let file = File::open(path).map_err(unreadable)?;
    let mut bytes = Vec::new();
    file.take(LONGEST)
        .read_to_end(&mut bytes)
        .map_err(unreadable)?;
    EncryptionKeys::read(&bytes).map_err(|e| {
        Failure::new(
            format!("{shown} contains no keys: {e}"),
            "Give the file that --encryption-provider-config of kube-apiserver names, or the \
             machine configuration of Talos.",
        )
    })
}
