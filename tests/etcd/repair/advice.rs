//! Advice is right when it is followed literally: each test runs the printed command as it is, and
//! a real etcd judges the result.

mod access;
mod deleted_files;
mod flags;
mod later_writes;
mod members;
mod outlook;
mod report;

/// Returns the last printed command that starts with `program`, up to the end of its line.
#[track_caller]
fn printed_command<'a>(report: &'a str, program: &str) -> &'a str {
    let start = report.rfind(program).unwrap_or_else(|| panic!("no {program:?} in:\n{report}"));
    report[start..].lines().next().unwrap_or_default()
}
