//! `boltfs umount MNT`: unmounts, waits until the edits are committed, and reports.
//!
//! The process that serves the mount does the work on request. If this command runs in another
//! mount namespace, it also unmounts the copy of the mount there.

use std::io;
use std::path::Path;
use std::thread;
use std::time::Duration;

use os_display::Quotable;

use super::connect::{self, NoAnswer};
use crate::control::client::{Answer, Client, Unmount};
use crate::control::protocol::{MountPhase, Refusal};
use crate::control::report::Report;
use crate::control::server::namespace;
use crate::host::failure::{Failure, Result};
use crate::host::mount::busy;
use crate::host::mount::mountinfo::{self, Mount};
use crate::host::mount::mountpoint::unmount_command;
use crate::host::mount::own_mount;
use crate::host::mount::syscall::{self, Refused, UnmountMode};
use crate::host::process::timeout::{self, SlowNotice, unanswered};
use crate::journal;
use crate::store::recovery::discard::discard;
use crate::view::visible::visible;

/// How long the process may take to answer before it is cut off.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);

/// After that, programs that waited for an answer get an error, and need a moment to let go of the
/// mount. How often to try again, and how long to wait in between.
const ATTEMPTS: u32 = 50;
const RETRY_AFTER: Duration = Duration::from_millis(20);

/// Unmounts the mount that `given` is, or is inside of. Returns the report of the process that
/// served it.
///
/// # Errors
/// No database is mounted there, it is in use and stays mounted, or its process ended without a
/// report.
pub fn umount(given: &Path, how: Unmount) -> Result<Report> {
    let mount = connect::mount_at(given, "umount")?;
    if how.discard {
        connect::verify_whole(given, &mount, "umount --discard")?;
    }
    // Our own working directory may be inside, which would keep the mount busy.
    std::env::set_current_dir("/").map_err(|e| {
        let what = format!("cannot change to /: {}", connect::words(&e));
        Failure::new(what, "Unmount it as a user who may.")
    })?;
    let otherwise = || {
        format!(
            "Unmount with `{}`, which commits as well; the commit is done when `flock {} true` \
             returns.",
            unmount_command(&mount.point),
            mount.source.maybe_quote()
        )
    };
    let patience = how.force.then_some(ANSWER_TIMEOUT);
    let mut client = match connect::try_connect(&mount, patience, &otherwise) {
        Ok(client) => client,
        Err(NoAnswer::Dead) => return remove_dead(&mount, how.discard),
        Err(NoAnswer::Silent) if how.force => return Err(cut_off(&mount)),
        Err(e) => return Err(e.into_failure(&mount)),
    };
    client
        .give_up_after(patience)
        .map_err(|e| broke_off(&mount, &e))?;
    let waiting = SlowNotice::new();
    let unmounting = mount.clone();
    waiting.wait_for(move || {
        let given_up = "Ctrl-C gives up: then nothing is committed and nothing is discarded. If it \
                        is being unmounted already, the edits wait in the journal";
        Some(unanswered(&unmounting, given_up))
    });
    let point = mount.point.display().to_string();
    let answer = match client.unmount(&point, how) {
        Err(e) if how.force && e.kind() == io::ErrorKind::WouldBlock => {
            return Err(cut_off(&mount));
        }
        Err(e) => return Err(connect::ended(&mount).unwrap_or_else(|| broke_off(&mount, &e))),
        Ok(answer) => answer,
    };
    waiting.wait_for(|| None);
    match answer {
        Answer::Unmounted(theirs) => {
            if theirs.is_some() && theirs != namespace() {
                client.unmounted(unmount_copy(&mount)?);
            }
        }
        Answer::Yours => {
            client.unmounted(unmount_copy(&mount)?);
        }
        Answer::Detached(users) => return Ok(detached(&mount, &users)),
        Answer::WithCommand(pid) => return Err(ends_with_command(&mount, pid)),
        Answer::Refused(refusal) => return Err(refused(&mount, refusal)),
    }
    let report = report(&mut client, &mount, &waiting, how.discard)?;
    client.wait_for_end();
    Ok(report)
}

/// Waits for the report. If that takes long, a message says what it waits for.
fn report(
    client: &mut Client,
    mount: &Mount,
    waiting: &SlowNotice,
    discard: bool,
) -> Result<Report> {
    client
        .give_up_after(None)
        .map_err(|e| broke_off(mount, &e))?;
    let listener = waiting.listener(&mount.source);
    let mut on_phase = |phase: MountPhase| {
        let mount = mount.clone();
        match phase {
            MountPhase::Progress { doing, percent } => listener(doing, percent),
            MountPhase::InUse => waiting.wait_for(move || {
                Some(format!(
                    "{} is unmounted here, but another mount namespace or a process still has it; \
                     no edit is taken from there in a few seconds' time",
                    mount.point.maybe_quote()
                ))
            }),
            // Nothing will be committed.
            MountPhase::Committing { .. } if discard => waiting.wait_for(|| None),
            MountPhase::Committing { reads_all } => {
                waiting.wait_for(move || Some(timeout::committing(&mount.source, reads_all)));
            }
        }
    };
    client
        .report(&mut on_phase)
        .map_err(|e| broke_off(mount, &e))
}

/// Unmounts the copy of the mount in this mount namespace. Returns true if there was one.
fn unmount_copy(mount: &Mount) -> Result<bool> {
    if !mountinfo::table().is_ok_and(|table| table.iter().any(|m| m.is_same(mount))) {
        return Ok(false);
    }
    match syscall::unmount(&mount.point, UnmountMode::Plain) {
        Ok(()) => Ok(true),
        Err(Refused::NotMounted) => Ok(false),
        Err(Refused::Busy) => Err(busy(mount, &[])),
        Err(reason) => Err(stays(mount, &reason.to_string())),
    }
}

fn stays(mount: &Mount, reason: &str) -> Failure {
    Failure::new(
        format!("cannot unmount {}: {reason}", mount.point.maybe_quote()),
        "It stays mounted, and what is staged stays staged.",
    )
}

fn refused(mount: &Mount, refusal: Refusal) -> Failure {
    match refusal {
        Refusal::Busy(users) => busy(mount, &users),
        Refusal::Covered(by) => {
            let (what, next) = own_mount::covered(&mount.point, by.as_deref().map(Path::new));
            Failure::new(what, next)
        }
        // The same file system mounted at two places (mount --bind) ends only with the last of
        // them.
        Refusal::Elsewhere(other) => {
            let (source, other) = (mount.source.maybe_quote(), other.maybe_quote());
            Failure::new(
                format!("{source} is mounted on {other} as well"),
                format!("Unmount that first: umount {other}"),
            )
        }
        Refusal::Strict(why) => strict(mount, &visible(&why)),
        Refusal::Failed(reason) => stays(mount, &reason),
    }
}

/// The mount is strict, and there is a remark on a change. A plain `umount` cannot be refused, and
/// keeps the edits in the journal.
fn strict(mount: &Mount, why: &str) -> Failure {
    let point = mount.point.maybe_quote();
    Failure::new(
        format!("NOT UNMOUNTED: {why}"),
        format!(
            "\nOr keep the edits in the journal: `{}`.\nOr drop them: `boltfs umount --discard \
             {point}`.\n{point} stays mounted.",
            unmount_command(&mount.point)
        ),
    )
}

/// The mount ends with the command that it was made for. If that command itself waited here for the
/// unmount, it would wait for ever.
fn ends_with_command(mount: &Mount, pid: Option<u64>) -> Failure {
    let point = mount.point.maybe_quote();
    let pid = pid.map_or(String::new(), |pid| format!(" (pid {pid})"));
    Failure::new(
        format!("{point} belongs to a running command{pid} and ends with it"),
        format!(
            "To commit now: boltfs commit {point}; to drop the edits: let the command exit with a \
             status other than 0."
        ),
    )
}

fn busy(mount: &Mount, seen: &[String]) -> Failure {
    let all = mountinfo::table().unwrap_or_default();
    let is_inside =
        |other: &&Mount| other.point != mount.point && other.point.starts_with(&mount.point);
    // The last one has nothing mounted in it.
    if let Some(inner) = all.iter().rev().find(is_inside) {
        let [point, inside] = [mount, inner].map(|mount| mount.point.maybe_quote());
        let next = match inner.is_ours() {
            true => format!("boltfs umount {inside}"),
            false => unmount_command(&inner.point),
        };
        return Failure::new(
            format!("{point} stays mounted, for {inside} is mounted inside of it"),
            format!("Unmount that first: {next}"),
        );
    }
    Failure::new(
        format!(
            "{} is in use: {}",
            mount.point.maybe_quote(),
            users(mount, seen)
        ),
        "Leave it or end that, and try again. It is still mounted, and nothing is lost.",
    )
}

/// Names the programs that use the mount: those that we can see, or else those that the process
/// serving it has `seen`.
fn users(mount: &Mount, seen: &[String]) -> String {
    let found = busy::users(mount);
    let found: Vec<_> = found.iter().map(ToString::to_string).collect();
    listed(if found.is_empty() { seen } else { &found })
}

fn listed(users: &[String]) -> String {
    if users.is_empty() {
        "by a process that cannot be seen from here".to_owned()
    } else {
        users.join(", ")
    }
}

/// The mount was in use, and was taken out of the directory tree.
fn detached(mount: &Mount, users: &[String]) -> Report {
    let users = listed(users);
    Report::done(format!(
        "{} was taken out of the directory tree, and is still in use: {users}. The edits are \
         committed when that has ended; `flock {} true` waits for it",
        mount.point.maybe_quote(),
        mount.source.maybe_quote()
    ))
}

/// Ends a mount whose process hangs. Programs that wait for an answer from it get an error.
fn cut_off(mount: &Mount) -> Failure {
    let (point, source) = (mount.point.maybe_quote(), mount.source.maybe_quote());
    let what = format!("the process that serves {point} does not answer");
    let mut cut = syscall::unmount(&mount.point, UnmountMode::Force);
    for _ in 0..ATTEMPTS {
        if cut != Err(Refused::Busy) {
            break;
        }
        thread::sleep(RETRY_AFTER);
        cut = syscall::unmount(&mount.point, UnmountMode::Force);
    }
    match cut {
        Ok(()) | Err(Refused::NotMounted) => Failure::new(
            format!("{what}, and was cut off"),
            format!(
                "It commits the edits if it comes back to life; if it is killed, mounting {source} \
                 again finds them in its journal."
            ),
        ),
        Err(refused) => Failure::new(
            format!("{what}, and {point} cannot be unmounted: {refused}"),
            "It stays mounted.",
        ),
    }
}

/// Removes a mount whose process has died. With `discard` its journal is removed, too.
fn remove_dead(mount: &Mount, discard: bool) -> Result<Report> {
    let (what, next) = connect::dead(mount);
    let journal = discard.then(|| {
        let beside = journal::path_of(&mount.source);
        match connect::output_of(mount) {
            Some(output) if !beside.exists() => journal::path_of(&output),
            _ => beside,
        }
    });
    if syscall::unmount(&mount.point, UnmountMode::Lazy).is_err() {
        return Err(Failure::new(
            what,
            format!(
                "Remove the dead mount: {}. {next}",
                unmount_command(&mount.point)
            ),
        ));
    }
    match journal {
        None => Err(Failure::new(
            what,
            format!("The dead mount was removed. {next}"),
        )),
        Some(journal) => discard_journal(&what, &mount.source, &journal),
    }
}

/// Removes the journal of a dead mount. `what` describes that mount.
fn discard_journal(what: &str, source: &Path, journal: &Path) -> Result<Report> {
    let done = if discard(source, journal)? {
        format!(
            "What it had not committed is dropped: {} was removed",
            journal.maybe_quote()
        )
    } else {
        "It left no edits".to_owned()
    };
    Ok(Report::done(format!(
        "{what}. The dead mount was removed. {done}"
    )))
}

/// The connection broke before the report.
fn broke_off(mount: &Mount, e: &io::Error) -> Failure {
    let source = mount.source.maybe_quote();
    let what = match e.kind() {
        io::ErrorKind::UnexpectedEof | io::ErrorKind::ConnectionReset => format!(
            "the process that serves {source} ended without saying whether the edits were committed"
        ),
        _ => format!(
            "the conversation with the process that serves {source} broke off: {}",
            connect::words(e)
        ),
    };
    Failure::new(
        what,
        format!(
            "The database holds all of the edits or none of them: look with `boltfs -r {source} \
             MOUNTPOINT` before you go on."
        ),
    )
}
