//! Finds what was changed in an exported directory.

use std::collections::{HashMap, HashSet};
use std::ffi::OsStr;
use std::fs;
use std::io::{self, Read};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use os_display::Quotable;

use super::ignored::{is_known, is_left_out, is_versions};
use super::metadata_dir::DIRECTORY;
use super::sequence_xattr::number_of;
use super::stat_cache::{Buckets, Identity, StatCache, identity};
use crate::host::failure::{Failure, Result};
use crate::host::terminal::logging::say;
use crate::ops::direct::compare::sequence;
use crate::ops::direct::path::{PathEntry, find_exact, root};
use crate::ops::direct::refused;
use crate::ops::direct::steps::{Step, open, store_file, unreadable};
use crate::ops::direct::value::each_piece;
use crate::overlay::Kind;
use crate::store::open_store::Store;
use crate::vfs::Vfs;

/// What was changed in a directory.
pub struct Staged {
    /// The changes, in an order in which they can be made.
    pub steps: Vec<Step>,
    /// The buckets that are there now.
    pub buckets: Buckets,
}

/// Stages in `store`, which has the content that `directory` was made with, what was changed in it
/// since.
///
/// # Errors
/// The directory has something that no database can hold, or cannot be read.
pub fn stage(store: &Store, directory: &Path, stamps: &StatCache) -> Result<Staged> {
    let places = stamps.buckets.iter();
    let mut walk = Walk {
        store,
        vfs: &store.vfs(),
        stamps,
        places: places.map(|(is, path)| (*is, &**path)).collect(),
        moved: HashMap::new(),
        staged: Staged {
            steps: Vec::new(),
            buckets: Vec::new(),
        },
    };
    walk.take_moved(directory)?;
    walk.all(directory)?;
    if walk.moved.is_empty() {
        return Ok(walk.staged);
    }
    Err(Failure::new(
        format!("{} was changed while it was read", directory.maybe_quote()),
        "Nothing was changed. Try again.",
    ))
}

struct Walk<'a> {
    store: &'a Store,
    vfs: &'a Vfs,
    stamps: &'a StatCache,
    /// Where the directories of the buckets were.
    places: HashMap<Identity, &'a Path>,
    /// Buckets that were moved to another place in the directory, and the names that they have
    /// until it is reached.
    moved: HashMap<Identity, String>,
    staged: Staged,
}

/// A bucket, and the directory that says what it is to have.
struct Pair {
    bucket: PathEntry,
    directory: PathBuf,
    /// Where the bucket was before anything was moved; `None` for a new one.
    was: Option<PathBuf>,
    /// The directory is the one that was written for this bucket. The files of another one can be
    /// untouched and have other values.
    is_own: bool,
}

/// What is in a directory, by name. A million names are found fast because they are mostly asked
/// for in their order, which a table of hashes would lose.
struct Names {
    all: Vec<(Vec<u8>, There)>,
    /// Where the next name is expected.
    next: usize,
}

impl Names {
    fn get(&mut self, name: &[u8]) -> Option<&mut There> {
        let is_next = self
            .all
            .get(self.next)
            .is_some_and(|(next, _)| next == name);
        if !is_next {
            let found = self.all.binary_search_by(|(other, _)| other[..].cmp(name));
            self.next = found.ok()?;
        }
        let (_, there) = self.all.get_mut(self.next)?;
        self.next += 1;
        Some(there)
    }
}

/// What has a name in a directory.
struct There {
    /// The database has the same kind of thing by this name.
    is_known: bool,
    is_directory: bool,
    /// It is a file as it was written.
    is_untouched: bool,
    /// Only of use for a directory.
    identity: Identity,
}

impl<'a> Walk<'a> {
    fn perform(&mut self, step: Step) -> Result<()> {
        step.perform(self.store, self.store)?;
        self.staged.steps.push(step);
        Ok(())
    }

    /// Reads a file. This is the only time that its content counts.
    fn store_file(&mut self, path: PathBuf, file: &Path) -> Result<()> {
        let step = store_file(self.store, path, file)?;
        self.staged.steps.push(step);
        Ok(())
    }

    /// Takes buckets that were moved out of their places. With them go their sequence numbers, and
    /// keys whose names are cut.
    fn take_moved(&mut self, directory: &Path) -> Result<()> {
        // A directory of etcd's keys has nothing but its keys.
        if self.vfs.options().view.keys_alone {
            return Ok(());
        }
        let is_there = |(identity, path): &(Identity, PathBuf)| {
            let there = directory.join(path).symlink_metadata();
            identity.1 == 0 || there.is_ok_and(|there| self::identity(&there) == *identity)
        };
        if self.stamps.buckets.iter().all(is_there) {
            return Ok(());
        }
        let mut moved = self.moved(directory)?;
        // Those inside first: the others then still have their paths.
        moved.sort_by_key(|(_, path)| std::cmp::Reverse(path.components().count()));
        let mut names = (0u64..).map(|number| format!("boltfs-moved-{number}"));
        for (identity, path) in moved {
            if find_exact(self.store, path.as_os_str())?.is_none() {
                continue;
            }
            let name = loop {
                let name = names.next().unwrap_or_default();
                if find_exact(self.store, name.as_ref())?.is_none() {
                    break name;
                }
            };
            self.perform(Step::Move {
                from: path.to_owned(),
                to: name.clone().into(),
            })?;
            self.moved.insert(identity, name);
        }
        Ok(())
    }

    /// Buckets whose directory has another name than it had, or is in another directory, and where
    /// they were. One that went with the directory around it was not moved, and one that is at its
    /// old path in a new directory was.
    fn moved(&self, directory: &Path) -> Result<Vec<(Identity, &'a Path)>> {
        let mut around = HashMap::from([(Path::new(""), Identity::default())]);
        around.extend(
            self.places
                .iter()
                .map(|(identity, path)| (*path, *identity)),
        );
        let mut moved = Vec::new();
        let mut directories = vec![(directory.to_owned(), Identity::default())];
        while let Some((at, bucket)) = directories.pop() {
            for (name, there) in self.names(&at, at == directory, None)?.all {
                let name = OsStr::from_bytes(&name);
                let was = self.places.get(&there.identity).copied();
                if let Some(was) = was.filter(|_| there.identity.1 != 0)
                    && (was.file_name() != Some(name)
                        || was.parent().and_then(|was| around.get(was)) != Some(&bucket))
                {
                    moved.push((there.identity, was));
                }
                if there.is_directory {
                    directories.push((at.join(name), there.identity));
                }
            }
        }
        Ok(moved)
    }

    fn all(&mut self, directory: &Path) -> Result<()> {
        let mut pairs = vec![Pair {
            bucket: root(self.store)?,
            directory: directory.to_owned(),
            was: Some(PathBuf::new()),
            is_own: true,
        }];
        while let Some(pair) = pairs.pop() {
            let is_root = pair.bucket.name.is_empty();
            let mut names = self.names(&pair.directory, is_root, Some(&pair.bucket))?;
            if !pair.is_own {
                for (_, there) in &mut names.all {
                    there.is_untouched = false;
                }
            }
            self.known(&pair, &mut names, &mut pairs)?;
            self.added(&pair, names, &mut pairs)?;
        }
        Ok(())
    }

    /// Compares what a bucket has with its directory. Adds the buckets in it to `pairs`.
    fn known(&mut self, pair: &Pair, names: &mut Names, pairs: &mut Vec<Pair>) -> Result<()> {
        let is_root = pair.bucket.name.is_empty();
        let mut touched = self.touched(&pair.bucket, names)?;
        if is_root {
            let interim: HashSet<&[u8]> = self.moved.values().map(String::as_bytes).collect();
            touched.retain(|entry| !interim.contains(&entry.name[..]));
        }
        for entry in touched {
            let path = pair.directory.join(OsStr::from_bytes(&entry.name));
            let there = names.get(&entry.name).filter(|there| {
                // A bucket that was moved to the place of this one is not this one.
                let is_other = there.is_directory && self.moved.contains_key(&there.identity);
                there.is_directory == entry.is_bucket() && !is_other
            });
            let Some(there) = there else {
                self.perform(Step::Remove(entry.path.into()))?;
                continue;
            };
            there.is_known = true;
            if entry.is_bucket() {
                let was = pair.was.as_ref();
                let was = was.map(|was| was.join(OsStr::from_bytes(&entry.name)));
                self.pair(entry, path, was, there.identity, pairs)?;
            } else if !self.is_same(&entry, &path)? {
                self.store_file(entry.path.into(), &path)?;
            }
        }
        Ok(())
    }

    /// Adds to a bucket what only its directory has.
    fn added(&mut self, pair: &Pair, names: Names, pairs: &mut Vec<Pair>) -> Result<()> {
        let new = names.all.into_iter().filter(|(_, there)| !there.is_known);
        for (name, there) in new {
            let name = OsStr::from_bytes(&name);
            let path = Path::new(&pair.bucket.path).join(name);
            let file = pair.directory.join(name);
            if !there.is_directory {
                self.store_file(path, &file)?;
                continue;
            }
            let moved = self.moved.remove(&there.identity);
            let was = moved.as_ref().and(self.places.get(&there.identity));
            let was = was.map(|was| was.to_path_buf());
            self.perform(match moved {
                Some(from) => Step::Move {
                    from: from.into(),
                    to: path.clone(),
                },
                None => Step::Make(path.clone()),
            })?;
            if let Some(made) = find_exact(self.store, path.as_os_str())? {
                self.pair(made, file, was, there.identity, pairs)?;
            }
        }
        Ok(())
    }

    /// Adds a bucket that was at `was` and its directory to `pairs`.
    fn pair(
        &mut self,
        bucket: PathEntry,
        directory: PathBuf,
        was: Option<PathBuf>,
        identity: Identity,
        pairs: &mut Vec<Pair>,
    ) -> Result<()> {
        self.number(&bucket, &directory)?;
        let buckets = &mut self.staged.buckets;
        buckets.push((identity, bucket.path.clone().into()));
        let place = self.places.get(&identity).copied();
        pairs.push(Pair {
            bucket,
            directory,
            is_own: place.is_some() && place == was.as_deref(),
            was,
        });
        Ok(())
    }

    /// Takes over the sequence number that a directory has, which copies of it have as well.
    fn number(&mut self, bucket: &PathEntry, directory: &Path) -> Result<()> {
        let damaged = |e| refused(self.store, &bucket.shown(), &e);
        let is = sequence(self.vfs, bucket).map_err(damaged)?;
        match number_of(directory)? {
            Some(number) if is.is_some_and(|is| is != number) => self.perform(Step::Number {
                path: bucket.path.clone().into(),
                number,
            }),
            _ => Ok(()),
        }
    }

    /// What is in a directory, without what other programs keep there. `bucket`: the one that it is
    /// compared with, if that is known.
    fn names(&self, directory: &Path, is_first: bool, bucket: Option<&PathEntry>) -> Result<Names> {
        let mut names = names_in(directory, is_first, self.stamps)?;
        let holds_buckets = is_first && !self.vfs.options().view.keys_alone;
        names.all.retain(|(name, there)| {
            let is_kept = match there.is_directory {
                true => is_versions(directory, name),
                false => holds_buckets && is_left_out(name),
            };
            if !is_kept {
                return true;
            }
            // A database may have a bucket of that name.
            let has_it = match bucket {
                Some(bucket) => self.vfs.lookup(bucket.attr.ino, name).is_ok(),
                None => self.places.contains_key(&there.identity),
            };
            if has_it || self.moved.contains_key(&there.identity) {
                return true;
            }
            if !there.is_directory && !is_known(name) && bucket.is_some() {
                let file = directory.join(OsStr::from_bytes(name));
                let file = file.maybe_quote();
                say(&format!("note: {file} is left out, as it is in no bucket"));
            }
            false
        });
        Ok(names)
    }

    /// What is in a bucket, but for keys whose files are as they were written; these are marked in
    /// `names`. The bucket is edited afterwards, so it is all listed first.
    fn touched(&self, bucket: &PathEntry, names: &mut Names) -> Result<Vec<PathEntry>> {
        let mut touched = Vec::new();
        let listed = self.vfs.readdir(bucket.attr.ino, 0, &mut |entry| {
            let is_dots = entry.name == b"." || entry.name == b"..";
            let is_file = !is_dots && entry.attr.kind == Kind::File;
            match names.get(entry.name).filter(|there| there.is_untouched) {
                Some(there) if is_file => there.is_known = true,
                _ if is_dots => {}
                _ => touched.push(bucket.inside(entry.name, entry.attr)),
            }
            true
        });
        listed.map_err(|e| refused(self.store, &bucket.shown(), &e))?;
        Ok(touched)
    }

    /// Whether a file has the content that the key shows.
    fn is_same(&self, entry: &PathEntry, path: &Path) -> Result<bool> {
        let mut file = open(path)?;
        let len = file.metadata().map_err(|e| unreadable(path, &e))?.len();
        if len != entry.attr.size {
            return Ok(false);
        }
        let (mut is_same, mut buffer) = (true, Vec::new());
        let compared = each_piece(self.vfs, entry, &mut |piece| {
            buffer.resize(piece.len(), 0);
            file.read_exact(&mut buffer)?;
            is_same &= buffer == piece;
            Ok(())
        });
        let compared = compared.map_err(|e| refused(self.store, &entry.shown(), &e))?;
        match compared {
            // It has just become shorter.
            Err(e) if e.kind() == io::ErrorKind::UnexpectedEof => Ok(false),
            other => other.map(|()| is_same).map_err(|e| unreadable(path, &e)),
        }
    }
}

/// What is in a directory; in the first one, without the directory of boltfs.
fn names_in(directory: &Path, is_first: bool, stamps: &StatCache) -> Result<Names> {
    let cannot = |e: io::Error| unreadable(directory, &e);
    let mut all = Vec::new();
    for found in fs::read_dir(directory).map_err(cannot)? {
        let found = found.map_err(cannot)?;
        let name = found.file_name();
        if is_first && name == DIRECTORY {
            continue;
        }
        let metadata = found.metadata().map_err(cannot)?;
        let (is_directory, is_file) = (metadata.is_dir(), metadata.is_file());
        if !is_directory && !is_file {
            let path: PathBuf = found.path();
            return Err(Failure::new(
                format!("{} is neither a file nor a directory", path.maybe_quote()),
                "A database holds nothing else: remove it.",
            ));
        }
        let there = There {
            is_known: false,
            is_directory,
            is_untouched: is_file && stamps.has(&metadata),
            identity: match is_directory {
                true => identity(&metadata),
                false => Identity::default(),
            },
        };
        all.push((name.into_encoded_bytes(), there));
    }
    all.sort_unstable_by(|(a, _), (b, _)| a.cmp(b));
    Ok(Names { all, next: 0 })
}
