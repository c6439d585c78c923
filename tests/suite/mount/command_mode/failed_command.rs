//! The edits of a command that fails.

use crate::common::case::Case;
use crate::common::process::Output;

/// Runs a failing command on a terminal, and types `answer` at the prompt.
fn fail_at_a_terminal(case: &Case, answer: &str) -> Output {
    case.sh(&format!(
        r#"
        command='printf new > mnt/b/new; rm mnt/b/k; exit 3'
        # A FIFO that is also open for writing never gives the terminal an end of file.
        mkfifo keyboard
        exec 3<> keyboard
        script -qfec "boltfs db mnt -- sh -c '$command'" screen <&3 &
        until grep -qsF 'later [k]?' screen || ! kill -0 $!; do sleep 0.05; done
        echo {answer} >&3
        wait $!"#
    ))
}

// Proves T29.
#[test]
fn the_prompt_on_a_terminal_can_commit() {
    let case = Case::new();
    let output = fail_at_a_terminal(&case, "c");
    // tests/messages has no terminal, so the question and its outcomes are checked here.
    for message in [
        "the command ended with exit status 3, and 2 changes to db are pending",
        "  deleted b/k, added b/new",
        "committed transaction 3",
    ] {
        assert!(output.text().contains(message), "{message}: {output}");
    }
    assert_eq!(output.code(), Some(3), "{output}");
    assert_eq!(case.value("b", "new").as_deref(), Some("new"));
    assert_eq!(case.value("b", "k"), None);
}

// Proves T29.
#[test]
fn the_prompt_on_a_terminal_can_discard() {
    let case = Case::new();
    let output = fail_at_a_terminal(&case, "d");
    assert!(output.text().contains("discarded 2 changes"), "{output}");
    assert_eq!(output.code(), Some(3), "{output}");
    assert_eq!(case.value("b", "k").as_deref(), Some("value"));
    assert!(!case.join("db.boltfs-journal").exists());
}

// Proves T29.
#[test]
fn the_prompt_on_a_terminal_can_keep_the_edits() {
    let case = Case::new();
    let output = fail_at_a_terminal(&case, "k");
    assert!(output.text().contains("nothing was committed"), "{output}");
    assert_eq!(output.code(), Some(125), "{output}");
    assert_eq!(case.value("b", "k").as_deref(), Some("value"));
    case.sh_ok("boltfs --recover db mnt; cat mnt/b/new; boltfs umount mnt");
    assert_eq!(case.value("b", "new").as_deref(), Some("new"));
    assert_eq!(case.value("b", "k"), None);
}

// Proves T29.
#[test]
fn a_closed_terminal_keeps_the_edits() {
    let case = Case::new();
    let running = case.start("boltfs db mnt -- sh -c 'echo new > mnt/b/k; exec sleep 600'");
    case.await_mounted();
    case.sh_ok("until grep -q new mnt/b/k; do sleep 0.05; done");
    // The kernel sends SIGHUP to the process group when its terminal closes.
    running.signal_group("HUP");
    let (status, stderr) = running.end();
    assert_eq!(status, 125, "{stderr}");
    let journal = case.join("db.boltfs-journal");
    for part in ["safe in db.boltfs-journal\n", ": boltfs --recover db mnt\n"] {
        assert!(stderr.contains(part), "{stderr}");
    }
    assert!(case.mount_entry().is_none() && !case.is_locked());
    assert_eq!(case.value("b", "k").as_deref(), Some("value"));
    case.sh_ok("boltfs --recover db mnt; boltfs umount mnt");
    assert_eq!(case.value("b", "k").as_deref(), Some("new"));

    // Without edits, no journal is kept.
    let running = case.start("boltfs db mnt -- sleep 600");
    running.await_program("sleep");
    running.signal_group("HUP");
    let (_, stderr) = running.end();
    assert!(stderr.contains("nothing to discard"), "{stderr}");
    assert!(!journal.exists());
}
