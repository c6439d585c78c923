//! A line of the summary: the number of keys with one kind of change, and an example.

use std::hash::{DefaultHasher, Hash, Hasher};

use super::excerpt;

/// The column of labels is at most this wide. A longer label shifts the rest of its line.
const MAX_WIDTH: usize = 40;

/// The key or bucket that has changed.
#[derive(Clone, Copy)]
pub struct Key<'a> {
    /// The position among all changes, from 1.
    pub number: u64,
    pub path: &'a str,
}

/// Counts the keys that have one kind of change, and keeps the first change as an example.
#[derive(Default)]
pub struct Tally {
    count: u64,
    /// The number of the last key, which counts only once.
    last_key: u64,
    /// The description of the first change; empty if the path says everything.
    example: String,
    example_path: String,
    /// The hash of the first change, until one differs. The example may be only an excerpt.
    common_hash: Option<u64>,
}

impl Tally {
    /// Counts `change`. Only the first is described.
    pub fn add(&mut self, key: Key<'_>, change: impl Hash, describe: impl FnOnce() -> String) {
        let hash = || {
            let mut hasher = DefaultHasher::new();
            change.hash(&mut hasher);
            hasher.finish()
        };
        if self.count == 0 {
            self.example = describe();
            self.example_path = excerpt::of_path(key.path).into_owned();
            self.common_hash = Some(hash());
        } else if self.common_hash.is_some_and(|common| common != hash()) {
            self.common_hash = None;
        }
        if self.last_key != key.number {
            self.last_key = key.number;
            self.count += 1;
        }
    }

    /// Counts a change that needs no description but its path.
    pub fn add_path(&mut self, key: Key<'_>) {
        self.add(key, key.number, String::new);
    }

    pub fn count(&self) -> u64 {
        self.count
    }

    pub fn example(&self) -> &str {
        &self.example
    }

    /// Returns a row that names the first path, without the description of its change.
    pub fn row_of_paths(&self, label: &str) -> Row {
        let such_as = if self.count > 1 { "such as " } else { "" };
        let details = format!("{such_as}{}", self.example_path);
        Row { label: label.to_owned(), count: self.count, details }
    }

    /// Returns a row with the change that all keys have, or else with the example.
    pub fn row(&self, label: &str) -> Row {
        let Tally { example, example_path, .. } = self;
        let details = match self.common_hash {
            Some(_) => example.clone(),
            None => format!("such as {example} in {example_path}"),
        };
        Row { label: label.to_owned(), count: self.count, details }
    }
}

/// The three columns of a line.
pub struct Row {
    pub label: String,
    pub count: u64,
    pub details: String,
}

/// Formats one line for each row, in columns.
pub fn format(rows: &[Row]) -> String {
    let widths = rows.iter().map(|row| row.label.chars().count());
    let width = widths.filter(|&width| width <= MAX_WIDTH).max().unwrap_or(0);
    let digits = rows.iter().map(|row| row.count.to_string().len()).max().unwrap_or(0);
    let line = |Row { label, count, details }: &Row| {
        format!("  {label:<width$}  {count:>digits$}  {details}\n")
    };
    rows.iter().map(line).collect()
}
