//! Recognises the backup, swap and temporary files that editors and tools leave behind.
//!
//! In a directory they are litter. In a database they are stray keys, and a program that expects
//! only its own keys in a bucket may crash. etcd does so with `4913` or `8e9e05c52164694d.bak` in
//! its bucket `members`.
//!
//! Editors derive these names from the file names they see. So a binary key, which is shown in hex,
//! is never such a file, even if its last byte is `~`.

use super::name::NameStyle;
use super::text::is_text;
use super::warning::Warning;

/// Suffixes of backup and temporary files.
const BACKUP_SUFFIXES: [&[u8]; 7] = [b"~", b".bak", b".old", b".orig", b".rej", b".save", b".tmp"];

/// The name of vim's test file.
const VIM_PROBE: &[u8] = b"4913";

/// Files and directories that version control systems, IDEs, file managers and shells create in a
/// working directory.
const TOOL_FILES: [&str; 14] = [
    ".git",
    ".hg",
    ".jj",
    ".svn",
    ".bzr",
    ".idea",
    ".vscode",
    ".ipynb_checkpoints",
    "__pycache__",
    "__MACOSX",
    ".DS_Store",
    "Thumbs.db",
    "nohup.out",
    ".Trash",
];

/// Returns the warning on a new `key`, named in the style `names`, that looks like a leftover.
pub fn check(key: &[u8], names: NameStyle) -> Option<Warning> {
    if is_tool_file(key) {
        return Some(Warning::ToolFile);
    }
    is_editor_file(key, names).then_some(Warning::Leftover)
}

/// Like [`check`], for a bucket. No tool gives a directory such a name as `users.bak`, but people do.
pub fn check_bucket(key: &[u8], names: NameStyle) -> Option<Warning> {
    let suffixes = [".bak", ".old", ".orig", ".save"].map(str::as_bytes);
    check(key, names).filter(|_| !suffixes.iter().any(|suffix| key.ends_with(suffix)))
}

/// Returns true if the final `~` of `key` is the last byte of a binary ID, as it is in one of 256 such
/// keys. It marks a backup only if `has_key` finds the key without it.
pub fn ends_in_binary_id(key: &[u8], has_key: impl Fn(&[u8]) -> bool) -> bool {
    !is_text(key) && key.strip_suffix(b"~").is_some_and(|original| !has_key(original))
}

/// Returns true if a leftover can have the name of `key` in the style `names`.
pub fn is_leftover(key: &[u8], names: NameStyle) -> bool {
    check(key, names).is_some() || key == VIM_PROBE
}

/// Returns true for the empty file with which vim tests whether a directory is writable. Its name is
/// a number, so it counts as a record if `has_key` finds an adjacent number in the same bucket.
pub fn is_vim_probe(
    key: &[u8],
    value: &[u8],
    names: NameStyle,
    has_key: impl Fn(&[u8]) -> bool,
) -> bool {
    if !value.is_empty() {
        return false;
    }
    let key_of = |name: &[u8]| names.key_of_number(name).map_or(name.to_vec(), Vec::from);
    key == key_of(VIM_PROBE) && !has_key(&key_of(b"4912")) && !has_key(&key_of(b"4914"))
}

/// Returns true if `key` is the name of a tool's own file or directory.
pub fn is_tool_file(key: &[u8]) -> bool {
    let user_id = key.strip_prefix(b".Trash-");
    TOOL_FILES.iter().any(|name| name.as_bytes() == key)
        || user_id.is_some_and(|id| id.iter().all(u8::is_ascii_digit))
}

fn is_editor_file(key: &[u8], names: NameStyle) -> bool {
    if names.is_derived(key) {
        return true;
    }
    if names.is_hex(key) {
        return false;
    }
    let has_suffix = |suffix: &&[u8]| key.len() > suffix.len() && key.ends_with(suffix);
    BACKUP_SUFFIXES.iter().any(has_suffix)
        || is_swap_file(key)
        // emacs: lock file and auto-save file
        || (key.starts_with(b".#") && key.len() > 2)
        || (key.len() > 2 && key.starts_with(b"#") && key.ends_with(b"#"))
        // NFS: unlinked while it was open
        || (key.starts_with(b".nfs") && key.len() > 4)
        // sed -i, mktemp, gedit
        || has_random_suffix(key, b"sed", 6)
        || has_random_suffix(key, b"tmp.", 10)
        || has_random_suffix(key, b".goutputstream-", 6)
        || is_partial_transfer(key)
}

/// Matches the swap files of vim and nano: `.NAME.swp`, `.NAME.swo` and so on.
fn is_swap_file(key: &[u8]) -> bool {
    let Some((name, [b'.', b's', b'w', b'a'..=b'p'])) = key.split_last_chunk() else {
        return false;
    };
    name.len() > 1 && name.starts_with(b".")
}

fn has_random_suffix(key: &[u8], start: &[u8], len: usize) -> bool {
    let end = key.strip_prefix(start);
    end.is_some_and(|end| end.len() == len && end.iter().all(u8::is_ascii_alphanumeric))
}

/// Matches rsync's temporary files: `.NAME.` and six random letters and digits. Six lower-case
/// letters count as a word instead.
fn is_partial_transfer(key: &[u8]) -> bool {
    let Some((name, end)) = key.split_last_chunk::<7>() else {
        return false;
    };
    let [b'.', random @ ..] = end else {
        return false;
    };
    name.len() > 1
        && name.starts_with(b".")
        && random.iter().all(u8::is_ascii_alphanumeric)
        && random.iter().any(u8::is_ascii_alphabetic)
        && random.iter().any(|b| !b.is_ascii_lowercase())
}

#[cfg(test)]
mod tests {
    use super::{NameStyle, is_leftover};

    #[test]
    fn leftovers_of_tools_are_recognized() {
        for name in [
            "4913",
            "a~",
            "a.bak",
            "a.orig",
            "a.tmp",
            ".a.swp",
            ".a.swo",
            ".a.b.swa",
            ".#a",
            "#a#",
            ".nfs0000",
            "sedAb3dEf",
            "tmp.0aB3dEfGh9",
            ".goutputstream-A1B2C3",
            ".a.XhB2c3",
            ".a.b.aaaaa1",
        ] {
            assert!(is_leftover(name.as_bytes(), NameStyle::default()), "{name}");
        }
    }

    #[test]
    fn other_names_are_not_suspected() {
        for name in [
            "",
            "a",
            "~",
            ".bak",
            ".swp",
            "a.swp",
            "..swp",
            ".a.swq",
            ".a.swift",
            "49130",
            ".#",
            "##",
            "#a",
            ".nfs",
            "sedan",
            "sediment",
            "sed-12345",
            "tmp.1",
            ".a.config",
            ".a.123456",
            "..abcde1",
            "a.b.abcde1",
            "bak",
            "8e9e05c52164694d",
        ] {
            assert!(!is_leftover(name.as_bytes(), NameStyle::default()), "{name}");
        }
    }

    // Proves C8.
    #[test]
    fn a_key_that_is_shown_in_hex_is_no_leftover() {
        for key in [
            &126u64.to_be_bytes()[..],
            b"\0\0\0~",
            b".\x01\x02\x03.swp",
            b"\xff\xfe.bak",
            b"#\x07#",
            b"0~\n",
        ] {
            assert!(!is_leftover(key, NameStyle::default()), "{key:?}");
        }
    }
}
