//! The key files of a cluster: which are named, and what they hold.

use std::env;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use os_display::Quotable;

use crate::host::failure::{Failure, Result};
use crate::k8s::encryption::EncryptionKeys;

/// Names them where no option does, divided by colons.
pub const VARIABLE: &str = "BOLTFS_ENCRYPTION_CONFIG";
/// Far more than any has, in bytes.
const LONGEST: u64 = 16 << 20;

/// The keys in `files`; without any, those in the files that the [environment](VARIABLE) names.
///
/// # Errors
/// One of them cannot be read, or has no keys.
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
            "Give the cluster's own one, as root if it must be: --encryption-config FILE",
        )
    };
    let file = File::open(path).map_err(unreadable)?;
    let mut bytes = Vec::new();
    file.take(LONGEST)
        .read_to_end(&mut bytes)
        .map_err(unreadable)?;
    EncryptionKeys::read(&bytes).map_err(|e| {
        Failure::new(
            format!("{shown} gives no keys: {e}"),
            "Give the file that --encryption-provider-config of kube-apiserver names, or the \
             machine configuration of Talos.",
        )
    })
}
