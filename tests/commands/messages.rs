//! What the commands say, word for word: `tests/messages/COMMAND.txt`.
//!
//! In such a file a line that starts with `== ` begins a case, in a new directory with a database
//! `db` ([`Case::rich`]). One that starts with `$ ` is typed in bash, and below it stands what was
//! said on either output, and the exit status in brackets if that is not 0.
//!
//! To write what is said now, after a wording was changed or a line was added:
//! `UPDATE=1 cargo test --test commands messages`

use std::fs;
use std::path::Path;

use crate::common::case::Case;
use crate::common::process::run;

/// One test for each file, which has the name of the command.
macro_rules! files {
    ($($command:ident)*) => {
        $(#[test]
        fn $command() {
            compare(stringify!($command));
        })*

        #[test]
        fn each_file_has_a_test() {
            let mut there: Vec<_> = fs::read_dir(directory()).unwrap()
                .map(|file| file.unwrap().file_name().into_string().unwrap())
                .collect();
            there.sort();
            assert_eq!(there, [$(concat!(stringify!($command), ".txt")),*]);
        }
    };
}

files!(
    apply cat check command commit compact discard etcd export killed mount mv put repair rm salvage
    snapshot status umount usage wipe
);

fn directory() -> &'static Path {
    Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/messages"))
}

fn compare(command: &str) {
    let path = directory().join(command).with_extension("txt");
    let wanted = fs::read_to_string(&path).unwrap();
    let found = typed_again(&wanted);
    if std::env::var_os("UPDATE").is_some() {
        return fs::write(&path, found).unwrap();
    }
    let differs = wanted.lines().zip(found.lines()).find(|(a, b)| a != b);
    assert!(
        wanted == found,
        "{}: other words. If they are better: UPDATE=1 cargo test --test commands messages\n\
         it has:  {}\nis said: {}\nall of it:\n{found}",
        path.display(),
        differs.map_or("less or more", |(wanted, _)| wanted),
        differs.map_or("less or more", |(_, found)| found),
    );
}

/// The file with what its commands say now.
fn typed_again(file: &str) -> String {
    let mut all = String::new();
    let mut case = None;
    for line in file.lines() {
        if line.starts_with("== ") {
            all += &format!("\n{line}\n");
            case = Some(Case::rich());
        } else if let (Some(line), Some(case)) = (line.strip_prefix("$ "), &case) {
            all += &format!("$ {line}\n{}", said(case, line));
        } else if case.is_none() && !line.is_empty() {
            // The head of the file.
            all += &format!("{line}\n");
        }
    }
    all
}

/// What is said only where a machine is slow, or its kernel is not known.
const SOMETIMES: [&str; 4] = [
    ": still at work on ",
    ": waiting for boltfs (pid ",
    " is unmounted here, but another mount namespace ",
    " since they are not read ahead: ",
];

/// What a line says, with the exit status. The directory is shown as `/case`, the project as
/// `/boltfs`, a process as `pid N`, the time of a mount as `since 20…`.
fn said(case: &Case, line: &str) -> String {
    let repository = env!("CARGO_MANIFEST_DIR");
    let mut command = case.command("bash");
    command.env("samples", format!("{repository}/examples"));
    command.env("fixtures", format!("{repository}/tests/fixtures"));
    command.args(["-c", &format!("exec 2>&1; {line}")]);
    let output = run(&mut command);
    let directory = case.dir().to_str().expect("a plain path");
    let said = output.text().replace(directory, "/case");
    let said = said.replace(repository, "/boltfs");
    // What an ordinary user types, and the mounts of other tests.
    let said = said.replace("fusermount3 -u ", "umount ");
    let said = said.replace(
        "No database is mounted by boltfs at the moment.",
        "Mounted by boltfs: ",
    );
    let said = hidden(&said, "Mounted by boltfs: ", |c| c != '\n', "…");
    let said = hidden(&said, ".rescued-", |c| c.is_ascii_digit(), "N");
    let said = hidden(&said, "db.old-", |c| c != '\n', "DATE");
    let said = hidden(&said, "pid ", |c| c.is_ascii_digit(), "N");
    let said = hidden(&said, ", since 20", |c| c != ',', "…");
    let lines = said.split_inclusive('\n');
    let is_certain = |line: &&str| !SOMETIMES.iter().any(|words| line.contains(words));
    let mut said: String = lines.filter(is_certain).collect();
    if !said.is_empty() && !said.ends_with('\n') {
        said += "\n";
    }
    match output.code() {
        Some(0) => said,
        code => format!("{said}[{}]\n", code.unwrap_or(-1)),
    }
}

/// `text` with `shown` in the place of what follows each `mark`, as long as that `differs`.
fn hidden(text: &str, mark: &str, differs: fn(char) -> bool, shown: &str) -> String {
    let mut parts = text.split(mark);
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |text, part| {
        text + mark + shown + part.trim_start_matches(differs)
    })
}
