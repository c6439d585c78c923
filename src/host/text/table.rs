//! Text tables with aligned columns.
//!
//! Cells are padded by hand: `format!` panics on a width above 65,535, and a cell can come from a
//! database.

use std::iter::repeat_n;

#[derive(Clone, Copy)]
enum Align {
    Left,
    Right,
}

/// Formats rows as `kubectl get` does: left-aligned, three spaces apart. Rows may differ in length.
pub fn left_aligned(rows: &[Vec<String>]) -> String {
    let rows = rows.iter().map(|cells| (&cells[..], ""));
    render(&rows, Align::Left, "   ")
}

/// Formats rows for a message: left-aligned, two spaces apart.
pub fn narrow<const COLUMNS: usize>(rows: &[[String; COLUMNS]]) -> String {
    render(&rows.iter().map(|cells| (&cells[..], "")), Align::Left, "  ")
}

/// Formats rows of right-aligned numbers, each followed by a name.
pub fn right_aligned<const COLUMNS: usize>(rows: &[([String; COLUMNS], String)]) -> String {
    let rows = rows.iter().map(|(cells, name)| (&cells[..], &name[..]));
    render(&rows, Align::Right, "  ")
}

/// Formats one line per row: the padded cells, then the unpadded rest.
fn render<'a>(
    rows: &(impl Iterator<Item = (&'a [String], &'a str)> + Clone),
    align: Align,
    gap: &str,
) -> String {
    let mut widths: Vec<usize> = Vec::new();
    for (cells, _) in rows.clone() {
        widths.resize(widths.len().max(cells.len()), 0);
        for (width, cell) in widths.iter_mut().zip(cells) {
            *width = cell.chars().count().max(*width);
        }
    }
    let mut text = String::new();
    for (cells, rest) in rows.clone() {
        let mut line = String::new();
        for (cell, width) in cells.iter().zip(&widths) {
            let padding = repeat_n(' ', width - cell.chars().count());
            match align {
                Align::Left => line.extend(cell.chars().chain(padding)),
                Align::Right => line.extend(padding.chain(cell.chars())),
            }
            line.push_str(gap);
        }
        line.push_str(rest);
        text.push_str(line.trim_end());
        text.push('\n');
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(cells: &[&str]) -> Vec<String> {
        cells.iter().copied().map(str::to_owned).collect()
    }

    #[test]
    fn columns_are_aligned_by_characters() {
        let rows = [row(&["NAME", "AGE"]), row(&["ü", "1d"]), row(&["short"])];
        assert_eq!(left_aligned(&rows), "NAME    AGE\nü       1d\nshort\n");
        let rows = [("keys", ""), ("7", "users")]
            .map(|(number, name)| ([number.to_owned()], name.to_owned()));
        assert_eq!(right_aligned(&rows), "keys\n   7  users\n");
    }

    #[test]
    fn a_cell_can_be_wider_than_a_format_width() {
        let long = "x".repeat(70_000);
        let padding = " ".repeat(69_999);
        let left = left_aligned(&[row(&[&long, "a"]), row(&["y", "b"])]);
        assert_eq!(left, format!("{long}   a\ny{padding}   b\n"));
        let rows = [long.clone(), "y".to_owned()].map(|cell| ([cell], String::new()));
        assert_eq!(right_aligned(&rows), format!("{long}\n{padding}y\n"));
    }
}
