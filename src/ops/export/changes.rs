//! The changes of an exported directory, and their repetition in the database.
//!
//! The changes are those that are pending in the base copy, which `status` and `diff` print. The
//! search for conflicts and the commit get only this list. So a file that was saved in another
//! layout, but stands for the exported value, is never written to the database.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::path::Path;
use std::sync::Arc;

use super::exported::ExportedDir;
use super::scan::ScanResult;
use crate::fs::overlay::{Change, ChangeFilter, ChangeKind, Content, naming};
use crate::fs::program::step;
use crate::fs::vfs::{self, Vfs};
use crate::guard::rules;
use crate::host::failure::Result;
use crate::ops::direct::compare::sequence;
use crate::ops::direct::path::{PathEntry, lookup};
use crate::ops::direct::{etcd_key, steps, vfs_failure};
use crate::store::Store;
use crate::value::warning::Warning;

/// One change in the directory.
pub struct ExportChange {
    pub kind: ChangeKind,
    pub is_bucket: bool,
    /// The path after all moves; a bucket's ends in `/`.
    pub path: String,
    /// The exported path of a moved bucket.
    pub from: Option<String>,
    /// The new sequence of a bucket.
    sequence: Option<u64>,
    /// The key, in an export of etcd's keys. The name of its file depends on the other keys.
    etcd_key: Option<Vec<u8>>,
    /// The bytes of a new binary value that is shown as JSON or as a number.
    encoded: Option<Vec<u8>>,
    /// The encoding is that of a similar value in another bucket.
    is_like_other_bucket: bool,
}

/// The state whose values show how to encode a new binary value.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum TemplateState {
    /// The database, which has the exported values and may have other buckets.
    Database,
    /// The base copy, because the database may have lost the original of a copy.
    Export,
}

impl ExportChange {
    fn new(change: &Change<'_>, scan: &ScanResult) -> ExportChange {
        let pending = &change.pending;
        let view = pending.view;
        let path = naming::path_in_mount(&pending.path, view);
        // On a new bucket even 0 is set: it shows that a copy has not lost the sequence.
        let has_explicit_zero = pending.kind == ChangeKind::Added && scan.sequenced.contains(&path);
        let is_like_other_bucket = pending.warnings.contains(&Warning::LikeOtherBucket);
        let is_encoded = |value: &&[u8]| {
            pending.kind == ChangeKind::Added
                && (is_like_other_bucket || !pending.warnings.iter().any(Warning::is_refusal))
                && view.is_encoded(value)
        };
        let steps = pending.path.iter().skip(1).map(Vec::as_slice);
        ExportChange {
            kind: pending.kind,
            is_bucket: pending.bucket,
            path: path + if pending.bucket { "/" } else { "" },
            from: pending.from.as_deref().map(|from| naming::path_in_mount(from, view)),
            sequence: pending.sequence.map(|change| change.new).or(has_explicit_zero.then_some(0)),
            etcd_key: view.keys_only.then(|| step::key(steps)),
            encoded: change.new.filter(is_encoded).map(<[u8]>::to_vec),
            is_like_other_bucket,
        }
    }

    /// Returns the entry that `vfs` has at the place of this change.
    pub fn entry_in(&self, vfs: &Vfs) -> vfs::Result<Option<PathEntry>> {
        match &self.etcd_key {
            Some(key) => Ok(etcd_key::find_live(vfs, key)),
            None => lookup(vfs, self.path.trim_end_matches('/').as_ref()),
        }
    }

    /// Returns the bytes to store in place of the file's content, if the export has encoded them.
    fn encoded_for(&self, templates: TemplateState) -> Option<&[u8]> {
        self.encoded.as_deref().filter(|_| templates == TemplateState::Export)
    }

    /// Returns the content to store, or `None` for a deletion. The content comes from `ours`, the
    /// base copy, because the file may have been saved again since the scan.
    fn content(&self, ours: &Vfs, templates: TemplateState) -> vfs::Result<Option<Arc<Content>>> {
        if let Some(encoded) = self.encoded_for(templates) {
            return Ok(Some(Arc::new(encoded.to_vec().into())));
        }
        let content = self.entry_in(ours)?.and_then(|entry| ours.staged_content(entry.attr.ino));
        match self.kind {
            // A write deletes an object if it removes the last finalizer.
            ChangeKind::Deleted => Ok(content.filter(|_| self.etcd_key.is_some())),
            _ => content.map(Some).ok_or(vfs::Error::NotFound),
        }
    }
}

/// Lists the changes that `scan` has staged in the base copy. A bucket precedes its entries, and a
/// deletion precedes the entry that takes its place.
pub fn list(exported: &ExportedDir, scan: &ScanResult) -> Result<Vec<ExportChange>> {
    let mut changes = Vec::new();
    let mut add = |change: Change<'_>| changes.push(ExportChange::new(&change, scan));
    let listed = exported.base.vfs().pending(ChangeFilter::All, &mut add);
    listed.map_err(|e| vfs_failure(&exported.base, "the changes", &e.into()))?;
    Ok(changes)
}

/// Stages the `changes` of `exported` in `store`, and nothing else.
pub fn stage(
    changes: &[ExportChange],
    exported: &ExportedDir,
    store: &Store,
    templates: TemplateState,
) -> Result<()> {
    let (ours, vfs) = (exported.base.vfs(), store.vfs());
    let mut sources: Vec<_> = changes.iter().filter_map(|it| it.from.as_deref()).collect();
    // Deepest first, so that the paths of the others stay valid.
    sources.sort_by_key(|path| Reverse(path.split('/').count()));
    let mut interim_names = HashMap::new();
    for (number, source) in sources.into_iter().enumerate() {
        interim_names.insert(source, steps::set_aside(store, Path::new(source), number)?);
    }

    for change in changes {
        let path = Path::new(change.path.trim_end_matches('/'));
        let to_failure = |e| vfs_failure(store, &change.path, &e);
        if change.is_bucket && change.kind != ChangeKind::Deleted {
            let interim_name = change.from.as_deref().and_then(|from| interim_names.get(from));
            stage_bucket(change, path, interim_name.map(Path::new), store)?;
            continue;
        }
        // The commit gets the encoded bytes, which no longer show that they are a guess.
        if change.is_like_other_bucket && change.encoded_for(templates).is_some() {
            let problem = Warning::LikeOtherBucket.problem();
            let warning = format!("{}: {problem}; it is encoded like that", change.path);
            store.add_unsafe_at(rules::GUESSED_ENCODING, &change.path, warning);
        }
        match (change.content(&ours, templates).map_err(to_failure)?, &change.etcd_key) {
            (Some(content), Some(key)) => {
                etcd_key::store(&vfs, key, content).map_err(to_failure)?
            }
            (Some(content), None) => steps::store_at(store, path, content)?,
            (None, _) => {
                if let Some(entry) = change.entry_in(&vfs).map_err(to_failure)? {
                    steps::remove_all(store, entry).map_err(to_failure)?;
                }
            }
        }
    }
    Ok(())
}

/// Stages the new, moved or changed bucket at `path`. A moved bucket waits at `interim_name`.
fn stage_bucket(
    change: &ExportChange,
    path: &Path,
    interim_name: Option<&Path>,
    store: &Store,
) -> Result<()> {
    let vfs = store.vfs();
    let to_failure = |e| vfs_failure(store, &change.path, &e);
    let mut number = change.sequence;
    if let Some(interim_name) = interim_name {
        steps::move_bucket(store, interim_name, path)?;
    } else if change.kind == ChangeKind::Added {
        match change.entry_in(&vfs).map_err(to_failure)?.filter(PathEntry::is_bucket) {
            // The database has such a bucket too, and has assigned the IDs up to its own sequence.
            Some(theirs) => {
                let their_number = sequence(&vfs, &theirs).map_err(to_failure)?;
                number = number.filter(|&number| Some(number) > their_number);
            }
            None => steps::make_bucket_at(store, path)?,
        }
    }
    number.map_or(Ok(()), |number| steps::set_sequence_at(store, path, number))
}
