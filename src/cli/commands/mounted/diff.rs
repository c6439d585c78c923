//! `boltfs diff MNT`: shows the pending changes of a mount. `a/` is the tree after the last commit,
//! `b/` the tree after the next one.

use std::io;
use std::path::Path;

use super::connect;
use crate::fs::overlay::diff::pending;
use crate::fs::overlay::{Values, ViewOptions};
use crate::host::failure::{Failure, Result};
use crate::host::terminal::message::Note;
use crate::host::text::quote::Quotable;
use crate::ops::diff::Printer;
use crate::value::name::NameStyle;

/// Prints the pending changes of the mount at `path`; with `stat`, only their sizes. `values`
/// overrides the option of the mount. Returns the exit status.
///
/// # Errors
/// No database is mounted there, or the mount daemon does not answer.
pub fn run_diff(path: &Path, values: Option<Values>, int: bool, stat: bool) -> Result<u8> {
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
    let mount_values = info.values.as_deref().and_then(Values::of_name);
    let is_etcd = info.etcd.is_some();
    let view = ViewOptions {
        raw: info.raw,
        values: values.or(mount_values).unwrap_or_default(),
        names: NameStyle { int: info.int || (int && !is_etcd), ..NameStyle::default() },
        ..ViewOptions::default()
    };
    let mut printer = Printer::new(view.form_in_buckets(), stat);
    let received = client.changes(&mut |value, sides| {
        let change = pending::from_json(value).ok_or(io::ErrorKind::InvalidData)?;
        if printer.print_change(&change, sides).is_continue() {
            Ok(())
        } else {
            Err(io::ErrorKind::Interrupted.into())
        }
    });
    if !printer.has_failed() {
        received.map_err(to_failure)?;
    }
    printer.finish()
}
