//! Tests of the generated man pages, as man(1) renders them.

use std::fs;
use std::process::Command;

use super::printed;
use crate::common::TempDir;
use crate::common::process::{Output, run};

/// Renders a man page for an 80-column terminal. Returns man's output, and the text without the
/// overstrikes for bold and underline.
fn shown(page: &str) -> (Output, String) {
    let dir = TempDir::new("man");
    let file = dir.join(page);
    fs::write(&file, printed(&["generate", page])).unwrap();
    let output = run(Command::new("man")
        .args(["--warnings=w", "-l"])
        .arg(&file)
        .env("MANWIDTH", "80")
        .env("MAN_KEEP_FORMATTING", "")
        .env("MANROFFOPT", "-c")
        .env("LC_ALL", "C.UTF-8"))
    .expect_success();
    let mut text = String::new();
    for character in output.text().chars() {
        match character {
            '\u{8}' => drop(text.pop()),
            other => text.push(other),
        }
    }
    (output, text)
}

#[test]
fn the_man_pages_render_without_warnings() {
    for page in ["man", "semantics"] {
        let (output, text) = shown(page);
        assert_eq!(output.stderr, "");
        let wide = text.lines().find(|line| line.chars().count() > 80);
        assert_eq!(wide, None);
        let version = format!("boltfs {}", env!("CARGO_PKG_VERSION"));
        let foot = text.trim_end().lines().last().unwrap_or_default();
        assert!(foot.starts_with(&version), "{foot}");
    }
}

#[test]
fn the_man_page_has_its_sections_and_examples() {
    let (_, text) = shown("man");
    let at = |heading: &str| {
        let line = format!("\n{heading}\n");
        text.find(&line)
            .unwrap_or_else(|| panic!("no {heading} in {text}"))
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
    let places: Vec<_> = sections.iter().map(|section| at(section)).collect();
    assert!(places.is_sorted(), "{text}");
    for line in [
        "boltfs db mnt/",
        "grep -r example.org mnt/",
        "rm mnt/users/bob",
        "boltfs etcd restore snapshot.db /var/lib/etcd --name node-1",
        "boltfs umount mnt",
    ] {
        assert!(
            text.contains(&format!("\n           {line}\n")),
            "no {line} in {text}"
        );
    }
    for words in [
        ".boltfs/",
        ".boltfs-journal",
        "125, 126, 127",
        "umask=OCTAL",
        "BOLTFS_MOUNT",
        "SHA-256",
    ] {
        assert!(text.contains(words), "no {words} in {text}");
    }
    assert_eq!(text.matches("/var/lib/rancher/k3s").count(), 1, "{text}");
    // Examples can be pasted: no typographic hyphens or quotation marks.
    assert!(
        text.contains("boltfs db -- sh -c 'rm \"$BOLTFS_MOUNT\"/members"),
        "{text}"
    );
    assert!(
        !text.contains(['\u{2010}', '\u{2212}', '\u{2019}']) || !text.contains('`'),
        "{text}"
    );
}

#[test]
fn the_semantics_page_has_every_statement() {
    let (_, text) = shown("semantics");
    let semantics = include_str!("../../../docs/semantics.md");
    let labels: Vec<_> = semantics
        .lines()
        .filter_map(|line| Some(line.strip_prefix("- **")?.split_once(' ')?.0))
        .collect();
    assert!(labels.len() > 50, "{labels:?}");
    for label in labels {
        assert!(
            text.contains(&format!("\n       {label} ")),
            "no {label} in {text}"
        );
    }
    for part in [
        "\nError codes\n",
        "\n   Recovery after a crash\n",
        " N1  Text keys.",
    ] {
        assert!(text.contains(part), "no {part} in {text}");
    }
}

/// The man page has every option of the help, and no option that does not exist.
#[test]
fn the_man_page_has_every_option() {
    let (_, text) = shown("man");
    let help = printed(&["--help"]);
    let options = |text: &str| -> Vec<String> {
        text.split(|c: char| c.is_whitespace() || ",();`/[]".contains(c))
            .filter(|word| word.len() > 2 && word.starts_with("--"))
            .map(|word| word.trim_end_matches(['.', ':']).to_owned())
            .collect()
    };
    let (in_page, in_help) = (options(&text), options(&help));
    let (_, subs) = help.split_once("\nLook:\n").unwrap();
    let (subs, _) = subs.split_once("\nUsage:").unwrap();
    let subs = subs.lines().filter_map(|line| line.strip_prefix("  "));
    let subs = subs.map(|line| {
        let words = line.split("  ").next().unwrap_or_default();
        printed(&words.split(' ').chain(["--help"]).collect::<Vec<_>>())
    });
    let subs: Vec<_> = subs.collect();
    let in_subs: Vec<_> = subs.iter().flat_map(|help| options(help)).collect();
    for option in in_help.iter().chain(&in_subs) {
        assert!(in_page.contains(option), "{option} is not in {text}");
    }
    for option in &in_page {
        let known = in_help.contains(option) || in_subs.contains(option);
        // An option of etcdctl.
        assert!(
            known || option == "--skip-hash-check",
            "{option} is in {text}"
        );
    }
}

#[test]
fn the_man_page_has_every_mount_option() {
    let case = crate::common::case::Case::new();
    let refusal = case.boltfs(&["-o", "unknown", "db", "mnt"]).stderr;
    let (_, options) = refusal.split_once("there are ").unwrap();
    let (options, _) = options.split_once(", and those").unwrap();
    let page = printed(&["generate", "man"]).replace("\\-", "-");
    let (_, section) = page.split_once(".SH \"MOUNT OPTIONS\"").unwrap();
    let (section, _) = section.split_once("\n.SH").unwrap();
    for option in options.split(", ") {
        let name = option.split_inclusive('=').next().unwrap();
        assert!(section.contains(name), "-o {option}");
    }
}
