//! The changes that README's two scripts make to a machine, and their question before those.

use std::fs;

use crate::common::case::{Case, assert_failed};
use crate::common::process::{Output, run_with_input};

const SCRIPTS: [&str; 2] = ["demo", "test"];

/// Returns a case whose directory `bin` is the `PATH` of a machine without any of the packages. Its
/// `apt-get` only records its arguments, so a script stops at the missing linker.
fn bare_machine() -> Case {
    let case = Case::with(|_| {});
    case.sh_ok(
        r#"mkdir bin
           ln -s $(type -P dirname env mktemp nproc rm stat uname) bin
           ln -s /bin/false bin/cargo
           printf '#!/bin/sh\necho "$@" >>%s/apt.log\n' "$PWD" >bin/apt-get
           printf '#!/bin/sh\n[ "$1" = -n ] || exec "$@"\n' >bin/sudo
           chmod +x bin/apt-get bin/sudo"#,
    );
    case
}

/// Runs a script on that machine: at a terminal if there is an `answer` to type.
fn run_script(case: &Case, script: &str, answer: Option<&str>) -> Output {
    let line = format!(r#"PATH=$PWD/bin "$repository"/scripts/{script}"#);
    let mut command = case.command(if answer.is_some() { "script" } else { "bash" });
    command.args(["-ec", &line]).env("repository", env!("CARGO_MANIFEST_DIR"));
    run_with_input(&mut command, answer.unwrap_or_default().as_bytes())
}

/// Returns the packages that `apt-get` was told to install.
fn installed(case: &Case) -> Option<String> {
    let log = fs::read_to_string(case.join("apt.log")).ok()?;
    Some(log.split_once("--no-install-recommends ")?.1.trim().to_owned())
}

#[test]
fn without_a_terminal_the_few_packages_are_installed() {
    let expected = [("demo", "gcc fuse3"), ("test", "gcc fuse3 golang-go jq strace xz-utils")];
    for (script, packages) in expected {
        let case = bare_machine();
        let output = run_script(&case, script, None);
        assert_eq!(installed(&case).as_deref(), Some(packages), "{output}");
    }
}

#[test]
fn at_a_terminal_one_answer_decides() {
    for script in SCRIPTS {
        for (answer, is_yes) in [("y\n", true), ("n\n", false), ("\n", false)] {
            let case = bare_machine();
            let output = run_script(&case, script, Some(answer));
            assert_eq!(output.text().matches("[y/N]").count(), 1, "{output}");
            assert_eq!(case.join("apt.log").exists(), is_yes, "{output}");
        }
    }
}

#[test]
fn the_plan_changes_nothing_and_has_no_etcd_package() {
    let case = bare_machine();
    let plan = run_script(&case, "test --all --plan", None).expect_success().text();
    assert!(plan.contains(" golang-go ") && !plan.contains("etcd-server"), "{plan}");
    assert!(!case.join("apt.log").exists());
}

#[test]
fn another_system_gets_one_line_with_a_command() {
    let case = bare_machine();
    case.sh_ok(r"rm bin/uname; printf '#!/bin/sh\necho Darwin\n' >bin/uname; chmod +x bin/uname");
    for script in SCRIPTS {
        let output = run_script(&case, script, None);
        assert_failed(&output, 1, "run: cargo ");
        assert_eq!((output.text() + &output.stderr).lines().count(), 1, "{output}");
    }
}
