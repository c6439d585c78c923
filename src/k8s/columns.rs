//! The tables of `boltfs etcd get`, which are shorter than those of `kubectl get`. The tables of
//! `boltfs etcd shell` take the cells that both have from here.

use std::collections::{BTreeMap, HashSet};

use jiff::Timestamp;

use super::object;
use crate::host::text::table::left_aligned;
use crate::host::text::visible::line;
use crate::k8s::object::built_in_kind;
use crate::k8s::object_key::{ObjectKey, Roots};
use crate::k8s::resources::full_name;
use crate::value::object::{Node, Value};

/// The columns of the common built-in kinds: the kind, its headers, and a function that returns
/// its cells.
const COLUMNS: [(&str, &str, CellsFn); 19] = [
    ("Pod", "READY STATUS RESTARTS NODE", pod_row),
    ("Node", "STATUS VERSION INTERNAL-IP", |object, _| node_row(object)),
    ("Namespace", "STATUS", |object, _| vec![phase(object)]),
    ("Deployment", "READY AVAILABLE", |object, _| {
        let available = number(object, &["status", "availableReplicas"]);
        vec![ready_replicas(object), available.to_string()]
    }),
    ("StatefulSet", "READY", |object, _| vec![ready_replicas(object)]),
    ("ReplicaSet", "READY", |object, _| vec![ready_replicas(object)]),
    ("DaemonSet", "READY", |object, _| {
        let desired = &["status", "desiredNumberScheduled"];
        vec![ratio(object, &["status", "numberReady"], desired)]
    }),
    ("Job", "SUCCEEDED FAILED", |object, _| {
        let pods = |name| number(object, &["status", name]).to_string();
        vec![pods("succeeded"), pods("failed")]
    }),
    ("CronJob", "SCHEDULE SUSPEND", |object, _| {
        two_cells(object, &["spec", "schedule"], &["spec", "suspend"])
    }),
    ("Service", "TYPE CLUSTER-IP", |object, _| {
        two_cells(object, &["spec", "type"], &["spec", "clusterIP"])
    }),
    ("Ingress", "CLASS HOSTS", |object, _| ingress_row(object)),
    ("PersistentVolume", "CAPACITY STATUS CLAIM", |object, _| volume_row(object)),
    ("PersistentVolumeClaim", "STATUS VOLUME", |object, _| {
        vec![phase(object), cell(object, &["spec", "volumeName"])]
    }),
    ("Secret", "TYPE DATA", |object, _| vec![cell(object, &["type"]), data(object)]),
    ("ConfigMap", "DATA", |object, _| vec![data(object)]),
    ("Event", "TYPE REASON MESSAGE", |object, _| event_row(object)),
    ("Lease", "HOLDER", |object, _| vec![cell(object, &["spec", "holderIdentity"])]),
    ("StorageClass", "PROVISIONER", |object, _| vec![cell(object, &["provisioner"])]),
    ("CustomResourceDefinition", "GROUP KIND", |object, _| {
        two_cells(object, &["spec", "group"], &["spec", "names", "kind"])
    }),
];

/// A function that returns the cells of an object at the given time.
type CellsFn = fn(&Node, Timestamp) -> Vec<String>;

/// The objects of one resource.
#[derive(Default)]
struct Table<'a> {
    /// The kind of the objects, if it is built in and one of them can be decoded.
    kind: String,
    /// The key of each object, and its cells after the name; `None` if it cannot be decoded.
    rows: Vec<(ObjectKey<'a>, Option<Vec<String>>)>,
}

/// The form of all tables of one output.
#[derive(Clone, Copy)]
struct Layout {
    /// The NAMESPACE column is left out.
    omits_namespace: bool,
    /// Each name is prefixed with its resource.
    qualifies_names: bool,
}

/// Formats pairs of key and value as one table per resource. `is_one_namespace` omits the NAMESPACE
/// column. If there are several tables, each name is prefixed with its resource. Keys outside of a
/// resource directory have no row.
pub fn format_tables<'a>(
    pairs: impl IntoIterator<Item = (&'a [u8], &'a [u8])>,
    roots: &Roots,
    is_one_namespace: bool,
    now: Timestamp,
) -> String {
    let mut tables: BTreeMap<&str, Table<'_>> = BTreeMap::new();
    for (key, value) in pairs {
        let Some(key) = roots.split(key) else {
            continue;
        };
        let table = tables.entry(key.directory).or_default();
        let cells = object::read(value).map(|object| {
            if table.kind.is_empty() {
                built_in_kind(&object).clone_into(&mut table.kind);
            }
            object_cells(&object, now)
        });
        table.rows.push((key, cells));
    }
    let layout = Layout { omits_namespace: is_one_namespace, qualifies_names: tables.len() > 1 };
    tables.into_values().map(|table| table.format(layout)).collect::<Vec<_>>().join("\n")
}

impl Table<'_> {
    fn format(self, layout: Layout) -> String {
        let has_namespace =
            !layout.omits_namespace && self.rows.iter().any(|(key, _)| key.namespace.is_some());
        let mut header = vec!["NAME"];
        if has_namespace {
            header.insert(0, "NAMESPACE");
        }
        header.extend(headers(&self.kind));

        let mut rows: Vec<Vec<String>> = vec![header.into_iter().map(str::to_owned).collect()];
        for (key, cells) in self.rows {
            let (plural, group) = key.plural_and_group();
            let name = if layout.qualifies_names {
                format!("{}/{}", full_name(plural, group.unwrap_or("")), key.name)
            } else {
                key.name.to_owned()
            };
            let mut row = vec![name];
            if has_namespace {
                row.insert(0, key.namespace.unwrap_or("-").to_owned());
            }
            match cells {
                Some(cells) => row.extend(cells),
                None => row.push("(cannot be read)".to_owned()),
            }
            rows.push(row.iter().map(|text| line(text).into_owned()).collect());
        }
        left_aligned(&rows)
    }
}

/// Returns the headers that follow NAME for a result of [`built_in_kind`]. The last one is AGE.
fn headers(kind: &str) -> Vec<&'static str> {
    match COLUMNS.iter().find(|(known, ..)| *known == kind) {
        Some((_, headers, _)) => headers.split(' ').chain(["AGE"]).collect(),
        None => vec!["AGE"],
    }
}

/// Returns the cells of an object, one for each of its [`headers`].
fn object_cells(object: &Node, now: Timestamp) -> Vec<String> {
    let kind = built_in_kind(object);
    let mut cells = COLUMNS
        .iter()
        .find(|(known, ..)| *known == kind)
        .map_or_else(Vec::new, |(.., fill)| fill(object, now));
    cells.push(age(&cell(object, &["metadata", "creationTimestamp"]), now));
    cells
}

fn two_cells(object: &Node, first: &[&str], second: &[&str]) -> Vec<String> {
    vec![cell(object, first), cell(object, second)]
}

/// Counts the entries of a ConfigMap or a Secret.
pub fn data(object: &Node) -> String {
    ["data", "binaryData"]
        .into_iter()
        .filter_map(|part| object.get(part)?.members())
        .map(<[_]>::len)
        .sum::<usize>()
        .to_string()
}

/// Returns the phase of an object, or `Terminating`.
fn phase(object: &Node) -> String {
    match object.at(&["metadata", "deletionTimestamp"]) {
        Some(_) => "Terminating".to_owned(),
        None => cell(object, &["status", "phase"]),
    }
}

fn ratio(object: &Node, part: &[&str], total: &[&str]) -> String {
    format!("{}/{}", number(object, part), number(object, total))
}

fn ready_replicas(object: &Node) -> String {
    ratio(object, &["status", "readyReplicas"], &["spec", "replicas"])
}

fn pod_row(object: &Node, now: Timestamp) -> Vec<String> {
    let PodCells { ready, status, restarts } = pod_cells(object, now);
    vec![ready, status, restarts, cell(object, &["spec", "nodeName"])]
}

/// The cells that describe the state of a Pod.
pub struct PodCells {
    /// READY
    pub ready: String,
    /// STATUS
    pub status: String,
    /// RESTARTS
    pub restarts: String,
}

/// Returns the cells for the state of a Pod.
pub fn pod_cells(object: &Node, now: Timestamp) -> PodCells {
    let summary = PodSummary::of(object);
    let restarts = match summary.restarts {
        Restarts { count: count @ 1.., last: Some(last) } => {
            format!("{count} ({} ago)", format_elapsed(last, now))
        }
        restarts => restarts.count.to_string(),
    };
    let ready = format!("{}/{}", summary.ready, summary.containers);
    PodCells { ready, status: summary.status, restarts }
}

/// Returns the first item of the list `status.LIST` that has this `type`.
fn find_by_type<'n>(object: &'n Node, list: &str, wanted: &str) -> Option<&'n Node> {
    object.items_at(&["status", list]).iter().find(|item| item.text_at(&["type"]) == wanted)
}

/// Returns the cell STATUS of a Node.
pub fn node_status(object: &Node) -> String {
    let ready = find_by_type(object, "conditions", "Ready").map(|ready| cell(ready, &["status"]));
    let mut state = match ready.as_deref() {
        Some("True") => "Ready".to_owned(),
        Some(_) => "NotReady".to_owned(),
        None => "Unknown".to_owned(),
    };
    if is_true(object, &["spec", "unschedulable"]) {
        state.push_str(",SchedulingDisabled");
    }
    state
}

fn node_row(object: &Node) -> Vec<String> {
    let address = find_by_type(object, "addresses", "InternalIP")
        .map_or("-".to_owned(), |address| cell(address, &["address"]));
    vec![node_status(object), cell(object, &["status", "nodeInfo", "kubeletVersion"]), address]
}

fn ingress_row(object: &Node) -> Vec<String> {
    let hosts: Vec<&str> = object
        .items_at(&["spec", "rules"])
        .iter()
        .map(|rule| rule.text_at(&["host"]))
        .filter(|host| !host.is_empty())
        .collect();
    let hosts = if hosts.is_empty() { "*".to_owned() } else { hosts.join(",") };
    vec![cell(object, &["spec", "ingressClassName"]), hosts]
}

fn volume_row(object: &Node) -> Vec<String> {
    let namespace = &["spec", "claimRef", "namespace"];
    let name = &["spec", "claimRef", "name"];
    let claim = match object.at(name) {
        Some(_) => format!("{}/{}", cell(object, namespace), cell(object, name)),
        None => "-".to_owned(),
    };
    vec![cell(object, &["spec", "capacity", "storage"]), phase(object), claim]
}

fn event_row(object: &Node) -> Vec<String> {
    ["type", "reason", "message"].map(|name| cell(object, &[name])).to_vec()
}

/// Formats the time since `created`, or returns `-` if `created` is not an RFC 3339 time.
pub fn age(created: &str, now: Timestamp) -> String {
    created.parse().map_or_else(|_| "-".to_owned(), |created| format_elapsed(created, now))
}

/// Formats the time from `then` to `now` in one or two units, as kubectl does.
fn format_elapsed(then: Timestamp, now: Timestamp) -> String {
    let seconds = now.duration_since(then).as_secs().max(0);
    let minutes = seconds / 60;
    let hours = seconds / 3600;
    let days = seconds / 86_400;
    let two_units = |large: i64, large_unit: &str, small: i64, small_unit: &str| match small {
        0 => format!("{large}{large_unit}"),
        small => format!("{large}{large_unit}{small}{small_unit}"),
    };
    if minutes < 2 {
        format!("{seconds}s")
    } else if minutes < 10 {
        two_units(minutes, "m", seconds % 60, "s")
    } else if hours < 3 {
        format!("{minutes}m")
    } else if hours < 8 {
        two_units(hours, "h", minutes % 60, "m")
    } else if hours < 48 {
        format!("{hours}h")
    } else if days < 8 {
        two_units(days, "d", hours % 24, "h")
    } else if days < 2 * 365 {
        format!("{days}d")
    } else if days < 8 * 365 {
        two_units(days / 365, "y", days % 365, "d")
    } else {
        format!("{}y", days / 365)
    }
}

// Reads the scalar fields of an object for the cells of a table.

/// Formats the scalar at `path`, or returns `-` if there is none.
fn cell(object: &Node, path: &[&str]) -> String {
    match object.at(path).map(|node| &node.value) {
        Some(Value::Text(text) | Value::Plain(text) | Value::Number(text)) if !text.is_empty() => {
            text.to_string()
        }
        Some(Value::Bool(value)) => value.to_string(),
        _ => "-".to_owned(),
    }
}

/// Returns the integer at `path`. Kubernetes omits a field that is 0.
fn number(object: &Node, path: &[&str]) -> i64 {
    let number: i32 = cell(object, path).parse().unwrap_or(0);
    number.into()
}

fn is_true(object: &Node, path: &[&str]) -> bool {
    object.at(path).is_some_and(|node| node.value == Value::Bool(true))
}

// The READY, STATUS and RESTARTS columns of a Pod, as kube-apiserver 1.34 derives them from the
// statuses of its containers. The phase alone is misleading: a Pod whose containers crash is
// `Running`.

/// The state of a Pod.
struct PodSummary {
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
struct Restarts {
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
        let blocked_at =
            init_statuses.iter().position(|status| !has_succeeded(status) && !is_started(&status));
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
            restarts =
                Restarts::of(counted_statuses.iter().filter(is_sidecar).chain(main_statuses));
            ready += main_statuses.iter().filter(|status| is_ready(status)).count();
            status = main_status(pod, main_statuses).or(status);
        }
        PodSummary {
            ready,
            containers: pod.items_at(&["spec", "containers"]).len() + sidecars.len(),
            status: deletion_status(pod).or(status).unwrap_or_else(|| pod_phase(pod)),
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
    let status = if has_condition(pod, "Ready") { "Running" } else { "NotReady" };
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
fn pod_phase(pod: &Node) -> String {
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
    Some(match (ended.text_at(&["reason"]), number(ended, &["signal"])) {
        ("", 0) => format!("ExitCode:{}", number(ended, &["exitCode"])),
        ("", signal) => format!("Signal:{signal}"),
        (reason, _) => reason.to_owned(),
    })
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_age_is_formatted_as_kubectl_formats_it() {
        let created = "2026-01-01T00:00:00Z";
        let from: Timestamp = created.parse().expect("a time");
        let day = 86_400;
        for (seconds, expected) in [
            (0, "0s"),
            (119, "119s"),
            (120, "2m"),
            (200, "3m20s"),
            (3600, "60m"),
            (4 * 3600 + 60, "4h1m"),
            (47 * 3600, "47h"),
            (3 * day + 3600, "3d1h"),
            (100 * day, "100d"),
            (800 * day, "2y70d"),
            (4000 * day, "10y"),
        ] {
            let now = from + jiff::SignedDuration::from_secs(seconds);
            assert_eq!(age(created, now), expected);
        }
        assert_eq!(age("-", from), "-");
        assert_eq!(age("2027-01-01T00:00:00Z", from), "0s");
    }
}
