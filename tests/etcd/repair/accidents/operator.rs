//! An operator who runs `boltfs check`, and then the printed commands, with the backup at hand.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::path::Path;
use std::{env, fs};

use super::history::{Accident, Backup, Fate, Ledger, State, read_state};
use crate::common::environment::new_command;
use crate::common::mount::BOLTFS;
use crate::common::process::{Output, run};
use crate::common::temp::TempDir;

const FROM_BACKUP: &str = " --from backup.db";

/// The result of following the advice.
#[derive(Clone, Default)]
pub struct Recovery {
    /// The commands, and all that they have printed.
    pub transcript: String,
    /// The keys of the new cluster; `None` if the advice ends in a refusal.
    pub state: Option<State>,
    /// The output of the command that has made the state, if it is a repair.
    pub report: Option<String>,
    /// The keys that the report of that repair lists as doubtful.
    pub doubtful: BTreeSet<String>,
    /// boltfs has exited with 0, or has said that nothing is lost.
    pub claims_no_loss: bool,
    /// `check` has printed a command for each of several sides.
    pub is_undecided: bool,
    /// boltfs was given the backup.
    pub has_seen_backup: bool,
}

struct Operator<'a> {
    accident: &'a Accident,
    ledger: &'a Ledger,
    place: TempDir,
    recovery: Recovery,
}

/// Creates the files of `accident`, and recovers the cluster.
pub fn recover(accident: &Accident, ledger: &Ledger, recordings: &Path) -> Recovery {
    let place = TempDir::new("accident");
    let members = accident.create(recordings, place.path());
    let mut operator = Operator { accident, ledger, place, recovery: Recovery::default() };
    operator.check(&members);
    operator.recovery
}

/// Returns the command at the end of `line`, if it is one that recovers.
fn command_in(line: &str) -> Option<&str> {
    let starts = ["boltfs repair ", "boltfs salvage ", "boltfs etcd restore "];
    Some(&line[starts.iter().filter_map(|start| line.find(start)).min()?..])
}

/// Returns the first data directory that `text` names.
fn member_in(text: &str) -> &str {
    text.split(' ').find(|word| ["m0", "m1", "m2"].contains(word)).expect(text)
}

impl Operator<'_> {
    fn fate(&self, member: &str) -> Fate {
        self.accident.fates[member[1..].parse::<usize>().unwrap()]
    }

    fn run(&mut self, command: &str) -> Output {
        let program = env::var_os("BOLTFS_PROGRAM").unwrap_or(BOLTFS.into());
        let arguments = command.split_whitespace().skip(1);
        let output = run(new_command(program).args(arguments).current_dir(self.place.path()));
        assert!(matches!(output.code(), Some(0..=2)), "{:?}: {output}", self.accident);
        self.recovery.transcript += &format!("$ {command}\n{}{}", output.text(), output.stderr);
        self.recovery.has_seen_backup |= command.contains("backup.db");
        output
    }

    fn read_state(&mut self, directory: &str) {
        self.recovery.state = Some(read_state(&self.place.join(directory)));
    }

    fn read_doubtful_keys(&mut self, report: &str) {
        let path = report.lines().find_map(|line| line.strip_prefix("note: the details"));
        let (_, path) = path.and_then(|path| path.split_once(": ")).expect(report);
        let details = fs::read_to_string(self.place.path().join(path.trim_matches('\''))).unwrap();
        let keys =
            details.lines().filter_map(|line| line.strip_prefix("doubtful: ")?.split_once(": "));
        self.recovery.doubtful = keys.map(|(key, _)| key.to_owned()).collect();
    }

    fn check(&mut self, members: &[String]) {
        let output = self.run(&format!("boltfs check {}", members.join(" ")));
        let report = output.text();
        let lines = report.lines().filter(|line| !line.contains(" instead"));
        let commands: Vec<_> = lines.filter_map(command_in).collect();
        self.recovery.is_undecided = members.len() > 1 && commands.len() > 1;
        // Of several sides, the operator recognizes the cluster's own.
        let own_side = commands.iter().max_by_key(|command| {
            let named = members.iter().filter(|&member| command.contains(member));
            let strangers = named.filter(|member| self.fate(member).has_diverged()).count();
            (self.fate(member_in(command)).revision(self.ledger), Reverse(strangers))
        });
        let quorum = self.accident.fates.len() / 2 + 1;
        if let Some(command) = own_side {
            self.follow(command);
        } else if output.is_success() && members.len() < quorum {
            let member = &members[0];
            self.follow(&format!(
                "boltfs repair {member} --force-new-cluster --include-uncommitted"
            ));
        } else if output.is_success() {
            // At worst, the members that are furthest behind start first, and elect a leader.
            let mut members = members.to_vec();
            members.sort_by_key(|member| self.fate(member).revision(self.ledger));
            let leader = &members[quorum - 1];
            self.run(&format!("boltfs etcd restore {leader} started --include-uncommitted"));
            self.read_state("started");
            self.recovery.claims_no_loss = true;
        }
    }

    /// Runs `printed` with the backup. After a refusal, runs the command on its last line.
    fn follow(&mut self, printed: &str) {
        let mut command = printed.to_owned();
        if self.accident.backup != Backup::None && command.starts_with("boltfs repair") {
            command = command.replace(" --from SNAPSHOT", "") + FROM_BACKUP;
        }
        let mut tried = Vec::new();
        while !command.contains("SNAPSHOT") {
            assert!(!tried.contains(&command), "the advice loops:\n{}", self.recovery.transcript);
            tried.push(command.clone());
            let member = member_in(&command).to_owned();
            let typed = command.replace("NAME", &member).replace("URL", "http://127.0.0.1:2380");
            let outputs: Vec<_> = typed.split("; ").map(|part| self.run(part)).collect();
            let last = outputs.last().unwrap();
            let report = last.text();
            if last.is_success() || report.starts_with("Repaired") {
                self.read_state(&member);
                if command.starts_with("boltfs repair") {
                    self.recovery.report = Some(report.clone());
                }
                if report.starts_with("Repaired") {
                    self.read_doubtful_keys(&report);
                }
                // The restore of a backup claims only the state of that backup.
                self.recovery.claims_no_loss = !command.starts_with("boltfs etcd restore")
                    && (outputs[0].is_success() || report.contains("nothing is lost"));
                return;
            }
            let advice = last.stderr.lines().last().unwrap_or("");
            let is_foreign = matches!(self.accident.backup, Backup::Foreign(_));
            command = match command_in(advice) {
                // boltfs cannot tell whose backup this is, and leaves the answer to the operator.
                Some(_) if is_foreign && advice.contains("if backup.db is") => printed.to_owned(),
                Some(next) => next.to_owned(),
                None => return,
            };
        }
    }
}
