//! Guards against the database of an etcd release that is newer than the tested ones. Its format
//! may have changed in ways that boltfs does not notice.

use std::path::Path;
use std::sync::Once;

use os_display::Quotable;

use crate::bolt::Snapshot;
use crate::etcd::is_etcd;
use crate::etcd::release::Version;
use crate::host::failure::{Failure, Result};

const TESTED: Version = Version::NEWEST_TESTED;

fn untested_version(database: &Snapshot) -> Option<Version> {
    Version::of_database(database).filter(|&version| version > TESTED && is_etcd(database))
}

/// Warns if `database` is of an untested release. A command that opens it several times warns once.
pub(super) fn warn_if_untested(database: &Snapshot) {
    static WARNING: Once = Once::new();
    if let Some(version) = untested_version(database) {
        WARNING.call_once(|| {
            log::warn!(
                "storage version {version} is newer than the tested ones (up to etcd {TESTED}): \
                 boltfs may misread this database"
            );
        });
    }
}

/// Refuses to write `database`, which was read from `path`, if it is of an untested release.
///
/// # Errors
/// The release is untested.
pub fn refuse_untested(path: &Path, database: &Snapshot) -> Result<()> {
    let Some(version) = untested_version(database) else {
        return Ok(());
    };
    Err(Failure::new(
        format!(
            "{} is from etcd {version}, which may not start from what this boltfs writes",
            path.maybe_quote()
        ),
        "Nothing was written. Use a newer boltfs, or keep a copy and add --force.",
    ))
}
