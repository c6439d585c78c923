//! Runs `boltfs undo`, and compares its outcome with the model.

use std::fs;
use std::path::PathBuf;

use super::revert::{Change, Move, Revert, text};
use super::world::{Origin, Previous, Record, World};
use crate::common::Tree;
use crate::common::process::Output;
use crate::common::rng::Rng;

impl World<'_> {
    /// Undoes transaction `txid`, with the options that the model finds necessary.
    pub fn undo(&mut self, rng: &mut Rng, txid: u64) {
        let index = self.records.iter().rposition(|record| record.txid == txid);
        let is_last = txid == self.state.txid;
        if is_last && let Some(record) = self.restored_record() {
            return self.try_out(|world| world.undo_restored_commit(&record));
        }
        let has_older_state = !matches!(self.state.previous, Previous::None);
        match index {
            Some(_) if is_last && index != self.state.last_record && has_older_state => {
                self.count("stale records of the last transaction");
                self.roll_back(rng);
            }
            Some(index) => self.undo_record(rng, &self.records[index].clone()),
            None if is_last => self.roll_back(rng),
            None => {
                self.assert_refused(&format!("boltfs undo db {txid} --force --partial"));
                self.count("refusals without a record");
            }
        }
    }

    /// Returns a record from before a restore that has the number of the last transaction, and whose
    /// changes are all in the file. Such a record may be indistinguishable from the right one.
    fn restored_record(&self) -> Option<Record> {
        let own = self.state.last_record.map(|index| &self.records[index]);
        let lookalike = self.records.iter().rfind(|record| {
            record.txid == self.state.txid
                && record.origin == Origin::Overwritten
                && record.change.is_part_of(&self.state.content)
        });
        own.or(lookalike).filter(|record| record.origin != Origin::ThisFile).cloned()
    }

    /// Undoes the last transaction. Both `record` and a rollback are correct means.
    fn undo_restored_commit(&mut self, record: &Record) {
        let bytes = self.bytes();
        // A forced rollback could also accept a damaged state.
        let force = if self.is_interrupted() { "" } else { " --force" };
        match self.attempt(&format!("boltfs undo db {}{force}", record.txid)) {
            (output, Some(found)) if self.copies().is_empty() => {
                let revert = Revert::new(&record.change, &self.state.content);
                revert.result.assert_same(&found, "after the undo");
                self.accept(output, record, found);
            }
            (output, found) => self.verify_rollback(&bytes, &output, found),
        }
    }

    /// Runs `line`, and asserts that the file is unchanged.
    fn read_only(&mut self, line: &str) -> Output {
        let bytes = self.bytes();
        let output = self.sh(line);
        assert!(self.bytes() == bytes, "the file has changed: {output}");
        output
    }

    pub fn assert_refused(&mut self, line: &str) -> Output {
        let output = self.read_only(line);
        assert_eq!(output.code(), Some(1), "{output}");
        output
    }

    /// Runs `line`, which may be refused. Returns the content if the file has changed.
    fn attempt(&mut self, line: &str) -> (Output, Option<Tree>) {
        let bytes = self.bytes();
        let output = self.sh(line);
        assert!(matches!(output.code(), Some(0 | 1)), "{output}");
        (output, (self.bytes() != bytes).then(|| self.case.content()))
    }

    fn undo_record(&mut self, rng: &mut Rng, record: &Record) {
        let now = self.state.content.clone();
        let revert = Revert::new(&record.change, &now);
        let has_effect = revert.result != now;
        let must_succeed = has_effect && revert.conflicts.is_empty() && revert.contested.is_empty();
        let mut line = format!("boltfs undo db {}", record.txid);
        if record.origin != Origin::ThisFile {
            self.assert_needs_force(&line, record, must_succeed);
            line += " --force";
        } else if must_succeed && rng.one_in(4) {
            self.assert_shown(&line, record);
        }

        let (output, found) = self.attempt(&line);
        if let Some(found) = found {
            assert!(revert.conflicts.is_empty(), "{} conflicts", text(&revert.conflicts[0]));
            revert.result.assert_same(&found, "after the undo");
            self.count_undo(record, &revert);
            return self.accept(output, record, found);
        }
        assert!(!must_succeed, "the undo must succeed: {output}");
        if revert.conflicts.is_empty() && !has_effect {
            return self.count("undos with nothing to do");
        }
        assert_eq!(output.code(), Some(1), "{output}");
        let printed = output.text() + &output.stderr;
        let mut suspects = revert.conflicts.iter().chain(&revert.contested);
        assert!(suspects.any(|path| printed.contains(&text(path))), "no key is listed: {output}");
        self.count(if revert.conflicts.is_empty() { "allowed conflicts" } else { "conflicts" });
        if revert.blocked_move.is_some() {
            self.count("conflicts in a moved bucket");
        }

        let (output, found) = self.attempt(&format!("{line} --partial"));
        revert.assert_partial(&record.change, &now, found.as_ref().unwrap_or(&now));
        if let Some(found) = found {
            self.count("partial undos");
            self.accept(output, record, found);
        }
    }

    /// Asserts that `line` writes nothing, if the record visibly belongs to another history.
    fn assert_needs_force(&mut self, line: &str, record: &Record, is_applicable: bool) {
        let what = match record.origin {
            Origin::OtherFile => "refusals of another file",
            _ if record.txid > self.state.txid => "refusals of a history that went back",
            _ => return,
        };
        if is_applicable {
            let output = self.assert_refused(line);
            assert!(output.stderr.contains("--force"), "{output}");
            self.count(what);
        } else {
            self.read_only(&format!("{line} --partial"));
        }
    }

    /// Asserts that the commit is listed, and that a dry run succeeds and writes nothing.
    fn assert_shown(&mut self, line: &str, record: &Record) {
        let list = self.read_only("boltfs undo db").expect_success();
        let (printed, number) = (list.text() + &list.stderr, record.txid.to_string());
        assert!(printed.split_whitespace().any(|word| word == number), "not listed: {list}");
        self.read_only(&format!("{line} -n")).expect_success();
        self.count("dry runs");
    }

    fn count_undo(&mut self, record: &Record, revert: &Revert) {
        self.count(&format!("undos of {}", record.label));
        let kinds = [
            ("undos after later writes", self.state.content != record.change.after),
            ("undos after an interruption", self.is_interrupted()),
            ("undos after a compaction", record.is_compacted && record.origin == Origin::ThisFile),
            ("undos that keep a sequence", revert.kept_sequences > 0),
            ("undos that raise a sequence", revert.raised_sequences > 0),
        ];
        for (kind, _) in kinds.into_iter().filter(|&(_, applies)| applies) {
            self.count(kind);
        }
    }

    /// Adds the undo of `record`, with the verified result `after`, as a commit of its own.
    fn accept(&mut self, output: Output, record: &Record, after: Tree) {
        output.expect_success();
        let (before, txid) = (self.state.content.clone(), self.state.txid);
        self.adopt(after.clone(), Previous::Intact(before.clone()));
        assert!(self.state.txid > txid, "an undo is a new transaction");
        let back = record.change.moved.clone().map(|Move { from, to }| Move { from: to, to: from });
        let moved = back.filter(|Move { from, to }| {
            before.bucket(from).is_some()
                && after.bucket(from).is_none()
                && after.bucket(to).is_some()
        });
        self.record("Undo", Change { before, after, moved });
    }

    /// Undoes the last transaction, which has no record.
    fn roll_back(&mut self, rng: &mut Rng) {
        let option = if rng.one_in(4) { " --backup db.old-named" } else { "" };
        let line = format!("boltfs undo db {}{option}", self.state.txid);
        let bytes = self.bytes();
        let step = |world: &mut Self| {
            let (output, found) = world.attempt(&line);
            world.verify_rollback(&bytes, &output, found);
        };
        if self.is_interrupted() {
            self.count("attempted rollbacks after an interruption");
            self.try_out(step);
        } else {
            step(self);
        }
    }

    /// Verifies the [attempt](Self::attempt) to roll back a file that had `bytes`.
    fn verify_rollback(&mut self, bytes: &[u8], output: &Output, found: Option<Tree>) {
        let Some(found) = found else {
            assert_eq!(output.code(), Some(1), "{output}");
            assert!(!matches!(self.state.previous, Previous::Intact(_)), "refused: {output}");
            assert!(self.copies().is_empty(), "a refusal has left a copy");
            return self.count("refused rollbacks");
        };
        match &self.state.previous {
            Previous::None => panic!("the file had no earlier state: {output}"),
            Previous::Intact(previous) => {
                previous.assert_same(&found, "after the rollback");
                self.count("rollbacks");
            }
            // Any content is possible, so the warning and the copy are the only protection.
            Previous::Unreliable => self.count("rollbacks after an interruption"),
        }
        assert!(output.is_success() && output.stderr.contains("interrupted"), "{output}");
        let [copy] = &self.copies()[..] else { panic!("expected one copy: {output}") };
        assert!(fs::read(copy).unwrap() == bytes, "the copy differs from the former file");
        fs::remove_file(copy).unwrap();
        self.adopt(found, Previous::None);
    }

    fn is_interrupted(&self) -> bool {
        matches!(self.state.previous, Previous::Unreliable)
    }

    /// Returns the files `db.old-*`.
    fn copies(&self) -> Vec<PathBuf> {
        let entries = fs::read_dir(self.case.dir()).unwrap().map(Result::unwrap);
        entries
            .filter(|entry| entry.file_name().as_encoded_bytes().starts_with(b"db.old-"))
            .map(|entry| entry.path())
            .collect()
    }
}
