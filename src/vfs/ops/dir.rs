//! Directories: look up, list, create, remove.

mod whole_bucket;

use crate::bolt::limits::MAX_KEY;
use crate::journal::Op;
use crate::overlay::{Found, Ino, Kind, Position, Staged};
use crate::programs;
use crate::vfs::control_dir::nodes;
use crate::vfs::copy_up::is_displaced;
use crate::vfs::{Attr, Error, Result, Vfs};
use crate::view::name::{self, Decoded};

/// One entry of a listing, as it is handed to the kernel.
pub struct DirEntry<'a> {
    /// File name, not terminated.
    pub name: &'a [u8],
    /// Position after this entry: the next call of `readdir` continues there.
    pub cookie: u64,
    /// What stat(2) returns for it.
    pub attr: Attr,
}

/// Bit that marks the cookie of a staged entry. The kernel takes a cookie for a positive file
/// offset, so bit 63 cannot be used.
const STAGED_COOKIE: u64 = 1 << 62;
const COOKIE_DOT: u64 = 1;
const COOKIE_DOT_DOT: u64 = 2;

fn position(cookie: u64) -> Position {
    match cookie {
        0..=COOKIE_DOT_DOT => Position::Start,
        c if c & STAGED_COOKIE != 0 => Position::Staged(c & !STAGED_COOKIE),
        offset => Position::Base(offset),
    }
}

fn cookie(position: Position) -> u64 {
    match position {
        Position::Start => COOKIE_DOT_DOT,
        Position::Base(offset) => offset,
        Position::Staged(number) => STAGED_COOKIE | number,
    }
}

/// How an operation names an entry of a directory: by its file name or, in a journal, by its key.
#[derive(Clone, Copy)]
pub(in crate::vfs) enum Called<'a> {
    Name(&'a [u8]),
    Key(&'a [u8]),
}

impl Called<'_> {
    /// Whether this is a name in `dir` that stands for no key.
    pub fn is_fixed(self, dir: Ino) -> bool {
        match self {
            Called::Name(name) => nodes::lookup(dir, name).is_some(),
            Called::Key(_) => false,
        }
    }
}

impl Vfs {
    /// The node called `name` in the directory `dir`.
    ///
    /// # Errors
    /// [`Error::NotFound`], also for a name that no key can have.
    pub fn lookup(&self, dir: Ino, name: &[u8]) -> Result<Attr> {
        if let Some(dir) = dir.undecoded() {
            return self.lookup_decoded(dir, name);
        }
        if let Some(ino) = nodes::lookup(dir, name) {
            return self.getattr(ino);
        }
        if nodes::is_fixed(dir) {
            let found = self.lost_and_found()?;
            let found = found.filter(|_| name == nodes::LOST_AND_FOUND && dir == nodes::DIR);
            return found.ok_or(Error::NotFound);
        }
        let root = self.root_shown(dir);
        match self.lookup_in(root, name) {
            // Older revisions are there too where the tree of keys is all that is shown.
            Err(Error::NotFound) if root != dir && programs::is_older_tree(name) => {
                self.lookup_in(dir, name)
            }
            found => found,
        }
    }

    fn lookup_in(&self, dir: Ino, name: &[u8]) -> Result<Attr> {
        self.open_tree(dir, name)?;
        self.steady(|| {
            let staged = self.read_staged();
            let found = match self.find(&staged, dir, name) {
                Err(Error::Damaged(e)) if is_displaced(&e) => {
                    let key = self.key(&staged, dir, Called::Name(name))?;
                    let key = key.ok_or(Error::NotFound)?;
                    self.merged(&staged).displaced(dir, &key)
                }
                found => Ok(found?),
            };
            let found = found?.ok_or(Error::NotFound)?;
            Ok(self.attr(&staged, &found))
        })
    }

    /// The node called `name` in `dir`.
    pub(in crate::vfs) fn find<'a>(
        &'a self,
        staged: &'a Staged,
        dir: Ino,
        name: &[u8],
    ) -> Result<Option<Found<'a>>> {
        match self.key(staged, dir, Called::Name(name))? {
            Some(key) => Ok(self.merged(staged).find(dir, &key)?),
            None => Ok(None),
        }
    }

    /// The key of the entry `called` in `dir`; `None` for a name that no key there has.
    pub(in crate::vfs) fn key(
        &self,
        staged: &Staged,
        dir: Ino,
        called: Called<'_>,
    ) -> Result<Option<Vec<u8>>> {
        let name = match called {
            Called::Name(name) => name,
            Called::Key(key) if key.len() > MAX_KEY => return Err(Error::NameTooLong),
            Called::Key(key) => return Ok(Some(key.to_vec())),
        };
        if dir.is_in_tree() {
            return self.step(staged, dir, name);
        }
        let names = self.options.view.names;
        let (prefix, hash) = match names.decode(name, dir.is_root()) {
            Ok(Decoded::Key(key)) if self.is_elsewhere(dir, &key) => return Ok(None),
            Ok(Decoded::Key(key)) => return Ok(Some(key)),
            Ok(Decoded::Hashed { prefix, hash }) => (prefix, hash),
            Err(name::NameError::TooLong) => return Err(Error::NameTooLong),
            Err(name::NameError::NotCanonical) => return Ok(None),
        };
        // The base has an index of such names. A key that only this mount has rarely has one, since
        // no file can be created by a cut name.
        let in_base = match self.base.dir(dir)? {
            Some(base_dir) => self.base.find_long(&base_dir, name, hash),
            None => Ok(None),
        };
        if let Ok(Some(key)) = in_base {
            return Ok(Some(key));
        }
        let entries = staged.entries(dir, std::ops::Bound::Included(&prefix));
        let mut with_prefix = entries.take_while(|(key, _)| key.starts_with(&prefix));
        match with_prefix.find(|(key, _)| names.encode(key, dir.is_root()) == name) {
            Some((key, _)) => Ok(Some(key.to_vec())),
            None => Ok(in_base?),
        }
    }

    /// Calls `each` with the entries of `dir` after `cookie` (0: from the start), until it returns
    /// `false` since it has no room for one.
    ///
    /// # Errors
    /// [`Error::Incomplete`] once all that is readable of a damaged bucket has been listed.
    pub fn readdir(
        &self,
        dir: Ino,
        cookie_from: u64,
        each: &mut dyn FnMut(DirEntry<'_>) -> bool,
    ) -> Result<()> {
        if let Some(dir) = dir.undecoded() {
            return self.readdir_decoded(dir, cookie_from, each);
        }
        if cookie_from < COOKIE_DOT {
            let attr = self.getattr(dir)?;
            if attr.kind != Kind::Directory {
                return Err(Error::NotDirectory);
            }
            if !each(DirEntry {
                name: b".",
                cookie: COOKIE_DOT,
                attr,
            }) {
                return Ok(());
            }
        }
        if cookie_from < COOKIE_DOT_DOT {
            // The kernel knows the parent and looks at the name alone.
            let attr = self.getattr(dir)?;
            if !each(DirEntry {
                name: b"..",
                cookie: COOKIE_DOT_DOT,
                attr,
            }) {
                return Ok(());
            }
        }
        if nodes::is_fixed(dir) {
            return self.fixed_readdir(dir, cookie_from, each);
        }
        let dir = self.root_shown(dir);
        let map = self.snapshot().map();
        let losses = map.losses();
        let listed = self.list(dir, cookie_from, &mut |entry| {
            // An entry that may have been made from the zeros in the place of lost bytes is not
            // handed out.
            map.losses() == losses && each(entry)
        });
        if map.has_lost_since(losses) {
            Err(Error::Lost)
        } else {
            listed
        }
    }

    fn list(
        &self,
        dir: Ino,
        cookie_from: u64,
        each: &mut dyn FnMut(DirEntry<'_>) -> bool,
    ) -> Result<()> {
        let staged = self.read_staged();
        let listing = self.merged(&staged).list(dir, position(cookie_from))?;
        let naming = self.merged(&staged).naming(dir);
        let mut buffer = Vec::with_capacity(name::MAX_NAME);
        let mut damaged = false;
        for entry in listing {
            let entry = match entry {
                Ok(entry) => entry,
                Err(e) => {
                    self.note_damage(&staged, dir, &e);
                    if let Some(dir) = self.base.dir(dir)? {
                        self.base.set_damaged(&dir);
                    }
                    damaged = true;
                    continue;
                }
            };
            if self.is_elsewhere(dir, entry.key) {
                continue;
            }
            buffer.clear();
            naming.name_into(&mut buffer, entry.key);
            self.complete_name(dir, entry.found.kind, &mut buffer);
            let attr = self.attr(&staged, &entry.found);
            let cookie = cookie(entry.position);
            if !each(DirEntry {
                name: &buffer,
                cookie,
                attr,
            }) {
                return Ok(());
            }
        }
        if damaged
            || (dir.is_in_tree() && self.base.are_trees_damaged())
            || self
                .base
                .dir(dir)?
                .is_some_and(|d| self.base.is_damaged(&d))
        {
            // An error, so that no program takes the listing for complete.
            return Err(Error::Incomplete);
        }
        Ok(())
    }

    pub(in crate::vfs) fn must_be_directory(&self, staged: &Staged, ino: Ino) -> Result<()> {
        if staged.is_removed(ino) {
            return Err(Error::NotFound);
        }
        match self.merged(staged).kind(ino)? {
            Some(Kind::Directory) => Ok(()),
            Some(Kind::File) => Err(Error::NotDirectory),
            None => Err(Error::Stale),
        }
    }

    /// Removes a file.
    ///
    /// # Errors
    /// [`Error::NotFound`], [`Error::IsDirectory`].
    pub fn unlink(&self, dir: Ino, name: &[u8]) -> Result<()> {
        let dir = self.dir_to_edit(dir, name);
        self.remove(dir, Called::Name(name), Kind::File)
    }

    /// Removes an empty directory.
    ///
    /// # Errors
    /// [`Error::NotFound`], [`Error::NotDirectory`], [`Error::NotEmpty`].
    pub fn rmdir(&self, dir: Ino, name: &[u8]) -> Result<()> {
        let dir = self.dir_to_edit(dir, name);
        self.remove(dir, Called::Name(name), Kind::Directory)
    }

    /// Removes the entry `called` in `dir`. A directory must be empty.
    pub(in crate::vfs) fn remove(&self, dir: Ino, called: Called<'_>, kind: Kind) -> Result<()> {
        if called.is_fixed(dir) {
            return Err(Error::NotPermitted);
        }
        self.must_be_editable(dir)?;
        let removed = self.remove_entry(dir, called, kind);
        if matches!(removed, Err(Error::Damaged(_)))
            && let Some(dir) = self.base.dir(dir)?
        {
            self.base.set_refused(&dir);
        }
        removed
    }

    fn remove_entry(&self, dir: Ino, called: Called<'_>, kind: Kind) -> Result<()> {
        let plan = self.plan()?.freeing();
        let (key, ino, in_base, way) = {
            let staged = plan.tree();
            let key = self.key(&staged, dir, called)?.ok_or(Error::NotFound)?;
            let found = self
                .merged(&staged)
                .find(dir, &key)?
                .ok_or(Error::NotFound)?;
            let ino = found.ino;
            match (kind, found.kind) {
                (Kind::File, Kind::Directory) => return Err(Error::IsDirectory),
                (Kind::Directory, Kind::File) => return Err(Error::NotDirectory),
                (Kind::Directory, Kind::Directory) => self.must_be_empty(&staged, ino, called)?,
                (Kind::File, Kind::File) => {}
            }
            let in_base = self.verify_edit(&staged, dir, &key)?;
            (key, ino, in_base, self.way_to(&staged, dir)?)
        };
        let mut edit = plan.record(|names| {
            let at = names.entry(dir, &key)?;
            Some(match kind {
                Kind::File => Op::Unlink { at },
                Kind::Directory => Op::Rmdir { at },
            })
        })?;
        edit.enter(way);
        edit.clear(dir, &key, in_base);
        if kind == Kind::Directory {
            edit.remove_dir(ino);
        }
        self.touch(&mut edit, dir, Kind::Directory);
        Ok(())
    }

    /// Verifies that a bucket is empty. Entries that cannot be read do not count: a user who has
    /// removed all that is readable, and then removes the bucket by name, means it. Nor do entries
    /// that damage keeps from being removed, once that was refused. A journal names the bucket by
    /// its key: there the user has decided already.
    pub(in crate::vfs) fn must_be_empty(
        &self,
        staged: &Staged,
        dir: Ino,
        called: Called<'_>,
    ) -> Result<()> {
        let listing = match self.merged(staged).list(dir, Position::Start) {
            Ok(listing) => listing,
            Err(_) => return Ok(()),
        };
        let base_dir = self.base.dir(dir).ok().flatten();
        let refused = base_dir.is_some_and(|base_dir| self.base.has_refused(&base_dir));
        let spare = refused || matches!(called, Called::Key(_));
        let counts = |key: &[u8]| !spare || self.verify_edit(staged, dir, key).is_ok();
        let mut entries = listing.filter_map(Result::ok);
        if entries.any(|entry| counts(entry.key)) {
            Err(Error::NotEmpty)
        } else {
            Ok(())
        }
    }
}
