//! An operator who runs `boltfs check`, and then the printed hints in order, with the backup at hand.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{env, fs};

use super::history::{Accident, Backup, Fate, Ledger, Machine, State, read_state};
use super::running::RunningCluster;
use crate::common::environment::new_command;
use crate::common::mount::BOLTFS;
use crate::common::process::{Output, run};
use crate::common::temp::TempDir;
use crate::etcd_ops::repair::sides::{SideRow, side_rows};

const FROM_BACKUP: &str = " --from backup.db";
/// The operator checks all members that are left at once, so there are no others. Each member has
/// its WAL in its data directory.
const FALSE_CONDITIONS: [&str; 3] = [
    "if the others have quorum",
    "if quorum is lost and several members are left",
    "if etcd runs with --wal-dir",
];
const MEMBERS: [&str; 3] = ["m0", "m1", "m2"];

/// The result of following the advice.
#[derive(Clone, Default)]
pub struct Recovery {
    /// The commands, and all that they have printed.
    pub transcript: String,
    /// The keys in the directory that etcd starts from; `None` if the advice ends in a refusal.
    pub state: Option<State>,
    /// The output of the command that has made the state, if it is a repair.
    pub report: Option<String>,
    /// The keys that the report of that repair lists as doubtful.
    pub doubtful: BTreeSet<String>,
    /// The doubts of the audit that only the report file has.
    pub unprinted_doubts: Vec<String>,
    /// boltfs has exited with 0, or has said that nothing is lost.
    pub claims_no_loss: bool,
    /// `check` has left the choice among several sides to the operator.
    pub is_undecided: bool,
    /// boltfs was given the backup.
    pub has_seen_backup: bool,
    /// The old members that were still in place when the new cluster started.
    pub second_cluster: Vec<String>,
    /// The old members that were started as they were.
    pub started: Vec<String>,
    /// The members that the steps have added to the new cluster.
    pub added: Vec<String>,
    /// The added members that cannot answer at the peer URL of the step.
    pub unreachable: Vec<String>,
    /// The number of real members that have served `state` as one cluster.
    pub running_members: usize,
}

/// The judge of the last steps.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Ending {
    /// The files that etcd would start from.
    Files,
    /// Also a real etcd for each member.
    Running,
}

pub struct Operator<'a> {
    accident: &'a Accident,
    ledger: &'a Ledger,
    ending: Ending,
    /// The paths that the operator gives to the first `check`.
    pub paths: Vec<String>,
    /// The member whose side the operator keeps. By default, that is the cluster's own side.
    pub favourite: Option<String>,
    commands: Vec<String>,
    place: TempDir,
    pub recovery: Recovery,
}

/// A line of advice.
struct Hint<'a> {
    text: &'a str,
    command: Option<&'a str>,
    is_numbered: bool,
}

fn hints(report: &str) -> Vec<Hint<'_>> {
    let parse = |line| {
        let line: &str = line;
        let step = line.split_once(". ").filter(|(number, _)| number.parse::<u8>().is_ok());
        let text = step.map_or(line, |(_, text)| text);
        let starts = [": boltfs ", ": mv ", ": chown ", ": etcdctl "];
        let start = starts.iter().filter_map(|start| text.find(start)).min();
        Hint { text, command: start.map(|at| &text[at + 2..]), is_numbered: step.is_some() }
    };
    let hints = report.lines().filter_map(|line| line.strip_prefix("hint: "));
    hints
        .filter(|hint| !FALSE_CONDITIONS.iter().any(|it| hint.starts_with(it)))
        .map(parse)
        .collect()
}

/// Returns the first hint of `report` that has a command. The hints before it prepare that command.
fn first_with_command(report: &str) -> Option<Hint<'_>> {
    hints(report).into_iter().find(|hint| hint.command.is_some())
}

/// Iterates over the members whose directories `text` names.
fn members_in(text: &str) -> impl Iterator<Item = &str> {
    text.split([' ', '/', ',', ':']).filter(|word| MEMBERS.contains(word))
}

impl<'a> Operator<'a> {
    /// Creates the files of `accident`.
    pub fn new(
        accident: &'a Accident,
        ledger: &'a Ledger,
        recordings: &Path,
        ending: Ending,
    ) -> Operator<'a> {
        let place = TempDir::new("accident");
        let paths = accident.create(recordings, place.path());
        let recovery = Recovery::default();
        Operator {
            accident,
            ledger,
            ending,
            paths,
            favourite: None,
            commands: Vec::new(),
            place,
            recovery,
        }
    }

    /// Recovers the cluster.
    pub fn recover(mut self) -> Recovery {
        self.check(&format!("boltfs check {}", self.paths.join(" ")));
        self.recovery
    }

    /// Returns the path of a file in the operator's working directory.
    pub fn path(&self, name: &str) -> PathBuf {
        self.place.join(name)
    }

    /// Reads the keys in the database of the data directory `path`.
    pub fn read_state(&self, path: &str) -> State {
        read_state(&self.place.join(path))
    }

    /// Starts a real etcd on `member`, which must serve `state`. Returns the number of members.
    pub fn serve(&self, member: &str, state: &State) -> usize {
        RunningCluster::start(&self.place.join(member), member, &[]).verify(state)
    }

    fn fate(&self, member: &str) -> Fate {
        self.accident.fates[member[1..].parse::<usize>().unwrap()]
    }

    fn machine(&self, member: &str) -> Machine {
        self.accident.machines()[member[1..].parse::<usize>().unwrap()]
    }

    /// Returns the member that the `etcdctl member add` of `step` adds. For the placeholders, the
    /// operator takes the next of the `waiting` machines, if there is one. A step that names a member
    /// is run as printed, with the recorded peer URL.
    fn member_to_add<'m>(&mut self, step: &'m str, waiting: &mut Vec<&'m str>) -> Option<&'m str> {
        let added = match members_in(step).next() {
            Some(named) => {
                if self.machine(named) != Machine::Unchanged {
                    self.recovery.unreachable.push(named.to_owned());
                }
                waiting.retain(|&other| other != named);
                named
            }
            None => {
                let is_conditional = step.starts_with("only if another machine exists");
                assert!(is_conditional || !waiting.is_empty(), "no machine is left for {step:?}");
                waiting.pop()?
            }
        };
        self.recovery.added.push(added.to_owned());
        Some(added)
    }

    /// Runs a line in a shell. The same line twice is a loop.
    pub fn run(&mut self, line: &str) -> Output {
        let transcript = &self.recovery.transcript;
        let is_repeated = self.commands.iter().any(|earlier| earlier == line);
        assert!(!is_repeated, "the advice loops, at {line}:\n{transcript}");
        self.commands.push(line.to_owned());
        let program = env::var_os("BOLTFS_PROGRAM").unwrap_or(BOLTFS.into());
        let script = format!(r#"boltfs() {{ "$0" "$@"; }}; exec 2>&1; {line}"#);
        let mut shell = new_command("sh");
        let output = run(shell.args(["-c", &script]).arg(program).current_dir(self.place.path()));
        assert!(matches!(output.code(), Some(0..=2)), "{:?}: {output}", self.accident);
        self.recovery.transcript += &format!("$ {line}\n{}", output.text());
        self.recovery.has_seen_backup |= line.contains("backup.db");
        output
    }

    fn read_report_file(&mut self, report: &str) {
        let path = report.lines().find_map(|line| line.strip_prefix("note: the details"));
        let (_, path) = path.and_then(|path| path.split_once(": ")).expect(report);
        let details = fs::read_to_string(self.place.path().join(path.trim_matches('\''))).unwrap();
        let keys =
            details.lines().filter_map(|line| line.strip_prefix("doubtful: ")?.split_once(": "));
        self.recovery.doubtful = keys.map(|(key, _)| key.to_owned()).collect();
        let is_of_audit = |line: &&str| {
            line.starts_with("not proved: ")
                && ["the later revision", "records differ"].iter().any(|it| line.contains(it))
        };
        // The file can have other paths than the terminal, so the first words are left out.
        let doubts = details.lines().filter(is_of_audit);
        let unprinted =
            doubts.filter(|line| !report.contains(line.rsplit(" the ").next().unwrap()));
        self.recovery.unprinted_doubts = unprinted.map(str::to_owned).collect();
    }

    /// Runs `line`, which ends in a `boltfs check`, and follows its advice.
    fn check(&mut self, line: &str) {
        let output = self.run(line);
        let report = output.text();
        let hints = hints(&report);
        let (_, operands) = line.rsplit_once("boltfs check ").expect(line);
        let paths: Vec<_> = operands.split(' ').collect();
        // Of several sides, the operator recognizes the cluster's own.
        let own_side = side_rows(&report).into_iter().max_by_key(|SideRow { names, .. }| {
            let fates: Vec<_> = members_in(names).map(|member| self.fate(member)).collect();
            let strangers = fates.iter().filter(|fate| fate.has_diverged()).count();
            let is_favourite = members_in(names).any(|it| Some(it) == self.favourite.as_deref());
            let revision = fates.iter().map(|fate| fate.revision(self.ledger)).max();
            (is_favourite, revision, Reverse(strangers))
        });
        self.recovery.is_undecided |= report.contains("the cluster is split");
        let steps: Vec<_> = hints.iter().filter(|hint| hint.is_numbered).collect();
        let first_text = hints.first().map_or("", |hint| hint.text);
        let quorum = self.accident.fates.len() / 2 + 1;
        if !steps.is_empty() {
            let commands: Vec<_> = steps.iter().map(|step| step.command.expect(&report)).collect();
            self.follow(&commands.join(" && "));
        } else if let Some((_, rest)) = first_text.split_once("quorum: start the members ") {
            let (sound, _) = rest.split_once(" and replace").expect(&report);
            self.start_old_members(members_in(sound).collect());
            self.recovery.claims_no_loss = true;
        } else if let Some(command) =
            own_side.map(|side| side.command).or_else(|| first_with_command(&report)?.command)
        {
            self.follow(command);
        } else if output.is_success() && paths.len() < quorum {
            let path = paths[0];
            self.follow(&format!("boltfs repair {path} --force-new-cluster"));
        } else if output.is_success() {
            let offer = report.lines().find_map(|line| line.split_once("put it in place: "));
            if let Some((_, command)) = offer {
                self.run(command);
            }
            self.start_old_members(members_in(operands).collect());
            self.recovery.claims_no_loss = true;
        }
    }

    /// Starts `members` as they are. At worst, those that are furthest behind elect the leader.
    pub fn start_old_members(&mut self, mut members: Vec<&str>) {
        members.sort_by_key(|member| self.fate(member).revision(self.ledger));
        self.recovery.started = members.iter().map(|&member| member.to_owned()).collect();
        let leader = members[self.accident.fates.len() / 2];
        let started = self.run(&format!("boltfs etcd restore {leader} new"));
        assert!(started.is_success(), "{}", self.recovery.transcript);
        self.recovery.state = Some(self.read_state("new"));
    }

    /// Runs `printed` with the backup. After a refusal, runs the first advised command.
    fn follow(&mut self, printed: &str) {
        if printed.contains("boltfs check ") {
            return self.check(printed);
        }
        let mut command = printed.to_owned();
        if self.accident.backup != Backup::None && command.starts_with("boltfs repair") {
            command = command.replace(" --from SNAPSHOT", "") + FROM_BACKUP;
        }
        while !command.contains("SNAPSHOT") {
            let member = members_in(&command).next().expect(&command).to_owned();
            let typed = command.replace("NAME", &member).replace("URL", "http://127.0.0.1:2380");
            let output = self.run(&typed);
            let report = output.text();
            let repaired = report.find("Repaired: ").map(|start| &report[start..]);
            if output.is_success() || repaired.is_some() {
                if let Some(repaired) = repaired {
                    self.recovery.report = Some(repaired.to_owned());
                    self.read_report_file(repaired);
                    self.take_hints_before_start(repaired);
                }
                // The restore of a backup claims only the state of that backup.
                self.recovery.claims_no_loss = !command.starts_with("boltfs etcd restore")
                    && (output.is_success() || report.contains("nothing is lost"));
                return self.follow_steps(&report, &member);
            }
            let is_foreign = matches!(self.accident.backup, Backup::Foreign(_));
            command = match first_with_command(&report) {
                // boltfs cannot tell whose backup this is, and leaves the answer to the operator.
                Some(hint) if is_foreign && hint.text.contains("if backup.db is") => {
                    printed.to_owned()
                }
                Some(Hint { command: Some(next), .. }) => next.to_owned(),
                _ => return,
            };
        }
    }

    /// Runs the `boltfs` commands that a repair advises. The operator has no further backup.
    fn take_hints_before_start(&mut self, report: &str) {
        for hint in hints(report).iter().filter(|hint| !hint.is_numbered) {
            let command = hint.command.filter(|it| it.starts_with("boltfs "));
            if let Some(command) = command.filter(|it| !it.contains("SNAPSHOT")) {
                self.run(command);
            }
        }
    }

    /// Takes every step of `report`, in which a command has written a new cluster on `member`.
    pub fn follow_steps(&mut self, report: &str, member: &str) {
        let others = MEMBERS[..self.accident.fates.len()].iter().filter(|&&other| other != member);
        let others: Vec<_> = others.copied().collect();
        let mut cluster = None;
        let mut waiting = others.clone();
        waiting.retain(|other| self.machine(other) != Machine::Deleted);
        let mut added = None;
        let hints = hints(report);
        let steps: Vec<_> =
            hints.iter().filter(|it| it.is_numbered || it.text.starts_with("start etcd")).collect();
        let mut next = 0;
        while let Some(step) = steps.get(next) {
            next += 1;
            if step.text.starts_with("on each other member, stop etcd and move") {
                for directory in others.iter().map(|other| self.place.join(other)) {
                    if directory.exists() {
                        fs::rename(&directory, directory.with_extension("away")).unwrap();
                    }
                }
            } else if step.text.starts_with("start etcd with its usual flags") {
                let directory = self.place.join(member);
                let is_in_place = |other: &&&str| self.place.join(other).join("member").exists();
                let in_place = others.iter().filter(is_in_place).map(|&other| other.to_owned());
                self.recovery.second_cluster = in_place.collect();
                assert!(directory.join("member").exists(), "{}", self.recovery.transcript);
                self.recovery.state = Some(read_state(&directory));
                if self.ending == Ending::Running {
                    cluster = Some(RunningCluster::start(&directory, member, &others));
                }
            } else if step.text.contains(": etcdctl member add ") {
                added = self.member_to_add(step.text, &mut waiting);
                if let (Some(cluster), Some(name)) = (&mut cluster, added) {
                    cluster.add(name);
                }
            } else if step.text.starts_with("start the added member") {
                if let (Some(name), Some(cluster)) = (added.take(), &mut cluster) {
                    cluster.launch(&self.place.join(name), name, step.text);
                }
            } else if step.text.contains("follow \"Add the other members\"") {
                self.add_as_in_runbook(&mut waiting, cluster.as_mut());
            } else if step.text.starts_with("repeat the last two steps") {
                if !waiting.is_empty() {
                    next -= 3;
                }
            } else if let Some(command) = step.command.filter(|it| !it.starts_with("boltfs")) {
                assert!(self.run(command).is_success(), "{}", self.recovery.transcript);
            } else {
                panic!(
                    "no operator can take the step {:?}:\n{}",
                    step.text, self.recovery.transcript
                );
            }
        }
        assert_eq!(added, None, "the steps end without quorum:\n{report}");
        let state = self.recovery.state.as_ref();
        let state = state.unwrap_or_else(|| panic!("etcd is not started:\n{report}"));
        self.recovery.running_members = cluster.map_or(0, |cluster| cluster.verify(state));
    }

    /// Adds the `waiting` machines one by one, as the runbook says.
    fn add_as_in_runbook(
        &mut self,
        waiting: &mut Vec<&str>,
        mut cluster: Option<&mut RunningCluster>,
    ) {
        let flags =
            "--initial-cluster-state existing, and the --initial-cluster that etcdctl has printed";
        while let Some(name) = waiting.pop() {
            self.recovery.added.push(name.to_owned());
            if let Some(cluster) = &mut cluster {
                cluster.add(name);
                cluster.launch(&self.place.join(name), name, flags);
            }
        }
    }

    /// Runs every `boltfs` command that `report` advises.
    pub fn follow_hints(&mut self, report: &str) {
        let commands = hints(report).into_iter().filter_map(|hint| hint.command);
        for command in commands.filter(|command| command.starts_with("boltfs ")) {
            let report = self.run(command).text();
            self.follow_hints(&report);
        }
    }
}
