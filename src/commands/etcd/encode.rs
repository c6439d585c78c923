//! `boltfs etcd encode FILE | etcdctl put KEY`: an object for a living etcd.

use std::fs;
use std::io::{self, IsTerminal, Read, Write};
use std::path::{Path, PathBuf};

use clap::Args;
use os_display::Quotable;

use crate::commands::args::KeyFileArgs;
use crate::datadir::key_files::read_keys;
use crate::host::failure::{Failure, Result};
use crate::host::terminal::stdout::printed;
use crate::k8s::display::{self, Saved};
use crate::k8s::format::json;
use crate::k8s::node::Node;
use crate::k8s::resources::{self, directory_of};
use crate::k8s::validation_error::{FieldPath, ValidationError};
use crate::k8s::{apply_form, scalar};

/// Make of YAML what etcd stores, for `etcdctl put`
///
/// As in: boltfs etcd encode FILE | etcdctl put KEY. FILE holds one Kubernetes object, as YAML or
/// JSON; `boltfs etcd decode` prints one. What kube-apiserver could not read is refused. Exit
/// status: 0 done; 1 nothing was printed.
#[derive(Debug, Args)]
#[command(after_help = "Example: boltfs etcd get db cm/app -n shop >f; boltfs etcd encode f")]
pub struct EncodeArgs {
    /// The object; - is standard input
    #[arg(value_name = "FILE")]
    file: PathBuf,

    /// The key that it will have in etcd (default: that of the object)
    #[arg(long, value_name = "KEY")]
    key: Option<String>,

    #[command(flatten)]
    opening: KeyFileArgs,
}

impl EncodeArgs {
    /// Prints the bytes to be stored. Returns the exit status.
    ///
    /// # Errors
    /// A server would not read them.
    pub fn run(self) -> Result<u8> {
        let shown = self.file.maybe_quote();
        if io::stdout().is_terminal() {
            let what = "what etcd stores is no text for a terminal";
            let next = format!("Type: boltfs etcd encode {shown} | etcdctl put KEY");
            return Err(Failure::new(what, next));
        }
        let keys = read_keys(&self.opening.key_files)?;
        let content = read(&self.file)
            .map_err(|e| Failure::new(format!("cannot read {shown}: {e}"), "Check the path."))?;
        let refused = |why: &dyn std::fmt::Display| {
            let next = "Nothing was printed. Correct it; `boltfs etcd decode` prints the form.";
            Failure::new(
                format!("kube-apiserver could not read {shown}: {why}"),
                next,
            )
        };
        let value = stored(&content).map_err(|e| refused(&e))?;
        let object = apply_form::read(&value).ok_or_else(|| refused(&"it is no object"))?;
        let key = match self.key {
            Some(key) => key,
            None => key_of(&object)
                .ok_or_else(|| refused(&"it needs apiVersion, kind and metadata.name"))?,
        };
        verify_name(&object, &key)?;
        let sealed = keys
            .encrypt(key.as_bytes(), &value, None)
            .map_err(|closed| {
                let next = closed.advice().unwrap_or_default();
                Failure::new(format!("{shown} cannot be encrypted: {closed}"), next)
            })?;
        let mut out = io::stdout().lock();
        printed(out.write_all(&sealed).and_then(|()| out.flush()))?;
        Ok(0)
    }
}

fn read(path: &Path) -> io::Result<Vec<u8>> {
    if path != Path::new("-") {
        return fs::read(path);
    }
    let mut content = Vec::new();
    io::stdin().lock().read_to_end(&mut content)?;
    Ok(content)
}

/// What a server would store for an object that is written as text.
fn stored(content: &[u8]) -> std::result::Result<Vec<u8>, ValidationError> {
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

fn text<'n>(node: &'n Node, name: &str) -> Option<&'n str> {
    let text = node.get(name).and_then(Node::as_text);
    text.filter(|text| !text.is_empty())
}

/// The key that a server gives the object.
fn key_of(object: &Node) -> Option<String> {
    let (api_version, kind) = (text(object, "apiVersion")?, text(object, "kind")?);
    let directory = directory_of(api_version, kind);
    let metadata = object.get("metadata")?;
    let name = text(metadata, "name")?;
    Some(match text(metadata, "namespace") {
        Some(namespace) => format!("/registry/{directory}/{namespace}/{name}"),
        None => format!("/registry/{directory}/{name}"),
    })
}

/// An object under another name could be read, and never changed.
fn verify_name(object: &Node, key: &str) -> Result<()> {
    let metadata = object.get("metadata");
    let says = |name| metadata.and_then(|metadata| text(metadata, name));
    let place = resources::ResourceKey::of(key.as_bytes());
    let Some(place) = place.filter(resources::ResourceKey::is_kubernetes) else {
        return Ok(());
    };
    if (says("namespace"), says("name")) == (place.names().0, Some(place.names().1)) {
        return Ok(());
    }
    Err(Failure::new(
        format!("metadata.name and metadata.namespace are not what the key {key} says"),
        "Nothing was printed. Correct one of them.",
    ))
}
