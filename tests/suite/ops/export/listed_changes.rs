//! A commit stores exactly the changes that `status` lists. Files are edited, reformatted, touched
//! and saved by editors, while the real bbolt writes and commits are undone.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use serde_json::Value;

use crate::common::case::Case;
use crate::common::oracle::{Options, Oracle};
use crate::common::process::Output;
use crate::common::rng::{Floor, Rng, assert_floor, seeded};
use crate::common::tree::{Edit, Node};

/// The values of a database, by their paths.
type Values = BTreeMap<String, String>;

const BUCKETS: [&str; 3] = ["json", "python", "text"];

/// Ways to save the file `$f` without a change (V4, V5, V15). The last two need JSON.
const SAVES: [&str; 7] = [
    "touch $f",
    "cp $f saved; cat saved >$f",
    "mv $f $f~; cp $f~ $f; rm $f~",
    r"sed -i '$a\' $f",
    r"sed -i '1s/^\(\xef\xbb\xbf\)\?/\xef\xbb\xbf/' $f",
    "jq -c . $f >saved; cat saved >$f",
    "jq --tab . $f >$f.tmp; mv $f.tmp $f",
];

/// A database, and the values that the user's files stand for.
struct World {
    case: Case,
    /// The values at the last export, apply or mount.
    base: Values,
    files: Values,
    /// The paths that were saved without a change.
    saved: BTreeSet<String>,
    /// Makes every written value unique.
    serial: usize,
}

impl World {
    fn new(rng: &mut Rng) -> World {
        let buckets = BUCKETS.map(|name| Edit::CreateBucket { path: vec![name.into()] }).to_vec();
        let case = Case::with(|db| {
            Oracle::shared().edit(db, &[buckets], Options::default()).unwrap();
        });
        let mut world = World {
            case: case.with_undo_records(),
            base: Values::new(),
            files: Values::new(),
            saved: BTreeSet::new(),
            serial: 0,
        };
        world.write_by_bbolt(rng, 40);
        world
    }

    /// Returns a path, and a new value in the style of its bucket.
    fn random_entry(&mut self, rng: &mut Rng) -> (String, String) {
        self.serial += 1;
        let (bucket, n) = (*rng.pick(&BUCKETS), self.serial);
        let value = match bucket {
            "json" => format!(r#"{{"n":{n},"tags":["a"]}}"#),
            "python" => format!(r#"{{"n": {n}, "tags": ["a"]}}"#),
            _ => format!("the value with the number {n}"),
        };
        (format!("{bucket}/k{}", rng.below(8)), value)
    }

    fn write_by_bbolt(&mut self, rng: &mut Rng, count: usize) {
        let mut edits = Vec::new();
        for _ in 0..count {
            let (path, value) = self.random_entry(rng);
            let (bucket, key) = path.split_once('/').unwrap();
            let (path, key, value) = (vec![bucket.into()], key.into(), value.into());
            let is_deletion = rng.one_in(4);
            edits.push(if is_deletion {
                Edit::Delete { path, key }
            } else {
                Edit::Put { path, key, value }
            });
        }
        Oracle::shared().edit(&self.case.db(), &[edits], Options::default()).unwrap();
    }

    fn stored(&self) -> Values {
        let content = self.case.content();
        let mut values = Values::new();
        for bucket in BUCKETS {
            for (key, node) in &content.bucket(&[bucket.into()]).unwrap().nodes {
                let Node::Value(value) = node else { panic!("a bucket in {bucket}") };
                let path = format!("{bucket}/{}", String::from_utf8_lossy(key));
                values.insert(path, String::from_utf8(value.clone()).unwrap());
            }
        }
        values
    }

    /// Runs `command`, which shows the database as files.
    fn start(&mut self, command: &str) {
        self.base = self.stored();
        self.files = self.base.clone();
        self.saved.clear();
        self.case.sh_ok(command);
    }

    /// Works on the files in `dir`. Returns the changed paths, which `status` must list.
    fn edit(&mut self, rng: &mut Rng, dir: &str) -> BTreeSet<String> {
        let mut script = String::new();
        for _ in 0..10 {
            let (path, value) = self.random_entry(rng);
            let is_old = self.base.contains_key(&path);
            let saves = if path.starts_with("text") { &SAVES[..5] } else { &SAVES };
            let line = match rng.below(12) {
                0 => {
                    self.files.remove(&path);
                    "rm -f $f".to_owned()
                }
                1 | 2 => {
                    let line = format!("{} '{value}' >$f", if is_old { "echo" } else { "printf" });
                    self.files.insert(path.clone(), value);
                    line
                }
                _ if is_old && self.files.contains_key(&path) => {
                    self.saved.insert(path.clone());
                    (*rng.pick(saves)).to_owned()
                }
                _ => continue,
            };
            script += &format!("f={dir}/{path}; {line}\n");
        }
        let status = self.case.sh_ok(&format!("{script}boltfs status --json {dir}"));
        let status: Value = serde_json::from_slice(&status.stdout).unwrap();
        // The status of mounts is a list.
        let changes = status.get(0).unwrap_or(&status)["changes"].as_array().unwrap().iter();
        let listed = changes.map(|change| change["path"].as_str().unwrap().to_owned()).collect();
        assert_eq!(listed, differences(&self.base, &self.files), "{script}");
        listed
    }

    /// Returns `theirs` with the `listed` changes that do not conflict, and the number of the others.
    fn merge(&self, listed: &BTreeSet<String>, theirs: &Values) -> (Values, usize) {
        let (mut merged, mut conflicts) = (theirs.clone(), 0);
        for path in listed {
            let ours = self.files.get(path);
            if ![self.base.get(path), ours].contains(&theirs.get(path)) {
                conflicts += 1;
            } else if let Some(value) = ours {
                merged.insert(path.clone(), value.clone());
            } else {
                merged.remove(path);
            }
        }
        (merged, conflicts)
    }

    /// Counts the keys that the database has changed, and whose files were only saved.
    fn count_traps(&self, listed: &BTreeSet<String>, theirs: &Values) -> usize {
        (&self.saved - listed).intersection(&differences(&self.base, theirs)).count()
    }
}

fn differences(a: &Values, b: &Values) -> BTreeSet<String> {
    a.keys().chain(b.keys()).filter(|path| a.get(*path) != b.get(*path)).cloned().collect()
}

/// Returns the paths of which `apply` has warned that they differ from their files.
fn named_as_different(output: &Output) -> BTreeSet<String> {
    let warnings = output.stderr.lines().filter(|line| line.contains(" differs from "));
    let words = warnings.flat_map(|line| line.split([' ', ',']));
    words.filter(|word| word.contains("/k")).map(str::to_owned).collect()
}

// Proves U4, U110, U111.
#[test]
fn an_export_lives_through_applies_writes_and_undos() {
    let (mut traps, mut undos) = (0, 0);
    seeded(0x79a0_0001, 30, |_, rng| {
        let mut world = World::new(rng);
        let buckets = *rng.pick(&["", "json python text"]);
        let export = format!("rm -rf files; boltfs export db files {buckets}");
        world.start(&export);
        for _ in 0..6 {
            let listed = world.edit(rng, "files");
            if !rng.one_in(4) {
                world.write_by_bbolt(rng, 2);
            }
            let theirs = world.stored();
            let (merged, conflicts) = world.merge(&listed, &theirs);
            let output = world.case.boltfs(&["apply", "--merge", "--strict", "files"]);
            assert_eq!(output.is_success(), conflicts == 0, "{output}");
            if conflicts > 0 {
                assert_eq!(world.stored(), theirs, "{output}");
                world.start(&export);
                continue;
            }
            assert_eq!(world.stored(), merged, "{output}");
            assert_eq!(named_as_different(&output), differences(&merged, &world.files), "{output}");
            traps += world.count_traps(&listed, &theirs);
            world.base = world.files.clone();
            if let Some((_, rest)) = output.stderr.split_once("committed transaction ")
                && rng.one_in(3)
            {
                let txid = rest.split(' ').next().unwrap();
                let output =
                    world.case.sh_ok(&format!("boltfs undo db {txid}; boltfs apply files"));
                assert_eq!(world.stored(), theirs, "{output}");
                assert_eq!(named_as_different(&output), differences(&theirs, &world.files));
                undos += 1;
            }
        }
    });
    assert_floor("saved files with a newer value", traps, Floor { quick: 2, full: 60 });
    assert_floor("undos", undos, Floor { quick: 1, full: 20 });
}

// Proves U110, T101.
#[cfg(feature = "mount")]
#[test]
fn a_mount_and_a_partial_recovery_store_only_the_listed_changes() {
    let mut traps = 0;
    seeded(0x79b0_0001, 30, |_, rng| {
        let mut world = World::new(rng);
        world.start("boltfs db mnt");
        world.edit(rng, "mnt");
        world.case.sh_ok("boltfs umount --strict mnt");
        assert_eq!(world.stored(), world.files);

        world.start("boltfs db mnt");
        if rng.one_in(2) {
            world.edit(rng, "mnt");
            world.case.sh_ok("boltfs commit --strict mnt");
            world.base = world.files.clone();
        }
        let listed = world.edit(rng, "mnt");
        world.case.kill();
        assert_eq!(world.stored(), world.base);
        world.write_by_bbolt(rng, 8);
        let theirs = world.stored();
        let output = world.case.sh_ok("boltfs --recover-partial db mnt; boltfs umount mnt");
        assert_eq!(world.stored(), world.merge(&listed, &theirs).0, "{output}");
        traps += world.count_traps(&listed, &theirs);
    });
    assert_floor("saved files with a newer value", traps, Floor { quick: 1, full: 20 });
}

// Proves U110.
#[test]
fn a_merge_of_etcd_keys_touches_only_the_listed_keys() {
    let case = Case::cluster();
    let output = case.sh_ok(
        "for key in /t/dir/old /t/leaf /t/gone/x; do printf old | boltfs put -p db $key; done
         boltfs export --etcd db out
         rm -r out/t/dir out/t/gone
         printf file >out/t/gone
         mv out/t/leaf out/t/leaf%; mkdir out/t/leaf; printf mine >out/t/leaf/x
         for key in /t/dir/new /t/leaf; do printf theirs | boltfs put db $key; done
         printf mine >out/t/leaf%
         not boltfs apply --merge out
         printf old >out/t/leaf%
         boltfs apply --merge out
         boltfs grep db . .etcd/t | sort",
    );
    let expected = ["dir/new:theirs", "gone:file", "leaf%:theirs", "leaf/x:mine"];
    assert_eq!(output.text(), expected.map(|line| format!(".etcd/t/{line}\n")).concat());
}

// Proves U4, U110.
#[test]
fn a_merge_keeps_a_new_key_at_a_deleted_bucket_and_a_higher_sequence() {
    let case = Case::rich();
    case.sh_ok(
        "boltfs export db out
         mv out/c/deep deep; boltfs rm -r db c/deep; printf theirs | boltfs put db c/deep
         not boltfs apply --merge out
         mv deep out/c/deep
         cp -a out/d out/new; printf mine >out/new/k
         boltfs mkdir db new; boltfs sequence db new 7
         boltfs apply --merge out",
    );
    assert_eq!(case.value("c", "deep").as_deref(), Some("theirs"));
    assert_eq!(case.content().bucket(&[b"new".to_vec()]).unwrap().seq, 7);
}

// Proves U110.
#[test]
fn a_copy_keeps_its_listed_bytes_if_the_database_has_lost_the_original() {
    let case = Case::new();
    fs::write(case.join("message"), b"\n\x03one\x10\x01").unwrap();
    case.sh_ok(
        "boltfs put -p db servers/a message
         boltfs export --values all db out
         cp out/servers/a out/b
         boltfs rm db servers/a
         boltfs apply --merge --strict out",
    );
    assert_eq!(case.value("b", "a").as_deref(), Some("\n\x03one\x10\x01"));
}

// Proves U111.
#[test]
fn a_partial_export_names_an_undone_bucket_beside_the_exported_ones() {
    let output = Case::rich().with_undo_records().sh_ok(
        "boltfs export db out c/deep
         mkdir out/c/keys; printf mine >out/c/keys/k
         boltfs apply out; boltfs undo db 3; boltfs rm db b/text; boltfs apply out",
    );
    assert_eq!(named_as_different(&output), ["c/keys/", "c/keys/k"].map(String::from).into());
    assert!(!output.stderr.contains("b/text"), "{output}");
}
