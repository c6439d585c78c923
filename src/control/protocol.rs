//! The messages between a command and a mount daemon: lines of JSON.
//!
//! First both sides authenticate ([`identity`](super::identity)): the command sends `{"hello":
//! NONCE}`, the daemon `{"nonce": NONCE, "proof": PROOF}`, the command `{"proof": PROOF}`. The
//! requests follow, here each with its replies:
//!
//! ```text
//! {"request": "unmount", "point": "/mnt", "discard": false, "lazy": false, "force": false}
//!     {"unmounted": {"namespace": "mnt:[7]"}}
//!     {"yours": true}     the mount is only in the command's mount namespace
//!     {"detached": [...]}, {"command": {"pid": 7}}, {"refused": {...}}
//! {"request": "unmounted", "itself": true}
//!     no reply; "itself" is false if the command found the mount already gone
//! {"request": "damage"}
//!     {"damage": "..."}   the damage to confirm before a commit, or null
//! {"request": "commit"}, {"request": "commit --force --strict"}, {"request": "discard"}
//!     {"phase": "copying", "percent": 7} while it is at work, {"report": {...}} at the end
//! {"request": "status", "most": 20}
//!     {"status": {"info": {...}, "changes": [...]}}
//! {"request": "changes"}
//!     {"change": {...}, "old": {...}, "new": {...}} for each, {"end": {...}}
//! ```
//!
//! Any reply may be `{"error": "..."}` instead. After `unmounted` and `yours` the daemon sends a
//! line such as `{"phase": "in use"}` for each new [`MountPhase`], and `{"report": {...}}` at the
//! end. The bytes of a change's values follow its line, and `"sent"` is their number; a long value
//! is replaced by its hash.

use std::io::{self, BufRead, Read, Write};
use std::os::unix::net::UnixStream;

use rustix::net::SendFlags;
use serde_json::{Value, json};

use crate::host::terminal::progress::Phase;
use crate::store::commit::report::CommitReport;

/// The name of an unmount request with `--strict`. The daemon of an earlier release refuses an
/// unknown name, but would ignore an unknown field and commit the damage.
pub const STRICT_UNMOUNT: &str = "unmount --strict";

/// Longest request, in bytes.
pub const MAX_REQUEST_LEN: u64 = 64 * 1024;

/// Longest answer, in bytes: the path of a change can consist of thousands of long keys.
pub const MAX_ANSWER_LEN: u64 = 1 << 30;

/// Sends `messages`, one line each. After an error, a part of them may have been sent.
pub fn send(stream: &mut impl Write, messages: &[&Value]) -> io::Result<()> {
    let lines: String = messages.iter().map(|m| format!("{m}\n")).collect();
    stream.write_all(lines.as_bytes())
}

/// Sends a message that may be dropped. Never blocks on the peer, which may be stopped.
pub fn try_send(stream: &UnixStream, message: &Value) {
    let line = format!("{message}\n");
    // The kernel accepts a line this short whole or not at all.
    let flags = SendFlags::DONTWAIT | SendFlags::NOSIGNAL;
    let _ = rustix::net::send(stream, line.as_bytes(), flags);
}

/// Reads the next message, of at most `max_len` bytes; `None` at the end of the stream.
pub fn receive(stream: &mut impl BufRead, max_len: u64) -> io::Result<Option<Value>> {
    let mut line = String::new();
    match stream.take(max_len).read_line(&mut line)? {
        0 => Ok(None),
        _ => Ok(Some(serde_json::from_str(&line)?)),
    }
}

/// The reason why an unmount was refused.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum UnmountRefusal {
    /// These processes use the mount, as far as the daemon can see.
    Busy(Vec<String>),
    /// The file system is also mounted at this path.
    Elsewhere(String),
    /// The mount at this path covers it.
    Covered(Option<String>),
    /// The edits would not be committed, for this reason.
    Strict(String),
    /// Another reason.
    Failed(String),
}

impl UnmountRefusal {
    /// Serializes the refusal.
    pub fn to_json(&self) -> Value {
        match self {
            UnmountRefusal::Busy(users) => json!({ "busy": users }),
            UnmountRefusal::Elsewhere(point) => json!({ "elsewhere": point }),
            UnmountRefusal::Covered(by) => json!({ "covered": by }),
            UnmountRefusal::Strict(why) => json!({ "strict": why }),
            UnmountRefusal::Failed(why) => json!({ "failed": why }),
        }
    }

    /// Parses a refusal.
    pub fn from_json(value: &Value) -> Option<UnmountRefusal> {
        let (kind, value) = value.as_object()?.iter().next()?;
        let text = value.as_str().map(str::to_owned);
        match kind.as_str() {
            "busy" => Some(UnmountRefusal::Busy(strings_in(value))),
            "elsewhere" => text.map(UnmountRefusal::Elsewhere),
            "covered" => Some(UnmountRefusal::Covered(text)),
            "strict" => text.map(UnmountRefusal::Strict),
            "failed" => text.map(UnmountRefusal::Failed),
            _ => None,
        }
    }
}

/// Returns the strings in a JSON array.
pub fn strings_in(value: &Value) -> Vec<String> {
    let Some(array) = value.as_array() else {
        return Vec::new();
    };
    array
        .iter()
        .filter_map(Value::as_str)
        .map(str::to_owned)
        .collect()
}

/// The phase of a mount that is ending.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MountPhase {
    /// Another mount namespace still has the mount.
    InUse,
    /// The edits are being committed.
    Committing {
        /// The whole database is checked first.
        reads_all: bool,
    },
    /// The progress of a commit.
    Progress {
        /// The current step.
        doing: Phase,
        /// The progress of that step.
        percent: u8,
    },
}

impl MountPhase {
    /// Serializes the phase.
    pub fn to_json(self) -> Value {
        match self {
            MountPhase::InUse => json!({ "phase": "in use" }),
            MountPhase::Committing { reads_all } => {
                json!({ "phase": "committing", "reads_all": reads_all })
            }
            MountPhase::Progress { doing, percent } => {
                json!({ "phase": doing.word(), "percent": percent })
            }
        }
    }

    /// Parses a phase.
    pub fn from_json(message: &Value) -> Option<MountPhase> {
        match message["phase"].as_str()? {
            "in use" => Some(MountPhase::InUse),
            "committing" => Some(MountPhase::Committing {
                reads_all: message["reads_all"] == true,
            }),
            word => Some(MountPhase::Progress {
                doing: Phase::from_word(word)?,
                percent: u8::try_from(message["percent"].as_u64()?).ok()?,
            }),
        }
    }
}

/// The kind of request that has produced a report.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReportOrigin {
    /// An unmount that was to drop the edits.
    DiscardingUnmount,
    /// Any other unmount, or a request that leaves the database mounted.
    Other,
}

/// Serializes a report.
pub fn report_to_json(report: &CommitReport, origin: ReportOrigin) -> Value {
    json!({
        "report": {
            "failed": report.failed,
            "message": report.message.to_string(),
            "discarded": origin == ReportOrigin::DiscardingUnmount,
        }
    })
}
