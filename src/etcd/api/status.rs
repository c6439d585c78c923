//! Errors in the form of Kubernetes' `Status`, whose message kubectl prints.

use hyper::StatusCode;
use serde_json::{Value, json};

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
        Status {
            code,
            message: message.into(),
            is_encrypted: false,
        }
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
        Status {
            is_encrypted: true,
            ..Status::unreadable(message)
        }
    }

    /// Appends a sentence to the message.
    pub fn followed_by(mut self, sentence: &str) -> Status {
        self.message = format!("{}. {sentence}", self.message.trim_end_matches('.'));
        self
    }

    /// Adds `command`, which lists the keys, to the error for an object that cannot be decrypted.
    pub fn with_key_listing(self, command: &str) -> Status {
        if !self.is_encrypted {
            return self;
        }
        self.followed_by(&format!("To list only the names: {command}"))
    }

    /// Creates the refusal of a request on behalf of another user. The status is not 403, which
    /// would read as a verdict of the cluster's RBAC rules.
    pub fn impersonation() -> Status {
        Status::bad_request(
            "boltfs etcd shell does not evaluate RBAC, so it refuses impersonation (--as). Read \
             the rules instead: kubectl get clusterrolebindings,rolebindings -A -o yaml",
        )
    }

    /// Creates the refusal of a write.
    pub fn read_only() -> Status {
        Status::new(
            StatusCode::METHOD_NOT_ALLOWED,
            "boltfs etcd shell is read-only. To change objects, leave the shell and mount the \
             database: boltfs DB mnt",
        )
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
