//! A database, the model of its content and its undo records, and every step except the undo.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::os::unix::fs::FileExt;

use super::revert::Change;
use crate::common::case::Case;
use crate::common::process::Output;
use crate::common::{Options, Oracle, Tree};

/// The model of the bytes of a database file.
#[derive(Clone)]
pub struct State {
    pub content: Tree,
    pub txid: u64,
    pub previous: Previous,
    /// The index in [`World::records`] of the record of transaction `txid`.
    pub last_record: Option<usize>,
}

/// The state that the older meta page refers to.
#[derive(Clone)]
pub enum Previous {
    /// Both meta pages have the same tree.
    None,
    Intact(Tree),
    /// An interrupted commit may have overwritten the pages.
    Unreliable,
}

/// The model of an undo record.
#[derive(Clone)]
pub struct Record {
    pub txid: u64,
    pub change: Change,
    pub origin: Origin,
    /// The command that made the commit, for the counts.
    pub label: String,
    pub is_compacted: bool,
}

/// The relation of a record to the file that is now at the path.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Origin {
    ThisFile,
    /// The file was overwritten in place since, which may be undetectable.
    Overwritten,
    OtherFile,
}

/// A copy of a database file.
#[derive(Clone)]
pub struct Backup {
    bytes: Vec<u8>,
    state: State,
}

pub type Counts = BTreeMap<String, usize>;

pub struct World<'a> {
    pub case: Case,
    pub state: State,
    /// All records, oldest first.
    pub records: Vec<Record>,
    counts: &'a mut Counts,
    /// The steps so far, which are printed if the test fails.
    transcript: Vec<String>,
}

fn options() -> Options {
    Options { page_size: Some(1024), no_sync: true, ..Options::default() }
}

impl Backup {
    /// Creates a database with bbolt.
    pub fn create(content: Tree) -> Backup {
        let case = Case::with(|db| Oracle::shared().create(db, &content, options()).unwrap());
        let previous = Previous::Intact(Tree::default());
        let state = State { content, txid: statistic(&case, "txid"), previous, last_record: None };
        Backup { bytes: fs::read(case.db()).unwrap(), state }
    }
}

fn statistic(case: &Case, name: &str) -> u64 {
    Oracle::shared().stats(&case.db()).unwrap()[name].as_u64().unwrap()
}

impl<'a> World<'a> {
    pub fn new(content: Tree, counts: &'a mut Counts) -> World<'a> {
        let Backup { bytes, state } = Backup::create(content);
        let case = Case::with(|db| fs::write(db, bytes).unwrap());
        World { case, state, records: Vec::new(), counts, transcript: Vec::new() }
    }

    pub fn count(&mut self, what: &str) {
        *self.counts.entry(what.to_owned()).or_default() += 1;
    }

    pub fn note(&mut self, line: String) {
        self.transcript.push(line);
    }

    /// Runs a script, with undo records in the directory `state`.
    pub fn sh(&mut self, script: &str) -> Output {
        let environment = r#"unset BOLTFS_UNDO; export XDG_STATE_HOME="$PWD/state""#;
        let output = self.case.sh(&format!("{environment}\n{script}"));
        self.note(format!("$ {script}\n{}", output.stderr.trim_end()));
        output
    }

    pub fn bytes(&self) -> Vec<u8> {
        fs::read(self.case.db()).unwrap()
    }

    /// Asserts that bbolt reads `content`, and makes that the state of the model.
    pub fn advance(&mut self, content: Tree, previous: Previous) {
        content.assert_same(&self.case.content(), "the content");
        self.adopt(content, previous);
    }

    /// Makes `content`, which bbolt has read from the file, the state of the model.
    pub fn adopt(&mut self, content: Tree, previous: Previous) {
        self.state =
            State { content, txid: statistic(&self.case, "txid"), previous, last_record: None };
    }

    /// Adds the record of the last transaction.
    pub fn record(&mut self, label: &str, change: Change) {
        self.state.last_record = Some(self.records.len());
        self.records.push(Record {
            txid: self.state.txid,
            change,
            origin: Origin::ThisFile,
            label: label.to_owned(),
            is_compacted: false,
        });
    }

    /// Commits with boltfs. Returns the number of the transaction.
    pub fn commit(&mut self, label: &str, script: &str, change: Change) -> u64 {
        self.sh(script).expect_success();
        self.advance(change.after.clone(), Previous::Intact(change.before.clone()));
        self.record(label, change);
        self.state.txid
    }

    /// Commits with boltfs and saves no record, like a process that is killed after its commit.
    pub fn commit_without_record(&mut self, script: &str, change: Change) {
        self.sh(&format!("export BOLTFS_UNDO=0; {script}")).expect_success();
        self.advance(change.after, Previous::Intact(change.before));
    }

    /// Changes the content to `after` with bbolt.
    pub fn application_commits(&mut self, after: Tree) {
        let edits = self.state.content.edits_to(&after);
        Oracle::shared().edit(&self.case.db(), &[edits], options()).unwrap();
        let difference = self.state.content.difference(&after).unwrap_or_default();
        self.advance(after, Previous::Intact(self.state.content.clone()));
        self.note(format!("bbolt commits {}: {difference}", self.state.txid));
    }

    /// Runs `commit`, and restores the meta pages. A commit writes its meta page last, so the
    /// result is the file of a writer that was killed at its first sync.
    pub fn interrupt(&mut self, commit: impl FnOnce(&mut Self)) {
        let Backup { bytes, state } = self.backup();
        commit(self);
        let file = File::options().write(true).open(self.case.db()).unwrap();
        file.write_all_at(&bytes[..2 * statistic(&self.case, "page_size") as usize], 0).unwrap();
        self.note("that commit was interrupted".to_owned());
        state.content.assert_same(&self.case.content(), "after an interrupted commit");
        self.state = state;
        if let Previous::Intact(_) = self.state.previous {
            self.state.previous = Previous::Unreliable;
        }
    }

    /// Runs `step`, and then puts back the file, the records and the model. bbolt allocates other
    /// pages in each run; an outcome that depends on them must not decide the rest of a history.
    pub fn try_out(&mut self, step: impl FnOnce(&mut Self)) {
        let (Backup { bytes, state }, records) = (self.backup(), self.records.len());
        self.sh("cp -a state saved-state").expect_success();
        step(self);
        self.sh("rm -r state; mv saved-state state").expect_success();
        fs::write(self.case.db(), bytes).unwrap();
        self.note("the file is put back too".to_owned());
        self.state = state;
        self.records.truncate(records);
    }

    pub fn compact_with_boltfs(&mut self) {
        let State { txid, last_record, .. } = self.state;
        self.sh("boltfs compact --in-place db").expect_success();
        self.advance(self.state.content.clone(), Previous::None);
        self.state.last_record = last_record.filter(|_| self.state.txid == txid);
        self.records.iter_mut().for_each(|record| record.is_compacted = true);
    }

    pub fn compact_with_bbolt(&mut self) {
        Oracle::shared().compact(&self.case.db(), &self.case.join("new")).unwrap();
        self.note("bbolt compacts".to_owned());
        self.rename_new_file();
        self.advance(self.state.content.clone(), Previous::Intact(Tree::default()));
    }

    pub fn backup(&self) -> Backup {
        Backup { bytes: self.bytes(), state: self.state.clone() }
    }

    /// Restores `backup` as `cp` does.
    pub fn overwrite(&mut self, backup: Backup) {
        self.note(format!("overwritten in place, at transaction {}", backup.state.txid));
        fs::write(self.case.db(), backup.bytes).unwrap();
        self.state = backup.state;
        for record in self.records.iter_mut().filter(|record| record.origin == Origin::ThisFile) {
            record.origin = Origin::Overwritten;
        }
    }

    /// Restores `backup` as `mv` does.
    pub fn replace(&mut self, backup: Backup) {
        self.note(format!("replaced, at transaction {}", backup.state.txid));
        fs::write(self.case.join("new"), backup.bytes).unwrap();
        self.rename_new_file();
        self.state = backup.state;
    }

    /// Renames `new` to `db`. The old file is kept, so that its inode number is not reused.
    fn rename_new_file(&mut self) {
        let kept = self.case.join(&format!("former-{}", self.transcript.len()));
        fs::rename(self.case.db(), kept).unwrap();
        fs::rename(self.case.join("new"), self.case.db()).unwrap();
        self.records.iter_mut().for_each(|record| record.origin = Origin::OtherFile);
    }
}

impl Drop for World<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("{}", self.transcript.join("\n"));
        }
    }
}
