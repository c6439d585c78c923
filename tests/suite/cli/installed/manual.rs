//! Tests of the generated man pages, as man(1) renders them.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::sync::LazyLock;

use super::stdout_of;
use crate::cli::help::listed_commands;
use crate::common::TempDir;
use crate::common::environment::new_command;
use crate::common::process::run;

/// The rendered text of each page that `boltfs generate man --dir` writes, by file name.
static PAGES: LazyLock<BTreeMap<String, String>> = LazyLock::new(|| {
    let dir = TempDir::new("man");
    stdout_of(&["generate", "man", "--dir", dir.path().to_str().unwrap()]);
    let mut pages = BTreeMap::new();
    for section in ["man1", "man7"] {
        for entry in fs::read_dir(dir.join(section)).unwrap() {
            let entry = entry.unwrap();
            let name = entry.file_name().into_string().unwrap();
            pages.insert(name, render(&entry.path()));
        }
    }
    pages
});

/// Renders a man page for an 80-column terminal, without the overstrikes for bold and underline.
/// Panics if man(1) has a warning.
fn render(file: &Path) -> String {
    let output = run(new_command("man")
        .args(["--warnings=w", "--no-hyphenation", "-l"])
        .arg(file)
        .env("MANWIDTH", "80")
        .env("MAN_KEEP_FORMATTING", "")
        .env("MANROFFOPT", "-c"))
    .expect_success();
    assert_eq!(output.stderr, "", "{}", file.display());
    let mut text = String::new();
    for character in output.text().chars() {
        if character == '\u{8}' {
            text.pop();
        } else {
            text.push(character);
        }
    }
    text
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn every_page_fits_the_terminal_and_names_the_version() {
    let version = format!("boltfs {}", env!("CARGO_PKG_VERSION"));
    for (name, text) in PAGES.iter() {
        // An example is never wrapped, so that it can be pasted.
        let (text_before_examples, _) = text.rsplit_once("\nEXAMPLES\n").unwrap_or((text, ""));
        let wrapped = if name == "boltfs.1" { text } else { text_before_examples };
        let wide = wrapped.lines().find(|line| line.chars().count() > 80);
        assert_eq!(wide, None, "{name}");
        let footer = text.trim_end().lines().last().unwrap_or_default();
        assert!(footer.starts_with(&version), "{name}: {footer}");
    }
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn the_printed_pages_are_the_written_ones() {
    let dir = TempDir::new("man");
    for (kind, name) in [("man", "boltfs.1"), ("semantics", "boltfs-semantics.7")] {
        fs::write(dir.join(name), stdout_of(&["generate", kind])).unwrap();
        assert_eq!(render(&dir.join(name)), PAGES[name]);
    }
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn every_command_has_a_page_that_the_overview_names() {
    let commands = listed_commands();
    // The other two pages are the overview and the semantics.
    assert_eq!(PAGES.len(), commands.len() + 2);
    for command in commands {
        let name = format!("boltfs-{}", command.replace(' ', "-"));
        assert!(PAGES["boltfs.1"].contains(&format!(" {name}(1)\n")), "{name}");
        let text = &PAGES[&format!("{name}.1")];
        for part in ["\nDESCRIPTION\n", "\nOPTIONS\n", "\nEXAMPLES\n"] {
            assert!(text.contains(part), "no {part} in {text}");
        }
        let (_, synopsis) = text.split_once("\nSYNOPSIS\n").unwrap();
        let first_word = command.split(' ').next().unwrap();
        let words: Vec<_> = synopsis.split_whitespace().take(2).collect();
        assert_eq!(words, ["boltfs", first_word], "{text}");
    }
    // man(1) pads the words of a line with spaces.
    let starts_item = |line: &str| line.replace(' ', "").starts_with("-aKubernetesobject");
    assert!(PAGES["boltfs-put.1"].lines().any(starts_item), "a list item does not start a line");
    assert!(PAGES["boltfs-wipe.1"].contains("Btrfs"), "the notes are missing");
    assert!(PAGES["boltfs-diff.1"].contains("SHA-256"), "the details of the help are missing");
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn the_man_page_has_its_sections_and_examples() {
    let text = &PAGES["boltfs.1"];
    let position_of = |heading: &str| {
        let line = format!("\n{heading}\n");
        text.find(&line).unwrap_or_else(|| panic!("no {heading} in {text}"))
    };
    let sections = [
        "NAME",
        "SYNOPSIS",
        "EXAMPLES",
        "DESCRIPTION",
        "OPTIONS",
        "COMMANDS",
        "MOUNT OPTIONS",
        "FILES",
        "ENVIRONMENT",
        "EXIT STATUS",
        "SEE ALSO",
    ];
    let positions: Vec<_> = sections.iter().map(|section| position_of(section)).collect();
    assert!(positions.is_sorted(), "{text}");
    for line in [
        "boltfs db mnt/",
        "grep -r example.org mnt/",
        "rm mnt/users/bob",
        "boltfs etcd restore snapshot.db /var/lib/etcd --name node-1",
        "boltfs umount mnt",
    ] {
        assert!(text.contains(&format!("\n           {line}\n")), "no {line} in {text}");
    }
    for words in [".boltfs/", ".boltfs-journal", "125, 126, 127", "umask=OCTAL", "BOLTFS_MOUNT"] {
        assert!(text.contains(words), "no {words} in {text}");
    }
    assert_eq!(text.matches("/var/lib/rancher/").count(), 1, "{text}");
    // Examples can be pasted: no typographic hyphens or quotation marks, and no Markdown.
    assert!(text.contains("boltfs db -- sh -c 'rm \"$BOLTFS_MOUNT\"/members"), "{text}");
    assert!(!text.contains(['\u{2010}', '\u{2212}', '\u{2019}', '`']), "{text}");
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn the_semantics_page_has_every_statement() {
    let text = &PAGES["boltfs-semantics.7"];
    let semantics = concat!(
        include_str!("../../../../docs/reference/guarantees.md"),
        include_str!("../../../../docs/reference/refusals.md"),
        include_str!("../../../../docs/reference/keys.md"),
        include_str!("../../../../docs/reference/values.md"),
        include_str!("../../../../docs/reference/mounts.md"),
        include_str!("../../../../docs/reference/copies.md"),
        include_str!("../../../../docs/etcd/reference.md"),
    );
    // The headings, and the statements in bold.
    let title = regex::Regex::new(r"(?m)^###? .+|\*\*[^*\[]+\*\*\s").unwrap();
    let titles: Vec<_> = title.find_iter(semantics).map(|found| found.as_str()).collect();
    assert!(titles.len() > 50, "{titles:?}");
    // man(1) pads, breaks and hyphenates lines.
    let letters = |text: &str| text.replace(|c: char| !c.is_ascii_alphanumeric(), "");
    let page = letters(text);
    assert!(page.contains(&letters("10. A mount is as private")), "no main guarantees");
    assert!(!text.contains('`'), "the page has Markdown: {text}");
    for title in titles {
        assert!(page.contains(&letters(title)), "no {title} in {text}");
    }
    let parts = ["\nError codes\n", "\n   Recovery after a crash\n", "\nEncryption at rest\n"];
    for part in parts.into_iter().chain(["\nWhat a repair can recover\n", "\n   Exact repairs\n"]) {
        assert!(text.contains(part), "no {part} in {text}");
    }
    let label = regex::Regex::new(r"\b[A-Z][0-9]{1,3}\b|<!--").unwrap();
    assert_eq!(label.find(text), None);
}

/// Returns the long options that `text` mentions.
fn long_options(text: &str) -> BTreeSet<String> {
    text.split(|c: char| c.is_whitespace() || ",();`/[]=".contains(c))
        .filter(|word| word.len() > 2 && word.starts_with("--"))
        .map(|word| word.trim_end_matches(['.', ':']).to_owned())
        .collect()
}

/// Each page has every option of its help, and no page has an option that does not exist.
#[test]
#[ignore = "slow: scripts/test --all"]
fn the_man_pages_have_every_option() {
    // The pages also mention this option of kube-apiserver.
    let mut known = BTreeSet::from(["--encryption-provider-config".to_owned()]);
    for command in listed_commands().into_iter().chain([String::new()]) {
        let words: Vec<_> = command.split_whitespace().collect();
        let in_help = long_options(&stdout_of(&[&words[..], &["--help"]].concat()));
        let page = format!("{}.1", [&["boltfs"], &words[..]].concat().join("-"));
        let in_page = long_options(&PAGES[&page]);
        let missing: Vec<_> = in_help.difference(&in_page).collect();
        assert!(missing.is_empty(), "{page} lacks {missing:?}");
        known.extend(in_help);
    }
    for (name, text) in PAGES.iter().filter(|(name, _)| name.ends_with(".1")) {
        let in_page = long_options(text);
        let unknown: Vec<_> = in_page.difference(&known).collect();
        assert!(unknown.is_empty(), "{name} has {unknown:?}");
    }
}

#[test]
fn the_man_page_has_every_mount_option() {
    let case = crate::common::case::Case::new();
    let refusal = case.boltfs(&["-o", "unknown", "db", "mnt"]).stderr.replace("\n  ", " ");
    let (_, options) = refusal.split_once("there are ").unwrap();
    let (options, _) = options.split_once(", and those").unwrap();
    let page = stdout_of(&["generate", "man"]).replace("\\-", "-");
    let (_, section) = page.split_once(".SH \"MOUNT OPTIONS\"").unwrap();
    let (section, _) = section.split_once("\n.SH").unwrap();
    for option in options.split(',').map(str::trim) {
        let name = option.split_inclusive('=').next().unwrap();
        assert!(section.contains(name), "-o {option}");
    }
}
