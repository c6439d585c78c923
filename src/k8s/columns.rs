//! Tables of objects, as `kubectl get` prints them.

use std::collections::BTreeMap;

use jiff::Timestamp;

use crate::k8s::apply_form;
use crate::k8s::node::{Node, Value};
use crate::k8s::object_key::ObjectKey;
use crate::view::table::left_aligned;
use crate::view::visible::line;

/// The columns of the common kinds: their headers, and a function that returns their cells.
const COLUMNS: [(&str, &str, Fill); 19] = [
    ("Pod", "READY  STATUS  RESTARTS  NODE", pod),
    ("Node", "STATUS  VERSION  INTERNAL-IP", node),
    ("Namespace", "STATUS", |o| vec![state(o)]),
    ("Deployment", "READY  AVAILABLE", |o| {
        vec![ready(o), cell(o, &["status", "availableReplicas"])]
    }),
    ("StatefulSet", "READY", |o| vec![ready(o)]),
    ("ReplicaSet", "READY", |o| vec![ready(o)]),
    ("DaemonSet", "READY", daemon_set),
    ("Job", "SUCCEEDED  FAILED", |o| {
        both(o, &["status", "succeeded"], &["status", "failed"])
    }),
    ("CronJob", "SCHEDULE  SUSPEND", |o| {
        both(o, &["spec", "schedule"], &["spec", "suspend"])
    }),
    ("Service", "TYPE  CLUSTER-IP", |o| {
        both(o, &["spec", "type"], &["spec", "clusterIP"])
    }),
    ("Ingress", "CLASS  HOSTS", ingress),
    ("PersistentVolume", "CAPACITY  STATUS  CLAIM", volume),
    ("PersistentVolumeClaim", "STATUS  VOLUME", |o| {
        vec![state(o), cell(o, &["spec", "volumeName"])]
    }),
    ("Secret", "TYPE  DATA", |o| {
        vec![cell(o, &["type"]), count(o, &["data"])]
    }),
    ("ConfigMap", "DATA", |o| vec![count(o, &["data"])]),
    ("Event", "TYPE  REASON  MESSAGE", event),
    ("Lease", "HOLDER", |o| {
        vec![cell(o, &["spec", "holderIdentity"])]
    }),
    ("StorageClass", "PROVISIONER", |o| {
        vec![cell(o, &["provisioner"])]
    }),
    ("CustomResourceDefinition", "GROUP  KIND", |o| {
        both(o, &["spec", "group"], &["spec", "names", "kind"])
    }),
];

type Fill = fn(&Node) -> Vec<String>;

/// Formats pairs of key and value as one table per resource. `is_one_namespace` omits the NAMESPACE
/// column.
pub fn rows<'a>(
    found: impl IntoIterator<Item = (&'a [u8], &'a [u8])>,
    is_one_namespace: bool,
    now: Timestamp,
) -> String {
    let mut tables: BTreeMap<&str, Vec<Vec<String>>> = BTreeMap::new();
    for (key, value) in found {
        let Some(object_key) = ObjectKey::split(key) else {
            continue;
        };
        let object = apply_form::read(value);
        let (headers, fill) = columns(object.as_ref());
        let rows = tables.entry(object_key.directory).or_default();
        let namespace = object_key.namespace.filter(|_| !is_one_namespace);
        if rows.is_empty() {
            let first = namespace.map(|_| "NAMESPACE").into_iter().chain(["NAME"]);
            let headers = headers.split("  ").filter(|head| !head.is_empty());
            rows.push(
                first
                    .chain(headers)
                    .chain(["AGE"])
                    .map(str::to_owned)
                    .collect(),
            );
        }
        let mut row: Vec<String> = namespace
            .into_iter()
            .chain([object_key.name])
            .map(str::to_owned)
            .collect();
        match &object {
            Some(object) => {
                row.extend(fill(object));
                row.push(age(&cell(object, &["metadata", "creationTimestamp"]), now));
            }
            None => row.push("(cannot be read)".to_owned()),
        }
        rows.push(row.iter().map(|text| line(text).into_owned()).collect());
    }
    let tables: Vec<String> = tables
        .into_values()
        .map(|rows| left_aligned(&rows))
        .collect();
    tables.join("\n")
}

fn columns(object: Option<&Node>) -> (&'static str, Fill) {
    let kind = object.map(|object| object.text_at(&["kind"]));
    let known = COLUMNS.iter().find(|(known, ..)| kind == Some(*known));
    known.map_or(("", |_| Vec::new()), |(_, headers, fill)| (*headers, *fill))
}

/// Formats the scalar at `path`, or returns `-` if there is none.
fn cell(object: &Node, path: &[&str]) -> String {
    match object.at(path).map(|node| &node.value) {
        Some(Value::Text(text) | Value::Plain(text) | Value::Number(text)) if !text.is_empty() => {
            text.clone()
        }
        Some(Value::Bool(value)) => value.to_string(),
        _ => "-".to_owned(),
    }
}

fn both(object: &Node, one: &[&str], other: &[&str]) -> Vec<String> {
    vec![cell(object, one), cell(object, other)]
}

fn count(object: &Node, path: &[&str]) -> String {
    let members = object.at(path).and_then(Node::members);
    members.map_or(0, <[_]>::len).to_string()
}

/// Returns the phase of an object, or `Terminating`.
fn state(object: &Node) -> String {
    match object.at(&["metadata", "deletionTimestamp"]) {
        Some(_) => "Terminating".to_owned(),
        None => cell(object, &["status", "phase"]),
    }
}

fn ratio(some: &str, all: &str) -> String {
    let number = |text: &str| {
        if text == "-" {
            "0".to_owned()
        } else {
            text.to_owned()
        }
    };
    format!("{}/{}", number(some), number(all))
}

fn ready(object: &Node) -> String {
    ratio(
        &cell(object, &["status", "readyReplicas"]),
        &cell(object, &["spec", "replicas"]),
    )
}

fn daemon_set(object: &Node) -> Vec<String> {
    let (some, all) = (
        &["status", "numberReady"],
        &["status", "desiredNumberScheduled"],
    );
    vec![ratio(&cell(object, some), &cell(object, all))]
}

fn pod(object: &Node) -> Vec<String> {
    let containers = object.items_at(&["status", "containerStatuses"]);
    let is_ready = |container: &&Node| cell(container, &["ready"]) == "true";
    let ready = containers.iter().filter(is_ready).count();
    let restarts = containers
        .iter()
        .map(|container| cell(container, &["restartCount"]));
    let restarts: u64 = restarts.filter_map(|count| count.parse::<u64>().ok()).sum();
    // The reason why a container is waiting is more informative than the phase.
    let waits = containers
        .iter()
        .map(|container| cell(container, &["state", "waiting", "reason"]));
    let state = match (
        state(object),
        waits.into_iter().find(|reason| reason != "-"),
    ) {
        (state, Some(reason)) if state != "Terminating" => reason,
        (state, _) => state,
    };
    let all = object.items_at(&["spec", "containers"]).len();
    let node = cell(object, &["spec", "nodeName"]);
    vec![format!("{ready}/{all}"), state, restarts.to_string(), node]
}

fn node(object: &Node) -> Vec<String> {
    let of_type = |path: &[&str], wanted: &str| {
        let mut items = object.items_at(path).iter();
        items.find(move |item| item.text_at(&["type"]) == wanted)
    };
    let ready =
        of_type(&["status", "conditions"], "Ready").map(|condition| cell(condition, &["status"]));
    let mut state = match ready.as_deref() {
        Some("True") => "Ready".to_owned(),
        _ => "NotReady".to_owned(),
    };
    if cell(object, &["spec", "unschedulable"]) == "true" {
        state.push_str(",SchedulingDisabled");
    }
    let address = of_type(&["status", "addresses"], "InternalIP");
    let address = address.map_or("-".to_owned(), |address| cell(address, &["address"]));
    vec![
        state,
        cell(object, &["status", "nodeInfo", "kubeletVersion"]),
        address,
    ]
}

fn ingress(object: &Node) -> Vec<String> {
    let hosts = object
        .items_at(&["spec", "rules"])
        .iter()
        .map(|rule| cell(rule, &["host"]));
    let hosts: Vec<String> = hosts.collect();
    vec![cell(object, &["spec", "ingressClassName"]), hosts.join(",")]
}

fn volume(object: &Node) -> Vec<String> {
    let (namespace, name) = (
        &["spec", "claimRef", "namespace"],
        &["spec", "claimRef", "name"],
    );
    let claim = match object.at(name) {
        Some(_) => format!("{}/{}", cell(object, namespace), cell(object, name)),
        None => "-".to_owned(),
    };
    vec![
        cell(object, &["spec", "capacity", "storage"]),
        state(object),
        claim,
    ]
}

fn event(object: &Node) -> Vec<String> {
    ["type", "reason", "message"]
        .map(|name| cell(object, &[name]))
        .to_vec()
}

/// Formats the age of an object in one or two units, as kubectl does.
fn age(created: &str, now: Timestamp) -> String {
    let Ok(created) = created.parse::<Timestamp>() else {
        return "-".to_owned();
    };
    let seconds = now.duration_since(created).as_secs().max(0);
    let (minutes, hours, days) = (seconds / 60, seconds / 3600, seconds / 86_400);
    let two = |large: i64, unit: &str, small: i64, other: &str| match small {
        0 => format!("{large}{unit}"),
        small => format!("{large}{unit}{small}{other}"),
    };
    match () {
        () if minutes < 2 => format!("{seconds}s"),
        () if minutes < 10 => two(minutes, "m", seconds % 60, "s"),
        () if hours < 3 => format!("{minutes}m"),
        () if hours < 8 => two(hours, "h", minutes % 60, "m"),
        () if hours < 48 => format!("{hours}h"),
        () if days < 8 => two(days, "d", hours % 24, "h"),
        () if days < 2 * 365 => format!("{days}d"),
        () if days < 8 * 365 => two(days / 365, "y", days % 365, "d"),
        () => format!("{}y", days / 365),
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
