//! `boltfs edit`.

use std::fs;
use std::path::PathBuf;

use crate::common::case::{Case, assert_failed};
use crate::common::environment::commit_unsafe_edits;
use crate::common::process::Output;

const JSON: &str = r#"{"id":9223940723929199765,"name":"x"}"#;

/// An editor that makes a typo in its first run, and corrects it in the second.
const TYPO_THEN_FIX: &str = r#"if [ -e ran ]; then sed -i 's/"y$/"y"/' "$1"
    else touch ran; sed -i 's/"x"/"y/' "$1"; fi"#;

/// Runs `boltfs edit ARGS` at a terminal, with the script `editor` and the answers `typed`.
fn edit_at_a_terminal(case: &Case, editor: &str, args: &str, typed: &str) -> Output {
    fs::write(case.join("editor"), editor).unwrap();
    sh(
        case,
        &format!(
            "rm -f ran; export EDITOR='sh editor'
         printf '{typed}' | script -qec 'boltfs edit {args}' /dev/null"
        ),
    )
}

/// Runs `lines` with an empty `TMPDIR` and no editor in the environment.
fn sh(case: &Case, lines: &str) -> Output {
    case.sh(&format!("rm -rf tmp; mkdir tmp; export TMPDIR=$PWD/tmp\n{lines}"))
}

/// Returns the editor's directory, if it is left. Asserts that `output` then names it.
#[track_caller]
fn kept_directory(case: &Case, output: &Output) -> Option<PathBuf> {
    let directory = fs::read_dir(case.join("tmp")).unwrap().next()?.unwrap().path();
    let said = output.text() + &output.stderr;
    let relative = directory.strip_prefix(case.dir()).unwrap();
    assert!(said.contains(relative.to_str().unwrap()), "{output}");
    Some(directory)
}

/// Runs the command that ends the message of a failed edit.
#[track_caller]
fn follow_advice(case: &Case, output: &Output) {
    let (_, command) = output.stderr.rsplit_once(": ").unwrap();
    case.sh_ok(command);
}

#[test]
fn a_typo_can_be_corrected_in_the_editor() {
    for (options, typed) in [("", r"\n"), ("--strict", r"e\n")] {
        let case = Case::rich();
        let args = format!("{options} db b/json");
        let output = edit_at_a_terminal(&case, TYPO_THEN_FIX, &args, typed).expect_success();
        assert!(output.text().contains("Edit again"), "{output}");
        assert_eq!(output.text().contains("commit [c]"), options.is_empty());
        assert_eq!(kept_directory(&case, &output), None);
        assert_eq!(case.value("b", "json"), Some(JSON.replace('x', "y")));
    }
}

#[test]
fn a_typo_can_be_discarded_or_kept_for_later() {
    let case = Case::rich();
    for typed in [r"d\n", r"k\n"] {
        let output = edit_at_a_terminal(&case, TYPO_THEN_FIX, "db b/json", typed);
        assert_eq!(output.code(), Some(125), "{output}");
        assert_eq!(kept_directory(&case, &output).is_some(), typed == r"k\n");
        assert_eq!(case.value("b", "json").as_deref(), Some(JSON));
    }
    case.sh_ok("EDITOR='sh editor' boltfs edit --recover db b/json");
    assert_eq!(case.value("b", "json"), Some(JSON.replace('x', "y")));
}

#[test]
fn only_the_value_is_an_edit() {
    let case = Case::rich();
    let mut expected = case.content();
    // vim exits while it has a swap file and a backup.
    case.sh_ok(
        r#"printf '%s\n' 'set backup backupdir=. directory=. backupskip=' s/some/more/ w preserve \
               '!cp -a "%:p:h" seen; touch "%:p:h/stray"' q >script
           EDITOR='vim -u NONE -i NONE -es -S script' boltfs edit --backup old db b/text
           test -e seen/text~ -a -e seen/.text.swp -a -e old"#,
    );
    let b = expected.bucket_mut(&[b"b".to_vec()]).unwrap();
    b.nodes.insert(b"text".to_vec(), crate::common::fs::value("more text"));
    expected.assert_same(&case.content(), "after the edit");
}

#[test]
fn a_failed_editor_and_an_unsaved_key_change_nothing() {
    let case = Case::cluster();
    let before = fs::read(case.db()).unwrap();
    fs::write(case.join("fails"), "echo x >\"$1\"; exit 3").unwrap();
    let failed = sh(&case, "EDITOR='sh fails' boltfs edit db cluster/clusterVersion");
    assert_failed(&failed, 3, "discarded");
    case.sh_ok("export EDITOR=true; boltfs edit db cluster/new; boltfs edit db /new/key");
    for (path, reason) in [("none/k", "no bucket"), ("cluster/a%b", "%25")] {
        let output = case.sh(&format!("EDITOR='touch ran' boltfs edit db {path}"));
        assert_failed(&output, 125, reason);
    }
    assert!(!case.join("ran").exists() && !case.join("db.boltfs-journal").exists());
    assert!(fs::read(case.db()).unwrap() == before);

    case.sh_ok("printf v >value; EDITOR='cp value' boltfs edit db cluster/new");
    assert_eq!(case.value("cluster", "new").as_deref(), Some("v"));
}

#[test]
fn a_closed_terminal_keeps_the_saved_text() {
    let case = Case::rich();
    fs::write(case.join("hangs-up"), "echo new >\"$1\"; kill -HUP $$").unwrap();
    assert_failed(&sh(&case, "EDITOR='sh hangs-up' boltfs edit db b/line"), 125, "--recover");
    case.sh_ok("EDITOR=true boltfs edit --recover db b/line");
    assert_eq!(case.value("b", "line").as_deref(), Some("new\n"));
}

#[test]
fn a_hangup_commits_nothing_even_if_the_editor_succeeds() {
    let case = Case::rich();
    let editor =
        "trap 'exit 0' HUP; echo new >$1; kill -HUP $(cat pid); while :; do sleep 0.02; done";
    fs::write(case.join("editor"), editor).unwrap();
    let output = sh(&case, "echo $$ >pid; EDITOR='sh editor' exec boltfs edit db b/text");
    assert_failed(&output, 125, "--recover");
    assert_eq!(case.value("b", "text").as_deref(), Some("some text"));
}

#[test]
fn the_plaintext_of_an_encrypted_object_stays_in_memory() {
    let keys = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/encryption.yaml");
    let edit = "EDITOR='stat -f -c %T' boltfs edit db /registry/configmaps/shop/app";
    let output =
        Case::cluster().sh_ok(&format!("TMPDIR=$PWD/none {edit} --encryption-config '{keys}'"));
    assert_eq!(output.text(), "tmpfs\n");
}

#[test]
fn ciphertext_is_opened_with_a_warning() {
    let keys = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/encryption.yaml");
    let case = Case::cluster();
    let edit = "EDITOR=true boltfs edit db /registry/secrets/shop/db-password";
    let output = sh(&case, edit).expect_success();
    let warning = "boltfs: warning: .etcd/registry/secrets/shop/db-password is encrypted";
    assert!(output.stderr.contains(warning), "{output}");
    assert!(output.stderr.contains("--encryption-config"), "{output}");
    let output = sh(&case, &format!("{edit} --encryption-config '{keys}'")).expect_success();
    assert!(!output.stderr.contains("warning"), "{output}");
}

#[test]
fn typing_that_is_not_committed_stays_in_a_named_directory() {
    for (editor, options, file) in [
        ("echo typed >$1; exit 1", "", "json"),
        ("echo typed >$1", "--strict", "json"),
        ("echo typed >$1", "--no-strict --dry-run", "json"),
        ("echo typed >$1", "--read-only", "json"),
        ("echo typed >$1; touch out", "--no-strict --output out", "json"),
        ("echo typed >$1.save; kill -KILL $$", "", "json.save"),
        ("echo typed >$1.new; rm $1", "", "json.new"),
        ("echo typed >$1.new", "", "json.new"),
    ] {
        let case = Case::rich();
        fs::write(case.join("editor"), editor).unwrap();
        let output = sh(&case, &format!("EDITOR='sh editor' boltfs edit {options} db b/json"));
        let kept = kept_directory(&case, &output).unwrap_or_else(|| panic!("{editor}: {output}"));
        assert_eq!(fs::read_to_string(kept.join(file)).unwrap(), "typed\n");
        assert_eq!(case.value("b", "json").as_deref(), Some(JSON));
    }
}

#[test]
fn no_directory_is_left_without_typing_or_after_a_commit() {
    let case = Case::rich();
    for (editor, status) in
        [(":", 0), ("false", 1), ("./missing", 127), ("echo >>", 0), ("sed -i.bak s/s/S/", 0)]
    {
        let output = sh(&case, &format!("EDITOR='{editor}' boltfs edit db b/text"));
        assert_eq!(output.code(), Some(status), "{editor}: {output}");
        assert_eq!(kept_directory(&case, &output), None, "{editor}");
    }
}

#[test]
fn text_that_meets_a_full_disk_can_be_stored_later_as_root() {
    let case = Case::new();
    let output = sh(
        &case,
        "mkdir full; $as_root mount -t tmpfs -o size=1m,mode=777 tmpfs full
         cp db full; not cp /dev/zero full/filler
         EDITOR='echo typed >' boltfs edit full/db b/k",
    );
    assert_eq!(output.code(), Some(125), "{output}");
    fs::remove_file(case.join("full/filler")).unwrap();
    follow_advice(&case, &output);
    case.sh_ok("cp full/db db; $as_root umount full");
    assert_eq!(case.value("b", "k").as_deref(), Some("typed"));
}

#[test]
fn the_editor_is_a_shell_command() {
    let case = Case::new();
    case.sh_ok(
        r#"mkdir 'my bin'
           printf '#!/bin/sh\nprintf %%s "$1$MORE" >"$2"\n' >'my bin/write'
           printf '#!/bin/sh\nprintf vi >"$1"\n' >'my bin/vi'
           chmod +x 'my bin'/*"#,
    );
    let key = "it is $(false); *";
    for (variables, expected) in [
        ("EDITOR='write first' VISUAL='write second'", "first"),
        ("VISUAL='write second'", "second"),
        ("EDITOR=' ' VISUAL='write blank'", "blank"),
        ("EDITOR= VISUAL=", "vi"),
        (r#"EDITOR="'my bin/write' 'two  words'""#, "two  words"),
        (r#"EDITOR="MORE=set write ''""#, "set"),
        ("EDITOR='true && write list'", "list"),
        ("EDITOR='command write builtin'", "builtin"),
        ("EDITOR='kill -INT $$; write interrupted'", "interrupted"),
    ] {
        let line = format!(r#"PATH="$PWD/my bin:$PATH" {variables} boltfs edit db 'b/{key}'"#);
        sh(&case, &line).expect_success();
        assert_eq!(case.value("b", key).as_deref(), Some(expected));
    }
}

#[test]
fn a_binary_value_does_not_get_the_newline_of_a_text_editor() {
    commit_unsafe_edits();
    let case = Case::new();
    let edit = |editor: &str, options: &str| {
        let reset = r"printf '\1\2alice\0\7' | boltfs put db b/k";
        sh(&case, &format!("{reset}; EDITOR='{editor}' boltfs edit {options} db b/k"))
    };
    let vim = |name: &str| format!("vim -u NONE -i NONE -es -c s/alice/{name}/ -c wq");
    let assert_value = |expected: &str| assert_eq!(case.value("b", "k").unwrap(), expected);
    for name in ["alina", "alexandra", "alic"] {
        let refused = edit(&vim(name), "");
        assert_failed(&refused, 125, "binary");
        assert_value("\x01\x02alice\0\x07");
        follow_advice(&case, &refused);
        assert_value(&format!("\x01\x02{name}\0\x07"));
    }
    for (editor, options, expected) in [
        (vim("alice"), "", "\x01\x02alice\0\x07"),
        (vim("alina") + " -b", "", "\x01\x02alina\0\x07"),
        (vim("alina"), "--force", "\x01\x02alina\0\x07\n"),
        (r#"sed -i "s/\x07/\n/""#.to_owned(), "", "\x01\x02alice\0\n"),
    ] {
        edit(&editor, options).expect_success();
        assert_value(expected);
    }
}

#[test]
fn dot_dot_in_a_path_leaves_a_bucket() {
    let case = Case::cluster();
    case.sh_ok(
        "export EDITOR='printf v >'
         boltfs edit db members/../cluster/one
         boltfs edit db /../cluster/two
         boltfs edit db /registry/configmaps/../../three
         test $(boltfs cat db .etcd/three) = v",
    );
    for key in ["one", "two"] {
        assert_eq!(case.value("cluster", key).as_deref(), Some("v"));
    }
    for (path, reason) in [
        ("none/../cluster/one", "has no none/"),
        ("cluster/one/../two", "has no cluster/one/"),
        ("cluster/../cluster/one/", "can only name a bucket"),
        ("cluster/../../db", "leads out of the database"),
        ("../db -o salvage", "leads out of the database"),
    ] {
        assert_failed(&case.sh(&format!("EDITOR='touch ran' boltfs edit db {path}")), 125, reason);
    }
    assert!(!case.join("ran").exists());
}

#[test]
fn the_editor_gets_a_bucket_as_a_directory() {
    let case = Case::rich();
    case.sh_ok("printf one >new; EDITOR='cp new' boltfs edit db b");
    assert_eq!(case.value("b", "new").as_deref(), Some("one"));

    fs::write(case.join("fails"), "printf two >\"$1/new\"; exit 3").unwrap();
    assert_failed(&case.sh("EDITOR='sh fails' boltfs edit db b/"), 3, "discarded");
    assert_eq!(case.value("b", "new").as_deref(), Some("one"));

    assert!(case.sh_ok("EDITOR=ls boltfs edit db b/..").text().lines().any(|name| name == "b"));
}

#[cfg(feature = "mount")]
#[test]
fn the_edit_of_a_bucket_continues_with_the_edits_of_a_journal() {
    for (option, expected) in [("--recover", "kept"), ("--discard", "some text")] {
        let case = Case::rich();
        fs::write(case.join("hangs-up"), "printf kept >\"$1\"; kill -HUP $$").unwrap();
        assert_eq!(sh(&case, "EDITOR='sh hangs-up' boltfs edit db b/text").code(), Some(125));
        case.sh_ok(&format!("printf v >new; EDITOR='cp new' boltfs edit {option} db b"));
        assert_eq!(case.value("b", "text").as_deref(), Some(expected));
        assert_eq!(case.value("b", "new").as_deref(), Some("v"));
    }
}

#[cfg(feature = "mount")]
#[test]
fn salvaged_data_is_opened_read_only() {
    let case = Case::cluster();
    let key = "/registry/configmaps/shop/app";
    let expected = case.boltfs(&["cat", "db", key]).expect_success().text();
    // Both meta pages are lost.
    case.sh_ok("dd if=/dev/zero of=db bs=4096 count=2 conv=notrunc; not boltfs ls db");
    let before = fs::read(case.db()).unwrap();
    for option in ["-o salvage", "-osalvage", "--salvage"] {
        let shown = case.sh_ok(&format!("EDITOR=cat boltfs edit {option} db {key}"));
        assert_eq!(shown.text(), expected);
    }
    let written = case.sh(&format!("EDITOR='truncate -s0' boltfs edit -o salvage db {key}"));
    assert_failed(&written, 1, "Read-only file system");
    assert!(fs::read(case.db()).unwrap() == before);
}

#[test]
fn a_mistyped_name_is_no_new_key_without_force() {
    commit_unsafe_edits();
    let case = Case::new();
    case.sh_ok("printf old | boltfs put -p db users/0x0000000000000003");
    case.sh_ok("EDITOR='printf new >' boltfs edit db users/3");
    assert_eq!(case.value("users", "\0\0\0\0\0\0\0\x03").as_deref(), Some("new"));
    assert_eq!(case.value("users", "3"), None);
    let refused = case.sh("EDITOR='printf new >' boltfs edit db users/03");
    assert_failed(&refused, 125, "users/0x0000000000000003");
    assert_eq!(case.value("users", "03"), None);
    case.sh_ok("EDITOR='printf new >' boltfs edit --force db users/03");
    assert_eq!(case.value("users", "03").as_deref(), Some("new"));
}

#[test]
fn an_editor_that_returns_at_once_is_told_to_wait() {
    let case = Case::rich();
    for (editor, path, has_hint) in [
        ("true", "b/text", true),
        ("true", "b/new", true),
        ("false", "b/text", false),
        ("printf v >", "b/text", false),
    ] {
        let output = sh(&case, &format!("EDITOR='{editor}' boltfs edit db {path}"));
        assert_eq!(output.stderr.contains("hint: the editor must wait"), has_hint, "{output}");
    }
}
