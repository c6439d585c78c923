//! The meaning of a request's path, query and `Accept` header.

use std::collections::HashMap;
use std::str::FromStr;

use super::status::Status;

/// The parts of a resource path:
/// `/apis/GROUP/VERSION/namespaces/NAMESPACE/PLURAL/NAME/SUBRESOURCE`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ResourcePath<'a> {
    /// Empty for the core group, whose paths start with `/api`.
    pub group: &'a str,
    pub version: &'a str,
    pub namespace: Option<&'a str>,
    pub plural: &'a str,
    pub name: Option<&'a str>,
    pub subresource: Option<&'a str>,
}

impl<'a> ResourcePath<'a> {
    /// Interprets the segments of a path. Returns `None` if they name no resource.
    pub fn parse(path: &[&'a str]) -> Option<ResourcePath<'a>> {
        let (group, version, rest) = match path {
            ["api", version, rest @ ..] => ("", *version, rest),
            ["apis", group, version, rest @ ..] => (*group, *version, rest),
            _ => return None,
        };
        let (namespace, rest) = match rest {
            // These are subresources of the Namespace itself, not resources in it.
            ["namespaces", _, "status" | "finalize"] => (None, rest),
            ["namespaces", namespace, rest @ ..] if !rest.is_empty() => (Some(*namespace), rest),
            _ => (None, rest),
        };
        Some(ResourcePath {
            group,
            version,
            namespace,
            plural: rest.first()?,
            name: rest.get(1).copied(),
            subresource: rest.get(2).copied(),
        })
    }
}

/// The parameters of a request.
pub struct Query(HashMap<String, String>);

impl Query {
    /// Parses the part of a URL after the question mark.
    pub fn parse(query: &str) -> Query {
        Query(
            form_urlencoded::parse(query.as_bytes())
                .into_owned()
                .collect(),
        )
    }

    /// Returns a parameter, or an empty string if it is absent.
    pub fn text(&self, name: &str) -> &str {
        self.0.get(name).map_or("", String::as_str)
    }

    /// Returns true if a boolean parameter is set.
    pub fn flag(&self, name: &str) -> bool {
        !matches!(&*self.text(name).to_lowercase(), "" | "0" | "false")
    }

    /// Returns a numeric parameter, or `None` if it is absent.
    ///
    /// # Errors
    /// The parameter is not a number of this type.
    pub fn number<T: FromStr>(&self, name: &str) -> Result<Option<T>, Status> {
        let text = self.text(name);
        if text.is_empty() {
            return Ok(None);
        }
        let invalid = |_| Status::bad_request(format!("invalid {name}: {text:?}"));
        text.parse().map(Some).map_err(invalid)
    }
}

/// Returns the apiVersion of the `Table` that the client prefers, or `None` for plain objects.
///
/// # Errors
/// The client accepts neither in JSON.
pub fn table_version(accept: &str) -> Result<Option<&'static str>, Status> {
    for media_range in accept.split(',') {
        let mut parts = media_range.split(';').map(str::trim);
        let media_type = parts.next().unwrap_or_default();
        if !matches!(
            media_type,
            "" | "*/*" | "application/*" | "application/json"
        ) {
            continue;
        }
        let parameter = |name| parts.clone().find_map(|part| part.strip_prefix(name));
        match (parameter("as="), parameter("v=")) {
            (None, _) => return Ok(None),
            (Some("Table"), Some("v1")) => return Ok(Some("meta.k8s.io/v1")),
            (Some("Table"), Some("v1beta1")) => return Ok(Some("meta.k8s.io/v1beta1")),
            _ => {}
        }
    }
    let message = "boltfs etcd shell serves only application/json";
    Err(Status::new(hyper::StatusCode::NOT_ACCEPTABLE, message))
}
