//! The READY, STATUS and RESTARTS columns of a Pod, as kube-apiserver 1.34 derives them from the
//! statuses of its containers. The phase alone is misleading: a Pod whose containers crash is
//! `Running`.

use std::collections::HashSet;

use jiff::Timestamp;

use super::fields::{cell, is_true, number};
use crate::value::object::Node;

/// The state of a Pod.
pub(super) struct PodSummary {
    /// The number of ready containers, including sidecars.
    pub ready: usize,
    /// The number of containers, including sidecars.
    pub containers: usize,
    /// The phase, or the reason why a container is not running.
    pub status: String,
    /// The restarts of the init containers during initialization; afterwards, those of the
    /// containers and sidecars.
    pub restarts: Restarts,
}

/// The restarts of several containers.
#[derive(Clone, Copy, Default)]
pub(super) struct Restarts {
    /// The total number of restarts.
    pub count: i64,
    /// The time of the latest one.
    pub last: Option<Timestamp>,
}

impl Restarts {
    fn of<'a>(statuses: impl Iterator<Item = &'a Node>) -> Restarts {
        statuses.fold(Restarts::default(), |sum, status| {
            let finished = status.text_at(&["lastState", "terminated", "finishedAt"]);
            Restarts {
                count: sum.count + number(status, &["restartCount"]),
                last: sum.last.max(finished.parse().ok()),
            }
        })
    }
}

impl PodSummary {
    /// Summarizes a Pod.
    pub fn of(pod: &Node) -> PodSummary {
        let init_containers = pod.items_at(&["spec", "initContainers"]);
        let sidecars: HashSet<&str> = init_containers
            .iter()
            .filter(|container| container.text_at(&["restartPolicy"]) == "Always")
            .map(|sidecar| sidecar.text_at(&["name"]))
            .collect();
        let is_sidecar = |status: &&Node| sidecars.contains(status.text_at(&["name"]));
        let is_started = |status: &&Node| is_sidecar(status) && is_true(status, &["started"]);

        // Init containers run in order, so those after the first unfinished one do not count.
        let init_statuses = pod.items_at(&["status", "initContainerStatuses"]);
        let blocked_at = init_statuses
            .iter()
            .position(|status| !has_succeeded(status) && !is_started(&status));
        let counted_statuses = match blocked_at {
            Some(position) => &init_statuses[..=position],
            None => init_statuses,
        };
        let mut status = blocked_at.map(|at| match container_reason(&init_statuses[at]) {
            Some(reason) if reason != "PodInitializing" => format!("Init:{reason}"),
            _ => format!("Init:{at}/{}", init_containers.len()),
        });
        let mut ready = counted_statuses
            .iter()
            .filter(is_started)
            .filter(|status| !has_succeeded(status))
            .filter(|status| is_true(status, &["ready"]))
            .count();

        let mut restarts = Restarts::of(counted_statuses.iter());
        if blocked_at.is_none() || has_condition(pod, "Initialized") {
            let main_statuses = pod.items_at(&["status", "containerStatuses"]);
            restarts = Restarts::of(
                counted_statuses
                    .iter()
                    .filter(is_sidecar)
                    .chain(main_statuses),
            );
            ready += main_statuses
                .iter()
                .filter(|status| is_ready(status))
                .count();
            status = main_status(pod, main_statuses).or(status);
        }
        PodSummary {
            ready,
            containers: pod.items_at(&["spec", "containers"]).len() + sidecars.len(),
            status: deletion_status(pod)
                .or(status)
                .unwrap_or_else(|| phase(pod)),
            restarts,
        }
    }
}

/// Returns the status that the regular containers give the Pod; `None` if all are running.
fn main_status(pod: &Node, statuses: &[Node]) -> Option<String> {
    let reason = statuses.iter().find_map(container_reason)?;
    let is_partly_done = reason == "Completed" && statuses.iter().any(is_ready);
    if !is_partly_done {
        return Some(reason);
    }
    let status = if has_condition(pod, "Ready") {
        "Running"
    } else {
        "NotReady"
    };
    Some(status.to_owned())
}

/// Returns the status of a Pod that is being deleted, unless the Pod had finished before.
fn deletion_status(pod: &Node) -> Option<String> {
    pod.at(&["metadata", "deletionTimestamp"])?;
    let status = |name| pod.text_at(&["status", name]);
    match (status("reason"), status("phase")) {
        ("NodeLost", _) => Some("Unknown".to_owned()),
        (_, "Succeeded" | "Failed") => None,
        _ => Some("Terminating".to_owned()),
    }
}

/// Returns the phase, or the more specific reason that the Pod's status gives.
fn phase(pod: &Node) -> String {
    const GATED: &str = "SchedulingGated";
    let scheduled = condition(pod, "PodScheduled");
    if scheduled.is_some_and(|condition| condition.text_at(&["reason"]) == GATED) {
        return GATED.to_owned();
    }
    match pod.text_at(&["status", "reason"]) {
        "" => cell(pod, &["status", "phase"]),
        reason => reason.to_owned(),
    }
}

/// Returns the reason why a container is waiting or has terminated.
fn container_reason(status: &Node) -> Option<String> {
    let waiting = status.text_at(&["state", "waiting", "reason"]);
    if !waiting.is_empty() {
        return Some(waiting.to_owned());
    }
    let ended = status.at(&["state", "terminated"])?;
    Some(
        match (ended.text_at(&["reason"]), number(ended, &["signal"])) {
            ("", 0) => format!("ExitCode:{}", number(ended, &["exitCode"])),
            ("", signal) => format!("Signal:{signal}"),
            (reason, _) => reason.to_owned(),
        },
    )
}

fn has_succeeded(status: &Node) -> bool {
    let ended = status.at(&["state", "terminated"]);
    ended.is_some_and(|ended| number(ended, &["exitCode"]) == 0)
}

fn is_ready(status: &Node) -> bool {
    is_true(status, &["ready"]) && status.at(&["state", "running"]).is_some()
}

fn condition<'a>(pod: &'a Node, name: &str) -> Option<&'a Node> {
    pod.items_at(&["status", "conditions"])
        .iter()
        .find(|condition| condition.text_at(&["type"]) == name)
}

fn has_condition(pod: &Node, name: &str) -> bool {
    condition(pod, name).is_some_and(|condition| condition.text_at(&["status"]) == "True")
}
