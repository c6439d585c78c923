//! The table columns of the common built-in kinds, as kube-apiserver 1.34 defines them.

use super::cells::{self, Row, or_none};
use crate::k8s::columns;

/// The header of a column, and the function that returns its cell.
pub type Column = (&'static str, fn(&Row<'_>) -> String);

/// The suffix of a header that only `-o wide` shows.
pub const WIDE: char = '+';

pub const NAME: Column = ("Name", cells::name);
pub const AGE: Column = ("Age", |row| row.age("metadata.creationTimestamp"));
const CONTAINERS: Column = ("Containers+", |row| cells::containers(row, "name"));
const IMAGES: Column = ("Images+", |row| cells::containers(row, "image"));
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
const VOLUME_STATUS: Column = ("Status", cells::volume_status);
const STORAGE_CLASS: Column = ("StorageClass", cells::storage_class);
const ATTRIBUTES_CLASS: Column = ("VolumeAttributesClass", |row| {
    row.text_or("spec.volumeAttributesClassName", "<unset>")
});
const VOLUME_MODE: Column = ("VolumeMode+", |row| {
    row.text_or("spec.volumeMode", "<unset>")
});

/// The columns after the name, for one or more kinds.
#[rustfmt::skip]
const KINDS: &[(&[&str], &[Column])] = &[
    (&["Pod"], &[
        ("Ready", |row| cells::pod(row).ready),
        ("Status", |row| cells::pod(row).status),
        ("Restarts", |row| cells::pod(row).restarts),
        AGE,
        ("IP+", |row| row.text_or("status.podIP", "<none>")),
        ("Node+", |row| row.text_or("spec.nodeName", "<none>")),
        ("Nominated Node+", |row| row.text_or("status.nominatedNodeName", "<none>")),
        ("Readiness Gates+", cells::readiness_gates),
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
        ("Status", cells::job_status),
        ("Completions", cells::job_completions),
        ("Duration", cells::job_duration),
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
        ("External-IP", cells::external_ips),
        ("Port(s)", cells::service_ports),
        AGE, LABELS,
    ]),
    (&["Endpoints"], &[("Endpoints", cells::endpoints), AGE]),
    (&["Ingress"], &[
        ("Class", |row| row.text_or("spec.ingressClassName", "<none>")),
        ("Hosts", cells::ingress_hosts),
        ("Address", |row| cells::load_balancers(row).join(",")),
        ("Ports", |row| if row.count("spec.tls") > 0 { "80, 443" } else { "80" }.to_owned()),
        AGE,
    ]),
    (&["NetworkPolicy"], &[("Pod-Selector", |row| row.selector("spec.podSelector")), AGE]),
    (&["Node"], &[
        ("Status", |row| columns::node_status(row.object)),
        ("Roles", cells::node_roles),
        AGE,
        ("Version", |row| row.text("status.nodeInfo.kubeletVersion")),
        ("Internal-IP+", |row| cells::node_address(row, "InternalIP")),
        ("External-IP+", |row| cells::node_address(row, "ExternalIP")),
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
        ("Access Modes", |row| cells::access_modes(row, "spec.accessModes")),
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
        ("Capacity", cells::claim_capacity),
        ("Access Modes", |row| cells::access_modes(row, "status.accessModes")),
        STORAGE_CLASS, ATTRIBUTES_CLASS, AGE, VOLUME_MODE,
    ]),
    (&["StorageClass"], &[
        ("Name", cells::storage_class_name),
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
        ("Object", cells::event_object),
        ("Subobject+", |row| row.text("involvedObject.fieldPath")),
        ("Source+", cells::event_source),
        ("Message", |row| row.text("message").trim().to_owned()),
        ("First Seen+", |row| row.first_age(&["firstTimestamp", "eventTime"])),
        ("Count+", |row| row.text_or("series.count", &row.text_or("count", "1"))),
        ("Name+", cells::name),
    ]),
    (&["Lease"], &[("Holder", |row| row.text("spec.holderIdentity")), AGE]),
    (&["RoleBinding", "ClusterRoleBinding"], &[
        ("Role", |row| row.pair("roleRef", "kind", "name")),
        AGE,
        ("Users+", |row| cells::subjects(row, "User")),
        ("Groups+", |row| cells::subjects(row, "Group")),
        ("ServiceAccounts+", |row| cells::subjects(row, "ServiceAccount")),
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
        ("Service", cells::api_service),
        ("Available", cells::api_service_availability),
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
