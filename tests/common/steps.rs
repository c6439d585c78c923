//! Fault injection with strace: kills, stops or fails a command at its system calls.

use super::case::{Case, Running};
use super::environment::new_command;
use super::mount::BARRIER;
use super::process::{WAIT_LIMIT, run, wait_until};
use super::temp::TempDir;

/// The system calls that create a new file.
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

/// One injected fault.
#[derive(Debug)]
pub struct Step {
    /// A description for messages.
    pub what: String,
    /// True if the process was killed, false if the call failed.
    pub is_kill: bool,
}

/// Runs `command` repeatedly, killing it or injecting EIO at a different system call each time.
/// After each run, `after` inspects the result and restores the initial state. The last run for
/// each kind of fault completes undisturbed. Commits save undo records, as they do by default.
///
/// Returns the number of injected faults.
#[track_caller]
pub fn at_each_step(command: &[&str], mut after: impl FnMut(&Step)) -> usize {
    let directory = TempDir::new("steps");
    let trace = directory.join("trace");
    let mut steps = 0;
    for call in CALLS {
        for (how, is_kill) in [("signal=KILL", true), ("error=EIO", false)] {
            for number in 1.. {
                assert!(number < 200, "too many calls of {call}");
                let what = format!("{how} at {call} {number}");
                let output = run(new_command("strace")
                    .env_remove("BOLTFS_UNDO")
                    .args(["-f", "-o"])
                    .arg(&trace)
                    .args(["-e", &format!("trace={call}")])
                    .args(["-e", &format!("inject={call}:{how}:when={number}")])
                    .args(command));
                let calls = std::fs::read_to_string(&trace).unwrap();
                let is_undisturbed =
                    !calls.contains("(INJECTED)") && !calls.contains("killed by SIGKILL");
                assert!(!is_undisturbed || output.is_success(), "{what}: {output}");
                after(&Step { what, is_kill });
                if is_undisturbed {
                    break;
                }
                steps += 1;
            }
        }
    }
    steps
}

/// Runs `boltfs` with `args` until one thread makes its `number`th `call`, and stops it there.
/// Returns the process and the ID of the stopped thread, or no ID if `boltfs` exited first.
#[track_caller]
pub fn stopped_at(case: &Case, call: &str, number: u32, args: &str) -> (Running, Option<String>) {
    let _ = std::fs::remove_file(case.join("trace"));
    let mut running = case.start(&format!(
        "strace -qq -f -o trace -e trace={call} -e inject={call}:signal=STOP:when={number} \\
         boltfs {args}"
    ));
    let mut stopped = None;
    wait_until("boltfs has stopped or ended", WAIT_LIMIT, || {
        let has_ended = !running.is_running();
        let trace = std::fs::read_to_string(case.join("trace")).unwrap_or_default();
        let line = trace.lines().find(|line| line.contains("stopped by SIGSTOP"));
        stopped = line.and_then(|line| Some(line.split(' ').next()?.to_owned()));
        stopped.is_some() || has_ended
    });
    (running, stopped)
}

/// Attaches strace to the mount daemon, and injects the fault `how` into the system calls `call`.
///
/// A set-user-id program that a traced process starts does not become root. So `fusermount3` cannot
/// unmount a traced mount of an ordinary user, and a test that unmounts one needs root.
pub fn inject(case: &Case, call: &str, how: &str) -> Running {
    let daemon = case.daemon();
    let strace = case
        .start(&format!("strace -f -p {daemon} -o trace -e trace={call} -e inject={call}:{how}"));
    case.sh_ok(&format!("{BARRIER}await_tracer {} {daemon}", strace.id()));
    strace
}
