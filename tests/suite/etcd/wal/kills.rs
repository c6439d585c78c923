//! Kills boltfs at chosen system calls while it replaces a data directory.

use std::fs;
use std::path::Path;

use crate::common::environment::new_command;
use crate::common::process::run;
use crate::etcd::support::data_dirs::copy_directory;

/// The system calls with which a replacement changes the disk.
const CALLS: [&str; 5] =
    ["pwrite64", "?unlink,unlinkat", "fdatasync", "fsync", "rename,renameat,renameat2"];

/// Runs boltfs with `args` repeatedly, and kills it at a different system call each time.
/// Before each run, `work` is a fresh copy of `data`. `check` is called after each kill, with a
/// description of it for messages.
pub fn at_each_call(data: &Path, work: &Path, args: &[&str], mut check: impl FnMut(&str)) {
    for call in CALLS {
        for number in 1.. {
            assert!(number < 200, "too many calls of {call}");
            copy_directory(data, work);
            let output = run(new_command("strace")
                .env_remove("BOLTFS_UNDO")
                .args(["-f", "-e", &format!("trace={call}")])
                .args(["-e", &format!("inject={call}:signal=KILL:when={number}")])
                .arg(env!("CARGO_BIN_EXE_boltfs"))
                .args(args));
            if output.is_success() {
                fs::remove_dir_all(work).unwrap();
                break;
            }
            assert!(output.stderr.contains("killed by SIGKILL"), "{output}");
            check(&format!("killed at {call} {number}"));
            fs::remove_dir_all(work).unwrap();
        }
    }
}
