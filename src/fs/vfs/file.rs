//! Files: read, write, truncate.

use std::cell::Cell;
use std::sync::Arc;

use super::attr::drop_set_ids;
use super::cache::slice_for_read;
use super::edit::{Applied, CopyUp, EditPlan};
use super::{Error, Result, Vfs, control_nodes};
use crate::bolt::limits::MAX_VALUE;
use crate::fs::journal::{Op, ReadError};
use crate::fs::overlay::staged::content::shrink_if_oversized;
use crate::fs::overlay::{Content, Ino, NodeKind, Staged};

/// The mode of fallocate(2) that extends a file.
const FALLOC_DEFAULT: i32 = 0;
/// The mode of fallocate(2) that keeps the length of a file (linux/falloc.h).
const FALLOC_FL_KEEP_SIZE: i32 = 1;

/// Maximum number of bytes that an edit reads back from the journal while holding the mutex of the
/// edit lock. Longer content is read as a long operation.
const MAX_LOCKED_READ: usize = 1 << 20;

/// The effect of a write on the set-user-id and set-group-id bits of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SetIdBits {
    /// The bits stay.
    Keep,
    /// The bits are cleared, as after a write by an unprivileged user.
    Clear,
}

thread_local! {
    /// A reply buffer for each thread that serves reads. Holds at most one kernel request.
    static REPLY_BUFFER: Cell<Vec<u8>> = const { Cell::new(Vec::new()) };
}

impl Vfs {
    /// Hands up to `size` bytes at `offset` of the file `ino` to `reply`.
    ///
    /// # Errors
    /// [`Error::IsDirectory`], [`Error::Stale`]; [`Error::LostEdit`].
    pub fn read<T>(
        &self,
        ino: Ino,
        offset: u64,
        size: usize,
        reply: impl FnOnce(&[u8]) -> T,
    ) -> Result<T> {
        if let Some(ino) = ino.undecoded() {
            return self.read_decoded(ino, offset, size, reply);
        }
        if control_nodes::is_fixed(ino) {
            let text = self.fixed_text(ino)?;
            return Ok(reply(slice_for_read(&text.bytes, offset, size)));
        }
        let (ino, part) = {
            let staged = self.read_staged();
            let ino = self.node_of(&staged, ino)?;
            let content = staged.node(ino).and_then(|node| node.content.as_ref());
            if let Some(bytes) = content.and_then(|content| content.in_memory()) {
                // The next write waits until the reply is sent. Cloning the content's `Arc` instead
                // would force that write to copy the content.
                return Ok(reply(slice_for_read(bytes, offset, size)));
            }
            (ino, content.and_then(|content| content.part(offset, size)))
        };

        if let Some(part) = part {
            // Reading the journal can wait for the disk, so it is done without a lock.
            let mut buffer = REPLY_BUFFER.take();
            buffer.clear();
            let read = part.read(&mut buffer).map_err(load_error);
            let start = part.start();
            let answer =
                read.map(|()| reply(slice_for_read(&buffer, offset.saturating_sub(start), size)));
            REPLY_BUFFER.set(buffer);
            return answer;
        }

        // The bytes are copied first. If the kernel got them straight from the map, a part could be
        // lost on the way, and the request would never be answered.
        let mut buffer = REPLY_BUFFER.take();
        let copied = self.steady(|| match self.base.element(ino)? {
            Some(element) if element.is_bucket() => Err(Error::IsDirectory),
            Some(element) => {
                buffer.clear();
                let keep = |bytes: &[u8]| buffer.extend_from_slice(bytes);
                let form = self.form(ino);
                self.text_cache.read(&element, form, offset, size, keep);
                Ok(())
            }
            None if ino.is_staged() => Err(Error::Stale),
            None => Err(Error::IsDirectory),
        });
        let answer = copied.map(|()| reply(&buffer));
        REPLY_BUFFER.set(buffer);
        answer
    }

    /// Writes `data` at `offset`. A gap reads as zeros.
    ///
    /// # Errors
    /// [`Error::TooBig`] past [`MAX_VALUE`], [`Error::IsDirectory`], [`Error::ReadOnly`],
    /// [`Error::NoMemory`]; [`Error::Stale`] if the file's content was [discarded](Self::discard).
    pub fn write(&self, ino: Ino, offset: u64, data: &[u8]) -> Result<()> {
        self.write_with(ino, offset, data, SetIdBits::Keep)
    }

    /// Like [`write`](Self::write), but may clear the set-user-id and set-group-id bits.
    ///
    /// # Errors
    /// As [`write`](Self::write).
    pub fn write_with(&self, ino: Ino, offset: u64, data: &[u8], set_ids: SetIdBits) -> Result<()> {
        self.require_editable(ino)?;
        let end = offset
            .checked_add(data.len() as u64)
            .filter(|&end| end <= MAX_VALUE)
            .ok_or(Error::TooBig)? as usize;
        let plan = self.plan()?;
        let ino = self.node_of(&plan.tree(), ino)?;
        let copy_ups = self.copy_ups_for_content(&plan.tree(), ino)?;
        let start = offset as usize; // not greater than end

        // Content can be kept as pieces only if there is a journal.
        let mut plan = plan.begin_journal()?;
        let stays_in_journal = !self.is_encrypted_in_journal(ino)
            && self.can_stay_in_journal(&plan.tree(), ino, offset, data);
        let mut new_content = None;
        if stays_in_journal {
            plan.prepare(ino, |content| content.reserve_pieces(data.len()))
                .unwrap_or(Ok(()))
                .map_err(load_error)?;
        } else {
            (plan, new_content) = self.load_for_edit(plan, ino, end)?;
        }

        let plan = self.record_content(plan, ino)?;
        let mut edit = plan.record(|names| {
            let at = names.node(ino)?;
            Some(Op::Write { at, offset, data: self.encrypt_for_journal(ino, data) })
        })?;

        edit.copy_up(copy_ups);
        if let Some(new_content) = new_content {
            edit.set_content(ino, new_content);
        }
        let record_end = edit.record_end.take();
        let content = edit.node_mut(ino, NodeKind::File).content.get_or_insert_default();
        let content = Arc::make_mut(content);
        if stays_in_journal && let Some(record_end) = record_end {
            let data_offset = record_end.offset - data.len() as u64;
            content.append(&record_end.reader, data_offset, data);
        } else if let Some(content) = content.in_memory_mut() {
            write_at(content, start, data);
        }
        self.touch(&mut edit, ino, NodeKind::File);
        if set_ids == SetIdBits::Clear {
            drop_set_ids(self.attrs_mut(&mut edit, ino, NodeKind::File));
        }
        Ok(())
    }

    /// Sets the content of the empty file `ino`. `content` must be in memory; it is shared, not
    /// copied.
    ///
    /// # Errors
    /// As [`write`](Self::write).
    pub fn fill(&self, ino: Ino, content: Arc<Content>) -> Result<()> {
        let data = whole_value(&content)?;
        self.require_editable(ino)?;
        let plan = self.plan()?;
        let ino = self.node_of(&plan.tree(), ino)?;
        let copy_ups = self.copy_ups_for_content(&plan.tree(), ino)?;
        let plan = plan.begin_journal()?;
        let mut edit = plan.record(|names| {
            Some(Op::Write {
                at: names.node(ino)?,
                offset: 0,
                data: self.encrypt_for_journal(ino, data),
            })
        })?;
        edit.copy_up(copy_ups);
        edit.node_mut(ino, NodeKind::File).content = Some(Arc::clone(&content));
        self.touch(&mut edit, ino, NodeKind::File);
        Ok(())
    }

    /// Returns the staged content of the file `ino`.
    pub fn staged_content(&self, ino: Ino) -> Option<Arc<Content>> {
        let staged = self.read_staged();
        let ino = self.node_of(&staged, ino).ok()?;
        staged.node(ino)?.content.clone()
    }

    /// fallocate(2): extends the file, or with `FALLOC_FL_KEEP_SIZE` does nothing.
    ///
    /// # Errors
    /// [`Error::NotSupported`] for any other mode, [`Error::TooBig`].
    pub fn fallocate(&self, ino: Ino, offset: u64, length: u64, mode: i32) -> Result<()> {
        let end =
            offset.checked_add(length).filter(|&end| end <= MAX_VALUE).ok_or(Error::TooBig)?;
        match mode {
            FALLOC_DEFAULT => {
                self.require_editable(ino)?;
                let plan = self.plan()?;
                let ino = self.node_of(&plan.tree(), ino)?;
                // The edit lock keeps the file from growing between this check and the resize.
                let len = self.content_len(&plan.tree(), ino)?;
                if end > len { self.resize(plan, ino, end).map(drop) } else { Ok(()) }
            }
            FALLOC_FL_KEEP_SIZE => Ok(()),
            _ => Err(Error::NotSupported),
        }
    }

    /// Truncates or extends the file `ino` to `size` bytes.
    pub(super) fn resize<'a>(
        &self,
        mut plan: EditPlan<'a>,
        ino: Ino,
        size: u64,
    ) -> Result<Applied<'a>> {
        if size > MAX_VALUE {
            return Err(Error::TooBig);
        }
        let copy_ups = self.copy_ups_for_content(&plan.tree(), ino)?;
        // Emptying a file needs nothing of its old content.
        let mut new_content = None;
        if size > 0 {
            let len = self.content_len(&plan.tree(), ino)?;
            (plan, new_content) = if size > len {
                self.load_for_edit(plan, ino, size as usize)?
            } else {
                self.truncated_copy(plan, ino, size as usize)?
            };
            plan = self.record_content(plan, ino)?;
        }
        let mut edit = plan.record(|names| {
            if size == 0 {
                names.mark_content_complete(ino);
            }
            Some(Op::Resize { at: names.node(ino)?, size })
        })?;
        edit.copy_up(copy_ups);
        let size = size as usize;
        if size == 0 {
            edit.set_content(ino, Content::default());
        } else {
            if let Some(new_content) = new_content {
                edit.set_content(ino, new_content);
            }
            let content = edit.node_mut(ino, NodeKind::File).content.get_or_insert_default();
            if let Some(content) = Arc::make_mut(content).in_memory_mut() {
                content.resize(size, 0);
                shrink_if_oversized(content, size);
            }
        }
        self.touch(&mut edit, ino, NodeKind::File);
        Ok(edit)
    }

    /// Returns the nodes to copy up before the content of `ino` is staged. Fails for a directory,
    /// and if damage would prevent the commit.
    fn copy_ups_for_content(&self, staged: &Staged, ino: Ino) -> Result<Vec<CopyUp>> {
        let kind = match staged.node(ino) {
            Some(node) if node.content.is_some() => return Ok(Vec::new()),
            Some(node) => Some(node.kind),
            None => self.merged(staged).kind(ino)?,
        };
        match kind {
            Some(NodeKind::File) => self.copy_ups_for_node(staged, ino),
            Some(NodeKind::Directory) => Err(Error::IsDirectory),
            None => Err(Error::Stale),
        }
    }

    /// Returns up to `max_len` bytes of the rendered value of the base file `ino`, with capacity
    /// for `capacity` bytes.
    fn shown_content(&self, ino: Ino, max_len: usize, capacity: usize) -> Result<Content> {
        let shown = self.steady(|| match self.base.element(ino)? {
            Some(element) => {
                let mut shown = self.form(ino).shown(element.value).into_owned();
                shown.truncate(max_len);
                Ok::<_, Error>(shown)
            }
            None => Ok(Vec::new()),
        })?;
        let mut content = Content::from(shown);
        content.load(capacity).map_err(load_error)?;
        Ok(content)
    }

    /// Returns true if the content of the file `ino` need not be held in memory after `data` is
    /// written at `offset`.
    fn can_stay_in_journal(&self, staged: &Staged, ino: Ino, offset: u64, data: &[u8]) -> bool {
        let content = staged.node(ino).and_then(|node| node.content.as_ref());
        // Writes to an unlinked file are not journaled.
        content.is_some_and(|content| {
            let reader = self.content_reader();
            reader.is_some_and(|reader| content.can_append(offset, data, &reader))
                && self.merged(staged).is_linked(ino)
        })
    }

    /// Makes sure that the journal has the content from which an edit of `ino` starts. To be called
    /// before the edit is recorded.
    fn record_content<'a>(&self, plan: EditPlan<'a>, ino: Ino) -> Result<EditPlan<'a>> {
        let staged = plan.tree().node(ino).and_then(|node| node.content.clone());
        let content = match staged {
            Some(content) if self.journal.lock().unjournaled_files.contains(&ino) => content,
            // An offset into this value would not say which rendering it means.
            None if self.has_two_renderings(ino) => {
                Arc::new(self.shown_content(ino, usize::MAX, 0)?)
            }
            _ => return Ok(plan),
        };
        let read = || content.bytes().map_err(load_error);
        let (plan, bytes) =
            if is_slow_to_read(&content) { plan.run_slow_step(read)? } else { (plan, read()?) };
        plan.record_existing_content(|names| {
            names.mark_content_complete(ino);
            let Some(at) = names.node(ino) else {
                return Vec::new();
            };
            let truncate = Op::Resize { at: at.clone(), size: 0 };
            let write = Op::Write { at, offset: 0, data: self.encrypt_for_journal(ino, &bytes) };
            vec![truncate, write]
        })
    }

    /// Returns the rendered length in bytes of the file `ino`.
    fn content_len(&self, staged: &Staged, ino: Ino) -> Result<u64> {
        match staged.node(ino).and_then(|node| node.content.as_ref()) {
            Some(content) => Ok(content.len() as u64),
            None => self.steady(|| {
                let element = self.base.element(ino)?;
                Ok(element.map_or(0, |e| self.text_cache.len(&e, self.form(ino))))
            }),
        }
    }

    /// Loads the content of the file `ino` into memory, with capacity for `len` bytes. If nothing
    /// is staged, or the content is shared, this makes a copy that will take its place.
    fn load_for_edit<'a>(
        &self,
        plan: EditPlan<'a>,
        ino: Ino,
        len: usize,
    ) -> Result<PlanWithContent<'a>> {
        let Some(content) = staged_content(&plan, ino) else {
            let shown = self.shown_content(ino, usize::MAX, len)?;
            return Ok((plan, Some(shown)));
        };
        let is_in_memory = content.in_memory().is_some();
        // `prepare` succeeds only if the tree has the sole reference.
        drop(content);
        if is_in_memory && let Some(loaded) = plan.prepare(ino, |content| content.load(len)) {
            loaded.map_err(load_error)?;
            return Ok((plan, None));
        }
        self.copy_staged_content(plan, ino, move |content| content.copy_into_memory(len))
    }

    /// Copies the first `size` bytes of the file `ino` if its content cannot be truncated in place
    /// because it is shared or not in memory. The content has at least `size` bytes.
    fn truncated_copy<'a>(
        &self,
        plan: EditPlan<'a>,
        ino: Ino,
        size: usize,
    ) -> Result<PlanWithContent<'a>> {
        let Some(content) = staged_content(&plan, ino) else {
            let shown = self.shown_content(ino, size, size)?;
            return Ok((plan, Some(shown)));
        };
        // Two references: the tree's and this one.
        let can_truncate_in_place =
            content.in_memory().is_some() && Arc::strong_count(&content) == 2;
        if can_truncate_in_place || content.len() == size {
            return Ok((plan, None));
        }
        drop(content);
        self.copy_staged_content(plan, ino, move |content| content.prefix(size))
    }

    /// Copies the staged content of the file `ino`. Releases the mutex if much has to be read back
    /// from the journal.
    fn copy_staged_content<'a>(
        &self,
        plan: EditPlan<'a>,
        ino: Ino,
        copy: impl FnOnce(&Content) -> Result<Content, ReadError>,
    ) -> Result<PlanWithContent<'a>> {
        let Some(content) = staged_content(&plan, ino) else {
            return Ok((plan, None));
        };
        let step = || copy(&content).map(Some).map_err(load_error);
        if is_slow_to_read(&content) {
            plan.run_slow_step(step)
        } else {
            step().map(|copy| (plan, copy))
        }
    }
}

/// A planned edit, and the copy that will replace the staged content, if one was needed.
type PlanWithContent<'a> = (EditPlan<'a>, Option<Content>);

/// Returns the bytes of `content`, which must be in memory and fit into a value.
pub(super) fn whole_value(content: &Content) -> Result<&[u8]> {
    let data = content.in_memory().ok_or(Error::Invalid)?;
    if data.len() as u64 > MAX_VALUE { Err(Error::TooBig) } else { Ok(data) }
}

/// Writes `data` at `start` of `content`, and fills a gap before it with zeros.
fn write_at(content: &mut Vec<u8>, start: usize, data: &[u8]) {
    if start == content.len() {
        content.extend_from_slice(data);
        return;
    }
    let end = start + data.len();
    if content.len() < end {
        content.resize(end, 0);
    }
    content[start..end].copy_from_slice(data);
}

/// Returns a reference to the staged content of the file `ino`.
fn staged_content(plan: &EditPlan<'_>, ino: Ino) -> Option<Arc<Content>> {
    plan.tree().node(ino)?.content.clone()
}

/// Returns true if reading `content` back from the journal is a long operation.
fn is_slow_to_read(content: &Content) -> bool {
    content.in_memory().is_none() && content.len() > MAX_LOCKED_READ
}

/// Converts an error from loading content into memory.
fn load_error(e: ReadError) -> Error {
    match e {
        ReadError::NoMemory => Error::NoMemory,
        ReadError::Lost(e) => Error::LostEdit(e),
    }
}

// Read-ahead: the content of files that a reader is likely to open next.

impl Vfs {
    /// Appends the complete rendered content of `ino` to `out`, if `ino` is an unedited and
    /// readable file of the base with at most `max_len` bytes. The caller must verify afterwards
    /// that the map has lost no bytes.
    pub fn read_ahead(&self, ino: Ino, max_len: usize, out: &mut Vec<u8>) {
        let Ok(Some(element)) = self.base.element(ino) else {
            return;
        };
        if element.is_bucket() || element.value.len() > max_len {
            return;
        }
        if self.read_staged().node(ino).is_some() {
            return;
        }
        let form = self.form(ino);
        self.text_cache.read(&element, form, 0, max_len + 1, |content| {
            if content.len() <= max_len {
                out.extend_from_slice(content);
            }
        });
    }
}
