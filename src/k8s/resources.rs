//! The built-in Kubernetes resources: their names, and their directories in etcd.

use std::sync::LazyLock;

/// The key prefixes of Kubernetes, of OpenShift's Kubernetes objects, and of OpenShift's own
/// objects.
pub const ROOTS: [&str; 3] = ["/registry/", "/kubernetes.io/", "/openshift.io/"];

/// The resources that are or were in Kubernetes' API, one per line: plural, kind, API group (`-`
/// for the core group) and scope. `scripts/kubernetes-types/run` generates them with the schema.
const GENERATED: &str = include_str!("types/resources.txt");

/// OpenShift's own resources, in the same format.
const OPENSHIFT: &str = "\
oauthaccesstokens OAuthAccessToken oauth.openshift.io Cluster
oauthauthorizetokens OAuthAuthorizeToken oauth.openshift.io Cluster
routes Route route.openshift.io Namespaced
";

/// The short names of resources. Only kube-apiserver's code has them, not the API's types.
const SHORT_NAMES: [(&str, &str); 31] = [
    ("certificatesigningrequests", "csr"),
    ("clustercidrs", "cc"),
    ("configmaps", "cm"),
    ("cronjobs", "cj"),
    ("customresourcedefinitions", "crd"),
    ("customresourcedefinitions", "crds"),
    ("daemonsets", "ds"),
    ("deployments", "deploy"),
    ("endpoints", "ep"),
    ("events", "ev"),
    ("horizontalpodautoscalers", "hpa"),
    ("ingresses", "ing"),
    ("ipaddresses", "ip"),
    ("limitranges", "limits"),
    ("namespaces", "ns"),
    ("networkpolicies", "netpol"),
    ("nodes", "no"),
    ("persistentvolumeclaims", "pvc"),
    ("persistentvolumes", "pv"),
    ("poddisruptionbudgets", "pdb"),
    ("pods", "po"),
    ("podsecuritypolicies", "psp"),
    ("priorityclasses", "pc"),
    ("replicasets", "rs"),
    ("replicationcontrollers", "rc"),
    ("resourcequotas", "quota"),
    ("serviceaccounts", "sa"),
    ("services", "svc"),
    ("statefulsets", "sts"),
    ("storageclasses", "sc"),
    ("volumeattributesclasses", "vac"),
];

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

/// The lines of both tables, split into their four columns.
static ROWS: LazyLock<Vec<[&str; 4]>> = LazyLock::new(|| {
    let lines = GENERATED.lines().chain(OPENSHIFT.lines());
    let columns = |line: &'static str| line.split(' ').collect::<Vec<_>>().try_into().ok();
    lines.filter_map(columns).collect()
});

static ALL: LazyLock<Vec<Resource>> =
    LazyLock::new(|| ROWS.iter().map(resource_from_row).collect());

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

fn resource_from_row(row: &[&str; 4]) -> Resource {
    let [name, kind, group, _] = *row;
    let group = if group == "-" { "" } else { group };
    let short = SHORT_NAMES.iter().filter(|(plural, _)| *plural == name);
    let special = DIRECTORIES.iter().find(|(plural, _)| *plural == name);
    let directory = match (special, group) {
        (Some((_, directory)), _) => (*directory).to_owned(),
        // These two are stored below their group, like custom resources.
        (None, "apiextensions.k8s.io" | "apiregistration.k8s.io") => format!("{group}/{name}"),
        (None, _) => name.to_owned(),
    };
    Resource {
        name: name.to_owned(),
        kind: kind.to_owned(),
        group: group.to_owned(),
        short: short.map(|(_, short)| (*short).to_owned()).collect(),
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
        !ROWS.iter().any(|&[name, .., scope]| scope == "Cluster" && name == self.name)
    }

    /// Returns the built-in resource of a kind.
    pub fn of_kind(api_version: &str, kind: &str) -> Option<&'static Resource> {
        let group = group_of(api_version);
        ALL.iter().find(|known| known.kind == kind && known.group == group)
    }
}

/// Returns the directory of a kind, below the cluster's key prefix. For a custom resource the
/// plural is a guess: only its CRD has the real one, but the two rarely differ.
pub fn directory_of(api_version: &str, kind: &str) -> String {
    if let Some(known) = Resource::of_kind(api_version, kind) {
        return known.directory.clone();
    }
    let group = group_of(api_version);
    let name = kind.to_lowercase();
    let plural = if let Some(stem) = name.strip_suffix('y')
        && !stem.ends_with(['a', 'e', 'o', 'u'])
    {
        format!("{stem}ies")
    } else if name.ends_with(['s', 'x', 'z']) || name.ends_with("ch") {
        format!("{name}es")
    } else {
        format!("{name}s")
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
