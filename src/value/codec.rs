//! Encodings that several modules share: hex, varints, the protobuf wire format and Go's JSON
//! escapes.

pub mod go_json;
pub mod hex;
pub mod protobuf;
pub mod varint;
