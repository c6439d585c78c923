//! The built-in Kubernetes resources: their names, and their directories in etcd.

use std::sync::LazyLock;

/// The key prefixes of Kubernetes, of OpenShift's Kubernetes objects, and of OpenShift's own
/// objects.
pub const ROOTS: [&str; 3] = ["/registry/", "/kubernetes.io/", "/openshift.io/"];

/// The resources that are or were built into kube-apiserver, one per line: plural, kind, API group
/// and short names. `-` is an empty column.
const BUILT_IN: &str = "\
configmaps ConfigMap - cm
endpoints Endpoints - ep
events Event - ev
limitranges LimitRange - limits
namespaces Namespace - ns
nodes Node - no
persistentvolumeclaims PersistentVolumeClaim - pvc
persistentvolumes PersistentVolume - pv
pods Pod - po
podtemplates PodTemplate - -
replicationcontrollers ReplicationController - rc
resourcequotas ResourceQuota - quota
secrets Secret - -
serviceaccounts ServiceAccount - sa
services Service - svc
mutatingadmissionpolicies MutatingAdmissionPolicy admissionregistration.k8s.io -
mutatingadmissionpolicybindings MutatingAdmissionPolicyBinding admissionregistration.k8s.io -
mutatingwebhookconfigurations MutatingWebhookConfiguration admissionregistration.k8s.io -
validatingadmissionpolicies ValidatingAdmissionPolicy admissionregistration.k8s.io -
validatingadmissionpolicybindings ValidatingAdmissionPolicyBinding admissionregistration.k8s.io -
validatingwebhookconfigurations ValidatingWebhookConfiguration admissionregistration.k8s.io -
customresourcedefinitions CustomResourceDefinition apiextensions.k8s.io crd,crds
apiservices APIService apiregistration.k8s.io -
controllerrevisions ControllerRevision apps -
daemonsets DaemonSet apps ds
deployments Deployment apps deploy
replicasets ReplicaSet apps rs
statefulsets StatefulSet apps sts
auditsinks AuditSink auditregistration.k8s.io -
horizontalpodautoscalers HorizontalPodAutoscaler autoscaling hpa
cronjobs CronJob batch cj
jobs Job batch -
certificatesigningrequests CertificateSigningRequest certificates.k8s.io csr
clustertrustbundles ClusterTrustBundle certificates.k8s.io -
podcertificaterequests PodCertificateRequest certificates.k8s.io -
leasecandidates LeaseCandidate coordination.k8s.io -
leases Lease coordination.k8s.io -
endpointslices EndpointSlice discovery.k8s.io -
flowschemas FlowSchema flowcontrol.apiserver.k8s.io -
prioritylevelconfigurations PriorityLevelConfiguration flowcontrol.apiserver.k8s.io -
storageversions StorageVersion internal.apiserver.k8s.io -
clustercidrs ClusterCIDR networking.k8s.io cc
ingressclasses IngressClass networking.k8s.io -
ingresses Ingress networking.k8s.io ing
ipaddresses IPAddress networking.k8s.io ip
networkpolicies NetworkPolicy networking.k8s.io netpol
servicecidrs ServiceCIDR networking.k8s.io -
runtimeclasses RuntimeClass node.k8s.io -
oauthaccesstokens OAuthAccessToken oauth.openshift.io -
oauthauthorizetokens OAuthAuthorizeToken oauth.openshift.io -
poddisruptionbudgets PodDisruptionBudget policy pdb
podsecuritypolicies PodSecurityPolicy policy psp
clusterrolebindings ClusterRoleBinding rbac.authorization.k8s.io -
clusterroles ClusterRole rbac.authorization.k8s.io -
rolebindings RoleBinding rbac.authorization.k8s.io -
roles Role rbac.authorization.k8s.io -
deviceclasses DeviceClass resource.k8s.io -
devicetaintrules DeviceTaintRule resource.k8s.io -
podschedulingcontexts PodSchedulingContext resource.k8s.io -
resourceclaims ResourceClaim resource.k8s.io -
resourceclaimtemplates ResourceClaimTemplate resource.k8s.io -
resourceclasses ResourceClass resource.k8s.io -
resourceslices ResourceSlice resource.k8s.io -
routes Route route.openshift.io -
priorityclasses PriorityClass scheduling.k8s.io pc
podpresets PodPreset settings.k8s.io -
csidrivers CSIDriver storage.k8s.io -
csinodes CSINode storage.k8s.io -
csistoragecapacities CSIStorageCapacity storage.k8s.io -
storageclasses StorageClass storage.k8s.io sc
volumeattachments VolumeAttachment storage.k8s.io -
volumeattributesclasses VolumeAttributesClass storage.k8s.io vac
storageversionmigrations StorageVersionMigration storagemigration.k8s.io -
";

/// The etcd directories that differ from the name of their resource.
const DIRECTORIES: [(&str, &str); 8] = [
    ("endpoints", "services/endpoints"),
    ("ingresses", "ingress"),
    ("nodes", "minions"),
    ("oauthaccesstokens", "oauth/accesstokens"),
    ("oauthauthorizetokens", "oauth/authorizetokens"),
    ("podsecuritypolicies", "podsecuritypolicy"),
    ("replicationcontrollers", "controllers"),
    ("services", "services/specs"),
];

/// The built-in resources whose objects have no namespace.
const CLUSTER_SCOPED: &str = "\
apiservices auditsinks certificatesigningrequests clustercidrs clusterrolebindings clusterroles \
clustertrustbundles csidrivers csinodes customresourcedefinitions deviceclasses devicetaintrules \
flowschemas ingressclasses ipaddresses mutatingadmissionpolicies mutatingadmissionpolicybindings \
mutatingwebhookconfigurations namespaces nodes oauthaccesstokens oauthauthorizetokens \
persistentvolumes podsecuritypolicies priorityclasses prioritylevelconfigurations resourceclasses \
resourceslices runtimeclasses servicecidrs storageclasses storageversionmigrations storageversions \
validatingadmissionpolicies validatingadmissionpolicybindings validatingwebhookconfigurations \
volumeattachments volumeattributesclasses";

static ALL: LazyLock<Vec<Resource>> = LazyLock::new(|| BUILT_IN.lines().map(built_in).collect());

/// A resource that kube-apiserver stores in etcd.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Resource {
    /// The plural: `deployments`.
    pub name: String,
    /// `Deployment`
    pub kind: String,
    /// `apps`; empty for the core group.
    pub group: String,
    /// Short names such as `deploy`, and the singular if it is not the kind in lower case.
    pub short: Vec<String>,
    /// The directory of its objects, below the cluster's key prefix.
    pub directory: String,
}

fn built_in(line: &str) -> Resource {
    let mut words = line
        .split(' ')
        .map(|word| if word == "-" { "" } else { word });
    let mut next = || words.next().unwrap_or_default();
    let (name, kind, group, short) = (next(), next(), next(), next());
    let mut known = DIRECTORIES.iter().filter(|(of, _)| *of == name);
    let directory = match (known.next(), group) {
        (Some((_, directory)), _) => (*directory).to_owned(),
        // These two are stored below their group, like custom resources.
        (None, "apiextensions.k8s.io" | "apiregistration.k8s.io") => format!("{group}/{name}"),
        (None, _) => name.to_owned(),
    };
    Resource {
        name: name.to_owned(),
        kind: kind.to_owned(),
        group: group.to_owned(),
        short: short
            .split(',')
            .filter(|short| !short.is_empty())
            .map(str::to_owned)
            .collect(),
        directory,
    }
}

impl Resource {
    /// Returns the built-in resources.
    pub fn built_in() -> &'static [Resource] {
        &ALL
    }

    /// Returns false for a built-in resource whose objects have no namespace.
    pub fn is_namespaced(&self) -> bool {
        static NAMES: LazyLock<Vec<&str>> = LazyLock::new(|| CLUSTER_SCOPED.split(' ').collect());
        !NAMES.contains(&&*self.name)
    }

    /// Returns the built-in resource of a kind.
    pub fn of_kind(api_version: &str, kind: &str) -> Option<&'static Resource> {
        let group = group_of(api_version);
        ALL.iter()
            .find(|known| known.kind == kind && known.group == group)
    }
}

/// Returns the directory of a kind, below the cluster's key prefix. For a custom resource the
/// plural is a guess: only its CRD has the real one, but the two rarely differ.
pub fn directory_of(api_version: &str, kind: &str) -> String {
    if let Some(known) = Resource::of_kind(api_version, kind) {
        return known.directory.clone();
    }
    let (group, name) = (group_of(api_version), kind.to_lowercase());
    let plural = match name.strip_suffix('y') {
        Some(start) if !start.ends_with(['a', 'e', 'o', 'u']) => format!("{start}ies"),
        _ if name.ends_with(['s', 'x', 'z']) || name.ends_with("ch") => format!("{name}es"),
        _ => format!("{name}s"),
    };
    format!("{group}/{plural}")
}

/// Returns the group of an `apiVersion`, which is empty for the core group.
pub fn group_of(api_version: &str) -> &str {
    api_version.split_once('/').map_or("", |(group, _)| group)
}

/// Returns the qualified name of a resource: `deployments.apps`, or `pods` in the core group.
pub fn full_name(name: &str, group: &str) -> String {
    match group {
        "" => name.to_owned(),
        group => format!("{name}.{group}"),
    }
}
