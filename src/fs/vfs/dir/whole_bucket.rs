//! Operations on a whole bucket that save work for each of its keys. The kernel has no request for
//! them; the commands without a mount use them.

use std::cmp::Ordering;
use std::ops::Bound;

use super::EntryRef;
use crate::bolt::page::ELEMENT_SIZE;
use crate::fs::overlay::{Entry, FoundNode, Ino, NodeKind, Staged};
use crate::fs::vfs::control_dir::nodes;
use crate::fs::vfs::{Attr, Result, Vfs};

/// The name and the attributes of a directory entry.
type NamedAttr = (Vec<u8>, Attr);

impl Vfs {
    /// Removes the bucket `name` of `dir` with all its content, as one edit.
    ///
    /// Returns `false`, and changes nothing, if the entries have to be removed one by one: in a
    /// key tree, where each removal is a record; with a journal, which has no such operation;
    /// and if the bucket has staged nodes, which must lose their place.
    ///
    /// # Errors
    /// As [`rmdir`](Self::rmdir).
    pub fn drop_bucket(&self, dir: Ino, name: &[u8]) -> Result<bool> {
        let dir = self.dir_to_edit(dir, name);
        let entry_ref = EntryRef::Name(name);
        let has_journal = self.journal.lock().file.is_some();
        if has_journal || dir.is_in_key_tree() || entry_ref.is_fixed(dir) {
            return Ok(false);
        }
        self.require_editable(dir)?;
        let plan = self.plan()?;
        let (key, ino, in_base, copy_ups) = {
            let staged = plan.tree();
            let Some(key) = self.key(&staged, dir, entry_ref)? else {
                return Ok(false);
            };
            let found = self.merged(&staged).find(dir, &key)?;
            let Some(found) = found.filter(|found| can_drop(&staged, found)) else {
                return Ok(false);
            };
            let in_base = self.verify_edit(&staged, dir, &key)?;
            let copy_ups = self.copy_ups_for_dir(&staged, dir)?;
            (key, found.ino, in_base, copy_ups)
        };
        let mut edit = plan.record_nothing()?;
        edit.copy_up(copy_ups);
        edit.clear(dir, &key, in_base);
        edit.remove_dir(ino);
        self.touch(&mut edit, dir, NodeKind::Directory);
        Ok(true)
    }

    /// Lists one bucket of each of two file systems, in key order, and leaves out the keys whose
    /// stored values are equal in both. Nested buckets are always listed. `on_progress` is called
    /// with the stored size in bytes of each entry of the second bucket.
    ///
    /// Returns `None` if the buckets have to be listed with [`readdir`](Self::readdir): one of them
    /// is a root, is in a key tree, has staged edits, or is damaged.
    pub fn list_unequal(
        pair: [(&Vfs, Ino); 2],
        on_progress: &mut dyn FnMut(u64),
    ) -> Option<[Vec<NamedAttr>; 2]> {
        let [(old, old_ino), (new, new_ino)] = pair;
        let losses = || pair.map(|(vfs, _)| vfs.snapshot().map().losses());
        let losses_before = losses();
        if !old.is_unedited_bucket(old_ino) || !new.is_unedited_bucket(new_ino) {
            return None;
        }
        let Ok(Some(old_dir)) = old.base.dir(old_ino) else {
            return None;
        };
        let Ok(Some(new_dir)) = new.base.dir(new_ino) else {
            return None;
        };

        // A merge join of the two buckets, which gives up at the first unreadable element.
        let mut old_elements = old_dir.bucket.iter();
        let mut new_elements = new_dir.bucket.iter();
        let mut old_next = old_elements.next().transpose().ok()?;
        let mut new_next = new_elements.next().transpose().ok()?;
        let mut old_entries = Vec::new();
        let mut new_entries = Vec::new();
        loop {
            let (order, is_equal) = match (&old_next, &new_next) {
                (None, None) => break,
                (Some(_), None) => (Ordering::Less, false),
                (None, Some(_)) => (Ordering::Greater, false),
                (Some(a), Some(b)) => {
                    let order = a.key.cmp(b.key);
                    let are_keys = !a.is_bucket() && !b.is_bucket();
                    (order, order.is_eq() && are_keys && a.value == b.value)
                }
            };
            if let Some(element) = old_next
                && order.is_le()
            {
                if !is_equal {
                    let ino = old_dir.ino(&element).ok()?;
                    old_entries.push(old.named_attr(old_ino, element.key, ino)?);
                }
                old_next = old_elements.next().transpose().ok()?;
            }
            if let Some(element) = new_next
                && order.is_ge()
            {
                if !is_equal {
                    let ino = new_dir.ino(&element).ok()?;
                    new_entries.push(new.named_attr(new_ino, element.key, ino)?);
                }
                on_progress((ELEMENT_SIZE + element.key.len() + element.value.len()) as u64);
                new_next = new_elements.next().transpose().ok()?;
            }
        }

        let is_sound = !old_elements.is_disordered()
            && !new_elements.is_disordered()
            && losses() == losses_before;
        is_sound.then_some([old_entries, new_entries])
    }

    /// Replaces `out` by the contents of the unedited files `inos`, one after the other. Returns
    /// the end of each in `out`. Unlike [`read`](Self::read), this asks the operating system only
    /// once whether the database was truncated meanwhile.
    ///
    /// Returns `None` if the files have to be read one by one, which also gives the reason for an
    /// error.
    pub fn read_many(&self, inos: &[Ino], out: &mut Vec<u8>) -> Option<Vec<usize>> {
        if !self.read_staged().is_empty() {
            return None;
        }
        let append = |ino: Ino, out: &mut Vec<u8>| {
            if ino.undecoded().is_some() || nodes::is_fixed(ino) {
                return None;
            }
            let element = self.base.element(ino).ok()?.filter(|e| !e.is_bucket())?;
            let keep = |bytes: &[u8]| out.extend_from_slice(bytes);
            self.text_cache
                .read(&element, self.form(ino), 0, usize::MAX, keep);
            Some(out.len())
        };
        self.steady(|| {
            out.clear();
            inos.iter().map(|&ino| append(ino, out)).collect()
        })
    }

    /// Returns true if the directory `ino` shows exactly the elements of a stored bucket.
    fn is_unedited_bucket(&self, ino: Ino) -> bool {
        let is_special = ino.is_root()
            || ino.is_in_key_tree()
            || ino.undecoded().is_some()
            || nodes::is_fixed(ino);
        let staged = self.read_staged();
        let is_edited = staged.entries(ino, Bound::Unbounded).next().is_some();
        !is_special && !is_edited && !staged.is_removed(ino)
    }

    /// Returns the directory entry of the node `ino`, which is at `key` of the bucket `dir`.
    fn named_attr(&self, dir: Ino, key: &[u8], ino: Ino) -> Option<NamedAttr> {
        let staged = self.read_staged();
        let tree = self.merged(&staged);
        let found = tree.node(ino).ok().flatten()?;
        Some((tree.naming(dir).name(key), self.attr(&staged, &found)))
    }
}

/// Returns true if `found` is a bucket in which nothing but deletions is staged. Staged nodes at
/// any depth have an entry in each directory above them, so checking one level is enough.
fn can_drop(staged: &Staged, found: &FoundNode<'_>) -> bool {
    let mut entries = staged.entries(found.ino, Bound::Unbounded);
    found.kind == NodeKind::Directory
        && !found.ino.is_in_key_tree()
        && entries.all(|(_, entry)| entry == Entry::Whiteout)
}
