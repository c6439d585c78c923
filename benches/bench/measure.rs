//! One measurement: the time that passes, and the processor time that the program and the server
//! use.

use nix::sys::resource::{UsageWho, getrusage};
use std::fs;
use std::io::Read;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};

/// The cost of one run of one contestant.
#[derive(Clone, Copy, Default)]
pub struct Sample {
    /// Seconds that passed.
    pub wall: f64,
    /// Seconds of processor time: of the programs run, and of the server.
    pub cpu: f64,
    /// Most bytes of anonymous memory that the server (or bbolt) had.
    pub memory: u64,
    /// Bytes that the programs run have read from a disk.
    pub read: u64,
}

fn children_cpu() -> f64 {
    let usage = getrusage(UsageWho::RUSAGE_CHILDREN).expect("getrusage");
    let seconds = |t: nix::sys::time::TimeVal| t.tv_sec() as f64 + t.tv_usec() as f64 / 1_000_000.0;
    seconds(usage.user_time()) + seconds(usage.system_time())
}

/// Returns the bytes that the ended child processes have read from a disk.
fn children_read() -> u64 {
    let usage = getrusage(UsageWho::RUSAGE_CHILDREN).expect("getrusage");
    usage.block_reads() as u64 * 512
}

/// Processor time of all threads of a process, in seconds.
fn process_cpu(pid: u32) -> f64 {
    let Ok(tasks) = fs::read_dir(format!("/proc/{pid}/task")) else {
        return 0.0;
    };
    let ns = tasks.filter_map(|task| {
        let text = fs::read_to_string(task.ok()?.path().join("schedstat")).ok()?;
        text.split(' ').next()?.parse::<u64>().ok()
    });
    ns.sum::<u64>() as f64 / 1e9
}

/// Anonymous memory of a process, in bytes.
pub fn anonymous(pid: u32) -> u64 {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default();
    let line = status.lines().find_map(|l| l.strip_prefix("RssAnon:"));
    let kb = line.and_then(|l| l.trim().trim_end_matches(" kB").parse::<u64>().ok());
    kb.unwrap_or(0) * 1024
}

/// Times `work`; `server` is the process whose time counts as well.
pub fn time(server: Option<u32>, work: impl FnOnce()) -> Sample {
    let cpu = || children_cpu() + server.map_or(0.0, process_cpu);
    let before = cpu();
    let read_before = children_read();
    let started = Instant::now();
    work();
    let wall = started.elapsed().as_secs_f64();
    let read = children_read() - read_before;
    Sample { wall, cpu: cpu() - before, memory: server.map_or(0, anonymous), read }
}

/// Like [`time`], and samples the peak memory of the server during `work`.
pub fn time_and_watch(server: u32, work: impl FnOnce()) -> Sample {
    let peak = &AtomicU64::new(0);
    let mut sample = std::thread::scope(|scope| {
        // The sender is dropped at the end of `work`, also if that panics.
        let (_working, end) = mpsc::channel::<()>();
        scope.spawn(move || {
            while end.recv_timeout(Duration::from_millis(2)) == Err(RecvTimeoutError::Timeout) {
                peak.fetch_max(anonymous(server), Ordering::Relaxed);
            }
        });
        time(Some(server), work)
    });
    sample.memory = peak.load(Ordering::Relaxed).max(sample.memory);
    sample
}

/// Runs a line of shell to its end. Its output goes through a pipe: grep and tar do less when
/// they see `/dev/null`.
pub fn sh(line: &str) {
    let mut child = Command::new("sh")
        .args(["-c", line])
        .env("LC_ALL", "C")
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .spawn()
        .expect("sh runs");
    let mut output = child.stdout.take().unwrap();
    let mut buffer = vec![0; 1 << 18];
    while output.read(&mut buffer).unwrap() > 0 {}
    let status = child.wait().expect("sh ends");
    // grep answers 1 for no match.
    assert!(matches!(status.code(), Some(0 | 1)), "{line}: {status}");
}

/// Returns the median, or NaN without values.
pub fn median(values: impl Iterator<Item = f64>) -> f64 {
    let mut values: Vec<f64> = values.collect();
    values.sort_by(f64::total_cmp);
    let n = values.len();
    match n % 2 {
        _ if n == 0 => f64::NAN,
        1 => values[n / 2],
        _ => (values[n / 2 - 1] + values[n / 2]) / 2.0,
    }
}
