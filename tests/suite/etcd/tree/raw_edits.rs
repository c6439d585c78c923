//! Edits of etcd's own buckets are unsafe exactly if a real etcd then serves its keys differently.

use std::fs;

use crate::common::case::Case;
use crate::common::etcd::Etcd;

/// A stopped etcd in `data`, and a copy of its database in `original`.
struct Stopped {
    case: Case,
    peer: String,
    lease: String,
    /// Shell assignments of the paths that the edits use.
    variables: String,
}

impl Stopped {
    fn new() -> Stopped {
        let case = Case::with(|_| {});
        let etcd = Etcd::start_new(&case.join("data"), "one");
        let grant = || etcd.ask(&["lease", "grant", "9000"]).split(' ').nth(1).unwrap().to_owned();
        let (lease, unused) = (grant(), grant());
        etcd.ask(&["put", "/leased", "x", "--lease", &lease]);
        etcd.ask(&["put", "/password", "revoked"]);
        etcd.ask(&["put", "/password", "leaked"]);
        etcd.ask(&["put", "/gone", "x"]);
        etcd.ask(&["del", "/gone"]);
        etcd.ask(&["compact", "--physical", "3"]);
        etcd.ask(&["role", "add", "spare"]);
        let peer = etcd.peer().to_owned();
        etcd.stop();
        fs::copy(case.join("data/member/snap/db"), case.join("original")).unwrap();
        let [old, live, deletion] = [3, 4, 6].map(|main| format!("key/0x{main:016x}5f{:016x}", 0));
        let variables = format!(
            "export old={old} live={live} tombstone={deletion}74 \
             lease=lease/0x{lease} unused=lease/0x{unused}"
        );
        Stopped { case, peer, lease, variables }
    }

    /// Runs `edit` on a new copy `db`, with the flag `$f`. Returns true if it was committed, and
    /// false if it was refused as unsafe.
    fn commits(&self, edit: &str, flag: &str) -> bool {
        let prepare = "rm -rf out db.boltfs-journal; cp original db";
        let output = self.case.sh(&format!("{prepare}; {}; f={flag}\n{edit}", self.variables));
        let [db, original] = ["db", "original"].map(|name| fs::read(self.case.join(name)).unwrap());
        assert_eq!(output.is_success(), db != original, "{edit}: {output}");
        assert!(output.is_success() || output.stderr.contains("unsafe edit"), "{edit}: {output}");
        output.is_success()
    }

    /// Returns the keys at each revision, and the keys that will expire, as etcd serves them.
    fn served_from(&self, database: &str) -> Vec<String> {
        self.case.sh_ok(&format!("rm -rf run; cp -a data run; cp {database} run/member/snap/db"));
        let etcd = Etcd::start_existing(&self.case.join("run"), "one", &self.peer);
        let at = |revision| etcd.ctl(&["get", "--prefix", "/", "--rev", revision]).text();
        let mut served = ["0", "2", "3", "7"].map(at).to_vec();
        let lease = etcd.ask(&["lease", "timetolive", "--keys", &self.lease]);
        served.push(lease.contains("/leased").to_string());
        served
    }
}

// Proves K305.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_script_is_refused_the_raw_edits_that_clients_notice() {
    let stopped = Stopped::new();
    let before = stopped.served_from("original");
    for edit in [
        "boltfs rm $f db $live",
        "boltfs rm $f db $old",
        "boltfs rm $f db $tombstone",
        "boltfs rm $f db $lease",
        "boltfs rm $f db $unused",
        "boltfs rm $f -r db lease",
        "boltfs mv $f db lease aside",
        "boltfs rm $f --glob db 'meta/*CompactRev'",
        r"printf '\0\0\0\0\0\0\0\4' | boltfs put $f db meta/consistent_index",
        "boltfs $f db mnt -- sh -c 'mv mnt/key mnt/aside; mkdir mnt/key'",
        "boltfs rm $f --glob db 'members/*'",
        "boltfs rm $f -r db alarm",
        "boltfs rm $f db authRoles/spare",
        r"printf '\0' | boltfs put $f db auth/authEnabled",
        "boltfs sequence $f db key 5",
    ] {
        let is_safe = stopped.commits(edit, "");
        assert!(stopped.commits(edit, "--no-strict"), "{edit}");
        assert_eq!(is_safe, stopped.served_from("db") == before, "{edit}");
    }
}

// Proves K305.
#[test]
fn every_way_to_edit_a_record_is_unsafe() {
    let stopped = Stopped::new();
    for edit in [
        "boltfs rm $f db $live",
        "boltfs mv $f db $old $live",
        "boltfs cat db $live | sed s/leaked/sealed/ >value; boltfs put $f db $live value",
        "EDITOR='sed -i s/leaked/sealed/' boltfs edit $f db $live",
        "boltfs export db out; rm out/$live; boltfs apply $f out",
        "boltfs $f db mnt -- rm mnt/$live",
        "boltfs db mnt; trap 'boltfs umount --discard mnt' EXIT; rm mnt/$live; boltfs commit $f mnt",
    ] {
        assert!(!stopped.commits(edit, "--strict"), "{edit}");
        assert!(stopped.commits(edit, "--force"), "{edit}");
    }
    assert!(stopped.commits("boltfs rm $f db /password", "--strict"));
    assert!(
        stopped.commits("boltfs put --force db key/x value; boltfs rm $f db key/x", "--strict")
    );
}
