//! `boltfs DB --shell`, and a database without a mount point.

use crate::common::case::{Case, assert_failed};

#[test]
fn a_shell_runs_in_the_mount_and_commits_on_exit() {
    let case = Case::rich();
    let output = case.sh_ok(
        "printf 'cat b/text; rm b/line; exit' | SHELL=/bin/sh boltfs db --shell
         printf 'rm b/text; exit 3' | SHELL=/bin/sh boltfs db --shell || [ $? = 3 ]",
    );
    assert_eq!(output.text(), "some text");
    assert!(output.stderr.contains("this shell is in the database"), "{output}");
    assert_eq!(case.value("b", "line"), None);
    assert_eq!(case.value("b", "text").as_deref(), Some("some text"));
}

#[test]
fn a_missing_mount_point_gets_suggestions() {
    let case = Case::rich();
    for options in [&["db"][..], &["-r", "db"]] {
        let output = case.boltfs(options);
        assert_failed(&output, 2, "mkdir -p mnt && boltfs ");
        assert_failed(&output, 2, "boltfs db --shell");
    }
    let help = case.boltfs(&[]);
    assert_failed(&help, 2, "Usage: boltfs [OPTIONS] DB");
}
