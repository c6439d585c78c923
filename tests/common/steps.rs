//! A command that is killed, stopped, or meets an error, at each system call of a kind.

use std::process::Command;

use super::case::{Case, Running};
use super::process::{PATIENCE, run, wait_until};
use super::temp::TempDir;

/// The calls by which a new file comes into being.
const CALLS: [&str; 8] = [
    "pwrite64",
    "ftruncate",
    "fdatasync",
    "fsync",
    "linkat",
    "rename,renameat,renameat2",
    "unlink",
    "fchmod",
];

/// One run that did not go through.
#[derive(Debug)]
pub struct Step {
    /// For messages.
    pub what: String,
    /// The process was killed; otherwise the call failed.
    pub is_kill: bool,
}

/// Runs `command` again and again: each time another system call kills it, or fails. `after` looks
/// at what is left, and puts everything back. The last runs go through.
///
/// Returns how many did not.
#[track_caller]
pub fn at_each_step(command: &[&str], mut after: impl FnMut(&Step)) -> usize {
    let directory = TempDir::new("steps");
    let trace = directory.join("trace");
    let mut steps = 0;
    for call in CALLS {
        for (how, is_kill) in [("signal=KILL", true), ("error=EIO", false)] {
            for number in 1.. {
                assert!(number < 200, "it never ends");
                let what = format!("{how} at {call} {number}");
                let output = run(Command::new("strace")
                    .args(["-f", "-o"])
                    .arg(&trace)
                    .args(["-e", &format!("trace={call}")])
                    .args(["-e", &format!("inject={call}:{how}:when={number}")])
                    .args(command));
                let said = std::fs::read_to_string(&trace).expect("strace writes what it saw");
                let is_through =
                    !said.contains("(INJECTED)") && !said.contains("killed by SIGKILL");
                assert!(!is_through || output.is_success(), "{what}: {output}");
                after(&Step { what, is_kill });
                if is_through {
                    break;
                }
                steps += 1;
            }
        }
    }
    steps
}

/// Runs `boltfs` with `args` under strace until its system call `call` is made for the `number`th
/// time by one thread, or it ends. Returns the process, and the number of what is stopped there.
#[track_caller]
pub fn stopped_at(case: &Case, call: &str, number: u32, args: &str) -> (Running, Option<String>) {
    let _ = std::fs::remove_file(case.join("trace"));
    let mut running = case.start(&format!(
        "strace -qq -f -o trace -e trace={call} -e inject={call}:signal=STOP:when={number} \\
         boltfs {args}"
    ));
    let mut stopped = None;
    wait_until("boltfs has stopped or ended", PATIENCE, || {
        let has_ended = !running.is_running();
        let trace = std::fs::read_to_string(case.join("trace")).unwrap_or_default();
        let mut lines = trace.lines();
        let line = lines.find(|line| line.contains("stopped by SIGSTOP"));
        stopped = line.and_then(|line| Some(line.split(' ').next()?.to_owned()));
        stopped.is_some() || has_ended
    });
    (running, stopped)
}
