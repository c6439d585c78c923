//! The client of the control socket: `boltfs umount`, `status`, `diff`, `commit` and `discard`.

use std::io::{self, BufReader};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::time::Duration;

use nix::sys::socket::{getsockopt, sockopt::PeerCredentials};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::{Pid, PidfdFlags, pidfd_open};
use serde_json::{Value, json};

use crate::codec::hex;
use crate::control::identity::{self, Secret, Unreachable};
use crate::control::protocol::{
    MAX_ANSWER_LEN, MountPhase, STRICT_UNMOUNT, UnmountRefusal, receive, send, strings_in,
};
use crate::control::request::ControlRequest;
use crate::host::mount::mountinfo::Mount;
use crate::overlay::diff::change_value::ChangeValue;
use crate::store::commit::policy::CommitPolicy;
use crate::store::commit::report::CommitReport;
use crate::view::visible::{line, visible};

/// Takes one change as JSON, with its old and its new value.
pub type EachChange<'a> =
    dyn FnMut(&Value, [Option<ChangeValue<'static>>; 2]) -> io::Result<()> + 'a;

impl From<io::Error> for Unreachable {
    fn from(e: io::Error) -> Self {
        match e.kind() {
            io::ErrorKind::WouldBlock => Unreachable::Silent,
            io::ErrorKind::UnexpectedEof
            | io::ErrorKind::ConnectionReset
            | io::ErrorKind::BrokenPipe => Unreachable::Nobody,
            _ => Unreachable::Io(e),
        }
    }
}

/// The answer to an unmount.
#[derive(Debug, PartialEq, Eq)]
pub enum UnmountAnswer {
    /// The daemon has unmounted in its mount namespace, which is given if known.
    Unmounted(Option<String>),
    /// The mount is not in the daemon's mount namespace, so the client must unmount it.
    Yours,
    /// The mount was detached while these processes use it.
    Detached(Vec<String>),
    /// The mount belongs to `-- COMMAND`, and ends with that command. Holds the command's PID once
    /// it has started.
    WithCommand(Option<u64>),
    /// The mount stays.
    Refused(UnmountRefusal),
}

/// The options of an unmount, including whether to commit the edits.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Unmount {
    /// Drop the edits.
    pub discard: bool,
    /// The options of the commit.
    pub policy: CommitPolicy,
    /// `umount -l`: detach the mount even if it is busy. The daemon commits when the last user is
    /// gone.
    pub lazy: bool,
    /// `umount -f`: abort the FUSE connection if the daemon does not answer.
    pub force: bool,
}

/// A connection to a mount daemon.
pub struct Client {
    requests: UnixStream,
    answers: BufReader<UnixStream>,
    /// This command wants the edits to be dropped.
    discard: bool,
    /// A pidfd of the daemon; `None` if it is in another PID namespace.
    pidfd: Option<OwnedFd>,
}

/// How long to wait for the daemon to exit after its report.
const EXIT_TIMEOUT: Timespec = Timespec {
    tv_sec: 10,
    tv_nsec: 0,
};

impl Client {
    /// Connects to the daemon of `mount`. Each step may take `timeout`, if given.
    ///
    /// # Errors
    /// There is no daemon, it does not answer, or another process answers.
    pub fn connect(mount: &Mount, timeout: Option<Duration>) -> Result<Client, Unreachable> {
        let secret = identity::learn(mount, timeout)?;
        let mut client = Client::with_secret(&secret, timeout)?;
        // Guard against a stolen secret: the peer must also run as root or as the mount's owner.
        let peer = getsockopt(&client.requests, PeerCredentials).map_err(io::Error::from)?;
        if peer.uid() != 0 && Some(peer.uid()) != mount.user_id() {
            return Err(Unreachable::Impostor);
        }
        // The daemon has just answered, so its PID is not reused yet. The PID is 0 if the daemon is
        // in another PID namespace, which rustix's `socket_peercred` cannot represent.
        let pid = Pid::from_raw(peer.pid());
        client.pidfd = pid.and_then(|pid| pidfd_open(pid, PidfdFlags::empty()).ok());
        client.give_up_after(None)?;
        Ok(client)
    }

    /// Connects to the process that knows `secret`.
    pub(super) fn with_secret(
        secret: &Secret,
        timeout: Option<Duration>,
    ) -> Result<Client, Unreachable> {
        let stream = UnixStream::connect_addr(&secret.address()?).map_err(|e| match e.kind() {
            io::ErrorKind::ConnectionRefused => Unreachable::Nobody,
            _ => Unreachable::Io(e),
        })?;
        let mut client = Client {
            requests: stream.try_clone()?,
            answers: BufReader::new(stream),
            discard: false,
            pidfd: None,
        };
        client.give_up_after(timeout)?;
        client.authenticate(secret)?;
        Ok(client)
    }

    /// Authenticates both sides by the secret.
    fn authenticate(&mut self, secret: &Secret) -> Result<(), Unreachable> {
        let client_nonce = identity::nonce()?;
        self.send(&json!({ "hello": hex::encode(&client_nonce) }))?;
        let answer = self.read_answer()?;
        let server_nonce = identity::parse_nonce(&answer["nonce"]).ok_or(Unreachable::Impostor)?;
        let proof = answer["proof"].as_str().unwrap_or_default();
        if !secret.verify_proof(proof, identity::Side::Server, &client_nonce, &server_nonce) {
            return Err(Unreachable::Impostor);
        }
        let proof = secret.proof(identity::Side::Client, &client_nonce, &server_nonce);
        Ok(self.send(&json!({ "proof": proof }))?)
    }

    /// Sets how long to wait for an answer; `None`: as long as it takes. After that the error is
    /// [`io::ErrorKind::WouldBlock`].
    ///
    /// # Errors
    /// Any I/O error.
    pub fn give_up_after(&mut self, timeout: Option<Duration>) -> io::Result<()> {
        self.requests.set_read_timeout(timeout)?;
        self.requests.set_write_timeout(timeout)
    }

    /// Asks the process to unmount what is mounted at `point`.
    ///
    /// # Errors
    /// The connection has ended.
    pub fn unmount(&mut self, point: &str, options: Unmount) -> io::Result<UnmountAnswer> {
        self.discard = options.discard;
        self.send(&json!({
            "request": if options.policy.strict { STRICT_UNMOUNT } else { "unmount" },
            "point": point,
            "discard": options.discard,
            "lazy": options.lazy,
            "force": options.policy.force,
        }))?;
        let answer = self.read_answer()?;
        let (kind, value) = answer
            .as_object()
            .and_then(|answer| answer.iter().next())
            .ok_or_else(|| unexpected(&answer))?;
        match kind.as_str() {
            "unmounted" => {
                let namespace = value["namespace"].as_str().map(str::to_owned);
                Ok(UnmountAnswer::Unmounted(namespace))
            }
            "yours" => Ok(UnmountAnswer::Yours),
            "detached" => Ok(UnmountAnswer::Detached(strings_in(value))),
            "command" => Ok(UnmountAnswer::WithCommand(value["pid"].as_u64())),
            "refused" => match UnmountRefusal::from_json(value) {
                Some(refusal) => Ok(UnmountAnswer::Refused(refusal)),
                None => Err(unexpected(&answer)),
            },
            _ => Err(unexpected(&answer)),
        }
    }

    /// Tells the daemon that the mount is gone from this namespace. `itself`: this client unmounted
    /// it.
    pub fn unmounted(&mut self, itself: bool) {
        // The daemon may have exited already.
        let _ = self.send(&json!({ "request": "unmounted", "itself": itself }));
    }

    /// Waits for the report, and passes each phase to `each`.
    ///
    /// # Errors
    /// The daemon exited without a report.
    pub fn report(&mut self, each: &mut dyn FnMut(MountPhase)) -> io::Result<CommitReport> {
        loop {
            let answer = self.read_answer()?;
            match MountPhase::from_json(&answer) {
                Some(phase) => each(phase),
                None => return self.parse_report(&answer),
            }
        }
    }

    /// Waits until the daemon has exited after its report. Only then are its files closed, so that
    /// the database's disk can be unmounted.
    pub fn wait_for_end(self) {
        let Client {
            requests,
            answers,
            pidfd,
            ..
        } = self;
        drop((requests, answers));
        if let Some(pidfd) = pidfd {
            let mut poll_fds = [PollFd::new(&pidfd, PollFlags::IN)];
            // The daemon may take longer if it still has to answer other clients.
            let _ = poll(&mut poll_fds, Some(&EXIT_TIMEOUT));
        }
    }

    /// Returns the damage that a user at a terminal must confirm before a commit, if any.
    ///
    /// # Errors
    /// The connection, or the mount, has ended; or the daemon is too old for this request.
    pub fn damage_to_confirm(&mut self) -> io::Result<Option<String>> {
        self.send(&json!({ "request": "damage" }))?;
        Ok(self.read_answer()?["damage"].as_str().map(str::to_owned))
    }

    /// Requests a commit or a discard, and returns the report. `each` gets the progress.
    ///
    /// # Errors
    /// The connection, or the mount, has ended.
    pub fn execute(
        &mut self,
        request: ControlRequest,
        each: &mut dyn FnMut(MountPhase),
    ) -> io::Result<CommitReport> {
        self.send(&json!({ "request": request.to_string() }))?;
        self.report(each)
    }

    /// Parses the report in a reply. The result is a failure if a requested discard did not happen.
    fn parse_report(&self, answer: &Value) -> io::Result<CommitReport> {
        let report = &answer["report"];
        let (Some(failed), Some(message)) =
            (report["failed"].as_bool(), report["message"].as_str())
        else {
            return Err(unexpected(answer));
        };
        let message = visible(message);
        if self.discard && report["discarded"] == false {
            return Ok(CommitReport::failed(format!(
                "NOT DISCARDED, because another process had unmounted first: {message}"
            )));
        }
        Ok(CommitReport {
            failed,
            message: message.into_owned().into(),
        })
    }

    /// Returns the status of the mount, with the first `limit` pending changes.
    ///
    /// # Errors
    /// The connection has ended, or the daemon replied with an error.
    pub fn status(&mut self, limit: usize) -> io::Result<Value> {
        self.send(&json!({ "request": "status", "most": limit }))?;
        let mut answer = self.read_answer()?;
        match answer.get_mut("status") {
            Some(status) => Ok(status.take()),
            None => Err(unexpected(&answer)),
        }
    }

    /// Hands each pending change to `each`, with the value that is stored and the one to be stored.
    ///
    /// # Returns
    /// The last message.
    ///
    /// # Errors
    /// The connection has ended, the mount daemon cannot read all changes, or `each` fails.
    pub fn changes(&mut self, each: &mut EachChange<'_>) -> io::Result<Value> {
        self.send(&json!({ "request": "changes" }))?;
        loop {
            let mut answer = self.read_answer()?;
            if let Some(end) = answer.get_mut("end") {
                return Ok(end.take());
            }
            if answer.get("change").is_none() {
                return Err(unexpected(&answer));
            }
            let old = ChangeValue::read(&answer["old"], &mut self.answers)?;
            let new = ChangeValue::read(&answer["new"], &mut self.answers)?;
            each(&answer["change"], [old, new])?;
        }
    }

    pub(super) fn send(&mut self, message: &Value) -> io::Result<()> {
        send(&mut self.requests, &[message])
    }

    /// Closes the sending half of the connection.
    #[cfg(test)]
    pub(super) fn shut_down(&self) {
        let _ = self.requests.shutdown(std::net::Shutdown::Write);
    }

    pub(super) fn read_answer(&mut self) -> io::Result<Value> {
        receive(&mut self.answers, MAX_ANSWER_LEN)?.ok_or(io::ErrorKind::UnexpectedEof.into())
    }
}

fn unexpected(answer: &Value) -> io::Error {
    match answer["error"].as_str() {
        Some(why) => io::Error::other(line(why).into_owned()),
        None => io::ErrorKind::InvalidData.into(),
    }
}
