//! An export or an apply that is ended by a signal.

use std::fs;

use crate::common::case::{Case, signal};
use crate::common::rng::seeded;
use crate::common::round_trip::round_trip;
use crate::common::steps::{at_each_step, stopped_at};
use crate::common::tree::{Node, Tree};

/// The content of the database would lie there, and nobody would know.
// Proves U3.
#[test]
fn an_interrupted_export_leaves_nothing() {
    for (call, name) in [("mkdir", "INT"), ("pwrite64", "TERM"), ("write", "HUP")] {
        for number in 1.. {
            let case = Case::rich();
            let (export, stopped) = stopped_at(&case, call, number, "export db out");
            if let Some(pid) = &stopped {
                signal(name, pid);
                signal("CONT", pid);
            }
            let (status, said) = export.end();
            let what = format!("{call} {number}: {status} {said}");
            let left = fs::read_dir(case.dir()).expect("it is there").flatten();
            let left =
                left.filter(|entry| entry.file_name().as_encoded_bytes().starts_with(b"out"));
            assert_eq!(left.count(), usize::from(status == 0), "{what}");
            if stopped.is_none() {
                assert!(status == 0 && number > 1, "{what}");
                break;
            }
            let is_told = said.contains("out was not created: interrupted by SIG");
            assert!(status != 1 || is_told, "{what}");
        }
    }
}

/// Whenever an apply is killed or fails, the next one commits what the directory has then.
// Proves U5.
#[test]
fn an_edit_that_is_taken_back_after_an_interrupted_apply_is_one() {
    let case = Case::rich();
    let before = fs::read(case.db()).expect("it is there");
    let content = case.content();
    case.sh(
        "boltfs export db out; echo two > out/b/text; mv out/c out/d/c
             rm out/b/binary; mkdir out/b/binary; cp -a out kept",
    )
    .expect_success();
    let out = case.join("out");
    let command = [env!("CARGO_BIN_EXE_boltfs"), "apply", out.to_str().unwrap()];
    for others in ["", "boltfs put db d/theirs <(echo x); boltfs rm db b/line"] {
        let mut refused = 0;
        let steps = at_each_step(&command, |step| {
            let lines = format!(
                "printf 'some text' > out/b/text; mv out/d/c out/c; {others}
                 boltfs apply --merge out; boltfs apply --merge out"
            );
            let output = case.sh(&lines);
            // Where the directory's disk fails, nobody knows what others have changed.
            let is_refused = output.stderr.contains("it is unknown which of them");
            assert!(
                output.is_success() || is_refused && !step.is_kill,
                "{step:?}: {output}"
            );
            refused += u32::from(is_refused);
            let mut wanted = content.clone();
            let made = Node::Bucket(Tree::default());
            let bucket = |name: &[u8]| [name.to_vec()];
            let b = wanted.bucket_mut(&bucket(b"b")).unwrap();
            b.nodes.insert(b"binary".to_vec(), made);
            if !others.is_empty() {
                b.nodes.remove(&b"line"[..]);
                let theirs = Node::Value(b"x\n".to_vec());
                let d = wanted.bucket_mut(&bucket(b"d")).unwrap();
                d.nodes.insert(b"theirs".to_vec(), theirs);
            }
            if !is_refused {
                wanted.assert_same(&case.content(), &format!("{step:?}"));
            }
            fs::write(case.db(), &before).expect("it can be put back");
            case.sh("rm -r out; cp -a kept out").expect_success();
        });
        assert!(steps > 8 && refused < 5, "{steps} {refused}");
    }
}

/// Edits of any kind, applies that are killed anywhere, and another program beside them.
// Proves U5.
#[test]
fn nothing_is_lost_on_the_way_to_files_and_back() {
    let mut ends = [0; 2];
    seeded(8, |_, rng| {
        let [killed, refused] = round_trip(rng, 3);
        ends = [ends[0] + killed, ends[1] + refused];
    });
    eprintln!("{} applies were killed, {} refused", ends[0], ends[1]);
}
