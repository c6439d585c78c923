//! The command after an unmount that does not wait: it gets the committed state, or fails. Where
//! boltfs cannot ensure that, the edits still exist afterwards.

mod snapshot;
mod spare_copy;

use std::path::Path;

use super::ordinary_user::FUSE_FOR_EVERYONE;
use crate::common::case::{Case, assert_failed};
use crate::common::mount::BARRIER;
use crate::common::oracle::{self, Oracle};
use crate::common::process::{Output, needs_root};
use crate::common::tier::is_full;

/// An edit whose commit grows the file.
const EDIT: &str = "mkdir mnt/new; seq 40000 >mnt/new/key";

/// Mounts in the foreground with `$options`, as `$user`, and makes the edit.
fn mount_and_edit() -> String {
    format!(
        "${{user-}} ${{program-boltfs}} -f ${{options-}} db mnt 2>report &
         daemon=$!
         until ${{user-}} ${{program-boltfs}} status mnt &>/dev/null; do sleep 0.02; done
         ${{user-}} sh -ec '{EDIT}'"
    )
}

/// Runs `lines` while the commit after `fusermount3 -u` is held.
#[track_caller]
fn during_commit(case: &Case, before: &str, lines: &str) -> Output {
    let mount = mount_and_edit();
    case.sh(&format!(
        "{BARRIER}{before}\n{mount}; hold_commit; fusermount3 -u mnt; await_commit\n{lines}"
    ))
}

/// Returns true if bbolt finds the edit in `file`. Asserts that bbolt's check passes.
#[track_caller]
fn has_edit(file: &Path) -> bool {
    Oracle::shared().assert_sound(file);
    let content = Oracle::shared().dump(file).unwrap();
    let value = content.value(&[b"new".to_vec()], b"key");
    value.is_some_and(|value| value.starts_with(b"1\n2\n") && value.ends_with(b"\n40000\n"))
}

const ENDS: [&str; 4] = ["umount -i mnt", "umount -il mnt", "fusermount3 -u mnt", "kill $daemon"];

/// A command that people run after an unmount.
#[derive(Debug, Clone, Copy)]
struct Next {
    command: &'static str,
    /// Turns the command's result into the file `copy`.
    unpack: &'static str,
    /// The command opens the database, and then waits for its lock.
    takes_lock: bool,
    /// The command opens with `O_NONBLOCK`, and so fails on a lease.
    may_fail: bool,
}

const COPY: Next = Next { command: "", unpack: ":", takes_lock: false, may_fail: false };

const NEXT: [Next; 10] = [
    Next { command: "cp db copy", ..COPY },
    Next { command: "rsync db copy", ..COPY },
    Next { command: "sh -c 'cat db >copy'", ..COPY },
    Next { command: "gzip db", unpack: "gzip -dc db.gz >copy", may_fail: true, ..COPY },
    Next { command: "bzip2 db", unpack: "bzip2 -dc db.bz2 >copy", ..COPY },
    Next { command: "tar cf db.tar db", unpack: "tar xOf db.tar >copy", may_fail: true, ..COPY },
    Next { command: "mv db copy", ..COPY },
    Next { command: "mv db other/db", unpack: "cp other/db copy", ..COPY },
    Next { command: "./boltfs snapshot db copy", takes_lock: true, ..COPY },
    Next { command: "./bbolt compact db copy", takes_lock: true, ..COPY },
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Database {
    Plain,
    /// A plain file on which the kernel grants no lease.
    OpenElsewhere,
    EtcdSnapshot,
}

#[derive(Debug, Clone, Copy)]
struct Row {
    user: &'static str,
    database: Database,
    end: &'static str,
    next: Next,
}

impl Row {
    /// Runs the row, and returns true if its command has succeeded.
    fn run(self, case: &Case) -> bool {
        let Row { user, database, end, next: Next { command, unpack, takes_lock, .. } } = self;
        let bbolt = oracle::program().display();
        let mount = mount_and_edit();
        let other_opener = if database == Database::OpenElsewhere { "exec 9<db" } else { ":" };
        let output = case.sh_in_namespace(&format!(
            r#"{FUSE_FOR_EVERYONE}{BARRIER}
               user='{user}' program=./boltfs
               mkdir other; touch boltfs bbolt; chown -R $($user id -u) .
               mount -t tmpfs none other
               mount --bind "$boltfs" boltfs
               mount --bind "{bbolt}" bbolt
               {mount}
               {other_opener}
               hold_commit; $user {end}; await_commit
               $user {command} &
               next=$!
               waits_for_lock() {{ {takes_lock} && ls -l /proc/$next/fd | grep '/db$' >/dev/null; }}
               while test -e /proc/$next; do
                   if has_waiting_open || waits_for_lock; then break; fi
                   sleep 0.01
               done
               finish_commit || true
               if wait $next; then {unpack}; echo succeeded; fi"#
        ));
        output.expect_success().text().contains("succeeded")
    }

    fn verify(self) {
        let case = match self.database {
            Database::Plain | Database::OpenElsewhere => Case::new(),
            Database::EtcdSnapshot => Case::of_fixture("etcd-snapshot.db"),
        };
        let has_succeeded = self.run(&case);
        let report = std::fs::read_to_string(case.join("report")).unwrap();
        let context = format!("{self:?}\n{report}");
        let is_leased = self.database != Database::OpenElsewhere;
        if case.db().exists() {
            assert!(has_edit(&case.db()), "{context}");
        }
        if !has_succeeded {
            assert!(is_leased && self.next.may_fail, "{context}");
            assert!(case.db().exists(), "{context}");
            return;
        }
        if has_edit(&case.join("copy")) {
            assert!(!is_leased || !report.contains("journal"), "{context}");
            return;
        }
        assert!(!is_leased && self.next.command != "mv db copy", "a stale copy: {context}");
        // The user has only the stale copy, and follows the report.
        let rescued = report.split_whitespace().find(|word| word.contains(".rescued-"));
        match rescued {
            Some(rescued) => case.sh_ok(&format!("mv {rescued} db")),
            None => case.sh_ok(
                "grep -q 'boltfs --recover .*db' report; chown -R 0 .
                 mv copy db; boltfs --recover db mnt; boltfs umount mnt",
            ),
        };
        assert!(has_edit(&case.db()), "{context}");
    }
}

/// Verifies the rows of `database`. Below the full tier, the three databases share 40 rows, in which
/// every value of a column still meets every value of each other column.
fn verify_table(database: Database) {
    let users = ["", "setpriv --reuid=65534 --regid=65534 --clear-groups"];
    let databases = [Database::Plain, Database::OpenElsewhere, Database::EtcdSnapshot];
    for (next_index, next) in NEXT.into_iter().enumerate() {
        for (end_index, end) in ENDS.into_iter().enumerate() {
            let turn = next_index + end_index;
            let chosen = (users[turn % users.len()], databases[turn % databases.len()]);
            for user in users {
                if is_full() || (user, database) == chosen {
                    Row { user, database, end, next }.verify();
                }
            }
        }
    }
}

// Proves T171.
#[test]
#[ignore = "slow: scripts/test --all"]
fn the_next_command_gets_the_commit_or_fails_as_root() {
    needs_root!();
    verify_table(Database::Plain);
}

// Proves T172.
#[test]
#[ignore = "slow: scripts/test --all"]
fn without_a_lease_the_edits_outlive_the_next_command_as_root() {
    needs_root!();
    verify_table(Database::OpenElsewhere);
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn the_next_command_gets_the_commit_of_a_snapshot_or_fails_as_root() {
    needs_root!();
    verify_table(Database::EtcdSnapshot);
}

/// An `open` by the daemon itself would wait until the kernel breaks the lease.
// Proves T171.
#[test]
fn the_daemon_never_waits_for_its_own_lease() {
    for (options, is_committed) in
        [("--no-strict", true), ("--no-strict --backup backup", true), ("", false)]
    {
        let case = Case::new().with_undo_records();
        let mount = mount_and_edit();
        case.sh_ok(&format!(
            r#"{BARRIER}options='{options}'; {mount}; touch mnt/b/k~
               strace -f -p $daemon -o trace -e trace=%file,fcntl -y 2>/dev/null &
               await_tracer $! $daemon
               fusermount3 -u mnt; wait"#
        ));
        let trace = std::fs::read_to_string(case.join("trace")).unwrap();
        let (_, leased) = trace.split_once("F_SETLEASE, F_WRLCK").expect("no lease");
        let (leased, _) = leased.split_once("F_SETLEASE, F_UNLCK").expect("no release");
        let mut opens = leased.lines().filter(|line| line.contains("open"));
        assert_eq!(opens.find(|line| line.ends_with("/db>")), None, "{options}");
        assert_eq!(has_edit(&case.db()), is_committed, "{options}");
    }
}

// Proves T171.
#[test]
fn no_lease_is_held_unless_a_commit_is_unawaited_as_root() {
    needs_root!();
    let mount = mount_and_edit();
    let no_lease = r#"not grep "LEASE.* $daemon " /proc/locks; tar cf db.tar db"#;
    for lines in [
        // A detached mount that is still in use is not committed yet.
        format!("{mount}; {no_lease}; exec 3<mnt/new/key; fusermount3 -uz mnt; {no_lease}"),
        format!(
            "{mount}; hold_commit; boltfs umount mnt & await_commit; {no_lease}; kill -KILL $tracer"
        ),
    ] {
        let case = Case::new();
        case.sh_ok(&format!("{BARRIER}{lines}; exec 3<&-; wait $daemon"));
        assert!(has_edit(&case.db()));
        case.sh_ok("not compgen -G 'db.boltfs-*'");
    }
}

// Proves T171.
#[test]
fn the_report_warns_of_a_program_that_took_the_size_first() {
    for earlier_commit in [":", "mv mnt/new mnt/earlier; boltfs commit mnt; sh -ec \"$edit\""] {
        for case in [Case::new(), Case::of_fixture("etcd-snapshot.db")] {
            let mount = mount_and_edit();
            case.sh_ok(&format!(
                "{BARRIER}git init -q; edit='{EDIT}'; {mount}; {earlier_commit}
                 hold_commit; fusermount3 -u mnt; await_commit
                 git add db &
                 until has_waiting_open; do sleep 0.01; done
                 finish_commit; wait; grep 'git add.*truncated' report
                 git show :db >copy; not cmp db copy
                 git add db; git show :db >copy"
            ));
            assert!(has_edit(&case.join("copy")));
        }
    }
}

// Proves T171.
// Quick tier: needs bbolt, fuse, strace.
#[test]
fn a_copy_that_has_waited_does_not_warn_of_the_journal() {
    for command in ["snapshot", "salvage"] {
        let case = Case::new();
        let lines = format!(
            "boltfs {command} db copy 2>said &
             next=$!
             until has_waiting_open; do sleep 0.01; done
             finish_commit; wait $next; not grep uncommitted said"
        );
        during_commit(&case, "", &lines).expect_success();
        assert!(has_edit(&case.join("copy")));
    }
}

// Proves T172.
#[test]
fn a_kept_journal_blocks_nothing_and_is_removed() {
    let kept = "db.boltfs-journal.committed";
    let application = "echo 1 | boltfs put db b/k; echo 2 | boltfs put db b/k";
    for lines in [
        "boltfs db mnt; boltfs umount mnt".to_owned(),
        format!("boltfs wipe --dry-run db; test -e {kept}; boltfs wipe db"),
        format!("{application}; boltfs db mnt; boltfs umount mnt; test -e {kept}; boltfs wipe db"),
    ] {
        let case = Case::new();
        let before = format!("finish_commit; exec 9<&-; grep {kept} report; test -e {kept}");
        let output = during_commit(&case, "exec 9<db", &format!("{before}; {lines}"));
        assert!(!output.expect_success().stderr.contains("warning"), "{lines}");
        assert!(!case.join(kept).exists(), "{lines}");
        assert!(has_edit(&case.db()));
    }
}

// Proves T172.
#[test]
fn a_mount_names_old_kept_journals_and_only_discard_of_the_database_removes_them() {
    let case = Case::new();
    for round in 0..2 {
        let application = format!("echo {round} | boltfs put db b/k; boltfs rm -r db new");
        let lines = format!("finish_commit; exec 9<&-; rm trace; {application}");
        during_commit(&case, "exec 9<db", &lines).expect_success();
    }
    let kept = ["db.boltfs-journal.committed", "db.boltfs-journal.committed-2"];
    let assert_named = |output: Output| {
        let words: Vec<_> = output.stderr.split([' ', ',', '\n']).collect();
        assert!(kept.iter().all(|name| words.contains(name)), "{output}");
    };
    assert_named(case.sh_ok("boltfs db mnt"));
    case.sh_ok("rm mnt/b/k; boltfs discard mnt; rm mnt/b/k; boltfs umount --discard mnt");
    assert!(kept.iter().all(|name| case.join(name).exists()));

    let before = std::fs::read(case.db()).unwrap();
    assert_named(case.sh_ok("boltfs discard db; not compgen -G 'db.boltfs-*'"));
    assert!(std::fs::read(case.db()).unwrap() == before);
}

#[test]
fn after_discard_no_recovery_repeats_a_commit_on_a_restored_backup() {
    let case = Case::new();
    during_commit(&case, "cp db backup; exec 9<db", "finish_commit").expect_success();
    case.sh_ok("cp backup db; boltfs discard db; boltfs --recover db mnt; boltfs umount mnt");
    assert!(!has_edit(&case.db()));
}

// Proves T172.
#[test]
fn a_mount_of_the_stale_archive_names_the_kept_edits() {
    let case = Case::new();
    // gzip has the database open, and deletes it only after the commit.
    during_commit(&case, "exec 9<db", "gzip <&9 >db.gz; finish_commit; rm db").expect_success();
    let output = case.sh_ok("gunzip db.gz; boltfs db mnt; boltfs umount mnt");
    assert!(!has_edit(&case.db()));
    case.sh_ok(&format!("{}; boltfs umount mnt", output.advice("and mount again")));
    assert!(has_edit(&case.db()));
    case.sh_ok("not compgen -G 'db.boltfs-*'");
}

#[test]
fn a_renamed_database_is_reported_and_undone_by_its_new_name() {
    let case = Case::new().with_undo_records();
    let lines = "mkdir live; mv db tmp; mv tmp live/db; finish_commit; head -n 1 report";
    let outcome = during_commit(&case, "", lines).expect_success().text();
    assert!(outcome.contains("/live/db: "), "{outcome}");
    assert!(has_edit(&case.join("live/db")));
    case.sh_ok("not compgen -G 'db*'; for n in 1 2; do echo $n | boltfs put live/db b/k; done");
    let txid = outcome.split_whitespace().nth(3).unwrap();
    case.sh_ok(&format!("boltfs undo live/db {txid}"));
    assert!(!has_edit(&case.join("live/db")));
}

#[test]
fn a_renamed_directory_gets_the_commit_and_keeps_no_journal() {
    for case in [Case::new(), Case::of_fixture("etcd-snapshot.db")] {
        let before = "mkdir old; mv db old; ln -s old/db db";
        during_commit(&case, before, "mv old new; finish_commit").expect_success();
        assert!(has_edit(&case.join("new/db")));
        assert!(!case.join("new/db.boltfs-journal").exists());
    }
}

#[test]
fn a_deleted_database_or_one_moved_before_the_unmount_gets_no_commit() {
    let case = Case::new();
    let output = during_commit(&case, "", "ln db old; rm db; finish_commit || cat report >&2");
    assert_failed(&output, 0, "NOT COMMITTED");
    assert!(!has_edit(&case.join("old")));

    let case = Case::new();
    let mount = mount_and_edit();
    case.sh_ok(&format!("{mount}; mv db old; fusermount3 -u mnt; not wait $daemon"));
    assert!(!has_edit(&case.join("old")));
}
