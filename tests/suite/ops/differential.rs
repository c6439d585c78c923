//! Runs generated command lines with boltfs, and with the GNU tools in a mount of a copy. The exit
//! status, the output and the database must agree, except as [`DIFFERENCES`] says. A command that
//! fails must leave the file unchanged.
//!
//! The shell has `dotglob`, because no key is hidden. It does not expand the path of `put` or the
//! destination of `mv`, which need not exist. A model expands the patterns that a shell cannot:
//! those that match the bytes of an encoded key, and those that are a name in some buckets.

mod generate;

use std::collections::BTreeMap;
use std::fs;

use self::generate::{Content, Line, Operand};
use crate::common::case::Case;
use crate::common::environment::commit_unsafe_edits;
use crate::common::process::{Output, run_with_input};
use crate::common::rng::{Floor, assert_floor, seeded};
use crate::common::{Options, Oracle, Tree};

/// An intended difference from the GNU tools, and the test for an instance of it. Each test
/// determines the exit status, the output and the content.
type Difference = (&'static str, fn(&Trial<'_>) -> bool);

const DIFFERENCES: &[Difference] = &[
    ("a command that fails changes nothing, where GNU's does a part of the job", |t| {
        t.is_refused() && t.gnu.status == t.ours.status && t.gnu.printed == t.ours.printed
    }),
    ("an edit refuses the empty path, `..` and a named class such as [:digit:]", |t| {
        t.line.is_edit()
            && t.is_refused()
            && t.ours.printed.is_empty()
            && t.has_operand(|o| o.typed.is_empty() || o.is_unsupported())
    }),
    ("a read takes the empty path for the root, and fails at `..` and a named class", |t| {
        t.agrees_with_substitutes
    }),
    ("rm accepts operands that overlap", |t| {
        t.line.command == "rm" && t.selects_twice && t.succeeds_with_same_result()
    }),
    ("rm -f refuses a pattern that matches only if its class contains a slash", |t| {
        t.line.form.boltfs.ends_with('f')
            && t.is_refused()
            && t.ours.printed.is_empty()
            && t.our_output.stderr.contains("%2F")
            && t.has_operand(Operand::has_slash_in_class)
    }),
    ("a move of an entry to its own place succeeds", |t| {
        t.gnu_says_only("are the same file") && t.succeeds_with_same_result()
    }),
    ("put and mv create the directories of an etcd key, which are only a prefix", |t| {
        t.agrees_after_mkdir
    }),
    // etcdctl judges the result, in `etcd_ops::commands::literal_keys`.
    ("put creates an etcd key at a prefix or below a key, where no file can be", |t| {
        t.line.command == "put"
            && t.ours.status == 0
            && t.has_operand(|o| o.typed.starts_with('/') && o.word.contains(".etcd/"))
            && ["Is a directory", "Not a directory"].iter().any(|words| t.gnu_says_only(words))
    }),
];

/// The commands that run on each database.
const COMMANDS: [&str; 9] = ["ls", "cat", "grep", "put", "mv", "mv", "mv", "rm", "rm"];
const ROUNDS: usize = 5;
const DATABASES: usize = 120;

// Proves U1, U63.
#[test]
fn commands_agree_with_the_gnu_tools_in_a_mount() {
    commit_unsafe_edits();
    let etcd_buckets = Case::cluster().content();
    let mut counts = BTreeMap::<String, usize>::new();
    let mut failures = Vec::new();
    let mut modelled = 0;
    seeded(0x9a70, DATABASES, |seed, rng| {
        let content = Content::random(rng, seed % 4 == 0);
        let bench = Bench::new(&content, &etcd_buckets);
        for command in COMMANDS.repeat(ROUNDS) {
            let line = Line::random(rng, &content, command);
            let trial = bench.run(&line);
            let verdict = trial.verdict().unwrap_or_else(|| {
                failures.push(format!("BOLTFS_SEED={seed}: {}", trial.describe()));
                format!("{command} differs")
            });
            *counts.entry(verdict).or_default() += 1;
            modelled += usize::from(
                trial.has_same_effect() && trial.has_operand(|o| content.needs_model(o)),
            );
        }
    });
    println!("{counts:#?}");
    assert!(failures.is_empty(), "{}", failures.join("\n"));
    // Failures agree easily. Each command must have an effect in a tenth of its lines.
    for same in COMMANDS.chunk_by(|one, other| one == other) {
        let command = same[0];
        let count = *counts.get(&format!("{command} has the same effect")).unwrap_or(&0);
        let full = DATABASES * ROUNDS * same.len() / 10;
        assert_floor(&format!("effects of {command}"), count, Floor { quick: full / 10, full });
    }
    assert_floor("effects of modelled patterns", modelled, Floor { quick: 3, full: 60 });
}

/// The effect of a command.
#[derive(PartialEq)]
struct Effect {
    status: i32,
    printed: Vec<String>,
    /// The new content of the database, if it has changed.
    content: Option<Tree>,
}

/// One command line, run in both ways.
struct Trial<'a> {
    line: &'a Line,
    ours: Effect,
    our_output: Output,
    gnu: Effect,
    gnu_output: Output,
    /// Each operand exists, and yet GNU's tool has missed one.
    selects_twice: bool,
    /// The effects agree if the directories of an etcd key are created first.
    agrees_after_mkdir: bool,
    /// The effects of a read agree if GNU's tool gets [`Line::with_substitutes`].
    agrees_with_substitutes: bool,
}

impl Trial<'_> {
    /// Returns the kind of agreement or of intended difference; `None` for a fault.
    fn verdict(&self) -> Option<String> {
        if self.ours != self.gnu {
            let difference = DIFFERENCES.iter().find(|(_, applies)| applies(self));
            difference.map(|(text, _)| format!("intended: {text}"))
        } else if self.has_same_effect() {
            Some(format!("{} has the same effect", self.line.command))
        } else {
            Some("both fail or do nothing".to_owned())
        }
    }

    /// Returns true if both succeed, and print or change the same, which is not nothing.
    fn has_same_effect(&self) -> bool {
        let Effect { status, printed, content } = &self.ours;
        self.ours == self.gnu && *status == 0 && (content.is_some() || !printed.is_empty())
    }

    fn succeeds_with_same_result(&self) -> bool {
        self.ours.status == 0 && self.ours.printed == self.gnu.printed && self.has_same_content()
    }

    fn is_refused(&self) -> bool {
        self.ours.status == if self.line.command == "grep" { 2 } else { 1 }
    }

    fn has_operand(&self, test: impl Fn(&Operand) -> bool) -> bool {
        self.line.operands.iter().any(test)
    }

    fn has_same_content(&self) -> bool {
        self.ours.content == self.gnu.content
    }

    fn gnu_says_only(&self, words: &str) -> bool {
        says_only(&self.gnu_output, words)
    }

    fn describe(&self) -> String {
        let typed: Vec<_> = self.line.operands.iter().map(|operand| &operand.typed).collect();
        let side = |effect: &Effect, output: &Output| {
            format!("status {}, {:?}, {:?}", effect.status, effect.printed, output.stderr)
        };
        format!(
            "{} {typed:?}, same content: {}\n  boltfs: {}\n  GNU: {}",
            self.line.form.boltfs,
            self.has_same_content(),
            side(&self.ours, &self.our_output),
            side(&self.gnu, &self.gnu_output)
        )
    }
}

fn says_only(output: &Output, words: &str) -> bool {
    !output.stderr.is_empty() && output.stderr.lines().all(|line| line.contains(words))
}

/// The database `db`, and its `copy` mounted on `mnt`. Both are restored after each command.
struct Bench<'a> {
    content: &'a Content,
    case: Case,
    start: Vec<u8>,
}

/// The input of `put`.
const VALUE: &str = "new\n";

impl<'a> Bench<'a> {
    fn new(content: &'a Content, etcd_buckets: &Tree) -> Bench<'a> {
        let stored = content.stored(etcd_buckets);
        let case =
            Case::with(|db| Oracle::shared().create(db, &stored, Options::default()).unwrap());
        let bench = Bench { content, start: fs::read(case.db()).unwrap(), case };
        bench.case.sh_ok("cp db copy; boltfs copy mnt");
        bench
    }

    fn run(&self, line: &'a Line) -> Trial<'a> {
        let (ours, our_output) = self.run_boltfs(line);
        let (gnu, gnu_output) = self.run_gnu(line, line.form.shell);
        let only_gnu_fails = ours.status == 0 && gnu.status != 0;
        let selects_twice = only_gnu_fails
            && says_only(&gnu_output, "No such file")
            && self.run_gnu(line, r#"ls -d "$@""#).0.status == 0;
        let with_mkdir = format!(r#"to=${{!#}}; mkdir -p "${{to%/*}}"; {}"#, line.form.shell);
        // A directory is renamed to `new/`, not moved into it.
        let with_parent = format!(r#"mkdir -p "$(dirname "${{!#}}")"; {}"#, line.form.shell);
        let agrees_after_mkdir = only_gnu_fails
            && self.content.is_etcd
            && matches!(line.command, "put" | "mv")
            && [with_mkdir, with_parent].iter().any(|job| self.run_gnu(line, job).0 == ours);
        let agrees_with_substitutes = ours != gnu
            && !line.is_edit()
            && self.run_gnu(&line.with_substitutes(), line.form.shell).0 == ours;
        Trial {
            line,
            ours,
            our_output,
            gnu,
            gnu_output,
            selects_twice,
            agrees_after_mkdir,
            agrees_with_substitutes,
        }
    }

    fn run_boltfs(&self, line: &Line) -> (Effect, Output) {
        let typed: Vec<_> = line.operands.iter().map(|operand| &*operand.typed).collect();
        let mut command = self.case.command("boltfs");
        command.args(line.form.boltfs.split(' ')).args(["--", "db"]);
        command.args((line.command == "grep").then_some("odd"));
        let output = if line.reads_list() {
            run_with_input(&mut command, typed.join("\n").as_bytes())
        } else {
            run_with_input(command.args(typed), VALUE.as_bytes())
        };
        let content = self.take_change("db");
        assert!(matches!(output.code(), Some(0..=2)), "{output}");
        assert!(output.is_success() || content.is_none(), "the database has changed: {output}");
        (
            Effect { status: output.code().unwrap(), printed: printed(line, &output), content },
            output,
        )
    }

    fn run_gnu(&self, line: &Line, job: &str) -> (Effect, Output) {
        let words: Vec<_> =
            line.operands.iter().map(|operand| self.content.shell_words(operand)).collect();
        let script = format!("shopt -s dotglob; set -- {}; {job}", words.join(" "));
        let mut command = self.case.command("bash");
        command.args(["-c", &script]).current_dir(self.case.join("mnt"));
        let output = run_with_input(&mut command, VALUE.as_bytes());
        let mut content = None;
        // An empty directory of etcd's keys is not a pending change.
        let may_have_directory = self.content.is_etcd && job.contains("mkdir");
        if may_have_directory
            || !fs::read(self.case.join("mnt/.boltfs/pending")).unwrap().is_empty()
        {
            self.case.boltfs(&["umount", "mnt"]).expect_success();
            content = self.take_change("copy");
            self.case.boltfs(&["copy", "mnt"]).expect_success();
        }
        // GNU ls has two statuses for failure.
        let status = output.code().unwrap().min(if line.command == "ls" { 1 } else { 2 });
        (Effect { status, printed: printed(line, &output), content }, output)
    }

    /// Returns the content of the database `name` if the file has changed, and restores the file.
    fn take_change(&self, name: &str) -> Option<Tree> {
        let file = self.case.join(name);
        if fs::read(&file).unwrap() == self.start {
            return None;
        }
        Oracle::shared().assert_sound(&file);
        let content = Oracle::shared().dump(&file).unwrap();
        fs::write(&file, &self.start).unwrap();
        Some(content)
    }
}

/// Returns the lines of `output`, with each path from the root and in one spelling. The lines are
/// sorted unless the operands alone decide their order: a shell sorts names, and bbolt sorts keys.
fn printed(line: &Line, output: &Output) -> Vec<String> {
    let text = output.text();
    let mut heading = "";
    let mut lines = Vec::new();
    for printed in text.lines().filter(|printed| !printed.is_empty()) {
        if let Some(directory) = printed.strip_suffix(':') {
            heading = directory;
            continue;
        }
        let directory = if printed.starts_with("./") { "" } else { heading };
        let names = directory.split('/').chain(printed.split('/'));
        let names: Vec<_> = names.filter(|name| !matches!(*name, "" | ".")).collect();
        lines.push(names.join("/") + if printed.ends_with('/') { "/" } else { "" });
    }
    if line.command != "cat" || line.operands.iter().any(|operand| !operand.patterns.is_empty()) {
        lines.sort();
    }
    lines
}
