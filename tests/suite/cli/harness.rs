//! The helpers with which all tests run commands.

use crate::common::case::Case;
use crate::common::environment::new_command;
use crate::common::process::run;

#[test]
fn not_accepts_only_the_expected_exit_status() {
    let case = Case::new();
    case.sh_ok("not false; not 2 boltfs --no-such-option");
    for line in ["true", "2 false", "boltfs --no-such-option", "sh -c 'kill -SEGV $$'", "missing"] {
        case.sh(&format!("ulimit -c 0; not {line}")).expect_failure();
    }
}

#[test]
fn a_child_has_fixed_settings() {
    let lines = r#"umask; trap -p; date +%Z; locale charmap; ls -A ~; echo "${EDITOR-none}""#;
    assert_eq!(Case::new().sh_ok(lines).text(), "0022\nUTC\nUTF-8\nnone\n");
}

#[test]
fn a_child_inherits_no_setting_of_the_user() {
    let mut tests = new_command("sh");
    tests.args(["-c", r#"umask 077; trap '' HUP INT QUIT; exec "$0" a_child_has_fixed_settings"#]);
    tests.arg(std::env::current_exe().unwrap());
    tests.envs([("LC_ALL", "C"), ("TZ", "EST5"), ("EDITOR", "nano"), ("HOME", "/")]);
    let output = run(&mut tests).expect_success();
    assert!(output.text().contains(" 1 passed"), "{output}");
}
