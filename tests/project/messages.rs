//! Checks how the sources build the commands that messages advise.

use regex::Regex;

use crate::sources::files;

/// The words of the subcommands of boltfs.
const COMMANDS: &str = "apply|cat|check|commit|compact|diff|discard|du|dump|edit|etcd|export|get|\
    grep|journal|load|log|ls|mv|put|query|redact|repair|restore|rm|salvage|sequence|shell|snapshot|stats|\
    status|umount|undelete|undo|update|wipe";

/// A command that is formatted by hand lacks the user's options, and no parser sees it.
#[test]
fn advised_commands_are_built_by_command_line() {
    let by_hand = Regex::new(&format!(r"boltfs (?:(?:{COMMANDS}|-[a-z-]+) )+\{{")).unwrap();
    let mut found = Vec::new();
    for file in files(&["src"], "rs").iter().filter(|file| !file.path.ends_with("tests.rs")) {
        let product = file.text.split("#[cfg(test)]\nmod tests").next().unwrap();
        let lines = product.lines().filter(|line| !line.trim_start().starts_with("//"));
        let lines = lines.filter(|line| by_hand.is_match(line));
        found.extend(lines.map(|line| format!("{}: {}", file.path.display(), line.trim())));
    }
    assert!(found.is_empty(), "{}", found.join("\n"));
}
