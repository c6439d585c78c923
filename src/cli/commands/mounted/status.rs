//! `boltfs status [MNT]`: lists the mounts and their pending changes.

use std::io::{self, Write};
use std::path::Path;
use std::time::Duration;

use serde_json::{Value, json};

use super::connect::{self, ForeignMount, NoAnswer};
use crate::cli::exit::{FAILURE, SUCCESS};
use crate::fs::overlay::diff::pending::{self, ShownChange};
use crate::fs::program::ClusterInfo;
use crate::fs::vfs::Info;
use crate::fs::vfs::options::Mode;
use crate::host::command_line::CommandLine;
use crate::host::failure::{Failure, Result};
use crate::host::mount::mountinfo::{self, Mount};
use crate::host::mount::mountpoint::no_table;
use crate::host::process::timeout::NOTICE_DELAY;
use crate::host::terminal::message::Note;
use crate::host::terminal::printer::Style;
use crate::host::terminal::stdout::{self, printed};
use crate::host::text::plural::count;
use crate::host::text::quote::Quotable;
use crate::host::text::size::size;
use crate::host::text::visible::line;
use crate::mount::control::client::Client;
use crate::mount::control::protocol::ChangesQuery;
use crate::mount::control::protocol::MountStatus;
use crate::ops::diff::list::{self, MAX_LISTED};

/// The file that lists the edits, relative to the mount point.
const PENDING: &str = ".boltfs/pending";

/// Journals of at least this many bytes are reported.
const LONG_JOURNAL: u64 = 64 << 20;

/// With fewer free bytes than this, edits that need disk space fail.
const MIN_FREE_SPACE: u64 = 128 << 10;

/// Returns the free bytes on the disk that the mount at `point` commits to.
fn free_space(point: &Path) -> Option<u64> {
    let stats = rustix::fs::statvfs(point).ok()?;
    let blocks = if rustix::process::geteuid().is_root() { stats.f_bfree } else { stats.f_bavail };
    Some(blocks.saturating_mul(stats.f_frsize))
}

/// Returns the mount at `path`, or all boltfs mounts.
fn select_mounts(path: Option<&Path>) -> Result<Vec<Mount>> {
    if let Some(path) = path {
        return Ok(vec![connect::mount_at(path, "status")?]);
    }
    let mut table = mountinfo::table().map_err(|e| no_table(&e))?;
    table.retain(Mount::is_ours);
    Ok(table)
}

/// Prints `.boltfs/info` and the pending changes of these mounts, as a JSON array. Returns the exit
/// status: 1 if a mount does not answer, which then has an `error`.
fn run_json(mounts: &[Mount]) -> Result<u8> {
    let mut status = SUCCESS;
    let mut states = Vec::new();
    for mount in mounts {
        match request_all_changes(mount) {
            Ok(state) => states.push(state),
            Err(e) => {
                status = FAILURE;
                states.push(json!({
                    "mountpoint": mount.point.to_string_lossy(),
                    "database": mount.source.to_string_lossy(),
                    "error": e.into_failure(mount).to_string(),
                }));
            }
        }
    }
    stdout::print(&format!("{:#}\n", Value::Array(states)))?;
    Ok(status)
}

/// Prints the state of the mount at `path`, or of all boltfs mounts. Returns the exit status: 1 if
/// a mount does not answer.
pub fn run_status(path: Option<&Path>, as_json: bool) -> Result<u8> {
    let mounts = select_mounts(path)?;
    if as_json {
        return run_json(&mounts);
    }
    // Buffer the output and print it at once. Writing to memory cannot fail.
    let mut out = Vec::new();
    if mounts.is_empty() {
        let _ = writeln!(out, "No database is mounted by boltfs.");
    }
    let style = Style::of(&io::stdout());
    let mut status = SUCCESS;
    // In a list of all mounts, a daemon that hangs must not hide the others.
    let lists_all = path.is_none();
    let timeout = lists_all.then_some(NOTICE_DELAY);
    for (number, mount) in mounts.iter().enumerate() {
        if number > 0 {
            let _ = writeln!(out);
        }
        match request_status(mount, timeout) {
            Ok(answer) => {
                let _ = print_status(&mut out, style, mount, &answer);
            }
            Err(NoAnswer::Foreign(owner)) if lists_all => {
                let _ = print_foreign(&mut out, mount, owner);
            }
            Err(e) if !lists_all => return Err(e.into_failure(mount)),
            // Continue with the other mounts.
            Err(e) => {
                out.extend(style.render(Some(""), &e.into_failure(mount).into()).into_bytes());
                status = FAILURE;
            }
        }
    }
    let mut stdout = io::stdout().lock();
    printed(stdout.write_all(&out).and_then(|()| stdout.flush()))?;
    Ok(status)
}

fn request_status(
    mount: &Mount,
    timeout: Option<Duration>,
) -> std::result::Result<MountStatus, NoAnswer> {
    request(mount, timeout, |client| client.status(MAX_LISTED))
}

/// Returns `.boltfs/info` with the additional key `changes`.
fn request_all_changes(mount: &Mount) -> std::result::Result<Value, NoAnswer> {
    request(mount, Some(NOTICE_DELAY), |client| {
        let mut state = serde_json::to_value(client.status(0)?.info)?;
        // The mount is alive. It streams the changes, which may be millions.
        client.give_up_after(None)?;
        let mut changes = Vec::new();
        client.changes(ChangesQuery::default(), &mut |change, _| {
            changes.push(change.clone());
            Ok(())
        })?;
        state["changes"] = changes.into();
        Ok(state)
    })
}

fn request<T>(
    mount: &Mount,
    timeout: Option<Duration>,
    send: impl FnOnce(&mut Client) -> io::Result<T>,
) -> std::result::Result<T, NoAnswer> {
    let fallback_advice = || Note::hint(format!("see {}", mount.point.join(PENDING).maybe_quote()));
    let mut client = connect::try_connect(mount, timeout, &fallback_advice)?;
    client.give_up_after(timeout).and_then(|()| send(&mut client)).map_err(|e| match e.kind() {
        io::ErrorKind::WouldBlock => NoAnswer::Silent,
        _ => NoAnswer::Other(Failure::new(
            format!(
                "the process that serves {} did not send its status: {}",
                mount.point.maybe_quote(),
                connect::describe_error(&e)
            ),
            fallback_advice(),
        )),
    })
}

fn print_foreign(out: &mut dyn Write, mount: &Mount, owner: ForeignMount) -> io::Result<()> {
    let point = mount.point.maybe_quote();
    let database = mount.source.maybe_quote();
    writeln!(out, "{database} is mounted on {point}")?;
    writeln!(out, "  It {}.", owner.describe())
}

/// Prints the status that the daemon of `mount` has sent.
fn print_status(
    out: &mut dyn Write,
    style: Style,
    mount: &Mount,
    status: &MountStatus,
) -> io::Result<()> {
    let point = mount.point.maybe_quote();
    let database = mount.source.maybe_quote();
    writeln!(out, "{database} is mounted on {point}")?;
    print_mount(out, &status.info)?;
    let is_writable = !status.info.has_mode(Mode::ReadOnly);
    if let Some(free) = free_space(&mount.point)
        && is_writable
        && free < MIN_FREE_SPACE
    {
        let free = size(free);
        writeln!(
            out,
            "  the disk is full, {free} free: new content is refused until there is space"
        )?;
        writeln!(out, "  rm and rmdir work, and a commit uses free pages of the database")?;
    }
    if let Some(why) = &status.no_prefetch {
        writeln!(out, "  small files are not read ahead: {}", line(why))?;
    }
    for place in status.damage.iter().take(MAX_LISTED) {
        writeln!(out, "  damage: {}", line(place))?;
    }
    if !status.damage.is_empty() {
        let full_list = mount.point.join(".boltfs/damage");
        writeln!(out, "  full list: {}", full_list.maybe_quote())?;
    }
    for key in status.lost.iter().take(MAX_LISTED) {
        let key = line(key);
        writeln!(out, "  lost: what was written to {key} cannot be read back from the journal")?;
    }
    if !status.lost.is_empty() {
        writeln!(out, "  commits are refused until that is written again or removed")?;
    }
    print_pending(out, style, mount, status)
}

/// Prints how the database is mounted, and what was committed.
fn print_mount(out: &mut dyn Write, info: &Info) -> io::Result<()> {
    let mut parts = vec![line(&info.mode).into_owned()];
    if info.raw {
        parts.push("raw".to_owned());
    }
    parts.push(format!("transaction {}", info.txid));
    if let Some(since) = format_mount_time(&info.started) {
        parts.push(since);
    }
    parts.push(format!("boltfs pid {}", info.pid));
    writeln!(out, "  {}", parts.join(", "))?;
    if let Some(newer) = info.newer {
        let meta = info.meta;
        let commit = if info.has_mode(Mode::ReadOnly) { "" } else { ": a commit gives it up" };
        writeln!(
            out,
            "  the older state, of meta page {meta}; transaction {newer} is newer{commit}"
        )?;
    }
    if let Some(etcd) = &info.etcd {
        writeln!(
            out,
            "  etcd's keys are in {}: {}",
            Path::new(&info.mountpoint).join(&etcd.directory).join("").maybe_quote(),
            line(&summarize_etcd(etcd))
        )?;
        if let Some(by) = etcd.raised_by {
            writeln!(
                out,
                "  the commit raises its revision by {by} and has etcd compact all older ones"
            )?;
        }
    }
    if let Some(output) = &info.output {
        writeln!(out, "  commits into {}", line(output))?;
    }
    let journal = info.journal.as_deref().map(Path::new);
    let metadata = journal.and_then(|journal| journal.metadata().ok());
    let journal_len = metadata.map_or(0, |metadata| metadata.len());
    if journal_len >= LONG_JOURNAL {
        writeln!(out, "  its journal has {}: a commit or a discard empties it", size(journal_len))?;
    }
    if let Some(txid) = info.committed {
        writeln!(out, "  committed since: up to transaction {txid}")?;
    }
    Ok(())
}

/// Summarizes the etcd state of the database.
fn summarize_etcd(info: &ClusterInfo) -> String {
    let mut parts = vec![format!("revision {}", info.revision)];
    if let Some(keys) = info.keys {
        parts.push(format!("{keys} keys"));
    }
    if let Some(oldest) = info.oldest_revision {
        parts.push(format!("the oldest is .etcd@{oldest}/"));
    }
    for alarm in &info.alarms {
        parts.push(format!("alarm {alarm}"));
    }
    if info.auth {
        parts.push("authentication enabled".to_owned());
    }
    parts.join(", ")
}

/// Prints the pending changes, and the commands that apply to them.
fn print_pending(
    out: &mut dyn Write,
    style: Style,
    mount: &Mount,
    status: &MountStatus,
) -> io::Result<()> {
    let info = &status.info;
    if info.pending == 0 {
        return writeln!(out, "Nothing is pending.");
    }
    let changes: Vec<ShownChange> = status.changes.iter().filter_map(pending::from_json).collect();
    let full_list = mount.point.join(PENDING).maybe_quote().to_string();
    out.write_all(list::format_pending(&changes, info.pending, &full_list).as_bytes())?;
    let will_commit = info.has_mode(Mode::ReadWrite) || info.has_mode(Mode::Output);
    if info.journal.is_none() && will_commit {
        writeln!(out, "No journal could be written: these changes are lost if boltfs is killed.")?;
    }
    let command = |name| CommandLine::new(name).path(&mount.point);
    let mut hints = vec![Note::hint("to look closer").run(command("diff"))];
    if info.has_mode(Mode::DryRun) {
        hints.push(Note::hint("to show what would be committed").run(command("umount")));
    } else {
        let discard = CommandLine::new("umount").flag("--discard").path(&mount.point);
        hints.push(Note::hint("to commit").run(command("umount")));
        hints.push(Note::hint("to drop").run(discard));
    }
    out.write_all(style.render_notes(&hints).as_bytes())
}

/// Formats the mount time in the local time zone, with the time elapsed since.
fn format_mount_time(started: &str) -> Option<String> {
    let started: jiff::Timestamp = started.parse().ok()?;
    let local = started.to_zoned_datetime(jiff::tz::TimeZone::system());
    let ago = jiff::Timestamp::now().as_second() - started.as_second();
    Some(format!("since {} ({})", local.strftime("%F %H:%M"), format_duration(ago)))
}

/// Formats a duration in the largest unit of which it has at least two.
fn format_duration(seconds: i64) -> String {
    const MINUTE: i64 = 60;
    const HOUR: i64 = 60 * MINUTE;
    const DAY: i64 = 24 * HOUR;
    let (n, unit) = if seconds >= 2 * DAY {
        (seconds / DAY, "day")
    } else if seconds >= 2 * HOUR {
        (seconds / HOUR, "hour")
    } else if seconds >= 2 * MINUTE {
        (seconds / MINUTE, "minute")
    } else {
        (seconds.max(0), "second")
    };
    count(n.cast_unsigned(), unit)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn durations_are_short() {
        let shown = [-5, 1, 119, 120, 7199, 7200, 172_799, 172_800].map(format_duration);
        let expected = [
            "0 seconds",
            "1 second",
            "119 seconds",
            "2 minutes",
            "119 minutes",
            "2 hours",
            "47 hours",
            "2 days",
        ];
        assert_eq!(shown, expected);
    }

    /// Copies `given` into `whole`, which keeps the members that `given` lacks.
    fn set_members(whole: &mut Value, given: &Value) {
        match given.as_object() {
            Some(members) => {
                members.iter().for_each(|(name, it)| set_members(&mut whole[name], it))
            }
            None => *whole = given.clone(),
        }
    }

    fn render(status: &Value) -> String {
        let mount = Mount {
            id: 0,
            device: mountinfo::Device { major: 0, minor: 7 },
            point: "/mnt".into(),
            fstype: String::new(),
            source: "/db".into(),
            root: "/".into(),
            super_options: String::new(),
        };
        let mut out = Vec::new();
        let mut whole = json!(MountStatus::default());
        set_members(&mut whole, status);
        let status = serde_json::from_value(whole).unwrap();
        print_status(&mut out, Style::PLAIN, &mount, &status).unwrap();
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn a_status_reads_well() {
        let info = json!({
            "mode": "read-write", "txid": 7, "pid": 42, "pending": 12, "raw": true, "committed": 9,
            "journal": "/db.boltfs-journal",
        });
        let change = |kind, path: &str, old: Value, new: Value, warnings: Value| {
            json!({
                "kind": kind, "path": path, "bucket": path.ends_with('/'), "old_len": old,
                "new_len": new, "remarks": warnings,
            })
        };
        let mut moved = change("moved", "new/", json!(null), json!(null), json!([]));
        moved["from"] = json!("old/");
        moved["sequence"] = json!([0, 5]);
        let leftover = json!(["looks like an editor's leftover"]);
        let changes = json!([
            change("deleted", "b/k", json!(1), json!(null), json!([])),
            change("changed", "b/longer", json!(5), json!(1), json!([])),
            change("added", &"x".repeat(50), json!(null), json!(0), leftover),
            moved,
        ]);
        let text = render(&json!({ "info": info, "changes": changes }));
        let x = "x".repeat(50);
        let expected = format!(
            "/db is mounted on /mnt\n  read-write, raw, transaction 7, boltfs pid 42\n  committed \
             since: up to transaction 9\n12 changes are pending:\n  deleted  b/k       1 byte\n  \
             changed  b/longer  5 → 1 byte\n  added    {x}  0 bytes               looks like an \
             editor's leftover\n  moved    new/                            from old/, sequence 0 → \
             5\n  … and 8 more: see /mnt/.boltfs/pending\nhint: to look closer: boltfs diff /mnt\n\
             hint: to commit: boltfs umount /mnt\nhint: to drop: boltfs umount --discard /mnt\n"
        );
        assert_eq!(text, expected);
    }

    #[test]
    fn damage_and_an_older_state_are_reported() {
        let info = json!({ "mode": "output", "txid": 2, "pid": 42, "meta": 0, "newer": 3 });
        let text = render(&json!({ "info": info, "damage": ["bucket b: page 9 is\u{1b} lost"] }));
        let expected = "/db is mounted on /mnt\n  output, transaction 2, boltfs pid 42\n  the \
                        older state, of meta page 0; transaction 3 is newer: a commit gives it \
                        up\n  damage: bucket b: page 9 is^[ lost\n  full list: \
                        /mnt/.boltfs/damage\nNothing is pending.\n";
        assert_eq!(text, expected);
    }

    #[test]
    fn lost_journal_content_is_reported_with_advice() {
        let info = json!({ "mode": "read-write", "txid": 2, "pid": 42, "journal": "/j" });
        let text = render(&json!({ "info": info, "damage": [], "lost": ["b/long\u{1b}"] }));
        let expected = "/db is mounted on /mnt\n  read-write, transaction 2, boltfs pid 42\n  \
                        lost: what was written to b/long^[ cannot be read back from the \
                        journal\n  commits are refused until that is written again or \
                        removed\nNothing is pending.\n";
        assert_eq!(text, expected);
    }

    #[test]
    fn a_hostile_status_is_escaped() {
        let info = json!({ "mode": "\u{1b}[2J", "pending": 1, "started": "\u{1b}[2J" });
        let text = render(&json!({ "info": info, "changes": [7, "x", {}] }));
        assert!(!text.contains('\u{1b}'), "{text}");
        assert!(text.contains("1 change is pending:\n  … and 1 more"), "{text}");
        assert!(render(&json!({})).ends_with("Nothing is pending.\n"));
    }
}
