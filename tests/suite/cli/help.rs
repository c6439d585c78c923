//! The help groups its options, and its examples work exactly as printed.

use std::collections::BTreeSet;

use crate::common::case::Case;
use crate::common::mount::boltfs;

const FOR_ETCD: &str = "--etcd --k8s --bump-revision --mark-compacted --from --force-new-cluster \
    --encryption-config --wal-dir --committed-only --keep-later --ignore-wal --name --peer-url";

/// Returns the commands that `boltfs --help` lists.
pub fn listed_commands() -> BTreeSet<String> {
    let help = boltfs().arg("--help").run().expect_success().text();
    let (_, groups) = help.split_once("\nLook:\n").unwrap();
    let (groups, rest) = groups.split_once("\nAliases: ").unwrap();
    let aliases = rest.lines().next().unwrap().split([',', ';']);
    let aliases = aliases.filter_map(|alias| alias.split_whitespace().next());
    let names = groups.lines().filter_map(|line| line.strip_prefix("  ")?.split("  ").next());
    let mut commands = BTreeSet::new();
    for name in names.chain(aliases) {
        assert!(commands.insert(name.to_owned()), "{name} is listed twice");
    }
    commands
}

/// Runs each example on a copy of `examples/app.db`, or of `examples/cluster.db` for etcd's commands.
/// The copy is mounted if the example needs a mount.
#[test]
#[ignore = "slow: scripts/test --all"]
fn the_example_of_each_command_succeeds() {
    let commands = listed_commands();
    assert!(commands.len() > 20, "{commands:?}");
    for command in commands {
        let case = if command.starts_with("etcd ") { Case::cluster() } else { application() };
        let help = case.sh_ok(&format!("boltfs {command} --help"));
        let help = help.text();
        let example = help.lines().find_map(|line| line.strip_prefix("Example: "));
        let example = example.unwrap_or_else(|| panic!("boltfs {command} has no example: {help}"));
        let needs_mount = example.contains(" mnt") || example.contains("journal");
        let setup = if needs_mount {
            "boltfs db mnt; printf note > mnt/settings/note"
        } else if command.starts_with("etcd ") {
            ""
        } else {
            "printf note > note.txt; boltfs put db settings/note note.txt"
        };
        let export = if example.contains("apply") { "boltfs export db files" } else { "" };
        let output = case.sh(&format!(
            "{setup}
             cp db db1
             cp db db2
             {export}
             export EDITOR=true
             status=0
             {{ {example}; }} >out || status=$?
             [ ! -e mnt/.boltfs ] || boltfs umount --discard mnt
             exit $status"
        ));
        // `diff` exits with 1 if there are differences.
        let status = output.code();
        let succeeded = status == Some(0) || (command == "diff" && status == Some(1));
        assert!(succeeded, "{example}: {output}");
    }
}

fn application() -> Case {
    Case::copy_of(concat!(env!("CARGO_MANIFEST_DIR"), "/examples/app.db").as_ref())
}

/// Returns the commands of `text`, which are indented by four spaces.
fn examples_in(text: &str) -> String {
    text.lines().filter_map(|line| line.strip_prefix("    ")).collect::<Vec<_>>().join("\n")
}

#[test]
fn the_opening_example_reads_and_edits_an_ordinary_database() {
    let case = application();
    assert!(case.value("users", "bob").is_some());
    let help = case.boltfs(&["--help"]).expect_success().text();
    let (intro, _) = help.split_once("\nLook:\n").unwrap();
    let output = case.sh_ok(&examples_in(intro)).text();
    assert!(output.starts_with("{\n  \""), "{output}");
    assert!(output.contains("\nmnt/users/alice:  \""), "{output}");
    assert!(case.value("users", "alice").is_some());
    assert_eq!(case.value("users", "bob"), None);
}

#[test]
fn the_closing_examples_edit_an_ordinary_database() {
    let case = application();
    let help = case.boltfs(&["--help"]).expect_success().text();
    let (_, examples) = help.split_once("\nExamples:\n").unwrap();
    let programs = "export SHELL=/bin/true EDITOR='sed -i s/alice@/edited@/'";
    case.sh_ok(&format!("{programs}\n{}", examples_in(examples)));
    let alice = case.value("users", "alice").unwrap();
    assert!(alice.contains("edited@example.com"), "{alice}");
}

#[test]
fn both_helps_list_edit_and_grep() {
    for (flag, names) in
        [("-h", ["boltfs edit ", " grep, "]), ("--help", ["\n  edit ", "\n  grep "])]
    {
        let help = boltfs().arg(flag).run().expect_success().text();
        assert!(names.iter().all(|name| help.contains(name)), "{help}");
    }
}

/// Returns the help that `flag` prints for `command`.
fn help_of(command: &str, flag: &str) -> String {
    let words: Vec<_> = command.split_whitespace().collect();
    boltfs().args(&words).arg(flag).run().expect_success().text()
}

fn names_option(help: &str, option: &str) -> bool {
    help.split([' ', ',', '/', '[', '\n']).any(|word| word == option)
}

#[test]
fn the_short_help_of_every_command_fits_on_a_screen() {
    for command in listed_commands().into_iter().chain(["etcd".to_owned()]) {
        let help = help_of(&command, "-h");
        assert!(help.lines().count() <= 24, "{help}");
        assert!(help.lines().all(|line| line.chars().count() <= 80), "{help}");
        assert!(help.contains(&format!("\nUsage: boltfs {command} ")), "{help}");
        assert!(command == "etcd" || help.contains("\nExample: "), "{help}");
    }
}

#[test]
fn the_long_help_of_every_command_has_about_sixty_lines() {
    for command in listed_commands() {
        let help = help_of(&command, "--help");
        assert!(help.lines().count() <= 64, "{help}");
        let page = format!("More: man boltfs-{},", command.replace(' ', "-"));
        assert!(help.contains(&page), "{help}");

        let from_force = help.lines().skip_while(|line| !line.starts_with("      --force "));
        let continued = from_force.skip(1).take_while(|line| line.starts_with("        "));
        assert!(continued.count() <= 1, "--force has more than two lines: {help}");
    }
    assert_eq!(help_of("vi", "--help"), help_of("edit", "--help"));
}

#[test]
fn the_short_help_shows_a_mount_for_one_command() {
    let help = help_of("", "-h");
    assert!(help.contains("    boltfs db -- COMMAND "), "{help}");
}

#[test]
fn the_short_help_names_every_option_that_the_long_help_describes() {
    let mut named = 0;
    for command in listed_commands() {
        let help = help_of(&command, "-h");
        let mut sections = option_sections(&command);
        sections.retain(|(heading, _)| heading != "etcd options");
        for line in sections.iter().flat_map(|(_, lines)| lines) {
            if line.contains("--verbose") || line.contains("--help") {
                continue;
            }
            let option = line.split([' ', ',', '[']).next().unwrap();
            assert!(names_option(&help, option), "{option}: {help}");
            named += 1;
        }
    }
    assert!(named > 150, "{named}");
}

#[test]
fn with_a_database_the_short_flag_means_what_it_does_in_ls_and_grep() {
    application().sh_ok(
        r#"head -c 2048 /dev/zero | boltfs put db settings/large
           boltfs ls -h -l db settings | grep '2 KiB.*large'
           boltfs tree -h -l db | grep '2 KiB.*large'
           [ "$(boltfs grep -h db small settings)" = 'A small blog' ]"#,
    );
}

/// Returns the headings of the options in `--help`, each with its options, as in `-n, --dry-run`.
fn option_sections(command: &str) -> Vec<(String, Vec<String>)> {
    let help = help_of(command, "--help");
    let mut sections = vec![(String::new(), Vec::new())];
    for line in help.lines().skip_while(|line| !line.starts_with("Usage:")) {
        if line.starts_with("  -") || line.starts_with("      --") {
            let (names, _) = line.trim().split_once("  ").unwrap_or((line.trim(), ""));
            sections.last_mut().unwrap().1.push(names.to_owned());
        } else if let Some(heading) = line.strip_suffix(':').filter(|_| !line.starts_with(' ')) {
            sections.push((heading.to_owned(), Vec::new()));
        }
    }
    sections.retain(|(_, options)| !options.is_empty());
    sections
}

#[test]
fn the_options_for_etcd_come_last_and_only_in_the_long_help() {
    let is_in_list =
        |line: &String| FOR_ETCD.split(' ').any(|name| line.split(' ').next() == Some(name));
    let mut with_section = 0;
    // The empty name stands for a mount.
    for command in listed_commands().into_iter().chain([String::new()]) {
        let mut long = option_sections(&command);
        if command.starts_with("etcd ") {
            continue;
        }
        let has_own_from = command == "ls" || command == "salvage";
        let is_for_etcd =
            |line: &String| is_in_list(line) && !(has_own_from && line.starts_with("--from "));
        if let Some((_, lines)) = long.pop_if(|(heading, _)| heading == "etcd options") {
            assert!(lines.iter().all(is_for_etcd), "{command}: {lines:?}");
            with_section += 1;
        }
        let short = help_of(&command, "-h");
        for option in FOR_ETCD.split(' ') {
            let is_own = has_own_from && option == "--from";
            assert_eq!(names_option(&short, option), is_own, "{option}: {short}");
        }
        for (heading, lines) in &long {
            assert!(!lines.iter().any(is_for_etcd), "{command}, {heading}: {lines:?}");
            assert!(lines.len() <= 14, "{command}, {heading}: {lines:?}");
        }
    }
    assert!(with_section >= 2, "{with_section}");
}

#[test]
fn the_long_help_has_one_entry_for_each_option_that_the_short_help_only_names() {
    let mut described = 0;
    for command in listed_commands() {
        let short = help_of(&command, "-h");
        let Some((_, more)) = short.split_once(" --help):\n") else {
            continue;
        };
        let (more, _) = more.split_once("\n\n").unwrap();
        let sections = option_sections(&command);
        for option in more.split([' ', ',', '/', '\n']).filter(|word| word.starts_with('-')) {
            if names_option(FOR_ETCD, option) {
                continue;
            }
            let lines = sections.iter().flat_map(|(_, lines)| lines);
            let entries = lines.filter(|line| names_option(line, option));
            assert_eq!(entries.count(), 1, "{command} {option}");
            described += 1;
        }
    }
    assert!(described > 150, "{described}");
}

#[test]
fn the_help_of_force_names_the_replacement_of_a_binary_value() {
    for command in ["put", "apply", "commit", "umount"] {
        let help = help_of(command, "--help").split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(help.contains("replace a binary value"), "{help}");
    }
    application().sh_ok(
        "printf '{\"1\":' >broken
         not boltfs put --values all db settings/smtp broken
         boltfs put --values all db settings/smtp broken --force
         boltfs cat --raw db settings/smtp | cmp - broken",
    );
}

#[test]
fn a_command_only_names_the_common_options_for_etcd_and_the_main_help_describes_them() {
    let main = boltfs().arg("--help").run().expect_success().text();
    let manual = boltfs().args(&["generate", "man"]).run().expect_success().text();
    for detail in ["Talos", "BOLTFS_STRICT"] {
        assert!(manual.contains(detail) && !main.contains(detail), "{detail}: {main}");
    }
    let mut named = 0;
    for command in listed_commands() {
        let words: Vec<_> = command.split(' ').collect();
        let help = boltfs().args(&words).arg("--help").run().expect_success().text();
        assert!(!help.contains("Talos, give"), "{help}");
        let Some((_, common)) = help.split_once("\nCommon options") else {
            continue;
        };
        let (common, _) = common.split_once("\n\n").unwrap();
        for option in common.split([' ', ',', '/', '\n']).filter(|word| word.starts_with("--")) {
            assert!(option == "--help" || names_option(FOR_ETCD, option), "{command}: {option}");
            assert!(main.contains(&format!(" {option} ")), "{command}: {option}");
            named += 1;
        }
    }
    assert!(named > 120, "{named}");
}

#[test]
fn every_command_with_names_or_values_takes_int() {
    let mut with_int = 0;
    for command in listed_commands().into_iter().chain([String::new()]) {
        let words: Vec<_> = command.split_whitespace().collect();
        let accepts =
            |option: &[&str]| boltfs().args(&words).args(option).arg("--help").run().is_success();
        if accepts(&["--names", "hex"]) || accepts(&["--values", "all"]) {
            assert!(accepts(&["--int"]), "{command}");
            with_int += 1;
        }
    }
    assert!(with_int >= 12, "{with_int}");
}

#[test]
fn every_command_with_the_option_names_has_the_flag_too() {
    let case = application();
    let mut with_names = 0;
    for command in listed_commands().into_iter().chain([String::new()]) {
        // An unknown option or a wrong value is an error before the help is shown.
        let accepts = |option| case.sh(&format!("boltfs {command} {option} --help")).is_success();
        // The `-o` of `compact` names a file.
        if command != "compact" && accepts("-o names=hex") {
            assert!(accepts("--names hex"), "{command}");
            with_names += 1;
        }
    }
    assert!(with_names >= 12, "{with_names}");
    for line in ["ls db posts_by_author", "grep -c db x posts_by_author", "name --int 4"] {
        let output = |option| case.sh(&format!("boltfs {line} {option}")).text();
        assert_eq!(output("--names text"), output("-o names=text"), "{line}");
        assert_ne!(output("--names text"), output(""), "{line}");
    }
    case.sh_ok("EDITOR=true boltfs edit --names text db users/alice");
}

#[test]
fn the_help_of_the_word_mount_is_that_of_a_mount() {
    for (typed, flag) in [("mount --help", "--help"), ("mount -h", "-h"), ("help mount", "--help")]
    {
        let words: Vec<_> = typed.split(' ').collect();
        let help = boltfs().args(&words).run().expect_success().text();
        assert_eq!(help, boltfs().arg(flag).run().expect_success().text(), "{typed}");
    }
}
