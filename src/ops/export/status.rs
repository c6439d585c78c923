//! `boltfs status` and `boltfs diff` of an exported directory.

use std::path::Path;

use serde_json::json;

use super::exported::ExportedDir;
use super::origin::{ExportOrigin, MetadataDir};
use crate::fs::overlay::ChangeFilter;
use crate::fs::overlay::diff::pending::{self, ShownChange};
use crate::host::command_line::CommandLine;
use crate::host::failure::Result;
use crate::host::mount::mountinfo;
use crate::host::terminal::message::Note;
use crate::host::terminal::printer::Style;
use crate::host::terminal::stdout::print;
use crate::host::text::quote::Quotable;
use crate::ops::diff::selection::{PathError, SelectedPaths, missing_path_failure};
use crate::ops::diff::{PendingRequest, Printer, list};
use crate::ops::direct::{Opener, vfs_failure};

/// Returns true if `boltfs export` has created `directory`. A boltfs mount is not accessed, since
/// its mount daemon may not answer.
pub fn is_exported(directory: &Path) -> bool {
    let found = mountinfo::table().and_then(|table| mountinfo::locate(directory, &table));
    let is_mount = matches!(found, Ok(mountinfo::PathLocation::Ours(_)));
    !is_mount
        && MetadataDir::open(directory)
            .is_ok_and(|metadata_dir| ExportOrigin::read(&metadata_dir).is_ok())
}

/// Returns advice for a user who took an exported `directory` for a mount; `None` if the directory
/// is not an export.
pub fn export_advice(directory: &Path) -> Option<Vec<Note>> {
    let shown = directory.maybe_quote();
    is_exported(directory).then(|| {
        vec![
            Note::fact(format!("{shown} was exported")),
            Note::hint("to commit it").run(CommandLine::new("apply").path(directory)),
            Note::hint("to drop it").run(format!("rm -r {shown}")),
        ]
    })
}

/// Prints the changes in an exported `directory`, as text or as JSON. Returns the exit status.
pub fn run_status(directory: &Path, opener: Opener, as_json: bool) -> Result<u8> {
    let exported = ExportedDir::open(directory, opener)?;
    exported.stage()?;
    let mut changes = Vec::new();
    let mut json_changes = Vec::new();
    let listed = exported.base.vfs().pending(ChangeFilter::All, &mut |change| {
        if as_json {
            json_changes.push(pending::to_json(&change.pending));
        } else {
            changes.push(ShownChange::from(&change.pending));
        }
    });
    listed.map_err(|e| vfs_failure(&exported.base, "the changes", &e.into()))?;
    let origin = &exported.origin;
    let database = origin.database().maybe_quote();
    let shown = directory.maybe_quote();
    if as_json {
        let state = json!({
            "directory": directory.to_string_lossy(),
            "database": origin.database().to_string_lossy(),
            "txid": origin.txid(),
            "buckets": origin.buckets,
            "changes": json_changes,
        });
        print(&format!("{state:#}\n"))?;
        return Ok(0);
    }
    let txid = origin.txid();
    let mut out = format!("{shown} was exported from {database} at transaction {txid}\n");
    if changes.is_empty() {
        out.push_str("Nothing was changed in it.\n");
    } else {
        let diff = CommandLine::new("diff").path(directory).to_string();
        out.push_str(&list::format_pending(&changes, changes.len() as u64, &diff));
        out.push_str(&Style::PLAIN.render_notes(&[
            Note::hint("to look closer").run(diff),
            Note::hint("to commit").run(CommandLine::new("apply").path(directory)),
        ]));
    }
    print(&out)?;
    Ok(0)
}

/// Prints the changes in an exported `directory` for `boltfs diff`. Returns the exit status.
pub fn run_diff(directory: &Path, opener: Opener, request: &PendingRequest) -> Result<u8> {
    let exported = ExportedDir::open(directory, opener)?;
    exported.stage()?;
    let vfs = exported.base.vfs();
    let to_failure = |e| vfs_failure(&exported.base, "the changes", &e);
    let staged = vfs.staged_snapshot();
    let selected = match SelectedPaths::in_pending(&exported.base, &staged, &request.paths) {
        Ok(selected) => selected,
        Err(PathError::Missing(path)) => return Err(missing_path_failure(&path)),
        Err(PathError::Unreadable(e)) => return Err(to_failure(e)),
    };
    let mut view = exported.origin.view.clone();
    view.values = request.values.unwrap_or(view.values);
    view.names.int |= request.int && vfs.program().is_none();
    let mut printer = Printer::new(view.form_in_buckets(), request.layout.with_values(view.values));
    let listed = vfs.pending_at(&staged, ChangeFilter::ForDiff, &mut |change| {
        if selected.includes(&change.pending) {
            printer.print_staged(&change);
        }
    });
    listed.map_err(|e| to_failure(e.into()))?;
    printer.finish()
}
