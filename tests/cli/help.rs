//! Tests that the example in each command's help works exactly as printed.

use std::collections::BTreeSet;

use crate::common::case::Case;
use crate::common::mount::boltfs;

/// Returns the commands that `boltfs --help` lists.
pub fn listed_commands() -> BTreeSet<String> {
    let help = boltfs().arg("--help").run().expect_success().text();
    let (_, groups) = help.split_once("\nLook:\n").unwrap();
    let (groups, _) = groups.split_once("\nUsage:").unwrap();
    let names = groups.lines().filter_map(|line| line.strip_prefix("  ")?.split("  ").next());
    let mut commands = BTreeSet::new();
    for name in names {
        assert!(commands.insert(name.to_owned()), "{name} is listed twice");
    }
    commands
}

/// Runs each example on a copy of `examples/cluster.db`, mounted if the example needs a mount.
#[test]
#[ignore = "slow: scripts/test --all"]
fn the_example_of_each_command_succeeds() {
    let commands = listed_commands();
    assert!(commands.len() > 20, "{commands:?}");
    for command in commands {
        let case = Case::cluster();
        let help = case.sh_ok(&format!("boltfs {command} --help"));
        let help = help.text();
        let example = help.lines().find_map(|line| line.strip_prefix("Example: "));
        let example = example.unwrap_or_else(|| panic!("boltfs {command} has no example: {help}"));
        let needs_mount = example.contains(" mnt") || example.contains("journal");
        let setup = if needs_mount {
            "boltfs db mnt; printf note > mnt/cluster/note"
        } else {
            "printf note > note.txt; boltfs put db cluster/note note.txt"
        };
        let export = if example.contains("apply") { "boltfs export db files" } else { "" };
        let output = case.sh(&format!(
            "{setup}
             cp db db1
             cp db db2
             {export}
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

#[test]
fn the_opening_example_reads_and_edits_an_ordinary_database() {
    let case = Case::new();
    let fill = r#"
        rm db
        boltfs --create db mnt
        mkdir mnt/users
        printf '{"mail":"alice@example.org"}' > mnt/users/alice
        printf '{}' > mnt/users/bob
        boltfs umount mnt"#;
    case.sh_ok(fill);
    let help = case.boltfs(&["--help"]).expect_success().text();
    let (intro, _) = help.split_once("\nLook:\n").unwrap();
    let example =
        intro.lines().filter_map(|line| line.strip_prefix("    ")).collect::<Vec<_>>().join("\n");
    let mail = r#"  "mail": "alice@example.org""#;
    assert_eq!(case.sh_ok(&example).text(), format!("{{\n{mail}\n}}\nmnt/users/alice:{mail}\n"));
    assert!(case.value("users", "alice").is_some());
    assert_eq!(case.value("users", "bob"), None);
}
