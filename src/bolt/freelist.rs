//! The freelist page: a run that holds the IDs of all free pages.
//!
//! `count` u64 IDs follow the page header. A `count` of 65535 means that the real count is the u64
//! at offset 16 and the IDs start at 24. bbolt writes this long form for 65535 IDs or more, and
//! reads it for any count.

use super::error::{Damage, Error, Result};
use super::page::{FREELIST, HEADER, Header, u64_at};

/// The `count` of a freelist whose true number of ids follows the header.
pub const LONG: u16 = 0xFFFF;
/// Bytes of a stored page ID. The count of the long form takes the place of one ID.
pub(super) const ID_SIZE: usize = 8;

/// Returns the page IDs in the freelist run `bytes` as stored: neither sorted nor verified.
///
/// # Errors
/// [`Damage::WrongKind`], or [`Damage::CountPastEnd`] if the ids do not fit the run.
pub fn ids(pgid: u64, bytes: &[u8]) -> Result<impl ExactSizeIterator<Item = u64> + '_> {
    let count_past_end = |count| Error::page(pgid, Damage::CountPastEnd { count });
    let header = Header::read(bytes).ok_or_else(|| count_past_end(0))?;
    if header.flags != FREELIST {
        let want = "a freelist page";
        return Err(Error::page(pgid, Damage::WrongKind { found: header.flags, want }));
    }
    let (count, start) = match header.count {
        LONG => {
            let n = u64_at(bytes, HEADER).ok_or_else(|| count_past_end(usize::from(LONG)))?;
            (usize::try_from(n).unwrap_or(usize::MAX), HEADER + ID_SIZE)
        }
        n => (usize::from(n), HEADER),
    };
    let data = bytes.get(start..).unwrap_or_default();
    let ids = count
        .checked_mul(ID_SIZE)
        .and_then(|len| data.get(..len))
        .ok_or_else(|| count_past_end(count))?;
    Ok(ids.chunks_exact(ID_SIZE).map(|b| u64_at(b, 0).unwrap_or(0)))
}

/// Returns the size in bytes of a freelist with `n` IDs, including the page header.
pub fn size(n: usize) -> usize {
    let slots = if n < usize::from(LONG) { n } else { n + 1 };
    HEADER + ID_SIZE * slots
}
