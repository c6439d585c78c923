//! Scans an exported directory for changes, and stages them in its base copy.

use std::collections::{HashMap, HashSet};
use std::ffi::OsStr;
use std::fs;
use std::io::{self, Read};
use std::ops::ControlFlow;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use super::moved_files::MovedFiles;
use super::origin::DIRECTORY;
use super::stat_cache::{Buckets, DirectoryId, StatCache};
use crate::fs::overlay::NodeKind;
use crate::fs::vfs::Vfs;
use crate::host::failure::{Failure, Result};
use crate::host::terminal::message::Note;
use crate::host::terminal::printer::say_note;
use crate::host::text::quote::Quotable;
use crate::ops::direct::compare::sequence;
use crate::ops::direct::path::{PathEntry, find_exact, root};
use crate::ops::direct::steps::{self, open_without_symlinks, read_failure};
use crate::ops::direct::value::for_each_piece;
use crate::ops::direct::vfs_failure;
use crate::ops::sequence_xattr::read_sequence;
use crate::store::Store;

/// The result of a scan.
#[derive(Default)]
pub struct ScanResult {
    /// The paths of the buckets whose sequence was set.
    pub sequenced: HashSet<String>,
    /// The buckets that the directory has now.
    pub buckets: Buckets,
}

/// Stages the changes of `directory` in `store`, which is its base copy.
pub fn stage(store: &Store, directory: &Path, stamps: &StatCache) -> Result<ScanResult> {
    let mut scanner = Scanner {
        store,
        vfs: &store.vfs(),
        stamps,
        recorded_paths: stamps
            .buckets
            .iter()
            .map(|(identity, path)| (*identity, &**path))
            .collect(),
        interim_names: HashMap::new(),
        moved_files: MovedFiles::default(),
        staged: ScanResult::default(),
    };
    scanner.set_aside_moved(directory)?;
    scanner.scan(directory)?;
    scanner.moved_files.restore_values(store)?;
    if scanner.interim_names.is_empty() {
        return Ok(scanner.staged);
    }
    Err(Failure::new(
        format!("{} was changed while it was read", directory.maybe_quote()),
        "try again when no program writes to it",
    )
    .with(Note::fact("nothing was committed")))
}

struct Scanner<'a> {
    store: &'a Store,
    vfs: &'a Vfs,
    stamps: &'a StatCache,
    /// The recorded path of each bucket's directory.
    recorded_paths: HashMap<DirectoryId, &'a Path>,
    /// Moved buckets, with the temporary names that they have until the scan reaches their new
    /// path.
    interim_names: HashMap<DirectoryId, String>,
    moved_files: MovedFiles,
    staged: ScanResult,
}

/// A bucket, and the directory that it is compared with.
struct Pair {
    bucket: PathEntry,
    directory: PathBuf,
    /// The bucket's path before any move; `None` for a new bucket.
    old_path: Option<PathBuf>,
    /// The directory was exported for this bucket. The files of another directory can be unmodified
    /// and still have other values.
    is_original_directory: bool,
}

/// The entries of a directory, sorted by name. Lookups mostly come in that order, so a cursor beats
/// a hash table on a million names.
struct Listing {
    entries: Vec<(Vec<u8>, DirEntry)>,
    /// Index of the name that is expected next.
    next: usize,
}

impl Listing {
    fn get(&mut self, name: &[u8]) -> Option<&mut DirEntry> {
        let is_next = self.entries.get(self.next).is_some_and(|(next, _)| next == name);
        if !is_next {
            let found = self.entries.binary_search_by(|(other, _)| other[..].cmp(name));
            self.next = found.ok()?;
        }
        let (_, on_disk) = self.entries.get_mut(self.next)?;
        self.next += 1;
        Some(on_disk)
    }
}

/// A file or subdirectory of an exported directory.
struct DirEntry {
    /// The database has an entry of the same name and kind.
    is_in_database: bool,
    is_directory: bool,
    /// The entry is a file that has not been modified since the export.
    is_untouched: bool,
    /// Set for directories only.
    identity: DirectoryId,
}

impl<'a> Scanner<'a> {
    /// Stages the content of a file. The commit uses these bytes, even if the file changes later.
    fn store_file(&mut self, path: PathBuf, file: &Path) -> Result<()> {
        if self.vfs.options().view.encodes_values()
            && file.symlink_metadata().is_ok_and(|it| self.stamps.has_exported_content(&it))
        {
            self.moved_files.add_target(path.clone());
        }
        steps::store_file(self.store, &path, file)
    }

    /// Renames moved buckets to temporary names in the root. A move, unlike a copy, preserves
    /// sequences and keys whose names are shortened.
    fn set_aside_moved(&mut self, directory: &Path) -> Result<()> {
        // A directory in etcd's key tree has no state besides its keys.
        if self.vfs.options().view.keys_only {
            return Ok(());
        }
        let is_in_place = |(identity, path): &(DirectoryId, PathBuf)| {
            let on_disk = directory.join(path).symlink_metadata();
            !identity.is_unique()
                || on_disk.is_ok_and(|on_disk| DirectoryId::of(&on_disk) == *identity)
        };
        if self.stamps.buckets.iter().all(is_in_place) {
            return Ok(());
        }
        let mut moved = self.find_moved(directory)?;
        // Deepest first, so that the paths of the others stay valid.
        moved.sort_by_key(|(_, path)| std::cmp::Reverse(path.components().count()));
        for (identity, path) in moved {
            if find_exact(self.store, path.as_os_str())?.is_none() {
                continue;
            }
            let name = steps::set_aside(self.store, path, self.interim_names.len())?;
            self.interim_names.insert(identity, name);
        }
        Ok(())
    }

    /// Returns the buckets whose directory has a new name or parent, with their old paths. A
    /// directory that went along with its parent does not count as moved; one at its old path in a
    /// new parent does.
    fn find_moved(&self, directory: &Path) -> Result<Vec<(DirectoryId, &'a Path)>> {
        let mut by_path = HashMap::from([(Path::new(""), DirectoryId::default())]);
        by_path.extend(self.recorded_paths.iter().map(|(identity, path)| (*path, *identity)));
        let mut moved = Vec::new();
        let mut directories = vec![(directory.to_owned(), DirectoryId::default())];
        while let Some((parent_path, parent_id)) = directories.pop() {
            let is_top_level = parent_path == directory;
            for (name, on_disk) in self.list(&parent_path, is_top_level, None)?.entries {
                let name = OsStr::from_bytes(&name);
                if on_disk.identity.is_unique()
                    && let Some(&old_path) = self.recorded_paths.get(&on_disk.identity)
                {
                    let old_parent = old_path.parent().and_then(|parent| by_path.get(parent));
                    if old_path.file_name() != Some(name) || old_parent != Some(&parent_id) {
                        moved.push((on_disk.identity, old_path));
                    }
                }
                if on_disk.is_directory {
                    directories.push((parent_path.join(name), on_disk.identity));
                }
            }
        }
        Ok(moved)
    }

    fn scan(&mut self, directory: &Path) -> Result<()> {
        let mut pairs = vec![Pair {
            bucket: root(self.store)?,
            directory: directory.to_owned(),
            old_path: Some(PathBuf::new()),
            is_original_directory: true,
        }];
        while let Some(pair) = pairs.pop() {
            let is_root = pair.bucket.name.is_empty();
            let mut listing = self.list(&pair.directory, is_root, Some(&pair.bucket))?;
            if !pair.is_original_directory {
                for (_, on_disk) in &mut listing.entries {
                    on_disk.is_untouched = false;
                }
            }
            self.compare_existing(&pair, &mut listing, &mut pairs)?;
            self.stage_added(&pair, listing, &mut pairs)?;
        }
        Ok(())
    }

    /// Compares the existing entries of a bucket with its directory. Adds nested buckets to
    /// `pairs`.
    fn compare_existing(
        &mut self,
        pair: &Pair,
        listing: &mut Listing,
        pairs: &mut Vec<Pair>,
    ) -> Result<()> {
        let is_root = pair.bucket.name.is_empty();
        let mut touched = self.collect_touched(&pair.bucket, listing)?;
        if is_root {
            let interim: HashSet<&[u8]> =
                self.interim_names.values().map(String::as_bytes).collect();
            touched.retain(|entry| !interim.contains(&entry.name[..]));
        }
        for entry in touched {
            let path = pair.directory.join(OsStr::from_bytes(&entry.name));
            let on_disk = listing.get(&entry.name).filter(|on_disk| {
                // Another bucket may have been moved to this path.
                let is_other_bucket =
                    on_disk.is_directory && self.interim_names.contains_key(&on_disk.identity);
                on_disk.is_directory == entry.is_bucket() && !is_other_bucket
            });
            let Some(on_disk) = on_disk else {
                self.moved_files.add_source(entry.attr.ino);
                let path = entry.path.clone();
                steps::remove_all(self.store, entry)
                    .map_err(|e| vfs_failure(self.store, &path, &e))?;
                continue;
            };
            on_disk.is_in_database = true;
            if entry.is_bucket() {
                let name = OsStr::from_bytes(&entry.name);
                let old_path = pair.old_path.as_ref().map(|parent| parent.join(name));
                self.push_pair(entry, path, old_path, on_disk.identity, pairs)?;
            } else if !self.has_same_content(&entry, &path)? {
                self.moved_files.add_source(entry.attr.ino);
                self.store_file(entry.path.into(), &path)?;
            }
        }
        Ok(())
    }

    /// Stages the entries that only the directory has.
    fn stage_added(&mut self, pair: &Pair, listing: Listing, pairs: &mut Vec<Pair>) -> Result<()> {
        let added_entries =
            listing.entries.into_iter().filter(|(_, on_disk)| !on_disk.is_in_database);
        for (name, on_disk) in added_entries {
            let name = OsStr::from_bytes(&name);
            let path = Path::new(&pair.bucket.path).join(name);
            let file = pair.directory.join(name);
            if !on_disk.is_directory {
                self.store_file(path, &file)?;
                continue;
            }
            let interim_name = self.interim_names.remove(&on_disk.identity);
            let old_path = match self.recorded_paths.get(&on_disk.identity) {
                Some(old_path) if interim_name.is_some() => Some(old_path.to_path_buf()),
                _ => None,
            };
            match interim_name {
                Some(from) => steps::move_bucket(self.store, from.as_ref(), &path)?,
                None => steps::make_bucket_at(self.store, &path)?,
            }
            if let Some(bucket) = find_exact(self.store, path.as_os_str())? {
                self.push_pair(bucket, file, old_path, on_disk.identity, pairs)?;
            }
        }
        Ok(())
    }

    /// Adds a bucket that was at `old_path` and its directory to `pairs`.
    fn push_pair(
        &mut self,
        bucket: PathEntry,
        directory: PathBuf,
        old_path: Option<PathBuf>,
        identity: DirectoryId,
        pairs: &mut Vec<Pair>,
    ) -> Result<()> {
        self.stage_sequence(&bucket, &directory)?;
        let buckets = &mut self.staged.buckets;
        buckets.push((identity, bucket.path.clone().into()));
        let recorded_path = self.recorded_paths.get(&identity).copied();
        pairs.push(Pair {
            bucket,
            directory,
            is_original_directory: recorded_path.is_some() && recorded_path == old_path.as_deref(),
            old_path,
        });
        Ok(())
    }

    /// Stages the sequence from the directory's extended attribute, which `cp -a` preserves too.
    fn stage_sequence(&mut self, bucket: &PathEntry, directory: &Path) -> Result<()> {
        let damaged = |e| vfs_failure(self.store, &bucket.display_path(), &e);
        let current = sequence(self.vfs, bucket).map_err(damaged)?;
        // On a new bucket even 0 is staged: it shows that the copy has not lost the sequence.
        let is_new = bucket.attr.ino.is_staged();
        if let Some(number) = read_sequence(directory)?
            && current.is_some_and(|current| current != number || is_new)
        {
            steps::set_sequence_at(self.store, bucket.path.as_ref(), number)?;
            self.staged.sequenced.insert(bucket.path.clone());
        }
        Ok(())
    }

    /// Lists a directory without the ignored entries. `bucket` is the bucket that it is compared
    /// with. It is `None` during the search for moved buckets, which prints no notes.
    fn list(
        &self,
        directory: &Path,
        is_top_level: bool,
        bucket: Option<&PathEntry>,
    ) -> Result<Listing> {
        let mut listing = read_directory(directory, is_top_level, self.stamps)?;
        let holds_buckets = is_top_level && !self.vfs.options().view.keys_only;
        listing.entries.retain(|(name, on_disk)| {
            let may_ignore = if on_disk.is_directory {
                is_vcs_dir(directory, name)
            } else {
                holds_buckets && is_ignored(name)
            };
            if !may_ignore {
                return true;
            }
            // A database may have a bucket of that name.
            let is_in_database = match bucket {
                Some(bucket) => self.vfs.lookup(bucket.attr.ino, name).is_ok(),
                None => self.recorded_paths.contains_key(&on_disk.identity),
            };
            if is_in_database || self.interim_names.contains_key(&on_disk.identity) {
                return true;
            }
            if !on_disk.is_directory && !is_known(name) && bucket.is_some() {
                let file = directory.join(OsStr::from_bytes(name));
                let file = file.maybe_quote();
                say_note(&Note::fact(format!("{file} is ignored, as it is in no bucket")));
            }
            false
        });
        Ok(listing)
    }

    /// Returns the entries of a bucket, except for keys with unmodified files, which are marked in
    /// `listing`. The entries are collected first because the caller edits the bucket.
    fn collect_touched(&self, bucket: &PathEntry, listing: &mut Listing) -> Result<Vec<PathEntry>> {
        let mut touched = Vec::new();
        let listed = self.vfs.readdir(bucket.attr.ino, 0, &mut |entry| {
            if entry.name == b"." || entry.name == b".." {
                return ControlFlow::Continue(());
            }
            if let Some(on_disk) = listing.get(entry.name)
                && on_disk.is_untouched
                && entry.attr.kind == NodeKind::File
            {
                on_disk.is_in_database = true;
            } else {
                touched.push(bucket.child(entry.name, entry.attr));
            }
            ControlFlow::Continue(())
        });
        listed.map_err(|e| vfs_failure(self.store, &bucket.display_path(), &e))?;
        Ok(touched)
    }

    /// Returns true if a file has the content that the key shows.
    fn has_same_content(&self, entry: &PathEntry, path: &Path) -> Result<bool> {
        let mut file = open_without_symlinks(path)?;
        let len = file.metadata().map_err(|e| read_failure(path, &e))?.len();
        if len != entry.attr.size {
            return Ok(false);
        }
        let mut is_same = true;
        let mut buffer = Vec::new();
        let compared = for_each_piece(self.vfs, entry, &mut |piece| {
            buffer.resize(piece.len(), 0);
            file.read_exact(&mut buffer)?;
            is_same &= buffer == piece;
            Ok(())
        });
        let compared = compared.map_err(|e| vfs_failure(self.store, &entry.display_path(), &e))?;
        match compared {
            // The file has just been truncated.
            Err(e) if e.kind() == io::ErrorKind::UnexpectedEof => Ok(false),
            Err(e) => Err(read_failure(path, &e)),
            Ok(()) => Ok(is_same),
        }
    }
}

/// Lists a directory, without `.boltfs` at the top level.
fn read_directory(directory: &Path, is_top_level: bool, stamps: &StatCache) -> Result<Listing> {
    let to_failure = |e: io::Error| read_failure(directory, &e);
    let mut entries = Vec::new();
    for entry in fs::read_dir(directory).map_err(to_failure)? {
        let entry = entry.map_err(to_failure)?;
        let name = entry.file_name();
        if is_top_level && name == DIRECTORY {
            continue;
        }
        let metadata = entry.metadata().map_err(to_failure)?;
        let is_directory = metadata.is_dir();
        let is_file = metadata.is_file();
        if !is_directory && !is_file {
            let path: PathBuf = entry.path();
            return Err(Failure::new(
                format!("{} is neither a file nor a directory", path.maybe_quote()),
                "a database cannot hold it: remove it",
            ));
        }
        let on_disk = DirEntry {
            is_in_database: false,
            is_directory,
            is_untouched: is_file && stamps.is_unmodified(&metadata),
            identity: if is_directory {
                DirectoryId::of(&metadata)
            } else {
                DirectoryId::default()
            },
        };
        entries.push((name.into_encoded_bytes(), on_disk));
    }
    entries.sort_unstable_by(|(a, _), (b, _)| a.cmp(b));
    Ok(Listing { entries, next: 0 })
}

// Files of version control systems and file managers, which `boltfs apply` ignores.

/// Directories of version control systems, each with an entry that it always contains. Users create
/// them to track their edits.
const VCS_DIRS: [(&str, &str); 5] = [
    (".git", "HEAD"),
    (".hg", "requires"),
    (".jj", "repo"),
    (".svn", "wc.db"),
    (".bzr", "branch-format"),
];

/// Well-known files at the top level, which cannot hold keys.
const FILES: [&str; 11] = [
    // A file in a git worktree.
    ".git",
    ".gitignore",
    ".gitattributes",
    ".gitmodules",
    ".gitkeep",
    ".mailmap",
    ".hgignore",
    ".hgtags",
    ".bzrignore",
    ".DS_Store",
    "Thumbs.db",
];

/// Returns true if `name` in `directory` belongs to a version control system.
fn is_vcs_dir(directory: &Path, name: &[u8]) -> bool {
    let vcs = VCS_DIRS.iter().find(|(dir, _)| dir.as_bytes() == name);
    vcs.is_some_and(|(dir, marker)| {
        let marker_path = directory.join(dir).join(marker);
        marker_path.symlink_metadata().is_ok()
    })
}

/// Returns true for a well-known top-level file, which is ignored without a note.
fn is_known(name: &[u8]) -> bool {
    FILES.iter().any(|known| known.as_bytes() == name)
}

/// Returns true if a top-level file is hidden or well-known. Any other file may be meant as a key,
/// and is not ignored.
fn is_ignored(name: &[u8]) -> bool {
    name.starts_with(b".") || is_known(name)
}

/// Returns true if the top level of `directory` has files that are not well-known.
pub fn has_unknown_files(directory: &Path) -> bool {
    let Ok(entries) = fs::read_dir(directory) else {
        return false;
    };
    entries
        .flatten()
        .filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_file()))
        .any(|file| !is_known(file.file_name().as_encoded_bytes()))
}
