//! `boltfs etcd encode FILE | etcdctl put KEY`: encodes a Kubernetes object for a running etcd.

use std::fs;
use std::io::{self, IsTerminal, Read, Write};
use std::path::{Path, PathBuf};

use clap::Args;

use crate::cli::commands::args::KeyFileArgs;
use crate::cli::exit::SUCCESS;
use crate::datadir::key_files::read_keys;
use crate::host::command_line::CommandLine;
use crate::host::failure::{Failure, Result};
use crate::host::terminal::message::Note;
use crate::host::terminal::printer::say_note;
use crate::host::terminal::stdout::printed;
use crate::host::text::quote::Quotable;
use crate::host::text::visible::line;
use crate::k8s::daemon_set::TEMPLATE_GENERATION;
use crate::k8s::display::{self, Saved};
use crate::k8s::placement::{self, Identity, KeyParts, Location};
use crate::k8s::resources::{ROOTS, directory_of};
use crate::k8s::server_defaults::{Finished, finish};
use crate::k8s::{object, requirements, scalar};
use crate::store::database::advice::for_path_error;
use crate::value::object::{FieldPath, Node, ValidationError, json};

/// Encode YAML in etcd's storage format, for `etcdctl put`
///
/// Typical use: boltfs etcd encode FILE | etcdctl put KEY. FILE holds one Kubernetes object as YAML
/// or JSON, as `boltfs etcd decode` prints it. A manifest without a UID is completed as a new
/// object; to replace an object, edit the output of `decode`. An object that kube-apiserver could
/// not read, that does not belong at its key, or that needs a running server is refused. Exit
/// status: 0 done; 1 nothing was printed.
#[derive(Debug, Args)]
#[command(after_help = "Example: boltfs etcd get db cm/app -n shop >f; boltfs etcd encode f")]
pub struct EncodeArgs {
    /// The object; - is standard input
    #[arg(value_name = "FILE")]
    file: PathBuf,

    /// The object's key in etcd (default: derived from the object)
    #[arg(long, value_name = "KEY")]
    key: Option<String>,

    #[command(flatten)]
    encryption: KeyFileArgs,

    /// Encode an object that is at the wrong key or needs a running kube-apiserver
    #[arg(long)]
    force: bool,
}

impl EncodeArgs {
    /// Prints the bytes to be stored. Returns the exit status.
    pub fn run(self) -> Result<u8> {
        let shown = self.file.maybe_quote();
        if io::stdout().is_terminal() {
            let what = "the output is binary, and standard output is a terminal";
            let pipe = format!("{} | etcdctl put KEY", CommandLine::again());
            return Err(Failure::new(what, Note::hint("type").run(pipe)));
        }
        let keys = read_keys(&self.encryption.key_files)?;
        let content = read_manifest(&self.file)?;
        let refuse = |why: &dyn std::fmt::Display| {
            Failure::of(format!("kube-apiserver could not read {shown}; nothing was printed"))
                .with(Note::detail(why.to_string()))
                .with(Note::hint("correct it; `boltfs etcd decode` shows the format"))
        };
        let value = encode_for_storage(&content).map_err(|e| refuse(&e))?;
        let object = object::read(&value).ok_or_else(|| refuse(&"it is not an object"))?;
        let is_explicit_key = self.key.is_some();
        let key = match self.key {
            Some(key) => key,
            None => key_of(&object)
                .ok_or_else(|| refuse(&"it needs apiVersion, kind and metadata.name"))?,
        };
        let value = apply_server_defaults(&key, value, &object);
        if !self.force
            && let Some(notes) = find_problem(&key, &value, is_explicit_key)
        {
            return Err(Failure::of(format!("{shown} is refused; nothing was printed"))
                .with_all(notes)
                .with(Note::hint("--force encodes the object anyway")));
        }
        let encrypted = keys.encrypt(key.as_bytes(), &value, None).map_err(|e| {
            Failure::of(format!("{shown} cannot be encrypted"))
                .with(Note::detail(e.to_string()))
                .with_all(e.advice())
        })?;
        let mut out = io::stdout().lock();
        printed(out.write_all(&encrypted).and_then(|()| out.flush()))?;
        // Without the stored object, a change of the template cannot be detected.
        if object::built_in_kind(&object) == "DaemonSet" {
            say_note(&Note::hint(format!(
                "a changed template replaces Pods only if you raise the annotation {TEMPLATE_GENERATION}"
            )));
        }
        Ok(SUCCESS)
    }
}

/// Reads a manifest file; `-` is standard input.
pub(super) fn read_manifest(path: &Path) -> Result<Vec<u8>> {
    let content = if path == Path::new("-") {
        let mut content = Vec::new();
        io::stdin().lock().read_to_end(&mut content).map(|_| content)
    } else {
        fs::read(path)
    };
    content.map_err(|e| {
        let what = format!("cannot read {}: {e}", path.maybe_quote());
        Failure::new(what, for_path_error(&e))
    })
}

/// Encodes a YAML or JSON object as kube-apiserver would store it.
fn encode_for_storage(content: &[u8]) -> std::result::Result<Vec<u8>, ValidationError> {
    if let Saved::Changed(value) = display::save(content, None)? {
        return Ok(value);
    }
    // Custom resources are stored as JSON.
    let mut text = String::new();
    let object = display::read(&String::from_utf8_lossy(content))?;
    json::write(&mut text, &scalar::resolve(&object, &FieldPath::Object)?);
    text.push('\n');
    Ok(text.into_bytes())
}

/// Returns the etcd key under which kube-apiserver stores the object.
fn key_of(object: &Node) -> Option<String> {
    let identity = Identity::of(object);
    let location = Location::built_in(&identity).unwrap_or_else(|| Location {
        directory: directory_of(identity.api_version, identity.kind),
        is_namespaced: !identity.namespace.is_empty(),
    });
    let [root, ..] = ROOTS;
    (!identity.name.is_empty()).then(|| location.key(root, identity.namespace, identity.name))
}

/// Completes an object as a commit would. An object with a UID is an edit of a stored one.
fn apply_server_defaults(key: &str, value: Vec<u8>, object: &Node) -> Vec<u8> {
    let is_edit = !object.text_at(&["metadata", "uid"]).is_empty();
    match finish(key.as_bytes(), &value, is_edit.then_some(&value), None) {
        Finished::Value(finished) => finished,
        Finished::AsWritten | Finished::Removed => value,
    }
}

/// Returns the reason for which a commit would refuse `value` at `key`, as far as that is known
/// without the database. `is_explicit_key` is true if the user has named the key.
fn find_problem(key: &str, value: &[u8], is_explicit_key: bool) -> Option<Vec<Note>> {
    let object = object::read(value)?;
    let identity = Identity::of(&object);
    let parts = KeyParts::of(key.as_bytes(), &identity);
    let [default_root, ..] = ROOTS;
    let known_root = ROOTS.into_iter().find(|root| key.starts_with(root));
    let root = parts.map(|parts| parts.root).or(known_root).unwrap_or(default_root);
    let location = Location::built_in(&identity);
    let detail = |why: &dyn std::fmt::Display| Note::detail(line(&why.to_string()));
    match placement::check(key, root, &identity, location.as_ref()) {
        Err(misplaced) if is_explicit_key => Some(vec![detail(&misplaced)]),
        Err(misplaced) => Some(vec![
            detail(&misplaced),
            Note::hint("correct the file, or give the key with --key"),
        ]),
        Ok(()) => requirements::check(&object, None)
            .or_else(|| requirements::check_size(key.as_bytes(), value, None))
            .map(|unmet| vec![detail(&unmet)]),
    }
}
