//! Searches and listings of records as applications store them. `rg -a` over the database file
//! decodes nothing, so it is a limit: the cost of reading the bytes. The peers are Go programs that do
//! the same job; see tests/oracle/search.go.

use super::data::Place;
use super::measure::{sh, time};
use super::mount::{BOLTFS, run};
use super::mounts::{NOWHERE, reading_row};
use super::runner::{Runner, text, thousand};
use serde_json::{Value, json};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The way in which an application stores its records.
#[derive(Clone, Copy)]
enum Shape {
    Json,
    SmallBuckets,
    Gob,
    Gzip,
    Kubernetes,
}

/// The data, the name and the arguments of each row. `user471` is in one order of 900.
const ROWS: [(Shape, &str, &str); 18] = [
    (Shape::Json, "grep", "grep DB user471"),
    (Shape::Json, "grep -E", r#"grep -E DB '"count": [0-9]{2}|user47[0-9]+@'"#),
    (Shape::Json, "grep -i", "grep -i DB USER471"),
    (Shape::Json, "grep for a member", r#"grep DB '"mail": "user471'"#),
    (Shape::Json, "grep --decoded", "grep --decoded DB user471"),
    (Shape::SmallBuckets, "grep", "grep DB user471"),
    (Shape::SmallBuckets, "grep --decoded", "grep --decoded DB user471"),
    (Shape::SmallBuckets, "ls -R", "ls -R DB"),
    (Shape::Gob, "grep", "grep -l DB user471"),
    (Shape::Gob, "grep -i", "grep -il DB USER471"),
    (Shape::Gob, "grep for a member", r#"grep -l DB '"Mail": "user471'"#),
    (Shape::Gob, "grep --decoded", "grep --decoded DB user471"),
    (Shape::Gob, "grep --values all", "grep --values all DB user471"),
    (Shape::Gob, "cat --values all", "cat --values all DB '*/*'"),
    (Shape::Gzip, "grep", "grep -l DB user471"),
    (Shape::Kubernetes, "grep", "grep -l DB image: .etcd"),
    (Shape::Kubernetes, "grep for a UID", "grep -l DB c8e691e5-008e-44c6 .etcd"),
    (Shape::Kubernetes, "etcd get", "etcd get DB /registry --prefix"),
];

/// The commands without a mount.
pub fn searching(place: &Place, runner: &mut Runner<'_>) {
    for (shape, command, arguments) in ROWS {
        let (count, records) = match shape {
            Shape::Json => (2 * place.keys, "JSON orders"),
            Shape::SmallBuckets => (2 * place.keys, "small buckets"),
            Shape::Gob => (2 * place.keys, "gob orders"),
            Shape::Gzip => (2 * place.keys, "gzip orders"),
            Shape::Kubernetes => (place.keys / 5, "Pods and ConfigMaps"),
        };
        let name = format!("records: boltfs {command} of {} {records}", thousand(count));
        if !runner.wants(&[&name]) {
            continue;
        }
        let database = text(&match shape {
            Shape::Json => place.orders("json-orders", count),
            Shape::SmallBuckets => place.orders("bucket-orders", count),
            Shape::Gob => place.orders("gob-orders", count),
            Shape::Gzip => place.orders("gzip-orders", count),
            Shape::Kubernetes => objects(place, count),
        });
        let ours = format!("{BOLTFS} {} || exit 2", arguments.replace("DB", &database));
        let (baseline, rg) = if let Shape::Gzip = shape {
            let members = text(&place.disk(&format!("orders-{count}.gz")));
            sh(&format!("{BOLTFS} cat --raw {database} '*/*' >{members} || exit 2"));
            ("rg -z of the values", format!("rg --no-config -zc user471 {members}"))
        } else {
            ("rg -a of the file", format!("rg --no-config -ac user471 {database}"))
        };
        runner.row(
            &name,
            &mut || time(None, || sh(&ours)),
            Some((baseline, &mut || time(None, || sh(&rg)))),
        );
    }
}

/// The commands that a Go program can replace, beside that program.
pub fn beside_go(place: &Place, runner: &mut Runner<'_>) {
    let count = 2 * place.keys;
    let (orders, oracle) = (thousand(count), text(&place.oracle_program()));
    let gob = || place.orders("gob-orders", count);
    let buckets = || place.orders("bucket-orders", count);
    let small = || place.database("text", 100, 200);
    let rows: [(String, &dyn Fn() -> PathBuf, &str, &str); 3] = [
        (
            format!("peers: boltfs cat --values all of {orders} gob orders"),
            &gob,
            "cat --values all DB '*/*'",
            "search-print DB",
        ),
        (
            format!("peers: boltfs grep of {orders} small buckets"),
            &buckets,
            "grep DB user471",
            "search-fields DB user471",
        ),
        (
            "peers: boltfs cat of one of 100 keys".to_owned(),
            &small,
            "cat DB bucket-000000/key-00000050",
            "search-get DB key-00000050",
        ),
    ];
    for (name, database, ours, theirs) in rows {
        if !runner.wants(&[&name]) {
            continue;
        }
        let database = text(&database());
        let [ours, theirs] = [(BOLTFS, ours), (&oracle, theirs)].map(|(program, arguments)| {
            format!("{program} {} || exit 2", arguments.replace("DB", &database))
        });
        runner.row(
            &name,
            &mut || time(None, || sh(&ours)),
            Some(("Go with bbolt", &mut || time(None, || sh(&theirs)))),
        );
    }
}

/// GNU grep and ripgrep in a mount that has a bucket for each record.
pub fn searching_a_mount(place: &Place, runner: &mut Runner<'_>) {
    let count = place.keys / 5;
    for (tool, command) in [("grep -r", "grep -r"), ("rg", "rg --no-config")] {
        let name = format!("records: {tool} of {} small buckets, cold mount", thousand(count));
        if runner.wants(&[&name]) {
            let search = |dir: &Path| sh(&format!("{command} {NOWHERE} {}", text(dir)));
            reading_row(place, runner, &name, &place.orders("bucket-orders", count), &search);
        }
    }
}

/// Returns an etcd database with `count` copies of Pods and ConfigMaps that a kube-apiserver has
/// written. boltfs appends the copies, and the real bbolt then writes the file anew.
fn objects(place: &Place, count: u32) -> PathBuf {
    let path = place.disk(&format!("objects-{count}.db"));
    if path.exists() {
        return path;
    }
    let loaded = place.shm("objects.db");
    sh(&format!("gzip -dc tests/fixtures/etcd/k136.snap.db.gz >{} || exit 2", text(&loaded)));
    let kinds = [".etcd/registry/pods", ".etcd/registry/configmaps"];
    let listing = run(Command::new(BOLTFS).args(["ls", "-R", "--json"]).arg(&loaded).args(kinds));
    let entries = serde_json::Deserializer::from_slice(&listing).into_iter::<Value>();
    let originals: Vec<_> = entries.flatten().filter(|entry| entry["base64"].is_string()).collect();
    let copies = originals.iter().cycle().zip(0..count).map(|(original, n)| {
        let path = format!("{}-{n}", original["path"].as_str().unwrap());
        json!({"path": path, "base64": original["base64"]}).to_string() + "\n"
    });
    let lines = place.shm("objects.jsonl");
    fs::write(&lines, copies.collect::<String>()).unwrap();
    run(Command::new(BOLTFS).args(["load", "--force"]).args([&loaded, &lines]));
    let new = path.with_extension("new");
    let _ = fs::remove_file(&new);
    place.oracle_with("compact", &[&loaded, &new]);
    fs::rename(&new, &path).unwrap();
    path
}
