//! Converts an object to another version of its API.
//!
//! kube-apiserver stores some kinds in versions that it does not serve: CustomResourceDefinitions
//! as v1beta1, and any kind in its previous version for one release after a new version appears.

use super::format::protobuf_encode::Encoder;
use super::node::{Node, Value};
use super::schema::Schema;
use super::validation_error::FieldPath;

/// Converts the object to `api_version`. Returns `None` if that version lacks one of its fields.
pub fn convert(schema: &Schema, object: &Node, api_version: &str) -> Option<Node> {
    let from = object.text_at(&["apiVersion"]);
    let kind = object.text_at(&["kind"]);
    let mut converted = object.clone();
    converted.set("apiVersion", Node::text(api_version));
    if from == api_version {
        return Some(converted);
    }
    if (kind, from) == ("CustomResourceDefinition", "apiextensions.k8s.io/v1beta1") {
        return (api_version == "apiextensions.k8s.io/v1").then(|| {
            upgrade_definition(&mut converted);
            converted
        });
    }
    if (kind, from) == ("EndpointSlice", "discovery.k8s.io/v1beta1")
        && let Some(endpoints) = converted.get_mut("endpoints")
        && let Value::List(endpoints) = &mut endpoints.value
    {
        endpoints.iter_mut().for_each(upgrade_endpoint);
    }
    if let Some(id) = schema.kind(api_version, kind) {
        let names = &["apiVersion", "kind"];
        let encoded = Encoder { schema }.encode_message(id, &converted, &FieldPath::Object, names);
        return encoded.is_ok().then_some(converted);
    }
    // Without a conversion webhook, the versions of a custom resource differ only in apiVersion.
    schema.kind(from, kind).is_none().then_some(converted)
}

/// Converts an endpoint from v1beta1 to v1, where node and zone are fields instead of `topology`
/// entries.
fn upgrade_endpoint(endpoint: &mut Node) {
    let Some(mut topology) = endpoint.take("topology") else {
        return;
    };
    for (label, field) in [
        ("topology.kubernetes.io/zone", "zone"),
        ("kubernetes.io/hostname", "nodeName"),
    ] {
        if let Some(value) = topology.take(label)
            && endpoint.get(field).is_none()
        {
            endpoint.set(field, value);
        }
    }
    if topology.members().is_some_and(|left| !left.is_empty()) {
        endpoint.set("deprecatedTopology", topology);
    }
}

/// Converts a CustomResourceDefinition from v1beta1 to v1, where each version repeats the shared
/// settings.
fn upgrade_definition(object: &mut Node) {
    let Some(spec) = object.get_mut("spec") else {
        return;
    };
    let version = spec.take("version");
    if spec.items_at(&["versions"]).is_empty()
        && let Some(version) = version
    {
        let mut only = Node::new(Value::Map(Vec::new()));
        only.set("name", version);
        only.set("served", Node::new(Value::Bool(true)));
        only.set("storage", Node::new(Value::Bool(true)));
        spec.set("versions", Node::new(Value::List(vec![only])));
    }
    let common = [
        ("schema", spec.take("validation")),
        ("subresources", spec.take("subresources")),
        (
            "additionalPrinterColumns",
            spec.take("additionalPrinterColumns"),
        ),
        ("selectableFields", spec.take("selectableFields")),
    ];
    if let Some(Value::List(versions)) = spec.get_mut("versions").map(|node| &mut node.value) {
        for version in versions {
            for (name, node) in &common {
                if let (None, Some(node)) = (version.get(name), node) {
                    version.set(name, node.clone());
                }
            }
            let columns = version.get_mut("additionalPrinterColumns");
            if let Some(Value::List(columns)) = columns.map(|node| &mut node.value) {
                for column in columns {
                    if let Some(path) = column.take("JSONPath") {
                        column.set("jsonPath", path);
                    }
                }
            }
        }
    }
    if let Some(conversion) = spec.get_mut("conversion") {
        let mut webhook = Node::new(Value::Map(Vec::new()));
        let reviews = conversion.take("conversionReviewVersions");
        if let Some(client) = conversion.take("webhookClientConfig") {
            webhook.set("clientConfig", client);
            if let Some(reviews) = reviews {
                webhook.set("conversionReviewVersions", reviews);
            }
            conversion.set("webhook", webhook);
        }
    }
}

/// Splits an apiVersion into group and version.
pub fn split_api_version(api_version: &str) -> (&str, &str) {
    api_version.split_once('/').unwrap_or(("", api_version))
}

/// Joins group and version to an apiVersion.
pub fn join_api_version(group: &str, version: &str) -> String {
    if group.is_empty() {
        version.to_owned()
    } else {
        format!("{group}/{version}")
    }
}

/// Returns the priority of a version: `v1` > `v1beta2` > `v1beta1` > `v2alpha1`. The tuple
/// holds the stability, the major and the minor version, and is meant to be compared.
pub fn version_priority(version: &str) -> (u8, u32, u32) {
    let number = |text: &str| text.parse().unwrap_or(0);
    let rest = version.strip_prefix('v').unwrap_or(version);
    for (stage, word) in [(1, "beta"), (0, "alpha")] {
        if let Some((major, minor)) = rest.split_once(word) {
            return (stage, number(major), number(minor));
        }
    }
    (2, number(rest), 0)
}
