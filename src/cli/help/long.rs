//! The `--help` of a command: its whole description, and the summary of each option.
//!
//! clap's own long help takes at least three lines for an option, and prints all paragraphs of its
//! doc comment. The man pages have those paragraphs.

use clap::builder::StyledStr;
use clap::{Arg, Command};

/// The width of `--help` on a wide terminal.
pub const MAX_COLUMNS: usize = 100;

/// Returns the long help of `command`, which the user types as `words`. `globals` are the options
/// that it inherits, and `etcd_options` the names of the hidden options that the help only lists.
pub fn long_help(
    command: &Command,
    words: &str,
    globals: &[Arg],
    etcd_options: &[String],
) -> StyledStr {
    let mut end = String::new();
    if !etcd_options.is_empty() {
        let names = etcd_options.join(", ");
        end += &format!("Common options for etcd (boltfs --help describes them):\n    {names}\n\n");
    }
    let examples = command.get_after_long_help().or(command.get_after_help());
    let page = words.replace(' ', "-");
    end += &format!(
        "{}\nMore: man {page}, and man boltfs for the options that commands share",
        examples.cloned().unwrap_or_default()
    );

    let is_inherited =
        |global: &&Arg| command.get_arguments().all(|own| own.get_id() != global.get_id());
    let description = command.get_long_about().or(command.get_about());
    command
        .clone()
        .args(globals.iter().filter(is_inherited))
        .mut_args(|arg| {
            let is_help = arg.get_id() == "help";
            arg.hide_short_help(is_help)
        })
        .bin_name(words)
        .max_term_width(MAX_COLUMNS)
        .disable_help_flag(true)
        .about(description.cloned().unwrap_or_default())
        .after_help(end)
        .render_help()
}
