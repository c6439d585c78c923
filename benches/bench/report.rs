//! The results as a table for benches/README.md, and as a plot.

use super::measure::Sample;
use super::runner::{Metric, Outcome};
use std::fmt::Write;
use std::fs;
use std::process::Command;

fn seconds(s: f64) -> String {
    match s {
        s if s >= 10.0 => format!("{s:.1} s"),
        s if s >= 1.0 => format!("{s:.2} s"),
        s if s >= 0.01 => format!("{:.0} ms", s * 1e3),
        s => format!("{:.1} ms", s * 1e3),
    }
}

fn mebibytes(bytes: u64) -> String {
    format!("{:.1} MiB", bytes as f64 / f64::from(1 << 20))
}

impl Outcome {
    fn shown(&self, sample: &Sample) -> String {
        match self.metric {
            Metric::Memory => mebibytes(sample.memory),
            Metric::Read => mebibytes(sample.read),
            Metric::Time => seconds(sample.wall),
        }
    }
}

/// Formats a ratio. A row without a baseline has none.
fn ratio(value: f64) -> String {
    if value.is_finite() { format!("{value:.2}") } else { String::new() }
}

/// Formats the results as a table, headed by a description of the machine.
pub fn markdown(results: &[Outcome], rounds: usize) -> String {
    let mut text = format!("{}; medians of {rounds} interleaved rounds\n\n", machine());
    text.push_str(
        "| operation | boltfs | baseline | ratio | CPU ratio | bindfs | ratio to bindfs |\n",
    );
    text.push_str("| --- | ---: | ---: | ---: | ---: | ---: | ---: |\n");
    for outcome in results {
        let baseline = match &outcome.baseline {
            Some((label, sample)) => format!("{label} {}", outcome.shown(sample)),
            None => String::new(),
        };
        let (bindfs, bindfs_ratio) = match &outcome.bindfs {
            Some(bindfs) => (seconds(bindfs.seconds), ratio(bindfs.ratio)),
            None => Default::default(),
        };
        let _ = writeln!(
            text,
            "| {} | {} | {baseline} | {} | {} | {bindfs} | {bindfs_ratio} |",
            outcome.name,
            outcome.shown(&outcome.ours),
            ratio(outcome.ratio),
            ratio(outcome.cpu_ratio),
        );
    }
    text
}

fn machine() -> String {
    let read = |path: &str| fs::read_to_string(path).unwrap_or_default();
    let field = |text: &str, name: &str| {
        let line = text.lines().find(|line| line.starts_with(name))?.to_owned();
        let (_, value) = line.split_once(':')?;
        Some(value.trim().to_owned())
    };
    let cpu = read("/proc/cpuinfo");
    let model = field(&cpu, "model name").unwrap_or_else(|| "unknown processor".to_owned());
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let memory = field(&read("/proc/meminfo"), "MemTotal").unwrap_or_default();
    let memory = memory.trim_end_matches(" kB").parse::<f64>().unwrap_or(0.0) / 1024.0 / 1024.0;
    let load = read("/proc/loadavg");
    let load = load.split(' ').next().unwrap_or_default();
    let kernel = read("/proc/sys/kernel/osrelease");
    let first_line = |program: &str, arg: &str| {
        let output = Command::new(program).arg(arg).output().ok()?;
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        text.lines().next().map(str::to_owned)
    };
    let grep = first_line("grep", "--version").unwrap_or_default();
    let bindfs = first_line("bindfs", "--version").unwrap_or_default();
    format!(
        "{model}, {cores} cores, {memory:.0} GiB, Linux {}, {grep}, {bindfs}, load {load} at the \
         end",
        kernel.trim()
    )
}

/// Draws one bar for each row, from the baseline to boltfs, on a logarithmic scale.
pub fn svg(results: &[Outcome]) -> String {
    const LEFT: f64 = 470.0;
    const WIDTH: f64 = 400.0;
    const ROW: f64 = 22.0;
    const TOP: f64 = 48.0;
    // From a tenth of the time to ten times as long.
    let x = |ratio: f64| LEFT + WIDTH * (ratio.clamp(0.1, 10.0).log10() + 1.0) / 2.0;
    let compared =
        |outcome: &&Outcome| outcome.metric == Metric::Time && outcome.baseline.is_some();
    let rows: Vec<_> = results.iter().filter(compared).collect();
    let height = TOP + ROW * rows.len() as f64 + 12.0;
    let mut svg = format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 1040 {height}\" \
         font-family=\"sans-serif\" font-size=\"12\">\n\
         <rect width=\"1040\" height=\"{height}\" fill=\"white\"/>\n\
         <text x=\"12\" y=\"18\" font-size=\"14\">Time of boltfs relative to a baseline (left: \
         faster, right: slower)</text>\n"
    );
    for (ratio, label) in [(0.1, "0.1 ×"), (1.0, "1 ×"), (10.0, "10 ×")] {
        let _ = writeln!(
            svg,
            "<line x1=\"{0}\" x2=\"{0}\" y1=\"{1}\" y2=\"{2}\" stroke=\"#999\"/>\n\
             <text x=\"{0}\" y=\"{3}\" text-anchor=\"middle\" fill=\"#555\">{label}</text>",
            x(ratio),
            TOP - 8.0,
            height - 8.0,
            TOP - 12.0,
        );
    }
    for (row, outcome) in rows.into_iter().enumerate() {
        let y = TOP + ROW * row as f64;
        let from = x(1.0);
        let to = x(outcome.ratio);
        let fill = if to <= from { "#4a8" } else { "#d93" };
        let name = outcome.name.replace('&', "&amp;").replace('<', "&lt;");
        let baseline = outcome.baseline.as_ref().map_or("", |(label, _)| label);
        let _ = writeln!(
            svg,
            "<text x=\"{}\" y=\"{}\" text-anchor=\"end\">{name}</text>\n\
             <rect x=\"{:.1}\" y=\"{y}\" width=\"{:.1}\" height=\"14\" fill=\"{fill}\"/>\n\
             <text x=\"{}\" y=\"{}\">{:.2} × {baseline}</text>",
            LEFT - 8.0,
            y + 11.0,
            from.min(to),
            (to - from).abs().max(1.0),
            LEFT + WIDTH + 8.0,
            y + 11.0,
            outcome.ratio,
        );
    }
    svg.push_str("</svg>\n");
    svg
}
