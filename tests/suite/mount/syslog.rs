//! The messages of a mount daemon, on the terminal that started it and in syslog. The tests replace
//! /dev/log by their own socket.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::UnixDatagram;
use std::time::Duration;

use crate::common::case::Case;
use crate::common::process::{Output, needs_root, run};

/// Runs a bash script as root in the case's directory, in a mount namespace whose /dev/log is the
/// socket `log`.
#[track_caller]
fn sh(case: &Case, lines: &str) -> Output {
    let prelude = "
        mkdir devices
        mount --rbind /dev devices
        mount -t tmpfs none /dev
        for name in null zero fuse random urandom tty ptmx; do
            touch /dev/$name
            mount --bind devices/$name /dev/$name
        done
        touch /dev/log
        mount --bind log /dev/log
        await_free() { timeout 20 flock db true; }
    ";
    case.sh_in_namespace(&format!("{prelude}{lines}"))
}

/// A case with a syslog socket, which runs one script.
struct SyslogCase {
    case: Case,
    socket: UnixDatagram,
}

impl SyslogCase {
    fn new() -> SyslogCase {
        let case = Case::new();
        let socket = UnixDatagram::bind(case.join("log")).unwrap();
        fs::set_permissions(case.join("log"), fs::Permissions::from_mode(0o666)).unwrap();
        socket.set_read_timeout(Some(Duration::from_millis(300))).unwrap();
        SyslogCase { case, socket }
    }

    /// Runs a script, and returns the logged messages with `PID` in place of the process ID.
    #[track_caller]
    fn log_of(&self, lines: &str) -> Vec<String> {
        sh(&self.case, lines).expect_success();
        self.queued_messages()
    }

    /// Like [`log_of`](Self::log_of), for more messages than the socket's queue holds.
    fn log_while(&self, lines: &str) -> Vec<String> {
        std::thread::scope(|scope| {
            let script = scope.spawn(|| sh(&self.case, lines).expect_success());
            let mut log = Vec::new();
            while !script.is_finished() {
                log.extend(self.queued_messages());
            }
            [log, self.queued_messages()].concat()
        })
    }

    fn queued_messages(&self) -> Vec<String> {
        let mut buffer = [0; 65536];
        let datagrams = std::iter::from_fn(|| {
            let length = self.socket.recv(&mut buffer).ok()?;
            Some(String::from_utf8_lossy(&buffer[..length]).into_owned())
        });
        datagrams.map(|line| without_pid(&line)).collect()
    }
}

/// Returns a script that mounts `db`, runs `lines`, and waits for the daemon to exit.
fn until_daemon_exits(lines: &str) -> String {
    // Unlike its PID, the descriptors of a process are gone even while it is a zombie.
    format!(
        "boltfs db mnt
         pid=$(jq .pid mnt/.boltfs/info)
         {lines}
         while [ -e /proc/$pid/fd/0 ]; do sleep 0.02; done"
    )
}

fn without_pid(line: &str) -> String {
    let (before, rest) = line.split_once('[').expect("no PID in the message");
    let (pid, after) = rest.split_once(']').expect("no PID in the message");
    assert!(pid.parse::<u32>().is_ok(), "{line}");
    format!("{before}[PID]{after}")
}

// Proves T10.
#[test]
fn the_report_of_a_plain_unmount_is_in_syslog_as_root() {
    needs_root!();
    let syslog = SyslogCase::new();
    let db = syslog.case.db();
    let db = db.display();
    let log = syslog.log_of(
        "boltfs --no-strict db mnt 2> /dev/null
         echo new > mnt/b/k
         : > mnt/b/4913
         umount -i mnt
         await_free",
    );
    let mounted =
        format!("<30>boltfs[PID]: {db} is mounted on {}", syslog.case.join("mnt").display());
    let committed =
        format!("<29>boltfs[PID]: committed transaction 3 to {db}: 1 key added, 1 changed");
    let note = "<29>boltfs[PID]: warning: (not logged, ";
    assert_eq!(log[..2], [mounted, committed]);
    assert!(log.iter().any(|line| line.starts_with(note)), "{log:?}");
}

#[test]
fn syslog_gets_no_key_and_no_value_as_root() {
    needs_root!();
    let edit = "sed -i s/4567891/4567000/ mnt/hidden/hidden-1";
    for (options, lines, outcome) in [
        ("", format!("{edit}; boltfs umount --force mnt"), "committed"),
        ("--strict", format!("{edit}; umount -i mnt"), "NOT COMMITTED"),
        (
            "--strict",
            "touch mnt/hidden/hidden~; not boltfs commit mnt; umount -i mnt".into(),
            "NOT",
        ),
        ("", "rm mnt/hidden/*; umount -i mnt".into(), "committed"),
        (
            "",
            "setfattr -n user.bbolt.sequence -v 1 mnt/hidden; boltfs umount --force mnt".into(),
            "committed",
        ),
        ("", "exec 3>mnt/hidden/hidden-2; echo x >&3; kill $pid; await_free".into(), "cut off"),
        ("", "echo hidden >mnt/.boltfs/control || umount -i mnt".into(), "unknown command"),
        ("-vv", "cat mnt/hidden/hidden-1; umount -i mnt".into(), "debug"),
    ] {
        let syslog = SyslogCase::new();
        syslog.case.sh_ok(
            r#"for n in 1 2; do echo '{"card":12345678901234567891}' | boltfs put -p db hidden/hidden-$n; done
               boltfs sequence db hidden 9"#,
        );
        let script = until_daemon_exits(&lines).replacen("boltfs", &format!("boltfs {options}"), 1);
        let log = syslog.log_while(&script).join("\n");
        assert!(log.contains(outcome), "{lines}: {log}");
        assert!(!log.contains("hidden") && !log.contains("1234567890"), "{lines}: {log}");
        assert!(log.contains("(not logged") || outcome == "unknown command", "{lines}: {log}");
    }
}

// Proves T10.
#[test]
fn a_line_feed_in_a_path_stays_in_one_line_as_root() {
    needs_root!();
    let syslog = SyslogCase::new();
    let log = syslog.log_of(
        r#"name=$'db\nboltfs: forged'
           mv db "$name"
           boltfs "$name" mnt
           printf new > mnt/b/k
           boltfs umount mnt"#,
    );
    assert!(!log.is_empty());
    for line in &log {
        let starts = ["<30>boltfs[PID]: $'/", "<29>boltfs[PID]: committed"];
        assert!(starts.iter().any(|start| line.starts_with(start)), "{log:?}");
        assert!(line.contains(r"/db\nboltfs: forged'") && !line.contains('\n'), "{log:?}");
    }
}

// Proves T10.
#[test]
fn a_failed_commit_is_in_syslog_as_root() {
    needs_root!();
    let syslog = SyslogCase::new();
    let log = syslog
        .log_of(&until_daemon_exits("echo new > mnt/b/k; cp db other; mv other db; umount -i mnt"));
    let failed = log.iter().any(|line| {
        line.starts_with("<27>boltfs[PID]: error: NOT COMMITTED: another file was put")
    });
    assert!(failed, "{log:?}");
}

// Proves T10.
#[test]
fn a_warning_is_in_syslog_as_root() {
    needs_root!();
    let syslog = SyslogCase::new();
    // strace holds up the daemon just after it has reported the mount, when it redirects its input.
    let log = syslog.log_of(
        "strace -D -f -o /dev/null -e inject=?dup2,dup3:delay_exit=200000 boltfs db mnt
         echo nonsense > mnt/.boltfs/control || boltfs umount mnt",
    );
    let warned = log
        .iter()
        .any(|line| line.starts_with("<28>boltfs[PID]: warning: control: unknown command"));
    assert!(warned, "{log:?}");
}

#[test]
fn a_commit_through_control_is_in_syslog_once_as_root() {
    needs_root!();
    for verbose in ["", "-v"] {
        let syslog = SyslogCase::new();
        let log = syslog.log_of(&format!(
            "boltfs {verbose} db mnt
             echo '{verbose}new' > mnt/b/k
             echo commit > mnt/.boltfs/control
             boltfs umount mnt"
        ));
        let commits = log.iter().filter(|line| line.contains("committed transaction"));
        assert_eq!(commits.count(), 1, "{log:?}");
    }
}

#[test]
fn a_full_syslog_socket_does_not_block_as_root() {
    needs_root!();
    let syslog = SyslogCase::new();
    // With `-vv` each FUSE request is logged. These edits overflow the socket's queue, which holds
    // 10 messages by default, so a blocking send would hang the script.
    let log = syslog.log_of(
        "boltfs -vv db mnt 2> msgs
         for n in $(seq 50); do echo $n > mnt/b/$n; done
         boltfs umount mnt",
    );
    assert!(log.iter().any(|line| line.starts_with("<31>boltfs[PID]: debug: ")), "{log:?}");
}

#[test]
fn rust_log_overrides_the_verbose_option_as_root() {
    needs_root!();
    let syslog = SyslogCase::new();
    let log = syslog.log_of(
        "RUST_LOG=off boltfs -v db mnt
         printf x > mnt/b/k
         boltfs umount mnt",
    );
    // Only the mount and the commit are logged.
    assert_eq!(log.len(), 2, "{log:?}");
}

#[test]
fn rust_log_hides_no_warning() {
    let output = Case::rich().sh_ok("RUST_LOG=boltfs=error boltfs ls db b --from z --to a");
    assert!(output.stderr.contains("warning: no key is in the range"), "{output}");
}

#[test]
fn foreground_mounts_do_not_use_syslog_as_root() {
    needs_root!();
    let syslog = SyslogCase::new();
    let log = syslog.log_of("boltfs db mnt -- sh -c 'echo x > mnt/b/k'; boltfs umount mnt || true");
    assert_eq!(syslog.case.value("b", "k").as_deref().map(str::trim_end), Some("x"));
    assert!(log.is_empty(), "{log:?}");
}

// Proves T10.
#[test]
fn the_report_goes_to_the_starting_terminal() {
    let case = Case::new();
    let line = until_daemon_exits("echo new > mnt/b/k; fusermount3 -u mnt");
    let output = run(case.command("script").args(["-qec", &line, "msgs"])).expect_success();
    let printed = fs::read_to_string(case.join("msgs")).unwrap();
    assert!(printed.contains("boltfs: committed transaction 3"), "{printed:?} {output}");
    // If `boltfs umount` prints the report, the daemon does not repeat it.
    let line = until_daemon_exits("echo newer > mnt/b/k; boltfs umount mnt");
    run(case.command("script").args(["-qec", &line, "msgs"])).expect_success();
    let printed = fs::read_to_string(case.join("msgs")).unwrap();
    assert_eq!(printed.matches("committed transaction").count(), 1, "{printed:?}");
}
