//! A client for etcd's JSON gateway, which is much faster than one etcdctl for each request.

use std::io::{self, Read, Write};
use std::net::TcpStream;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use crate::common::Etcd;
use crate::common::process::{WAIT_LIMIT, wait_until};

/// A client of one etcd, optionally logged in as a user.
#[derive(Debug, Clone)]
pub struct Gateway {
    address: String,
    /// The header line with the token of a user, or empty.
    authorization: String,
}

impl Gateway {
    pub fn new(etcd: &Etcd) -> Gateway {
        let address = etcd.client().trim_start_matches("http://").to_owned();
        Gateway { address, authorization: String::new() }
    }

    /// Returns a gateway that sends its requests as this user; `None` if etcd refuses the password.
    pub fn log_in(&self, name: &str, password: &str) -> Option<Gateway> {
        let request = json!({"name": name, "password": password});
        let answer = self.call("auth/authenticate", &request).expect("etcd answers")?;
        Some(Gateway {
            address: self.address.clone(),
            authorization: format!("Authorization: {}\r\n", answer["token"].as_str()?),
        })
    }

    /// Sends a request; `None` if etcd refuses it.
    ///
    /// # Errors
    /// etcd does not answer any more.
    pub fn call(&self, path: &str, request: &Value) -> io::Result<Option<Value>> {
        let mut stream = TcpStream::connect(&self.address)?;
        stream.set_read_timeout(Some(WAIT_LIMIT))?;
        let body = request.to_string();
        // With HTTP/1.0 the response is not chunked, and ends with the connection.
        let head = format!(
            "POST /v3/{path} HTTP/1.0\r\nHost: etcd\r\n{}Content-Length: {}\r\n\r\n",
            self.authorization,
            body.len()
        );
        stream.write_all((head + &body).as_bytes())?;
        let mut answer = String::new();
        stream.read_to_string(&mut answer)?;
        let (head, body) = answer.split_once("\r\n\r\n").ok_or(io::ErrorKind::UnexpectedEof)?;
        let is_accepted = head.split(' ').nth(1) == Some("200");
        let body = serde_json::from_str(body).map_err(|_| io::ErrorKind::UnexpectedEof)?;
        Ok(is_accepted.then_some(body))
    }

    /// Waits until the writes of other clients have brought etcd to `revision`.
    #[track_caller]
    pub fn wait_for_revision(&self, revision: i64) {
        let request = json!({"key": text("x")});
        wait_until(&format!("etcd is at revision {revision}"), WAIT_LIMIT, || {
            let answer = self.call("kv/range", &request).expect("etcd answers");
            answer.is_some_and(|answer| number(&answer["header"]["revision"]) >= revision)
        });
    }
}

/// Encodes bytes as a base64 string, as the gateway expects them.
pub fn text(bytes: impl AsRef<[u8]>) -> Value {
    STANDARD.encode(bytes).into()
}

/// Reads a number. The gateway encodes 64-bit numbers as strings, and omits zeros.
pub fn number(value: &Value) -> i64 {
    match value {
        Value::String(text) => text.parse().expect("a number"),
        other => other.as_i64().unwrap_or(0),
    }
}
