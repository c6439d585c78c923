//! The note on the buckets that a commit has emptied.

use crate::common::case::Case;

/// Returns a case whose bucket `nK` has K keys, for K from 1 to 5. `outer` has two buckets.
fn with_buckets() -> Case {
    let case = Case::new().with_undo_records();
    case.sh_ok(
        r#"{ for n in {1..5}; do seq -f '{"path":"n'$n'/%.0f","text":"x"}' $n; done
             printf '{"path":"outer/%s","text":"x"}\n' a/1 a/2 b/1; } | boltfs load db"#,
    );
    case
}

/// Runs `script`, and returns its notes on emptied buckets.
fn notes_of(case: &Case, script: &str) -> Vec<String> {
    let report = case.sh_ok(script).stderr;
    let notes = report.lines().filter_map(|line| line.strip_prefix("note: "));
    notes.filter(|note| note.contains(" entries)")).map(str::to_owned).collect()
}

#[test]
fn a_bucket_counts_if_it_remains_empty_and_has_lost_two_entries() {
    for (script, expected) in [
        ("boltfs rm --glob db 'n2/*'", "emptied n2/ (all 2 entries)"),
        ("boltfs rm --glob -n db 'n2/*'", "would empty n2/ (all 2 entries)"),
        ("boltfs ls db outer/a | boltfs rm db --files-from -", "emptied outer/a/ (all 2 entries)"),
        ("boltfs rm --glob -r db 'outer/*'", "emptied outer/ (all 2 entries)"),
        (
            "boltfs rm --glob db 'n*/*'",
            "emptied n5/ (all 5 entries), n4/ (all 4 entries), n3/ (all 3 entries), and 1 more",
        ),
        ("boltfs rm db n1/1", ""),
        ("boltfs rm db n3/1 n3/2", ""),
        ("boltfs rm -r db n5", ""),
        // The undo removes the keys of transaction 5.
        (
            r#"boltfs mkdir db e; printf '{"path":"e/%s","text":"x"}\n' 1 2 | boltfs load db; boltfs undo db 5"#,
            "",
        ),
    ] {
        assert_eq!(notes_of(&with_buckets(), script).join("\n"), expected, "{script}");
    }
}

#[test]
fn a_bucket_of_etcd_gets_no_note() {
    let notes = notes_of(&Case::cluster(), "boltfs rm --force db 'members/*'");
    assert!(notes.is_empty(), "{notes:?}");
}

#[cfg(feature = "mount")]
#[test]
fn a_later_commit_of_the_mount_does_not_repeat_the_note() {
    let script = "boltfs db mnt; rm mnt/n3/*; boltfs commit mnt
                  echo x >mnt/n3/new; boltfs commit mnt
                  rm mnt/n3/new mnt/n2/*; boltfs umount mnt";
    let notes = notes_of(&with_buckets(), script);
    assert_eq!(notes, ["emptied n3/ (all 3 entries)", "emptied n2/ (all 2 entries)"]);
}
