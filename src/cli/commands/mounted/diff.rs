//! `boltfs diff MNT`: shows the pending changes of a mount. `a/` is the tree after the last commit,
//! `b/` the tree after the next one.

use std::io;
use std::path::Path;

use super::connect;
use crate::fs::overlay::diff::pending;
use crate::fs::overlay::{Values, ViewOptions};
use crate::host::command_line::CommandLine;
use crate::host::failure::{Failure, Result};
use crate::host::terminal::message::Note;
use crate::host::text::quote::Quotable;
use crate::mount::control::protocol::ChangesQuery;
use crate::ops::diff::selection::missing_path_failure;
use crate::ops::diff::{Layout, PendingRequest, Printer};
use crate::value::name::NameStyle;

/// Prints the pending changes of the mount at `path`. Returns the exit status.
pub fn run_diff(path: &Path, request: &PendingRequest) -> Result<u8> {
    let PendingRequest { layout, values, int, .. } = *request;
    let mount = connect::mount_at(path, "diff")?;
    let point = mount.point.maybe_quote();
    let fallback_advice = || {
        let old = mount.point.join(".boltfs/base/BUCKET");
        let new = mount.point.join("BUCKET");
        Note::hint("compare the trees").run(format!(
            "diff -r {} {}",
            old.maybe_quote(),
            new.maybe_quote()
        ))
    };
    let mut client = connect::connect(&mount, &fallback_advice)?;
    let to_failure = |e: io::Error| {
        let what = format!("the process that serves {point} did not send all pending changes: {e}");
        Failure::new(what, fallback_advice())
    };
    let info = client.status(0).map_err(to_failure)?.info;
    let mount_values = Values::of_name(&info.values);
    let is_etcd = info.etcd.is_some();
    let view = ViewOptions {
        raw: info.raw,
        values: values.or(mount_values).unwrap_or_default(),
        names: NameStyle { int: info.int || (int && !is_etcd), ..NameStyle::default() },
        ..ViewOptions::default()
    };
    let layout = layout.with_values(view.values);
    let mut printer = Printer::new(view.form_in_buckets(), layout);
    let query = ChangesQuery { paths: request.paths.clone(), layout: Some(layout) };
    let received = client.changes(query, &mut |value, sides| {
        let line = || value.as_str().ok_or(io::ErrorKind::InvalidData);
        match layout {
            Layout::Json { .. } => printer.print_json(line()?),
            Layout::Fields { .. } => printer.print_summary_line(line()?),
            Layout::Unified | Layout::Stat | Layout::Lines => {
                let change = pending::from_json(value).ok_or(io::ErrorKind::InvalidData)?;
                printer.print_change(&change, sides);
            }
        }
        if printer.has_failed() { Err(io::ErrorKind::Interrupted.into()) } else { Ok(()) }
    });
    match received {
        Err(e) if e.kind() == io::ErrorKind::NotFound => Err(missing_path_failure(&e.to_string())),
        Err(e)
            if e.kind() == io::ErrorKind::Unsupported
                && matches!(layout, Layout::Fields { .. }) =>
        {
            let what = format!("{point} was mounted by an older boltfs, which has no --fields");
            let plain = CommandLine::new("diff").path(path);
            Err(Failure::new(what, Note::hint("to see each change").run(plain)))
        }
        Err(e) if !printer.has_failed() => Err(to_failure(e)),
        _ => printer.finish(),
    }
}
