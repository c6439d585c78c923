//! The progress line of bulk edits, at a pseudo-terminal. Each test holds a command back until the line
//! is due, so that the speed of the machine does not matter.

use std::fs::{self, File};
use std::io::{BufRead, BufReader, Write};

use rustix::fs::{Mode, OFlags};
use rustix::pty::{OpenptFlags, openpt, ptsname, unlockpt};

use crate::common::case::Case;
use crate::common::{Node, Oracle};

const KEYS: usize = 5000;
/// The start of each progress line, and of its erasure.
const ERASE: &str = "\r\x1b[K";

/// Returns a case whose bucket `log` has the keys of the file `paths`. The file `lines` changes them.
fn log() -> Case {
    let case = Case::new().with_undo_records();
    case.sh_ok(&format!(
        r#"rm db; seq -f log/entry-of-the-log-%05g {KEYS} >paths
           sed 's/.*/{{"path":"&","text":"new"}}/' paths >lines
           sed 's/new/old/' lines | boltfs load db"#
    ));
    case
}

/// Runs `line` at a terminal. Returns the output, which the file `screen` has meanwhile.
fn at_terminal(case: &Case, line: &str) -> String {
    fs::write(case.join("line"), line).unwrap();
    case.sh_ok("script -qefc 'bash line' screen").text()
}

/// Returns a command that prints `file`, and then blank lines until the screen shows progress.
fn until_shown(file: &str) -> String {
    format!("{{ cat {file}; until grep -q reading screen; do echo; sleep 0.1; done; }}")
}

/// Returns a prefix for a command, which delays its first `call` on `file` until a line is due.
fn delaying(call: &str, file: &str) -> String {
    format!("strace -o trace -P \"$PWD/{file}\" -e inject={call}:delay_enter=700ms:when=1")
}

/// Asserts that `screen` has progress lines with these starts, in this order, and that none remains.
#[track_caller]
fn assert_shows(screen: &str, starts: &[&str]) {
    let mut lines = screen.split(ERASE);
    for start in starts {
        assert!(lines.any(|line| line.starts_with(start)), "no {start:?} in {screen:?}");
    }
    let last = lines.last();
    assert!(last.is_some_and(|it| it.is_empty() || it.starts_with("boltfs: ")), "{screen:?}");
}

// Proves U900.
#[test]
fn load_shows_each_phase() {
    let case = log();
    let screen = at_terminal(&case, &format!("{} boltfs load db lines", delaying("read", "lines")));
    let phases = [
        "reading lines: 100 %",
        "staging edits to db: 20 %",
        "reviewing edits to db: 1024 entries",
        "writing db: ",
        "saving the undo record of db: ",
    ];
    assert_shows(&screen, &phases);
    assert_eq!(case.value("log", "entry-of-the-log-05000").as_deref(), Some("new"));
}

// Proves U900.
#[test]
fn undo_shows_each_phase_and_names_the_saving_of_its_record() {
    let case = log();
    let record = case.sh_ok("boltfs rm -r db log; echo .local/state/boltfs/2-*.undo").text();
    let line = format!("{} boltfs undo db 2", delaying("mmap", record.trim_end()));
    let screen = at_terminal(&case, &line);
    let phases = [
        "preparing the undo in db: 1024 entries",
        "comparing db: 20 %",
        "writing db: ",
        "saving the undo record of db: ",
    ];
    assert_shows(&screen, &phases);
    assert!(!screen.contains("copying"), "{screen:?}");
    assert_eq!(case.value("log", "entry-of-the-log-05000").as_deref(), Some("old"));
}

// Proves U900.
#[test]
fn a_dry_run_from_a_pipe_shows_each_phase() {
    let screen =
        at_terminal(&log(), &format!("{} | boltfs load -n db >list", until_shown("lines")));
    assert_shows(&screen, &["reading standard input: ", "staging edits", "reviewing edits"]);
    assert!(screen.contains(" KiB \r"), "{screen:?}");
}

// Proves U900.
#[test]
fn rm_shows_each_phase() {
    for (glob, search) in
        [("", "searching db: 20 %"), ("--glob 'log/*'", "searching db: 1024 entries")]
    {
        let case = log();
        let line = format!("{} | boltfs rm db {glob} --files-from -", until_shown("paths"));
        let phases = ["reading standard input: ", search, "staging edits", "reviewing edits"];
        assert_shows(&at_terminal(&case, &line), &phases);
        let content = Oracle::shared().dump(&case.db()).unwrap();
        assert!(matches!(&content.nodes[&b"log"[..]], Node::Bucket(log) if log.nodes.is_empty()));
    }
}

// Proves U900.
#[test]
fn dump_shows_progress_only_for_a_regular_file() {
    let case = log();
    // The first value fills the output buffer.
    case.sh_ok("head -c 1M /dev/zero | boltfs put --force db log/a; touch out; mkfifo pipe");
    let screen = at_terminal(&case, &format!("{} boltfs dump db >out", delaying("write", "out")));
    assert_shows(&screen, &["dumping db: 20 %"]);
    let line =
        format!("cat pipe >piped & {} boltfs dump db >pipe; wait", delaying("write", "pipe"));
    assert!(!at_terminal(&case, &line).contains("dumping"));
    let line = "strace -o trace -e inject=write:delay_enter=700ms:when=1 boltfs dump db";
    assert!(!at_terminal(&case, line).contains("dumping"));
    case.sh_ok("cmp out piped");
}

// Proves U900.
#[test]
fn no_line_goes_to_a_file_or_disturbs_typed_input() {
    let case = log();
    let output = case.sh_ok(&format!("{} boltfs load -n db lines", delaying("read", "lines")));
    assert!(!output.stderr.contains('\r'), "{output}");

    // script(1) can lose a part of a long input.
    let master = openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC).unwrap();
    unlockpt(&master).unwrap();
    let flags = OFlags::RDWR | OFlags::NOCTTY | OFlags::CLOEXEC;
    let slave =
        rustix::fs::open(ptsname(&master, Vec::new()).unwrap(), flags, Mode::empty()).unwrap();
    let line = "stty -echo; exec strace -o trace -P $(tty) \
        -e inject=read:delay_enter=700ms:when=1 boltfs load db";
    let mut load = case.command("bash");
    load.args(["-c", line]).stdin(slave.try_clone().unwrap()).stderr(slave);
    let mut child = load.spawn().unwrap();
    drop(load);
    let mut keyboard = File::from(master);
    let mut screen = BufReader::new(keyboard.try_clone().unwrap()).lines().map(Result::unwrap);
    assert!(screen.any(|line| line.contains("Ctrl-D")));
    keyboard.write_all(&fs::read(case.join("lines")).unwrap()).unwrap();
    keyboard.write_all(b"\x04").unwrap();
    let next_line = screen.next().unwrap();
    assert!(!next_line.contains("reading"), "{next_line:?}");
    assert!(child.wait().unwrap().success());
    assert_eq!(case.value("log", "entry-of-the-log-05000").as_deref(), Some("new"));
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_slow_write_is_not_blamed_on_the_check() {
    let case = log();
    // A file of this size is checked by the commit, which has one leaf to read.
    let output = case.sh_ok(
        "head -c 17M /dev/zero | boltfs put --force db log/a; boltfs rm --glob db 'log/*'
         strace -o trace -e inject=fdatasync:delay_enter=3s:when=1 boltfs load db lines",
    );
    assert!(!output.stderr.contains("all of a database is read"), "{output}");
    assert!(output.stderr.contains("5000 keys added"), "{output}");
}
