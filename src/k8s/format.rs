//! The serializations of an object: protobuf and CBOR as stored, JSON and YAML as edited.

pub mod cbor;
pub(crate) mod field_numbers;
pub mod protobuf_decode;
pub mod protobuf_encode;
pub mod yaml_read;
pub mod yaml_write;
