//! The rows that benches/README.md shows. To publish another row, add its name to the table there.

const PAGE: &str = include_str!("../README.md");

/// Returns the names of the rows in the page's table of results.
pub fn rows() -> impl Iterator<Item = &'static str> {
    let (_, table) = PAGE.split_once("| operation | boltfs |").expect("the page has the table");
    table.lines().skip(2).map_while(|line| line.split('|').nth(1)).map(str::trim)
}

/// Compares the names of two rows without their numbers, which `--quick` and `--etcd-size` change.
pub fn is_same_row(one: &str, other: &str) -> bool {
    let words = |name: &str| name.replace(|c: char| c.is_ascii_digit() || c == ',', "");
    words(one) == words(other)
}

/// Returns true if the page has this row.
pub fn shows(name: &str) -> bool {
    rows().any(|row| is_same_row(row, name))
}
