//! Kubernetes objects: stored bytes, an object model, JSON and YAML.
//!
//! | module | owns |
//! | --- | --- |
//! | [`node`], [`validation_error`] | an object as people see it; why a text cannot become one |
//! | [`text_encoding`] | the text in a file, however it was saved |
//! | [`format::json`], [`format::yaml_read`], [`format::yaml_write`] | an object's texts |
//! | [`schema`] | Kubernetes' types |
//! | [`well_known_types`], [`scalar`] | single values |
//! | [`format::protobuf_decode`], [`format::protobuf_encode`] | messages to objects and back, by the table |
//! | [`custom_resources`], [`format::cbor`] | objects that are stored as JSON or CBOR |
//! | [`object`] | the envelope around the message; an object, however it is stored |
//! | [`verify`] | whether a server could decode what is stored |
//! | [`convert`] | an object in another version of its API |
//! | [`apply_form`] | an object without what the server sets |
//! | [`display`] | what a value shows, and what saved content means for it |
//!
//! The law: decode(encode(decode(x))) = decode(x). What was not edited is never encoded a second
//! time.

pub mod apply_form;
pub mod columns;
pub mod convert;
pub mod custom_resources;
pub mod display;
pub mod encryption;
pub mod format;
pub mod node;
pub mod object;
pub mod object_key;
pub mod resources;
pub mod scalar;
pub mod schema;
pub mod server_defaults;
pub mod text_encoding;
pub mod validation_error;
pub mod verify;
pub mod well_known_types;
