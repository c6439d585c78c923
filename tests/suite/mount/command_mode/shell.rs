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
        assert_failed(&output, 2, &format!("boltfs {} --shell", options.join(" ")));
    }
    let help = case.boltfs(&[]);
    assert_failed(&help, 2, "Usage: boltfs [OPTIONS] DB");
}

#[test]
fn at_a_terminal_a_database_alone_shows_its_tree_above_the_hints() {
    let output = Case::rich().sh("NO_COLOR=1 script -qec 'boltfs db' /dev/null");
    let text = output.text();
    let (tree, _) = text.split_once("boltfs db mnt").expect(&text);
    assert!(tree.contains(" b/ ") && !text.contains("error"), "{output}");
    assert_eq!(output.code(), Some(2), "nothing is mounted");
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn the_users_own_prompt_says_that_leaving_commits() {
    for shell in ["bash", "zsh", "sh", "fish"] {
        let case = Case::rich();
        let output = case.sh_ok(&format!(
            r#"export HOME=$PWD ENV=$PWD/.bashrc XDG_CONFIG_HOME=$PWD XDG_DATA_HOME=$PWD XDG_CACHE_HOME=$PWD
               unset ZDOTDIR
               mkdir -p temporary fish/generated_completions
               echo 'PS1=mine:' | tee .bashrc >.zshrc
               echo 'function fish_prompt; printf mine:; end' >fish/config.fish
               start='TERM=dumb TMPDIR=$PWD/temporary SHELL={shell} boltfs db --shell'
               : >typescript
               {{
                   timeout 60 sh -c 'until grep -q mine: typescript; do sleep 0.1; done'
                   echo 'rm b/line; exit'
                   timeout 60 sh -c 'until grep -q committed typescript; do sleep 0.1; done'
               }} | SHELL=/bin/sh script -qefc "$start" typescript
               not compgen -G 'temporary/tmp.*'"#
        ));
        assert!(output.text().contains("(boltfs: exit commits) mine:"), "{shell}: {output}");
        assert_eq!(case.value("b", "line"), None, "{shell}");
    }
}
