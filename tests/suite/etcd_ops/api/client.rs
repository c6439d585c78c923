//! A running `boltfs etcd shell`, and an HTTP client for it.

use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Stdio};
use std::sync::mpsc;
use std::thread;

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde_json::Value;

use crate::common::environment::new_command;
use crate::common::mount::BOLTFS;
use crate::common::process::{KillOnDrop, WAIT_LIMIT, wait_until};

/// The `Accept` header of `kubectl get`.
pub const TABLE: &str = "Accept: application/json;as=Table;v=v1;g=meta.k8s.io,application/json";

/// A shell whose command runs until its standard input is closed.
pub struct Shell {
    pub child: KillOnDrop,
    pub kubeconfig: PathBuf,
    /// `127.0.0.1:PORT`
    pub address: String,
    /// `USER:PASSWORD`
    pub credentials: String,
}

/// The exit status and the standard error of boltfs.
pub struct Exit {
    pub code: Option<i32>,
    pub stderr: String,
}

/// A response whose body is still to be read.
pub struct Response {
    pub code: u16,
    /// The header lines, in lower case.
    pub headers: String,
    reader: BufReader<TcpStream>,
}

impl Shell {
    /// Starts `boltfs etcd shell`, and reads its kubeconfig.
    #[track_caller]
    pub fn start(database: &Path, options: &[&str]) -> Shell {
        let child = new_command(BOLTFS)
            .args(["etcd", "shell"])
            .arg(database)
            .args(options)
            .args(["--", "sh", "-c", "echo \"$KUBECONFIG\"; exec cat"])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .expect("boltfs runs");
        let mut child = KillOnDrop(child);
        let line = read_first_line(child.stdout.take().expect("a pipe"));
        assert!(!line.is_empty(), "{}", read_stderr(&mut child));
        let kubeconfig = PathBuf::from(line.trim_end());
        let text = fs::read_to_string(&kubeconfig).unwrap();
        let url = text.lines().find_map(|line| line.trim().strip_prefix("server: http://"));
        let (credentials, address) = url.and_then(|url| url.split_once('@')).expect("a URL");
        Shell {
            child,
            address: address.to_owned(),
            credentials: credentials.to_owned(),
            kubeconfig,
        }
    }

    /// Returns the header that Go's HTTP client derives from the URL.
    pub fn authorization(&self) -> String {
        basic_authorization(&self.credentials)
    }

    /// Sends a request with exactly these headers, and reads the head of the response.
    #[track_caller]
    pub fn send(&self, request: &str, headers: &[&str], body: &[u8]) -> Response {
        let mut stream = TcpStream::connect(&self.address).unwrap();
        stream.set_read_timeout(Some(WAIT_LIMIT)).unwrap();
        let headers: String = headers.iter().map(|line| format!("{line}\r\n")).collect();
        let head = format!("{request} HTTP/1.1\r\nHost: here\r\n{headers}\r\n");
        // The server may answer and close before it has read everything.
        let _ = stream.write_all(&[head.as_bytes(), body].concat());
        let mut reader = BufReader::new(stream);
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            assert!(reader.read_line(&mut head).unwrap() > 0, "{head}");
        }
        let status = head.split(' ').nth(1).expect("a status line");
        Response { code: status.parse().expect("a status"), headers: head.to_lowercase(), reader }
    }

    /// Sends an authenticated request with a body.
    #[track_caller]
    pub fn write(&self, request: &str, body: &[u8]) -> Response {
        let length = format!("Content-Length: {}", body.len());
        self.send(request, &[&self.authorization(), &length], body)
    }

    /// Sends an authenticated GET with more headers.
    #[track_caller]
    pub fn request(&self, path: &str, headers: &[&str]) -> Response {
        let authorization = self.authorization();
        self.send(&format!("GET {path}"), &[&[&*authorization], headers].concat(), b"")
    }

    /// Returns the document at `path`.
    #[track_caller]
    pub fn get(&self, path: &str) -> Value {
        self.request(path, &[]).expect(200)
    }

    /// Returns the message of the error that `path` gives.
    #[track_caller]
    pub fn error(&self, path: &str, code: u16) -> String {
        self.request(path, &[]).message(code)
    }

    /// Returns the names of the objects of a list.
    #[track_caller]
    pub fn names(&self, path: &str) -> Vec<String> {
        names(&self.get(path))
    }

    /// Waits until boltfs has exited.
    #[track_caller]
    pub fn wait_for_exit(&mut self) {
        wait_until("the shell exits", WAIT_LIMIT, || self.child.try_wait().unwrap().is_some());
    }

    /// Ends the command, and waits for boltfs.
    pub fn end(mut self) -> Exit {
        drop(self.child.stdin.take());
        self.wait_for_exit();
        let stderr = read_stderr(&mut self.child);
        let code = self.child.wait().unwrap().code();
        Exit { code, stderr }
    }
}

impl Drop for Shell {
    fn drop(&mut self) {
        drop(self.child.stdin.take());
        if !thread::panicking() {
            self.wait_for_exit();
        }
    }
}

/// Reads the standard error of a process that is exiting.
fn read_stderr(child: &mut Child) -> String {
    let mut stderr = String::new();
    let pipe = child.stderr.as_mut().expect("a pipe");
    pipe.read_to_string(&mut stderr).unwrap();
    stderr
}

/// Reads one line, or an empty string if the process closes its output first.
#[track_caller]
fn read_first_line(stdout: ChildStdout) -> String {
    let (sender, receiver) = mpsc::channel();
    thread::spawn(move || {
        let mut line = String::new();
        BufReader::new(stdout).read_line(&mut line).unwrap();
        sender.send(line)
    });
    receiver.recv_timeout(WAIT_LIMIT).expect("the shell starts its command")
}

/// Returns the `Authorization` header for `USER:PASSWORD`.
pub fn basic_authorization(credentials: &str) -> String {
    format!("Authorization: Basic {}", BASE64.encode(credentials))
}

/// Returns the names of the objects of a list.
#[track_caller]
pub fn names(list: &Value) -> Vec<String> {
    list["items"]
        .as_array()
        .expect("a list")
        .iter()
        .map(|item| item["metadata"]["name"].as_str().unwrap().to_owned())
        .collect()
}

impl Response {
    /// Reads one chunk. The last chunk is empty. Returns `None` if the connection ends before it.
    pub fn read_chunk(&mut self) -> Option<Vec<u8>> {
        let mut line = String::new();
        self.reader.read_line(&mut line).ok()?;
        let len = usize::from_str_radix(line.trim_end(), 16).ok()?;
        let mut chunk = vec![0; len + "\r\n".len()];
        self.reader.read_exact(&mut chunk).ok()?;
        chunk.truncate(len);
        Some(chunk)
    }

    /// Reads the whole body. Returns `None` if the connection ends before it is complete.
    pub fn read_body(&mut self) -> Option<Vec<u8>> {
        let mut lines = self.headers.lines();
        if let Some(len) = lines.find_map(|line| line.strip_prefix("content-length: ")) {
            let mut body = vec![0; len.parse().expect("a number")];
            self.reader.read_exact(&mut body).ok()?;
            return Some(body);
        }
        let mut body = Vec::new();
        loop {
            let chunk = self.read_chunk()?;
            if chunk.is_empty() {
                return Some(body);
            }
            body.extend(chunk);
        }
    }

    /// Returns true if the server closes the connection without sending more.
    pub fn is_closed(&mut self) -> bool {
        matches!(self.reader.read(&mut [0]), Ok(0))
    }

    /// Returns the body as JSON, after checking the HTTP status.
    #[track_caller]
    pub fn expect(mut self, code: u16) -> Value {
        let body = self.read_body().expect("a complete body");
        assert_eq!(self.code, code, "{}", String::from_utf8_lossy(&body));
        serde_json::from_slice(&body).expect("JSON")
    }

    /// Returns the message of a `Status`, after checking the HTTP status.
    #[track_caller]
    pub fn message(self, code: u16) -> String {
        let status = self.expect(code);
        assert_eq!((&status["kind"], &status["code"]), (&"Status".into(), &code.into()));
        status["message"].as_str().expect("a message").to_owned()
    }
}
