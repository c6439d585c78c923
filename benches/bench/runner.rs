//! Measures rows, in turn within each round, and keeps their medians.

use super::measure::{Sample, median};
use std::path::Path;

/// The quantity that a row shows.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Metric {
    Time,
    Memory,
    /// Bytes read from the disk.
    Read,
}

/// The medians of one row.
pub struct Outcome {
    pub name: String,
    pub metric: Metric,
    pub ours: Sample,
    /// The name and the result of the baseline.
    pub baseline: Option<(&'static str, Sample)>,
    /// The median of the ratios of each round, not the ratio of the medians.
    pub ratio: f64,
    pub cpu_ratio: f64,
    /// The second baseline of an operation in a mount.
    pub bindfs: Option<Comparison>,
}

/// The median time of a baseline, and the median ratio of the time of boltfs to that time.
pub struct Comparison {
    pub seconds: f64,
    pub ratio: f64,
}

/// Measures rows, in turn within each round.
pub struct Runner<'a> {
    pub rounds: usize,
    wanted: &'a dyn Fn(&str) -> bool,
    results: &'a mut Vec<Outcome>,
}

/// A function that runs one side of a row once.
pub type Contestant<'a> = &'a mut dyn FnMut() -> Sample;

impl<'a> Runner<'a> {
    pub fn new(
        rounds: usize,
        wanted: &'a dyn Fn(&str) -> bool,
        results: &'a mut Vec<Outcome>,
    ) -> Self {
        Runner { rounds, wanted, results }
    }

    /// Returns true if `--only` selects one of these rows.
    pub fn wants(&self, names: &[&str]) -> bool {
        names.iter().any(|name| (self.wanted)(name))
    }

    /// Measures the time of `ours`, and of the baseline if there is one.
    pub fn row(
        &mut self,
        name: &str,
        ours: Contestant<'_>,
        baseline: Option<(&'static str, Contestant<'_>)>,
    ) {
        if !self.wants(&[name]) {
            return;
        }
        if let Some((label, baseline)) = baseline {
            let [mine, theirs] = self.measure(name, [ours, baseline]);
            self.add(name, Metric::Time, &mine, Some((label, &theirs)));
        } else {
            let [mine] = self.measure(name, [ours]);
            self.add(name, Metric::Time, &mine, None);
        }
    }

    /// Measures the time of an operation in a mount, on tmpfs, and behind bindfs.
    pub fn mount_row(
        &mut self,
        name: &str,
        ours: Contestant<'_>,
        tmpfs: Contestant<'_>,
        bindfs: Contestant<'_>,
    ) {
        if !self.wants(&[name]) {
            return;
        }
        let [mine, tmpfs, bindfs] = self.measure(name, [ours, tmpfs, bindfs]);
        self.add(name, Metric::Time, &mine, Some(("tmpfs", &tmpfs)));
        self.results.last_mut().unwrap().bindfs = Some(Comparison {
            seconds: median(bindfs.iter().map(|s| s.wall)),
            ratio: median(mine.iter().zip(&bindfs).map(|(a, b)| a.wall / b.wall)),
        });
    }

    /// Like [`row`](Self::row), and adds a second row with the bytes read from the disk.
    pub fn row_with_reads(
        &mut self,
        name: &str,
        ours: Contestant<'_>,
        (label, baseline): (&'static str, Contestant<'_>),
    ) {
        let [mine, theirs] = self.measure(name, [ours, baseline]);
        self.add(name, Metric::Time, &mine, Some((label, &theirs)));
        self.add(&format!("{name}: bytes read"), Metric::Read, &mine, Some((label, &theirs)));
    }

    /// Returns the samples of each contestant, one for each round.
    fn measure<const N: usize>(
        &self,
        name: &str,
        contestants: [Contestant<'_>; N],
    ) -> [Vec<Sample>; N] {
        eprint!("{name} ");
        let mut samples = [const { Vec::new() }; N];
        for round in 0..self.rounds {
            // A later contestant finds warmer caches, so the order rotates.
            for turn in (0..N).map(|turn| (round + turn) % N) {
                samples[turn].push(contestants[turn]());
            }
            eprint!(".");
        }
        eprintln!();
        samples
    }

    /// Adds a row whose samples the caller has taken.
    pub fn add(
        &mut self,
        name: &str,
        metric: Metric,
        ours: &[Sample],
        baseline: Option<(&'static str, &[Sample])>,
    ) {
        let medians = |samples: &[Sample]| Sample {
            wall: median(samples.iter().map(|s| s.wall)),
            cpu: median(samples.iter().map(|s| s.cpu)),
            memory: median(samples.iter().map(|s| s.memory as f64)) as u64,
            read: median(samples.iter().map(|s| s.read as f64)) as u64,
        };
        let ratio = |of: fn(&Sample) -> f64| {
            let pairs = baseline.iter().flat_map(|(_, theirs)| ours.iter().zip(*theirs));
            median(pairs.map(|(a, b)| of(a) / of(b)))
        };
        let of: fn(&Sample) -> f64 = match metric {
            Metric::Memory => |s| s.memory as f64,
            Metric::Read => |s| s.read as f64,
            Metric::Time => |s| s.wall,
        };
        self.results.push(Outcome {
            name: name.to_owned(),
            metric,
            ours: medians(ours),
            ratio: ratio(of),
            cpu_ratio: if metric == Metric::Read { f64::NAN } else { ratio(|s| s.cpu) },
            baseline: baseline.map(|(label, samples)| (label, medians(samples))),
            bindfs: None,
        });
    }
}

/// Formats a path for a shell. The paths of the benchmarks need no quotes.
pub fn text(path: &Path) -> String {
    path.display().to_string()
}

/// Formats `n` with a comma at each thousand.
pub fn thousand(n: u32) -> String {
    let digits = n.to_string();
    let mut out = String::new();
    for (i, digit) in digits.chars().enumerate() {
        if i > 0 && (digits.len() - i).is_multiple_of(3) {
            out.push(',');
        }
        out.push(digit);
    }
    out
}
