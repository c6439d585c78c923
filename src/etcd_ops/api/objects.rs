//! The Kubernetes objects of one revision, decrypted and decoded on demand. Nothing is cached, so
//! memory does not grow with the number of objects that are served.

use std::ffi::OsStr;
use std::ops::Range;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::request::Status;
use crate::bolt::Snapshot;
use crate::datadir::history::HistoryRange;
use crate::etcd::cluster::layout::{all_roots, default_roots};
use crate::etcd::mvcc::index::Index;
use crate::etcd::mvcc::record::KeyValue;
use crate::host::command_line::CommandLine;
use crate::host::failure::{Failure, Result};
use crate::host::terminal::message::{Message, Note};
use crate::host::text::visible;
use crate::k8s::api::read_defaults;
use crate::k8s::encryption::keyring::EncryptionKeys;
use crate::k8s::object;
use crate::k8s::resources::ROOTS;
use crate::value::object::{Node, Value};

/// The objects of a cluster.
pub struct Objects {
    /// The database.
    pub snapshot: Snapshot,
    /// The live keys at the served revision.
    pub index: Index,
    /// The keyring for objects that are encrypted at rest.
    pub keys: Arc<EncryptionKeys>,
    /// The key prefixes of the cluster, as [`find_roots`] returns them.
    pub roots: Vec<String>,
    /// The revisions that were rebuilt from the WAL, if the served one is among them.
    pub rebuilt: Option<Arc<HistoryRange>>,
    /// The state was recovered from damage, and is not provably exact.
    pub is_inexact: bool,
    /// The database as given, for messages.
    pub database: PathBuf,
    /// The served revision, if the user has chosen it.
    pub revision: Option<i64>,
}

/// Returns the key prefixes under which kube-apiserver stored its objects, each with a trailing
/// slash. `prefix` is kube-apiserver's `--etcd-prefix`.
///
/// # Errors
/// The database has no Kubernetes objects there, or has several clusters and `prefix` is `None`.
pub fn find_roots(
    database: &Path,
    snapshot: &Snapshot,
    index: &Index,
    prefix: Option<&str>,
) -> Result<Vec<String>> {
    let has_keys = |root: &String| !index.range(snapshot, root.as_bytes()).is_empty();
    let mut roots = match prefix {
        Some(prefix) => {
            let root = format!("/{}/", prefix.trim_matches('/')).replace("//", "/");
            verify_is_cluster(&root, all_roots(snapshot, index).all())?;
            vec![root]
        }
        None => match default_roots(snapshot, index).all() {
            clusters if clusters.iter().all(|root| ROOTS.contains(&&**root)) => {
                ROOTS.map(str::to_owned).to_vec()
            }
            [root] => vec![root.clone()],
            clusters => {
                let clusters = visible::line(&clusters.join(", ")).into_owned();
                let what = format!("the database holds several clusters: {clusters}");
                return Err(Failure::new(what, "choose one with --etcd-prefix"));
            }
        },
    };
    roots.retain(has_keys);
    if roots.is_empty() {
        let below = prefix.map_or(String::new(), |prefix| format!(" below {prefix}"));
        let revision = index.revision();
        return Err(Failure::new(
            format!("there are no Kubernetes objects{below} at revision {revision}"),
            Note::hint("list the keys")
                .run(CommandLine::on("etcd get", database).option("-o", "keys")),
        ));
    }
    Ok(roots)
}

/// Fails if `root` is only the start of a cluster's prefix: every list would be empty.
fn verify_is_cluster(root: &str, clusters: &[String]) -> Result<()> {
    // The clusters are sorted, so `root` itself would come first.
    match clusters.iter().find(|cluster| cluster.starts_with(root)) {
        Some(cluster) if cluster != root => Err(Failure::new(
            format!("{} is not the prefix of a cluster", visible::line(root)),
            format!("give the whole prefix, such as {}", visible::line(cluster)),
        )),
        _ => Ok(()),
    }
}

impl Objects {
    /// Returns the `etcd get` command for `key` in the same database and revision.
    pub(super) fn get_command(&self, key: &[u8]) -> CommandLine {
        let get = CommandLine::on("etcd get", &self.database).arg(OsStr::from_bytes(key));
        match self.revision {
            Some(revision) => get.option("--revision", revision),
            None => get,
        }
    }

    fn check_hint(&self) -> Note {
        Note::hint("see what is damaged").run(CommandLine::on("check", &self.database))
    }

    fn file_lost_error(&self) -> Status {
        let what =
            "the database file was truncated, or its disk has failed, while it was being served";
        Status::unreadable(what).with([self.check_hint()])
    }

    /// Returns the key prefix of a resource directory, below the first root that has keys in it.
    pub(super) fn prefix(&self, directory: &str) -> String {
        let prefixes = || self.roots.iter().map(|root| format!("{root}{directory}/"));
        prefixes()
            .find(|prefix| !self.range(prefix).is_empty())
            .or_else(|| prefixes().next())
            .unwrap_or_default()
    }

    /// Returns the positions of the keys that start with `prefix`.
    pub(super) fn range(&self, prefix: &str) -> Range<usize> {
        self.index.range(&self.snapshot, prefix.as_bytes())
    }

    /// Returns the stored key and value at a position of the index.
    pub(super) fn stored(&self, position: usize) -> Result<KeyValue<'_>, Status> {
        self.index.get(&self.snapshot, position).ok_or_else(|| self.file_lost_error())
    }

    /// Returns the object at a position, in its stored version and with its `resourceVersion`.
    pub(super) fn read(&self, position: usize) -> Result<Node, Status> {
        let kv = self.stored(position)?;
        let key = || visible::key(kv.key);
        let plaintext = self
            .keys
            .decrypt(kv.key, kv.value)
            .map_err(|e| Status::encrypted(format!("{} is {e}", key())).with(e.advice()))?;
        let mut object = object::read(&plaintext).ok_or_else(|| {
            let get = self.get_command(kv.key).option("-o", "raw");
            Status::unreadable(format!("{} cannot be decoded", key()))
                .with([Note::hint("look at it with").run(get)])
        })?;
        if object.get("metadata").and_then(Node::members).is_none() {
            object.set("metadata", Node::new(Value::Map(Vec::new())));
        }
        if let Some(metadata) = object.get_mut("metadata") {
            metadata.set("resourceVersion", Node::text(kv.mod_revision.to_string()));
        }
        read_defaults::apply(&mut object);
        Ok(object)
    }

    /// Fails if the file has lost bytes since it was opened: the memory map shows zeros there.
    pub(super) fn verify_intact(&self) -> Result<(), Status> {
        if self.snapshot.map().has_lost_any() {
            return Err(self.file_lost_error());
        }
        Ok(())
    }

    /// Returns the reasons why the keys that start with `prefix` may be incomplete or stale.
    pub fn warnings(&self, prefix: &str) -> Vec<Message> {
        let mut warnings = Vec::new();
        if self.index.damaged() > 0 || self.is_inexact {
            warnings.push(
                Message::warning("some of etcd's records cannot be read")
                    .with(Note::detail("objects may be missing, or show an earlier state"))
                    .with(self.check_hint()),
            );
        }
        let is_asked = |key: &[u8]| key.starts_with(prefix.as_bytes());
        if let Some(range) = &self.rebuilt
            && let Some(warning) = range.unknown_keys_warning(self.index.revision(), is_asked)
        {
            warnings.push(warning);
        }
        warnings
    }
}
