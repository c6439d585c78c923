//! The table columns of the common built-in kinds, as kube-apiserver 1.34 defines them.

use jiff::Timestamp;

use crate::k8s::columns::{self, PodCells};
use crate::value::object::{Node, Value};

/// The header of a column, and the function that returns its cell.
pub type Column = (&'static str, fn(&Row<'_>) -> String);

/// The suffix of a header that only `-o wide` shows.
pub const WIDE: char = '+';

pub const NAME: Column = ("Name", name);
pub const AGE: Column = ("Age", |row| row.age("metadata.creationTimestamp"));
const CONTAINERS: Column = ("Containers+", |row| containers(row, "name"));
const IMAGES: Column = ("Images+", |row| containers(row, "image"));
const SELECTOR: Column = ("Selector+", |row| row.selector("spec.selector"));
const LABELS: Column = ("Selector+", |row| or_none(row.labels("spec.selector")));
const READY: Column = ("Ready", |row| {
    let ready = row.text_or("status.readyReplicas", "0");
    let desired = row.text_or("spec.replicas", "0");
    format!("{ready}/{desired}")
});
const DESIRED_REPLICAS: Column = ("Desired", |row| row.text_or("spec.replicas", "0"));
const CURRENT_REPLICAS: Column = ("Current", |row| row.text_or("status.replicas", "0"));
const READY_REPLICAS: Column = ("Ready", |row| row.text_or("status.readyReplicas", "0"));
const VOLUME_STATUS: Column = ("Status", volume_status);
const STORAGE_CLASS: Column = ("StorageClass", storage_class);
const ATTRIBUTES_CLASS: Column =
    ("VolumeAttributesClass", |row| row.text_or("spec.volumeAttributesClassName", "<unset>"));
const VOLUME_MODE: Column = ("VolumeMode+", |row| row.text_or("spec.volumeMode", "<unset>"));

/// The columns after the name, for one or more kinds.
#[rustfmt::skip]
const KINDS: &[(&[&str], &[Column])] = &[
    (&["Pod"], &[
        ("Ready", |row| pod(row).ready),
        ("Status", |row| pod(row).status),
        ("Restarts", |row| pod(row).restarts),
        AGE,
        ("IP+", |row| row.text_or("status.podIP", "<none>")),
        ("Node+", |row| row.text_or("spec.nodeName", "<none>")),
        ("Nominated Node+", |row| row.text_or("status.nominatedNodeName", "<none>")),
        ("Readiness Gates+", readiness_gates),
    ]),
    (&["Deployment"], &[
        READY,
        ("Up-to-date", |row| row.text_or("status.updatedReplicas", "0")),
        ("Available", |row| row.text_or("status.availableReplicas", "0")),
        AGE, CONTAINERS, IMAGES, SELECTOR,
    ]),
    (&["ReplicaSet"], &[
        DESIRED_REPLICAS, CURRENT_REPLICAS, READY_REPLICAS, AGE, CONTAINERS, IMAGES, SELECTOR,
    ]),
    (&["ReplicationController"], &[
        DESIRED_REPLICAS, CURRENT_REPLICAS, READY_REPLICAS, AGE, CONTAINERS, IMAGES, LABELS,
    ]),
    (&["StatefulSet"], &[READY, AGE, CONTAINERS, IMAGES]),
    (&["DaemonSet"], &[
        ("Desired", |row| row.text_or("status.desiredNumberScheduled", "0")),
        ("Current", |row| row.text_or("status.currentNumberScheduled", "0")),
        ("Ready", |row| row.text_or("status.numberReady", "0")),
        ("Up-to-date", |row| row.text_or("status.updatedNumberScheduled", "0")),
        ("Available", |row| row.text_or("status.numberAvailable", "0")),
        ("Node Selector", |row| or_none(row.labels("spec.template.spec.nodeSelector"))),
        AGE, CONTAINERS, IMAGES, SELECTOR,
    ]),
    (&["Job"], &[
        ("Status", job_status),
        ("Completions", job_completions),
        ("Duration", job_duration),
        AGE, CONTAINERS, IMAGES, SELECTOR,
    ]),
    (&["CronJob"], &[
        ("Schedule", |row| row.text("spec.schedule")),
        ("Timezone", |row| row.text_or("spec.timeZone", "<none>")),
        ("Suspend", |row| if row.text("spec.suspend") == "true" { "True" } else { "False" }.into()),
        ("Active", |row| row.count("status.active").to_string()),
        ("Last Schedule", |row| row.age("status.lastScheduleTime").replace("unknown", "none")),
        AGE, CONTAINERS, IMAGES,
        ("Selector+", |row| row.selector("spec.jobTemplate.spec.selector")),
    ]),
    (&["Service"], &[
        ("Type", |row| row.text("spec.type")),
        ("Cluster-IP", |row| row.text_or("spec.clusterIP", "<none>")),
        ("External-IP", external_ips),
        ("Port(s)", service_ports),
        AGE, LABELS,
    ]),
    (&["Endpoints"], &[("Endpoints", endpoints), AGE]),
    (&["Ingress"], &[
        ("Class", |row| row.text_or("spec.ingressClassName", "<none>")),
        ("Hosts", ingress_hosts),
        ("Address", |row| load_balancers(row).join(",")),
        ("Ports", |row| if row.count("spec.tls") > 0 { "80, 443" } else { "80" }.to_owned()),
        AGE,
    ]),
    (&["NetworkPolicy"], &[("Pod-Selector", |row| row.selector("spec.podSelector")), AGE]),
    (&["Node"], &[
        ("Status", |row| columns::node_status(row.object)),
        ("Roles", node_roles),
        AGE,
        ("Version", |row| row.text("status.nodeInfo.kubeletVersion")),
        ("Internal-IP+", |row| node_address(row, "InternalIP")),
        ("External-IP+", |row| node_address(row, "ExternalIP")),
        ("OS-Image+", |row| row.text_or("status.nodeInfo.osImage", "<unknown>")),
        ("Kernel-Version+", |row| row.text_or("status.nodeInfo.kernelVersion", "<unknown>")),
        ("Container-Runtime+", |row| {
            row.text_or("status.nodeInfo.containerRuntimeVersion", "<unknown>")
        }),
    ]),
    (&["Namespace"], &[("Status", |row| row.text("status.phase")), AGE]),
    (&["Secret"], &[
        ("Type", |row| row.text("type")),
        ("Data", |row| columns::data(row.object)),
        AGE,
    ]),
    (&["ConfigMap"], &[("Data", |row| columns::data(row.object)), AGE]),
    (&["ServiceAccount"], &[("Secrets", |row| row.count("secrets").to_string()), AGE]),
    (&["PersistentVolume"], &[
        ("Capacity", |row| row.text_or("spec.capacity.storage", "0")),
        ("Access Modes", |row| access_modes(row, "spec.accessModes")),
        ("Reclaim Policy", |row| row.text("spec.persistentVolumeReclaimPolicy")),
        VOLUME_STATUS,
        ("Claim", |row| row.pair("spec.claimRef", "namespace", "name")),
        STORAGE_CLASS, ATTRIBUTES_CLASS,
        ("Reason", |row| row.text("status.reason")),
        AGE, VOLUME_MODE,
    ]),
    (&["PersistentVolumeClaim"], &[
        VOLUME_STATUS,
        ("Volume", |row| row.text("spec.volumeName")),
        ("Capacity", claim_capacity),
        ("Access Modes", |row| access_modes(row, "status.accessModes")),
        STORAGE_CLASS, ATTRIBUTES_CLASS, AGE, VOLUME_MODE,
    ]),
    (&["StorageClass"], &[
        ("Name", storage_class_name),
        ("Provisioner", |row| row.text("provisioner")),
        ("ReclaimPolicy", |row| row.text_or("reclaimPolicy", "Delete")),
        ("VolumeBindingMode", |row| row.text_or("volumeBindingMode", "Immediate")),
        ("AllowVolumeExpansion", |row| row.text_or("allowVolumeExpansion", "false")),
        AGE,
    ]),
    (&["Event"], &[
        ("Last Seen", |row| {
            let series = "series.lastObservedTime";
            row.first_age(&[series, "lastTimestamp", "firstTimestamp", "eventTime"])
        }),
        ("Type", |row| row.text("type")),
        ("Reason", |row| row.text("reason")),
        ("Object", event_object),
        ("Subobject+", |row| row.text("involvedObject.fieldPath")),
        ("Source+", event_source),
        ("Message", |row| row.text("message").trim().to_owned()),
        ("First Seen+", |row| row.first_age(&["firstTimestamp", "eventTime"])),
        ("Count+", |row| row.text_or("series.count", &row.text_or("count", "1"))),
        ("Name+", name),
    ]),
    (&["Lease"], &[("Holder", |row| row.text("spec.holderIdentity")), AGE]),
    (&["RoleBinding", "ClusterRoleBinding"], &[
        ("Role", |row| row.pair("roleRef", "kind", "name")),
        AGE,
        ("Users+", |row| subjects(row, "User")),
        ("Groups+", |row| subjects(row, "Group")),
        ("ServiceAccounts+", |row| subjects(row, "ServiceAccount")),
    ]),
    (&["MutatingWebhookConfiguration", "ValidatingWebhookConfiguration"], &[
        ("Webhooks", |row| row.count("webhooks").to_string()),
        AGE,
    ]),
    (&["PodDisruptionBudget"], &[
        ("Min Available", |row| row.text_or("spec.minAvailable", "N/A")),
        ("Max Unavailable", |row| row.text_or("spec.maxUnavailable", "N/A")),
        ("Allowed Disruptions", |row| row.text_or("status.disruptionsAllowed", "0")),
        AGE,
    ]),
    (&["APIService"], &[
        ("Service", api_service),
        ("Available", api_service_availability),
        AGE,
    ]),
];

/// Returns the columns of a kind. The name comes first, unless the kind has its own name column.
pub fn for_kind(kind: &str) -> Vec<Column> {
    let mut columns = KINDS
        .iter()
        .find(|(kinds, _)| kinds.contains(&kind))
        .map_or(vec![AGE], |(_, columns)| columns.to_vec());
    let is_name = |(header, _): &Column| header.trim_end_matches(WIDE) == "Name";
    if !columns.iter().any(is_name) {
        columns.insert(0, NAME);
    }
    columns
}

// The cells of the built-in table columns.

/// The number of hosts or addresses that a cell lists.
const MAX_LISTED: usize = 3;

/// An object, or a part of one, and the time up to which ages are counted. Paths are member names
/// joined by dots.
#[derive(Clone, Copy)]
pub struct Row<'a> {
    pub object: &'a Node,
    pub now: Timestamp,
}

impl<'a> Row<'a> {
    fn at(&self, path: &str) -> Option<&'a Node> {
        path.split('.').try_fold(self.object, Node::get).filter(|node| node.value != Value::Null)
    }

    /// Returns the items of a list.
    fn items(&self, path: &str) -> impl Iterator<Item = Row<'a>> + use<'a> {
        let now = self.now;
        let items = self.at(path).map_or(&[][..], |list| list.items_at(&[]));
        items.iter().map(move |object| Row { object, now })
    }

    /// Returns the items of a list of strings.
    fn texts(&self, path: &str) -> Vec<String> {
        self.items(path).filter_map(|item| item.object.as_text()).map(str::to_owned).collect()
    }

    /// Returns the first item of a list that has this `type`.
    fn find_by_type(&self, path: &str, wanted: &str) -> Option<Row<'a>> {
        self.items(path).find(|item| item.text("type") == wanted)
    }

    fn has_condition(&self, condition: &str) -> bool {
        let condition = self.find_by_type("status.conditions", condition);
        condition.is_some_and(|condition| condition.text("status") == "True")
    }

    fn annotation(&self, key: &str) -> Option<&'a str> {
        self.at("metadata.annotations")?.get(key)?.as_text()
    }

    fn is_terminating(&self) -> bool {
        self.at("metadata.deletionTimestamp").is_some()
    }

    /// Formats a scalar. Returns an empty string if there is none.
    pub fn text(&self, path: &str) -> String {
        self.text_or(path, "")
    }

    /// Formats a scalar. Returns `fallback` if it is missing or empty.
    fn text_or(&self, path: &str, fallback: &str) -> String {
        match self.at(path).map(|node| &node.value) {
            Some(Value::Text(text) | Value::Number(text)) if !text.is_empty() => text.to_string(),
            Some(Value::Bool(value)) => value.to_string(),
            _ => fallback.to_owned(),
        }
    }

    /// Formats two members of a map as `first/second`.
    pub fn pair(&self, path: &str, first: &str, second: &str) -> String {
        let pair = |map: &Node| format!("{}/{}", map.text_at(&[first]), map.text_at(&[second]));
        self.at(path).map(pair).unwrap_or_default()
    }

    /// Counts the items of a list or the members of a map.
    pub fn count(&self, path: &str) -> usize {
        let members = self.at(path).and_then(Node::members);
        members.map_or_else(|| self.items(path).count(), <[_]>::len)
    }

    /// Formats the time since a timestamp.
    pub fn age(&self, path: &str) -> String {
        self.first_age(&[path])
    }

    /// Formats the time since the first of these timestamps that is set.
    fn first_age(&self, paths: &[&str]) -> String {
        let time = paths.iter().find_map(|path| self.at(path)?.as_text());
        time.map_or("<unknown>".to_owned(), |time| columns::age(time, self.now))
    }

    /// Formats a map of labels as `a=b,c=d`.
    pub fn labels(&self, path: &str) -> String {
        join_sorted(self.equalities(path))
    }

    /// Formats a `LabelSelector` in the syntax of `kubectl get -l`.
    pub fn selector(&self, path: &str) -> String {
        let mut terms = self.equalities(&format!("{path}.matchLabels"));
        for expression in self.items(&format!("{path}.matchExpressions")) {
            let key = expression.text("key");
            let mut values = expression.texts("values");
            values.sort();
            let term = match &*expression.text("operator").to_lowercase() {
                "exists" => key.clone(),
                "doesnotexist" => format!("!{key}"),
                operator => format!("{key} {operator} ({})", values.join(",")),
            };
            terms.push((key, term));
        }
        or_none(join_sorted(terms))
    }

    /// Returns each key of a map with its `key=value`.
    fn equalities(&self, path: &str) -> Vec<(String, String)> {
        let members = self.at(path).and_then(Node::members).unwrap_or_default();
        let terms = members.iter().map(|member| {
            let term = format!("{}={}", member.name, member.node.text_at(&[]));
            (member.name.to_string(), term)
        });
        terms.collect()
    }
}

/// Joins terms with commas, in the order of their keys.
fn join_sorted(mut terms: Vec<(String, String)>) -> String {
    terms.sort_by(|(one, _), (other, _)| one.cmp(other));
    join(terms.into_iter().map(|(_, term)| term), ",")
}

fn join(texts: impl Iterator<Item = String>, separator: &str) -> String {
    texts.collect::<Vec<_>>().join(separator)
}

/// Joins the first few of `count` texts with commas, and counts the rest.
fn abbreviate(texts: &[String], count: usize) -> String {
    let listed = join(texts.iter().take(MAX_LISTED).cloned(), ",");
    match count.saturating_sub(MAX_LISTED) {
        0 => listed,
        more => format!("{listed} + {more} more..."),
    }
}

/// Replaces an empty text with `<none>`.
fn or_none(text: String) -> String {
    if text.is_empty() { "<none>".to_owned() } else { text }
}

/// Lists one field of each container in the pod template of a workload.
fn containers(row: &Row<'_>, field: &str) -> String {
    let in_job_template = row.items("spec.jobTemplate.spec.template.spec.containers");
    let containers = row.items("spec.template.spec.containers").chain(in_job_template);
    join(containers.map(|container| container.text(field)), ",")
}

fn name(row: &Row<'_>) -> String {
    row.text("metadata.name")
}

fn pod(row: &Row<'_>) -> PodCells {
    columns::pod_cells(row.object, row.now)
}

fn readiness_gates(row: &Row<'_>) -> String {
    let gates = row.items("spec.readinessGates");
    let passed = gates.filter(|gate| row.has_condition(&gate.text("conditionType")));
    match row.count("spec.readinessGates") {
        0 => "<none>".to_owned(),
        total => format!("{}/{total}", passed.count()),
    }
}

fn job_status(row: &Row<'_>) -> String {
    let first_true = |conditions: &[&'static str]| {
        conditions.iter().copied().find(|condition| row.has_condition(condition))
    };
    if let Some(outcome) = first_true(&["Complete", "Failed"]) {
        return outcome.to_owned();
    }
    if row.is_terminating() {
        return "Terminating".to_owned();
    }
    first_true(&["Suspended", "FailureTarget", "SuccessCriteriaMet"])
        .unwrap_or("Running")
        .to_owned()
}

fn job_completions(row: &Row<'_>) -> String {
    let succeeded = row.text_or("status.succeeded", "0");
    match (&*row.text("spec.completions"), &*row.text("spec.parallelism")) {
        ("", "" | "0" | "1") => format!("{succeeded}/1"),
        ("", parallelism) => format!("{succeeded}/1 of {parallelism}"),
        (completions, _) => format!("{succeeded}/{completions}"),
    }
}

fn job_duration(row: &Row<'_>) -> String {
    let end = row.text("status.completionTime").parse().unwrap_or(row.now);
    let start = row.at("status.startTime").and_then(Node::as_text);
    start.map(|start| columns::age(start, end)).unwrap_or_default()
}

/// Returns the addresses of the load balancers of a Service or an Ingress, sorted.
fn load_balancers(row: &Row<'_>) -> Vec<String> {
    let mut addresses: Vec<_> = row
        .items("status.loadBalancer.ingress")
        .map(|ingress| ingress.text_or("ip", &ingress.text("hostname")))
        .collect();
    addresses.sort();
    addresses.dedup();
    addresses
}

fn external_ips(row: &Row<'_>) -> String {
    let external = row.texts("spec.externalIPs");
    match &*row.text("spec.type") {
        "ExternalName" => row.text("spec.externalName"),
        "LoadBalancer" => {
            let addresses = [load_balancers(row), external].concat();
            if addresses.is_empty() { "<pending>".to_owned() } else { addresses.join(",") }
        }
        _ => or_none(external.join(",")),
    }
}

fn service_ports(row: &Row<'_>) -> String {
    let ports = row.items("spec.ports").map(|port| {
        let number = port.text("port");
        let protocol = port.text("protocol");
        match &*port.text("nodePort") {
            "" => format!("{number}/{protocol}"),
            node_port => format!("{number}:{node_port}/{protocol}"),
        }
    });
    or_none(join(ports, ","))
}

fn endpoints(row: &Row<'_>) -> String {
    if row.count("subsets") == 0 {
        return "<none>".to_owned();
    }
    let mut listed = Vec::new();
    let mut count = 0_usize;
    for subset in row.items("subsets") {
        let mut ports: Vec<_> = subset.items("ports").map(|port| port.text("port")).collect();
        if ports.is_empty() {
            ports.push(String::new());
        }
        let ips: Vec<_> = subset.items("addresses").map(|address| address.text("ip")).collect();
        count = count.saturating_add(ports.len().saturating_mul(ips.len()));
        let pairs = ports
            .iter()
            .flat_map(|port| ips.iter().map(move |ip| (ip, port)))
            .take(MAX_LISTED - listed.len());
        listed.extend(pairs.map(|(ip, port)| join_host_port(ip, port)));
    }
    abbreviate(&listed, count)
}

fn join_host_port(ip: &str, port: &str) -> String {
    if port.is_empty() {
        ip.to_owned()
    } else if ip.contains(':') {
        format!("[{ip}]:{port}")
    } else {
        format!("{ip}:{port}")
    }
}

fn ingress_hosts(row: &Row<'_>) -> String {
    let hosts: Vec<_> = row
        .items("spec.rules")
        .map(|rule| rule.text("host"))
        .filter(|host| !host.is_empty())
        .collect();
    match hosts.len() {
        0 => "*".to_owned(),
        count => abbreviate(&hosts, count),
    }
}

fn node_roles(row: &Row<'_>) -> String {
    let labels = row.at("metadata.labels").and_then(Node::members);
    let roles = labels.unwrap_or_default().iter().filter_map(|label| match &*label.name {
        "kubernetes.io/role" => label.node.as_text(),
        name => name.strip_prefix("node-role.kubernetes.io/"),
    });
    let mut roles: Vec<_> = roles.filter(|role| !role.is_empty()).collect();
    roles.sort_unstable();
    roles.dedup();
    or_none(roles.join(","))
}

fn node_address(row: &Row<'_>, address_type: &str) -> String {
    let address = row.find_by_type("status.addresses", address_type);
    or_none(address.map(|address| address.text("address")).unwrap_or_default())
}

fn volume_status(row: &Row<'_>) -> String {
    if row.is_terminating() { "Terminating".to_owned() } else { row.text("status.phase") }
}

fn claim_capacity(row: &Row<'_>) -> String {
    match row.at("spec.volumeName") {
        Some(_) => row.text_or("status.capacity.storage", "0"),
        None => String::new(),
    }
}

fn access_modes(row: &Row<'_>, path: &str) -> String {
    const SHORT: [(&str, &str); 4] = [
        ("ReadWriteOnce", "RWO"),
        ("ReadOnlyMany", "ROX"),
        ("ReadWriteMany", "RWX"),
        ("ReadWriteOncePod", "RWOP"),
    ];
    let modes = row.texts(path);
    let short = SHORT.iter().filter(|(long, _)| modes.iter().any(|mode| mode == long));
    join(short.map(|(_, short)| (*short).to_owned()), ",")
}

fn storage_class(row: &Row<'_>) -> String {
    let annotated = row.annotation("volume.beta.kubernetes.io/storage-class");
    annotated.map_or_else(|| row.text("spec.storageClassName"), str::to_owned)
}

fn storage_class_name(row: &Row<'_>) -> String {
    let name = row.text("metadata.name");
    match row.annotation("storageclass.kubernetes.io/is-default-class") {
        Some("true") => format!("{name} (default)"),
        _ => name,
    }
}

fn event_object(row: &Row<'_>) -> String {
    let kind = row.text("involvedObject.kind").to_lowercase();
    match &*row.text("involvedObject.name") {
        "" => kind,
        name => format!("{kind}/{name}"),
    }
}

fn event_source(row: &Row<'_>) -> String {
    let component = row.text_or("source.component", &row.text("reportingComponent"));
    match &*row.text_or("source.host", &row.text("reportingInstance")) {
        "" => component,
        instance => format!("{component}, {instance}"),
    }
}

/// Lists the subjects of a role binding that have this kind.
fn subjects(row: &Row<'_>, kind: &str) -> String {
    let names =
        row.items("subjects").filter(|subject| subject.text("kind") == kind).map(|subject| {
            match kind {
                "ServiceAccount" => {
                    format!("{}/{}", subject.text("namespace"), subject.text("name"))
                }
                _ => subject.text("name"),
            }
        });
    join(names, ", ")
}

fn api_service(row: &Row<'_>) -> String {
    match row.at("spec.service") {
        Some(_) => row.pair("spec.service", "namespace", "name"),
        None => "Local".to_owned(),
    }
}

fn api_service_availability(row: &Row<'_>) -> String {
    let Some(condition) = row.find_by_type("status.conditions", "Available") else {
        return "Unknown".to_owned();
    };
    let status = condition.text("status");
    let reason = condition.text("reason");
    if status == "True" || reason.is_empty() { status } else { format!("{status} ({reason})") }
}
