//! Exports the objects of a namespace or cluster as manifests that can be applied to another
//! cluster.
//!
//! Only two sets of objects are omitted: those that the cluster recreates with the same content,
//! and those that cannot be applied unchanged. All omissions are counted by kind and reason.

use std::collections::{BTreeMap, HashMap, HashSet};

use super::discovery::Discovery;
use crate::bolt::Snapshot;
use crate::etcd::mvcc::index::Index;
use crate::etcd::mvcc::record::KeyValue;
use crate::k8s::apply_form::{self, NotApplicable};
use crate::k8s::convert::split;
use crate::k8s::node::{Node, Value};
use crate::k8s::object::{self, ENCRYPTED};
use crate::k8s::object_key::ObjectKey;

/// The objects to export.
#[derive(Debug, Clone, Copy)]
pub struct ManifestScope<'a> {
    /// Only this namespace and its objects; `None` for the whole cluster.
    pub namespace: Option<&'a str>,
    /// Also export the objects that the cluster recreates.
    pub recreated: bool,
}

/// The reason why an object is omitted.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum OmissionReason {
    /// The cluster recreates the object.
    Recreated,
    /// The object is encrypted.
    Encrypted,
    /// boltfs cannot decode the kind or the encoding of the object.
    Unreadable,
    /// The object cannot be applied unchanged.
    Inapplicable(NotApplicable),
}

/// The objects to apply, in an order that kube-apiserver accepts.
pub struct Manifests {
    /// Their positions in the index.
    positions: Vec<usize>,
    /// True if the manifests contain both CRDs and custom resources. kubectl runs API discovery
    /// only once, before it applies anything.
    pub needs_second_pass: bool,
    /// The keys of the omitted objects, by reason and kind.
    pub left_out: BTreeMap<(OmissionReason, String), Vec<Vec<u8>>>,
    api: Discovery,
}

/// The kinds that have a controller, and the kinds that each controller recreates.
const CONTROLLERS: [(&str, &[&str]); 11] = [
    ("Deployment", &["ReplicaSet"]),
    ("ReplicaSet", &["Pod"]),
    ("ReplicationController", &["Pod"]),
    ("DeploymentConfig", &["ReplicationController"]),
    ("StatefulSet", &["Pod", "ControllerRevision"]),
    ("DaemonSet", &["Pod", "ControllerRevision"]),
    ("Job", &["Pod"]),
    ("CronJob", &["Job"]),
    ("Service", &["EndpointSlice"]),
    ("Endpoints", &["EndpointSlice"]),
    ("Node", &["Pod", "Lease", "CSINode"]),
];

/// Kinds that servers, nodes and controllers write for themselves.
const RUNTIME_KINDS: [&str; 10] = [
    "CSINode",
    "Event",
    "IPAddress",
    "Lease",
    "LeaseCandidate",
    "Node",
    "PodMetrics",
    "RangeAllocation",
    "StorageVersion",
    "VolumeAttachment",
];

/// The ranks of CRDs and of custom resources in the apply order.
const DEFINITION: u8 = 1;
const CUSTOM: u8 = 5;

/// The relations between the objects.
#[derive(Default)]
struct Relations {
    /// The kind of each object, by UID.
    kinds: HashMap<String, String>,
    /// The namespace and name of each service with a selector, whose endpoints are derived from
    /// pods.
    with_selector: HashSet<(String, String)>,
}

impl Manifests {
    /// Finds the wanted objects among the live keys. Reads every value.
    pub fn find(snapshot: &Snapshot, index: &Index, wanted: ManifestScope<'_>) -> Manifests {
        let (mut relations, mut api) = (Relations::default(), Discovery::default());
        let mut in_scope = Vec::new();
        for position in 0..index.len() {
            let Some(kv) = index.read(snapshot, position) else {
                continue;
            };
            api.add(kv.key, kv.value);
            if is_in_scope(&kv, wanted.namespace) {
                relations.add(kv.value);
                in_scope.push(position);
            }
        }
        let mut manifests = Manifests {
            positions: Vec::new(),
            needs_second_pass: false,
            left_out: BTreeMap::new(),
            api,
        };
        let mut found = Vec::new();
        for position in in_scope {
            let Some(kv) = index.read(snapshot, position) else {
                continue;
            };
            match manifests.classify(&kv, &relations, wanted) {
                Ok(rank) => found.push((rank, position)),
                Err(why) => {
                    let left_out = manifests.left_out.entry((why, kind(&kv)));
                    left_out.or_default().push(kv.key.to_vec());
                }
            }
        }
        found.sort_unstable();
        let has = |wanted| found.iter().any(|&(rank, _)| rank == wanted);
        manifests.needs_second_pass = has(DEFINITION) && has(CUSTOM);
        manifests.positions = found.into_iter().map(|(_, position)| position).collect();
        manifests
    }

    /// Returns the rank of an object in the apply order, or the reason for omitting it.
    fn classify(
        &self,
        kv: &KeyValue<'_>,
        relations: &Relations,
        wanted: ManifestScope<'_>,
    ) -> Result<u8, OmissionReason> {
        if kv.value.starts_with(ENCRYPTED) {
            return Err(OmissionReason::Encrypted);
        }
        let object = object::read(kv.value).ok_or(OmissionReason::Unreadable)?;
        if !wanted.recreated && relations.is_recreated(&object) {
            return Err(OmissionReason::Recreated);
        }
        let rank = self.rank(&object);
        self.applied(object)
            .map(|_| rank)
            .map_err(OmissionReason::Inapplicable)
    }

    fn applied(&self, object: Node) -> Result<Node, NotApplicable> {
        let (group, kind) = (
            split(object.text_at(&["apiVersion"])).0,
            object.text_at(&["kind"]),
        );
        let served = self.api.served(group, kind);
        apply_form::applied(object, served.as_deref())
    }

    /// Returns the rank of an object in the apply order. kube-apiserver rejects an object whose
    /// namespace or kind does not exist yet, and a pod without its service account. A webhook whose
    /// service is not running rejects everything that is applied after it.
    fn rank(&self, object: &Node) -> u8 {
        let group = split(object.text_at(&["apiVersion"])).0;
        match object.text_at(&["kind"]) {
            "Namespace" => 0,
            "CustomResourceDefinition" => DEFINITION,
            "PriorityClass" | "StorageClass" | "RuntimeClass" | "IngressClass" => 2,
            "ServiceAccount" | "Secret" | "ConfigMap" | "ClusterRole" | "Role" | "LimitRange" => 3,
            "APIService" => 6,
            _ if group == "admissionregistration.k8s.io" => 6,
            kind if self.api.definition(group, kind).is_some() => CUSTOM,
            _ => 4,
        }
    }

    /// Returns true if there are no objects to apply and none were omitted.
    pub fn is_empty(&self) -> bool {
        self.positions.is_empty() && self.left_out.is_empty()
    }

    /// Returns the objects in apply order.
    pub fn objects<'a>(
        &'a self,
        snapshot: &'a Snapshot,
        index: &'a Index,
    ) -> impl Iterator<Item = Node> + use<'a> {
        let values = self
            .positions
            .iter()
            .filter_map(|&position| index.read(snapshot, position));
        values.filter_map(|kv| self.applied(object::read(kv.value)?).ok())
    }
}

/// Returns true if the key belongs to `namespace`, or without one, to Kubernetes.
fn is_in_scope(kv: &KeyValue<'_>, namespace: Option<&str>) -> bool {
    let object_key = ObjectKey::of(kv.key);
    match (namespace, object_key) {
        (None, Some(object_key)) => object_key.resource.len() > object_key.root.len(),
        (None, None) => object::kind_of(kv.value).is_some(),
        (Some(namespace), Some(object_key)) => {
            let is_namespace =
                object_key.resource.ends_with(b"/namespaces/") && object_key.name == namespace;
            is_namespace || object_key.namespace == Some(namespace)
        }
        (Some(_), None) => false,
    }
}

/// Returns the kind of a value, or else its resource, for messages.
fn kind(kv: &KeyValue<'_>) -> String {
    let resource = || {
        let resource = ObjectKey::of(kv.key)?.resource;
        let mut parts = resource.rsplit(|&byte| byte == b'/').skip(1);
        Some(String::from_utf8_lossy(parts.next()?).into_owned())
    };
    match object::kind_of(kv.value) {
        Some((_, kind)) => kind,
        None => resource().unwrap_or_else(|| "other keys".to_owned()),
    }
}

impl Relations {
    fn add(&mut self, value: &[u8]) {
        let Some(object) = object::read(value) else {
            return;
        };
        let text = |path: &[&str]| object.text_at(path).to_owned();
        let kind = text(&["kind"]);
        let selects = object.get("spec").and_then(|spec| spec.get("selector"));
        if kind == "Service" && selects.is_some() {
            let name = (
                text(&["metadata", "namespace"]),
                text(&["metadata", "name"]),
            );
            self.with_selector.insert(name);
        }
        self.kinds.insert(text(&["metadata", "uid"]), kind);
    }

    /// Returns true if the cluster recreates the object, from applied objects or on its own.
    fn is_recreated(&self, object: &Node) -> bool {
        let text = |path: &[&str]| object.text_at(path).to_owned();
        let kind = object.text_at(&["kind"]);
        let (namespace, name) = (
            text(&["metadata", "namespace"]),
            text(&["metadata", "name"]),
        );
        let labels = object
            .get("metadata")
            .and_then(|metadata| metadata.get("labels"));
        let has_label = |name| labels.is_some_and(|labels| labels.get(name).is_some());
        // The service that points to the API server of the source cluster.
        let is_server = namespace == "default" && name == "kubernetes";
        let is_server = is_server && ["Service", "Endpoints", "EndpointSlice"].contains(&kind);
        is_server
            // The master leases of API servers are Endpoints without a name.
            || name.is_empty()
            || RUNTIME_KINDS.contains(&kind)
            || kind == "ServiceCIDR" && name == "kubernetes"
            || kind == "ConfigMap" && name == "kube-root-ca.crt"
            || kind == "APIService" && has_label("kube-aggregator.kubernetes.io/automanaged")
            || kind == "Endpoints" && self.with_selector.contains(&(namespace, name))
            || self.has_controller(object)
    }

    /// Returns true if the object has an existing owner whose controller recreates it.
    fn has_controller(&self, object: &Node) -> bool {
        let kind = object.text_at(&["kind"]);
        let owners = object.items_at(&["metadata", "ownerReferences"]).iter();
        let is_true = |node: &Node| node.value == Value::Bool(true);
        let mut owners = owners.filter(|owner| owner.get("controller").is_some_and(is_true));
        owners.any(|owner| {
            let owner_kind = self.kinds.get(owner.text_at(&["uid"]));
            let controller = owner_kind.and_then(|kind| {
                CONTROLLERS
                    .iter()
                    .find(|(controller, _)| controller == kind)
            });
            controller.is_some_and(|(_, recreated)| recreated.contains(&kind))
                // Nodes are cluster-scoped, so an export of one namespace does not see them.
                || owner.text_at(&["kind"]) == "Node"
        })
    }
}
