//! The hints for one member that no generated accident reaches. Each is run as printed, and a real
//! etcd serves the result.

use super::Judge;
use super::history::{Accident, Backup, Fate, Ledger, State};
use super::operator::{Ending, Operator};

const ZERO_META_PAGES: &str = "dd if=/dev/zero of=m0/member/snap/db bs=4096 count=2 conv=notrunc";

/// Runs `command` on a member with `fate`. Then runs the hint with `words`, after `fill_in` has
/// replaced its placeholders. etcd must serve the `expected` keys.
fn follow(
    fate: Fate,
    (command, words): (&str, &str),
    fill_in: &[(&str, &str)],
    expected: fn(&Ledger) -> State,
) {
    let judge = Judge::new();
    let backup = Backup::Own("fresh.db");
    let accident = Accident { is_purged: false, fates: vec![fate], backup, is_moved: false };
    let recordings = judge.recordings.path();
    let ledger = accident.ledger(recordings);
    let mut operator = Operator::new(&accident, &ledger, recordings, Ending::Files);
    let report = operator.run(&command.replace("RECORDED", &recordings.to_string_lossy())).text();
    let line = report.lines().find_map(|line| line.split_once(words)?.1.split_once(": "));
    let (_, printed) = line.expect(&report);
    let fill = |line: String, (placeholder, value): &(&str, &str)| line.replace(placeholder, value);
    operator.run(&fill_in.iter().fold(printed.to_owned(), fill));
    assert_eq!(operator.serve("m0", &expected(&ledger)), 1, "{}", operator.recovery.transcript);
}

fn last(ledger: &Ledger) -> State {
    ledger.state_at(i64::MAX)
}

fn of_backup(ledger: &Ledger) -> State {
    ledger.state_at(ledger.revisions["fresh.db"])
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn the_repair_that_a_dry_run_or_an_edit_advises_gives_the_last_state() {
    for hint in [("boltfs repair m0 -n", "to repair it"), ("boltfs rm m0 .etcd/x", "repair saves")]
    {
        follow(Fate::NoDatabase, hint, &[], last);
    }
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn the_advised_restore_of_an_input_gives_the_state_of_that_input() {
    let repair = "boltfs repair m0 --from backup.db";
    follow(Fate::Older, (repair, "to continue with"), &[], of_backup);
    let diverged = "cp RECORDED/1-whole/older-written/m0/member/snap/db backup.db";
    for damage in [":", ZERO_META_PAGES] {
        let command = format!("{diverged}; {damage}; {repair}");
        follow(Fate::Sound, (&command, "go back to"), &[], |ledger| ledger.continuation.clone());
    }
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn the_hints_that_make_a_new_member_keep_its_keys() {
    follow(Fate::Sound, ("boltfs repair m0 --name m0", "to rename"), &[], last);
    let edit = "boltfs snapshot m0 db; mv db m0/member/snap; rm -r m0/member/wal; boltfs rm m0 x";
    follow(Fate::Sound, (edit, "create a new one"), &[], last);
    let edit = r#"boltfs etcd restore m0 m0; cp m0/member/snap/db db
        boltfs cat db 'members/*' | sed 's/"m0"/""/' >nameless
        boltfs put db $(boltfs ls db members) nameless --force; cp db m0/member/snap
        boltfs put m0 .etcd/x /dev/null"#;
    let member = [("NAME", "m0"), ("URL", "http://127.0.0.1:2380")];
    follow(Fate::Sound, (edit, "a name first"), &member, last);
    let check = "mv m0/member saved; mkdir m0/member; boltfs check saved";
    // etcd 3.4 does not start on the recorded directory itself, which is that of 3.5.
    let places =
        [("DIR", "m0"), ("saved m0/member", "saved m0/member && boltfs etcd restore m0 m0")];
    follow(Fate::Sound, (check, "put it in place"), &places, last);
    let read = "gzip <backup.db >m0/member/snap/db; boltfs ls m0 --ignore-wal; mv m0 old";
    let paths = [("FILE", "file"), ("NEW_DIRECTORY", "m0")];
    let read = format!("{read}; mv old/member/snap/db file");
    follow(Fate::Sound, (&read, "and restore it"), &paths, of_backup);
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn the_hint_of_etcd_put_stores_the_one_key() {
    follow(Fate::Sound, ("boltfs etcd put m0 /a b", "to store one key"), &[], |ledger| {
        let mut state = last(ledger);
        state.insert("/a".to_owned(), crc32fast::hash(b"b"));
        state
    });
}
