//! `boltfs edit`.

use std::fs;

use crate::common::case::{Case, assert_failed};
use crate::common::process::Output;

const JSON: &str = r#"{"id":9223940723929199765,"name":"x"}"#;

/// An editor that makes a typo in its first run, and corrects it in the second.
const TYPO_THEN_FIX: &str = r#"if [ -e ran ]; then sed -i 's/"y$/"y"/' "$1"
    else touch ran; sed -i 's/"x"/"y/' "$1"; fi"#;

/// Runs `boltfs edit ARGS` at a terminal, with the script `editor` and the answers `typed`.
fn edit_at_a_terminal(case: &Case, editor: &str, args: &str, typed: &str) -> Output {
    fs::write(case.join("editor"), editor).unwrap();
    let output = case.sh(&format!(
        "rm -f ran; mkdir -p tmp; export TMPDIR=$PWD/tmp EDITOR='sh editor'
         printf '{typed}' | script -qec 'boltfs edit {args}' /dev/null"
    ));
    assert_eq!(fs::read_dir(case.join("tmp")).unwrap().count(), 0);
    output
}

// Proves U51.
#[test]
fn a_typo_can_be_corrected_in_the_editor() {
    for (options, typed) in [("", r"\n"), ("--strict", r"e\n")] {
        let case = Case::rich();
        let args = format!("{options} db b/json");
        let output = edit_at_a_terminal(&case, TYPO_THEN_FIX, &args, typed).expect_success();
        assert!(output.text().contains("Edit again"), "{output}");
        assert_eq!(output.text().contains("commit [c]"), options.is_empty());
        assert_eq!(case.value("b", "json"), Some(JSON.replace('x', "y")));
    }
}

// Proves U51.
#[test]
fn a_typo_can_be_discarded_or_kept_for_later() {
    let case = Case::rich();
    for typed in [r"d\n", r"k\n"] {
        let output = edit_at_a_terminal(&case, TYPO_THEN_FIX, "db b/json", typed);
        assert_eq!(output.code(), Some(125), "{output}");
        assert_eq!(case.value("b", "json").as_deref(), Some(JSON));
    }
    case.sh_ok("EDITOR='sh editor' boltfs edit --recover db b/json");
    assert_eq!(case.value("b", "json"), Some(JSON.replace('x', "y")));
}

// Proves U51.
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

// Proves U51.
#[test]
fn a_failed_editor_and_an_unsaved_key_change_nothing() {
    let case = Case::cluster();
    let before = fs::read(case.db()).unwrap();
    fs::write(case.join("fails"), "echo x >\"$1\"; exit 3").unwrap();
    let failed = case.sh("EDITOR='sh fails' boltfs edit db cluster/clusterVersion");
    assert_failed(&failed, 3, "discarded");
    case.sh_ok("export EDITOR=true; boltfs edit db cluster/new; boltfs edit db /new/key");
    for (path, reason) in
        [("none/k", "no bucket"), ("cluster", "is a bucket"), ("cluster/a%b", "%25")]
    {
        let output = case.sh(&format!("EDITOR='touch ran' boltfs edit db {path}"));
        assert_failed(&output, 125, reason);
    }
    assert!(!case.join("ran").exists() && !case.join("db.boltfs-journal").exists());
    assert!(fs::read(case.db()).unwrap() == before);

    case.sh_ok("printf v >value; EDITOR='cp value' boltfs edit db cluster/new");
    assert_eq!(case.value("cluster", "new").as_deref(), Some("v"));
}

// Proves U51.
#[test]
fn a_closed_terminal_keeps_the_saved_text() {
    let case = Case::rich();
    fs::write(case.join("hangs-up"), "echo new >\"$1\"; kill -HUP $$").unwrap();
    assert_failed(&case.sh("EDITOR='sh hangs-up' boltfs edit db b/line"), 125, "--recover");
    case.sh_ok("EDITOR=true boltfs edit --recover db b/line");
    assert_eq!(case.value("b", "line").as_deref(), Some("new\n"));
}

// Proves U51.
#[test]
fn the_plaintext_of_an_encrypted_object_stays_in_memory() {
    let keys = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/encryption.yaml");
    let edit = "EDITOR='stat -f -c %T' boltfs edit db /registry/configmaps/shop/app";
    let output =
        Case::cluster().sh_ok(&format!("TMPDIR=$PWD/none {edit} --encryption-config '{keys}'"));
    assert_eq!(output.text(), "tmpfs\n");
}
