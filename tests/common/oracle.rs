//! A client of tests/oracle, a Go program that runs the real bbolt.

use std::fmt;
use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::sync::{Mutex, OnceLock};
use std::time::Duration;

use serde_json::{Map, Value, json};

use super::environment::new_command;
use super::process::WAIT_LIMIT;
use super::tree::{Edit, Node, Tree, from_hex, to_hex};

/// A running `oracle serve`. Requests from several threads are serialized.
pub struct Oracle {
    process: Mutex<Option<Process>>,
}

/// The options with which bbolt opens or creates a file. The defaults are bbolt's.
#[derive(Clone, Copy, Debug, Default)]
pub struct Options {
    /// The page size of a new file; the default is the system's. With pages below 1024 bytes, bbolt
    /// cannot reopen a file of less than 4096 bytes, so the first transaction must write that much.
    pub page_size: Option<u32>,
    /// Uses the hashmap freelist instead of the array.
    pub hashmap: bool,
    /// Does not store the freelist.
    pub no_freelist_sync: bool,
    /// The fill factor of pages, from 0.1 to 1.0. The default is 0.5.
    pub fill_percent: Option<f64>,
    /// Skips fsync.
    pub no_sync: bool,
    /// Waits up to [`WAIT_LIMIT`] for the file lock, instead of two seconds.
    pub patient: bool,
}

/// The parameters of a large generated database; see tests/oracle/bulk.go.
#[derive(Clone, Debug, Default)]
pub struct Bulk {
    /// The number of top-level buckets (`bucket-000000`, …); 0 means 1.
    pub buckets: u32,
    /// The number of nested buckets `sub` below each top-level bucket.
    pub depth: u32,
    /// The number of keys in each bucket.
    pub keys: u32,
    /// The format of keys: `"text"` (`key-00000000`, the default), `"binary"` (8 bytes,
    /// big-endian) or `"random"` (16 bytes).
    pub key: &'static str,
    /// The size of each value in bytes.
    pub value: u32,
    /// The format of values: `"random"` (the default) or `"json"` (a compact object).
    pub kind: &'static str,
    /// The same seed gives the same content.
    pub seed: i64,
}

/// Consecutive keys of a bucket. Both bounds are inclusive.
#[derive(Clone, Debug)]
pub struct Range {
    pub from: Option<Vec<u8>>,
    pub to: Option<Vec<u8>>,
    pub reverse: bool,
    pub limit: Option<usize>,
}

/// The reason why a request failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Failure {
    /// An error that bbolt (or opening the file) returned.
    Error(String),
    /// bbolt panicked, or the process died.
    Panic(String),
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Failure::Error(text) => write!(f, "bbolt: {text}"),
            Failure::Panic(text) => write!(f, "bbolt panics: {text}"),
        }
    }
}

/// The result of letting bbolt write to a copy of a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Probe {
    /// The errors of bbolt's check before the writes.
    pub before: Vec<String>,
    /// The result of the writes.
    pub write: Result<(), String>,
    /// The errors of bbolt's check after the writes.
    pub after: Vec<String>,
}

/// A page as bbolt reports it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Page {
    pub id: u64,
    /// `meta`, `freelist`, `branch`, `leaf` or `free`.
    pub kind: String,
    /// The number of elements.
    pub count: u64,
    /// The number of overflow pages.
    pub overflow: u64,
}

impl Probe {
    fn from_json(response: &Value) -> Probe {
        let write =
            response["write"].as_str().expect("the oracle reports the result of the writes");
        Probe {
            before: strings(&response["errors"]),
            write: match write {
                "ok" => Ok(()),
                why => Err(why.to_string()),
            },
            after: strings(&response["errors_after"]),
        }
    }
}

struct Process {
    child: Child,
    stdin: ChildStdin,
    responses: Receiver<String>,
}

impl Oracle {
    /// Builds the program if necessary. The first request starts it.
    pub fn new() -> Self {
        program();
        Oracle { process: Mutex::new(None) }
    }

    /// Returns an instance that all tests of the binary share.
    pub fn shared() -> &'static Oracle {
        static SHARED: OnceLock<Oracle> = OnceLock::new();
        SHARED.get_or_init(Oracle::new)
    }

    /// Returns the whole content. Opens the file read-only.
    pub fn dump(&self, file: &Path) -> Result<Tree, Failure> {
        let response = self.request(json!({"op": "dump", "file": path_text(file)}))?;
        Ok(tree_from_json(&response))
    }

    /// Returns the errors of bbolt's check, and of a traversal by cursor, lookup and seek. Opens
    /// the file read-only.
    pub fn check(&self, file: &Path) -> Result<Vec<String>, Failure> {
        let response = self.request(json!({"op": "check", "file": path_text(file)}))?;
        Ok(strings(&response["errors"]))
    }

    /// Asserts that [`check`](Self::check) finds no errors.
    #[track_caller]
    pub fn assert_sound(&self, file: &Path) {
        match self.check(file) {
            Ok(errors) if errors.is_empty() => {}
            Ok(errors) => panic!("bbolt check of {}: {errors:#?}", file.display()),
            Err(failure) => panic!("bbolt check of {}: {failure}", file.display()),
        }
    }

    /// Lets bbolt put, delete and create keys throughout a copy of the file, and checks the copy
    /// before and after.
    pub fn probe(&self, file: &Path, options: Options) -> Result<Probe, Failure> {
        let response = self.request(json!({
            "op": "check", "mode": "rw-copy", "file": path_text(file), "options": options.json(),
        }))?;
        Ok(Probe::from_json(&response))
    }

    /// Like [`probe`](Self::probe), with bbolt's ancestor boltdb/bolt 1.3.1.
    pub fn probe_by_original(&self, file: &Path) -> Result<Probe, Failure> {
        let response = self.request(json!({"op": "original", "file": path_text(file)}))?;
        Ok(Probe::from_json(&response))
    }

    /// Asserts that boltdb/bolt 1.3.1 finds no errors, and can write to a copy.
    #[track_caller]
    pub fn assert_sound_for_original(&self, file: &Path) {
        let sound = Probe { before: Vec::new(), write: Ok(()), after: Vec::new() };
        let found = self.probe_by_original(file);
        assert_eq!(found, Ok(sound), "{}", file.display());
    }

    /// Applies each list of edits in one transaction, creating the file if necessary. Stops at the
    /// first error, and rolls that transaction back. Returns the duration of each `db.Update`.
    pub fn edit(
        &self,
        file: &Path,
        script: &[Vec<Edit>],
        options: Options,
    ) -> Result<Vec<Duration>, Failure> {
        let script: Vec<Value> =
            script.iter().map(|edits| edits.iter().map(edit_json).collect()).collect();
        let response = self.request(json!({
            "op": "edit", "file": path_text(file), "script": script, "options": options.json(),
        }))?;
        let times = response["update_ns"].as_array().expect("the oracle times each transaction");
        Ok(times.iter().map(|t| Duration::from_nanos(t.as_u64().unwrap_or(0))).collect())
    }

    /// Commits `edits` in one transaction. Unlike [`edit`](Self::edit), does not work around the leak
    /// in bbolt's `DeleteBucket`.
    pub fn edit_leakily(
        &self,
        file: &Path,
        edits: &[Edit],
        options: Options,
    ) -> Result<(), Failure> {
        let edits: Vec<Value> = edits.iter().map(edit_json).collect();
        let request = json!({
            "op": "edit", "file": path_text(file), "script": [edits], "options": options.json(),
            "leaky": true,
        });
        self.request(request).map(|_| ())
    }

    /// Creates a database with this content.
    pub fn create(&self, file: &Path, content: &Tree, options: Options) -> Result<(), Failure> {
        assert!(!file.exists(), "{} already exists", file.display());
        self.edit(file, &[content.as_edits()], options).map(|_| ())
    }

    /// Generates a large database.
    pub fn create_bulk(&self, file: &Path, bulk: &Bulk, options: Options) -> Result<(), Failure> {
        assert!(!file.exists(), "{} already exists", file.display());
        let bulk = json!({
            "buckets": bulk.buckets, "depth": bulk.depth, "keys": bulk.keys, "key": bulk.key,
            "value": bulk.value, "kind": bulk.kind, "seed": bulk.seed,
        });
        self.request(json!({
            "op": "create", "file": path_text(file), "bulk": bulk, "options": options.json(),
        }))
        .map(|_| ())
    }

    /// Writes a compacted copy with bbolt, and returns the time taken.
    pub fn compact(&self, file: &Path, copy: &Path) -> Result<Duration, Failure> {
        let request = json!({"op": "compact", "file": path_text(file), "copy": path_text(copy)});
        let response = self.request(request)?;
        let time = response["update_ns"].as_u64();
        Ok(Duration::from_nanos(time.expect("the oracle reports the duration")))
    }

    /// Returns the keys that bbolt's `Cursor` finds in `range` of the top-level `bucket`.
    pub fn range(
        &self,
        file: &Path,
        bucket: &[u8],
        range: &Range,
    ) -> Result<Vec<Vec<u8>>, Failure> {
        let [from, to] = [&range.from, &range.to].map(|key| key.as_deref().map(to_hex));
        let range = json!({
            "bucket": to_hex(bucket), "from": from, "to": to,
            "reverse": range.reverse, "limit": range.limit,
        });
        let response =
            self.request(json!({"op": "range", "file": path_text(file), "range": range}))?;
        let keys = response["keys"].as_array().expect("the oracle lists keys");
        Ok(keys.iter().map(|key| from_hex(key.as_str().expect("a key in hex"))).collect())
    }

    /// Lists all pages. Overflow pages are part of their first page, unless they are free.
    pub fn pages(&self, file: &Path) -> Result<Vec<Page>, Failure> {
        let response = self.request(json!({"op": "pages", "file": path_text(file)}))?;
        let pages = response.as_array().expect("the oracle lists pages");
        Ok(pages
            .iter()
            .map(|page| Page {
                id: page["id"].as_u64().unwrap_or(0),
                kind: page["type"].as_str().unwrap_or("").to_string(),
                count: page["count"].as_u64().unwrap_or(0),
                overflow: page["overflow"].as_u64().unwrap_or(0),
            })
            .collect())
    }

    /// Returns bbolt's statistics: `page_size`, `txid`, `size` (the high-water mark in bytes),
    /// `buckets` (bbolt's `BucketStats`) and `each` (the same for each bucket, by hex name).
    pub fn stats(&self, file: &Path) -> Result<Value, Failure> {
        self.request(json!({"op": "stats", "file": path_text(file)}))
    }

    /// Sends one request and waits for its answer. A process that died is replaced at the next
    /// request.
    fn request(&self, request: Value) -> Result<Value, Failure> {
        let mut slot = self.process.lock().unwrap_or_else(|poisoned| poisoned.into_inner());
        let mut process = slot.take().unwrap_or_else(Process::start);
        // A broken pipe is reported below, as a missing response.
        let _ = writeln!(process.stdin, "{request}").and_then(|()| process.stdin.flush());
        let line = match process.responses.recv_timeout(WAIT_LIMIT) {
            Ok(line) => line,
            Err(RecvTimeoutError::Timeout) => {
                return Err(Failure::Panic(format!("no answer within {WAIT_LIMIT:?}")));
            }
            Err(RecvTimeoutError::Disconnected) => {
                return Err(Failure::Panic(process.crash_message()));
            }
        };
        let mut response: Value = serde_json::from_str(&line).expect("the oracle answers in JSON");
        if let Some(text) = response["panic"].as_str() {
            return Err(Failure::Panic(text.to_string()));
        }
        *slot = Some(process);
        match response["error"].as_str() {
            Some(text) => Err(Failure::Error(text.to_string())),
            None => Ok(response["result"].take()),
        }
    }
}

impl Default for Oracle {
    fn default() -> Self {
        Self::new()
    }
}

impl Process {
    fn start() -> Process {
        let mut child = new_command(program())
            .arg("serve")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .expect("the oracle starts");
        let stdin = child.stdin.take().expect("stdin is a pipe");
        let mut stdout = BufReader::new(child.stdout.take().expect("stdout is a pipe"));
        let (send, responses) = channel();
        std::thread::spawn(move || {
            let mut line = String::new();
            while matches!(stdout.read_line(&mut line), Ok(n) if n > 0) {
                if send.send(std::mem::take(&mut line)).is_err() {
                    return;
                }
            }
        });
        Process { child, stdin, responses }
    }

    /// Returns the first lines of a dead process's stderr. The rest is a stack trace.
    fn crash_message(&mut self) -> String {
        let mut text = String::new();
        if let Some(mut stderr) = self.child.stderr.take() {
            let mut bytes = Vec::new();
            let _ = stderr.read_to_end(&mut bytes);
            text = String::from_utf8_lossy(&bytes).lines().take(3).collect::<Vec<_>>().join("; ");
        }
        format!("the process died: {text}")
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

impl Options {
    fn json(self) -> Value {
        json!({
            "page_size": self.page_size.unwrap_or(0),
            "freelist_type": if self.hashmap { "hashmap" } else { "array" },
            "no_freelist_sync": self.no_freelist_sync,
            "fill_percent": self.fill_percent.unwrap_or(0.0),
            "no_sync": self.no_sync,
            "timeout_ms": if self.patient { WAIT_LIMIT.as_millis() } else { 0 },
        })
    }
}

fn edit_json(edit: &Edit) -> Value {
    let names = |path: &[Vec<u8>]| path.iter().map(|name| to_hex(name)).collect::<Vec<_>>();
    match edit {
        Edit::Put { path, key, value } => {
            json!({"do": "put", "path": names(path), "key": to_hex(key), "value": to_hex(value)})
        }
        Edit::Delete { path, key } => {
            json!({"do": "delete", "path": names(path), "key": to_hex(key)})
        }
        Edit::CreateBucket { path } => json!({"do": "create-bucket", "path": names(path)}),
        Edit::DeleteBucket { path } => json!({"do": "delete-bucket", "path": names(path)}),
        Edit::SetSequence { path, seq } => {
            json!({"do": "set-sequence", "path": names(path), "seq": seq})
        }
    }
}

fn tree_from_json(bucket: &Value) -> Tree {
    let empty = Map::new();
    let mut tree = Tree { seq: bucket["seq"].as_u64().unwrap_or(0), ..Tree::default() };
    for (key, value) in bucket["keys"].as_object().unwrap_or(&empty) {
        let value = from_hex(value.as_str().expect("a dump without hashes has values in hex"));
        tree.nodes.insert(from_hex(key), Node::Value(value));
    }
    for (name, sub) in bucket["buckets"].as_object().unwrap_or(&empty) {
        let before = tree.nodes.insert(from_hex(name), Node::Bucket(tree_from_json(sub)));
        assert!(before.is_none(), "bbolt lists {name} as a key and as a bucket");
    }
    tree
}

fn strings(list: &Value) -> Vec<String> {
    let list = list.as_array().map(Vec::as_slice).unwrap_or_default();
    list.iter().map(|text| text.as_str().unwrap_or("").to_string()).collect()
}

fn path_text(file: &Path) -> &str {
    file.to_str().expect("test files have names in UTF-8")
}

/// Returns the path of `target/oracle/oracle`, rebuilding it if a source file is newer.
pub fn program() -> &'static Path {
    static PROGRAM: OnceLock<PathBuf> = OnceLock::new();
    PROGRAM.get_or_init(build_program)
}

fn build_program() -> PathBuf {
    let repository = Path::new(env!("CARGO_MANIFEST_DIR"));
    let target = Path::new(env!("CARGO_TARGET_TMPDIR")).parent().expect("target/tmp has a parent");
    let program = target.join("oracle/oracle");
    let sources = fs::read_dir(repository.join("tests/oracle")).expect("cannot read tests/oracle");
    let mut sources = sources.map(|entry| entry.unwrap().path());
    let modified = |file: &Path| fs::metadata(file).and_then(|m| m.modified()).ok();
    if let Some(built) = modified(&program)
        && sources.all(|source| modified(&source).is_some_and(|changed| changed < built))
    {
        return program;
    }
    let output = new_command(repository.join("scripts/build-go"))
        .arg(&program)
        .output()
        .expect("cannot run scripts/build-go");
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "cannot build tests/oracle; run scripts/test: {errors}");
    program
}
