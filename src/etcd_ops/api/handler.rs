//! Answers one authenticated request.

use std::ops::Range;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use hyper::header::ACCEPT;
use hyper::http::request::Parts;
use hyper::{Method, StatusCode};
use jiff::Timestamp;
use percent_encoding::percent_decode_str;
use serde_json::json;

use super::catalog::{self, ServedResource};
use super::discovery;
use super::objects::Objects;
use super::request::{Query, ResourcePath, Status, one_line, table_version};
use crate::host::terminal::message::Note;
use crate::k8s::api::selectors::{FieldSelector, LabelSelector};
use crate::k8s::api::table::Columns;
use crate::k8s::convert::{join_api_version, split_api_version};
use crate::k8s::object;
use crate::value::object::Node;
use crate::value::object::json::write;

/// The subresources that a kubelet or a pod would answer.
const LIVE_SUBRESOURCES: [&str; 5] = ["log", "exec", "attach", "portforward", "proxy"];

/// The Kubernetes API of one revision.
pub struct Api {
    objects: Arc<Objects>,
    /// Read at the first request: parsing the CRDs must not delay the start.
    catalog: OnceLock<Vec<Arc<ServedResource>>>,
}

/// A response.
pub(super) struct Reply {
    pub code: StatusCode,
    pub content_type: &'static str,
    /// Messages for the `Warning` header, which kubectl prints.
    pub warnings: Vec<String>,
    /// The body, or its first chunk.
    pub first_chunk: String,
    /// The source of the other chunks.
    pub later_chunks: Option<Box<ListResponse>>,
    /// For a watch, the time for which the response stays open after the last chunk.
    pub idle_time: Option<Duration>,
}

impl Reply {
    pub fn new(code: StatusCode, body: impl ToString) -> Reply {
        Reply {
            code,
            content_type: "application/json",
            warnings: Vec::new(),
            first_chunk: body.to_string(),
            later_chunks: None,
            idle_time: None,
        }
    }

    /// Starts the response with the first chunk of `listing`.
    fn from_listing(mut listing: ListResponse) -> Result<Reply, Status> {
        let mut reply = Reply::new(StatusCode::OK, "");
        reply.first_chunk = listing.next_chunk()?;
        if let Some(stored) = &listing.unconverted {
            reply.warnings.push(format!(
                "some objects are served as {stored}, as stored: boltfs cannot convert them"
            ));
        }
        reply.later_chunks = (!listing.is_finished()).then(|| Box::new(listing));
        Ok(reply)
    }
}

impl From<Status> for Reply {
    fn from(status: Status) -> Reply {
        Reply::new(status.code, status.to_json())
    }
}

impl Api {
    /// Creates the API for these objects.
    pub fn new(objects: Objects) -> Api {
        Api { objects: Arc::new(objects), catalog: OnceLock::new() }
    }

    fn catalog(&self) -> &[Arc<ServedResource>] {
        let read = || catalog::read(&self.objects).into_iter().map(Arc::new).collect();
        self.catalog.get_or_init(read)
    }

    /// Returns true if the answer to a request depends on its body.
    pub(super) fn needs_body(request: &Parts) -> bool {
        let path = request.uri.path();
        request.method == Method::POST
            && path == "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews"
    }

    /// Answers a request. `body` is empty unless [`needs_body`](Self::needs_body) is true.
    pub(super) fn answer(&self, request: &Parts, body: &[u8]) -> Result<Reply, Status> {
        let mut headers = request.headers.keys();
        if headers.any(|name| name.as_str().starts_with("impersonate-")) {
            return Err(Status::impersonation());
        }
        if Api::needs_body(request) {
            return answer_access_review(body);
        }

        let segments: Vec<_> = request
            .uri
            .path()
            .split('/')
            .filter(|segment| !segment.is_empty())
            .map(|segment| percent_decode_str(segment).decode_utf8_lossy())
            .collect();
        let path: Vec<&str> = segments.iter().map(|segment| &**segment).collect();
        let target = ResourcePath::parse(&path);
        if let Some(subresource) = target.and_then(|target| target.subresource)
            && LIVE_SUBRESOURCES.contains(&subresource)
        {
            return Err(Status::needs_cluster(subresource));
        }
        if request.method != Method::GET && request.method != Method::HEAD {
            return Err(Status::read_only(&self.objects.database));
        }
        self.objects.verify_intact()?;
        let Some(target) = target else {
            return self.answer_document(&path);
        };
        let entry = self.find_entry(&target).ok_or_else(Status::unknown_path)?;
        let query = Query::parse(request.uri.query().unwrap_or_default());
        let accept = request.headers.get(ACCEPT).and_then(|value| value.to_str().ok());
        let table = table_version(accept.unwrap_or_default())?;

        let mut key = entry.prefix.clone();
        if let Some(namespace) = target.namespace {
            key.push_str(&format!("{namespace}/"));
        }
        if let Some(name) = target.name {
            key.push_str(name);
        }
        let reply = match target.name {
            Some(_) => self.get(entry, &target, &key, &query, table),
            None => self.list(entry, &target, &key, &query, table),
        };
        let mut reply = reply.unwrap_or_else(|status| {
            let get = self.objects.get_command(key.as_bytes()).option("-o", "keys");
            Reply::from(status.with_key_listing(&get))
        });
        reply.warnings.extend(self.objects.warnings(&key).iter().map(one_line));
        Ok(reply)
    }

    /// Answers a path that names no resource.
    fn answer_document(&self, path: &[&str]) -> Result<Reply, Status> {
        match path {
            ["healthz" | "livez" | "readyz"] => {
                Ok(Reply { content_type: "text/plain", ..Reply::new(StatusCode::OK, "ok") })
            }
            // kubectl needs the OpenAPI schema before it sends a manifest. With an empty one it
            // goes on, and prints the refusal of the write.
            ["openapi", "v3"] => Ok(Reply::new(StatusCode::OK, json!({"paths": {}}))),
            ["openapi", "v2"] => Ok(Reply {
                content_type: "application/octet-stream",
                ..Reply::new(StatusCode::OK, "")
            }),
            _ => {
                let document = discovery::document(self.catalog(), path);
                Ok(Reply::new(StatusCode::OK, document.ok_or_else(Status::unknown_path)?))
            }
        }
    }

    fn find_entry(&self, target: &ResourcePath<'_>) -> Option<&Arc<ServedResource>> {
        let entry = self.catalog().iter().find(|entry| {
            (&*entry.resource.group, &*entry.resource.name) == (target.group, target.plural)
                && entry.versions.contains_key(target.version)
        })?;
        let fits_scope = match target.namespace {
            Some(_) => entry.is_namespaced,
            None => !entry.is_namespaced || target.name.is_none(),
        };
        (fits_scope && matches!(target.subresource, None | Some("status"))).then_some(entry)
    }

    /// Answers the request for the one object at `key`.
    fn get(
        &self,
        entry: &Arc<ServedResource>,
        target: &ResourcePath<'_>,
        key: &str,
        query: &Query,
        table_version: Option<&'static str>,
    ) -> Result<Reply, Status> {
        let objects = &self.objects;
        let name = target.name.unwrap_or_default();
        let position = objects.index.find(&objects.snapshot, key.as_bytes()).map_err(|_| {
            let message = format!("{} {name:?} not found", entry.full_name());
            Status::new(StatusCode::NOT_FOUND, message)
        })?;
        let stored = objects.read(position)?;
        if table_version.is_some() {
            let positions = position..position + 1;
            let listing = ListResponse::new(
                objects,
                entry,
                target.version,
                positions,
                query,
                ResponseShape::List,
                table_version,
            )?;
            return Reply::from_listing(listing);
        }
        // A typed client would read another version as an empty object, so this is an error.
        let requested_version = join_api_version(target.group, target.version);
        let object = entry.convert(stored, &requested_version).map_err(|stored| {
            let api_version = stored.text_at(&["apiVersion"]);
            let (group, version) = split_api_version(api_version);
            let scope = target.namespace.map_or(String::new(), |name| format!(" -n {name}"));
            let command = if group == target.group && entry.versions.contains_key(version) {
                format!("kubectl get {}.{version}.{group} {name}{scope}", target.plural)
            } else {
                objects.get_command(key.as_bytes()).to_string()
            };
            let message = format!(
                "{name:?} is stored as {api_version}, and boltfs cannot convert it to {}. Read it \
                 as it is stored: {command}",
                target.version
            );
            Status::new(StatusCode::NOT_ACCEPTABLE, message)
        })?;
        objects.verify_intact()?;
        let mut reply = Reply::new(StatusCode::OK, "");
        write(&mut reply.first_chunk, &object);
        reply.first_chunk.push('\n');
        Ok(reply)
    }

    /// Answers a list or a watch of the objects whose keys start with `prefix`.
    fn list(
        &self,
        entry: &Arc<ServedResource>,
        target: &ResourcePath<'_>,
        prefix: &str,
        query: &Query,
        table_version: Option<&'static str>,
    ) -> Result<Reply, Status> {
        let revision = self.objects.index.revision();
        let requested_revision = query.number("resourceVersion")?;
        if query.text("resourceVersionMatch") == "Exact" && requested_revision != Some(revision) {
            let message = format!("only revision {revision} is served. For another: --revision");
            return Err(Status::new(StatusCode::GONE, message));
        }
        if query.flag("sendInitialEvents") {
            // Clients then list and watch, as with a server that lacks this feature.
            let message = "sendInitialEvents is not supported";
            return Err(Status::new(StatusCode::UNPROCESSABLE_ENTITY, message));
        }
        let shape = if query.flag("watch") { ResponseShape::Events } else { ResponseShape::List };
        // Without a revision to continue from, a watch starts with the existing objects.
        let continues_watch =
            shape == ResponseShape::Events && !matches!(requested_revision, None | Some(0));
        let positions = if continues_watch { 0..0 } else { self.objects.range(prefix) };
        let timeout = query.number("timeoutSeconds")?.filter(|&seconds| seconds > 0);
        let listing = ListResponse::new(
            &self.objects,
            entry,
            target.version,
            positions,
            query,
            shape,
            table_version,
        )?;
        let mut reply = Reply::from_listing(listing)?;
        if shape == ResponseShape::Events {
            reply.idle_time = Some(timeout.map_or(Duration::MAX, Duration::from_secs));
        }
        Ok(reply)
    }
}

/// Answers a SelfSubjectAccessReview, which k9s and `kubectl auth can-i` send: reads are allowed.
fn answer_access_review(body: &[u8]) -> Result<Reply, Status> {
    let invalid_body_error = || Status::bad_request("the body is not a SelfSubjectAccessReview");
    let review = object::read(body).ok_or_else(invalid_body_error)?;
    let attributes = review
        .at(&["spec", "resourceAttributes"])
        .or_else(|| review.at(&["spec", "nonResourceAttributes"]))
        .ok_or_else(invalid_body_error)?;
    let is_allowed = matches!(attributes.text_at(&["verb"]), "get" | "list" | "watch")
        && !LIVE_SUBRESOURCES.contains(&attributes.text_at(&["subresource"]));
    let answer = json!({"kind": "SelfSubjectAccessReview", "apiVersion": "authorization.k8s.io/v1",
                        "metadata": {}, "spec": {}, "status": {"allowed": is_allowed}});
    Ok(Reply::new(StatusCode::CREATED, answer))
}

// Writes the selected objects of a resource as a list, a table or watch events, one chunk at a
// time.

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
                return Err(Status::bad_request("the continue token is not of this list"));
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
        let namespaced = if self.entry.is_namespaced { path.split_once('/') } else { None };
        let (namespace, name) = namespaced.unwrap_or(("", &path));
        if !self.fields.admits(namespace, name) {
            return Ok(());
        }
        let stored = self.objects.read(position).map_err(|e| {
            let skip = format!("--field-selector 'metadata.name!={name}'");
            e.with([Note::hint(format!("to skip it in a list: {skip}"))])
        })?;
        if !self.labels.matches(&stored) {
            return Ok(());
        }
        // The built-in columns read the core form of an Event, which is the stored one.
        let cells = self.table.as_ref().map(|table| table.columns.cells(&stored, table.now));
        let object = self.entry.convert(stored, &self.api_version).unwrap_or_else(|stored| {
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
                out.push_str(&format!(r#"],"metadata":{{"resourceVersion":"{version}"}}}}"#));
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
