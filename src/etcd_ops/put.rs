//! Stages the Kubernetes objects of `boltfs etcd put`, each at the key that kube-apiserver uses.

use std::collections::HashMap;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::sync::Arc;

use crate::etcd::cluster::layout::KeyLayout;
use crate::etcd::mvcc::index::Index;
use crate::fs::program::names::{self, KeyKind};
use crate::host::command_line::CommandLine;
use crate::host::failure::{Failure, Result};
use crate::host::terminal::message::Note;
use crate::host::text::visible::line;
use crate::k8s::display::{self, ObjectForm};
use crate::k8s::encryption::EncryptionKeys;
use crate::k8s::placement::{self, Identity};
use crate::k8s::resources::ROOTS;
use crate::k8s::schema::Schema;
use crate::k8s::{documents, object};
use crate::open::verify_etcd;
use crate::ops::direct::edit::{MissingBucket, put};
use crate::ops::direct::path::tree_name;
use crate::store::Store;
use crate::value::object::Node;

/// An object from a manifest file.
pub struct Manifest {
    /// The file and the line at which the object starts, for messages.
    origin: String,
    /// The object in its storage encoding.
    value: Vec<u8>,
    /// The object, with the type of each scalar resolved.
    object: Node,
}

impl Manifest {
    /// Parses the objects in `content`. `file` names its file in messages.
    pub fn parse_all(file: &str, content: &[u8]) -> Result<Vec<Manifest>> {
        let to_failure = |why: &dyn std::fmt::Display| {
            let what = line(&format!("{file}: {why}")).into_owned();
            refusal(what, "correct the file")
        };
        let documents = documents::read(content).map_err(|e| to_failure(&e))?;
        if documents.is_empty() {
            return Err(to_failure(&"there is no object"));
        }
        let parse = |document: &Node| {
            let value =
                object::encode(Schema::get(), document, None).map_err(|e| to_failure(&e))?;
            let start = document.line;
            let no_object = format!("line {start}: an object must name its kind and apiVersion");
            Ok(Manifest {
                origin: format!("{file}: line {start}"),
                object: object::read(&value).ok_or_else(|| to_failure(&no_object))?,
                value,
            })
        };
        documents.iter().map(parse).collect()
    }

    /// Returns the namespace of a namespaced object: its own, or else `default`.
    fn namespace<'a>(&'a self, default: Option<&'a str>) -> Result<&'a str> {
        let Identity { kind, name, namespace, .. } = Identity::of(&self.object);
        match (namespace, default) {
            ("", None | Some("")) => {
                let why = format!("{kind} {name} has no metadata.namespace");
                Err(self.refusal(&why, "add that field, or give --namespace NAME"))
            }
            ("", Some(default)) => Ok(default),
            (own, Some(default)) if own != default => {
                let why = format!("{kind} {name} is in the namespace {own}, not in {default}");
                Err(self.refusal(&why, "correct the file, or omit --namespace"))
            }
            (own, _) => Ok(own),
        }
    }

    fn refusal(&self, why: &str, next: &str) -> Failure {
        let what = line(&format!("{}: {why}", self.origin)).into_owned();
        refusal(what, next)
    }
}

fn refusal(what: String, next: &str) -> Failure {
    Failure::new(what, next).with(Note::fact("nothing was changed"))
}

/// The options that complete the keys of objects.
pub struct KeyOptions<'a> {
    /// The namespace of namespaced objects that name none.
    pub namespace: Option<&'a str>,
    /// kube-apiserver's `--etcd-prefix`; `None` to detect it.
    pub prefix: Option<&'a str>,
}

/// Stages `manifests` as if each were copied to its file in a mount. `keys` decrypt the CRDs.
pub fn put_objects(
    store: &Store,
    manifests: Vec<Manifest>,
    options: &KeyOptions<'_>,
    keys: &Arc<EncryptionKeys>,
) -> Result<()> {
    let vfs = store.vfs();
    let snapshot = vfs.snapshot();
    verify_etcd(store.path(), snapshot)?;
    let check = || Note::hint("look for damage").run(CommandLine::on("check", store.path()));
    let index = Index::latest(snapshot)
        .map_err(|e| Failure::new(e.to_string(), check()))?
        .with_keys(snapshot, keys);
    let mut layout = KeyLayout::new(snapshot, &index, Vec::new());
    let root = cluster_prefix(&mut layout, options.prefix)?;
    verify_cluster(&mut layout, &root, &manifests)?;
    // A custom resource may precede its definition.
    for Manifest { object, value, .. } in &manifests {
        if object::built_in_kind(object) == "CustomResourceDefinition"
            && let Some((_, location)) = layout.locate(&root, &Identity::of(object))
        {
            let key = location.key(&root, "", Identity::of(object).name);
            layout.api(&root).add(key.as_bytes(), value);
        }
    }
    let mut origins = HashMap::new();
    for mut manifest in manifests {
        let key = assign_key(&mut manifest, &mut layout, &root, options.namespace)?;
        if let Some(first) = origins.insert(key.clone(), manifest.origin.clone()) {
            let why = format!("{key} is already defined in {first}");
            return Err(manifest.refusal(&why, "remove one of the two objects"));
        }
        let tree = tree_name(store).unwrap_or_default().as_bytes();
        let path = [tree, b"/", &names::path(key.as_bytes(), KeyKind::Leaf)].concat();
        let text = display::write(&manifest.object, ObjectForm::Yaml);
        put(store, OsStr::from_bytes(&path), text, MissingBucket::Create)?;
    }
    Ok(())
}

/// Returns the key prefix of the cluster, with a slash at both ends.
fn cluster_prefix(layout: &mut KeyLayout<'_>, prefix: Option<&str>) -> Result<String> {
    if let Some(prefix) = prefix {
        return Ok(format!("/{}/", prefix.trim_matches('/')).replace("//", "/"));
    }
    let [default_root, ..] = ROOTS;
    match layout.roots() {
        [] => Ok(default_root.to_owned()),
        [root] => Ok(root.clone()),
        roots => Err(refusal(
            format!("the database holds several clusters: {}", line(&roots.join(", "))),
            "choose one with --etcd-prefix",
        )),
    }
}

/// Fails if the database has clusters, but `root` is neither one of them nor about to become one.
/// A manifest of the namespace `kube-system` starts a new cluster.
fn verify_cluster(layout: &mut KeyLayout<'_>, root: &str, manifests: &[Manifest]) -> Result<()> {
    let is_kube_system = |manifest: &Manifest| {
        let Identity { kind, name, .. } = Identity::of(&manifest.object);
        (kind, name) == ("Namespace", "kube-system")
    };
    if layout.is_cluster(root) || manifests.iter().any(is_kube_system) || layout.roots().is_empty()
    {
        return Ok(());
    }
    let prefixes = layout.roots().join(", ");
    Err(refusal(
        format!("there is no cluster below {}", line(root)),
        &format!("give one of the prefixes: {}", line(&prefixes)),
    ))
}

/// Returns the key of an object, and removes the namespace from a cluster-scoped object.
fn assign_key(
    manifest: &mut Manifest,
    layout: &mut KeyLayout<'_>,
    root: &str,
    default_namespace: Option<&str>,
) -> Result<String> {
    let mut identity = Identity::of(&manifest.object);
    let Identity { api_version, kind, name, .. } = identity;
    let Some((root, location)) = layout.locate(root, &identity) else {
        let why = format!("the cluster has no resource for the kind {kind} of {api_version}");
        let next =
            "add its CustomResourceDefinition to the files, or apply the object with kubectl";
        let key_file = Note::hint("if definitions are encrypted, give --encryption-config FILE");
        return Err(manifest.refusal(&why, next).with(key_file));
    };
    if name.is_empty() {
        let why = format!("the {kind} has no metadata.name");
        return Err(manifest.refusal(&why, "add a name; boltfs does not generate one"));
    }
    identity.namespace =
        if location.is_namespaced { manifest.namespace(default_namespace)? } else { "" };
    let key = location.key(root, identity.namespace, name);
    placement::check(&key, root, &identity, Some(&location))
        .map_err(|e| manifest.refusal(&e.to_string(), "correct the file"))?;
    if !location.is_namespaced
        && let Some(metadata) = manifest.object.get_mut("metadata")
    {
        metadata.remove(&["namespace"]);
    }
    Ok(key)
}
