//! The options that several commands share. `boltfs --help` and boltfs(1) describe them. The `-h`
//! and the man page of a command only name them, so that its own subject stands out.

use clap::{Arg, Args, Command};

use super::commands::args::{EditArgs, SnapshotFlag, SourceArgs};
use super::mount_flags::MountFlags;

/// The shared declarations of options. A command that rewords one gives it a meaning of its own,
/// and keeps it in its help.
pub struct CommonOptions(Vec<Arg>);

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
}

/// Hides the options of `command` that `is_folded` selects. Returns their names, such as
/// `--values <FORM>`.
pub fn fold(command: Command, is_folded: impl Fn(&Arg) -> bool) -> (Command, Vec<String>) {
    let names = command.get_arguments().filter(|arg| is_folded(arg)).map(usage).collect();
    (command.mut_args(|arg| if is_folded(&arg) { arg.hide(true) } else { arg }), names)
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
