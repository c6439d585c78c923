//! `boltfs export` and `boltfs apply`: editing a database as a directory of plain files.

mod concurrent_saves;
mod deleted_data;
mod directory_replacement;
mod durability;
mod foreign_files;
mod full_disk;
mod git;
mod interruption;
mod listed_changes;
// Quick tier: needs bbolt.
mod merge;
mod partial_export;
mod refusals;
mod sequence;
mod status;

use std::fs;

use crate::common::Oracle;
use crate::common::case::{Case, assert_failed};
use crate::common::process::needs_root;
use crate::common::steps::at_each_step;
use crate::ops::assert_refused;

// Proves U3.
#[cfg(feature = "mount")]
#[test]
#[ignore = "slow: scripts/test --all"]
fn an_export_equals_a_mount() {
    let mut exported = 0;
    for fixture in crate::common::Fixture::of_class("healthy") {
        let case = Case::of_fixture(fixture.name());
        let before = fs::read(case.db()).unwrap();
        let output = case.sh("boltfs -r db mnt
             boltfs export db out
             diff -r mnt out -x .boltfs
             boltfs umount mnt
             boltfs apply out");
        let stderr = output.expect_success().stderr;
        assert!(stderr.contains("nothing to commit"), "{}: {stderr}", fixture.name());
        assert!(fs::read(case.db()).unwrap() == before, "{}", fixture.name());
        exported += 1;
    }
    assert!(exported > 20, "{exported}");
}

/// The same commands in a mount and in an exported directory result in the same database.
// Proves U3.
#[cfg(feature = "mount")]
#[test]
fn apply_commits_the_same_as_a_mount() {
    let edits = r"sed -i s/a/b/g b/json b/text
        echo appended >> b/line
        printf '\n' >> b/binary
        touch b/empty
        cp b/json c/copy
        mv b/text c/deep/moved
        rm c/deep/k
        rm -r d
        mkdir -p new/inside
        jq -n '{a: [1, 2]}' > new/inside/key
        vim -es +wq b/line";
    let case = Case::rich();
    let output = case.sh(&format!(
        "cp db other
         boltfs export db out
         (cd out; {edits})
         boltfs apply out 2> applied
         boltfs other mnt
         (cd mnt; {edits})
         boltfs umount mnt 2> committed
         diff <(sed 's, to db:,,' applied) <(sed 's, to /.*/other:,,' committed)
         boltfs apply out"
    ));
    let stderr = output.expect_success().stderr;
    assert!(stderr.contains("nothing to commit"), "{stderr}");
    let oracle = Oracle::shared();
    oracle.assert_sound(&case.join("other"));
    let other = oracle.dump(&case.join("other")).unwrap();
    assert!(other.nodes.contains_key(&b"new"[..]));
    case.content().assert_same(&other, "the directory and the mount");
}

// Proves U4, T14.
#[test]
fn invalid_exports_and_applies_are_refused() {
    let case = Case::rich();
    case.sh_ok("boltfs export db out; mkdir plain");
    assert_refused(&case, "export db out", "exists already");
    assert_refused(&case, "apply plain", "not created by boltfs export");
    case.sh_ok("ln -s x out/b/link");
    assert_refused(&case, "apply out", "neither a file nor a directory");
    case.sh_ok("rm out/b/link; echo x > out/top");
    assert_refused(&case, "apply out", "only buckets");
}

// Proves T14.
#[test]
fn a_dry_run_of_apply_changes_nothing() {
    let case = Case::rich();
    let before = fs::read(case.db()).unwrap();
    case.sh_ok("boltfs export db out; rm out/b/text");
    let output = case.boltfs(&["apply", "-n", "out"]).expect_success();
    assert_eq!(output.text(), "deleted b/text\n");
    assert!(fs::read(case.db()).unwrap() == before);
}

// Proves U4.
#[test]
fn apply_is_refused_if_the_database_has_other_changes() {
    let case = Case::rich();
    case.sh_ok("boltfs export db out; rm out/b/text");
    case.sh_ok("boltfs rm db b/line");
    assert_refused(&case, "apply out", "changed since the export");
    // The same change on both sides is not a conflict.
    case.sh_ok("boltfs rm db b/text; rm out/b/line; boltfs apply out");
}

// Proves U4.
#[test]
fn apply_refuses_another_users_directory_as_root() {
    needs_root!();
    let case = Case::rich();
    let before = fs::read(case.db()).unwrap();
    case.sh_ok(
        "boltfs export db out
         rm out/b/text
         chown 4321 out/.boltfs/origin",
    );
    let output = case.boltfs(&["apply", "out"]);
    assert_failed(&output, 1, "was exported by user 4321");
    assert!(fs::read(case.db()).unwrap() == before);
    // Follow the advice of the message.
    case.sh_ok("chown -R 0 out/.boltfs; boltfs apply out");
    assert_eq!(case.value("b", "text"), None);
}

/// Following the link would modify another database.
// Proves U4.
#[test]
fn a_symlink_in_place_of_the_base_copy_is_refused() {
    let case = Case::rich();
    case.sh_ok(
        "boltfs export db out
         cp db other
         rm out/b/text
         ln -sf ../../other out/.boltfs/base",
    );
    assert_refused(&case, "apply out", "is a symbolic link");
    case.sh_ok("cmp db other");
}

#[test]
fn the_database_can_be_renamed() {
    let case = Case::rich();
    case.sh_ok("boltfs export db out; mv db new; rm out/b/text");
    assert_failed(&case.boltfs(&["apply", "out"]), 1, "--database");
    case.sh_ok("boltfs apply --database new out");
    assert_failed(&case.sh("boltfs cat new b/text"), 1, "has no b/text");

    // The directory remembers the new name.
    case.sh_ok("rm out/b/line; boltfs apply out");
    assert_failed(&case.sh("boltfs cat new b/line"), 1, "has no b/line");
}

#[test]
fn an_unreadable_directory_is_reported_as_root() {
    needs_root!();
    let case = Case::rich();
    let as_user = crate::common::process::as_ordinary_user();
    let output = case.sh(&format!(
        "chmod 755 .
         boltfs export db out
         {as_user} \"$boltfs\" apply out"
    ));
    assert_failed(&output, 1, "out cannot be read: Permission denied");
}

#[test]
fn two_exports_do_not_write_to_one_directory() {
    let case = Case::rich();
    let output = case.sh("mkdir out.boltfs-partial; flock out.boltfs-partial boltfs export db out");
    assert_failed(&output, 1, "another process is writing ");
    case.sh_ok("boltfs export db out; [ ! -e out.boltfs-partial ]");
}

/// Other users may have write access to the directory.
#[test]
fn a_planted_link_is_not_followed() {
    let case = Case::rich();
    case.sh_ok(
        "boltfs export db out
         echo mine > other
         ln -s ../../other out/.boltfs/origin.new
         ln -s ../../other out/.boltfs/buckets.new
         rm out/b/text
         boltfs apply out
         [ $(cat other) = mine ]
         boltfs apply out",
    );
    assert_eq!(case.value("b", "text"), None);
}

// Proves U3.
#[test]
#[ignore = "slow: scripts/test --all"]
fn an_interrupted_export_or_apply_is_atomic() {
    let case = Case::rich();
    let db = case.db();
    let before = fs::read(&db).unwrap();
    let out = case.join("out");
    let db = db.to_str().unwrap();
    let out = out.to_str().unwrap();
    let boltfs = env!("CARGO_BIN_EXE_boltfs");
    let steps = at_each_step(&[boltfs, "export", db, out], |step| {
        if case.join("out").exists() {
            case.sh_ok("boltfs apply out; rm -r out");
        }
        assert!(fs::read(case.db()).unwrap() == before, "{step:?}");
    });
    assert!(steps > 2, "{steps}");

    case.sh_ok(
        "boltfs export db out
         rm out/b/text
         rm -r out/c
         cp -r out kept",
    );
    let steps = at_each_step(&[boltfs, "apply", out], |step| {
        Oracle::shared().assert_sound(&case.db());
        let has_key = case.value("b", "text").is_some();
        let has_bucket = case.content().nodes.contains_key(&b"c"[..]);
        assert_eq!(has_key, has_bucket, "{step:?}");
        // The next apply commits the changes, or recognizes that they are committed.
        case.boltfs(&["apply", "out"]).expect_success();
        assert_eq!(case.value("b", "text"), None, "{step:?}");
        fs::write(case.db(), &before).unwrap();
        case.sh_ok("rm -r out; cp -r kept out");
    });
    assert!(steps > 4, "{steps}");
}

/// Changes of different keys are merged. A conflict is refused, and loses nothing.
// Proves U4.
#[test]
fn merge_combines_changes_that_do_not_conflict() {
    let case = Case::rich();
    case.sh_ok(
        "boltfs export db out
         echo ours > out/b/text
         echo ours > out/b/new
         rm -r out/d
         rm out/c/deep/k
         mkdir out/c/deep/k
         echo theirs | boltfs put db b/line
         echo theirs | boltfs put db c/new
         boltfs rm db b/binary",
    );
    assert_refused(&case, "apply out", "changed since the export");
    let merged = case.boltfs(&["apply", "--merge", "out"]).expect_success();
    assert!(merged.stderr.contains("1 key added, 1 changed"), "{merged}");
    let deep = [b"c".to_vec(), b"deep".to_vec(), b"k".to_vec()];
    assert!(case.content().bucket(&deep).is_some(), "{merged}");
    let value = |key| case.value("b", key);
    // The trailing newline of `echo` is stripped, as in a mount.
    assert_eq!(value("text").as_deref(), Some("ours"));
    assert_eq!(value("line").as_deref(), Some("theirs\n"));
    assert_eq!(value("binary"), None);
    assert_eq!(case.value("c", "new").as_deref(), Some("theirs\n"));

    // The directory still has the old values of the keys that changed in the database.
    case.sh_ok("echo ours > out/b/line; rm -r out/c");
    assert_refused(&case, "apply out", "b/line");
    assert_refused(&case, "apply --merge out", "conflicting changes: b/line, c/");
    case.sh_ok(
        "boltfs cat db b/line > out/b/line
         mkdir -p out/c/deep/k
         boltfs apply --merge out",
    );
    assert_eq!(value("line").as_deref(), Some("theirs\n"));
}

/// A moved bucket keeps its sequence, and the keys whose file names are truncated.
// Proves U35.
#[test]
fn moving_a_directory_moves_the_bucket() {
    let case = Case::rich();
    let long = "k".repeat(300);
    let mut tree = case.content();
    let value = crate::common::tree::Node::Value(b"long".to_vec());
    tree.bucket_mut(&[b"c".to_vec()]).unwrap().seq = 41;
    let deep = tree.bucket_mut(&[b"c".to_vec(), b"deep".to_vec()]).unwrap();
    deep.nodes.insert(long.clone().into_bytes(), value);
    deep.seq = 42;
    fs::remove_file(case.db()).unwrap();
    Oracle::shared().create(&case.db(), &tree, Default::default()).unwrap();
    let output = case.sh("boltfs export db out
         mkdir out/new
         mv out/c/deep out/new/moved
         # Swap b and c.
         mv out/b out/t
         mv out/c out/b
         mv out/t out/c
         boltfs status out
         boltfs apply out
         boltfs apply out");
    let output = output.expect_success();
    assert!(output.text().contains("from c/deep/"), "{output}");
    assert!(output.stderr.contains("nothing to commit"), "{output}");
    let content = case.content();
    let sequence = |path: &[&str]| {
        let path: Vec<_> = path.iter().map(|name| name.as_bytes().to_vec()).collect();
        content.bucket(&path).unwrap().seq
    };
    assert_eq!((sequence(&["b"]), sequence(&["new", "moved"])), (41, 42));
    let moved = [b"new".to_vec(), b"moved".to_vec()];
    assert_eq!(content.value(&moved, long.as_bytes()), Some(&b"long"[..]));
    assert_eq!(content.nodes.len(), 4);
}

/// Changes are detected by timestamps. That must work right after the export, and when the
/// modification time is reset.
// Proves U3.
#[test]
fn edits_are_detected_despite_equal_timestamps() {
    let case = Case::rich();
    // Several rounds make it likely that an edit falls into the same clock tick as its export.
    for _ in 0..10 {
        let output = case.sh("boltfs export db out
             printf 'SOME text' > out/b/text
             cp -p out/b/line saved
             sed -i s/one/two/ out/b/line
             touch -r saved out/b/line
             boltfs status out
             rm -r out");
        let status = output.expect_success().text();
        assert_eq!(status.matches("changed").count(), 2, "{status}");
        assert!(status.contains("changed  b/line"), "{status}");
        assert!(status.contains("changed  b/text"), "{status}");
    }
}

#[test]
fn mount_commands_on_an_exported_directory_suggest_apply() {
    let case = Case::rich();
    case.sh_ok("boltfs export db out");
    for command in ["commit", "discard", "umount"] {
        let output = case.boltfs(&[command, "out"]);
        assert_failed(&output, 1, "boltfs apply out\n");
    }
}

/// Restoring `.boltfs` simulates an apply that was killed after its commit.
#[test]
fn a_moved_bucket_that_is_committed_is_not_moved_again() {
    let case = Case::rich();
    let output = case.sh("boltfs export db out
         cp -r out/.boltfs before
         mv out/c out/moved
         rm out/b/line
         boltfs apply out
         rm -r out/.boltfs
         cp -r before out/.boltfs
         boltfs apply out
         boltfs apply out");
    let stderr = output.expect_success().stderr;
    assert_eq!(stderr.matches("nothing to commit").count(), 2, "{stderr}");
}

#[test]
fn a_database_change_inside_a_moved_bucket_is_a_conflict() {
    let case = Case::rich();
    case.sh_ok(
        "boltfs export db out
         mv out/c out/moved
         echo ours > out/moved/deep/k
         echo theirs | boltfs put db c/deep/k",
    );
    assert_refused(&case, "apply --merge out", "conflicting changes: c/");
    let content = case.content();
    let value = content.value(&[b"c".to_vec(), b"deep".to_vec()], b"k");
    assert!(value.is_some_and(|value| value.starts_with(b"theirs")));
}

/// The injected EEXIST simulates a case-insensitive file system, as on macOS or Windows.
#[test]
fn colliding_file_names_are_reported() {
    let case = Case::rich();
    let output =
        case.sh("strace -qq -o trace -e inject=mkdir:error=EEXIST:when=3 boltfs export db out");
    assert_failed(&output, 1, "two names collide");
    assert!(!case.join("out").exists());
    assert!(!case.join("out.boltfs-partial").exists());
}
