//! Encodings that several modules share: hex, varints, the protobuf wire format and Go's JSON
//! escapes.

#[cfg(feature = "cli")]
pub mod go_json;
#[cfg(feature = "cli")]
pub mod hex;
pub mod protobuf;
#[cfg(feature = "cli")]
pub mod varint;
