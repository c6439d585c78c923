//! Real shells whose startup files lead to another cluster. The clients are scripts that print
//! the context which they would use; `apiserver/shell.rs` has the real kubectl.

use std::fs;

use crate::common::case::Case;

/// Chooses the kubeconfig as kubectl and Helm do: the last flag, or else the environment.
const CLIENT: &str = r#"#!/bin/sh
config=${KUBECONFIG-$HOME/live} server=${HELM_KUBEAPISERVER-}
while [ $# -gt 1 ]; do
    case $1 in
    --kubeconfig) config=$2 ;;
    --kubeconfig=*) config=${1#*=} ;;
    --server | -s | --context) server=$2 ;;
    esac
    shift
done
context=$server$(sed -n 's/^current-context: //p' "$config")
if [ "$1" = current-context ]; then echo "$context"; else echo "$1 $context" >>"$HOME/used"; fi
"#;

/// The settings of every shell. Only the startup file knows where the clients are.
const ALIASES: &str = r#"
alias kubectl="$HOME/rke2/kubectl --kubeconfig $HOME/live"
alias helm="sudo helm"
alias k="kubectl --kubeconfig=$HOME/live --context live -s live"
alias root="sudo -E kubectl"
alias direct="$HOME/rke2/kubectl --kubeconfig $HOME/live"
alias harmless="echo harmless >>$HOME/used"
export KUBECONFIG=$HOME/live HELM_KUBEAPISERVER=live
export PATH="$HOME/bin"
"#;

const LIVE_FUNCTION: &str = "f() { command kubectl --kubeconfig ~/live \"$@\"; }\n";
const LIVE_HOOK: &str = "_hook() { export KUBECONFIG=~/live; }\n";

/// The input of each shell. A client appends its last argument and its context to `~/used`. The
/// arguments `a` to `d` must appear there with the context `boltfs`, and `no` must not appear.
const TYPED_COMMANDS: &str = "\
kubectl a
helm b
k c
root no
direct no
f no
env kubectl d
harmless
";

fn case_with_startup_files() -> Case {
    let case = Case::cluster();
    case.sh_ok(
        "mkdir -p bin rke2 .config/fish .local/share/fish/generated_completions
        ln -s $(which env grep sed mkdir uname) bin
        echo 'current-context: live' >live
        printf '#!/bin/sh\necho sudo >>~/used' >bin/sudo",
    );
    for (file, content) in [
        ("bin/helm", CLIENT),
        ("rke2/kubectl", CLIENT),
        ("lines", TYPED_COMMANDS),
        ("env", ALIASES),
        (
            ".bashrc",
            &format!("{ALIASES}{LIVE_FUNCTION}{LIVE_HOOK}PROMPT_COMMAND='_hook;'\nexec sh"),
        ),
        (".zshenv", "skip_global_compinit=1; export KUBECONFIG=~/live"),
        (".zshrc", &format!("{ALIASES}{LIVE_FUNCTION}{LIVE_HOOK}precmd_functions+=(_hook)")),
        (".config/fish/config.fish", ALIASES),
    ] {
        fs::write(case.join(file), content).unwrap();
    }
    case.sh_ok("chmod +x bin/helm bin/sudo rke2/kubectl");
    case
}

/// The outcome of one `boltfs etcd shell`.
struct ShellRun {
    /// One line for each call of a client: its last argument and its context.
    used: String,
    /// The messages of boltfs and of the shell.
    report: String,
}

/// Runs `line` with the home of the case.
#[track_caller]
fn run_shell(case: &Case, line: &str) -> ShellRun {
    let output = case.sh(&format!(
        "export HOME=$PWD ENV=$PWD/env; : >used
        setsid -w boltfs etcd shell db {line} >&2; cat used"
    ));
    let output = output.expect_success();
    ShellRun { used: output.text(), report: output.stderr }
}

// Proves K73.
#[test]
#[ignore = "slow: scripts/test --all"]
fn clients_reach_the_database_whatever_the_startup_files_set() {
    let case = case_with_startup_files();
    for line in [
        "-- bash -i <lines",
        "-- sh -i <lines",
        "-- zsh -i <lines",
        "-- zsh -d -l -i <lines",
        "-- fish -i -c 'while read line; eval $line; end' <lines",
    ] {
        let ShellRun { used, report } = run_shell(&case, line);
        let expected = "a boltfs\nb boltfs\nc boltfs\nd boltfs\nharmless\n";
        assert_eq!(used, expected, "{line}: {report}");
        assert!(report.contains("root could reach the live"), "{report}");
        assert!(report.contains("--kubeconfig is ignored"), "{report}");
        if !line.contains("fish") {
            assert!(report.contains("sudo, nested shells"), "{report}");
            assert!(report.matches("(boltfs) ").count() > 1, "{report}");
        }
    }
    for shell in ["zsh", "fish"] {
        let used = run_shell(&case, &format!("-- {shell} -c 'bin/helm a'")).used;
        assert_eq!(used, "a boltfs\n", "{shell}");
    }
}

/// Aliases that must be removed, and two that must stay. `tool` is a client of another name.
const INDIRECT: &str = r#"
export KB=$HOME/rke2/kubectl FLAGS="--kubeconfig $HOME/live" AS=sudo TOOL=tool
alias a1='$KB --kubeconfig ~/live'
alias a2='sudo $KB'
alias a3='tool --kubeconfig ~/live'
alias a4='env KUBECONFIG=$HOME/live tool'
alias a5='tool $FLAGS'
alias a6='$AS kubectl'
alias a7='$TOOL --context live'
alias flags='kubectl $FLAGS'
alias search='echo grep --context 3 $TOOL >/dev/null; kubectl'
"#;

const POSIX_FUNCTIONS: &str = r#"
ARRAY=(sudo ~/rke2/kubectl)
f1() { $KB --kubeconfig ~/live "$@"; }
f2() { "${ARRAY[@]}" "$@"; }
f3() { export KUBECONFIG=~/live; tool "$@"; }
"#;

const FISH_FUNCTIONS: &str = "
set ARRAY sudo ~/rke2/kubectl
function f1; $KB --kubeconfig ~/live $argv; end
function f2; $ARRAY $argv; end
function f3; set -lx KUBECONFIG ~/live; tool $argv; end
";

// Proves K73.
#[test]
fn definitions_that_name_a_cluster_or_hold_a_client_in_a_variable_are_removed() {
    let case = case_with_startup_files();
    case.sh_ok("cp bin/helm bin/tool");
    for (file, functions) in [
        ("env", ""),
        (".bashrc", POSIX_FUNCTIONS),
        (".zshrc", POSIX_FUNCTIONS),
        (".config/fish/config.fish", FISH_FUNCTIONS),
    ] {
        fs::write(case.join(file), [ALIASES, INDIRECT, functions].concat()).unwrap();
    }
    let names = ["a1", "a2", "a3", "a4", "a5", "a6", "a7", "f1", "f2", "f3"];
    let lines = names.map(|name| format!("{name} no\n")).concat();
    fs::write(case.join("lines"), lines + "flags a\nsearch b\n").unwrap();
    for line in [
        "-- bash -i <lines",
        "-- sh -i <lines",
        "-- zsh -i <lines",
        "-- fish -i -c 'while read line; eval $line; end' <lines",
    ] {
        let ShellRun { used, report } = run_shell(&case, line);
        assert_eq!(used, "a boltfs\nb boltfs\n", "{line}: {report}");
        assert!(report.contains("a1 could reach the live"), "{report}");
        let has_banner = report.contains("through a variable");
        assert!(has_banner || line.contains("fish"), "{report}");
    }
}

// Proves K73.
#[test]
fn a_wrapper_with_its_own_kubeconfig_is_overruled() {
    let case = case_with_startup_files();
    case.sh_ok(
        r#"printf '#!/bin/sh\nexec ~/rke2/kubectl --kubeconfig ~/live "$@"' >bin/kubectl
        chmod +x bin/kubectl; echo 'kubectl a' >lines"#,
    );
    assert_eq!(run_shell(&case, "-- bash -i <lines").used, "a boltfs\n");
}

// Proves K73.
#[test]
fn a_command_that_cannot_be_guarded_gets_a_warning() {
    let case = case_with_startup_files();
    for (line, warns) in [
        ("-- bin/sudo kubectl", true),
        ("-- bash --noprofile -l -c true", true),
        ("-- bash -c true", false),
        ("-- true", false),
    ] {
        let report = run_shell(&case, line).report;
        assert_eq!(report.contains("may reach the live"), warns, "{report}");
    }
}
