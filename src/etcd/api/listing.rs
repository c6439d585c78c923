//! Writes the selected objects of a resource as a list, a table or watch events, one chunk at a
//! time.

use std::ops::Range;
use std::sync::Arc;

use jiff::Timestamp;
use serde_json::json;

use super::catalog::ServedResource;
use super::objects::Objects;
use super::request::Query;
use super::status::Status;
use crate::k8s::api::field_selector::FieldSelector;
use crate::k8s::api::label_selector::LabelSelector;
use crate::k8s::api::table::Columns;
use crate::k8s::convert::join_api_version;
use crate::value::object::Node;
use crate::value::object::json::write;

/// The size in bytes at which a chunk ends. A page ends there too, before its `limit`: a page is
/// then complete before its HTTP status is sent, so that an error reaches the user as a message.
const CHUNK: usize = 2 << 20;

/// The form of a response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ResponseShape {
    /// One document with all objects.
    List,
    /// One `ADDED` event for each object.
    Events,
}

/// A response that is being written.
pub struct ListResponse {
    objects: Arc<Objects>,
    entry: Arc<ServedResource>,
    api_version: String,
    shape: ResponseShape,
    table: Option<Table>,
    labels: LabelSelector,
    fields: FieldSelector,
    /// The positions in the index that are still to be looked at.
    positions: Range<usize>,
    /// The maximum number of objects in this page.
    limit: Option<usize>,
    objects_written: usize,
    is_finished: bool,
    /// The apiVersion of an object that was written as it is stored, not as it was requested.
    pub unconverted: Option<String>,
}

/// The settings of a `Table` response.
struct Table {
    api_version: &'static str,
    columns: Columns,
    /// The `includeObject` parameter: `None`, `Object`, or by default the metadata.
    include: String,
    now: Timestamp,
}

impl ListResponse {
    /// Prepares the response for the objects at `positions`, in `version` of their resource.
    /// `table_version` is the apiVersion of the `Table`, if the client asks for one.
    ///
    /// # Errors
    /// A parameter of `query` is invalid.
    pub fn new(
        objects: &Arc<Objects>,
        entry: &Arc<ServedResource>,
        version: &str,
        mut positions: Range<usize>,
        query: &Query,
        shape: ResponseShape,
        table_version: Option<&'static str>,
    ) -> Result<ListResponse, Status> {
        let api_version = join_api_version(&entry.resource.group, version);
        // The index never changes, so a position serves as the token of the next page.
        if let Some(next) = query.number("continue")? {
            if !positions.contains(&next) {
                return Err(Status::bad_request(
                    "the continue token is not of this list",
                ));
            }
            positions.start = next;
        }
        let labels = LabelSelector::parse(query.text("labelSelector"));
        let fields = query.text("fieldSelector");
        let fields = FieldSelector::parse(fields, &api_version, &entry.resource.kind);
        let table = table_version.zip(entry.versions.get(version));
        let limit = query.number("limit")?;
        Ok(ListResponse {
            objects: Arc::clone(objects),
            entry: Arc::clone(entry),
            api_version,
            shape,
            table: table.map(|(api_version, columns)| Table {
                api_version,
                columns: columns.clone(),
                include: query.text("includeObject").to_owned(),
                now: Timestamp::now(),
            }),
            labels: labels.map_err(Status::bad_request)?,
            fields: fields.map_err(Status::bad_request)?,
            positions,
            limit: limit.filter(|&limit| limit > 0 && shape == ResponseShape::List),
            objects_written: 0,
            is_finished: false,
            unconverted: None,
        })
    }

    /// Returns true once the last chunk has been returned.
    pub fn is_finished(&self) -> bool {
        self.is_finished
    }

    /// Returns the next part of the response. Only the last one can be empty.
    ///
    /// # Errors
    /// An object that the selectors may match cannot be read. A shorter list would hide that.
    pub fn next_chunk(&mut self) -> Result<String, Status> {
        let mut out = String::new();
        if self.shape == ResponseShape::List && self.objects_written == 0 {
            self.write_head(&mut out);
        }
        // The first chunk takes at least one object, so the head is never written twice.
        while out.len() < CHUNK || self.objects_written == 0 {
            if self.limit == Some(self.objects_written) {
                break;
            }
            let Some(position) = self.positions.next() else {
                break;
            };
            self.write_if_selected(&mut out, position)?;
        }
        self.objects.verify_intact()?;
        // A page is a single chunk. The client asks for the rest with the continue token.
        self.is_finished = self.positions.is_empty() || self.limit.is_some();
        if self.is_finished && self.shape == ResponseShape::List {
            let mut metadata =
                json!({"resourceVersion": self.objects.index.revision().to_string()});
            if !self.positions.is_empty() {
                metadata["continue"] = self.positions.start.to_string().into();
            }
            out.push_str(&format!("],\"metadata\":{metadata}}}\n"));
        }
        Ok(out)
    }

    /// Writes a list or a table up to the opening bracket of its items.
    fn write_head(&self, out: &mut String) {
        let head = match &self.table {
            Some(table) => json!({"kind": "Table", "apiVersion": table.api_version,
                                  "columnDefinitions": table.columns.definitions(), "rows": []}),
            None => json!({"kind": self.entry.list_kind, "apiVersion": self.api_version,
                           "items": []}),
        };
        // The empty array is the last member, so trimming the closing brackets leaves it open.
        out.push_str(head.to_string().trim_end_matches([']', '}']));
    }

    fn write_if_selected(&mut self, out: &mut String, position: usize) -> Result<(), Status> {
        let key = self.objects.stored(position)?.key;
        let path = String::from_utf8_lossy(key.get(self.entry.prefix.len()..).unwrap_or_default());
        let namespaced = if self.entry.is_namespaced {
            path.split_once('/')
        } else {
            None
        };
        let (namespace, name) = namespaced.unwrap_or(("", &path));
        if !self.fields.admits(namespace, name) {
            return Ok(());
        }
        let stored = self.objects.read(position).map_err(|e| {
            let skip = format!("--field-selector 'metadata.name!={name}'");
            e.followed_by(&format!("To skip it in a list: {skip}"))
        })?;
        if !self.labels.matches(&stored) {
            return Ok(());
        }
        // The built-in columns read the core form of an Event, which is the stored one.
        let cells = self
            .table
            .as_ref()
            .map(|table| table.columns.cells(&stored, table.now));
        let object = self
            .entry
            .convert(stored, &self.api_version)
            .unwrap_or_else(|stored| {
                self.unconverted = Some(stored.text_at(&["apiVersion"]).to_owned());
                stored
            });
        if !self.fields.matches(&object) {
            return Ok(());
        }
        match self.shape {
            ResponseShape::List if self.objects_written > 0 => out.push(','),
            ResponseShape::List => {}
            ResponseShape::Events => out.push_str(r#"{"type":"ADDED","object":"#),
        }
        match (self.table.as_ref().zip(cells), self.shape) {
            (None, _) => write(out, &object),
            (Some((table, cells)), ResponseShape::List) => table.write_row(out, &cells, &object),
            (Some((table, cells)), ResponseShape::Events) => {
                self.write_head(out);
                table.write_row(out, &cells, &object);
                let version = object.text_at(&["metadata", "resourceVersion"]);
                out.push_str(&format!(
                    r#"],"metadata":{{"resourceVersion":"{version}"}}}}"#
                ));
            }
        }
        if self.shape == ResponseShape::Events {
            out.push_str("}\n");
        }
        self.objects_written += 1;
        Ok(())
    }
}

impl Table {
    fn write_row(&self, out: &mut String, cells: &serde_json::Value, object: &Node) {
        out.push_str(&format!(r#"{{"cells":{cells},"object":"#));
        match (&*self.include, object.get("metadata")) {
            ("Object", _) => write(out, object),
            ("None", _) | (_, None) => out.push_str("null"),
            (_, Some(metadata)) => {
                let version = self.api_version;
                out.push_str(r#"{"kind":"PartialObjectMetadata","#);
                out.push_str(&format!(r#""apiVersion":"{version}","metadata":"#));
                write(out, metadata);
                out.push('}');
            }
        }
        out.push('}');
    }
}
