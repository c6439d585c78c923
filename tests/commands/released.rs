//! What was released: the options of each command, and an exported directory of format 1.

use std::fs;
use std::process::Command;

use crate::common::case::Case;
use crate::common::process::run;
use crate::common::steps::at_each_step;

/// `tests/released/flags.txt` has them, with values.
#[test]
fn each_option_of_each_command_is_still_known() {
    let flags = include_str!("../released/flags.txt").lines();
    let is_unknown = |flag: &&str| {
        // An unknown option ends this before the help is shown.
        let mut command = Command::new(env!("CARGO_BIN_EXE_boltfs"));
        let command = command.args(flag.split(' ')).arg("--help");
        !run(command).is_success()
    };
    let unknown: Vec<_> = flags
        .chain(["ls --no-such-option"])
        .filter(is_unknown)
        .collect();
    assert_eq!(unknown, ["ls --no-such-option"]);
}

/// A directory as the released version has left it after an apply and two more edits, and its
/// database, in a place of their own.
fn released() -> Case {
    let case = Case::new();
    let directory = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/released/exported");
    case.sh(&format!(
        "cp -r {directory}/* .; sed -i s,/srv/db,$PWD/db, out/.boltfs/origin"
    ))
    .expect_success();
    case
}

// Proves U5.
#[test]
fn a_directory_of_the_released_version_is_applied() {
    let case = released();
    let output = case.sh(
        "boltfs status out | grep pending; boltfs apply out; boltfs ls -R db jobs
         boltfs cat db config/name; boltfs apply out; printf four > out/config/name
         boltfs put db jobs/3 <(printf x); not boltfs apply out; boltfs apply --merge out
         boltfs cat db config/name; boltfs status out | tail -1",
    );
    let output = output.expect_success();
    let wanted = "2 changes are pending:\njobs/2\njobs/done/\njobs/done/0\nthreefour\
                  Nothing was changed in it.\n";
    assert_eq!(output.text(), wanted);
    assert!(output.stderr.contains("nothing to commit"), "{output}");
    let jobs = [b"jobs".to_vec()];
    assert_eq!(case.content().bucket(&jobs).map(|jobs| jobs.seq), Some(42));
}

// Proves U5.
#[test]
fn an_interrupted_apply_of_it_is_seen() {
    let case = released();
    let (db, out) = (case.db(), case.join("out"));
    let before = fs::read(&db).expect("it is there");
    case.sh("cp -a out kept").expect_success();
    let command = [env!("CARGO_BIN_EXE_boltfs"), "apply", out.to_str().unwrap()];
    let steps = at_each_step(&command, |step| {
        case.sh("printf two > out/config/name; boltfs apply out")
            .expect_success();
        let name = case.value("config", "name");
        assert_eq!(name.as_deref(), Some("two"), "{step:?}");
        assert_eq!(case.value("jobs", "1"), None, "{step:?}");
        fs::write(&db, &before).expect("it can be put back");
        case.sh("rm -r out; cp -a kept out").expect_success();
    });
    assert!(steps > 8, "{steps}");
}
