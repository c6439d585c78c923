//! The etcd key of a Kubernetes object: `/registry/RESOURCE/NAMESPACE/NAME`. Some resources have a
//! group directory before RESOURCE, and cluster-scoped objects have no NAMESPACE.

use super::resources::{ROOTS, Resource};

/// The parts of an object's key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ObjectKey<'k> {
    /// The prefix of all keys of the cluster: `/registry/`.
    pub root: &'k str,
    /// The directory of the resource, below the root: `services/specs`.
    pub directory: &'k str,
    /// The prefix of all keys of the resource: `/registry/services/specs/`.
    pub resource: &'k [u8],
    /// The namespace, unless the object is cluster-scoped.
    pub namespace: Option<&'k str>,
    /// The name: the rest of the key.
    pub name: &'k str,
    /// The resource, if it is built into kube-apiserver.
    pub known: Option<&'static Resource>,
}

/// The key of an object that every cluster has, without the cluster's prefix.
pub const MARKER: &str = "namespaces/kube-system";
/// Directories that hold several resources, although they are not API groups: `services/specs`.
const GROUPS: [&str; 2] = ["services", "oauth"];
/// Resources whose objects have no `metadata.name`, or one that differs from the key.
const NAMELESS: [&str; 2] = ["ranges", "masterleases"];

impl<'k> ObjectKey<'k> {
    /// Splits any key that lies in a resource directory. The name may be empty or contain slashes.
    /// The root is the first segment; [`Roots`] knows longer ones.
    pub fn split(key: &'k [u8]) -> Option<ObjectKey<'k>> {
        let segment_len = key.strip_prefix(b"/")?.iter().position(|&byte| byte == b'/')?;
        // The root includes the slashes before and after its segment.
        ObjectKey::split_at(key, segment_len + 2)
    }

    /// Like [`split`](Self::split), for a root of `root_len` bytes.
    pub fn split_at(key: &'k [u8], root_len: usize) -> Option<ObjectKey<'k>> {
        let (root, below_root) = std::str::from_utf8(key).ok()?.split_at_checked(root_len)?;
        let (first, rest) = below_root.split_once('/')?;
        // Custom resources are stored below their API group.
        let is_api_group = first.contains('.');
        let (directory_len, object) = match rest.split_once('/') {
            Some((second, object)) if is_api_group || GROUPS.contains(&first) => {
                (first.len() + 1 + second.len(), object)
            }
            None if is_api_group => return None,
            _ => (first.len(), rest),
        };
        let directory = below_root.get(..directory_len)?;
        let (namespace, name) = match object.split_once('/') {
            Some((namespace, name)) => (Some(namespace), name),
            None => (None, object),
        };
        Some(ObjectKey {
            root,
            directory,
            resource: key.get(..=root.len() + directory_len)?,
            namespace,
            name,
            known: Resource::built_in().iter().find(|known| known.directory == directory),
        })
    }

    /// Like [`split`](Self::split), but accepts only keys that give the `metadata.name` and
    /// `metadata.namespace` of their object.
    pub fn of(key: &'k [u8]) -> Option<ObjectKey<'k>> {
        ObjectKey::split(key).filter(ObjectKey::names_object)
    }

    /// Returns true if the key gives the `metadata.name` and `metadata.namespace` of its object.
    pub fn names_object(&self) -> bool {
        !NAMELESS.contains(&self.directory)
            && !GROUPS.contains(&self.directory)
            && self.namespace != Some("")
            && !self.name.is_empty()
            && !self.name.contains('/')
    }

    /// Returns the plural name of the resource, and its API group if the key determines it.
    pub fn plural_and_group(&self) -> (&'k str, Option<&'k str>) {
        match (self.known, self.directory.split_once('/')) {
            (Some(known), _) => (&known.name, Some(&known.group)),
            (None, Some((group, name))) if !GROUPS.contains(&group) => (name, Some(group)),
            (None, Some((group, _))) => (group, None),
            (None, None) => (self.directory, None),
        }
    }

    /// Returns true if the key has one of the prefixes that Kubernetes and OpenShift use.
    pub fn is_kubernetes(&self) -> bool {
        ROOTS.contains(&self.root)
    }
}

/// The key prefixes (`--etcd-prefix`) of the clusters in a database, each with a trailing slash. A
/// key alone does not show where a prefix of several segments ends.
#[derive(Debug, Clone, Default)]
pub struct Roots(Vec<String>);

impl Roots {
    /// Finds the clusters among `keys`.
    pub fn find<'k>(keys: impl IntoIterator<Item = &'k [u8]>) -> Roots {
        let mut roots: Vec<_> =
            keys.into_iter().filter_map(Roots::marked_by).map(str::to_owned).collect();
        roots.sort_unstable();
        roots.dedup();
        Roots(roots)
    }

    /// Returns the prefix of the cluster, if `key` is that of its [`MARKER`].
    pub fn marked_by(key: &[u8]) -> Option<&str> {
        let root = std::str::from_utf8(key.strip_suffix(MARKER.as_bytes())?).ok()?;
        may_be_root(root).then_some(root)
    }

    /// Returns the prefixes, sorted.
    pub fn all(&self) -> &[String] {
        &self.0
    }

    /// Returns the prefix of the cluster that `key` is in.
    pub fn cluster_of(&self, key: &[u8]) -> Option<&str> {
        // The longest prefix wins.
        for slash in (0..key.len()).rev().filter(|&at| key[at] == b'/') {
            let prefix = &key[..=slash];
            if let Ok(index) = self.0.binary_search_by_key(&prefix, String::as_bytes) {
                return Some(&self.0[index]);
            }
        }
        None
    }

    /// Splits a key like [`ObjectKey::split`], below the prefix of its cluster.
    pub fn split<'k>(&self, key: &'k [u8]) -> Option<ObjectKey<'k>> {
        match self.cluster_of(key) {
            Some(root) => ObjectKey::split_at(key, root.len()),
            None => ObjectKey::split(key),
        }
    }

    /// Splits a key like [`ObjectKey::of`], below the prefix of its cluster.
    pub fn object<'k>(&self, key: &'k [u8]) -> Option<ObjectKey<'k>> {
        self.split(key).filter(ObjectKey::names_object)
    }

    /// Returns true if `key` has a usual prefix, or that of one of the clusters.
    pub fn is_kubernetes(&self, key: &ObjectKey<'_>) -> bool {
        key.is_kubernetes() || self.cluster_of(key.root.as_bytes()).is_some()
    }

    /// Returns true if `key` is that of the Namespace `namespace`, or of an object in it.
    pub fn is_in_namespace(&self, key: &[u8], namespace: &str) -> bool {
        self.object(key).is_some_and(|key| match key.namespace {
            Some(of_object) => of_object == namespace,
            None => key.directory == "namespaces" && key.name == namespace,
        })
    }
}

/// Returns false for the directory of an API group, which may have its own resource `namespaces`,
/// and for that of a built-in resource, which may have a namespace of that name.
pub fn may_be_root(prefix: &str) -> bool {
    let is_resource = |below: &str| {
        below.contains('.')
            || Resource::built_in()
                .iter()
                .any(|known| below.strip_suffix('/') == Some(&known.directory))
    };
    let below = ROOTS.iter().find_map(|root| prefix.strip_prefix(root));
    prefix.ends_with('/') && !below.is_some_and(is_resource)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_gives_resource_namespace_and_name() {
        let cases = [
            ("/registry/configmaps/shop/app", "configmaps", Some("shop"), "app"),
            ("/registry/minions/one", "minions", None, "one"),
            ("/registry/services/specs/shop/web", "services/specs", Some("shop"), "web"),
            (
                "/registry/ex.example.com/gadgets/shop/a",
                "ex.example.com/gadgets",
                Some("shop"),
                "a",
            ),
        ];
        for (key, resource, namespace, name) in cases {
            let found = ObjectKey::of(key.as_bytes()).expect(key);
            assert_eq!((found.root, found.directory), ("/registry/", resource));
            assert_eq!(found.resource, format!("/registry/{resource}/").as_bytes());
            assert_eq!((found.namespace, found.name), (namespace, name));
        }
        for key in
            ["/registry/ranges/serviceips", "/registry", "/a", "compact_rev_key", "/a/b/c/d/e"]
        {
            assert_eq!(ObjectKey::of(key.as_bytes()), None, "{key}");
        }
    }

    #[test]
    fn keys_without_an_object_name_can_still_be_split() {
        for (key, directory, namespace, name) in [
            ("/registry/ranges/serviceips", "ranges", None, "serviceips"),
            ("/registry/masterleases/a", "masterleases", None, "a"),
            ("/registry/services/web", "services", None, "web"),
            ("/registry/pods/shop/", "pods", Some("shop"), ""),
            ("/registry/pods//web", "pods", Some(""), "web"),
            ("/a/b/c/d/e", "b", Some("c"), "d/e"),
        ] {
            let found = ObjectKey::split(key.as_bytes()).expect(key);
            assert_eq!(
                (found.directory, found.namespace, found.name),
                (directory, namespace, name)
            );
            assert_eq!(ObjectKey::of(key.as_bytes()), None, "{key}");
        }
        assert_eq!(ObjectKey::split(b"/registry/ex.example.com/gadgets"), None);
    }

    #[test]
    fn a_key_gives_the_plural_and_the_group() {
        let split = |key: &'static str| ObjectKey::split(key.as_bytes()).expect(key);
        assert_eq!(split("/registry/minions/a").plural_and_group(), ("nodes", Some("")));
        let custom = split("/registry/ex.example.com/gadgets/a");
        assert_eq!(custom.plural_and_group(), ("gadgets", Some("ex.example.com")));
        assert_eq!(split("/registry/widgets/a").plural_and_group(), ("widgets", None));
        // `clients` is a resource, not a namespace.
        let client = split("/openshift.io/oauth/clients/console");
        assert_eq!((client.directory, client.namespace), ("oauth/clients", None));
    }
}
