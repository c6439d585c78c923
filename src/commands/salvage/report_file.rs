//! The file that `boltfs salvage --report` writes.

use std::io::Write;
use std::path::Path;

use os_display::Quotable;
use serde_json::Value;

use crate::bolt::DbFile;
use crate::host::failure::{Failure, Result};
use crate::host::file::new_file::{NewFile, PutError, Replace};
use crate::store::commit::errors::space_advice;

/// Writes `report` on the salvaged database `target` to the new file `place`. The report names
/// keys, so the file gets the owner and the mode of `source`.
///
/// # Errors
/// The file cannot be written.
pub fn write(place: &Path, report: &Value, source: &DbFile, target: &Path) -> Result<()> {
    let write = || -> Result<(), PutError> {
        let new = NewFile::start(place).map_err(PutError::Not)?;
        let text = format!("{report:#}\n");
        let mut file = new.file();
        file.write_all(text.as_bytes()).map_err(PutError::Not)?;
        new.look_like(source.file()).map_err(PutError::Not)?;
        new.put(Replace::Nothing)
    };
    write().map_err(|e| {
        let (PutError::Not(e) | PutError::Unknown(e)) = e;
        Failure::new(
            format!(
                "{} was created, but the report {} cannot be written: {e}",
                target.maybe_quote(),
                place.maybe_quote()
            ),
            space_advice(&e).unwrap_or("Give another file."),
        )
    })
}
