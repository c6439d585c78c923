//! The meaning of a request, and the errors that answer one.

use std::collections::HashMap;
use std::path::Path;
use std::str::FromStr;

use hyper::StatusCode;
use serde_json::{Value, json};

use crate::host::command_line::CommandLine;
use crate::host::terminal::message::{Message, Note};

/// The parts of a resource path:
/// `/apis/GROUP/VERSION/namespaces/NAMESPACE/PLURAL/NAME/SUBRESOURCE`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ResourcePath<'a> {
    /// Empty for the core group, whose paths start with `/api`.
    pub group: &'a str,
    pub version: &'a str,
    pub namespace: Option<&'a str>,
    pub plural: &'a str,
    pub name: Option<&'a str>,
    pub subresource: Option<&'a str>,
}

impl<'a> ResourcePath<'a> {
    /// Interprets the segments of a path. Returns `None` if they name no resource.
    pub fn parse(path: &[&'a str]) -> Option<ResourcePath<'a>> {
        let (group, version, rest) = match path {
            ["api", version, rest @ ..] => ("", *version, rest),
            ["apis", group, version, rest @ ..] => (*group, *version, rest),
            _ => return None,
        };
        let (namespace, rest) = match rest {
            // These are subresources of the Namespace itself, not resources in it.
            ["namespaces", _, "status" | "finalize"] => (None, rest),
            ["namespaces", namespace, rest @ ..] if !rest.is_empty() => (Some(*namespace), rest),
            _ => (None, rest),
        };
        Some(ResourcePath {
            group,
            version,
            namespace,
            plural: rest.first()?,
            name: rest.get(1).copied(),
            subresource: rest.get(2).copied(),
        })
    }
}

/// The parameters of a request.
pub struct Query(HashMap<String, String>);

impl Query {
    /// Parses the part of a URL after the question mark.
    pub fn parse(query: &str) -> Query {
        Query(form_urlencoded::parse(query.as_bytes()).into_owned().collect())
    }

    /// Returns a parameter, or an empty string if it is absent.
    pub fn text(&self, name: &str) -> &str {
        self.0.get(name).map_or("", String::as_str)
    }

    /// Returns true if a boolean parameter is set.
    pub fn flag(&self, name: &str) -> bool {
        !matches!(&*self.text(name).to_lowercase(), "" | "0" | "false")
    }

    /// Returns a numeric parameter, or `None` if it is absent.
    pub fn number<T: FromStr>(&self, name: &str) -> Result<Option<T>, Status> {
        let text = self.text(name);
        if text.is_empty() {
            return Ok(None);
        }
        let invalid = |_| Status::bad_request(format!("invalid {name}: {text:?}"));
        text.parse().map(Some).map_err(invalid)
    }
}

/// Returns the apiVersion of the `Table` that the client prefers, or `None` for plain objects.
pub fn table_version(accept: &str) -> Result<Option<&'static str>, Status> {
    for media_range in accept.split(',') {
        let mut parts = media_range.split(';').map(str::trim);
        let media_type = parts.next().unwrap_or_default();
        if !matches!(media_type, "" | "*/*" | "application/*" | "application/json") {
            continue;
        }
        let parameter = |name| parts.clone().find_map(|part| part.strip_prefix(name));
        match (parameter("as="), parameter("v=")) {
            (None, _) => return Ok(None),
            (Some("Table"), Some("v1")) => return Ok(Some("meta.k8s.io/v1")),
            (Some("Table"), Some("v1beta1")) => return Ok(Some("meta.k8s.io/v1beta1")),
            _ => {}
        }
    }
    let message = "boltfs etcd shell serves only application/json";
    Err(Status::new(hyper::StatusCode::NOT_ACCEPTABLE, message))
}

// Errors in the form of Kubernetes' `Status`, whose message kubectl prints.

/// Joins the lines of `message` as sentences: kubectl prints a status or a warning as one line.
pub fn one_line(message: &Message) -> String {
    let mut line = message.text.clone();
    for note in message.ordered_notes() {
        let text = note.to_string();
        let mut letters = text.chars();
        line.push_str(". ");
        line.extend(letters.next().map(|first| first.to_ascii_uppercase()));
        line.extend(letters);
    }
    line
}

/// A failed request.
#[derive(Debug, Clone, thiserror::Error)]
#[error("{message}")]
pub struct Status {
    /// The HTTP status.
    pub code: StatusCode,
    message: String,
    /// An object cannot be decrypted. Its name is in its etcd key, which is not encrypted.
    is_encrypted: bool,
}

impl Status {
    /// Creates an error with an HTTP status and a message for the user.
    pub fn new(code: StatusCode, message: impl Into<String>) -> Status {
        Status { code, message: message.into(), is_encrypted: false }
    }

    /// Creates the error for an invalid parameter.
    pub fn bad_request(message: impl ToString) -> Status {
        Status::new(StatusCode::BAD_REQUEST, message.to_string())
    }

    /// Creates the error for a path that names no resource.
    pub fn unknown_path() -> Status {
        let message = "the server could not find the requested resource";
        Status::new(StatusCode::NOT_FOUND, message)
    }

    /// Creates the error for data that the database does not yield.
    pub fn unreadable(message: impl Into<String>) -> Status {
        Status::new(StatusCode::INTERNAL_SERVER_ERROR, message)
    }

    /// Creates the error for an object that cannot be decrypted.
    pub fn encrypted(message: impl Into<String>) -> Status {
        Status { is_encrypted: true, ..Status::unreadable(message) }
    }

    /// Appends `notes` to the message, which stays one line.
    pub fn with(mut self, notes: impl IntoIterator<Item = Note>) -> Status {
        self.message = one_line(&Message::error(self.message).with_all(notes));
        self
    }

    /// Adds `command`, which lists the keys, to the error for an object that cannot be decrypted.
    pub fn with_key_listing(self, command: &CommandLine) -> Status {
        if !self.is_encrypted {
            return self;
        }
        self.with([Note::hint("to list only the names").run(command)])
    }

    /// Creates the refusal of a request on behalf of another user. The status is not 403, which
    /// would read as a verdict of the cluster's RBAC rules.
    pub fn impersonation() -> Status {
        Status::bad_request(
            "boltfs etcd shell does not evaluate RBAC, so it refuses impersonation (--as). Read \
             the rules instead: kubectl get clusterrolebindings,rolebindings -A -o yaml",
        )
    }

    /// Creates the refusal of a write to `database`.
    pub fn read_only(database: &Path) -> Status {
        // A mount with --snapshot could not write either.
        let mount =
            CommandLine::mount().database(database).placeholder("MOUNTPOINT").without("--snapshot");
        Status::new(StatusCode::METHOD_NOT_ALLOWED, "boltfs etcd shell is read-only").with([
            Note::hint("to change objects, leave the shell and mount the database").run(mount),
        ])
    }

    /// Creates the refusal of a subresource that only a running cluster has, such as `log`.
    pub fn needs_cluster(subresource: &str) -> Status {
        Status::new(
            StatusCode::METHOD_NOT_ALLOWED,
            format!(
                "boltfs etcd shell serves only the objects that etcd stores: {subresource:?} \
                 needs a running cluster"
            ),
        )
    }

    /// Returns the response body.
    pub fn to_json(&self) -> Value {
        let reason = match self.code {
            StatusCode::GONE => "Expired".to_owned(),
            StatusCode::PAYLOAD_TOO_LARGE => "RequestEntityTooLarge".to_owned(),
            StatusCode::UNPROCESSABLE_ENTITY => "Invalid".to_owned(),
            StatusCode::INTERNAL_SERVER_ERROR => "InternalError".to_owned(),
            code => code.canonical_reason().unwrap_or_default().replace(' ', ""),
        };
        json!({"kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Failure",
               "message": self.message, "reason": reason, "code": self.code.as_u16()})
    }
}
