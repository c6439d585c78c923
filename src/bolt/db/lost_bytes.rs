//! The errors of a transaction whose file is truncated, or becomes unreadable, while it is open.

use crate::bolt::error::{Error, ErrorKind, Result};
use crate::bolt::snapshot::Snapshot;

/// Fails if the file has lost bytes since the map's count of losses was `losses`.
pub(super) fn verify_no_loss_since(snapshot: &Snapshot, losses: usize) -> Result<()> {
    let map = snapshot.map();
    if !map.has_lost_since(losses) {
        return Ok(());
    }
    if map.cut().is_some() {
        return Err(Error::lost_as(ErrorKind::Changed));
    }
    Err(Error::lost())
}

/// Replaces an error about a corrupted page if the real cause is that its bytes are lost.
///
/// The first read of a lost page sees zeros, and reports them as corruption. Only a second read
/// knows of the loss.
#[cold]
pub(super) fn real_cause(snapshot: &Snapshot, error: Error) -> Error {
    let Error::Page { pgid, .. } = error else {
        return error;
    };
    if !snapshot.map().has_lost_any() {
        return error;
    }
    match snapshot.run(pgid) {
        Err(loss) if loss.kind() != ErrorKind::Corrupted => loss,
        _ => error,
    }
}
