//! Tests of the completions, in the real bash, zsh and fish.

use std::fs;
use std::path::Path;

use super::stdout_of;
use crate::cli::help::listed_commands;
use crate::common::TempDir;
use crate::common::case::Case;
use crate::common::environment::new_command;
use crate::common::mount::BOLTFS;
use crate::common::process::{run, sh};

/// Returns a directory with the completions of `shell`, a database and a mount point.
fn prepare_home(shell: &str, file: &str) -> TempDir {
    let dir = TempDir::new(shell);
    fs::write(dir.join(file), stdout_of(&["generate", "completions", shell])).unwrap();
    fs::create_dir_all(dir.join("files/my-mnt")).unwrap();
    fs::write(dir.join("files/my-db"), "").unwrap();
    let sample = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures/etcd-sample.db");
    fs::copy(sample, dir.join("files/real.db")).unwrap();
    let cluster = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/cluster.db");
    fs::copy(cluster, dir.join("files/cluster.db")).unwrap();
    fs::copy(sample, dir.join("files/with space.db")).unwrap();
    let restore = ["etcd", "restore", cluster, "data", "--name", "control-plane-1"];
    run(new_command(BOLTFS).args(restore).current_dir(dir.path())).expect_success();
    dir
}

/// Ways to type a database that has the bucket `lease`. `~` is from [`prepare_home`].
const DATABASES: [&str; 4] = ["~/files/real.db", "with\\ space.db", "\"with space.db\"", "../data"];

/// A command line that ends in the start of a path, and whether the operand there takes a path.
struct Typed {
    line: String,
    path: &'static str,
    is_path: bool,
}

/// Returns a line for each operand after the database, from the usage of every command.
fn operands_of_all_commands() -> Vec<Typed> {
    const OTHERS: [&str; 7] =
        ["PATTERN", "FILE", "OUT", "DIRECTORY", "NUMBER", "TRANSACTION", "DB"];
    let typed = |before: &str, path: &'static str, is_path| Typed {
        line: format!("boltfs {before} {}", &path[..4]),
        path,
        is_path,
    };
    let mut lines = vec![
        typed("cat --wait 1 cluster.db", "lease/", true),
        typed("grep -e x -m 1 cluster.db", "lease/", true),
        typed("check cluster.db", "lease/", false),
        typed("cat -- cluster.db", "lease/", true),
        typed("--raw edit --values json cluster.db", "lease/", true),
        typed("rm cluster.db", "/registry/", true),
        typed("rm cluster.db --backup", "lease/", false),
    ];
    let mut commands = listed_commands();
    // Its further operands are databases.
    commands.remove("check");
    for command in commands {
        let help = stdout_of(&command.split(' ').chain(["--help"]).collect::<Vec<_>>());
        let usage = help.lines().find(|line| line.starts_with("Usage:")).unwrap();
        let operands = usage.split(' ').skip_while(|word| *word != "<DB>").skip(1);
        let path = if command.starts_with("etcd ") { "/registry/" } else { "lease/" };
        let mut before = format!("{command} cluster.db");
        for operand in operands.take_while(|word| !word.contains("--")) {
            let name = operand.trim_matches(|c: char| !c.is_ascii_uppercase());
            for index in 0..if operand.ends_with("...") { 2 } else { 1 } {
                let is_nested_name = index > 0 && ["buckets", "keys", "get"].contains(&&*command);
                lines.push(typed(&before, path, !OTHERS.contains(&name) && !is_nested_name));
                before.push_str(" x");
            }
        }
    }
    assert!(lines.len() > 30);
    lines
}

/// Returns the completions that bash offers for the last of the words.
fn bash_completions(dir: &Path, words: &[&str]) -> Vec<String> {
    let quoted: Vec<_> = words.iter().map(|word| format!("'{word}'")).collect();
    let last = words.len() - 1;
    let script = format!(
        r#"HOME=$PWD/..
           source ../boltfs
           COMP_WORDS=({quoted})
           COMP_CWORD={last}
           _boltfs_paths boltfs '{current}' '{previous}'
           printf '%s\n' "${{COMPREPLY[@]}}"
           complete -p boltfs"#,
        quoted = quoted.join(" "),
        current = words[last],
        previous = words[last - 1],
    );
    let output = sh(&dir.join("files"), &script).expect_success();
    // Where it has nothing to offer, readline falls back to file names.
    assert!(output.text().contains("-o default"), "{output}");
    output.text().lines().map(str::to_owned).collect()
}

#[test]
fn bash_completes() {
    let dir = prepare_home("bash", "boltfs");
    let offers = |words: &[&str]| bash_completions(dir.path(), words);
    assert!(offers(&["boltfs", "um"]).contains(&"umount".to_owned()));
    assert!(offers(&["boltfs", "--rea"]).contains(&"--read-only".to_owned()));
    assert!(offers(&["boltfs", "umount", "--d"]).contains(&"--discard".to_owned()));
    let all = offers(&["boltfs", "-"]).join(" ");
    assert!(!all.contains("serving"), "{all}");
    // Paths inside a database.
    let paths = offers(&["boltfs", "cat", "--raw", "real.db", "members/8"]);
    assert_eq!(paths[0], "members/80020537c70f3495");
    assert!(offers(&["boltfs", "rm", "real.db", "mem"]).contains(&"members/".to_owned()));
    for database in DATABASES {
        let paths = offers(&["boltfs", "cat", database, "lea"]);
        assert_eq!(paths[0], "lease/", "{database}");
    }
    for Typed { line, path, is_path } in operands_of_all_commands() {
        let words: Vec<_> = line.split(' ').collect();
        assert_eq!(offers(&words)[0] == path, is_path, "{line}");
    }
    assert_eq!(offers(&["boltfs", "cat", "--wait", "=", "1", "real.db", "lea"])[0], "lease/");
    assert_eq!(offers(&["boltfs", "cat", "cluster.db", ".etcd/r"])[0], ".etcd/registry/");
    // Without offers, bash completes files. The last line is that of `complete -p`.
    for command in ["tree", "ls", "cat", "check", "umount"] {
        assert_eq!(offers(&["boltfs", command, ""])[0], "", "{command}");
    }
    fs::copy(concat!(env!("CARGO_MANIFEST_DIR"), "/examples/app.db"), dir.join("app.db")).unwrap();
    assert_eq!(offers(&["boltfs", "cat", "--int", "../app.db", "posts/"])[0], "posts/1");
    assert_eq!(offers(&["boltfs", "--int", "cat", "../app.db", "posts/2"])[0], "posts/2");
    // A word can end inside an escape.
    let create = "for k in a%2Fb a%25 ab; do echo v | boltfs put -p ../escapes.db b/$k; done";
    sh(&dir.join("files"), &format!("boltfs create ../escapes.db; {create}")).expect_success();
    let paths = offers(&["boltfs", "cat", "../escapes.db", "b/a%2"]);
    assert_eq!(paths[..paths.len() - 1], ["b/a%25", "b/a%2Fb"]);
    // The first word can be a database instead of a command. No command follows a database.
    assert!(offers(&["boltfs", "my"]).contains(&"my-db".to_owned()));
    assert!(!offers(&["boltfs", "my-db", "m"]).contains(&"mv".to_owned()));
    let keys = offers(&["boltfs", "etcd", "get", "cluster.db", "/registry/conf"]);
    assert_eq!(keys[0], "/registry/configmaps/");
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn fish_completes() {
    let dir = prepare_home("fish", "boltfs.fish");
    let offers = |line: &str| {
        let script = format!("source ../boltfs.fish; complete -C '{line}'");
        let output = run(new_command("fish")
            .args(["--no-config", "-c", &script])
            .env("HOME", dir.path())
            .current_dir(dir.join("files")));
        output.expect_success().text()
    };
    assert!(offers("boltfs um").contains("umount\t"));
    assert!(offers("boltfs --rea").contains("--read-only\t"));
    assert!(offers("boltfs umount --d").contains("--discard\t"));
    assert!(offers("boltfs my").contains("my-db"));
    assert!(offers("boltfs my-db my-m").contains("my-mnt/"));
    let all = offers("boltfs -");
    assert!(!all.contains("serving"), "{all}");
    assert!(offers("boltfs cat --raw real.db members/8").contains("members/80020537c70f3495"));
    for database in DATABASES {
        let paths = offers(&format!("boltfs cat {database} lea"));
        assert!(paths.contains("lease/"), "{database}");
    }
    for Typed { line, path, is_path } in operands_of_all_commands() {
        assert_eq!(offers(&line).lines().any(|offer| offer == path), is_path, "{line}");
    }
    let keys = offers("boltfs etcd get cluster.db /registry/conf");
    assert!(keys.contains("/registry/configmaps/"), "{keys}");
}

/// Loads the completions. Creates `ready` when the line editor starts to read keys. In place of
/// boltfs, a function writes the completed arguments to `out`. The shell exits after one command.
const ZSHRC: &str = r#"
PS1= RPS1= PROMPT_EOL_MARK=
unset zle_bracketed_paste
fpath=(.. $fpath)
autoload -U compinit
compinit -u
zle-line-init() { : > ../ready }
zle -N zle-line-init
boltfs() { print -r -- "<$*>" > ../out }
preexec() { precmd() { exit } }
"#;

/// Types `$LINE` into zsh on a terminal. The FIFO is also open for writing, so that the terminal
/// gets no end of file.
const TYPE_LINE: &str = r#"
rm -f ../ready ../out ../keyboard
mkfifo ../keyboard
exec 3<> ../keyboard
script -qec 'zsh -i' /dev/null <&3 &
until [ -e ../ready ] || ! kill -0 $!; do sleep 0.02; done
printf '%s\n' "$LINE" >&3
wait
"#;

/// zsh completes only on a terminal, so the test types lines with tabs.
#[test]
#[ignore = "slow: scripts/test --all"]
fn zsh_completes() {
    let dir = prepare_home("zsh", "_boltfs");
    fs::write(dir.join(".zshrc"), ZSHRC).unwrap();
    let assert_completes = |line: &str, expected: &str| {
        let output = run(new_command("bash")
            .args(["-ec", TYPE_LINE])
            .env("LINE", line)
            .env("ZDOTDIR", dir.path())
            .env("HOME", dir.path())
            .env("TERM", "dumb")
            .current_dir(dir.join("files")));
        let arguments = fs::read_to_string(dir.join("out")).unwrap_or_default();
        assert_eq!(arguments.trim(), expected, "{line}: {output}");
    };
    assert_completes("boltfs um\t my-m\t", "<umount my-mnt>");
    assert_completes("boltfs my-d\t my-m\t", "<my-db my-mnt>");
    assert_completes("boltfs --read\t my-d\t my-m\t", "<--read-only my-db my-mnt>");
    assert_completes("boltfs umount --dis\t my-m\t", "<umount --discard my-mnt>");
    assert_completes("boltfs cat real.db members/8\t", "<cat real.db members/80020537c70f3495>");
    for Typed { line, path, is_path } in operands_of_all_commands() {
        let (before, start) = line.strip_prefix("boltfs ").unwrap().rsplit_once(' ').unwrap();
        let word = if is_path { path } else { start };
        assert_completes(&format!("{line}\t"), &format!("<{before} {word}>"));
    }
    let home = format!("{}/files/real.db", dir.path().display());
    let expanded = [&home, "with space.db", "with space.db", "../data"];
    for (typed, database) in DATABASES.iter().zip(expanded) {
        assert_completes(&format!("boltfs cat {typed} lea\t"), &format!("<cat {database} lease/>"));
    }
    assert_completes(
        "boltfs etcd get cluster.db /registry/configmaps/sh\t",
        "<etcd get cluster.db /registry/configmaps/shop/>",
    );
}

/// A completion that waited for the lock would end with a message about its holder.
#[test]
fn a_completion_does_not_wait_for_a_writer() {
    let case = Case::new();
    case.sh_ok("EDITOR='boltfs --complete cat db b/ >out 2>&1; true' boltfs edit db b/k");
    assert_eq!(case.sh_ok("cat out; boltfs --complete cat db b/").text(), "b/k\n");
}
