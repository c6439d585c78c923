//! The tables of `boltfs etcd get`, which are shorter than those of `kubectl get`. The tables of
//! `boltfs etcd shell` take the cells that both have from here.

mod fields;
mod pod;

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::object;
use crate::host::text::table::left_aligned;
use crate::host::text::visible::line;
use crate::k8s::object::built_in_kind;
use crate::k8s::object_key::{ObjectKey, Roots};
use crate::k8s::resources::full_name;
use crate::value::object::Node;
use fields::{cell, is_true, number};

/// The columns of the common built-in kinds: the kind, its headers, and a function that returns
/// its cells.
const COLUMNS: [(&str, &str, CellsFn); 19] = [
    ("Pod", "READY STATUS RESTARTS NODE", pod_row),
    ("Node", "STATUS VERSION INTERNAL-IP", |object, _| {
        node_row(object)
    }),
    ("Namespace", "STATUS", |object, _| vec![phase(object)]),
    ("Deployment", "READY AVAILABLE", |object, _| {
        let available = number(object, &["status", "availableReplicas"]);
        vec![ready_replicas(object), available.to_string()]
    }),
    ("StatefulSet", "READY", |object, _| {
        vec![ready_replicas(object)]
    }),
    ("ReplicaSet", "READY", |object, _| {
        vec![ready_replicas(object)]
    }),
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
    ("PersistentVolume", "CAPACITY STATUS CLAIM", |object, _| {
        volume_row(object)
    }),
    ("PersistentVolumeClaim", "STATUS VOLUME", |object, _| {
        vec![phase(object), cell(object, &["spec", "volumeName"])]
    }),
    ("Secret", "TYPE DATA", |object, _| {
        vec![cell(object, &["type"]), data(object)]
    }),
    ("ConfigMap", "DATA", |object, _| vec![data(object)]),
    ("Event", "TYPE REASON MESSAGE", |object, _| {
        event_row(object)
    }),
    ("Lease", "HOLDER", |object, _| {
        vec![cell(object, &["spec", "holderIdentity"])]
    }),
    ("StorageClass", "PROVISIONER", |object, _| {
        vec![cell(object, &["provisioner"])]
    }),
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
    let layout = Layout {
        omits_namespace: is_one_namespace,
        qualifies_names: tables.len() > 1,
    };
    tables
        .into_values()
        .map(|table| table.format(layout))
        .collect::<Vec<_>>()
        .join("\n")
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
    let PodCells {
        ready,
        status,
        restarts,
    } = pod_cells(object, now);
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
    let summary = pod::PodSummary::of(object);
    let restarts = match summary.restarts {
        pod::Restarts {
            count: count @ 1..,
            last: Some(last),
        } => format!("{count} ({} ago)", format_elapsed(last, now)),
        restarts => restarts.count.to_string(),
    };
    let ready = format!("{}/{}", summary.ready, summary.containers);
    PodCells {
        ready,
        status: summary.status,
        restarts,
    }
}

/// Returns the first item of the list `status.LIST` that has this `type`.
fn find_by_type<'n>(object: &'n Node, list: &str, wanted: &str) -> Option<&'n Node> {
    object
        .items_at(&["status", list])
        .iter()
        .find(|item| item.text_at(&["type"]) == wanted)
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
    vec![
        node_status(object),
        cell(object, &["status", "nodeInfo", "kubeletVersion"]),
        address,
    ]
}

fn ingress_row(object: &Node) -> Vec<String> {
    let hosts: Vec<&str> = object
        .items_at(&["spec", "rules"])
        .iter()
        .map(|rule| rule.text_at(&["host"]))
        .filter(|host| !host.is_empty())
        .collect();
    let hosts = if hosts.is_empty() {
        "*".to_owned()
    } else {
        hosts.join(",")
    };
    vec![cell(object, &["spec", "ingressClassName"]), hosts]
}

fn volume_row(object: &Node) -> Vec<String> {
    let namespace = &["spec", "claimRef", "namespace"];
    let name = &["spec", "claimRef", "name"];
    let claim = match object.at(name) {
        Some(_) => format!("{}/{}", cell(object, namespace), cell(object, name)),
        None => "-".to_owned(),
    };
    vec![
        cell(object, &["spec", "capacity", "storage"]),
        phase(object),
        claim,
    ]
}

fn event_row(object: &Node) -> Vec<String> {
    ["type", "reason", "message"]
        .map(|name| cell(object, &[name]))
        .to_vec()
}

/// Formats the time since `created`, or returns `-` if `created` is not an RFC 3339 time.
pub fn age(created: &str, now: Timestamp) -> String {
    created
        .parse()
        .map_or_else(|_| "-".to_owned(), |created| format_elapsed(created, now))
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
