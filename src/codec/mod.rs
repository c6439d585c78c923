//! Encodings that several modules share: hex, varints and the protobuf wire format.

#[cfg(feature = "cli")]
pub mod hex;
pub mod protobuf;
#[cfg(feature = "cli")]
pub mod varint;
