//! Where an object of Kubernetes is stored: `/registry/RESOURCE/NAMESPACE/NAME`, where some
//! resources have a group before them.

/// The parts of an object's key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ObjectKey<'k> {
    /// What all keys of the cluster start with: `/registry/`.
    pub root: &'k [u8],
    /// What all keys of the resource start with: `/registry/configmaps/`.
    pub resource: &'k [u8],
    /// The namespace, if the object is in one.
    pub namespace: Option<&'k str>,
    /// The name.
    pub name: &'k str,
}

/// Directories that are part of the name of a resource: `services/specs`.
const GROUPS: [&str; 2] = ["services", "oauth"];
/// Resources whose objects have no name in them, or another one.
const NAMELESS: [&str; 2] = ["ranges", "masterleases"];

impl<'k> ObjectKey<'k> {
    /// Reads a key; `None` if it is not one of an object with a name.
    pub fn of(key: &'k [u8]) -> Option<ObjectKey<'k>> {
        let text = std::str::from_utf8(key).ok()?.strip_prefix('/')?;
        let segments: Vec<&str> = text.split('/').collect();
        let (&root, rest) = segments.split_first()?;
        let &first = rest.first()?;
        let is_group = first.contains('.') || GROUPS.contains(&first);
        let (resource, object) = rest.split_at_checked(if is_group { 2 } else { 1 })?;
        if NAMELESS.contains(&first) || object.contains(&"") {
            return None;
        }
        let (namespace, name) = match *object {
            [name] => (None, name),
            [namespace, name] => (Some(namespace), name),
            _ => return None,
        };
        let root = root.len() + 2;
        let resource = resource.iter().map(|part| part.len() + 1).sum::<usize>() + root;
        Some(ObjectKey {
            root: key.get(..root)?,
            resource: key.get(..resource)?,
            namespace,
            name,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_tell_where_an_object_belongs() {
        let cases = [
            (
                "/registry/configmaps/shop/app",
                "configmaps",
                Some("shop"),
                "app",
            ),
            ("/registry/minions/one", "minions", None, "one"),
            (
                "/registry/services/specs/shop/web",
                "services/specs",
                Some("shop"),
                "web",
            ),
            (
                "/registry/ex.example.com/gadgets/shop/a",
                "ex.example.com/gadgets",
                Some("shop"),
                "a",
            ),
        ];
        for (key, resource, namespace, name) in cases {
            let resource = format!("/registry/{resource}/");
            let wanted = ObjectKey {
                root: b"/registry/",
                resource: resource.as_bytes(),
                namespace,
                name,
            };
            assert_eq!(ObjectKey::of(key.as_bytes()), Some(wanted));
        }
        for key in [
            "/registry/ranges/serviceips",
            "/registry",
            "/a",
            "compact_rev_key",
            "/a/b/c/d/e",
        ] {
            assert_eq!(ObjectKey::of(key.as_bytes()), None, "{key}");
        }
    }
}
