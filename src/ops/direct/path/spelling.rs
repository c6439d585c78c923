//! Finds the encoded name of a key that a user typed as the application sees it: with its slashes,
//! with a plain `%`, or as a decimal ID.

use crate::fs::overlay::{Ino, NodeKind};
use crate::fs::vfs::Vfs;
use crate::value::codec::hex;
use crate::value::ids;
use crate::value::name::{NameStyle, Parent};

/// Maximum number of lookups in one search: a database can match a path in very many ways.
const MAX_LOOKUPS: usize = 10_000;

/// Returns the path of an existing entry that `typed` can mean.
pub fn find_existing(vfs: &Vfs, typed: &[u8]) -> Option<String> {
    let typed = typed.strip_prefix(b"/").unwrap_or(typed);
    // Each item is a directory, its encoded path, and the part of `typed` to look up in it.
    let mut stack = vec![(Ino::ROOT, Vec::new(), typed)];
    let mut lookups = 0;
    while let Some((dir, path, rest)) = stack.pop() {
        // A slash may separate two names or be part of a key, so each one is tried as an end.
        let slashes = (0..rest.len()).filter(|&at| rest.get(at) == Some(&b'/'));
        for end in slashes.chain([rest.len()]) {
            let (key, after) = rest.split_at_checked(end)?;
            let after = after.get(1..).unwrap_or_default();
            for name in candidate_names(key, vfs.options().view.names, dir.is_root()) {
                if lookups == MAX_LOOKUPS {
                    return None;
                }
                lookups += 1;
                let Ok(attr) = vfs.lookup(dir, &name) else {
                    continue;
                };
                let entry_path = [&path[..], &name].concat();
                if after.is_empty() {
                    return String::from_utf8(entry_path).ok();
                }
                if attr.kind == NodeKind::Directory {
                    stack.push((attr.ino, [&entry_path[..], b"/"].concat(), after));
                }
            }
        }
    }
    None
}

/// Returns the file names that `typed` can mean.
fn candidate_names(typed: &[u8], style: NameStyle, at_root: bool) -> Vec<Vec<u8>> {
    let lower = typed.to_ascii_lowercase();
    let mut keys = vec![typed.to_vec(), [b"/", typed].concat()];
    keys.extend(ids::binary_keys(typed));
    // Hex in upper case, without its prefix, or with the dashes of a UUID.
    let mut digits = lower.strip_prefix(b"0x").unwrap_or(&lower).to_vec();
    digits.retain(|&byte| byte != b'-');
    if let Some(key) = hex::decode(digits) {
        keys.push(key);
    }

    let mut names = vec![typed.to_vec()];
    for key in &keys {
        names.push(style.encode(key, Parent::root_if(at_root)));
    }
    names.dedup();
    names
}

/// Returns `typed` with each invalid name replaced by the encoded name of the key with that text.
/// Returns `None` if all names are valid.
pub fn escape_invalid_names(typed: &str, style: NameStyle) -> Option<String> {
    let escape = |name: &str| {
        let key = name.as_bytes();
        if !key.is_empty() && key != b"." && style.decode(key, Parent::Other).is_err() {
            String::from_utf8_lossy(&style.encode(key, Parent::Other)).into_owned()
        } else {
            name.to_owned()
        }
    };
    let escaped = typed.split('/').map(escape).collect::<Vec<_>>().join("/");
    (escaped != typed).then_some(escaped)
}
