//! Messages in a real terminal, and in a pipe.

use crate::common::case::Case;

const COLUMNS: usize = 80;

/// A bucket whose name alone makes a command wider than the terminal.
const BUCKET: &str =
    "a bucket with a name that is too long for one line of a terminal of 80 columns";

/// Returns the output of the shell command `line` in a terminal of [`COLUMNS`] columns.
fn in_terminal(case: &Case, line: &str) -> String {
    let lines = format!(r#"script -qc "stty cols {COLUMNS}; {line}" /dev/null"#);
    case.sh_ok(&lines).text().replace('\r', "")
}

#[test]
fn prose_is_wrapped_on_both_streams() {
    let case = Case::of_fixture("page-zeroed.db");
    for command in ["boltfs check db", "boltfs salvage db out", "boltfs repair db"] {
        let piped = case.sh(&format!("rm -f out; {command} 2>&1")).text();
        let wrapped = in_terminal(&case, &format!("rm -f out; NO_COLOR=1 {command}"));
        let width = |text: &str| text.lines().map(|line| line.chars().count()).max().unwrap();
        assert!(width(&piped) > COLUMNS, "{piped}");
        assert!(width(&wrapped) <= COLUMNS, "{wrapped}");
        assert!(wrapped.split_whitespace().eq(piped.split_whitespace()), "{wrapped}\n{piped}");
    }
}

#[test]
fn a_long_command_stays_on_one_line() {
    let case = Case::new();
    case.sh_ok(&format!("boltfs put -p db '{BUCKET}/k' /dev/null"));
    let shown = in_terminal(&case, &format!("NO_COLOR=1 boltfs cat db '{BUCKET}/none'"));
    let command = shown.lines().last().unwrap();
    assert!(command.len() > COLUMNS, "{shown}");
    assert_eq!(case.sh_ok(command).text(), format!("{BUCKET}/k\n"));
}

#[test]
fn only_a_terminal_without_no_color_gets_colours() {
    let case = Case::new();
    let coloured = "boltfs: \x1b[1;31merror:\x1b[0m db has no b/none\n\
                    \x1b[1;36mhint:\x1b[0m list the bucket: \x1b[1mboltfs ls db b\x1b[0m\n";
    let plain = "boltfs: error: db has no b/none\nhint: list the bucket: boltfs ls db b\n";
    for (line, expected) in [
        ("boltfs cat db b/none", coloured),
        ("boltfs cat db b/none | cat", coloured),
        ("NO_COLOR= boltfs cat db b/none", coloured),
        ("NO_COLOR=1 boltfs cat db b/none", plain),
        ("TERM=dumb boltfs cat db b/none", plain),
    ] {
        assert_eq!(in_terminal(&case, line), expected, "{line}");
    }
}

#[test]
fn a_pipe_inside_a_terminal_gets_neither_colours_nor_wrapping() {
    let case = Case::of_fixture("page-zeroed.db");
    for line in ["boltfs check db | cat", "boltfs repair db 2>&1 | cat"] {
        let shown = in_terminal(&case, line);
        assert_eq!(shown, case.sh(line).text());
        assert!(!shown.contains('\x1b'), "{shown}");
        assert!(shown.lines().any(|line| line.len() > COLUMNS), "{shown}");
    }
}
