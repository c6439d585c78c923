//! Infers the author and time of an MVCC revision of a Kubernetes object from the object's
//! `managedFields` and timestamps.
//!
//! etcd records neither. An object has timestamps, but many writes leave them as they were: a
//! deletion, a second update within one second, an edit by boltfs. So a timestamp counts for a
//! change only if the previous value did not have it.

use jiff::{SignedDuration, Timestamp};

use crate::k8s::apply_form;
use crate::value::object::{Node, Value};

/// The most by which a timestamp may predate a preceding write. kube-apiserver sets the timestamp
/// before admission, and the clocks of different servers disagree.
const CLOCK_SLACK: SignedDuration = SignedDuration::from_secs(60);

/// The author and time of a change.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Authorship {
    /// The field manager that made the change. Unless `is_exact`, the object's last manager, who
    /// may have made an earlier change instead.
    pub manager: Option<String>,
    /// The time of the change. Unless `is_exact`, the change was made at this time or later.
    pub time: Option<Timestamp>,
    /// The change itself has set the timestamp.
    pub is_exact: bool,
}

/// The state of a key before a put.
pub(crate) enum Before<'a> {
    /// The key had this value.
    Value(&'a [u8]),
    /// The key did not exist. It may have had this value before it was deleted.
    Absent(Option<&'a [u8]>),
    /// The previous value was compacted, or is a guess.
    Unknown,
}

/// A timestamp in an object's metadata.
#[derive(PartialEq)]
struct Stamp {
    time: Timestamp,
    /// Manager, operation and subresource of an entry of `managedFields`.
    entry: Option<[String; 3]>,
}

impl Authorship {
    /// Returns the authorship of a put of `value`. `floor` is the time of an earlier write.
    pub(crate) fn of_put(
        value: &[u8],
        before: &Before<'_>,
        floor: Option<Timestamp>,
    ) -> Authorship {
        let stamps = stamps(value);
        let Some(newest_time) = newest(&stamps) else {
            return Authorship::default();
        };
        let old_stamps = match *before {
            Before::Value(value) | Before::Absent(Some(value)) => self::stamps(value),
            Before::Absent(None) | Before::Unknown => Vec::new(),
        };
        let is_new =
            |stamp: &&Stamp| Some(stamp.time) >= newest(&old_stamps) && !old_stamps.contains(stamp);
        let new_stamps = stamps.iter().filter(is_new);
        // An object that was copied from a backup has timestamps from before earlier writes.
        let has_no_predecessor = old_stamps.is_empty() || !matches!(before, Before::Value(_));
        let is_copy =
            has_no_predecessor && floor.is_some_and(|floor| is_long_before(newest_time, floor));
        if is_copy || !new_stamps.clone().any(|stamp| stamp.time == newest_time) {
            // The put has set no timestamp, so every known time is only a lower bound.
            let lower_bounds = [floor, newest(&old_stamps), Some(newest_time)];
            return Authorship::after(lower_bounds.into_iter().flatten().max());
        }
        let last_entry = new_stamps
            .filter(|stamp| !is_long_before(stamp.time, newest_time))
            .filter_map(|stamp| Some((stamp.time, stamp.entry.as_ref()?)))
            .max_by_key(|&(time, _)| time);
        Authorship {
            manager: last_entry.map(|(_, [manager, ..])| manager.clone()),
            time: Some(newest_time),
            is_exact: !matches!(before, Before::Unknown),
        }
    }

    /// Returns the authorship of a change of which only a lower bound of the time is known.
    pub(super) fn after(time: Option<Timestamp>) -> Authorship {
        Authorship { time, ..Authorship::default() }
    }
}

/// Returns true if clock differences cannot explain that `time` is before `other`.
pub fn is_long_before(time: Timestamp, other: Timestamp) -> bool {
    other.duration_since(time) > CLOCK_SLACK
}

/// Returns the newest timestamp of the object in `value`.
pub(super) fn latest_time(value: &[u8]) -> Option<Timestamp> {
    newest(&stamps(value))
}

fn newest(stamps: &[Stamp]) -> Option<Timestamp> {
    stamps.iter().map(|stamp| stamp.time).max()
}

fn stamps(value: &[u8]) -> Vec<Stamp> {
    let object = apply_form::read(value);
    let Some(metadata) = object.as_ref().and_then(|object| object.get("metadata")) else {
        return Vec::new();
    };
    let time = |node: &Node, name| node.text_at(&[name]).parse::<Timestamp>().ok();
    // deletionTimestamp is the end of the grace period.
    let grace_seconds = match metadata.get("deletionGracePeriodSeconds") {
        Some(Node { value: Value::Number(seconds), .. }) => seconds.parse().unwrap_or(0),
        _ => 0,
    };
    let deletion_time = time(metadata, "deletionTimestamp")
        .and_then(|end| end.checked_sub(SignedDuration::from_secs(grace_seconds)).ok());
    let lifecycle = [time(metadata, "creationTimestamp"), deletion_time]
        .into_iter()
        .flatten()
        .map(|time| Stamp { time, entry: None });
    let entries = metadata.items_at(&["managedFields"]).iter().filter_map(|entry| {
        let names = ["manager", "operation", "subresource"];
        Some(Stamp {
            time: time(entry, "time")?,
            entry: Some(names.map(|name| entry.text_at(&[name]).to_owned())),
        })
    });
    lifecycle.chain(entries).collect()
}
