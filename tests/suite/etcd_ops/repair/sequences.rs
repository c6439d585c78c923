//! Chains of incidents on one real etcd, whose clients write in between.
//!
//! After each incident, `check` must pass the directory, and etcd must serve the keys that its
//! clients have written. A new member must agree, and no repair may exit with 0 and wrong keys.

use serde_json::json;

use super::damage::MemberFiles;
use super::{
    WAIT_LIMIT, assert_exact, boltfs, call, keys_in_response, printed_after, read_keys, save,
    set_alarm, wrong_values,
};
use crate::common::Etcd;
use crate::common::process::{free_url, wait_until};
use crate::common::rng::{Floor, Rng, assert_floor, seeded};
use crate::etcd::support::data_dirs::DataDirs;
use crate::etcd::support::gateway::{Gateway, text};
use crate::etcd::support::keys::Keys;

#[derive(Debug, Clone, Copy)]
enum Incident {
    NoSpace,
    Compaction,
    Edit,
    Restore,
    Repair,
    NewMember,
    LostDatabase,
    /// An earlier database is copied over the present one.
    CopiedBack,
    /// The database is lost, and an earlier one is given to a repair or a restore.
    EarlierInput,
}

/// The member in `d`, which is stopped between incidents, and its latest `backup`.
struct Sequence<'a> {
    dirs: DataDirs,
    rng: &'a mut Rng,
    /// The keys that etcd must serve at its next start.
    truth: Keys,
    has_alarm: bool,
    /// The report of the last compaction, until its advice is followed or the WAL is replaced.
    advice: String,
    puts: usize,
    /// The number of files `earlier-N`, each a copy of the database from before an incident.
    copies: usize,
    /// The number of repairs whose result has the right keys.
    complete_repairs: usize,
}

impl Sequence<'_> {
    fn start(rng: &mut Rng, is_full: bool) -> Sequence<'_> {
        let mut sequence = Sequence {
            dirs: DataDirs::new(),
            rng,
            truth: Keys::default(),
            has_alarm: false,
            advice: String::new(),
            puts: 0,
            copies: 0,
            complete_repairs: 0,
        };
        let etcd = sequence.dirs.start("d");
        sequence.write(&etcd);
        save(&etcd, "backup");
        if is_full {
            sequence.raise_alarm(&etcd);
        }
        sequence.write_and_stop(etcd);
        sequence
    }

    /// Sends puts of new keys and of an old one, which only the alarm may refuse.
    fn write(&mut self, etcd: &Etcd) {
        let gateway = Gateway::new(etcd);
        for _ in 0..self.rng.range(4, 8) {
            self.puts += 1;
            for key in [format!("/key{}", self.puts), "/latest".to_owned()] {
                let request = json!({"key": text(key), "value": text(format!("v{}", self.puts))});
                let is_refused = gateway.call("kv/put", &request).unwrap().is_none();
                assert_eq!(is_refused, self.has_alarm, "wrong alarm");
            }
        }
    }

    fn raise_alarm(&mut self, etcd: &Etcd) {
        set_alarm(&Gateway::new(etcd), "ACTIVATE", "NOSPACE");
        self.has_alarm = true;
    }

    fn write_and_stop(&mut self, etcd: Etcd) {
        if self.rng.one_in(4) {
            self.dirs.sh("rm -r backup");
            save(&etcd, "backup");
        }
        self.write(&etcd);
        self.truth = read_keys(&Gateway::new(&etcd));
        if self.rng.one_in(2) {
            etcd.kill()
        } else {
            etcd.stop()
        }
        self.check();
    }

    fn check(&self) {
        let output = boltfs(&self.dirs.case, "check d");
        assert!(output.is_success(), "check rejects a healthy directory: {output}");
    }

    fn run(&mut self, incident: Incident) {
        println!("{incident:?}");
        self.dirs.sh(&format!("cp d/member/snap/db earlier-{}", self.copies));
        self.run_offline(incident);
        self.copies += 1;
        self.check();
        let etcd = self.dirs.start("d");
        let wrong = wrong_values(&self.truth, &read_keys(&Gateway::new(&etcd)));
        assert!(wrong.is_empty(), "wrong keys after exit status 0: {wrong:?}");
        match incident {
            Incident::NoSpace => self.raise_alarm(&etcd),
            Incident::NewMember => self.compare_with_new_member(&etcd),
            _ => {}
        }
        self.write_and_stop(etcd);
    }

    /// Does the part of `incident` for which etcd is stopped.
    fn run_offline(&mut self, incident: Incident) {
        match incident {
            Incident::Compaction => {
                self.dirs.copy("d", "backup");
                self.advice = self.dirs.exits(0, "etcd compact d");
                self.has_alarm = false;
            }
            Incident::Edit => {
                let (key, _) = self.truth.pop_first().unwrap();
                self.replace_member(&format!("boltfs rm d {}", String::from_utf8(key).unwrap()));
            }
            Incident::Restore => {
                self.replace_member("boltfs snapshot d s; boltfs etcd restore s d; rm s");
            }
            Incident::Repair => self.damage_and_repair(MemberFiles::zero_meta_pages, "repair d"),
            Incident::LostDatabase => {
                self.damage_and_repair(lose_database, "repair d --from backup");
            }
            Incident::CopiedBack => {
                let name = self.pick_copy();
                let path = self.dirs.case.join(&name);
                let copy_back = |files: &MemberFiles| {
                    std::fs::copy(path, files.db()).unwrap();
                };
                self.damage_and_repair(copy_back, "repair d");
            }
            Incident::EarlierInput => {
                let name = self.pick_copy();
                let command = if self.rng.one_in(2) {
                    format!("repair d --from {name} --force")
                } else {
                    format!("etcd restore {name} d --wal intact --skip-hash-check --force")
                };
                self.damage_and_repair(lose_database, &command);
            }
            Incident::NewMember if self.advice.contains("stop etcd and run") => {
                let command = printed_after(&self.advice, "stop etcd and run").to_owned();
                self.replace_member(&command);
            }
            Incident::NewMember | Incident::NoSpace => {}
        }
    }

    fn pick_copy(&mut self) -> String {
        let numbers: Vec<_> = (0..self.copies).collect();
        format!("earlier-{}", self.rng.pick(&numbers))
    }

    fn replace_member(&mut self, lines: &str) {
        self.dirs.sh(lines);
        self.advice.clear();
    }

    /// Goes on with the result of `repair` if that claims to be exact, or else with the intact files.
    fn damage_and_repair(&mut self, damage: impl FnOnce(&MemberFiles), repair: &str) {
        self.dirs.copy("d", "intact");
        damage(&MemberFiles(self.dirs.case.join("d")));
        let output = boltfs(&self.dirs.case, repair);
        if output.is_success() {
            println!("repair: exact");
            self.complete_repairs += 1;
            self.advice.clear();
            return;
        }
        assert_eq!(output.code(), Some(1), "{output}");
        if !output.text().contains("Repaired") {
            println!("repair: refused\n{output}");
        } else if wrong_values(&self.truth, &self.dirs.keys_if_started("d").unwrap()).is_empty() {
            println!("repair: false alarm\n{output}");
            self.complete_repairs += 1;
        } else {
            println!("repair: reported loss\n{output}");
        }
        self.dirs.copy("intact", "d");
    }

    /// Adds a learner, compares its keys and its oldest revision, and removes it again.
    fn compare_with_new_member(&mut self, first: &Etcd) {
        let advice = std::mem::take(&mut self.advice);
        if advice.contains("etcdctl compact") {
            let words: Vec<_> = printed_after(&advice, "start etcd and run").split(' ').collect();
            let output = first.ctl(&words[1..]);
            assert!(output.stderr.contains("required revision has been compacted"), "{output}");
        }
        let peer = free_url();
        first.add_member("two", &peer, &["--learner"]);
        let cluster = format!("--initial-cluster=one={},two={peer}", self.dirs.peer);
        let flags = [&cluster[..], "--initial-cluster-state=existing"];
        let second = Etcd::launch(&self.dirs.case.join("two"), "two", &peer, &flags);
        // A member is ready when it has applied its own announcement, and so all earlier entries.
        wait_until("the new member is ready", WAIT_LIMIT, || second.is_ready());

        let range = |etcd: &Etcd, revision: i64| {
            let request = json!({"key": text([0]), "range_end": text([0]),
                "serializable": true, "revision": revision});
            Gateway::new(etcd).call("kv/range", &request).unwrap()
        };
        let answer = range(&second, 0).expect("the new member serves");
        assert_exact(&read_keys(&Gateway::new(first)), &keys_in_response(&answer));
        assert_eq!(range(first, 2).is_some(), range(&second, 2).is_some(), "unequal compaction");
        second.kill();
        let id = &answer["header"]["member_id"];
        call(&Gateway::new(first), "cluster/member/remove", json!({"ID": id}));
        // A snapshot commits the database. If a kill left the learner in it, `etcd compact` would
        // keep the alarm, as in any cluster of several members.
        save(first, "committed");
        self.dirs.sh("rm -r two committed");
    }
}

fn lose_database(files: &MemberFiles) {
    std::fs::remove_file(files.db()).unwrap();
}

// Proves K5.
#[test]
#[ignore = "slow: scripts/test --all"]
fn no_sequence_of_incidents_loses_a_write_silently() {
    use Incident::{
        Compaction, CopiedBack, EarlierInput, Edit, LostDatabase, NewMember, NoSpace, Repair,
        Restore,
    };
    let mut complete_repairs = 0;
    seeded(0x5e9, 100, |_, rng| {
        let any = [NoSpace, Compaction, Edit, Restore, Repair, NewMember, LostDatabase];
        let mut incidents = Vec::new();
        if !rng.one_in(4) {
            incidents.push(*rng.pick(&any));
        }
        // boltfs writes to the member, and the last incident then depends on the WAL.
        if rng.one_in(3) {
            incidents.push(*rng.pick(&[Compaction, Edit, Edit, Restore, Repair]));
            // The new raft log can then outgrow the index of an earlier database.
            incidents.push(Compaction);
            incidents.push(*rng.pick(&[CopiedBack, CopiedBack, EarlierInput]));
        } else {
            incidents.push(*rng.pick(&[Compaction, Compaction, Compaction, Edit, Restore, Repair]));
            incidents.push(*rng.pick(&[LostDatabase, LostDatabase, NewMember, Repair]));
        }
        let is_full = !rng.one_in(3);
        let mut sequence = Sequence::start(rng, is_full);
        for incident in incidents {
            sequence.run(incident);
        }
        complete_repairs += sequence.complete_repairs;
    });
    assert_floor("complete repairs", complete_repairs, Floor { quick: 2, full: 30 });
}

// Proves K5.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_repair_keeps_all_keys_after_the_compaction_of_an_inherited_alarm() {
    let mut rng = Rng::new(1);
    let mut sequence = Sequence::start(&mut rng, true);
    for incident in [Incident::Edit, Incident::Compaction, Incident::LostDatabase] {
        sequence.run(incident);
    }
    assert_eq!(sequence.complete_repairs, 1);
}

// Proves K455.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_member_that_joins_after_a_compaction_has_the_same_state() {
    let mut rng = Rng::new(1);
    let mut sequence = Sequence::start(&mut rng, true);
    sequence.run(Incident::Compaction);
    assert!(!sequence.advice.contains("boltfs repair"), "{}", sequence.advice);
    sequence.run(Incident::NewMember);
}
