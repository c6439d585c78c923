//! Encodes edited JSON by the types of a stored gob value.
//!
//! All stored type definitions come first, verbatim and each as its own message, including those
//! that stood inside interfaces. Go accepts that order, and no message has to be split.

use std::cell::OnceCell;

use foldhash::{HashMap, HashMapExt, HashSet, HashSetExt};

use super::align::{JsonType, hash, match_nodes};
use super::encode::{Edited, Encoded, HEX, Result, TIME, TemplateRelation};
use super::part::{MAX_PARTS, is_same_json, parse_binary};
use super::time;
use crate::value::gob::{
    self, BOOL, BYTES, COMPLEX, FLOAT, Gob, INT, INTERFACE, Item, STRING, Site, StructField, Type,
    TypeId, UINT,
};
use crate::value::json::render;
use crate::value::object::{FieldPath, MapMember, Node, Reason, ValidationError, Value, json};

/// The limits of a gob value that is shown as JSON.
const LIMITS: &str = "4 MiB, 64 levels, 250,000 fields and 32 MiB of JSON";

/// Renders a gob `value` as indented JSON. Returns `None` for any other value, and past a limit.
pub fn shown(value: &[u8]) -> Option<Vec<u8>> {
    indented(&gob::json::compact(value)?.1)
}

/// Returns the reason why `--values all` leaves `value` binary, if it starts as gob does.
pub fn why_not_shown(value: &[u8]) -> Option<String> {
    (gob::starts_with_definition(value) && shown(value).is_none())
        .then(|| format!("damaged gob, or past the limits of {LIMITS}"))
}

fn indented(compact: &str) -> Option<Vec<u8>> {
    let mut text = Vec::new();
    if !compact.starts_with(['{', '[']) {
        return Some([compact.as_bytes(), b"\n"].concat());
    }
    render(compact.as_bytes(), &mut text)?;
    (text.len() <= super::part::MAX_TEXT).then_some(text)
}

/// Renders a gob `value`, and parses the text. Returns `None` unless [`shown`] renders it.
fn node_of_text(value: &[u8]) -> Option<Node> {
    let (_, text) = gob::json::compact(value)?;
    indented(&text)?;
    json::read(&text).ok()
}

/// A stored gob value, and the JSON as which it is shown.
pub struct GobTemplate<'a> {
    raw: &'a [u8],
    gob: Gob<'a>,
    pub node: Node,
}

impl<'a> GobTemplate<'a> {
    /// Parses a value that [`shown`] renders.
    pub fn read(raw: &'a [u8]) -> Option<GobTemplate<'a>> {
        let gob = Gob::parse_within(raw, MAX_PARTS)?;
        let node = gob::node::of_short(&gob).or_else(|| node_of_text(raw))?;
        Some(GobTemplate { raw, gob, node })
    }

    /// Encodes `node`. The stored bytes stay if the result would be shown as they are.
    pub fn encode(&self, node: &Node, purpose: TemplateRelation) -> Result<Encoded> {
        let unchanged = || Ok(Encoded { bytes: self.raw.to_vec(), doubt: None });
        if is_same_json(&self.node, node) {
            return unchanged();
        }
        let doubt = OnceCell::new();
        let at = Edited::root(node, &doubt);
        let encoder = Encoder::new(self, purpose);
        let bytes = encoder.encode_stream(at, &self.node)?;
        let Some(result) = GobTemplate::read(&bytes) else {
            return Err(at.refuse(Reason::Gob(format!("the limits of a gob value are {LIMITS}"))));
        };
        // A stored zero is shown like an omitted field, but is longer.
        let has_same_fields = || {
            let old = encoder.encode_stream(at.at(&self.node, at.path), &self.node);
            old.is_ok_and(|old| old.len() == bytes.len())
        };
        if is_same_json(&self.node, &result.node) && has_same_fields() {
            return unchanged();
        }
        Ok(Encoded { bytes, doubt: doubt.into_inner() })
    }

    /// Returns the fields of the value, if it is a single struct.
    pub fn struct_fields(&self) -> Option<&[StructField<'a>]> {
        let [(id, _)] = self.gob.values[..] else {
            return None;
        };
        self.gob.fields(id)
    }

    /// Returns true if both values are, or are collections of, one Go struct that may have gained
    /// or lost fields: the structs have one name and a common field, and the common fields agree.
    pub fn is_version_of(&self, other: &GobTemplate<'_>) -> bool {
        let ([(ours, _)], [(theirs, _)]) = (&self.gob.values[..], &other.gob.values[..]) else {
            return false;
        };
        let mut todo = vec![(*ours, *theirs)];
        // Each of our types is compared once, so that the time is linear.
        let mut seen = HashSet::new();
        let mut has_struct = false;
        while let Some((a, b)) = todo.pop() {
            match (self.gob.types.get(&a), other.gob.types.get(&b)) {
                (None, None) if a == b => {}
                (Some(_), Some(_)) if !seen.insert(a) => {}
                (Some(Type::Opaque { .. }), Some(Type::Opaque { .. })) => {}
                (Some(&Type::List { item: a, len }), Some(&Type::List { item: b, len: b_len }))
                    if len == b_len =>
                {
                    todo.push((a, b));
                }
                (Some(&Type::Map { key, item }), Some(&Type::Map { key: b_key, item: b })) => {
                    todo.extend([(key, b_key), (item, b)]);
                }
                (
                    Some(Type::Struct { name, fields }),
                    Some(Type::Struct { name: b_name, fields: b }),
                ) => {
                    let b: HashMap<_, _> = b.iter().map(|field| (field.name, field.id)).collect();
                    let len_before = todo.len();
                    todo.extend(fields.iter().filter_map(|a| Some((a.id, *b.get(a.name)?))));
                    if !has_struct && (name != b_name || todo.len() == len_before) {
                        return false;
                    }
                    has_struct = true;
                }
                _ => return false,
            }
        }
        has_struct
    }

    /// Returns true if 0.5.0 showed one of the value's times in hex.
    pub fn has_former_hex_time(&self) -> bool {
        self.gob.opaque_values.iter().any(|&(_, bytes)| {
            let has_zone_seconds = bytes.first() != Some(&1);
            time::format_go(bytes).is_some_and(|text| has_zone_seconds || time::is_extreme(&text))
        })
    }

    /// Names the fields that keep `node` from being a new record of this struct's type.
    pub fn describe_mismatch(&self, node: &Node) -> Option<String> {
        let fields = self.struct_fields()?.iter().map(|field| field.name);
        let known: HashSet<_> = fields.clone().collect();
        let members = node.members()?;
        if let Some(unknown) = members.iter().find(|member| !known.contains(&*member.name)) {
            return Some(unknown_field(&FieldPath::Object, unknown, fields).to_string());
        }
        let given: HashSet<_> = members.iter().map(|member| &*member.name).collect();
        let missing = list_names(fields.filter(|name| !given.contains(name)));
        (!missing.is_empty()).then(|| {
            format!("{missing}: missing; a new gob record needs all fields of its neighbors")
        })
    }

    /// Hashes the values of the types with their own encoding, except for times.
    pub fn hash_opaque_values(&self) -> impl Iterator<Item = u64> {
        let values = self.gob.opaque_values.iter().map(|&(_, bytes)| bytes);
        values.filter(|bytes| time::format_go(bytes).is_none()).map(hash)
    }

    /// Hashes the types of the top-level values. Type IDs are replaced by the order in which a walk
    /// meets them, and names of types are left out, as Go ignores them.
    pub fn hash_types(&self) -> u64 {
        let mut todo: Vec<TypeId> = self.gob.values.iter().map(|(id, _)| *id).collect();
        let mut order = HashMap::new();
        let mut hashes = Vec::new();
        while let Some(id) = todo.pop() {
            let next = order.len();
            let position = *order.entry(id).or_insert(next);
            hashes.push(match self.gob.types.get(&id) {
                None => hash(("predefined", id)),
                Some(_) if position != next => hash(("seen", position)),
                Some(Type::Opaque { marshaler, .. }) => hash(("opaque", marshaler)),
                Some(Type::Struct { fields, .. }) => {
                    todo.extend(fields.iter().map(|field| field.id));
                    hash(fields.iter().map(|field| field.name).collect::<Vec<_>>())
                }
                Some(&Type::List { item, len }) => {
                    todo.push(item);
                    hash(("list", len))
                }
                Some(&Type::Map { key, item }) => {
                    todo.extend([key, item]);
                    hash("map")
                }
            });
        }
        hash(hashes)
    }
}

/// Returns the type ID and the width in bits of a type that Go registers by itself.
fn basic_type(name: &str) -> Option<(TypeId, u32)> {
    let (kind, width) = name.split_at(name.find(['1', '3', '6', '8']).unwrap_or(name.len()));
    let id = match (kind, width) {
        ("bool", "") => BOOL,
        ("string", "") => STRING,
        ("[]uint", "8") => BYTES,
        ("int", "" | "8" | "16" | "32" | "64") => INT,
        ("uint", "" | "8" | "16" | "32" | "64") | ("uintptr", "") => UINT,
        ("float", "32" | "64") => FLOAT,
        ("complex", "64" | "128") => COMPLEX,
        _ => return None,
    };
    Some((id, width.parse().unwrap_or(64)))
}

/// The part of the stored value that an edited node replaces or resembles, and its JSON.
#[derive(Clone, Copy)]
struct Counterpart<'g> {
    item: &'g Item<'g>,
    node: &'g Node,
}

impl<'g> Counterpart<'g> {
    /// Returns the field with this `index` of a struct, unless it is omitted.
    fn field(self, index: usize) -> Option<Counterpart<'g>> {
        let Item::Struct(_, fields) = self.item else {
            return None;
        };
        let position = fields.binary_search_by_key(&index, |&(index, _)| index).ok()?;
        let node = &self.node.members()?.get(index)?.node;
        Some(Counterpart { item: &fields.get(position)?.1, node })
    }

    /// Returns the item with this `index` of a list.
    fn list_item(self, index: usize) -> Option<Counterpart<'g>> {
        let Item::List(items) = self.item else {
            return None;
        };
        Some(Counterpart { item: items.get(index)?, node: self.node.items_at(&[]).get(index)? })
    }

    /// Returns the key, or else the value, of the entry with this `index` of a map. The key of an
    /// object is an integer or a string, and needs no counterpart.
    fn entry(self, index: usize, is_key: bool) -> Option<Counterpart<'g>> {
        let Item::Map(_, entries) = self.item else {
            return None;
        };
        let (key, value) = entries.get(index)?;
        let (item, name) = if is_key { (key, "key") } else { (value, "value") };
        let node = match self.node.members() {
            Some(_) if is_key => return None,
            Some(members) => &members.get(index)?.node,
            None => self.node.items_at(&[]).get(index)?.get(name)?,
        };
        Some(Counterpart { item, node })
    }

    /// Returns the value in an interface, if its concrete type has this `name`.
    fn concrete_value(self, name: &str) -> Option<Counterpart<'g>> {
        match self.item {
            Item::Interface(stored, item) if *stored == name => {
                Some(Counterpart { item, node: self.node.get("$value")? })
            }
            _ => None,
        }
    }

    fn is_shown_in_hex(self) -> bool {
        self.node.as_text().is_some_and(|text| text.starts_with("0x"))
    }
}

/// Returns the index of the counterpart of each item of the array `new`.
fn match_array(stored: Option<Counterpart<'_>>, new: &Node) -> Vec<Option<usize>> {
    match_nodes(stored.map_or(&[], |stored| stored.node.items_at(&[])), new.items_at(&[]))
}

/// Returns the index of the counterpart of each of the members `new`: the stored member of that
/// name, or else one with the same JSON type, or else any.
fn match_object(stored: Option<Counterpart<'_>>, new: &[MapMember]) -> Vec<Option<usize>> {
    let old = stored.and_then(|stored| stored.node.members()).unwrap_or_default();
    let by_name: HashMap<_, _> = old.iter().map(|old| &old.name).zip(0..).collect();
    let by_type: HashMap<_, _> = old.iter().map(|old| JsonType::of(&old.node)).zip(0..).collect();
    let find = |new: &MapMember| {
        let index = by_name.get(&new.name).or_else(|| by_type.get(&JsonType::of(&new.node)));
        Some(index.copied().unwrap_or(0))
    };
    new.iter().map(find).collect()
}

/// Returns true if the encoding of a value of the type `id` can depend on its counterpart.
fn needs_counterpart(id: TypeId) -> bool {
    !matches!(id, BOOL | INT | UINT | FLOAT | COMPLEX | STRING)
}

/// The stored value, indexed for encoding.
struct Encoder<'g> {
    gob: &'g Gob<'g>,
    /// The length of the stored value, which most edits change little.
    stored_len: usize,
    purpose: TemplateRelation,
    /// The index of each field, by its struct and its name. Only members out of order need it.
    field_indexes: OnceCell<HashMap<(TypeId, &'g str), usize>>,
    concrete_types: HashMap<&'g str, TypeId>,
    /// The concrete types that each interface is known to take. `None` stands for all types: a
    /// basic type has no methods, so only the empty interface can hold it.
    implementations: HashSet<(Site, Option<&'g str>)>,
    opaque_values: HashSet<(TypeId, &'g [u8])>,
    /// For each opaque type with a stored value: true if one of these is a time. Only a changed opaque
    /// value needs it.
    holds_times: OnceCell<HashMap<TypeId, bool>>,
}

impl<'g> Encoder<'g> {
    fn new(template: &'g GobTemplate<'g>, purpose: TemplateRelation) -> Encoder<'g> {
        let gob = &template.gob;
        let concrete = gob.concrete_types.iter();
        Encoder {
            gob,
            stored_len: template.raw.len(),
            purpose,
            field_indexes: OnceCell::new(),
            concrete_types: concrete.clone().map(|(_, stored)| (stored.name, stored.id)).collect(),
            implementations: concrete
                .map(|(site, it)| (*site, basic_type(it.name).is_none().then_some(it.name)))
                .collect(),
            opaque_values: gob.opaque_values.iter().copied().collect(),
            holds_times: OnceCell::new(),
        }
    }

    /// Returns the index of the field `name` of the struct `owner`.
    fn field_index(&self, owner: TypeId, name: &str) -> Option<usize> {
        let indexes = self.field_indexes.get_or_init(|| {
            let mut indexes = HashMap::new();
            for &owner in self.gob.types.keys() {
                for (index, field) in self.gob.fields(owner).unwrap_or_default().iter().enumerate()
                {
                    indexes.insert((owner, field.name), index);
                }
            }
            indexes
        });
        indexes.get(&(owner, name)).copied()
    }

    /// Encodes a whole value. `shown` is the JSON of the stored one.
    fn encode_stream(&self, at: Edited<'_>, shown: &Node) -> Result<Vec<u8>> {
        let mut out = Vec::with_capacity(self.stored_len);
        for definition in &self.gob.definitions {
            put_bytes(&mut out, definition);
        }
        let values = &self.gob.values;
        let mut put_message = |index: usize, at: Edited<'_>| {
            let (id, ref item) = values[index];
            let node = if values.len() == 1 {
                Some(shown)
            } else {
                shown.items_at(&["$stream"]).get(index)
            };
            let stored = node.map(|node| Counterpart { item, node });
            let mut message = Vec::with_capacity(self.stored_len / values.len());
            put_signed(&mut message, id);
            self.put_whole(&mut message, id, Site { owner: 0, index }, at, stored)?;
            put_bytes(&mut out, &message);
            Ok(())
        };
        if values.len() == 1 {
            put_message(0, at)?;
        } else {
            let [stream] = members(at, ["$stream"], r#"{"$stream": […]}"#)?;
            let stream = at.at(stream, &FieldPath::Field(&FieldPath::Object, "$stream"));
            for_each_item(stream, Some(values.len()), put_message)?;
        }
        Ok(out)
    }

    /// Appends a value at the top level or in an interface.
    fn put_whole(
        &self,
        out: &mut Vec<u8>,
        id: TypeId,
        site: Site,
        at: Edited<'_>,
        stored: Option<Counterpart<'_>>,
    ) -> Result<()> {
        if self.gob.fields(id).is_none() {
            out.push(0);
        }
        self.put(out, id, site, at, stored)
    }

    fn put(
        &self,
        out: &mut Vec<u8>,
        id: TypeId,
        site: Site,
        at: Edited<'_>,
        stored: Option<Counterpart<'_>>,
    ) -> Result<()> {
        match (id, &at.node.value) {
            (BOOL, &Value::Bool(value)) => out.push(value.into()),
            (BOOL, _) => return Err(at.expected("true or false")),
            (INT, _) => put_signed(out, integer(at, INT, 64)? as i64),
            (UINT, _) => put_unsigned(out, integer(at, UINT, 64)? as u64),
            (FLOAT, _) => {
                /// The result of Go's `math.NaN()`.
                const NAN: u64 = 0x7ff8_0000_0000_0001;
                let number: f64 = at.float()?;
                let bits = if number.is_nan() { NAN } else { number.to_bits() };
                put_unsigned(out, bits.swap_bytes());
            }
            (COMPLEX, _) => {
                for_each_item(at, Some(2), |_, at| self.put(out, FLOAT, site, at, None))?
            }
            (STRING, Value::Map(_)) => {
                let [bytes] = members(at, ["$bytes"], "a string")?;
                put_bytes(out, &at.at(bytes, at.path).parse_text(HEX, parse_binary)?);
            }
            (STRING, _) => put_bytes(out, at.parse_text("a string", Some)?.as_bytes()),
            (BYTES, _) if stored.is_some_and(Counterpart::is_shown_in_hex) => {
                put_bytes(out, &hex_bytes(at)?);
            }
            (BYTES, _) => put_bytes(out, &bytes(at)?),
            (INTERFACE, Value::Null) => out.push(0),
            (INTERFACE, _) => self.put_interface(out, site, at, stored)?,
            _ => match self.gob.types.get(&id) {
                Some(Type::Struct { .. }) => self.put_struct(out, id, at, stored)?,
                Some(&Type::List { item, len }) => {
                    put_unsigned(out, at.node.items_at(&[]).len() as u64);
                    let site = Site { owner: id, index: 0 };
                    let stored = stored.filter(|_| needs_counterpart(item));
                    let matches = stored.map(|_| match_array(stored, at.node)).unwrap_or_default();
                    let counterpart = |index: usize| stored?.list_item((*matches.get(index)?)?);
                    for_each_item(at, len, |index, at| {
                        self.put(out, item, site, at, counterpart(index))
                    })?;
                }
                Some(&Type::Map { key, item }) => self.put_map(out, id, key, item, at, stored)?,
                Some(Type::Opaque { name, .. }) => {
                    put_bytes(out, &self.opaque(id, name, at, stored)?)
                }
                None => return Err(at.expected("null, as the value does not define this type")),
            },
        }
        Ok(())
    }

    /// Appends a struct. A field that is missing or null is omitted. So is a zero, as Go does,
    /// unless the edited value stores that field: Go would read an omitted pointer as nil.
    fn put_struct(
        &self,
        out: &mut Vec<u8>,
        owner: TypeId,
        at: Edited<'_>,
        stored: Option<Counterpart<'_>>,
    ) -> Result<()> {
        let members = at.node.members().ok_or_else(|| at.expected("an object"))?;
        let known = self.gob.fields(owner).unwrap_or_default();
        let mut fields = Vec::with_capacity(members.len());
        for (position, member) in members.iter().enumerate() {
            let is_in_place = known.get(position).is_some_and(|field| member.name == field.name);
            let index =
                if is_in_place { Some(position) } else { self.field_index(owner, &member.name) };
            let Some(index) = index else {
                return Err(unknown_field(at.path, member, known.iter().map(|field| field.name)));
            };
            if member.node.value != Value::Null {
                fields.push((index, known[index].id, member));
            }
        }
        fields.sort_unstable_by_key(|&(index, ..)| index);
        let mut next_field = 0;
        for (index, id, member) in fields {
            let start = out.len();
            put_unsigned(out, (index + 1 - next_field) as u64);
            let value_start = out.len();
            let stored = stored.and_then(|stored| stored.field(index));
            at.with_member(member, |at| self.put(out, id, Site { owner, index }, at, stored))?;
            let stays_stored = stored.is_some() && self.purpose == TemplateRelation::Edit;
            let omits_zero = !stays_stored
                && matches!(self.gob.types.get(&id), None | Some(Type::List { len: None, .. }));
            if omits_zero && out[value_start..].iter().all(|&byte| byte == 0) {
                out.truncate(start);
            } else {
                next_field = index + 1;
            }
        }
        out.push(0);
        Ok(())
    }

    /// Appends a map, which is an object or an array of entries.
    fn put_map(
        &self,
        out: &mut Vec<u8>,
        owner: TypeId,
        key_type: TypeId,
        value_type: TypeId,
        at: Edited<'_>,
        stored: Option<Counterpart<'_>>,
    ) -> Result<()> {
        let members_of_object = at
            .node
            .members()
            .filter(|members| matches!(key_type, INT | UINT | STRING) || members.is_empty());
        put_unsigned(out, members_of_object.map_or(at.node.items_at(&[]).len(), <[_]>::len) as u64);
        let mut keys = HashSet::new();
        let stored =
            stored.filter(|_| needs_counterpart(key_type) || needs_counterpart(value_type));
        let matches = match (stored, members_of_object) {
            (None, _) => Vec::new(),
            (_, Some(members)) => match_object(stored, members),
            (_, None) => match_array(stored, at.node),
        };
        let mut put_entry = |index: usize, key: Edited<'_>, value: Edited<'_>| {
            let counterpart = |is_key| stored?.entry((*matches.get(index)?)?, is_key);
            let start = out.len();
            self.put(out, key_type, Site { owner, index: 1 }, key, counterpart(true))?;
            if !keys.insert(out[start..].to_vec()) {
                return Err(key.refuse(Reason::Form("the map has this key twice")));
            }
            self.put(out, value_type, Site { owner, index: 0 }, value, counterpart(false))
        };
        match (members_of_object, &at.node.value) {
            (Some(members), _) => members.iter().enumerate().try_for_each(|(index, member)| {
                let key = Node { line: member.line, ..Node::text(member.name.as_str()) };
                at.with_member(member, |value| put_entry(index, value.at(&key, value.path), value))
            }),
            (None, Value::List(_)) => for_each_item(at, None, |index, at| {
                let [key, value] = members(at, ["key", "value"], r#"{"key": …, "value": …}"#)?;
                let paths = ["key", "value"].map(|name| FieldPath::Field(at.path, name));
                put_entry(index, at.at(key, &paths[0]), at.at(value, &paths[1]))
            }),
            (None, _) if matches!(key_type, INT | UINT | STRING) => Err(at.expected("an object")),
            (None, _) => Err(at.expected(r#"[{"key": …, "value": …}]"#)),
        }
    }

    fn put_interface(
        &self,
        out: &mut Vec<u8>,
        site: Site,
        at: Edited<'_>,
        stored: Option<Counterpart<'_>>,
    ) -> Result<()> {
        let [name, value] = members(at, ["$type", "$value"], r#"{"$type": …, "$value": …}"#)?;
        let paths = ["$type", "$value"].map(|name| FieldPath::Field(at.path, name));
        let (name_at, value) = (at.at(name, &paths[0]), at.at(value, &paths[1]));
        let name = name_at.parse_text("the name of a type", Some)?;
        let basic = basic_type(name);
        let Some(id) = self.concrete_types.get(name).copied().or(basic.map(|(id, _)| id)) else {
            let known = self.gob.concrete_types.iter().map(|(_, stored)| stored.name);
            let known = list_names(known.chain(["Go's basic types"]));
            let why = format!("the stored value does not define this type; it has {known}");
            return Err(name_at.refuse(Reason::Gob(why)));
        };
        let is_known = |name| self.implementations.contains(&(site, name));
        if !is_known(None) && !is_known(Some(name)) {
            name_at.note_doubt(Some(
                "this type is new here, and may not implement the interface (--force encodes it)",
            ));
        }
        // Only here does gob store a width: in the name.
        match basic {
            Some((INT | UINT, bits)) => _ = integer(value, id, bits)?,
            Some((FLOAT, 32)) => _ = value.float::<f32>()?,
            Some((COMPLEX, 64)) => for_each_item(value, None, |_, at| at.float::<f32>().map(drop))?,
            _ => {}
        }
        let mut encoded = Vec::new();
        let stored = stored.and_then(|stored| stored.concrete_value(name));
        self.put_whole(&mut encoded, id, site, value, stored)?;
        put_bytes(out, name.as_bytes());
        put_signed(out, id);
        put_bytes(out, &encoded);
        Ok(())
    }

    /// Returns the bytes for a type with its own encoding, of which only that of a time is known.
    fn opaque(
        &self,
        id: TypeId,
        type_name: &str,
        at: Edited<'_>,
        stored: Option<Counterpart<'_>>,
    ) -> Result<Vec<u8>> {
        const VERSION: &[u8] = &[1];
        if let Some(Counterpart { item: Item::Opaque(bytes), node }) = stored
            && node.value == at.node.value
        {
            return Ok(bytes.to_vec());
        }
        let time = at.node.as_text().and_then(|text| time::encode_go(text, VERSION));
        let is_stored = |bytes: &Vec<u8>| self.opaque_values.contains(&(id, &bytes[..]));
        if let Some(stored) = bytes(at).ok().filter(is_stored) {
            return Ok(stored);
        }
        let holds_times = self.holds_times.get_or_init(|| {
            let mut holds_times = HashMap::new();
            for &(id, bytes) in &self.gob.opaque_values {
                *holds_times.entry(id).or_default() |= time::format_go(bytes).is_some();
            }
            holds_times
        });
        if holds_times.get(&id).copied().unwrap_or(type_name == "Time") {
            // The journals and exports of 0.5.0 have some times in hex.
            let in_hex = || hex_bytes(at).ok().filter(|bytes| time::format_go(bytes).is_some());
            return time.or_else(in_hex).ok_or_else(|| at.expected(TIME));
        }
        at.note_doubt(Some(
            "this type has its own encoding, which boltfs cannot verify (--force encodes it)",
        ));
        // Letters are right only for a type that is known to store text.
        match (stored, time) {
            (Some(stored), _) if !stored.is_shown_in_hex() => bytes(at),
            (None, Some(time)) => Ok(time),
            _ => hex_bytes(at),
        }
    }
}

/// Returns the members of an object that has exactly these `names`.
fn members<'a, const N: usize>(
    at: Edited<'a>,
    names: [&str; N],
    wanted: &'static str,
) -> Result<[&'a Node; N]> {
    let found: Vec<_> = names.iter().filter_map(|name| at.node.get(name)).collect();
    let has_no_others = at.node.members().is_some_and(|members| members.len() == N);
    found.try_into().ok().filter(|_| has_no_others).ok_or_else(|| at.expected(wanted))
}

/// Calls `each` with the index and the node of each item of an array, which must have `len` items.
fn for_each_item(
    at: Edited<'_>,
    len: Option<usize>,
    mut each: impl FnMut(usize, Edited<'_>) -> Result<()>,
) -> Result<()> {
    let Value::List(items) = &at.node.value else {
        return Err(at.expected("an array"));
    };
    if let Some(len) = len.filter(|&len| len != items.len()) {
        let why = format!("the length is fixed: expected {len}, found {}", items.len());
        return Err(at.refuse(Reason::Gob(why)));
    }
    let mut items = items.iter().enumerate();
    items.try_for_each(|(index, item)| each(index, at.at(item, &FieldPath::Item(at.path, index))))
}

/// Refuses a `member` of the struct at `path`, which has only the `known` fields.
fn unknown_field<'a>(
    path: &FieldPath<'_>,
    member: &MapMember,
    known: impl Iterator<Item = &'a str>,
) -> ValidationError {
    let why = format!("there is no such field; the fields are {}", list_names(known));
    FieldPath::Field(path, &member.name).refuse(member.line, Reason::Gob(why))
}

/// Lists the first distinct `names` for a message.
fn list_names<'a>(names: impl Iterator<Item = &'a str>) -> String {
    const MAX_NAMES: usize = 50;
    let mut seen = HashSet::new();
    let mut distinct = names.filter(|name| seen.insert(*name));
    let first: Vec<_> = distinct.by_ref().take(MAX_NAMES).collect();
    first.join(", ") + if distinct.next().is_some() { ", …" } else { "" }
}

/// Returns an integer that fits `bits` bits of the type `id`, which is [`INT`] or [`UINT`].
fn integer(at: Edited<'_>, id: TypeId, bits: u32) -> Result<i128> {
    let low = if id == INT { -(1 << (bits - 1)) } else { 0 };
    at.integer_within(low, low + (1 << bits) - 1)
}

/// Returns the bytes of a `[]byte`.
fn bytes(at: Edited<'_>) -> Result<Vec<u8>> {
    at.parse_text("a text, or bytes such as \"0x00ff\"", parse_bytes)
}

/// Returns the bytes of a field that is shown in hex. No bytes are shown as the empty string.
fn hex_bytes(at: Edited<'_>) -> Result<Vec<u8>> {
    at.parse_text(HEX, |text| if text.is_empty() { Some(Vec::new()) } else { parse_binary(text) })
}

/// Parses the text that stands for a `[]byte`, or for a type with its own encoding.
pub fn parse_bytes(text: &str) -> Option<Vec<u8>> {
    if text.starts_with("0x") { parse_binary(text) } else { Some(text.into()) }
}

fn put_unsigned(out: &mut Vec<u8>, number: u64) {
    let digits = &number.to_be_bytes()[(number | 1).leading_zeros() as usize / 8..];
    if number >= 0x80 {
        out.push((digits.len() as u8).wrapping_neg());
    }
    out.extend(digits);
}

fn put_signed(out: &mut Vec<u8>, number: i64) {
    put_unsigned(out, (number << 1 ^ number >> 63).cast_unsigned());
}

fn put_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    put_unsigned(out, bytes.len() as u64);
    out.extend(bytes);
}
