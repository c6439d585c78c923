//! The refusal of a script, `--no-strict`, `--strict`, `--force`, the confirmation prompt and the undo command, for each way to commit.

use std::collections::BTreeSet;
use std::fs;

use crate::cli::help::listed_commands;
use crate::common::case::Case;
use crate::common::process::Output;

/// A way to commit.
struct Form {
    /// Commits the file `value` as the key `$KEY`, with the options `$OPTIONS`.
    script: &'static str,
    prompt: Prompt,
}

/// The question that a form asks at a terminal before it commits an unsafe edit.
#[derive(Clone, Copy)]
enum Prompt {
    YesOrNo,
    /// A mount that has ended also offers to keep the edits.
    CommitDiscardOrKeep,
    /// A write to the control file cannot prompt.
    None,
}

const FORMS: &[Form] = &[
    Form {
        script: "boltfs $OPTIONS db mnt; cp value mnt/$KEY; boltfs umount mnt",
        prompt: Prompt::YesOrNo,
    },
    Form {
        script: r#"
            boltfs -o "$(echo $OPTIONS | tr -d - | tr ' ' ,)" db mnt
            cp value mnt/$KEY
            boltfs commit mnt"#,
        prompt: Prompt::YesOrNo,
    },
    Form {
        script: "boltfs db mnt; cp value mnt/$KEY; boltfs umount $OPTIONS mnt",
        prompt: Prompt::YesOrNo,
    },
    Form {
        script: "boltfs db mnt; cp value mnt/$KEY; boltfs commit $OPTIONS mnt",
        prompt: Prompt::YesOrNo,
    },
    Form {
        script: "
            boltfs db mnt
            cp value mnt/$KEY
            status=0
            echo commit $OPTIONS >mnt/.boltfs/control || status=1
            cat mnt/.boltfs/control >&2
            exit $status",
        prompt: Prompt::None,
    },
    Form {
        script: "
            (
                until [ -e mnt/.boltfs ]; do sleep 0.02; done
                cp value mnt/$KEY
                kill -INT $(jq .pid mnt/.boltfs/info)
            ) &
            boltfs -f $OPTIONS db mnt",
        prompt: Prompt::CommitDiscardOrKeep,
    },
    Form {
        script: r#"boltfs $OPTIONS db -- sh -c 'cp value "$BOLTFS_MOUNT"/$KEY'"#,
        prompt: Prompt::CommitDiscardOrKeep,
    },
    // Without the right to mount, the command works on exported files.
    Form {
        script: r#"
            drop=--no-new-privs
            [ $(id -u) != 0 ] || drop='--bounding-set=-sys_admin --inh-caps=-sys_admin'
            export TMPDIR=$PWD
            setpriv $drop boltfs $OPTIONS db -- sh -c 'cp value "$BOLTFS_MOUNT"/$KEY'"#,
        prompt: Prompt::YesOrNo,
    },
    Form {
        script: r#"
            printf '#!/bin/sh\ncp %s/value $KEY\n' "$PWD" >shell
            chmod +x shell
            SHELL=$PWD/shell boltfs $OPTIONS db --shell"#,
        prompt: Prompt::CommitDiscardOrKeep,
    },
    Form {
        script: "TMPDIR=$PWD EDITOR='cp value' boltfs edit $OPTIONS db $KEY",
        prompt: Prompt::CommitDiscardOrKeep,
    },
    Form { script: "boltfs put $OPTIONS db $KEY value", prompt: Prompt::YesOrNo },
    Form { script: "cat value | boltfs put $OPTIONS db $KEY", prompt: Prompt::YesOrNo },
    // A line gives the exact value, so it must not have the final newline of the file.
    Form {
        script: "jq -cR '{path: env.KEY, text: .}' value | boltfs load $OPTIONS db",
        prompt: Prompt::YesOrNo,
    },
    Form {
        script: "boltfs export db files; cp value files/$KEY; boltfs apply $OPTIONS files",
        prompt: Prompt::YesOrNo,
    },
];

fn form_scripts() -> impl Iterator<Item = &'static str> {
    FORMS.iter().map(|form| form.script)
}

const NO_OPTIONS: &str = "";

/// Commands that make edits of their own, each with an edit that only `--force` commits. All of
/// these edits are unsafe.
const FORCED: &[&str] = &[
    "boltfs rm $OPTIONS -r db meta",
    "boltfs update $OPTIONS db '.[:1]' cluster/clusterVersion",
    "boltfs mv $OPTIONS db app/text members/1234",
    "boltfs mkdir $OPTIONS db members/1234",
    "boltfs sequence $OPTIONS db ids 1",
    "echo '{apiVersion: v1, kind: Pod, metadata: {name: p, namespace: shop}}' |
     boltfs etcd put $OPTIONS db -",
];

/// A member of the sample, whose value etcd must be able to parse.
const MEMBER: &str = "members/dd212e7b59732e04";

/// The sample database, with the buckets `app` and `ids` of another application.
struct Sample {
    case: Case,
}

impl Sample {
    fn new() -> Sample {
        let case = Case::cluster();
        case.sh_ok(
            r#"
            boltfs db mnt
            mkdir mnt/app mnt/ids
            printf old >mnt/app/text
            printf '{"id":1234567890123456789}' >mnt/app/json
            touch mnt/ids/{1,2,3}
            setfattr -n user.bbolt.sequence -v 3 mnt/ids
            boltfs umount --no-strict mnt
            cp db start
        "#,
        );
        Sample { case }
    }

    /// Restores the database, and writes `form` with its arguments to the script `form`.
    fn prepare(&self, form: &str, options: &str, key: &str, value: &str) {
        fs::write(self.case.join("value"), value).unwrap();
        let script = format!("set -e; export OPTIONS='{options}' KEY={key}\n{form}\n");
        fs::write(self.case.join("form"), script).unwrap();
        self.unmount();
        let restore = "rm -rf db db.boltfs-journal* files; cp start db";
        self.case.sh_ok(restore);
    }

    fn unmount(&self) {
        if self.case.mount_entry().is_some() {
            let args = ["umount", "--discard", "mnt"];
            self.case.boltfs(&args).expect_success();
        }
    }

    fn run(&self, form: &str, options: &str, key: &str, value: &str) -> Output {
        self.prepare(form, options, key, value);
        self.case.sh("bash form")
    }

    /// Runs one of [`FORCED`], which take no key and no value.
    fn run_own_edit(&self, form: &str, options: &str) -> Output {
        self.run(form, options, "unused", "unused")
    }

    /// Runs the prepared form on a terminal, with `typed` as its input.
    fn run_at_a_terminal(&self, typed: &str) -> Output {
        let line = format!("printf '{typed}' | script -qec 'bash form' /dev/null");
        self.case.sh(&line)
    }

    #[track_caller]
    fn assert_refused(&self, form: &str, output: &Output) {
        assert!(matches!(output.code(), Some(1 | 125)), "{form}: {output}");
        let now = fs::read(self.case.join("db")).unwrap();
        let start = fs::read(self.case.join("start")).unwrap();
        assert!(now == start, "{form}: {output}");
    }

    #[track_caller]
    fn assert_stored(&self, form: &str, output: &Output, key: &str, value: &str) {
        assert!(output.is_success(), "{form}: {output}");
        self.unmount();
        let (bucket, key) = key.split_once('/').unwrap();
        let stored = self.case.value(bucket, key);
        assert_eq!(stored.as_deref(), Some(value), "{form}: {output}");
    }

    /// Runs the command at the end of a report, and verifies that the commit is undone.
    #[track_caller]
    fn assert_undone_by(&self, form: &str, output: &Output) {
        assert!(output.is_success(), "{form}: {output}");
        // `boltfs sequence` prints the new sequence after the report.
        let last = output.stderr.lines().rfind(|line| !line.contains("the sequence of ids is"));
        let undo = last.and_then(|line| line.split_once("anything else is committed: "));
        let (_, undo) = undo.unwrap_or_else(|| panic!("{form}: {output}"));
        let assert_differs = "not cmp -s db start";
        let assert_same = "boltfs diff db start";
        let undone = self.case.sh(&format!("{assert_differs}\n{undo}\n{assert_same}"));
        assert!(undone.is_success(), "{form}: {undone}");
        assert_eq!(self.case.value("app", "json").as_deref(), Some(EXACT));
    }
}

const EXACT: &str = r#"{"id":1234567890123456789}"#;
const ROUNDED: &str = r#"{"id":1234567890123456800}"#;

// Proves C7, T34.
#[test]
#[ignore = "slow: scripts/test --all"]
fn strict_refuses_unsafe_edits_and_commits_notes() {
    let sample = Sample::new();
    for form in form_scripts() {
        for options in ["--strict", "--strict --force"] {
            let output = sample.run(form, options, "app/json", ROUNDED);
            sample.assert_refused(form, &output);
            assert!(output.stderr.contains("was rounded"), "{form}: {output}");
        }
        let output = sample.run(form, "--strict", "app/text", "new\n");
        sample.assert_stored(form, &output, "app/text", "new");
        // A note alone causes no undo hint, but a commit after a signal always has one.
        assert_eq!(output.stderr.contains("undo"), form.contains("kill -INT"), "{form}: {output}");
    }
    for form in FORCED {
        let output = sample.run_own_edit(form, "--strict --force");
        sample.assert_refused(form, &output);
        assert!(output.stderr.contains("--strict refuses "), "{form}: {output}");
    }
}

// Proves T34.
#[test]
#[ignore = "slow: scripts/test --all"]
fn the_variable_means_strict_in_every_form() {
    let sample = Sample::new();
    for form in form_scripts().chain(FORCED.iter().copied()) {
        // The variable goes to the command that takes the options, and not to a mount before it.
        let mount = "boltfs db mnt;";
        let form = form.replace(mount, &format!("BOLTFS_STRICT= {mount}"));
        let form = format!("export BOLTFS_STRICT=1\n{form}");
        let output = sample.run(&form, "--force", "app/json", ROUNDED);
        sample.assert_refused(&form, &output);
        assert!(output.stderr.contains("BOLTFS_STRICT"), "{form}: {output}");
    }
}

// Proves T34.
#[test]
fn only_a_clear_no_turns_the_variable_off() {
    let case = Case::new();
    case.sh_ok(
        r"for value in '' 1 true yes 2 $'\xff'; do
              not env BOLTFS_STRICT=$value boltfs put db b/k /dev/null
          done",
    );
    assert_eq!(case.value("b", "k").as_deref(), Some("value"));
    case.sh_ok(
        "for value in 0 false No OFF; do
             export BOLTFS_STRICT=$value
             printf value | boltfs put db b/k
             not boltfs put --strict db b/k /dev/null
             boltfs put db b/k /dev/null
         done",
    );
    assert_eq!(case.value("b", "k").as_deref(), Some(""));
}

// Proves T34.
#[test]
fn the_variable_conflicts_with_no_option() {
    let case = Case::new();
    case.sh_ok(
        "export BOLTFS_STRICT=1
         for options in -r '-r --snapshot' '-o ro' '-o salvage' '-o strict' --strict --force -n; do
             boltfs $options db -- true
         done
         boltfs db mnt; : >mnt/b/k; boltfs umount --discard mnt
         printf new | boltfs put db b/k",
    );
    assert_eq!(case.value("b", "k").as_deref(), Some("new"));
}

// Proves T34, V41.
#[test]
fn strict_refuses_an_object_that_loses_its_uid() {
    let sample = Sample::new();
    let key = ".etcd/registry/example.com/databases/shop/orders";
    let form = "boltfs cat --raw db $KEY | jq -c 'del(.metadata.uid)' >value
        boltfs put --raw $OPTIONS db $KEY value";
    let output = sample.run(form, "--strict", key, "");
    sample.assert_refused(form, &output);
    assert!(output.stderr.contains("metadata.uid"), "{output}");
    sample.assert_undone_by(form, &sample.run(form, "--no-strict", key, ""));
}

// Proves C7, T43.
#[test]
#[ignore = "slow: scripts/test --all"]
fn force_commits_what_is_refused() {
    let sample = Sample::new();
    for form in form_scripts() {
        let output = sample.run(form, NO_OPTIONS, MEMBER, "no member");
        sample.assert_refused(form, &output);
        assert!(output.stderr.contains("--force"), "{form}: {output}");
        let output = sample.run(form, "--force", MEMBER, "no member");
        sample.assert_stored(form, &output, MEMBER, "no member");
    }
    for form in FORCED {
        sample.assert_refused(form, &sample.run_own_edit(form, NO_OPTIONS));
        sample.assert_undone_by(form, &sample.run_own_edit(form, "--force"));
    }
}

// Proves T43.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_script_needs_no_strict_for_an_unsafe_edit_and_gets_the_undo_command() {
    let sample = Sample::new();
    for form in form_scripts() {
        let refusal = sample.run(form, NO_OPTIONS, "app/json", ROUNDED);
        sample.assert_refused(form, &refusal);
        assert!(refusal.stderr.contains("--allow app/json"), "{form}: {refusal}");
        let output = sample.run(form, "--no-strict", "app/json", ROUNDED);
        assert!(output.stderr.contains("warning: app/json"), "{output}");
        sample.assert_undone_by(form, &output);
    }
}

/// The sample is an etcd snapshot, which a commit replaces. These are the other destinations.
// Proves T43.
#[test]
fn the_undo_command_works_for_every_destination() {
    let sample = Sample::new();
    let plain = "boltfs compact start plain; mv plain db";
    let two_commits = "boltfs db mnt; printf new >mnt/app/text; boltfs commit mnt";
    for (before, edit, file) in [
        (plain, "boltfs put $OPTIONS db app/json value", "db"),
        (plain, "boltfs put $OPTIONS --output out db app/json value", "out"),
        (two_commits, "cp value mnt/app/json; boltfs commit $OPTIONS mnt", "db"),
        (
            "boltfs etcd restore db dir --name control-plane-1",
            "boltfs put $OPTIONS dir app/json value",
            "dir",
        ),
    ] {
        let form = format!("{before}; {edit}");
        let output = sample.run(&form, "--no-strict", "app/json", ROUNDED).expect_success();
        let is_way_back =
            |line: &&str| line.contains(": to undo ") || line.contains(": to go back");
        let way_back = output.stderr.lines().rfind(is_way_back).expect("the report has a way back");
        let (_, undo) = way_back.rsplit_once(": ").unwrap();
        let after = sample.case.sh(&format!("{undo}; boltfs cat --raw {file} app/json"));
        assert_eq!(after.expect_success().text(), EXACT, "{output}");
    }
}

// Proves T43.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_terminal_gets_a_prompt_only_for_an_unsafe_edit() {
    let sample = Sample::new();
    for &Form { script: form, prompt } in FORMS {
        let (yes, no) = match prompt {
            Prompt::YesOrNo => (r"y\n", r"n\n"),
            Prompt::CommitDiscardOrKeep => (r"c\n", r"d\n"),
            Prompt::None => continue,
        };
        sample.prepare(form, NO_OPTIONS, "app/json", ROUNDED);
        let output = sample.run_at_a_terminal(no);
        sample.assert_refused(form, &output);
        assert!(output.text().contains("1 unsafe edit to "), "{output}");
        assert!(output.text().contains("was rounded"), "{output}");

        sample.prepare(form, NO_OPTIONS, "app/json", ROUNDED);
        sample.assert_stored(form, &sample.run_at_a_terminal(yes), "app/json", ROUNDED);
        // An unanswered prompt would commit nothing.
        for option in ["--force", "--no-strict"] {
            sample.prepare(form, option, "app/json", ROUNDED);
            sample.assert_stored(form, &sample.run_at_a_terminal(""), "app/json", ROUNDED);
        }
        sample.prepare(form, NO_OPTIONS, "app/text", "new\n");
        sample.assert_stored(form, &sample.run_at_a_terminal(""), "app/text", "new");
    }
}

/// A command that gets the options of a commit must also get a row in the tables above.
#[test]
#[ignore = "slow: scripts/test --all"]
fn the_tables_have_every_command_that_commits_edits() {
    let case = Case::new();
    let help = |command: &str| {
        let output = case.sh(&format!("boltfs {command} --help"));
        output.expect_success().text()
    };
    let commands = listed_commands();
    let can_commit = |command: &&str| {
        let help = help(command);
        let has_force = help.contains("Commit even if") || help.contains("Undo even if");
        let has_strict = help.contains("--strict");
        assert_eq!(has_force, has_strict, "{command}");
        has_strict
    };
    let committing: BTreeSet<_> = commands.iter().map(String::as_str).filter(can_commit).collect();
    assert!(committing.contains("etcd put") && committing.contains("commit"));
    // `undo` and `etcd undelete` only restore stored values, through the same commit as `apply`.
    for command in committing.into_iter().filter(|name| !["undo", "etcd undelete"].contains(name)) {
        let call = format!("boltfs {command} $OPTIONS");
        let mut forms = form_scripts().chain(FORCED.iter().copied());
        assert!(forms.any(|form| form.contains(&call)), "{command}");
    }
}
