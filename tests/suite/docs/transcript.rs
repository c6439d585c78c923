//! Runs the transcripts of a page, and compares their output with the page.
//!
//! A transcript is a fenced block in the language `console`. A line that starts with `$ ` is a
//! command, which lines that start with `> ` continue. The other lines are its stdout and stderr,
//! and `(exit status N)` unless N is 0. A line `…` stands for any number of lines. To write the
//! output into the page: `UPDATE=1 scripts/test --test suite docs:: -- --include-ignored`
//!
//! The transcripts of one `## ` section run in one bash, in a new directory with a copy of
//! `examples/`. A comment `<!-- before: LINE -->` or `<!-- after: LINE -->` runs LINE at its place,
//! with `set -e -o pipefail`, to prepare a situation or to check a result. LINE can use:
//!
//! | name | meaning |
//! | --- | --- |
//! | the functions of `tests/suite/docs/PAGE.sh` | PAGE is the page's name in lower case, with `_` for `-` |
//! | `not [STATUS] COMMAND` | asserts that COMMAND exits with STATUS, by default 1 |
//! | `bbolt_accepts FILE` | asserts that the check of the real bbolt finds nothing |
//! | `mask REGEX TEXT` | shows each match in the section's output as TEXT |
//! | `$oracle`, `$repository`, `$fixtures` | the paths of tests/oracle's program, of the repository and of tests/fixtures |
//! | `$scratch` | a directory for files that the transcript must not see |
//! | `${ports[0]}` to `${ports[11]}` | free ports on 127.0.0.1 |
//!
//! The output shows the directory as `/home/me`, and the current time as `DATE`. Its order is
//! fixed: the locale is C.UTF-8, and without a terminal a mount daemon closes stderr before the
//! mount command returns, so that only `boltfs umount` prints the report of a commit.

use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use regex::{Captures, Regex};

use crate::common::case::Case;
use crate::common::masks::deterministic;
use crate::common::process::{free_port, run, script};
use crate::common::{TempDir, oracle};

const REPOSITORY: &str = env!("CARGO_MANIFEST_DIR");

/// A line of output that stands for any number of lines.
const ELLIPSIS: &str = "…";

/// The start of the note after the first commit to a database. A transcript may leave it out, so
/// that the manual does not repeat it in every section.
const UNDO_NOTE: &str = "note: undo records keep deleted data";

/// Defines one test for each section of a page, and a test that no section is left out. The heading
/// of the text before the first section is `""`. `not_run` has the start of each `sh` block.
///
/// ```text
/// transcripts! {
///     page: "docs/guide.md",
///     not_run: ["cargo install"],
///     #[test]
///     a_first_edit: "A first edit",
/// }
/// ```
macro_rules! transcripts {
    (
        page: $page:expr,
        not_run: [$($not_run:expr),* $(,)?],
        $($(#[$attribute:meta])+ $test:ident: $heading:expr),* $(,)?
    ) => {
        $($(#[$attribute])+
        fn $test() {
            $crate::docs::transcript::run_section($page, $heading);
        })*

        #[test]
        fn every_block_has_a_test() {
            $crate::docs::transcript::assert_covered($page, &[$($heading),*], &[$($not_run),*]);
        }
    };
}
pub(crate) use transcripts;

/// Runs the transcripts under `heading`. `page` is relative to the repository.
#[track_caller]
pub fn run_section(page: &str, heading: &str) {
    /// Guards the pages, whose sections are updated by parallel tests.
    static PAGES: Mutex<()> = Mutex::new(());
    let lock = || PAGES.lock().unwrap_or_else(|e| e.into_inner());
    let path = Path::new(REPOSITORY).join(page);
    let read = || fs::read_to_string(&path).unwrap_or_else(|e| panic!("{page}: {e}"));

    let steps = {
        let _guard = lock();
        Page::parse(&read()).steps_of(heading)
    };
    assert!(!steps.is_empty(), "{page} has no transcript under {heading:?}");
    let directory = new_directory();
    let outcomes = execute(&directory, &steps, &test_file(page, "sh"));
    if std::env::var_os("UPDATE").is_some() {
        let _guard = lock();
        fs::write(&path, updated(&read(), heading, &outcomes)).unwrap();
        if let Some(problem) = failed_hidden_step(&steps, &outcomes) {
            panic!("{page}, {problem}");
        }
    } else if let Some(problem) = first_problem(&steps, &outcomes) {
        panic!("{page}, {problem}");
    }
}

/// Asserts that `headings` are the sections of `page` that have transcripts, and that `not_run` has
/// the start of each `sh` block.
#[track_caller]
pub fn assert_covered(page: &str, headings: &[&str], not_run: &[&str]) {
    let parsed = Page::parse(&super::read_page(page));
    let mut sections: Vec<_> = parsed.steps.iter().map(|step| step.heading.as_str()).collect();
    sections.dedup();
    let mut headings = headings.to_vec();
    sections.sort_unstable();
    headings.sort_unstable();
    assert_eq!(sections, headings, "{page}: the sections with transcripts, and those with tests");
    for block in &parsed.other_commands {
        let is_listed = not_run.iter().any(|start| block.starts_with(start));
        assert!(is_listed, "{page}: no test runs this block, and not_run lacks it:\n{block}");
    }
    for start in not_run {
        let exists = parsed.other_commands.iter().any(|block| block.starts_with(start));
        assert!(exists, "{page}: no block starts with {start:?}");
    }
}

/// Returns the path of the file in tests/suite/docs that belongs to `page`.
fn test_file(page: &str, extension: &str) -> PathBuf {
    let stem = Path::new(page).file_stem().unwrap().to_str().unwrap();
    let name = stem.to_lowercase().replace('-', "_");
    Path::new(REPOSITORY).join("tests/suite/docs").join(name).with_extension(extension)
}

/// The commands in a page of Markdown.
#[derive(Default)]
struct Page {
    steps: Vec<Step>,
    /// The code that is not a transcript: `sh` blocks, and the first line of each indented block.
    other_commands: Vec<String>,
}

/// A command of a transcript, or the line of a comment.
struct Step {
    heading: String,
    line_number: usize,
    command: String,
    /// `None` for a comment.
    shown: Option<Shown>,
}

/// The output of a command in the page.
struct Shown {
    /// The indices of the page's lines.
    place: Range<usize>,
    indent: String,
    outcome: Outcome,
}

#[derive(Default)]
struct Outcome {
    lines: Vec<String>,
    status: i32,
}

impl Page {
    fn parse(text: &str) -> Page {
        let mut page = Page::default();
        let lines: Vec<_> = text.lines().collect();
        let mut heading = "";
        let mut index = 0;
        while let Some(&line) = lines.get(index) {
            let content = line.trim_start();
            let hidden = ["<!-- before:", "<!-- after:"].map(|start| content.strip_prefix(start));
            index += 1;
            if let Some(language) = content.strip_prefix("```") {
                let indent = &line[..line.len() - content.len()];
                let length = lines[index..].iter().position(|line| line.trim() == "```");
                let end = index + length.unwrap_or_else(|| panic!("line {index}: no end of block"));
                let block = lines[index..end].iter();
                let block: Vec<_> = block.map(|l| l.strip_prefix(indent).unwrap_or(l)).collect();
                match language {
                    "console" => page.add_transcript(heading, index, indent, &block),
                    "sh" | "bash" | "" => page.other_commands.push(block.join("\n")),
                    _ => {}
                }
                index = end + 1;
            } else if let Some(rest) = hidden.into_iter().flatten().next() {
                let command = rest.strip_suffix("-->");
                let command = command.unwrap_or_else(|| panic!("line {index}: no end of comment"));
                page.add_step(heading, index, command.trim(), None);
            } else if let Some(title) = line.strip_prefix("## ") {
                heading = title;
            } else if line.starts_with("    ") && index > 1 && lines[index - 2].is_empty() {
                page.other_commands.push(content.to_owned());
            }
        }
        page
    }

    /// Adds the commands of `block`, whose first line has the index `start` in the page.
    fn add_transcript(&mut self, heading: &str, start: usize, indent: &str, block: &[&str]) {
        let mut lines = (start..).zip(block).peekable();
        while let Some((index, line)) = lines.next() {
            let command = line.strip_prefix("$ ");
            let command = command.unwrap_or_else(|| panic!("line {}: no command", index + 1));
            let mut command = command.to_owned();
            let mut first = index + 1;
            while let Some((_, line)) = lines.next_if(|(_, l)| l.starts_with("> ") || **l == ">") {
                command = command + "\n" + line.get(2..).unwrap_or_default();
                first += 1;
            }
            let mut outcome = Outcome::default();
            while let Some((_, line)) = lines.next_if(|(_, line)| !line.starts_with("$ ")) {
                outcome.lines.push(line.trim_end().to_owned());
            }
            let place = first..first + outcome.lines.len();
            if let Some(status) = outcome.lines.last().and_then(|line| parse_status(line)) {
                outcome.status = status;
                outcome.lines.pop();
            }
            let shown = Shown { place, indent: indent.to_owned(), outcome };
            self.add_step(heading, index + 1, &command, Some(shown));
        }
    }

    fn add_step(&mut self, heading: &str, line_number: usize, command: &str, shown: Option<Shown>) {
        let (heading, command) = (heading.to_owned(), command.to_owned());
        self.steps.push(Step { heading, line_number, command, shown });
    }

    fn steps_of(self, heading: &str) -> Vec<Step> {
        self.steps.into_iter().filter(|step| step.heading == heading).collect()
    }
}

fn parse_status(line: &str) -> Option<i32> {
    line.strip_prefix("(exit status ")?.strip_suffix(')')?.parse().ok()
}

impl Outcome {
    /// Returns the lines of a transcript.
    fn to_lines(&self) -> Vec<String> {
        let status = (self.status != 0).then(|| format!("(exit status {})", self.status));
        self.lines.iter().cloned().chain(status).collect()
    }
}

/// Returns a directory that has only a copy of examples/. Dropping it removes its mounts.
fn new_directory() -> Case {
    let case = Case::with(|_| {}).with_undo_records();
    let examples = quoted(&format!("{REPOSITORY}/examples"));
    case.sh_ok(&format!("rmdir mnt; cp -r --no-preserve=mode {examples} ."));
    case
}

fn quoted(word: &str) -> String {
    format!("'{}'", word.replace('\'', r"'\''"))
}

/// The start of each section's script.
const PRELUDE: &str = r#"
mask() { printf '%s\t%s\n' "$1" "$2" >>"$scratch/.masks"; }
bbolt_accepts() { "$oracle" check "$1" | jq -en 'input | ., .errors == []'; }
"#;

/// Runs the steps in one bash, after the file `functions` if it exists. Returns the outcome of each
/// step that started: a hidden step that fails is the last.
fn execute(directory: &Case, steps: &[Step], functions: &Path) -> Vec<Outcome> {
    let scratch = TempDir::new("transcript");
    let ports: Vec<_> = (0..12).map(|_| free_port().to_string()).collect();
    let mut text = format!("{}{PRELUDE}ports=({})\n", script(""), ports.join(" "));
    if functions.exists() {
        text += &format!(". {} || exit\n", quoted(functions.to_str().unwrap()));
    }
    for (index, step) in steps.iter().enumerate() {
        let strict = if step.shown.is_none() { "set -e -o pipefail; " } else { "" };
        let (command, file) = (quoted(&step.command), format!("\"$scratch\"/.step-{index}"));
        text += &format!("{strict}eval {command} >>{file} 2>&1\n");
        text += &format!("echo $? >{file}.status; set +e +o pipefail\n");
    }
    fs::write(scratch.join(".script"), text).unwrap();

    // A new session has no terminal at which boltfs could ask. `kill 0` ends its background jobs.
    let mut command = directory.command("setsid");
    command.args(["--wait", "bash", "-c", r#"bash "$scratch/.script"; kill -KILL 0"#]);
    command.env("repository", REPOSITORY);
    command.env("fixtures", format!("{REPOSITORY}/tests/fixtures"));
    command.env("oracle", oracle::program()).env("scratch", scratch.path());
    let started = current_minute();
    let shell = run(&mut command);
    let minutes = [started, current_minute()];

    let read = |name: String| {
        fs::read(scratch.join(&name)).ok().map(|bytes| String::from_utf8_lossy(&bytes).into_owned())
    };
    let masks = read(".masks".to_owned()).unwrap_or_default();
    let outcome = |index: usize| {
        let text = read(format!(".step-{index}"))?;
        let text = text.replace(directory.dir().to_str().unwrap(), "/home/me");
        let mut text = mask_times(&deterministic(&text), &minutes);
        for (pattern, shown) in masks.lines().filter_map(|line| line.split_once('\t')) {
            text = Regex::new(pattern).unwrap().replace_all(&text, shown).into_owned();
        }
        let mut lines: Vec<_> = text.lines().map(|line| line.trim_end().to_owned()).collect();
        if let Some(shown) = &steps[index].shown
            && !shown.outcome.lines.iter().any(|line| line.starts_with(UNDO_NOTE))
        {
            lines.retain(|line| !line.starts_with(UNDO_NOTE));
        }
        // A step without a status has ended the shell.
        let status = read(format!(".step-{index}.status"));
        Some(Outcome { lines, status: status.map_or(-1, |text| text.trim().parse().unwrap()) })
    };
    let outcomes: Vec<_> = (0..steps.len()).map_while(outcome).collect();
    let has_ended = outcomes.last().is_some_and(|last| last.status == -1);
    assert!(has_ended || outcomes.len() == steps.len(), "{shell}");
    outcomes
}

/// Returns the time in UTC as 12 digits.
fn current_minute() -> String {
    jiff::Timestamp::now().strftime("%Y%m%d%H%M").to_string()
}

/// Replaces each time from the `first` minute to the `last` by `DATE`. Times in the data stay.
fn mask_times(text: &str, [first, last]: &[String; 2]) -> String {
    let time = r"(\d{4}-\d\d-\d\d[T ]\d\d[:-]\d\d)([:-]\d\d(\.\d+)?)?(Z| UTC)?";
    let replace = |found: &Captures| {
        let minute: String = found[1].chars().filter(char::is_ascii_digit).collect();
        if (first..=last).contains(&&minute) { "DATE".to_owned() } else { found[0].to_owned() }
    };
    Regex::new(time).unwrap().replace_all(text, replace).into_owned()
}

/// Returns true if `found` has the lines of `pattern`, in which an [`ELLIPSIS`] is any lines.
fn is_match(pattern: &[String], found: &[String]) -> bool {
    match pattern.split_first() {
        None => found.is_empty(),
        Some((first, rest)) if first == ELLIPSIS => {
            (0..=found.len()).any(|skipped| is_match(rest, &found[skipped..]))
        }
        Some((first, rest)) => found.first() == Some(first) && is_match(rest, &found[1..]),
    }
}

/// Describes the first step whose outcome is not the one in the page.
fn first_problem(steps: &[Step], outcomes: &[Outcome]) -> Option<String> {
    let difference = steps.iter().zip(outcomes).find_map(|(step, found)| {
        let expected = &step.shown.as_ref()?.outcome;
        let is_same = expected.status == found.status && is_match(&expected.lines, &found.lines);
        (!is_same).then(|| {
            format!(
                "line {}: the output differs; UPDATE=1 accepts it.\n$ {}\n\
                 --- expected\n{}\n--- found\n{}",
                step.line_number,
                step.command,
                expected.to_lines().join("\n"),
                found.to_lines().join("\n"),
            )
        })
    });
    difference.or_else(|| failed_hidden_step(steps, outcomes))
}

fn failed_hidden_step(steps: &[Step], outcomes: &[Outcome]) -> Option<String> {
    let mut steps = steps.iter().zip(outcomes);
    let (step, found) = steps.find(|(step, found)| step.shown.is_none() && found.status != 0)?;
    Some(format!("line {}: failed: {}\n{}", step.line_number, step.command, found.lines.join("\n")))
}

/// Returns the page `text` with `outcomes` as the output of the section `heading`.
fn updated(text: &str, heading: &str, outcomes: &[Outcome]) -> String {
    let mut lines: Vec<_> = text.lines().map(str::to_owned).collect();
    // From the last to the first, so that the places of the remaining steps stay valid.
    for (step, found) in Page::parse(text).steps_of(heading).into_iter().zip(outcomes).rev() {
        let Some(Shown { place, indent, outcome }) = step.shown else { continue };
        let new = Outcome { lines: abridged(&outcome.lines, &found.lines), status: found.status };
        let new = new.to_lines().into_iter();
        lines.splice(place, new.map(|line| format!("{indent}{line}").trim_end().to_owned()));
    }
    lines.join("\n") + "\n"
}

/// Returns `found` with the omissions of `old`: as many lines before the first [`ELLIPSIS`] and
/// after the last, and the same lines between them. If those do not match, returns all of `found`.
fn abridged(old: &[String], found: &[String]) -> Vec<String> {
    let is_ellipsis = |line: &String| line == ELLIPSIS;
    if let Some(first) = old.iter().position(is_ellipsis)
        && let Some(last) = old.iter().rposition(is_ellipsis)
        && let Some(tail) = found.len().checked_sub(old.len() - last - 1)
        && first <= tail
    {
        let new = [&found[..first], &old[first..=last], &found[tail..]].concat();
        if is_match(&new, found) {
            return new;
        }
    }
    found.to_vec()
}

/// Runs the first section of the page `text`, and returns its problem and the updated page.
fn try_page(directory: &Case, text: &str) -> (Option<String>, String) {
    let steps = Page::parse(text).steps_of("");
    let outcomes = execute(directory, &steps, Path::new(""));
    (first_problem(&steps, &outcomes), updated(text, "", &outcomes))
}

#[test]
fn a_wrong_output_or_exit_status_fails_and_is_updated() {
    let directory = new_directory();
    let page = |body: &str| format!("1. Run:\n   ```console\n   $ x=a\n{body}   ```\n");
    for (command, wrong, right) in [
        ("echo $x; echo b >&2", "a", "a\nb"),
        ("echo $x", "a\nb", "a"),
        ("echo $x; false", "a", "a\n(exit status 1)"),
        ("echo $x", "a\n(exit status 1)", "a"),
        ("seq 5; false", "1\n…", "1\n…\n(exit status 1)"),
        ("seq 5", "0\n…\n6", "1\n…\n5"),
        ("seq 3", "…\n7\n…", "1\n2\n3"),
        ("cat <<END\n> $PWD\n> END", "/", "/home/me"),
        ("date +%FT%T; echo 2025-01-02T03:04:05", "x", "DATE\n2025-01-02T03:04:05"),
        ("touch a B; ls", "a\nB\nexamples", "B\na\nexamples"),
    ] {
        let [wrong, right] = [wrong, right]
            .map(|output| page(&format!("   $ {command}\n{output}").replace('\n', "\n   ")))
            .map(|text| text.replace("   ```\n", "\n   ```\n"));
        let (problem, update) = try_page(&directory, &wrong);
        assert!(problem.is_some_and(|problem| problem.starts_with("line 4: ")), "{wrong}");
        assert_eq!(update, right);
        assert_eq!(try_page(&directory, &right).0, None);
    }
}

#[test]
fn a_hidden_line_that_fails_ends_the_section_and_leaves_no_mount() {
    let directory = new_directory();
    let page = "<!-- before: mkdir mnt; boltfs --create db mnt -->\n\
                <!-- after: false | cat; true -->\n\
                <!-- after: boltfs umount mnt -->\n";
    let (problem, _) = try_page(&directory, page);
    assert!(problem.is_some_and(|problem| problem.starts_with("line 2: failed")));
    let point = directory.join("mnt");
    assert!(crate::common::mount::is_mounted(&point));
    drop(directory);
    assert!(!crate::common::mount::is_mounted(&point));
}

#[test]
fn every_page_with_a_transcript_has_tests() {
    let pages =
        ["docs", "docs/etcd", "docs/reference", "benches"].into_iter().flat_map(|directory| {
            let files = fs::read_dir(Path::new(REPOSITORY).join(directory)).unwrap();
            files.map(move |file| format!("{directory}/{}", file.unwrap().file_name().display()))
        });
    let modules = include_str!("../docs.rs");
    for page in pages.filter(|page| page.ends_with(".md")).chain(["README.md".to_owned()]) {
        if super::read_page(&page).contains("```console") {
            let file = test_file(&page, "rs");
            let module = format!("mod {};", file.file_stem().unwrap().display());
            let tests = fs::read_to_string(&file).unwrap_or_default();
            let is_covered = tests.contains("transcripts!") || tests.contains("assert_covered(");
            assert!(is_covered && modules.contains(&module), "{page} needs {}", file.display());
        }
    }
}
