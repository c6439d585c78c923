//! Checks the form of the messages in the snapshots and transcripts, and in the sources.

use std::sync::LazyLock;

use regex::Regex;

use crate::sources::{File, files, root};

/// The most characters in a line of a message, besides its paths and its command.
const MAX_LINE_LEN: usize = 100;

/// The programs with which the command of a hint can start.
const PROGRAMS: &str = "boltfs|cat|chmod|chown|cp|etcdctl|etcdutl|flock|fusermount3|kill|kubectl|\
    mkdir|mv|rm|setfattr|sudo|systemctl|tail|umount|EDITOR=[^ ]*";

/// The words of the subcommands of boltfs.
const COMMANDS: &str = "apply|cat|check|commit|compact|diff|discard|du|dump|edit|etcd|export|get|\
    grep|journal|load|log|ls|mv|put|redact|repair|restore|rm|salvage|sequence|shell|snapshot|stats|\
    status|umount|undelete|undo|wipe";

/// Returns the length of `line` without its paths, and without the command at its end.
fn prose_len(line: &str) -> usize {
    static SKIPPED: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(&format!(": (?:{PROGRAMS}) .*|[^ ]*/[^ ]*")).unwrap());
    SKIPPED.replace_all(line, "").chars().count()
}

/// Returns the lines of a snapshot file that commands have printed.
fn snapshot_output(file: &File) -> Vec<&str> {
    let cases = file.text.lines().skip_while(|line| !line.starts_with("== "));
    cases.filter(|line| !line.starts_with("== ") && !line.starts_with("$ ")).collect()
}

/// Returns the lines of a page that the commands of its transcripts have printed.
fn transcript_output(page: &File) -> Vec<&str> {
    let blocks = page.text.split("```console\n").skip(1);
    let lines = blocks.flat_map(|block| block.lines().take_while(|line| *line != "```"));
    lines.filter(|line| !line.starts_with("$ ") && !line.starts_with("> ")).collect()
}

#[test]
fn no_line_of_a_message_is_too_long() {
    let snapshots = files(&["tests/messages"], "txt");
    let mut pages = files(&["docs"], "md");
    let text = std::fs::read_to_string(root().join("README.md")).unwrap();
    pages.push(File { path: "README.md".into(), text });
    let output = snapshots.iter().map(|file| (file, snapshot_output(file)));
    let output = output.chain(pages.iter().map(|page| (page, transcript_output(page))));
    let (mut hints, mut too_long) = (0, Vec::new());
    for (file, lines) in output {
        hints += lines.iter().filter(|line| line.starts_with("hint: ")).count();
        let is_json = |line: &str| line.starts_with(['{', '[']);
        let long = lines.iter().filter(|line| !is_json(line) && prose_len(line) > MAX_LINE_LEN);
        too_long.extend(long.map(|line| format!("{}: {line}", file.path.display())));
    }
    assert!(hints > 100, "only {hints} hints were read");
    assert!(too_long.is_empty(), "{}", too_long.join("\n"));
}

#[test]
fn paths_and_commands_do_not_count() {
    assert_eq!(prose_len("boltfs: error: /a/b is full"), "boltfs: error:  is full".len());
    assert_eq!(prose_len("hint: list it: boltfs ls db"), "hint: list it".len());
}

/// A command that is formatted by hand lacks the user's options, and no parser sees it.
#[test]
fn advised_commands_are_built_by_command_line() {
    let by_hand = Regex::new(&format!(r"boltfs (?:(?:{COMMANDS}|-[a-z-]+) )+\{{")).unwrap();
    let mut found = Vec::new();
    // A unit test passes the templates of the aliases to the parser.
    let is_exempt =
        |file: &File| file.path.ends_with("tests.rs") || file.path.ends_with("aliases.rs");
    for file in files(&["src"], "rs").iter().filter(|file| !is_exempt(file)) {
        let product = file.text.split("#[cfg(test)]\nmod tests").next().unwrap();
        let lines = product.lines().filter(|line| !line.trim_start().starts_with("//"));
        let lines = lines.filter(|line| by_hand.is_match(line));
        found.extend(lines.map(|line| format!("{}: {}", file.path.display(), line.trim())));
    }
    assert!(found.is_empty(), "{}", found.join("\n"));
}
