//! Tasks on a stopped cluster that has had no accident: the printed steps end at one cluster, with
//! the keys that the task asks for.

use super::Judge;
use super::history::{Accident, Backup, Fate, Ledger, State};
use super::operator::{Ending, Operator};
use crate::common::tier::sampled;
use crate::etcd_ops::repair::printed_after;

#[derive(Debug, Clone, Copy)]
enum Task {
    Edit,
    Undelete,
    Restore,
}

impl Task {
    const ALL: [Task; 3] = [Task::Edit, Task::Undelete, Task::Restore];

    /// Returns the command for `path`, the directory of the member `name`, and the expected keys.
    fn plan(self, ledger: &Ledger, path: &str, name: &str) -> (String, State) {
        let mut state = ledger.state_at(i64::MAX);
        let command = match self {
            Task::Edit => {
                let (key, _) = state.pop_first().unwrap();
                format!("boltfs rm {path} .etcd{key}")
            }
            Task::Undelete => {
                let mut writes = ledger.writes.iter().filter(|write| write.key.contains("/as/"));
                let deletion = writes.rfind(|write| !state.contains_key(&write.key)).unwrap();
                let key = &deletion.key;
                state.insert(key.clone(), ledger.state_at(deletion.revision - 1)[key]);
                format!("boltfs etcd undelete {path} {key}")
            }
            Task::Restore => {
                state = ledger.state_at(ledger.revisions["nightly.db"]);
                format!("boltfs etcd restore backup.db {path} --name {name}")
            }
        };
        (command, state)
    }
}

fn stopped_cluster(size: usize, is_moved: bool) -> Accident {
    let fates = [Fate::Sound, Fate::StoppedEarly, Fate::Sound][..size].to_vec();
    Accident { is_purged: true, fates, backup: Backup::Own("nightly.db"), is_moved }
}

fn perform(judge: &Judge, task: Task, accident: &Accident, ending: Ending) {
    let ledger = accident.ledger(judge.recordings.path());
    let mut operator = Operator::new(accident, &ledger, judge.recordings.path(), ending);
    let (command, expected) = task.plan(&ledger, &operator.paths[0], "m0");
    // The undelete exits with 1, because the history has no CRD for the object.
    let report = operator.run(&command).text();
    operator.follow_steps(&report, "m0");
    let recovery = operator.recovery;
    assert!(recovery.state == Some(expected), "{}", recovery.transcript);
    assert!(recovery.second_cluster.is_empty(), "{}", recovery.transcript);
    assert!(recovery.unreachable.is_empty() && !report.contains("member remove"), "{report}");
    let members = accident.fates.len();
    let warning = report.find("can form a second cluster");
    assert_eq!(warning.is_some(), members > 1, "{report}");
    assert!(warning < report.find("start etcd with"), "{report}");
    assert_eq!(recovery.running_members, if ending == Ending::Running { members } else { 0 });
}

// Proves K322.
#[test]
fn the_steps_after_an_edit_an_undelete_and_a_restore_end_at_one_cluster() {
    let judge = Judge::new();
    for (size, is_moved) in [(1, false), (1, true), (3, false), (3, true)] {
        for task in Task::ALL {
            perform(&judge, task, &stopped_cluster(size, is_moved), Ending::Files);
        }
    }
}

// Proves K322.
#[test]
#[ignore = "slow: scripts/test --all"]
fn real_members_serve_the_result_of_each_task() {
    let judge = Judge::new();
    for task in sampled(Task::ALL) {
        perform(&judge, task, &stopped_cluster(3, false), Ending::Running);
    }
}

#[test]
fn the_steps_after_a_second_task_still_end_at_one_cluster() {
    let judge = Judge::new();
    let accident = stopped_cluster(3, false);
    let ledger = accident.ledger(judge.recordings.path());
    for second in [
        "boltfs put m0 .etcd/second /dev/null",
        "boltfs etcd restore m0 m0",
        "boltfs snapshot m0 edited.db 2>/dev/null; boltfs etcd restore edited.db m0",
    ] {
        let mut operator =
            Operator::new(&accident, &ledger, judge.recordings.path(), Ending::Files);
        operator.run(&Task::Edit.plan(&ledger, "m0", "m0").0).expect_success();
        let report = operator.run(second).expect_success().text();
        operator.follow_steps(&report, "m0");
        assert!(operator.recovery.second_cluster.is_empty(), "{report}");
    }
}

// Proves K19.
#[test]
fn the_way_back_of_a_restore_keeps_an_edit_on_which_etcd_has_not_run() {
    let judge = Judge::new();
    let accident = stopped_cluster(1, false);
    let ledger = accident.ledger(judge.recordings.path());
    let mut operator = Operator::new(&accident, &ledger, judge.recordings.path(), Ending::Files);
    let (edit, edited) = Task::Edit.plan(&ledger, "m0", "m0");
    operator.run(&edit).expect_success();
    let report = operator.run("boltfs etcd restore backup.db m0").text();
    let way_back = printed_after(&report, "to go back, stop etcd and run");
    operator.run(way_back).expect_success();
    assert!(operator.read_state("m0") == edited, "{report}");
}

// Proves K331.
#[test]
fn check_chooses_no_member_while_one_is_in_use() {
    let judge = Judge::new();
    let accident = stopped_cluster(3, false);
    let ledger = accident.ledger(judge.recordings.path());
    let mut operator = Operator::new(&accident, &ledger, judge.recordings.path(), Ending::Files);
    for option in ["", "--json"] {
        let lock = "exec 8<m0/member/snap/db 9<m2/member/snap/db; flock 8; flock 9";
        let check = operator.run(&format!("{lock}; boltfs check m0 m1 m2 {option} 8<&- 9<&-"));
        assert_eq!(check.code(), Some(2), "{check}");
        let report = check.text();
        assert!(
            report.contains("no member is chosen") && !report.contains("boltfs repair"),
            "{report}"
        );
    }
}

#[test]
fn the_way_back_of_a_displaced_member_follows_it_into_place() {
    let judge = Judge::new();
    let accident = stopped_cluster(1, true);
    let ledger = accident.ledger(judge.recordings.path());
    for takes_steps in [false, true] {
        let mut operator =
            Operator::new(&accident, &ledger, judge.recordings.path(), Ending::Files);
        let before = operator.run("cksum <m0/member.bak/snap/db").expect_success().text();
        let (command, _) = Task::Edit.plan(&ledger, "m0/member.bak", "m0");
        let report = operator.run(&command).expect_success().text();
        let mut way_back = printed_after(&report, "to go back, stop etcd and run").to_owned();
        let mut place = "m0/member.bak";
        if takes_steps {
            operator.run(printed_after(&report, "put it in place")).expect_success();
            let refusal = operator.run(&way_back).text();
            way_back = printed_after(&refusal, "was moved into place, run").to_owned();
            place = "m0/member";
        }
        operator.run(&way_back).expect_success();
        assert_eq!(
            operator.run(&format!("cat {place}/snap/db | cksum")).text(),
            before,
            "{report}"
        );
    }
}

// Proves K19.
#[test]
fn the_way_back_of_a_repeated_restore_leads_to_the_member_on_which_etcd_ran() {
    let judge = Judge::new();
    let accident = Accident { backup: Backup::Own("fresh.db"), ..stopped_cluster(1, false) };
    let ledger = accident.ledger(judge.recordings.path());
    for (set_up, option, wal) in
        [(":", "", "m0/member/wal"), ("mv m0/member/wal wal", "--wal-dir wal", "wal")]
    {
        let mut operator =
            Operator::new(&accident, &ledger, judge.recordings.path(), Ending::Files);
        let files = format!("cksum m0/member/snap/db {wal}/*.wal");
        let before = operator.run(&format!("{set_up}; {files}")).expect_success().text();
        let report = operator.run(&format!("boltfs etcd restore backup.db m0 {option}")).text();
        let again = report.lines().find_map(|line| line.split_once("before etcd starts: "));
        let report = operator.run(again.expect(&report).1).expect_success().text();
        assert!(operator.read_state("m0") == ledger.state_at(i64::MAX), "{report}");
        let way_back = printed_after(&report, "to go back, stop etcd and run");
        operator.run(way_back).expect_success();
        assert_eq!(operator.run(&files).text(), before, "{report}");
    }
}

#[test]
fn no_hint_after_a_compaction_or_a_wipe_splits_the_cluster() {
    let judge = Judge::new();
    let accident = stopped_cluster(3, false);
    let ledger = accident.ledger(judge.recordings.path());
    for command in ["etcd compact", "compact --in-place", "wipe"] {
        let mut operator =
            Operator::new(&accident, &ledger, judge.recordings.path(), Ending::Files);
        for member in ["m0", "m1", "m2"] {
            let report =
                operator.run(&format!("boltfs {command} {member}")).expect_success().text();
            operator.follow_hints(&report);
        }
        let check = operator.run("boltfs check m0 m1 m2");
        assert!(check.is_success(), "{}", operator.recovery.transcript);
        operator.start_old_members(vec!["m0", "m1", "m2"]);
        assert!(operator.recovery.state == Some(ledger.state_at(i64::MAX)), "{command}");
    }
}

#[test]
fn the_hints_after_the_wipe_of_a_single_member_keep_its_keys() {
    let judge = Judge::new();
    let accident = stopped_cluster(1, false);
    let ledger = accident.ledger(judge.recordings.path());
    let mut operator = Operator::new(&accident, &ledger, judge.recordings.path(), Ending::Files);
    let report = operator.run("boltfs wipe m0").expect_success().text();
    assert!(report.contains("to clear the WAL"), "{report}");
    operator.follow_hints(&report);
    operator.start_old_members(vec!["m0"]);
    assert!(operator.recovery.state == Some(ledger.state_at(i64::MAX)));
}
