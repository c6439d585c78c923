//! An operand that means etcd's keys without a leading slash gets an error with their path.

use std::collections::BTreeSet;

use super::help::listed_commands;
use crate::common::case::{Case, assert_failed};

/// The commands that take a path in the database, with their arguments around it.
const WITH_PATH: &[(&str, &str)] = &[
    ("buckets", "db PATH"),
    ("cat", "db PATH"),
    ("du", "db PATH"),
    ("dump", "db PATH"),
    ("edit", "db PATH"),
    ("export", "db out PATH"),
    ("get", "db PATH"),
    ("grep", "db v PATH"),
    ("info", "db PATH"),
    ("keys", "db PATH"),
    ("ls", "db PATH"),
    ("mkdir", "db PATH"),
    ("mv", "db PATH /moved"),
    ("put", "db PATH /dev/null"),
    ("query", "db . PATH"),
    ("rm", "-r db PATH"),
    ("sequence", "db PATH"),
    ("stats", "db PATH"),
    ("tree", "db PATH"),
    ("update", "db . PATH"),
];

/// The commands that take no such path. `redact` and the subcommands of `etcd` take etcd's keys as
/// they are stored.
const OTHERS: &str = "apply check commit compact create diff discard generate journal key load name \
    redact repair salvage snapshot status umount undo value wipe";

fn cluster_with_keys() -> Case {
    let case = Case::cluster();
    case.sh_ok(
        r#"printf '{"path":".etcd/%%noslash/%s","text":"v"}\n' by-dev/watch/{1,2} lease/a/b |
               boltfs load db
           cp db before"#,
    );
    case
}

#[test]
fn every_command_gives_the_path_of_the_keys() {
    let mut commands = listed_commands();
    commands.retain(|name| !name.starts_with("etcd "));
    let covered = WITH_PATH.iter().map(|(name, _)| *name).chain(OTHERS.split(' '));
    assert_eq!(covered.map(str::to_owned).collect::<BTreeSet<_>>(), commands);

    let case = cluster_with_keys();
    for (name, arguments) in WITH_PATH {
        let arguments = arguments.replace("PATH", "by-dev/watch");
        let output = case.sh(&format!("EDITOR=true boltfs {name} {arguments}")).expect_failure();
        assert!(output.stderr.contains(".etcd/%noslash/by-dev/watch"), "{output}");
    }
    case.sh_ok("cmp db before");
}

#[test]
fn rm_f_fails_only_if_it_would_delete_such_keys() {
    let case = cluster_with_keys();
    let rm = |arguments: &str| case.sh(&format!("boltfs rm --strict -f db {arguments}"));
    for arguments in [
        "-r by-dev/watch/",
        "'by-dev/watch/*'",
        "--exact -r by-dev/watch/",
        "--exact --files-from - <<<by-dev/watch/1",
    ] {
        assert_failed(&rm(arguments), 1, ".etcd/%noslash/by-dev/watch/");
    }
    for (arguments, warns) in [
        ("-r by-dev", true),
        ("--force -r by-dev/watch/", true),
        ("--exact -r by-dev/", true),
        ("by-dev/watch", false),
        ("-r by-dev/missing", false),
        ("-r lease/a", false),
        ("-r '*/watch'", false),
        ("--files-from - <<<'by-dev/watch/*'", false),
    ] {
        let output = rm(arguments).expect_success();
        assert_eq!(output.stderr.contains("%noslash"), warns, "{output}");
    }
    case.sh_ok("cmp db before");
    rm("-r .etcd/%noslash/by-dev/watch/").expect_success();
    rm("-r by-dev/watch/").expect_success();
}
