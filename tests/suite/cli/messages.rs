//! Snapshot tests of the exact output of commands, in `tests/messages/COMMAND.txt`.
//!
//! In these files, a line that starts with `== ` begins a case, in a new directory with a database
//! `db` ([`Case::rich`]). A line that starts with `$ ` is run by bash. Below it are its stdout and
//! stderr, and a nonzero exit status in brackets.
//!
//! After changing a message or adding a command line, update the snapshots:
//! `UPDATE=1 scripts/test --test suite cli::messages`

use std::fs;
use std::path::Path;

use crate::common::TempDir;
use crate::common::case::Case;
use crate::common::fixture::copy_content;
use crate::common::masks::{deterministic, mask};
use crate::common::process::run;

/// The variables with which a command line names the files of the repository.
const INPUTS: [(&str, &str); 2] = [("samples", "examples"), ("fixtures", "tests/fixtures")];

/// The snapshots whose commits save undo records.
const WITH_UNDO_RECORDS: [&str; 4] = ["commit", "umount", "undo", "wipe"];

/// Defines one test for each snapshot file.
macro_rules! files {
    ($($command:ident)*) => {
        $(#[test]
        fn $command() {
            assert_matches_snapshot(stringify!($command));
        })*

        #[test]
        fn each_file_has_a_test() {
            let mut names: Vec<_> = fs::read_dir(snapshot_dir()).unwrap()
                .map(|file| file.unwrap().file_name().into_string().unwrap())
                .collect();
            names.sort();
            assert_eq!(names, [$(concat!(stringify!($command), ".txt")),*]);
        }
    };
}

files!(
    apply cat check command commit compact discard etcd export guesses killed mount mv put repair rm
    salvage snapshot status umount undo usage wipe
);

fn snapshot_dir() -> &'static Path {
    Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/messages"))
}

fn assert_matches_snapshot(command: &str) {
    let path = snapshot_dir().join(command).with_extension("txt");
    let expected = fs::read_to_string(&path).unwrap();
    let found = replay(&expected, WITH_UNDO_RECORDS.contains(&command));
    if std::env::var_os("UPDATE").is_some() {
        return fs::write(&path, found).unwrap();
    }
    let difference = expected.lines().zip(found.lines()).find(|(a, b)| a != b);
    assert!(
        expected == found,
        "{}: the output differs. To accept it: UPDATE=1 scripts/test --test suite cli::messages\n\
         expected: {}\nfound:    {}\nfull output:\n{found}",
        path.display(),
        difference.map_or("(another number of lines)", |(expected, _)| expected),
        difference.map_or("(another number of lines)", |(_, found)| found),
    );
}

/// Runs the commands of a snapshot file, and returns the file with their current output.
fn replay(file: &str, has_undo_records: bool) -> String {
    let mut replayed = String::new();
    let mut case = None;
    for line in file.lines() {
        if line.starts_with("== ") {
            replayed += &format!("\n{line}\n");
            let rich = Case::rich();
            case = Some(if has_undo_records { rich.with_undo_records() } else { rich });
        } else if let (Some(line), Some(case)) = (line.strip_prefix("$ "), &case) {
            replayed += &format!("$ {line}\n{}", masked_output(case, line));
        } else if case.is_none() && !line.is_empty() {
            // Keep the header of the file.
            replayed += &format!("{line}\n");
        }
    }
    replayed
}

/// Runs `line`, and returns its output and exit status. Variable parts are masked: the directory
/// becomes `/case`, the repository `/boltfs`, a PID `pid N`, and a mount time `since 20…`.
fn masked_output(case: &Case, line: &str) -> String {
    let inputs = copy_inputs(line);
    let repository = inputs.path().to_str().unwrap();
    let mut command = case.command("bash");
    command.envs(INPUTS.map(|(variable, directory)| (variable, inputs.join(directory))));
    command.args(["-c", &format!("exec 2>&1; {line}")]);
    let output = run(&mut command);
    let directory = case.dir().to_str().unwrap();
    let text = output.text().replace(directory, "/case");
    let text = text.replace(repository, "/boltfs");
    let text = deterministic(&mask(&text, "db.old-", |c| c != '\n', "DATE"));
    let time = regex::Regex::new(r"(transaction \d+  )[\d-]+ [\d:]+").unwrap();
    let text = time.replace_all(&text, "${1}DATE").into_owned();
    match output.code() {
        Some(0) => text,
        code => format!("{text}[{}]\n", code.unwrap_or(-1)),
    }
}

/// Copies the files of the repository that `line` names. In the checkout, their path may need
/// quotes, and their mode depends on the umask.
fn copy_inputs(line: &str) -> TempDir {
    let copy = TempDir::new("inputs");
    for (variable, directory) in INPUTS {
        for rest in line.split(&format!("${variable}/")).skip(1) {
            let file = format!("{directory}/{}", rest.split([' ', ';']).next().unwrap());
            let target = copy.join(&file);
            fs::create_dir_all(target.parent().unwrap()).unwrap();
            copy_content(&Path::new(env!("CARGO_MANIFEST_DIR")).join(&file), &target);
        }
    }
    copy
}
