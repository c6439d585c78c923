//! `query`, `update` and `rm --where`. The baseline is the Go program that a user would write for each
//! job; see tests/oracle/filter.go. Both must print the same text, and store the same bytes.

use std::process::Command;

use super::data::Place;
use super::measure::time;
use super::mount::{BOLTFS, run};
use super::runner::{Runner, thousand};

/// A job. Its filters have the names of Go's fields, which JSON has in lower case.
struct Job {
    /// The oracle's name for it.
    task: &'static str,
    title: &'static str,
    command: &'static str,
    arguments: &'static [&'static str],
}

const BUCKET: &str = "bucket-000000";
const JOBS: [Job; 5] = [
    Job {
        task: "select",
        title: "query selects a third of",
        command: "query",
        arguments: &["-r", ".Mail", BUCKET, "--where", r#".Status == "open""#],
    },
    Job {
        task: "sum",
        title: "query -n sums up",
        command: "query",
        arguments: &[
            "-n",
            "reduce inputs.Items[] as $item (0; . + $item.Count * ($item.Price * 100 | round))",
            BUCKET,
            "--where",
            r#".Status == "paid""#,
        ],
    },
    Job {
        task: "change",
        title: "update changes a third of",
        command: "update",
        arguments: &[r#".Status = "held""#, BUCKET, "--where", r#".Status == "open""#],
    },
    Job {
        task: "rewrite",
        title: "update rewrites a member in",
        command: "update",
        arguments: &[r#".Mail |= sub("example\\.org"; "example.com")"#, BUCKET],
    },
    Job {
        task: "delete",
        title: "rm --where deletes a third of",
        command: "rm",
        arguments: &[BUCKET, "--where", r#".Status == "sent""#],
    },
];

/// All jobs, on JSON and on gob.
pub fn filtering(place: &Place, runner: &mut Runner<'_>) {
    for job in &JOBS {
        for (format, records) in [("json", "JSON orders"), ("gob", "gob orders")] {
            let name = format!("filter: {} {} {records}", job.title, thousand(place.keys));
            if runner.wants(&[&name]) {
                measure(place, runner, &name, job, format);
            }
        }
    }
}

fn measure(place: &Place, runner: &mut Runner<'_>, name: &str, job: &Job, format: &str) {
    let start = place.orders(&format!("{format}-orders"), place.keys);
    let [ours, theirs] = ["ours.copy", "theirs.copy"].map(|name| place.disk(name));
    let spell = |text: &str| if format == "json" { text.to_lowercase() } else { text.to_owned() };
    let arguments: Vec<_> = job.arguments.iter().map(|argument| spell(argument)).collect();
    let (mut our_output, mut their_output) = (Vec::new(), Vec::new());
    let mut in_boltfs = || {
        place.copy(&start, &ours);
        let mut command = Command::new(BOLTFS);
        command.arg(job.command).arg(&ours).args(&arguments);
        time(None, || our_output = run(&mut command))
    };
    let mut in_go = || {
        place.copy(&start, &theirs);
        let mut command = Command::new(place.oracle_program());
        command.arg(format!("filter-{}", job.task)).arg(&theirs).arg(format);
        time(None, || their_output = run(&mut command))
    };
    runner.row(name, &mut in_boltfs, Some(("Go program", &mut in_go)));
    assert!(our_output == their_output, "{name}: the outputs differ");
    let [ours, theirs] = [&ours, &theirs].map(|file| place.oracle_with("dump", &[file]));
    assert!(ours == theirs, "{name}: the results differ");
}
