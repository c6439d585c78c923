//! Authentication between commands and a mount daemon, by a secret of 256 random bits. The mount
//! gives the secret only to the user who created it, and to root.
//!
//! A command reads the secret *through the mount*, as an extended attribute of its root. So the
//! answer comes from that mount and no other, whatever its path, source or device number. The name
//! of the socket is a hash of the secret, so no other process can bind it first. The name is
//! visible in `/proc/net/unix`, so each side first proves by HMAC that it knows the secret.

use std::ffi::{CString, OsString};
use std::io::{self, Read};
use std::os::linux::net::SocketAddrExt;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::SocketAddr;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use hmac::{Hmac, Mac};
use nix::unistd::{Gid, Uid};
use rustix::fs::{Mode, OFlags};
use rustix::io::Errno;
use rustix::process::{Pid, Signal};
use rustix::rand::{GetRandomFlags, getrandom};
use serde_json::Value;
use sha2::Sha256;

use crate::host::mount::mountinfo::{self, Mount};
use crate::host::mount::{SECRET_XATTR, stuck};
use crate::host::process::procfs::{self, LEARN};
use crate::value::codec::hex;

/// How often to check whether a killed process is gone.
const EXIT_CHECKS: u32 = 50;
/// The interval between these checks.
const EXIT_CHECK_INTERVAL: Duration = Duration::from_millis(10);

/// The interval between the checks whether a silent daemon was killed.
const KILL_CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// The maximum length of the helper's answer, in bytes.
const MAX_ANSWER_LEN: u64 = 4096;

/// Length of a secret and of a nonce, in bytes.
const SECRET_LEN: usize = 32;

/// The number of hash bytes in the name of the socket.
const NAME_HASH_LEN: usize = 16;

/// A random challenge, which keeps an old proof from being replayed.
pub type Nonce = [u8; SECRET_LEN];

/// Returns a nonce from the kernel's random source.
pub fn nonce() -> io::Result<Nonce> {
    let mut bytes = [0; SECRET_LEN];
    match getrandom(&mut bytes, GetRandomFlags::empty())? {
        SECRET_LEN => Ok(bytes),
        _ => Err(io::ErrorKind::UnexpectedEof.into()),
    }
}

/// Parses a nonce that the peer has sent in hex.
pub fn parse_nonce(value: &Value) -> Option<Nonce> {
    hex::decode(value.as_str()?)?.try_into().ok()
}

/// The role in the handshake. The proof of one side is not valid for the other.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Side {
    /// The mount daemon.
    Server,
    /// A command.
    Client,
}

/// The secret of one mount.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret([u8; SECRET_LEN]);

impl Secret {
    /// Generates the secret of a new mount.
    pub fn new() -> io::Result<Secret> {
        nonce().map(Secret)
    }

    /// Returns the secret. Only the user who created the mount, and root, may get it.
    pub fn bytes(&self) -> &[u8] {
        &self.0
    }

    /// Returns the address of the daemon's socket.
    pub fn address(&self) -> io::Result<SocketAddr> {
        let hash = self.mac(&[b"boltfs name"]);
        let name = hex::encode(hash.get(..NAME_HASH_LEN).unwrap_or_default());
        SocketAddr::from_abstract_name(format!("boltfs/{name}"))
    }

    /// Computes the proof that `side` knows the secret, over both nonces.
    pub fn proof(&self, side: Side, client: &Nonce, server: &Nonce) -> String {
        hex::encode(&self.mac(&[role(side), client, server]))
    }

    /// Returns true if `proof` is the valid proof for `side`.
    pub fn verify_proof(&self, proof: &str, side: Side, client: &Nonce, server: &Nonce) -> bool {
        let Some(proof) = hex::decode(proof) else {
            return false;
        };
        self.keyed_mac(&[role(side), client, server])
            .is_some_and(|mac| mac.verify_slice(&proof).is_ok())
    }

    fn keyed_mac(&self, parts: &[&[u8]]) -> Option<Hmac<Sha256>> {
        let mut mac = Hmac::<Sha256>::new_from_slice(&self.0).ok()?;
        for part in parts {
            mac.update(part);
        }
        Some(mac)
    }

    fn mac(&self, parts: &[&[u8]]) -> Vec<u8> {
        self.keyed_mac(parts).map_or(Vec::new(), |mac| mac.finalize().into_bytes().to_vec())
    }
}

fn role(side: Side) -> &'static [u8] {
    match side {
        Side::Server => b"boltfs server",
        Side::Client => b"boltfs client",
    }
}

/// The reason why a command cannot reach a mount daemon.
#[derive(Debug)]
pub enum Unreachable {
    /// The daemon is gone, and the mount is stale.
    Dead,
    /// Another mount covers the mount; with its path, if known.
    Covered(Option<PathBuf>),
    /// No answer in the time given.
    Silent,
    /// The daemon has exited.
    Nobody,
    /// The process that listens does not know the secret.
    Impostor,
    /// The daemon is of a release before 2.0, which would commit unsafe edits unasked.
    Outdated {
        /// The daemon's PID, if it is visible and runs as this user. The program of another user is
        /// not to be trusted.
        own_pid: Option<Pid>,
    },
    /// Another reason.
    Io(io::Error),
}

/// Asks a mount for its secret. Waits at most `timeout`, if that is given.
///
/// A helper process sends the request: if the daemon is stopped, the requester cannot even be
/// killed until the daemon resumes.
pub fn learn(mount: &Mount, timeout: Option<Duration>) -> Result<Secret, Unreachable> {
    // In a process group of its own: a Ctrl-Z must not stop it while it has the mount open.
    let mut child = Command::new("/proc/self/exe")
        .arg0("boltfs")
        .arg(LEARN)
        .arg(&mount.point)
        .arg(mount.id.to_string())
        .arg(format_id(mount.user_id()))
        .arg(format_id(mount.group_id()))
        .current_dir("/")
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .process_group(0)
        .spawn()
        .map_err(Unreachable::Io)?;
    let stdout = child.stdout.take();

    // A read from a pipe has no timeout, so a thread does it.
    let (sender, receiver) = mpsc::channel();
    let read_answer = move || {
        let answer = match stdout {
            Some(stdout) => io::read_to_string(stdout.take(MAX_ANSWER_LEN)),
            None => Ok(String::new()),
        };
        let _ = sender.send(answer);
    };
    thread::Builder::new().name("learn".to_owned()).spawn(read_answer).map_err(Unreachable::Io)?;

    match wait_for_answer(&receiver, mount, timeout) {
        Ok(answer) => {
            let _ = child.wait();
            parse_answer(&answer.map_err(Unreachable::Io)?)
        }
        Err(reason) => {
            let _ = child.kill();
            // The helper keeps the mount busy until it is gone, which the kernel may delay.
            for _ in 0..EXIT_CHECKS {
                if !matches!(child.try_wait(), Ok(None)) {
                    break;
                }
                thread::sleep(EXIT_CHECK_INTERVAL);
            }
            Err(reason)
        }
    }
}

/// Waits for the helper's answer, until `timeout` or until the daemon turns out to be killed.
fn wait_for_answer<T>(
    receiver: &Receiver<T>,
    mount: &Mount,
    timeout: Option<Duration>,
) -> Result<T, Unreachable> {
    let mut time_left = timeout.unwrap_or(Duration::MAX);
    while !time_left.is_zero() {
        let interval = time_left.min(KILL_CHECK_INTERVAL);
        match receiver.recv_timeout(interval) {
            Ok(answer) => return Ok(answer),
            Err(_) if stuck::remaining_thread(mount).is_some() => return Err(Unreachable::Dead),
            Err(RecvTimeoutError::Timeout) => time_left -= interval,
            Err(RecvTimeoutError::Disconnected) => break,
        }
    }
    Err(Unreachable::Silent)
}

fn format_id(id: Option<u32>) -> String {
    id.map_or(String::new(), |id| id.to_string())
}

/// Parses the line that [`ask`] returns.
fn parse_answer(answer: &str) -> Result<Secret, Unreachable> {
    let mut words = answer.split_whitespace();
    let word = words.next();
    let value = words.next().unwrap_or_default();
    match word {
        Some("secret") => match hex::decode(value).and_then(|bytes| bytes.try_into().ok()) {
            Some(bytes) => Ok(Secret(bytes)),
            None => Err(Unreachable::Io(io::ErrorKind::InvalidData.into())),
        },
        Some("covered") => {
            let table = mountinfo::table().unwrap_or_default();
            let covering_mount = table.into_iter().find(|m| Ok(m.id) == value.parse());
            Err(Unreachable::Covered(covering_mount.map(|mount| mount.point)))
        }
        Some("error") => {
            let e = io::Error::from_raw_os_error(value.parse().unwrap_or(Errno::IO.raw_os_error()));
            match Errno::from_io_error(&e) {
                Some(Errno::NOTCONN | Errno::CONNABORTED) => Err(Unreachable::Dead),
                _ => Err(Unreachable::Io(e)),
            }
        }
        _ => Err(Unreachable::Io(io::ErrorKind::UnexpectedEof.into())),
    }
}

/// Reads the secret, in the helper that [`learn`] starts, and returns the line to print.
pub fn ask(arguments: &[OsString]) -> String {
    match read_secret(arguments) {
        Ok(answer) => answer,
        Err(e) => format!("error {}", e.raw_os_error()),
    }
}

fn read_secret(arguments: &[OsString]) -> Result<String, Errno> {
    let [point, expected_id, user, group] = arguments else {
        return Err(Errno::INVAL);
    };
    let flags = OFlags::PATH | OFlags::CLOEXEC | OFlags::NOFOLLOW;
    let root = rustix::fs::open(Path::new(point), flags, Mode::empty())?;
    // The mount ID is checked first, because reading it sends no request to the daemon.
    let actual_id = procfs::mount_of(&root).map(|id| id.to_string());
    if let Some(actual_id) = actual_id
        && expected_id != actual_id.as_str()
    {
        return Ok(format!("covered {actual_id}"));
    }
    become_owner(user, group)?;
    // The process that started this one may be killed meanwhile.
    let _ = rustix::process::set_parent_process_death_signal(Some(Signal::KILL));
    let path = procfs::path_of_descriptor(&root);
    let path = CString::new(path.as_os_str().as_bytes()).map_err(|_| Errno::INVAL)?;
    let mut value = [0; SECRET_LEN + 1];
    let length = rustix::fs::getxattr(path, SECRET_XATTR, &mut value[..])?;
    Ok(format!("secret {}", hex::encode(value.get(..length).unwrap_or_default())))
}

/// As root, switches to the user who created the mount: FUSE denies access to all others.
fn become_owner(user: &OsString, group: &OsString) -> Result<(), Errno> {
    let parse_id = |text: &OsString| text.to_str().and_then(|text| text.parse::<u32>().ok());
    let (Some(user), Some(group)) = (parse_id(user), parse_id(group)) else {
        return Ok(());
    };
    if !rustix::process::geteuid().is_root() || user == 0 {
        return Ok(());
    }
    let user = Uid::from_raw(user);
    let group = Gid::from_raw(group);
    // rustix can change the IDs of only one thread.
    let to_errno = |e: nix::errno::Errno| Errno::from_raw_os_error(e as i32);
    match nix::unistd::setresgid(group, group, group).map_err(to_errno) {
        // The user is not mapped in this user namespace, so the kernel decides.
        Err(Errno::INVAL | Errno::PERM) => return Ok(()),
        other => other?,
    }
    nix::unistd::setresuid(user, user, user).map_err(to_errno)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_proof_is_valid_only_for_its_secret_side_and_nonces() {
        let secret = Secret::new().unwrap();
        let other = Secret::new().unwrap();
        let client = nonce().unwrap();
        let server = nonce().unwrap();
        let proof = secret.proof(Side::Server, &client, &server);
        assert!(secret.verify_proof(&proof, Side::Server, &client, &server));
        assert!(!secret.verify_proof(&proof, Side::Client, &client, &server));
        assert!(!secret.verify_proof(&proof, Side::Server, &server, &client));
        assert!(!other.verify_proof(&proof, Side::Server, &client, &server));
        for nonsense in ["", "zz", "a", &proof[..62], "é"] {
            assert!(!secret.verify_proof(nonsense, Side::Server, &client, &server));
        }
    }

    #[test]
    fn the_answers_of_the_helper_are_parsed() {
        let secret = Secret::new().unwrap();
        let parsed = parse_answer(&format!("secret {}", hex::encode(secret.bytes())));
        assert!(parsed.is_ok_and(|parsed| parsed == secret));
        assert!(matches!(parse_answer("error 107"), Err(Unreachable::Dead)));
        assert!(matches!(parse_answer("covered 0"), Err(Unreachable::Covered(None))));
        for nonsense in ["", "secret", "secret 00", "error x", "what"] {
            assert!(matches!(parse_answer(nonsense), Err(Unreachable::Io(_))));
        }
    }
}
