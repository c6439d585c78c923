//! Every command, on a database whose storage version is newer than the tested ones: each warns,
//! and none writes without `--force`.

use super::Expected::{Copies, OmitsWal, OpensNoDatabase, Prints, Serves};
use super::TABLE;
use crate::datadir::{ALL_KEYS, killed_etcd};
use crate::etcd::support::assert_contains;
use crate::etcd::support::data_dirs::DataDirs;

const WARNING: &str = "storage version 3.9 is newer";
const REFUSAL: &str = "use a newer boltfs";

/// Wraps each call of boltfs: notes its messages and any write without `--force` in `calls`, and
/// follows the advice of a refusal. A mount has had its `--force` before it commits.
const WRAPPER: &str = r#"
    state() {
        cksum {d,new}/member/snap/db 2>&1 || true
        ls d
    }
    boltfs() {
        local before=$(state) status=0
        # A second attempt needs the same input.
        cat >input
        command boltfs "$@" <input 2>errors || status=$?
        tee -a calls <errors >&2
        case "$*" in
            commit* | umount* | *--force*) return $status ;;
        esac
        if [ "$before" != "$(state)" ]; then
            echo "unguarded: $*" >>calls
        fi
        grep -q 'use a newer boltfs' errors || return $status

        # The command was refused, so it must have failed without creating its output.
        if [ $status = 0 ] || [ -e out ]; then
            echo "unguarded: $*" >>calls
        fi
        if [ "$1" = d ]; then
            # The arguments of a mount may end with `-- COMMAND`.
            command boltfs --force "$@" <input
        else
            command boltfs "$@" --force <input
        fi
    }
"#;

fn with_storage_version(version: &str) -> DataDirs {
    let dirs = killed_etcd(&[]);
    dirs.sh(&format!(
        "for file in alone.db before.db; do
             printf {version} | boltfs put $file meta/storageVersion
         done
         cp alone.db d/member/snap/db"
    ));
    dirs
}

// Proves K72.
#[test]
#[ignore = "slow: scripts/test --all"]
fn every_command_warns_and_only_a_forced_one_writes() {
    let dirs = with_storage_version("3.9.0");
    dirs.sh("mv d killed");
    // `undo` refuses every data directory. The next test tries it on a file.
    let rows = TABLE.iter().filter(|(command, lines, _)| !lines.is_empty() && *command != "undo");
    for (command, lines, expected) in rows {
        println!("{lines}");
        let fresh = "rm -rf d new out files calls; cp -a --sparse=always killed d";
        let report = dirs.sh(&format!("{fresh}; {WRAPPER} {lines}"));
        let calls = dirs.sh("cat calls");
        assert_contains(&calls, WARNING);
        assert!(!calls.contains("unguarded"), "{calls}");
        if lines.contains("--output") && *command != "repair" {
            assert_contains(&calls, REFUSAL);
        }
        match expected {
            Prints(words) => assert_contains(&report, words),
            Copies(path) | Serves(path) => {
                let found = dirs.sh(&format!("boltfs etcd get {path} -o keys 2>/dev/null"));
                assert!(found.lines().eq(ALL_KEYS), "{lines}: {found}");
            }
            OmitsWal | OpensNoDatabase => {}
        }
    }
}

// Proves K72.
#[test]
fn files_dry_runs_and_repairs_are_guarded_too() {
    let dirs = with_storage_version("4.0.0");
    let report = dirs.sh("boltfs rm alone.db .etcd/old/1 --dry-run");
    assert_contains(&report, "without --dry-run this is refused");
    assert_contains(&dirs.refused("boltfs rm alone.db .etcd/old/1"), REFUSAL);
    dirs.sh("boltfs alone.db -o force -- sh -c 'rm $BOLTFS_MOUNT/.etcd/old/1'");
    assert_eq!(dirs.sh("boltfs etcd get alone.db -o keys 2>/dev/null"), "/old/2\n");
    let undo = dirs.sh("boltfs undo alone.db 2>&1 | sed -n 's/.*to undo them: //p'");
    assert_contains(&dirs.refused(undo.trim_end()), REFUSAL);
    dirs.sh(&format!("{} --force; boltfs cat alone.db /old/1", undo.trim_end()));

    dirs.sh(": >$(ls d/member/wal/*.wal)");
    assert_contains(&dirs.refused("boltfs check d"), "storage version 4.0");
    assert_contains(&dirs.refused("boltfs repair d"), REFUSAL);
    assert!(dirs.backups().is_empty());
    dirs.refused("boltfs repair d --force");
    assert_eq!(dirs.backups().len(), 1);
}
