//! Kubernetes' types: which fields a kind has, under which numbers and names.
//!
//! The table is data, made by `scripts/kubernetes-types` from Kubernetes' own Go types. Its lines
//! are described there. The program carries it compressed.

use std::collections::HashMap;
use std::sync::LazyLock;

/// The tables, one after the other, compressed by build.rs.
static COMPRESSED: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/kubernetes-types.z"));
/// Far more than they take.
const MOST_TEXT: usize = 16 << 20;

static TABLE: LazyLock<Schema> = LazyLock::new(|| {
    let text = miniz_oxide::inflate::decompress_to_vec_zlib_with_limit(COMPRESSED, MOST_TEXT);
    let text = text.ok().and_then(|text| String::from_utf8(text).ok());
    // The tests read the table. Without one, every value would be shown as it is stored.
    let table = text.and_then(|text: String| Schema::parse(&text));
    table.unwrap_or_default()
});

/// Types of Kubernetes.
#[derive(Debug, Default)]
pub struct Schema {
    versions: Vec<String>,
    messages: Vec<Message>,
    kinds: HashMap<(String, String), MessageId>,
}

/// A message of the table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MessageId(usize);

/// A type that is stored as a message.
#[derive(Debug)]
pub struct Message {
    /// Its name, for error messages.
    pub name: String,
    /// It is a list or map that is a message of one field.
    pub is_list: bool,
    /// Its fields, in the order in which JSON has them.
    pub fields: Vec<Field>,
    /// Indexes of the fields in the order of numbers, in which they are stored.
    pub by_number: Vec<usize>,
}

/// A field of a message.
#[derive(Debug)]
pub struct Field {
    /// Its number in protobuf.
    pub number: u32,
    /// Its name in JSON.
    pub name: String,
    /// Type of its value, or of each of its values.
    pub kind: FieldType,
    /// How many values it has.
    pub shape: Shape,
    /// Whether it is there can be told apart from whether it is zero.
    pub is_pointer: bool,
    /// JSON leaves it out if it is zero or has no items.
    pub omit_empty: bool,
    /// JSON leaves it out if it is zero, structures too.
    pub omit_zero: bool,
    /// In JSON its fields are among those of the message.
    pub is_inline: bool,
    /// No type has it any more: stored only if it is not zero.
    pub is_retired: bool,
}

/// How many values a field has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Shape {
    /// One.
    One,
    /// A list of them.
    List,
    /// A map from text to them.
    Map,
}

/// The type of a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FieldType {
    /// Text.
    Text,
    /// Bytes; base64 in JSON.
    Bytes,
    /// True or false.
    Bool,
    /// A whole number: the range that it must lie in.
    Int {
        /// Its bits, 32 or 64.
        bits: u8,
        /// It can be below zero.
        signed: bool,
    },
    /// A number.
    Double,
    /// A type that has code of its own.
    Special(WellKnownType),
    /// Another message.
    Message(MessageId),
}

/// Types whose JSON does not follow from their fields.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WellKnownType {
    /// A date and time to the second.
    Time,
    /// A date and time to the microsecond.
    MicroTime,
    /// A span of time.
    Duration,
    /// An amount with a unit: `100m`, `1Gi`.
    Quantity,
    /// A whole number or a text.
    IntOrString,
    /// Any JSON: FieldsV1 and RawExtension.
    Json,
}

impl Schema {
    /// The table that the program carries.
    pub fn get() -> &'static Schema {
        &TABLE
    }

    /// What it was made from.
    pub fn versions(&self) -> &[String] {
        &self.versions
    }

    /// The message of a kind.
    pub fn kind(&self, api_version: &str, kind: &str) -> Option<MessageId> {
        let name = (api_version.to_owned(), kind.to_owned());
        self.kinds.get(&name).copied()
    }

    /// Number of kinds.
    pub fn kinds(&self) -> usize {
        self.kinds.len()
    }

    /// A message of this table.
    pub fn message(&self, id: MessageId) -> Option<&Message> {
        self.messages.get(id.0)
    }

    /// Reads a table; `None` if a line is wrong.
    pub fn parse(text: &str) -> Option<Schema> {
        let mut table = Schema::default();
        let mut names = HashMap::new();
        for line in text.lines() {
            if let Some(rest) = line.strip_prefix("M ") {
                let next = MessageId(names.len());
                names.insert(rest.split(' ').next()?, next);
            }
        }
        for line in text.lines() {
            let words: Vec<&str> = line.split(' ').collect();
            match words[..] {
                ["#", ..] => table.versions.push(line.get(2..)?.to_owned()),
                ["K", version, kind, message] => {
                    let kind = (version.to_owned(), kind.to_owned());
                    table.kinds.insert(kind, *names.get(message)?);
                }
                ["M", name, form] => table.messages.push(Message {
                    name: name.to_owned(),
                    is_list: form == "list",
                    fields: Vec::new(),
                    by_number: Vec::new(),
                }),
                ["F", number, name, kind, flags] => {
                    let field = Field::parse(number, name, kind, flags, &names)?;
                    table.messages.last_mut()?.fields.push(field);
                }
                _ => return None,
            }
        }
        for message in &mut table.messages {
            message.by_number = (0..message.fields.len()).collect();
            let fields = &message.fields;
            let number = |&index: &usize| fields.get(index).map(|field| field.number);
            message.by_number.sort_by_key(number);
        }
        Some(table)
    }
}

impl Field {
    fn parse(
        number: &str,
        name: &str,
        kind: &str,
        flags: &str,
        names: &HashMap<&str, MessageId>,
    ) -> Option<Field> {
        let int = |bits, signed| FieldType::Int { bits, signed };
        let kind = match kind {
            "string" => FieldType::Text,
            "bytes" => FieldType::Bytes,
            "bool" => FieldType::Bool,
            "int32" => int(32, true),
            // A table that does not tell the bits gets the larger range.
            "int64" | "int" => int(64, true),
            "uint32" => int(32, false),
            "uint64" | "uint" => int(64, false),
            "double" => FieldType::Double,
            "Time" => FieldType::Special(WellKnownType::Time),
            "MicroTime" => FieldType::Special(WellKnownType::MicroTime),
            "Duration" => FieldType::Special(WellKnownType::Duration),
            "Quantity" => FieldType::Special(WellKnownType::Quantity),
            "IntOrString" => FieldType::Special(WellKnownType::IntOrString),
            "FieldsV1" | "RawExtension" => FieldType::Special(WellKnownType::Json),
            message => FieldType::Message(*names.get(message)?),
        };
        Some(Field {
            number: number.parse().ok()?,
            name: name.to_owned(),
            kind,
            shape: match (flags.contains('r'), flags.contains('m')) {
                (true, _) => Shape::List,
                (_, true) => Shape::Map,
                _ => Shape::One,
            },
            is_pointer: flags.contains('p'),
            omit_empty: flags.contains('o'),
            omit_zero: flags.contains('z'),
            is_inline: flags.contains('i'),
            is_retired: flags.contains('x'),
        })
    }
}

impl Message {
    /// The field of this number.
    pub fn by_number(&self, number: u32) -> Option<(usize, &Field)> {
        let at = |&index: &usize| self.fields.get(index).map(|field| field.number);
        let found = self
            .by_number
            .binary_search_by_key(&Some(number), at)
            .ok()?;
        let index = *self.by_number.get(found)?;
        Some((index, self.fields.get(index)?))
    }
}
