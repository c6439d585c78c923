//! Finds the field that keeps kube-apiserver from decoding a well-formed object.
//!
//! Protobuf cannot hold a value of the wrong type, but JSON and CBOR can. In any encoding, a few
//! annotations must be numbers.

use super::format::protobuf_encode::Encoder;
use super::scalar;
use super::schema::{FieldType, MessageId, Schema};
use crate::value::object::{FieldPath, Node, Reason, ValidationError};

type Result<T> = std::result::Result<T, ValidationError>;

/// The annotation that holds the template generation of a DaemonSet.
pub const TEMPLATE_GENERATION: &str = "deprecated.daemonset.template.generation";

/// An annotation that kube-apiserver parses as an integer whenever it reads an object of this kind.
struct IntegerAnnotation {
    kind: &'static str,
    name: &'static str,
    may_be_empty: bool,
}

const INTEGER_ANNOTATIONS: [IntegerAnnotation; 2] = [
    IntegerAnnotation { kind: "DaemonSet", name: TEMPLATE_GENERATION, may_be_empty: false },
    IntegerAnnotation {
        kind: "Deployment",
        name: "deprecated.deployment.rollback.to",
        may_be_empty: true,
    },
];

/// Checks an object that is about to be stored as JSON or CBOR. Its unquoted scalars must be
/// resolved. `previous` reads the object that it replaces.
///
/// # Errors
/// kube-apiserver could not decode a field, or would not read it as it is written. An error that
/// the previous object also has is ignored, because its server may have had another schema.
pub fn check_edit(
    schema: &Schema,
    object: &Node,
    previous: impl FnOnce() -> Option<Node>,
) -> Result<()> {
    unless_inherited(object, previous, |object| {
        check_metadata(schema, object)?;
        check_fields(schema, Encoder::pruning(schema), object)
    })
}

/// Checks the names of the fields in a saved CRD or APIService. The server would drop a misspelt one.
/// `previous` reads the object that it replaces.
///
/// # Errors
/// A field is unknown, unless the previous object has it too.
pub fn check_names(
    schema: &Schema,
    object: &Node,
    previous: impl FnOnce() -> Option<Node>,
) -> Result<()> {
    unless_inherited(object, previous, |object| {
        let id = schema.json_kind(object.text_at(&["apiVersion"]), object.text_at(&["kind"]));
        let Some(id) = id else {
            return Ok(());
        };
        match Encoder::strict(schema).encode_message(
            id,
            object,
            &FieldPath::Object,
            &["apiVersion", "kind"],
        ) {
            Err(error) if error.reason == Reason::UnknownField => Err(error),
            _ => Ok(()),
        }
    })
}

/// Returns the error of `check` for `object`, unless the `previous` object has the same one.
fn unless_inherited(
    object: &Node,
    previous: impl FnOnce() -> Option<Node>,
    check: impl Fn(&Node) -> Result<()>,
) -> Result<()> {
    let Err(error) = check(object) else {
        return Ok(());
    };
    match previous().map(|previous| check(&previous)) {
        Some(Err(old)) if old.path == error.path && old.reason == error.reason => Ok(()),
        _ => Err(error),
    }
}

/// Checks an object that is already stored as JSON or CBOR.
pub fn check_stored(schema: &Schema, object: &Node) -> Result<()> {
    check_fields(schema, Encoder::lenient(schema), object)
}

/// Returns the message type `ObjectMeta`.
pub fn metadata_type(schema: &Schema) -> Option<MessageId> {
    // Every kind has the same metadata; ConfigMap is an arbitrary choice.
    let config_map = schema.kind("v1", "ConfigMap")?;
    let field = schema.message(config_map)?.fields.iter().find(|field| field.name == "metadata")?;
    match field.kind {
        FieldType::Message(id) => Some(id),
        _ => None,
    }
}

fn check_fields(schema: &Schema, encoder: Encoder<'_>, object: &Node) -> Result<()> {
    let root = FieldPath::Object;
    match schema.fields_of(object.text_at(&["apiVersion"]), object.text_at(&["kind"])) {
        Some(id) => {
            encoder.encode_message(id, object, &root, &[])?;
            check_annotations(object)
        }
        // A custom resource may have any fields, but the server parses every number.
        None => scalar::resolve(object, &root).map(drop),
    }
}

/// Checks the metadata, of which the server would drop a mistyped field in a custom resource.
fn check_metadata(schema: &Schema, object: &Node) -> Result<()> {
    if let Some(id) = metadata_type(schema)
        && let Some(metadata) = object.get("metadata")
    {
        let path = FieldPath::Field(&FieldPath::Object, "metadata");
        Encoder::pruning(schema).encode_message(id, metadata, &path, &[])?;
    }
    Ok(())
}

/// Returns false if [`check_annotations`] has nothing to check in this protobuf `ObjectMeta`.
pub fn has_checked_annotation(kind: &str, metadata: &[u8]) -> bool {
    INTEGER_ANNOTATIONS.iter().any(|annotation| {
        annotation.kind == kind
            && memchr::memmem::find(metadata, annotation.name.as_bytes()).is_some()
    })
}

/// Checks the annotations of a built-in object that kube-apiserver converts to fields.
pub fn check_annotations(object: &Node) -> Result<()> {
    let kind = object.text_at(&["kind"]);
    for annotation in INTEGER_ANNOTATIONS.iter().filter(|annotation| annotation.kind == kind) {
        let Some(node) = object.at(&["metadata", "annotations", annotation.name]) else {
            continue;
        };
        let text = node.as_text().filter(|_| !scalar::is_null(node)).unwrap_or_default();
        let is_valid = text.parse::<i64>().is_ok() || (text.is_empty() && annotation.may_be_empty);
        if !is_valid {
            let metadata = FieldPath::Field(&FieldPath::Object, "metadata");
            let annotations = FieldPath::Field(&metadata, "annotations");
            let path = FieldPath::Field(&annotations, annotation.name);
            return Err(scalar::type_error("an integer in quotes", node, &path));
        }
    }
    Ok(())
}
