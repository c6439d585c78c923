//! `boltfs buckets`, `keys` and `get`, which take the operands of the `bbolt` program and print what
//! it prints for text. They are [aliases](crate::cli::aliases) of `ls` and `cat`.

use std::ffi::{OsStr, OsString};
use std::io::{self, IsTerminal, Write};
use std::ops::ControlFlow;
use std::os::unix::ffi::OsStrExt;

use crate::bolt::text::is_text;
use crate::cli::exit::SUCCESS;
use crate::fs::store::Store;
use crate::host::command_line::CommandLine;
use crate::host::failure::{Failure, Result};
use crate::host::terminal::backlog::{Backlog, queued_stdout};
use crate::host::terminal::message::Note;
use crate::host::terminal::stdout::printed;
use crate::host::text::quote::Quotable;
use crate::host::text::visible::visible;
use crate::ops::direct::path::{
    PathEntry, find_exact, for_each_child, not_found_failure, root, whole_name,
};
use crate::ops::direct::value::read_value;
use crate::ops::direct::{DatabaseSource, vfs_failure};
use crate::value::dump::path::push_name;
use crate::value::name::Parent;

/// Prints the keys in the bucket at `keys`. A key that is not text is printed as its name.
///
/// # Errors
/// The bucket does not exist or is damaged, or a write to standard output fails.
pub fn print_keys(source: &DatabaseSource, keys: &[OsString]) -> Result<u8> {
    let store = source.open_to_read()?;
    let vfs = store.vfs();
    let bucket = find(&store, keys)?;
    if !bucket.is_bucket() {
        let cat = CommandLine::on("cat", store.path()).arg(&bucket.path);
        let what = format!("{} is a key", bucket.path.maybe_quote());
        return Err(Failure::new(what, Note::hint("read it").run(cat)));
    }
    let mut out = queued_stdout(Backlog::Paths);
    let mut written = Ok(());
    let listed = for_each_child(&vfs, &bucket, &mut |entry| {
        let key = vfs.key_of(entry.attr.ino).filter(|key| is_text(key));
        let key = key.unwrap_or_else(|| whole_name(&vfs, entry.attr.ino, &entry.name).into_owned());
        written = out.write_all(&key).and_then(|()| out.write_all(b"\n"));
        if written.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    });
    printed(written.and_then(|()| out.flush()))?;
    listed.map_err(|e| vfs_failure(&store, &bucket.display_path(), &e))?;
    Ok(SUCCESS)
}

/// Prints the stored value at `keys`, and a newline.
///
/// # Errors
/// The key does not exist or is damaged, or a write to standard output fails.
pub fn print_value(mut source: DatabaseSource, keys: &[OsString]) -> Result<u8> {
    source.view.raw = true;
    let store = source.open_to_read()?;
    let entry = find(&store, keys)?;
    let path = entry.display_path();
    let value = read_value(&store.vfs(), &entry).map_err(|e| vfs_failure(&store, &path, &e))?;
    let Some(mut value) = value else {
        let ls = CommandLine::on("ls", store.path()).arg(&path);
        let what = format!("{} is a bucket", path.maybe_quote());
        return Err(Failure::new(what, Note::hint("list it").run(ls)));
    };
    if io::stdout().is_terminal() {
        value = visible(&String::from_utf8_lossy(&value)).as_bytes().to_vec();
    }
    value.push(b'\n');
    let mut out = queued_stdout(Backlog::Values);
    printed(out.write_all(&value).and_then(|()| out.flush()))?;
    Ok(SUCCESS)
}

/// Returns the entry that `keys` lead to from the root. Each operand is a stored key, or else a path.
fn find(store: &Store, keys: &[OsString]) -> Result<PathEntry> {
    let mut entry = root(store)?;
    for (depth, key) in keys.iter().enumerate() {
        let mut literal = entry.path_of(b"").into_bytes();
        push_name(&mut literal, key.as_bytes(), Parent::at_depth(depth));
        let literal = OsStr::from_bytes(&literal);
        entry = match find_exact(store, literal)? {
            Some(found) => found,
            None => find_exact(store, entry.path_of(key.as_bytes()).as_ref())?
                .filter(|found| found.path != entry.path)
                .ok_or_else(|| not_found_failure(store, literal))?,
        };
    }
    Ok(entry)
}
