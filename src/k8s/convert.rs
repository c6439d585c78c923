//! An object in another version of its API.
//!
//! A server stores some kinds in versions that it does not serve: definitions of custom resources
//! as v1beta1, and for one release each kind whose newest version is new.

use super::format::protobuf_encode::Encoder;
use super::node::{Node, Value};
use super::schema::Schema;
use super::validation_error::FieldPath;

/// The object as `api_version`; `None` if that version has not all of its fields.
pub fn convert(table: &Schema, object: &Node, api_version: &str) -> Option<Node> {
    let (from, kind) = (object.text_at(&["apiVersion"]), object.text_at(&["kind"]));
    let mut converted = object.clone();
    converted.set("apiVersion", Node::text(api_version));
    if from == api_version {
        return Some(converted);
    }
    if (kind, from) == ("CustomResourceDefinition", "apiextensions.k8s.io/v1beta1") {
        return (api_version == "apiextensions.k8s.io/v1").then(|| {
            definition(&mut converted);
            converted
        });
    }
    if (kind, from) == ("EndpointSlice", "discovery.k8s.io/v1beta1")
        && let Some(endpoints) = converted.get_mut("endpoints")
        && let Value::List(endpoints) = &mut endpoints.value
    {
        endpoints.iter_mut().for_each(endpoint);
    }
    if let Some(id) = table.kind(api_version, kind) {
        let names = &["apiVersion", "kind"];
        let encoded = Encoder { table }.message(id, &converted, &FieldPath::Object, names);
        return encoded.is_ok().then_some(converted);
    }
    // Of a custom resource without a webhook, the versions differ in nothing else.
    table.kind(from, kind).is_none().then_some(converted)
}

/// Makes an endpoint of v1beta1 one of v1: node and zone have fields there, and stand among others
/// here.
fn endpoint(endpoint: &mut Node) {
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

/// Makes a definition of v1beta1 one of v1: what all versions have in common stands in each.
fn definition(object: &mut Node) {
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

/// Group and version of an apiVersion.
pub fn split(api_version: &str) -> (&str, &str) {
    api_version.split_once('/').unwrap_or(("", api_version))
}

/// The apiVersion of a version of a group.
pub fn join(group: &str, version: &str) -> String {
    if group.is_empty() {
        version.to_owned()
    } else {
        format!("{group}/{version}")
    }
}

/// How stable a version is, and how new: `v1` before `v1beta2` before `v1beta1` before `v2alpha1`.
pub fn rank(version: &str) -> (u8, u32, u32) {
    let number = |text: &str| text.parse().unwrap_or(0);
    let rest = version.strip_prefix('v').unwrap_or(version);
    for (stage, word) in [(1, "beta"), (0, "alpha")] {
        if let Some((major, minor)) = rest.split_once(word) {
            return (stage, number(major), number(minor));
        }
    }
    (2, number(rest), 0)
}
