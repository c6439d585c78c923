//! `boltfs etcd encode FILE | etcdctl put KEY`: encodes a Kubernetes object for a running etcd.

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
use crate::k8s::object_key::ObjectKey;
use crate::k8s::resources::directory_of;
use crate::k8s::validation_error::{FieldPath, ValidationError};
use crate::k8s::{apply_form, scalar};

/// Encode YAML in etcd's storage format, for `etcdctl put`
///
/// Typical use: boltfs etcd encode FILE | etcdctl put KEY. FILE holds one Kubernetes object as YAML
/// or JSON, as `boltfs etcd decode` prints it. An object that kube-apiserver could not read is
/// refused. Exit status: 0 done; 1 nothing was printed.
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
}

impl EncodeArgs {
    /// Prints the bytes to be stored. Returns the exit status.
    ///
    /// # Errors
    /// The object is invalid, does not match its key, or cannot be encrypted.
    pub fn run(self) -> Result<u8> {
        let shown = self.file.maybe_quote();
        if io::stdout().is_terminal() {
            let what = "the output is binary, and standard output is a terminal";
            let next = format!("Type: boltfs etcd encode {shown} | etcdctl put KEY");
            return Err(Failure::new(what, next));
        }
        let keys = read_keys(&self.encryption.key_files)?;
        let content = read(&self.file)
            .map_err(|e| Failure::new(format!("cannot read {shown}: {e}"), "Check the path."))?;
        let refused = |why: &dyn std::fmt::Display| {
            let next = "Nothing was printed. Correct it; `boltfs etcd decode` shows the format.";
            Failure::new(
                format!("kube-apiserver could not read {shown}: {why}"),
                next,
            )
        };
        let value = stored(&content).map_err(|e| refused(&e))?;
        let object = apply_form::read(&value).ok_or_else(|| refused(&"it is not an object"))?;
        let key = match self.key {
            Some(key) => key,
            None => key_of(&object)
                .ok_or_else(|| refused(&"it needs apiVersion, kind and metadata.name"))?,
        };
        verify_name(&object, &key)?;
        let encrypted = keys.encrypt(key.as_bytes(), &value, None).map_err(|e| {
            let next = e.advice().unwrap_or_default();
            Failure::new(format!("{shown} cannot be encrypted: {e}"), next)
        })?;
        let mut out = io::stdout().lock();
        printed(out.write_all(&encrypted).and_then(|()| out.flush()))?;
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

/// Encodes a YAML or JSON object as kube-apiserver would store it.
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

/// Returns the etcd key under which kube-apiserver stores the object.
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

/// Checks that the object's name matches its key. Otherwise kube-apiserver could read the object,
/// but never update it.
fn verify_name(object: &Node, key: &str) -> Result<()> {
    let metadata = object.get("metadata");
    let says = |name| metadata.and_then(|metadata| text(metadata, name));
    let place = ObjectKey::split(key.as_bytes());
    let Some(place) = place.filter(ObjectKey::is_kubernetes) else {
        return Ok(());
    };
    if (says("namespace"), says("name")) == (place.namespace, Some(place.name)) {
        return Ok(());
    }
    Err(Failure::new(
        format!("metadata.name and metadata.namespace do not match the key {key}"),
        "Nothing was printed. Correct one of them.",
    ))
}
