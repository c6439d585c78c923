//! The `-h` of a command, which fits on one screen.
//!
//! The help describes as many of the command's own options as fit, and only names the others. For
//! example, `cat -h` describes both of its own options, while `grep -h` names most of its flags.

use clap::builder::StyledStr;
use clap::{Arg, Command};

use crate::cli::common_options::{CommonOptions, spellings};

/// The size of a screen.
const LINES: usize = 24;
const COLUMNS: usize = 80;

/// Returns the short help of `command`, which the user types as `words`.
pub fn short_help(command: &Command, words: &str, common: &CommonOptions) -> StyledStr {
    let is_listed =
        |arg: &&Arg| !arg.is_positional() && !arg.is_hide_set() && arg.get_id() != "help";
    let is_only_named = |arg: &Arg| common.contain(arg) || arg.is_hide_short_help_set();
    let mut options: Vec<_> = command.get_arguments().filter(is_listed).collect();
    // `--force` has the longest description, and a refusal explains the option when it is needed.
    options.sort_by_key(|arg| (is_only_named(arg), arg.get_id() == "force"));
    let mut described = options.partition_point(|arg| !is_only_named(arg));
    loop {
        let help = render(command, words, &options[..described], &options[described..]);
        if described == 0 || help.to_string().lines().count() <= LINES {
            return help;
        }
        described -= 1;
    }
}

/// Renders a help that describes the options `described`, and lists the options `named`.
fn render(command: &Command, words: &str, described: &[&Arg], named: &[&Arg]) -> StyledStr {
    let mut template = String::from("{about}\n\n{usage-heading} {usage}");
    if command.get_positionals().next().is_some() {
        template.push_str("\n{positionals}");
    }
    if !described.is_empty() {
        template.push_str("\n\n{options}");
    }
    template.push_str("{after-help}");

    let names: Vec<_> = named.iter().copied().map(spellings).collect();
    let more = if names.is_empty() {
        format!("More: {words} --help")
    } else {
        format!("More options (see {words} --help):\n  {}", names.join(", "))
    };
    let example = command.get_after_help().cloned().unwrap_or_default();
    command
        .clone()
        .bin_name(words)
        .term_width(COLUMNS)
        .disable_help_flag(true)
        .help_template(template)
        .after_help(format!("{more}\n\n{example}"))
        .mut_args(|arg| {
            let is_shown = arg.is_positional() || described.contains(&&arg);
            arg.hide_short_help(!is_shown)
        })
        .render_help()
}
