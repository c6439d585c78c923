//! The options that several commands share. `boltfs --help` and boltfs(1) describe them. The help
//! and the man page of a command only name them, so that its own subject stands out.

use clap::{Arg, Args, Command};

use super::commands::args::{EditArgs, SnapshotFlag, SourceArgs};
use super::mount_flags::MountFlags;

/// The width of the list of common options, in columns.
const WIDTH: usize = 80;

/// The group of the common options that have no heading.
const GENERAL: &str = "General";

/// The shared declarations of options. A command that rewords one gives it a meaning of its own,
/// and keeps it in its help.
pub struct CommonOptions(Vec<Arg>);

/// The common options of one command under one heading.
pub struct Group {
    /// The heading, without the word "options".
    pub name: String,
    /// The options, such as `--values <FORM>`.
    pub options: Vec<String>,
}

impl CommonOptions {
    /// Collects the declarations.
    pub fn collect() -> CommonOptions {
        let declarations = [
            MountFlags::augment_args,
            SourceArgs::augment_args,
            SnapshotFlag::augment_args,
            EditArgs::augment_args,
        ];
        let commands = declarations.map(|augment| augment(Command::new("common")));
        let options = commands.iter().flat_map(Command::get_arguments);
        // `--force` overrides other refusals in each command.
        let options = options.filter(|arg| !arg.is_positional() && arg.get_id() != "force");
        CommonOptions(options.cloned().collect())
    }

    /// Returns true if `arg` is a common option.
    pub fn contain(&self, arg: &Arg) -> bool {
        let is_same = |common: &Arg| {
            common.get_id() == arg.get_id()
                && common.get_help() == arg.get_help()
                && common.get_long_help() == arg.get_long_help()
        };
        !arg.is_hide_set() && (arg.is_global_set() || self.0.iter().any(is_same))
    }

    /// Hides the common options of `command`, and returns them by their headings.
    pub fn take_from(&self, command: Command) -> (Command, Vec<Group>) {
        let mut groups: Vec<Group> = Vec::new();
        for arg in command.get_arguments().filter(|arg| self.contain(arg)) {
            let heading = arg.get_help_heading().unwrap_or(GENERAL);
            let name = heading.trim_end_matches(" options");
            match groups.iter_mut().find(|group| group.name == name) {
                Some(group) => group.options.push(usage(arg)),
                None => groups.push(Group { name: name.to_owned(), options: vec![usage(arg)] }),
            }
        }
        (command.mut_args(|arg| if self.contain(&arg) { arg.hide(true) } else { arg }), groups)
    }
}

/// Returns the spellings of an option, such as `-n/--dry-run`.
pub fn spellings(arg: &Arg) -> String {
    let short = arg.get_short().map(|letter| format!("-{letter}"));
    let long = arg.get_long().map(|name| format!("--{name}"));
    Vec::from_iter(short.into_iter().chain(long)).join("/")
}

/// Returns the spellings of an option, and the name of its value.
fn usage(arg: &Arg) -> String {
    let names = spellings(arg);
    match arg.get_value_names() {
        Some([value]) if arg.get_action().takes_values() => format!("{names} <{value}>"),
        _ => names,
    }
}

/// Returns the paragraph of a command's help that names `groups`, with an empty line after it.
pub fn paragraph(groups: &[Group]) -> String {
    let mut lines = Vec::new();
    for Group { name, options } in groups {
        let mut line = format!("  {name:9}");
        for option in options {
            if line.len() + option.len() + ", ".len() > WIDTH {
                lines.push(std::mem::replace(&mut line, format!("  {:9}", "")));
            }
            line.extend([" ", option, ","]);
        }
        line.pop();
        lines.push(line);
    }
    if lines.is_empty() {
        return String::new();
    }
    format!("Common options (boltfs --help describes them):\n{}\n\n", lines.join("\n"))
}
