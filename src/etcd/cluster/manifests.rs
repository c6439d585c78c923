//! The objects of a namespace or of a whole cluster, as somebody would apply them to another one.
//!
//! Only what the cluster makes again by itself, with the same content, is left out, and what could
//! not be applied as it was. All of that is counted, by kind and reason.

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

/// Which objects are meant.
#[derive(Debug, Clone, Copy)]
pub struct ManifestScope<'a> {
    /// Those of this namespace, and the namespace; `None` for all of the cluster.
    pub namespace: Option<&'a str>,
    /// Those too that the cluster makes again.
    pub made_again: bool,
}

/// Why an object is left out.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum OmissionReason {
    /// The cluster makes it again.
    MadeAgain,
    /// It is encrypted.
    Encrypted,
    /// It is of a kind, or in a form, that cannot be read here.
    Unreadable,
    /// It could not be applied as it was.
    Hindered(NotApplicable),
}

/// The objects to apply, in an order in which a server takes them.
pub struct Manifests {
    /// Their positions in the index.
    positions: Vec<usize>,
    /// Whether custom resources come with their definitions. A kubectl asks the server once what
    /// it knows, before it applies anything.
    pub needs_second_pass: bool,
    /// What is left out: the keys, by kind and reason.
    pub left_out: BTreeMap<(OmissionReason, String), Vec<Vec<u8>>>,
    api: Discovery,
}

/// Controllers, and what each makes again from its own object.
const MAKERS: [(&str, &[&str]); 11] = [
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
const OWN_RECORDS: [&str; 10] = [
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

/// The places of definitions and of custom resources in the stream.
const DEFINITION: u8 = 1;
const CUSTOM: u8 = 5;

/// What the objects say of each other.
#[derive(Default)]
struct Relations {
    /// The kind of each object, by its uid.
    kinds: HashMap<String, String>,
    /// Namespace and name of the services whose endpoints follow from the pods.
    selecting: HashSet<(String, String)>,
}

impl Manifests {
    /// Finds the objects that are wanted among the live keys. Reads each of them.
    pub fn find(snapshot: &Snapshot, index: &Index, wanted: ManifestScope<'_>) -> Manifests {
        let (mut relations, mut api) = (Relations::default(), Discovery::default());
        let mut meant = Vec::new();
        for position in 0..index.len() {
            let Some(kv) = index.read(snapshot, position) else {
                continue;
            };
            api.add(kv.key, kv.value);
            if is_meant(&kv, wanted.namespace) {
                relations.add(kv.value);
                meant.push(position);
            }
        }
        let mut manifests = Manifests {
            positions: Vec::new(),
            needs_second_pass: false,
            left_out: BTreeMap::new(),
            api,
        };
        let mut found = Vec::new();
        for position in meant {
            let Some(kv) = index.read(snapshot, position) else {
                continue;
            };
            match manifests.judge(&kv, &relations, wanted) {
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

    /// The place of an object in the stream, or why it is not there.
    fn judge(
        &self,
        kv: &KeyValue<'_>,
        relations: &Relations,
        wanted: ManifestScope<'_>,
    ) -> Result<u8, OmissionReason> {
        if kv.value.starts_with(ENCRYPTED) {
            return Err(OmissionReason::Encrypted);
        }
        let object = object::read(kv.value).ok_or(OmissionReason::Unreadable)?;
        if !wanted.made_again && relations.is_made_again(&object) {
            return Err(OmissionReason::MadeAgain);
        }
        let rank = self.rank(&object);
        self.applied(object)
            .map(|_| rank)
            .map_err(OmissionReason::Hindered)
    }

    fn applied(&self, object: Node) -> Result<Node, NotApplicable> {
        let (group, kind) = (
            split(object.text_at(&["apiVersion"])).0,
            object.text_at(&["kind"]),
        );
        let served = self.api.served(group, kind);
        apply_form::applied(object, served.as_deref())
    }

    /// A server refuses what lies in a namespace, or is of a kind, that it does not know yet, and a
    /// pod without its service account. A webhook whose service does not run refuses everything
    /// that comes after it.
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

    /// Nothing is to be applied, and nothing was left out.
    pub fn is_empty(&self) -> bool {
        self.positions.is_empty() && self.left_out.is_empty()
    }

    /// The objects, one after the other.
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

/// Whether a key belongs to a namespace, or to Kubernetes at all.
fn is_meant(kv: &KeyValue<'_>, namespace: Option<&str>) -> bool {
    let place = ObjectKey::of(kv.key);
    match (namespace, place) {
        (None, Some(place)) => place.resource.len() > place.root.len(),
        (None, None) => object::kind_of(kv.value).is_some(),
        (Some(namespace), Some(place)) => {
            let is_it = place.resource.ends_with(b"/namespaces/") && place.name == namespace;
            is_it || place.namespace == Some(namespace)
        }
        (Some(_), None) => false,
    }
}

/// What a value is, for people.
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
            self.selecting.insert(name);
        }
        self.kinds.insert(text(&["metadata", "uid"]), kind);
    }

    /// Whether the cluster makes the object again from what is applied, or from nothing.
    fn is_made_again(&self, object: &Node) -> bool {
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
        // The way to the server itself, in the cluster that it comes from.
        let is_server = namespace == "default" && name == "kubernetes";
        let is_server = is_server && ["Service", "Endpoints", "EndpointSlice"].contains(&kind);
        is_server
            // Leases of servers are Endpoints without a name.
            || name.is_empty()
            || OWN_RECORDS.contains(&kind)
            || kind == "ServiceCIDR" && name == "kubernetes"
            || kind == "ConfigMap" && name == "kube-root-ca.crt"
            || kind == "APIService" && has_label("kube-aggregator.kubernetes.io/automanaged")
            || kind == "Endpoints" && self.selecting.contains(&(namespace, name))
            || self.has_maker(object)
    }

    /// Whether a controller's object that is there makes this one.
    fn has_maker(&self, object: &Node) -> bool {
        let kind = object.text_at(&["kind"]);
        let owners = object.items_at(&["metadata", "ownerReferences"]).iter();
        let is_true = |node: &Node| node.value == Value::Bool(true);
        let mut owners = owners.filter(|owner| owner.get("controller").is_some_and(is_true));
        owners.any(|owner| {
            let is_there = self.kinds.get(owner.text_at(&["uid"]));
            let maker = is_there.and_then(|kind| MAKERS.iter().find(|(maker, _)| maker == kind));
            maker.is_some_and(|(_, made)| made.contains(&kind))
                // A node is of no namespace.
                || owner.text_at(&["kind"]) == "Node"
        })
    }
}
