//! Data directories that a real etcd has written, and the keys that it served from them.

use std::collections::HashMap;
use std::sync::LazyLock;
use std::{env, fs};

use serde_json::json;

use super::damage::MemberFiles;
use super::{call, fill, read, save};
use crate::common::{Etcd, Rng};
use crate::etcd::support::data_dirs::{DataDirs, Packed, WalSpan};
use crate::etcd::support::gateway::{Gateway, number, text};
use crate::etcd::support::keys::Keys;

/// Numbers of steps before the end of a [`Load`] at which its database is copied.
pub const COPIES: [usize; 4] = [900, 400, 160, 40];

/// Creates `d` with 100 keys in its WAL; see [`Source::small`]. etcd writes the files once for each
/// `wal`, so two calls return the same cluster.
pub fn small_etcd(wal: WalSpan) -> (DataDirs, Source, MemberFiles) {
    static WHOLE: LazyLock<(Packed, Source)> = LazyLock::new(|| build(Source::small));
    static RECENT: LazyLock<(Packed, Source)> =
        LazyLock::new(|| build(Source::small_with_recent_wal));
    fn build(create: fn(&DataDirs) -> Source) -> (Packed, Source) {
        let dirs = DataDirs::new();
        let source = create(&dirs);
        (dirs.pack(), source)
    }
    let (packed, source) = match wal {
        WalSpan::Whole => &*WHOLE,
        WalSpan::Recent => &*RECENT,
    };
    let dirs = DataDirs::unpack(packed);
    let d = MemberFiles(dirs.case.join("d"));
    (dirs, source.clone(), d)
}

/// The data directory of a killed etcd, whose database has all writes.
#[derive(Clone)]
pub struct Source {
    pub name: &'static str,
    pub keys: Keys,
    pub revision: i64,
}

impl Source {
    /// Creates `d` with `/app/k000` to `/app/k099` and several raft snapshots. After 30 keys the
    /// database is copied to `early.db` and saved as `early.snapshot`; after 95, past the last raft
    /// snapshot, it is copied to `late.db`.
    pub fn small(dirs: &DataDirs) -> Source {
        let etcd = dirs.start_with("d", &["--snapshot-count=20"]);
        let gateway = Gateway::new(&etcd);
        fill(&gateway, 0..30);
        save(&etcd, "early.snapshot");
        dirs.sh("cp d/member/snap/db early.db");
        fill(&gateway, 30..95);
        save(&etcd, "late.snapshot");
        dirs.sh("cp d/member/snap/db late.db");
        fill(&gateway, 95..100);
        Source::killed("d", etcd)
    }

    /// As [`small`](Self::small), in a restored cluster whose WAL lacks `/app/k100` to `/app/k119`.
    /// `first.snapshot` has only these keys.
    fn small_with_recent_wal(dirs: &DataDirs) -> Source {
        let etcd = dirs.start("first");
        fill(&Gateway::new(&etcd), 100..120);
        save(&etcd, "first.snapshot");
        etcd.kill();
        dirs.restore("first.snapshot", "d");
        Source::small(dirs)
    }

    /// Unpacks the result of [`Load::with_recent_wal`] as etcd 3.4 wrote it or, for a later etcd,
    /// 3.5. A test that counts needs fixed files: etcd allocates other pages in each run of a load.
    ///
    /// `LIVE=1` runs the load instead, and `UPDATE=1` also saves the result as the fixture.
    pub fn saved_with_recent_wal(dirs: &DataDirs, seed: u64) -> Source {
        let version = crate::common::etcd::release();
        let root = env!("CARGO_MANIFEST_DIR");
        let fixture = format!("'{root}/tests/fixtures/etcd/load-{version}.tar.xz'");
        let is_update = env::var_os("UPDATE").is_some();
        if is_update || env::var_os("LIVE").is_some() {
            let source = Load::new(&mut Rng::new(seed)).with_recent_wal(dirs);
            if !is_update {
                return source;
            }
            let options = "--sparse --numeric-owner --exclude='*.tmp'";
            dirs.sh(&format!("tar {options} -cJf {fixture} recent recent.db-*"));
        }
        dirs.sh(&format!("tar --no-same-owner -xJf {fixture}"));
        let name = "recent";
        let (keys, revision) = dirs.serve(name);
        Source { name, keys, revision }
    }

    /// Commits the database of the etcd that runs in `name`, and kills that etcd.
    pub fn killed(name: &'static str, etcd: Etcd) -> Source {
        save(&etcd, &format!("{name}.snapshot"));
        let (keys, revision) = read(&Gateway::new(&etcd));
        etcd.kill();
        Source { name, keys, revision }
    }
}

/// A client that writes as kube-apiserver does: conditional transactions, of which some fail,
/// events with leases, and compactions.
pub struct Load<'r> {
    rng: &'r mut Rng,
    mod_revisions: HashMap<String, i64>,
    revision: i64,
    lease: usize,
    steps: usize,
}

impl<'r> Load<'r> {
    pub fn new(rng: &'r mut Rng) -> Load<'r> {
        Load { rng, mod_revisions: HashMap::new(), revision: 1, lease: 0, steps: 0 }
    }

    /// Creates `whole`, whose WAL starts at the cluster's first entry.
    pub fn with_whole_wal(&mut self, dirs: &DataDirs) -> Source {
        self.run(dirs, "whole", 1500)
    }

    /// Creates `recent`, whose WAL has only the second half of the writes.
    pub fn with_recent_wal(&mut self, dirs: &DataDirs) -> Source {
        self.with_whole_wal(dirs);
        dirs.restore("whole.snapshot", "recent");
        self.run(dirs, "recent", 1400)
    }

    /// Runs etcd in `name`, and keeps the [`COPIES`] of its database as `NAME.db-STEPS`.
    fn run(&mut self, dirs: &DataDirs, name: &'static str, steps: usize) -> Source {
        // Commits by count, not by time: the pages then do not depend on the machine's speed.
        let flags =
            ["--snapshot-count=250", "--backend-batch-interval=1h", "--backend-batch-limit=60"];
        let etcd = dirs.start_with(name, &flags);
        let gateway = Gateway::new(&etcd);
        let mut compact_next = None;
        for done in 1..=steps {
            self.step(&gateway);
            // Like kube-apiserver, compact up to the revision of the previous interval.
            if done % 300 == 0
                && let Some(revision) = compact_next.replace(self.revision)
            {
                let request = json!({"revision": revision.to_string(), "physical": true});
                call(&gateway, "kv/compaction", request);
            }
            if COPIES.contains(&(steps - done)) {
                save(&etcd, "unused.snapshot");
                let copy = dirs.case.join(&format!("{name}.db-{}", steps - done));
                fs::copy(etcd.database(), copy).expect("the database can be copied");
            }
        }
        Source::killed(name, etcd)
    }

    fn step(&mut self, gateway: &Gateway) {
        self.steps += 1;
        match self.rng.below(100) {
            0..50 => {
                let key = format!("/app/leases/l{}", self.rng.below(12));
                self.write(gateway, key, Some(300), 0);
            }
            50..58 => {
                if self.lease == 0 || self.rng.one_in(10) {
                    self.next_lease(gateway);
                }
                let key = format!("/app/events/e{}", self.steps);
                self.write(gateway, key, Some(500), self.lease);
            }
            _ => {
                let kind = self.rng.pick(&["pods", "maps", "secrets"]);
                let key = format!("/app/{kind}/o{}", self.rng.below(250));
                let is_deletion = self.mod_revisions.contains_key(&key) && self.rng.one_in(3);
                let size = (!is_deletion).then(|| self.rng.range(200, 3000));
                self.write(gateway, key, size, 0);
            }
        }
    }

    fn next_lease(&mut self, gateway: &Gateway) {
        if self.lease != 0 && self.rng.one_in(2) {
            let answer = call(gateway, "lease/revoke", json!({"ID": self.lease}));
            self.revision = number(&answer["header"]["revision"]);
        }
        self.lease += 1;
        let grant = json!({"ID": self.lease, "TTL": 36_000});
        call(gateway, "lease/grant", grant);
    }

    /// Puts a value of `size` bytes or, without a size, deletes the key.
    fn write(&mut self, gateway: &Gateway, key: String, size: Option<usize>, lease: usize) {
        let known = self.mod_revisions.get(&key).copied().unwrap_or(0);
        let is_stale = known != 0 && self.rng.one_in(33);
        // An arbitrary old revision imitates a conflict with another client.
        let expected = if is_stale { 7 } else { known };
        let operation = match size {
            Some(size) => {
                // Unique, and compressible for the fixtures.
                let value = text(&self.rng.bytes(size)[..16].repeat(size)[..size]);
                json!({"request_put": {"key": text(&key), "value": value, "lease": lease}})
            }
            None => json!({"request_delete_range": {"key": text(&key)}}),
        };
        let mut request = json!({
            "compare": [{"key": text(&key), "target": "MOD", "mod_revision": expected}],
            "success": [operation],
        });
        if known != 0 {
            request["failure"] = json!([{"request_range": {"key": text(&key)}}]);
        }
        let answer = call(gateway, "kv/txn", request);
        if answer["succeeded"] == true {
            self.revision = number(&answer["header"]["revision"]);
            match size {
                Some(_) => self.mod_revisions.insert(key, self.revision),
                None => self.mod_revisions.remove(&key),
            };
        }
    }
}
