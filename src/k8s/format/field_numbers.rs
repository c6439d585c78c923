//! The protobuf field numbers that are known without the schema.

/// The `ObjectMeta` in the message of every kind.
pub const METADATA: u32 = 1;

/// The key in an entry of a map.
pub const MAP_KEY: u32 = 1;
/// The value in an entry of a map.
pub const MAP_VALUE: u32 = 2;

/// The seconds since the Unix epoch in a `Time` or a `MicroTime`.
pub const TIME_SECONDS: u32 = 1;
/// The nanoseconds within that second.
pub const TIME_NANOS: u32 = 2;
/// The nanoseconds of a `Duration`.
pub const DURATION_NANOS: u32 = 1;
/// The text of a `Quantity`, or the JSON of a `FieldsV1` or a `RawExtension`.
pub const CONTENT: u32 = 1;
/// The highest field number of any well-known type.
pub const MAX_WELL_KNOWN: u32 = 3;

/// The fields of an `IntOrString`.
pub mod int_or_string {
    pub const TYPE: u32 = 1;
    pub const INT: u32 = 2;
    pub const STRING: u32 = 3;

    // The values of the field `TYPE`.
    pub const TYPE_INT: u64 = 0;
    pub const TYPE_STRING: u64 = 1;
}
