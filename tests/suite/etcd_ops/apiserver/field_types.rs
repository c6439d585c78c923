//! Gives each field of each kind values of other types. A real kube-apiserver judges what boltfs
//! commits, and what `check` reports.

use std::collections::{BTreeMap, HashSet};
use std::fmt::Write;
use std::fs;

use boltfs::bolt::Snapshot;
use boltfs::etcd::check::check;
use boltfs::etcd::cluster::validation::review;
use boltfs::etcd::mvcc::append::KeyChange;
use boltfs::etcd::mvcc::index::Index;
use boltfs::fs::program::tree::EditSource;
use boltfs::k8s::display::{self, ObjectForm, Saved};
use boltfs::k8s::format::yaml_write;
use boltfs::k8s::resources::{directory_of, group_of};
use boltfs::k8s::schema::Schema;
use boltfs::k8s::server_defaults::{Finished, finish};
use boltfs::k8s::verify::verify;
use boltfs::k8s::{object, scalar};
use boltfs::value::object::{FieldPath, Node, Value, json};

use super::server::{ApiServer, start_from_snapshot};
use super::{EVERY_KIND, api_group};
use crate::common::environment::new_command;
use crate::common::etcd::etcdctl;
use crate::common::process::{run, run_with_input};
use crate::common::rng::{Floor, assert_floor};
use crate::common::{TempDir, tier};
use crate::etcd::support::keys::{live_values, open};

const MORE_OBJECTS: &str = include_str!("field_types.yaml");

/// The values that each field gets, as JSON. Their number is prime, so that a sample has them all.
const VALUES: [&str; 13] = [
    r#""two words""#,
    r#""7""#,
    r#""2026-01-02T03:04:05.6Z""#,
    "7",
    "1.5",
    "4294967296",
    "8e54000",
    "true",
    "null",
    "[]",
    "[null]",
    r#"["a"]"#,
    r#"{"a":"b"}"#,
];

/// An object of the cluster.
struct Original {
    key: String,
    stored: Vec<u8>,
    node: Node,
    /// The API path of its resource, with its namespace.
    collection: String,
}

impl Original {
    fn kind(&self) -> &str {
        self.node.text_at(&["kind"])
    }

    /// Returns true for an object that decides which kinds the server serves.
    fn extends_the_api(&self) -> bool {
        matches!(self.kind(), "CustomResourceDefinition" | "APIService")
    }
}

/// One field of an object.
struct Field<'a> {
    original: &'a Original,
    /// The names from the object down to the field, with `[]` for the items of a list.
    names: Vec<&'a str>,
    /// The position of each step in its map or list.
    positions: Vec<usize>,
}

impl<'a> Field<'a> {
    /// Appends the fields below this one, whose value is `node`.
    fn collect(&self, node: &'a Node, fields: &mut Vec<Field<'a>>) {
        let children: Vec<(&str, &Node)> = match &node.value {
            Value::Map(members) => members.iter().map(|it| (&*it.name, &it.node)).collect(),
            Value::List(items) => items.iter().map(|item| ("[]", item)).collect(),
            _ => Vec::new(),
        };
        for (position, (name, node)) in children.into_iter().enumerate() {
            let child = Field {
                original: self.original,
                names: [&self.names[..], &[name]].concat(),
                positions: [&self.positions[..], &[position]].concat(),
            };
            // Each object has hundreds of these, and all are alike.
            if name != "fieldsV1" {
                child.collect(node, fields);
            }
            fields.push(child);
        }
    }

    /// Returns true for a field whose JSON the server does not parse.
    fn is_raw_json(&self) -> bool {
        self.names.contains(&"fieldsV1")
            || self.names.windows(2).any(|names| names == ["opaque", "parameters"])
            || (self.original.kind() == "ControllerRevision" && self.names[0] == "data")
    }

    /// Returns true for the `items` of a CRD's schema, where the server skips any scalar unparsed.
    fn skips_scalars(&self) -> bool {
        self.names.contains(&"openAPIV3Schema") && self.names.ends_with(&["items"])
    }

    /// Returns the object with `value` in this field.
    fn with(&self, value: &str) -> Node {
        let mut object = self.original.node.clone();
        let mut node = &mut object;
        for &position in &self.positions {
            node = match &mut node.value {
                Value::Map(members) => &mut members[position].node,
                Value::List(items) => &mut items[position],
                _ => unreachable!("a scalar has no fields"),
            };
        }
        *node = json::read(value).unwrap();
        object
    }

    fn variant(&self, value: &str, stored: Vec<u8>) -> Variant<'a> {
        let what = format!("{}: {} = {value}", self.original.key, self.names.join("."));
        Variant { original: self.original, what, stored }
    }
}

/// A stored object with one changed field.
struct Variant<'a> {
    original: &'a Original,
    what: String,
    stored: Vec<u8>,
}

/// Returns the objects in `values` that can be changed without cutting the test off from the server.
fn originals(values: BTreeMap<String, Vec<u8>>) -> Vec<Original> {
    let original = |(key, stored): (String, Vec<u8>)| {
        let node = object::read(&stored)?;
        // The server also stores internal state as objects, such as its own address as Endpoints.
        if !key.contains(&directory_of(node.text_at(&["apiVersion"]), node.text_at(&["kind"]))) {
            return None;
        }
        let group = group_of(node.text_at(&["apiVersion"]));
        let (api_version, name) = match node.text_at(&["kind"]) {
            "Widget" => ("example.com/v1", "widgets"),
            kind => {
                let mut resources = EVERY_KIND.resources.iter();
                let resource =
                    resources.find(|it| it.kind == kind && api_group(&it.api_version) == group)?;
                (&*resource.api_version, &*resource.name)
            }
        };
        let root = if group.is_empty() { "api" } else { "apis" };
        let collection = match node.text_at(&["metadata", "namespace"]) {
            "" => format!("/{root}/{api_version}/{name}"),
            namespace => format!("/{root}/{api_version}/namespaces/{namespace}/{name}"),
        };
        Some(Original { key, stored, node, collection })
    };
    let mut originals: Vec<_> = values.into_iter().filter_map(original).collect();
    originals.retain(|it| !it.extends_the_api() || it.key.ends_with(".example.org"));
    originals
}

/// Returns the first field for each `identity`, in the order of the identities.
fn distinct_fields<'a>(
    originals: &'a [Original],
    identity: impl Fn(&Field<'a>) -> String,
) -> Vec<Field<'a>> {
    let mut distinct = BTreeMap::new();
    for original in originals {
        let mut fields = Vec::new();
        let root = Field { original, names: Vec::new(), positions: Vec::new() };
        root.collect(&original.node, &mut fields);
        for field in fields {
            distinct.entry(identity(&field)).or_insert(field);
        }
    }
    distinct.into_values().collect()
}

/// Returns this tier's pairs of a field and a value. The faults that were found stay in each tier.
fn cases<'a, 'b>(fields: &'b [Field<'a>]) -> Vec<(&'b Field<'a>, &'static str)> {
    let (always, others): (Vec<_>, Vec<_>) = fields
        .iter()
        .flat_map(|field| VALUES.map(|value| (field, value)))
        .partition(|(field, _)| {
            let name = field.names[field.names.len() - 1];
            name.starts_with("deprecated.") || ["caBundle", "renewTime", "f"].contains(&name)
        });
    always.into_iter().chain(tier::sampled(others)).collect()
}

/// Saves `content` over an object, as a mount does. Returns the value that a commit would store.
fn commit(snapshot: &Snapshot, index: &Index, old: &Original, content: Vec<u8>) -> Option<Vec<u8>> {
    let saved = match display::save(&content, Some(&old.stored)) {
        Ok(Saved::Same) => return None,
        Ok(Saved::Changed(value)) => value,
        Ok(Saved::AsWritten) | Err(_) => content,
    };
    let value = match finish(old.key.as_bytes(), &saved, Some(&old.stored), None) {
        Finished::AsWritten => saved,
        Finished::Value(value) => value,
        Finished::Removed => return None,
    };
    let changes = BTreeMap::from([(old.key.clone().into_bytes(), KeyChange::Put(&value))]);
    let warnings = review(snapshot, index, None, EditSource::default(), &changes);
    let is_refused = warnings
        .iter()
        .any(|warning| warning.concern.rule().is_some_and(|rule| rule.needs_force()));
    (!is_refused).then_some(value)
}

/// Returns a byte as Go's string literals escape it.
fn hex_escape(byte: u8) -> [char; 4] {
    let digit = |value: u8| char::from(b"0123456789abcdef"[usize::from(value)]);
    ['\\', 'x', digit(byte >> 4), digit(byte & 15)]
}

/// Runs one etcd transaction, with an operation on each line.
fn transact(server: &ApiServer, operations: &str) {
    let mut command = etcdctl();
    command.args(["--endpoints", server.etcd.client(), "--command-timeout=120s", "txn"]);
    run_with_input(&mut command, format!("\n{operations}\n\n").as_bytes()).expect_success();
}

/// Stores each variant next to its original, and returns for each whether the server can read it.
/// Until one is unreadable, the server must also list their resources.
fn judge(server: &ApiServer, variants: &[Variant<'_>]) -> Vec<bool> {
    // etcd's limit for a transaction.
    const MAX_OPERATIONS: usize = 128;
    let mut verdicts = Vec::new();
    for chunk in variants.chunks(MAX_OPERATIONS) {
        let mut puts = String::new();
        let mut deletes = String::new();
        let mut paths = Vec::new();
        for (number, Variant { original, stored, .. }) in chunk.iter().enumerate() {
            let key = format!("{}-variant{number}", original.key);
            let quoted: String = stored.iter().flat_map(|&byte| hex_escape(byte)).collect();
            writeln!(puts, "put {key} \"{quoted}\"").unwrap();
            writeln!(deletes, "del {key}").unwrap();
            let name = original.node.text_at(&["metadata", "name"]);
            paths.push(format!("{}/{name}-variant{number}", original.collection));
        }
        transact(server, &puts);
        verdicts.extend(server.statuses(&paths).into_iter().map(|status| status == 200));
        if verdicts.iter().all(|&is_readable| is_readable) {
            let mut lists: Vec<_> = chunk.iter().map(|it| it.original.collection.clone()).collect();
            lists.sort();
            lists.dedup();
            let statuses = server.statuses(&lists);
            assert!(statuses.iter().all(|&status| status == 200), "{lists:?}: {statuses:?}");
        }
        // The server keeps reloading a resource that has an unreadable object.
        transact(server, &deletes);
    }
    verdicts
}

/// Saves edits as YAML and as JSON. The server must read and list every edit that is not refused.
fn assert_commits_are_readable(server: &ApiServer, snapshot: &Snapshot, originals: &[Original]) {
    let index = Index::latest(snapshot).unwrap();
    let fields = distinct_fields(originals, |it| format!("{} {:?}", it.original.kind(), it.names));
    let cases = cases(&fields);
    let mut seen = HashSet::new();
    let mut accepted = Vec::new();
    for (number, &(field, value)) in cases.iter().enumerate() {
        let form = if number % 2 == 0 { ObjectForm::Yaml } else { ObjectForm::Json };
        let content = display::write(&field.with(value), form);
        if let Some(stored) = commit(snapshot, &index, field.original, content)
            && seen.insert(stored.clone())
        {
            let variant = field.variant(value, stored);
            assert_eq!(verify(Schema::get(), &variant.stored), Ok(()), "{}", variant.what);
            accepted.push(variant);
        }
    }
    assert_floor("edits", cases.len(), Floor { quick: 1000, full: 10_000 });
    // Older servers have fewer fields.
    let full = if server.minor >= 34 { 3000 } else { 2000 };
    assert_floor("accepted edits", accepted.len(), Floor { quick: full / 10, full });

    let is_readable = judge(server, &accepted);
    let unreadable = accepted.iter().zip(is_readable).filter(|(_, is_readable)| !is_readable);
    let mut unreadable: Vec<_> = unreadable.map(|(variant, _)| &variant.what).collect();
    // A documented limit: later servers accept null in the enum of a CRD, so boltfs does too.
    unreadable.retain(|what| server.minor > 17 || !what.ends_with(".enum.[] = null"));
    assert!(unreadable.is_empty(), "committed, but unreadable: {unreadable:#?}");
}

/// Stores edits as JSON, which the server reads for every kind. `check` must report exactly those
/// that the server cannot read.
fn assert_check_agrees(server: &ApiServer, originals: &[Original]) {
    let mut fields = distinct_fields(originals, |field| {
        let kind = if field.original.extends_the_api() { field.original.kind() } else { "" };
        format!("{kind} {:?}", field.names.iter().rfind(|&&name| name != "[]"))
    });
    // `check` finds a changed kind or name by comparing it with the key. The server can decode an
    // APIService without a dot in its name, but then crashes.
    fields.retain(|field| {
        !matches!(field.names[..], ["apiVersion" | "kind" | "metadata"] | ["metadata", "name"])
    });
    let mut variants = Vec::new();
    for (field, value) in cases(&fields) {
        let mut text = String::new();
        json::write(&mut text, &field.with(value));
        // The server builds the OpenAPI document of an established CRD in the background, and crashes
        // if `spec.names.kind` is empty. This comparison is only about decoding.
        let text = text.replace(r#""Established""#, r#""Pending""#);
        let variant = field.variant(value, text.into_bytes());
        if value == "8e54000" && (field.is_raw_json() || field.skips_scalars()) {
            // kubectl cannot read this number, so boltfs refuses it even where the server does not parse it.
            assert!(verify(Schema::get(), &variant.stored).is_err(), "{}", variant.what);
        } else {
            variants.push(variant);
        }
    }
    let is_readable = judge(server, &variants);
    let mut disagreements = Vec::new();
    for (variant, &is_readable) in variants.iter().zip(&is_readable) {
        let verdict = verify(Schema::get(), &variant.stored);
        if verdict.is_ok() != is_readable {
            disagreements.push(format!("{}: {verdict:?}", variant.what));
        }
    }
    assert!(disagreements.is_empty(), "the server disagrees: {disagreements:#?}");
    let readable = is_readable.iter().filter(|&&is_readable| is_readable).count();
    assert_floor("readable values", readable, Floor { quick: 100, full: 1000 });
    assert_floor("unreadable values", variants.len() - readable, Floor { quick: 200, full: 2000 });
}

// Proves K1650, K1651.
#[test]
#[ignore = "needs a kube-apiserver: scripts/test-kubernetes"]
fn the_server_reads_whatever_is_committed_and_passes_check() {
    let dir = TempDir::new("apiserver-field-types");
    let file = dir.join("snapshot.db");
    fs::write(&file, &EVERY_KIND.snapshot).unwrap();
    let server = start_from_snapshot(&dir, &file);
    // Older servers leave out the fields that they do not know.
    let validate = format!("--validate={}", server.minor >= 34);
    // Kubernetes 1.17 refuses a CRD that has null in an enum.
    let colors = if server.minor > 17 { "[red, null]" } else { "[red]" };
    let objects = MORE_OBJECTS.replace("[red, null]", colors);
    server.kubectl_with_manifests(&["create", &validate], &objects).expect_success();
    let file = dir.join("complete.db");
    server.etcd.ask(&["snapshot", "save", file.to_str().unwrap()]);
    let snapshot = open(&file);
    check(&snapshot, &mut |finding| panic!("{finding:?}"));

    let originals = originals(live_values(&file));
    let kinds: HashSet<_> = originals.iter().map(Original::kind).collect();
    assert!(kinds.len() > 35, "{kinds:?}");
    assert_commits_are_readable(&server, &snapshot, &originals);
    // The JSON decoders of older servers accept other values, so no one verdict fits all servers.
    if server.minor >= 34 {
        assert_check_agrees(&server, &originals);
    }
}

/// Returns the list `words` of the YAML `text`, as kubectl reads it.
fn words_by_kubectl(text: &str) -> Vec<serde_json::Value> {
    let dir = TempDir::new("kubectl-words");
    let head = "apiVersion: example.com/v1\nkind: Widget\nmetadata: {name: a}\n";
    fs::write(dir.join("f"), format!("{head}{text}")).unwrap();
    let mut kubectl = new_command("kubectl");
    kubectl.args(["label", "--local", "-o", "json", "a=b", "-f"]).arg(dir.join("f"));
    let output = run(kubectl.env("HOME", dir.join("home"))).expect_success().text();
    let object: serde_json::Value = serde_json::from_str(&output).unwrap();
    object["words"].as_array().unwrap().clone()
}

// Proves K91.
#[test]
#[ignore = "needs kubectl: scripts/test-kubernetes"]
fn words_that_resemble_numbers_mean_the_same_to_kubectl() {
    let mut words = Vec::new();
    let mut longest = vec![String::new()];
    for _ in 0..if tier::is_full() { 5 } else { 4 } {
        let extended =
            |word: &String| "018_-+.xboe".chars().map(|c| format!("{word}{c}")).collect::<Vec<_>>();
        longest = longest.iter().flat_map(extended).collect();
        words.extend(longest.clone());
    }

    let mut shown = Node::new(Value::Map(Vec::new()));
    shown.set("words", Node::new(Value::List(words.iter().map(Node::text).collect())));
    let read = words_by_kubectl(&yaml_write::write(&shown));
    assert_eq!(read.len(), words.len());
    let changed: Vec<_> = words.iter().zip(&read).filter(|(word, read)| word != read).collect();
    assert!(changed.is_empty(), "shown without quotes: {changed:?}");

    // boltfs refuses an unquoted word, or reads it as kubectl does.
    let resolve = |word: &String| {
        let node = scalar::resolve(&Node::new(Value::Plain(word.into())), &FieldPath::Object);
        let value: serde_json::Value =
            serde_json::from_slice(&json::indented(&node.ok()?)).unwrap();
        Some((format!("- {word}\n"), value))
    };
    let (lines, values): (Vec<_>, Vec<_>) =
        words.iter().filter(|word| *word != "-" && *word != "---").filter_map(resolve).unzip();
    let read = words_by_kubectl(&format!("words:\n{}", lines.concat()));
    assert_eq!(read.len(), values.len());
    let differs = |(_, (ours, theirs)): &(&String, (&serde_json::Value, &serde_json::Value))| {
        match (ours.as_f64(), theirs.as_f64()) {
            // serde_json rounds the last digit of a long number.
            (Some(ours), Some(theirs)) => (ours - theirs).abs() > theirs.abs() * 1e-14,
            _ => ours != theirs,
        }
    };
    let different: Vec<_> = lines.iter().zip(values.iter().zip(&read)).filter(differs).collect();
    assert!(different.is_empty(), "read differently: {different:?}");
}
