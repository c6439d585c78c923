//! The command line that starts the user's editor.

use std::env;
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStringExt;
use std::path::Path;

/// Returns the command that opens `file` in `$EDITOR`, else `$VISUAL`, else vi. As for git, the
/// variable is a shell command to which the file is appended.
pub fn to_edit(file: &Path) -> Vec<OsString> {
    with_operand(br#" "$1""#, file.as_os_str())
}

/// Like [`to_edit`], as the COMMAND of a mount that has `path`.
pub fn to_edit_in_mount(path: &OsStr) -> Vec<OsString> {
    with_operand(br#" "$BOLTFS_MOUNT/$1""#, path)
}

/// Appends `operand` to the editor. In that shell text, `$1` is `path`.
fn with_operand(operand: &[u8], path: &OsStr) -> Vec<OsString> {
    let editor = ["EDITOR", "VISUAL"]
        .into_iter()
        .filter_map(env::var_os)
        .map(|value| value.as_encoded_bytes().trim_ascii().to_vec())
        .find(|value| !value.is_empty())
        .unwrap_or_else(|| b"vi".to_vec());
    // Where possible, the editor replaces the shell, so that it gets the signals that boltfs
    // forwards. A shell that stays must survive the Ctrl-C that is typed in the editor.
    let start = if is_one_program(&editor) { "exec " } else { "trap : INT QUIT; " };
    let script = OsString::from_vec([start.as_bytes(), &editor, operand].concat());
    vec!["/bin/sh".into(), "-c".into(), script, "sh".into(), path.into()]
}

/// Returns true if `command` certainly means the same after `exec`.
fn is_one_program(command: &[u8]) -> bool {
    const SHELL_WORDS: [&[u8]; 6] = [b"!", b".", b":", b"command", b"eval", b"exec"];
    let first_word = command.split(u8::is_ascii_whitespace).next().unwrap_or_default();
    !command.iter().any(|byte| b";&|(\n".contains(byte))
        && !first_word.contains(&b'=')
        && !SHELL_WORDS.contains(&first_word)
}
