//! Finds the field that keeps kube-apiserver from decoding a well-formed object.
//!
//! Protobuf cannot hold a value of the wrong type, but JSON and CBOR can. In any encoding, a few
//! annotations must be numbers.
//!
//! In the schema of a CRD, the content of `items`, `additionalItems`, `additionalProperties` and
//! `dependencies` is not checked, because each of these fields has several types.

use serde::Deserialize;

use super::custom_resources::{self, metadata_type};
use super::daemon_set::TEMPLATE_GENERATION;
use super::format::protobuf_encode::Encoder;
use super::object::{self, MAGIC};
use super::scalar;
use super::schema::Schema;
use crate::value::object::{FieldPath, Node, ValidationError, json};

type Result<T> = std::result::Result<T, ValidationError>;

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

/// Checks an object that is about to be stored as JSON or CBOR, over the value `previous`. Its
/// unquoted scalars must be resolved.
///
/// # Errors
/// kube-apiserver could not decode a field, or would not read it as it is written. An error that
/// `previous` also has is ignored, because the server that stored it may have had another schema.
pub fn check_edit(schema: &Schema, object: &Node, previous: Option<&[u8]>) -> Result<()> {
    let check = |object: &Node| {
        check_metadata(schema, object)?;
        check_fields(schema, Encoder::pruning(schema), object)
    };
    let Err(error) = check(object) else {
        return Ok(());
    };
    match previous.and_then(custom_resources::read).map(|previous| check(&previous)) {
        Some(Err(old)) if old.path == error.path && old.reason == error.reason => Ok(()),
        _ => Err(error),
    }
}

/// Checks a stored value, and ignores one that cannot be read as an object.
///
/// # Errors
/// kube-apiserver cannot decode a field.
pub fn check_stored(schema: &Schema, stored: &[u8]) -> Result<()> {
    if !may_have_invalid_field(schema, stored) {
        return Ok(());
    }
    let Some(object) = object::read(stored) else {
        return Ok(());
    };
    if stored.starts_with(MAGIC) {
        return check_annotations(&object);
    }
    // The user sees the object as YAML, so a line of its JSON would mislead.
    check_fields(schema, Encoder::lenient(schema), &object)
        .map_err(|error| ValidationError { line: 0, ..error })
}

/// Returns false for most stored objects that need not be decoded, which takes far longer.
fn may_have_invalid_field(schema: &Schema, stored: &[u8]) -> bool {
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct TypeMeta {
        api_version: String,
        kind: String,
    }

    if let Some((kind, metadata)) = object::metadata(stored) {
        return INTEGER_ANNOTATIONS.iter().any(|annotation| {
            annotation.kind == kind
                && memchr::memmem::find(metadata, annotation.name.as_bytes()).is_some()
        });
    }
    if !stored.starts_with(b"{") {
        return !stored.starts_with(MAGIC);
    }
    let type_meta = serde_json::from_slice::<TypeMeta>(stored);
    type_meta.is_ok_and(|it| schema.fields_of(&it.api_version, &it.kind).is_some())
        || has_infinite_number(stored)
}

/// Returns true if a number in the JSON `text` is too large for a 64-bit float.
fn has_infinite_number(mut text: &[u8]) -> bool {
    // Strings and the text between them alternate.
    loop {
        let (between, rest) = text.split_at(memchr::memchr(b'"', text).unwrap_or(text.len()));
        let mut words = between.split(|byte| b"{}[]:, \t\r\n".contains(byte));
        if words.any(|word| str::from_utf8(word).is_ok_and(scalar::is_infinite)) {
            return true;
        }
        match json::string_len(rest).and_then(|len| rest.get(len..)) {
            Some(after) => text = after,
            None => return false,
        }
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

/// Checks the annotations of a built-in object that kube-apiserver converts to fields.
///
/// # Errors
/// Such an annotation is not an integer.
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
