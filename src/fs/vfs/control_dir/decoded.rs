//! `.boltfs/decoded`: a read-only mirror of the staged tree that shows binary values decoded (a
//! best guess). Each node mirrors a node of the tree under another inode number.
//!
//! The kernel must not cache the mirror, because an edit updates only the edited inode.

use std::ops::ControlFlow;
use std::sync::Arc;

use super::nodes;
use crate::bolt::Element;
use crate::fs::overlay::{self, Form, Ino, NodeKind};
use crate::fs::vfs::cache::text_cache::slice_for_read;
use crate::fs::vfs::{Attr, DirEntry, Error, Result, Vfs};
use crate::value::decoded::{is_passed_through, key_line};

impl Vfs {
    /// Converts a node's attributes to its mirror's attributes.
    fn decoded_attr(&self, attr: Attr) -> Result<Attr> {
        let size = match attr.kind {
            NodeKind::Directory => 0,
            NodeKind::File => match self.decoded_edit(attr.ino)? {
                Some(text) => text.len() as u64,
                None => {
                    let key_line = self.key_line(attr.ino)?;
                    self.with_base_element(attr.ino, |element| {
                        let len = self.text_cache.len(element, Form::Decoded);
                        len + trailer(element.value, &key_line).len() as u64
                    })?
                }
            },
        };
        let mut attrs = attr.attrs;
        attrs.mode &= 0o555;
        // The kernel trusts its cached pages while mtime is unchanged. A user can reset mtime, but
        // not ctime.
        attrs.mtime = attrs.ctime;
        Ok(Attr {
            ino: attr.ino.decoded(),
            size,
            attrs,
            volatile: true,
            ..attr
        })
    }

    /// Returns the line that decodes the binary key of `ino`; empty if there is none.
    fn key_line(&self, ino: Ino) -> Result<Vec<u8>> {
        let staged = self.read_staged();
        let ino = self.node_of(&staged, ino)?;
        if ino.is_in_key_tree() {
            return Ok(Vec::new());
        }
        let line = self.steady(|| {
            let (_, key) = self.merged(&staged).place(ino)?;
            key_line(&key)
        });
        Ok(line.unwrap_or_default().into_bytes())
    }

    /// Applies `read` to the base element of the file `ino`.
    fn with_base_element<T>(&self, ino: Ino, read: impl Fn(&Element<'_>) -> T) -> Result<T> {
        let ino = self.node_of(&self.read_staged(), ino)?;
        self.steady(|| match self.base.element(ino)? {
            Some(element) if element.is_bucket() => Err(Error::IsDirectory),
            Some(element) => Ok(read(&element)),
            None if ino.is_staged() => Err(Error::Stale),
            None => Err(Error::IsDirectory),
        })
    }

    /// Decodes the value that a commit would store for the file with the kernel's inode `number`.
    /// Returns `None` if the file was not written to.
    fn decoded_edit(&self, number: Ino) -> Result<Option<Arc<[u8]>>> {
        let snapshot = self.staged_snapshot();
        let staged = &snapshot.staged;
        let ino = self.node_of(staged, number)?;
        if staged.node(ino).is_none_or(|node| node.content.is_none()) {
            return Ok(None);
        }
        let version = staged.version();
        if let Some(text) = self.text_cache.edited((ino, version)) {
            return Ok(Some(text));
        }
        let rules = self.rules(&snapshot.last_commit);
        let value = self.steady(|| overlay::value_to_store(self.merged(staged), ino, rules))?;
        let value = value.unwrap_or_default();
        let key_line = self.key_line(number)?;
        let text = [&Form::Decoded.shown(&value), trailer(&value, &key_line)].concat();
        let text: Arc<[u8]> = text.into();
        self.text_cache.put_edited((ino, version), &text);
        Ok(Some(text))
    }

    /// Implements [`Vfs::lookup`] for the mirror; `dir` is the mirrored node.
    pub(in crate::fs::vfs) fn lookup_decoded(&self, dir: Ino, name: &[u8]) -> Result<Attr> {
        if nodes::lookup(dir, name).is_some() {
            return Err(Error::NotFound);
        }
        self.decoded_attr(self.lookup(dir, name)?)
    }

    /// Implements [`Vfs::getattr`] for the mirror.
    pub(in crate::fs::vfs) fn getattr_decoded(&self, ino: Ino) -> Result<Attr> {
        self.decoded_attr(self.getattr(ino)?)
    }

    /// Implements [`Vfs::readdir`] for the mirror.
    pub(in crate::fs::vfs) fn readdir_decoded(
        &self,
        dir: Ino,
        cookie: u64,
        each: &mut dyn FnMut(DirEntry<'_>) -> ControlFlow<()>,
    ) -> Result<()> {
        let mut attr_error = None;
        self.readdir(
            dir,
            cookie,
            &mut |entry| match self.decoded_attr(entry.attr) {
                Ok(attr) => each(DirEntry { attr, ..entry }),
                Err(e) => {
                    attr_error = Some(e);
                    ControlFlow::Break(())
                }
            },
        )?;
        attr_error.map_or(Ok(()), Err)
    }

    /// Implements [`Vfs::read`] for the mirror.
    pub(in crate::fs::vfs) fn read_decoded<T>(
        &self,
        ino: Ino,
        offset: u64,
        size: usize,
        reply: impl FnOnce(&[u8]) -> T,
    ) -> Result<T> {
        if let Some(text) = self.decoded_edit(ino)? {
            return Ok(reply(slice_for_read(&text, offset, size)));
        }
        let key_line = self.key_line(ino)?;
        let piece = self.with_base_element(ino, |element| {
            let form = Form::Decoded;
            let mut piece = self
                .text_cache
                .read(element, form, offset, size, <[u8]>::to_vec);
            let line = trailer(element.value, &key_line);
            if !line.is_empty() && piece.len() < size {
                let start = offset.saturating_sub(self.text_cache.len(element, form));
                piece.extend_from_slice(slice_for_read(line, start, size - piece.len()));
            }
            piece
        })?;
        Ok(reply(&piece))
    }
}

/// Returns the text that follows the decoded `value`. Nothing follows text and JSON, so that
/// programs such as `jq` can parse them.
fn trailer<'a>(value: &[u8], key_line: &'a [u8]) -> &'a [u8] {
    if key_line.is_empty() || is_passed_through(value) {
        &[]
    } else {
        key_line
    }
}
