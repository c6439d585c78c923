//! Benchmarks of etcd's keys and Kubernetes objects.

use super::data::{Place, open_writable};
use super::measure::{anonymous, sh, time, time_and_watch};
use super::micro::snapshot;
use super::mount::{BOLTFS, Mount, run};
use super::runner::{Metric, Runner, text, thousand};
use boltfs::bolt::{Changes, CommitOptions, commit};
use boltfs::etcd::mvcc::append::{AppendOptions, KeyChange, MvccAdditions, append};
use boltfs::etcd::mvcc::index::Index;
use boltfs::k8s::display::{ObjectForm, Saved, ShownValue, save};
use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::{Child, Command, Stdio};

/// The index that the first access to etcd's keys builds.
pub fn indexing(place: &Place, runner: &mut Runner<'_>) {
    let records = place.many;
    let keys = place.many / 5;
    let name =
        format!("index of {} revisions of {} keys of etcd", thousand(records), thousand(keys));
    let memory = format!("{name}: anonymous memory");
    if !runner.wants(&[&name, &memory]) {
        return;
    }
    let database = place.etcd(keys, records, 1000);
    // Each round has a new process: the allocator of this one would reuse memory of earlier rows.
    let measure = || {
        let mount = Mount::new(&database, &["-r"]);
        let before = anonymous(mount.pid);
        let line = format!("ls {} || exit 2", text(&mount.path().join(".etcd")));
        let mut sample = time_and_watch(mount.pid, || sh(&line));
        sample.memory = sample.memory.saturating_sub(before);
        assert!(sample.memory > 0, "the first access to .etcd/ builds the index");
        sample
    };
    let samples: Vec<_> = (0..runner.rounds).map(|_| measure()).collect();
    runner.add(&name, Metric::Time, &samples, None);
    runner.add(&memory, Metric::Memory, &samples, None);
}

/// `etcd get` of all objects, and `etcdctl get` from a running etcd.
pub fn printing(place: &Place, runner: &mut Runner<'_>) {
    let name = format!("etcd get of {} objects", thousand(place.keys));
    if !runner.wants(&[&name]) {
        return;
    }
    let database = place.etcd(place.keys, place.keys, 2000);
    let etcd = Etcd::start(place, &database);
    let ours = format!("{BOLTFS} etcd get {}", text(&database));
    let theirs = format!("ETCDCTL_API=3 etcdctl --endpoints {} get / --prefix", etcd.client);
    runner.row(
        &name,
        &mut || time(None, || sh(&ours)),
        Some(("etcdctl", &mut || time(Some(etcd.child.id()), || sh(&theirs)))),
    );
}

/// Objects that are read, edited as text, and committed.
pub fn editing(place: &Place, runner: &mut Runner<'_>) {
    let edited = place.keys / 10;
    let name = format!("edit and commit of {} objects of etcd", thousand(edited));
    if !runner.wants(&[&name]) {
        return;
    }
    let database = place.etcd(place.keys, place.keys, 2000);
    let copy = place.disk("ours.copy");
    let mut measure = || {
        place.copy(&database, &copy);
        let sample = time(None, || edit(&copy, edited as usize));
        let _ = fs::remove_file(&copy);
        sample
    };
    runner.row(&name, &mut measure, None);
}

fn edit(database: &Path, count: usize) {
    let snapshot = snapshot(database);
    let index = Index::latest(&snapshot).unwrap();
    let edited: BTreeMap<Vec<u8>, Vec<u8>> = index
        .iter(&snapshot)
        .take(count)
        .map(|kv| {
            let ShownValue::Object(text) = ShownValue::of(kv.value, ObjectForm::Yaml) else {
                panic!("the value is not an object");
            };
            let text = String::from_utf8(text).unwrap();
            match save(text.replacen("line", "row", 1).as_bytes(), Some(kv.value)) {
                Ok(Saved::Changed(bytes)) => (kv.key.to_vec(), bytes),
                other => panic!("{other:?}"),
            }
        })
        .collect();
    let changes = edited.iter();
    let changes = changes.map(|(key, value)| (key.clone(), KeyChange::Put(value)));
    let changes = changes.collect();
    let none = MvccAdditions::default();
    let appended = append(&snapshot, &index, &changes, AppendOptions::default(), &none);
    let appended = appended.unwrap();
    let disk = open_writable(database);
    let changes = Changes { edits: appended.edits(), moved: Default::default() };
    let done = commit(&disk, &snapshot, None, changes, &CommitOptions::default());
    done.unwrap();
}

/// `ls` and `grep` of the objects in a cold mount.
pub fn looking(place: &Place, runner: &mut Runner<'_>) {
    for (tool, line) in [("ls -lR", "ls -lR DIR"), ("grep -r", "grep -r no-such-text DIR")] {
        let objects = thousand(place.keys);
        let name = format!("{tool} of {objects} objects of etcd, cold mount");
        if !runner.wants(&[&name]) {
            continue;
        }
        let database = place.etcd(place.keys, place.keys, 2000);
        let mut measure = || {
            let mount = Mount::new(&database, &["--etcd"]);
            let line = line.replace("DIR", &text(&mount.path().join("registry")));
            time(Some(mount.pid), || sh(&line))
        };
        runner.row(&name, &mut measure, None);
    }
}

/// The commit of objects that were edited in a mount.
pub fn committing(place: &Place, runner: &mut Runner<'_>) {
    let edited = thousand(place.keys / 10);
    let name = format!("commit of {edited} objects of etcd that sed has edited");
    if !runner.wants(&[&name]) {
        return;
    }
    let database = place.etcd(place.keys, place.keys, 2000);
    let copy = place.disk("ours.copy");
    let mut measure = || {
        place.copy(&database, &copy);
        let mount = Mount::new(&copy, &["--etcd"]);
        // The 200 namespaces are of equal size, so these 20 have a tenth of the objects.
        let edited = mount.path().join("registry/configmaps/namespace-0[01]?/*");
        sh(&format!("sed -i s/line/row/ {}", text(&edited)));
        let sample = time(Some(mount.pid), || mount.commit());
        drop(mount);
        let _ = fs::remove_file(&copy);
        sample
    };
    runner.row(&name, &mut measure, None);
}

/// A running etcd that was restored from a database.
struct Etcd {
    child: Child,
    client: String,
}

impl Etcd {
    fn start(place: &Place, database: &Path) -> Etcd {
        const PEER: &str = "http://127.0.0.1:23380";
        let data = place.shm("etcd");
        let client = "http://127.0.0.1:23379".to_owned();
        let etcdctl = || {
            let mut command = Command::new("etcdctl");
            command.env("ETCDCTL_API", "3");
            command
        };
        run(etcdctl()
            .args(["snapshot", "restore", "--skip-hash-check", "--name", "one"])
            .args(["--initial-cluster", &format!("one={PEER}")])
            .args(["--initial-advertise-peer-urls", PEER, "--data-dir"])
            .arg(&data)
            .arg(database));
        let child = Command::new("etcd")
            .args(["--name", "one", "--listen-peer-urls", PEER])
            .args(["--initial-advertise-peer-urls", PEER])
            .args(["--listen-client-urls", &client, "--advertise-client-urls", &client])
            .arg("--data-dir")
            .arg(&data)
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .expect("scripts/bench has put an etcd on PATH");
        let etcd = Etcd { child, client };
        let is_ready = || {
            let mut health = etcdctl();
            health.args(["--endpoints", &etcd.client, "endpoint", "health"]);
            let health = health.stdout(Stdio::null()).stderr(Stdio::null()).status();
            health.is_ok_and(|status| status.success())
        };
        while !is_ready() {
            std::thread::sleep(std::time::Duration::from_millis(100));
        }
        etcd
    }
}

impl Drop for Etcd {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
