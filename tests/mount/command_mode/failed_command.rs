//! What becomes of the edits of a command that did not end well.

use crate::common::case::Case;
use crate::common::process::{Output, run};

/// Runs a command that fails in a mount, at a terminal, where somebody types `answer` when asked.
fn at_a_terminal(case: &Case, answer: &str) -> Output {
    let line = format!(
        "{{ for n in $(seq 300); do grep -q 'later .k..' said && break; sleep 0.1; done; \
         echo {answer}; sleep 1; }} |
         script -qfec \"boltfs db mnt -- sh -c 'printf new > mnt/b/new; rm mnt/b/k; exit 3'\" said"
    );
    run(case.command("bash").args(["-c", &line]))
}

// Proves T29.
#[test]
fn a_person_at_a_terminal_is_asked() {
    let case = Case::new();
    let output = at_a_terminal(&case, "c");
    // tests/messages has no terminal, so the question and its outcomes are checked here.
    for said in [
        "the command ended with exit status 3, and 2 changes to ",
        " are pending: deleted b/k, added b/new.",
        "committed transaction 3",
    ] {
        assert!(output.text().contains(said), "{said}: {output}");
    }
    assert_eq!(output.code(), Some(3), "{output}");
    assert_eq!(case.value("b", "new").as_deref(), Some("new"));
    assert_eq!(case.value("b", "k"), None);

    let case = Case::new();
    let output = at_a_terminal(&case, "d");
    assert!(output.text().contains("discarded 2 changes"), "{output}");
    assert_eq!(output.code(), Some(3), "{output}");
    assert_eq!(case.value("b", "k").as_deref(), Some("value"));
    assert!(!case.join("db.boltfs-journal").exists());

    let case = Case::new();
    let output = at_a_terminal(&case, "k");
    assert!(output.text().contains("nothing was committed"), "{output}");
    assert_eq!(output.code(), Some(125), "{output}");
    assert_eq!(case.value("b", "k").as_deref(), Some("value"));
    case.sh("boltfs --recover db mnt; cat mnt/b/new; boltfs umount mnt")
        .expect_success();
    assert_eq!(case.value("b", "new").as_deref(), Some("new"));
    assert_eq!(case.value("b", "k"), None);
}

// Proves T29.
#[test]
fn a_closed_terminal_keeps_the_edits() {
    let case = Case::new();
    let running = case.start(
        "env --default-signal=HUP boltfs db mnt -- sh -c 'echo new > mnt/b/k; exec sleep 600'",
    );
    case.await_mounted();
    case.sh("until grep -q new mnt/b/k; do sleep 0.05; done")
        .expect_success();
    // As the kernel tells a process group whose terminal is gone.
    running.signal_group("HUP");
    let (status, said) = running.end();
    assert_eq!(status, 125, "{said}");
    let journal = case.join("db.boltfs-journal");
    let kept = format!("safe in {}: mount again with --recover", journal.display());
    assert!(said.contains(&kept), "{said}");
    assert!(case.mount_entry().is_none() && !case.is_locked());
    assert_eq!(case.value("b", "k").as_deref(), Some("value"));
    case.sh("boltfs --recover db mnt; boltfs umount mnt")
        .expect_success();
    assert_eq!(case.value("b", "k").as_deref(), Some("new"));

    // Where nothing was edited there is nothing to keep.
    let running = case.start("env --default-signal=HUP boltfs db mnt -- sleep 600");
    running.await_program("sleep");
    running.signal_group("HUP");
    let (_, said) = running.end();
    assert!(said.contains("nothing to discard"), "{said}");
    assert!(!journal.exists());
}
