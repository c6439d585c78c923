//! Converts an object to another version of its API.
//!
//! kube-apiserver stores some kinds in versions that it does not serve: CustomResourceDefinitions
//! as v1beta1, and any kind in its previous version for one release after a new version appears.

use super::format::protobuf_encode::Encoder;
use super::schema::Schema;
use crate::value::object::{FieldPath, Node, Value};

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
        if api_version != "apiextensions.k8s.io/v1" {
            return None;
        }
        upgrade_definition(&mut converted);
        return Some(converted);
    }
    if (kind, from) == ("EndpointSlice", "discovery.k8s.io/v1beta1") {
        converted.items_mut("endpoints").iter_mut().for_each(upgrade_endpoint);
    }
    if let Some(id) = schema.kind(api_version, kind) {
        // The encoder rejects a field that this version lacks.
        let ignored = &["apiVersion", "kind"];
        let encoded =
            Encoder::strict(schema).encode_message(id, &converted, &FieldPath::Object, ignored);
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
    for (label, field) in
        [("topology.kubernetes.io/zone", "zone"), ("kubernetes.io/hostname", "nodeName")]
    {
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

/// Converts a CustomResourceDefinition from v1beta1 to v1.
fn upgrade_definition(object: &mut Node) {
    let Some(spec) = object.get_mut("spec") else {
        return;
    };
    upgrade_single_version(spec);
    move_shared_settings(spec);
    for version in spec.items_mut("versions") {
        upgrade_printer_columns(version);
    }
    if let Some(conversion) = spec.get_mut("conversion") {
        upgrade_webhook(conversion);
    }
}

/// Removes `spec.version`, which becomes the only entry of `spec.versions` if that list is empty.
fn upgrade_single_version(spec: &mut Node) {
    let Some(name) = spec.take("version") else {
        return;
    };
    if spec.items_at(&["versions"]).is_empty() {
        let mut version = Node::new(Value::Map(Vec::new()));
        version.set("name", name);
        version.set("served", Node::new(Value::Bool(true)));
        version.set("storage", Node::new(Value::Bool(true)));
        spec.set("versions", Node::new(Value::List(vec![version])));
    }
}

/// Moves the settings that all versions share into each version that lacks its own.
fn move_shared_settings(spec: &mut Node) {
    for (old_name, new_name) in [
        ("validation", "schema"),
        ("subresources", "subresources"),
        ("additionalPrinterColumns", "additionalPrinterColumns"),
        ("selectableFields", "selectableFields"),
    ] {
        let Some(setting) = spec.take(old_name) else {
            continue;
        };
        for version in spec.items_mut("versions") {
            if version.get(new_name).is_none() {
                version.set(new_name, setting.clone());
            }
        }
    }
}

fn upgrade_printer_columns(version: &mut Node) {
    for column in version.items_mut("additionalPrinterColumns") {
        if let Some(path) = column.take("JSONPath") {
            column.set("jsonPath", path);
        }
    }
}

/// Moves the webhook settings of `spec.conversion` into its member `webhook`.
fn upgrade_webhook(conversion: &mut Node) {
    // v1 has no place for the review versions without a webhook, so they are removed in any case.
    let review_versions = conversion.take("conversionReviewVersions");
    let Some(client_config) = conversion.take("webhookClientConfig") else {
        return;
    };
    let mut webhook = Node::new(Value::Map(Vec::new()));
    webhook.set("clientConfig", client_config);
    if let Some(review_versions) = review_versions {
        webhook.set("conversionReviewVersions", review_versions);
    }
    conversion.set("webhook", webhook);
}

/// Splits an apiVersion into group and version.
pub fn split_api_version(api_version: &str) -> (&str, &str) {
    api_version.split_once('/').unwrap_or(("", api_version))
}

/// Joins group and version to an apiVersion.
pub fn join_api_version(group: &str, version: &str) -> String {
    if group.is_empty() { version.to_owned() } else { format!("{group}/{version}") }
}

/// Returns the priority of a version: `v1` > `v1beta2` > `v1beta1` > `v2alpha1`. The tuple
/// holds the stability, the major and the minor version, and is meant to be compared.
pub fn version_priority(version: &str) -> (u8, u32, u32) {
    const ALPHA: u8 = 0;
    const BETA: u8 = 1;
    const STABLE: u8 = 2;

    let number = |text: &str| text.parse().unwrap_or(0);
    let rest = version.strip_prefix('v').unwrap_or(version);
    if let Some((major, minor)) = rest.split_once("beta") {
        (BETA, number(major), number(minor))
    } else if let Some((major, minor)) = rest.split_once("alpha") {
        (ALPHA, number(major), number(minor))
    } else {
        (STABLE, number(rest), 0)
    }
}
