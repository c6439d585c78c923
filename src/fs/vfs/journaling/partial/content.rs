//! Rebuilds the content of a file from the writes in a journal, to compare it.

use super::net::NetNode;
use crate::bolt::limits::MAX_VALUE;
use crate::fs::journal::Op;
use crate::fs::overlay::Ino;
use crate::fs::vfs::Vfs;

/// Returns the index of the first edit of `node` that counts: its last truncation to nothing.
pub fn first_effective_edit(node: &NetNode<'_>) -> usize {
    node.edits.iter().rposition(is_emptying).unwrap_or(0)
}

fn is_emptying(op: &Op<'_>) -> bool {
    matches!(op, Op::Resize { size: 0, .. })
}

/// Returns the final content of the file `node` in the directory `dir`. `base` is the content that
/// a file of the base had, if known. Returns `None` if the journal has only a part of the content,
/// or it cannot be decrypted or held in memory.
///
/// A file may have been copied from another value and edited afterwards. To let the caller detect
/// that, `on_version` gets the content after the first write and before each truncation.
pub fn rebuild(
    vfs: &Vfs,
    dir: Ino,
    node: &NetNode<'_>,
    base: Option<&[u8]>,
    on_version: &mut dyn FnMut(&[u8]),
) -> Option<Vec<u8>> {
    let first_edit = match (node.origin, base) {
        // The initial content is unknown, so start where the file was first emptied.
        (Some(_), None) => node.edits.iter().position(is_emptying)?,
        _ => 0,
    };
    let mut content = base.unwrap_or_default().to_vec();
    for op in node.edits.iter().skip(first_edit) {
        match op {
            Op::Write { offset, data, .. } => {
                let data = vfs.decrypt_from_journal(dir, data).ok()?;
                let is_first_write = content.is_empty();
                let end = offset.checked_add(data.len() as u64)?;
                let len = end.max(content.len() as u64);
                resize(&mut content, len)?;
                let range = usize::try_from(*offset).ok()?..usize::try_from(end).ok()?;
                content.get_mut(range)?.copy_from_slice(&data);
                if is_first_write {
                    on_version(&content);
                }
            }
            Op::Resize { size, .. } => {
                if !content.is_empty() {
                    on_version(&content);
                }
                resize(&mut content, *size)?;
            }
            _ => {}
        }
    }
    Some(content)
}

fn resize(content: &mut Vec<u8>, len: u64) -> Option<()> {
    if len > MAX_VALUE {
        return None;
    }
    let len = usize::try_from(len).ok()?;
    let extra_len = len.saturating_sub(content.len());
    content.try_reserve(extra_len).ok()?;
    content.resize(len, 0);
    Some(())
}
