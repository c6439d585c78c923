//! Exports and applies that are interrupted by a signal or an I/O error.

use std::fs;

use crate::common::case::{Case, signal};
use crate::common::rng::{Floor, assert_floor, seeded};
use crate::common::round_trip::round_trip;
use crate::common::steps::{at_each_step, stopped_at};
use crate::common::tree::{Node, Tree};

/// A partial directory would hold the content of the database without the user's knowledge.
// Proves U3.
#[test]
#[ignore = "slow: scripts/test --all"]
fn an_interrupted_export_leaves_nothing() {
    for (call, name) in [("mkdir", "INT"), ("pwrite64", "TERM"), ("write", "HUP")] {
        for number in 1.. {
            let case = Case::rich();
            let (export, stopped) = stopped_at(&case, call, number, "export db out");
            if let Some(pid) = &stopped {
                signal(name, pid);
                signal("CONT", pid);
            }
            let (status, stderr) = export.end();
            let what = format!("{call} {number}: {status} {stderr}");
            let outputs = fs::read_dir(case.dir())
                .unwrap()
                .flatten()
                .filter(|entry| entry.file_name().as_encoded_bytes().starts_with(b"out"));
            assert_eq!(outputs.count(), usize::from(status == 0), "{what}");
            if stopped.is_none() {
                assert!(status == 0 && number > 1, "{what}");
                break;
            }
            let is_reported = stderr.contains("out was not created: interrupted by SIG");
            assert!(status != 1 || is_reported, "{what}");
        }
    }
}

/// Wherever an apply is killed or fails, the next one commits the current content of the directory.
// Proves U5.
#[test]
#[ignore = "slow: scripts/test --all"]
fn an_edit_reverted_after_an_interrupted_apply_is_committed() {
    let case = Case::rich();
    let before = fs::read(case.db()).unwrap();
    let content = case.content();
    case.sh_ok(
        "boltfs export db out
         echo two > out/b/text
         mv out/c out/d/c
         rm out/b/binary
         mkdir out/b/binary
         cp -a out kept",
    );
    let out = case.join("out");
    let command = [env!("CARGO_BIN_EXE_boltfs"), "apply", out.to_str().unwrap()];
    for external_edits in ["", "boltfs put db d/theirs <(echo x); boltfs rm db b/line"] {
        let mut refused = 0;
        let steps = at_each_step(&command, |step| {
            let lines = format!(
                "printf 'some text' > out/b/text
                 mv out/d/c out/c
                 {external_edits}
                 boltfs apply --merge out
                 boltfs apply --merge out"
            );
            let output = case.sh(&lines);
            // After an I/O error in the directory, apply cannot tell its own changes from external
            // ones.
            let is_refused = output.stderr.contains("it is unknown whether that apply");
            assert!(output.is_success() || is_refused && !step.is_kill, "{step:?}: {output}");
            refused += u32::from(is_refused);
            let mut expected = content.clone();
            let empty = Node::Bucket(Tree::default());
            let bucket = |name: &[u8]| [name.to_vec()];
            let b = expected.bucket_mut(&bucket(b"b")).unwrap();
            b.nodes.insert(b"binary".to_vec(), empty);
            if !external_edits.is_empty() {
                b.nodes.remove(&b"line"[..]);
                let theirs = Node::Value(b"x\n".to_vec());
                let d = expected.bucket_mut(&bucket(b"d")).unwrap();
                d.nodes.insert(b"theirs".to_vec(), theirs);
            }
            if !is_refused {
                expected.assert_same(&case.content(), &format!("{step:?}"));
            }
            fs::write(case.db(), &before).unwrap();
            case.sh_ok("rm -r out; cp -a kept out");
        });
        assert!(steps > 8 && refused < 5, "{steps} {refused}");
    }
}

/// Runs random edits and randomly killed applies, while another program changes the database.
// Proves U5.
#[test]
fn random_round_trips_lose_nothing() {
    const ROUNDS: usize = 3;
    let mut total_killed = 0;
    let mut total_refused = 0;
    let mut rounds = 0;
    seeded(0xe5c7_0487_4847, 8, |_, rng| {
        let [killed, refused] = round_trip(rng, ROUNDS);
        rounds += ROUNDS;
        total_killed += killed;
        total_refused += refused;
    });
    assert_floor("killed applies", total_killed, Floor { quick: 1, full: 6 });
    assert_floor(
        "applies that were not refused",
        rounds - total_refused,
        Floor { quick: 1, full: 13 },
    );
}
