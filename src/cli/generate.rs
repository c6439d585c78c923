//! `boltfs generate`: the man page, the completions of shells, and a script that installs the
//! helpers of mount(8) and umount(8).

use std::io::{self, Write};
use std::path::Path;

use clap::error::ErrorKind;
use clap::{Args, Command, ValueEnum};
use os_display::Quotable;

use super::manual;
use super::version::VERSION;
use crate::commands::exit::{SUCCESS, usage};
use crate::host::failure::{Failure, Result};
use crate::host::terminal::stdout::printed;

/// What can be printed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Kind {
    /// The man page, of section 1.
    Man,
    /// The man page of section 7: what a mount does and does not do.
    Semantics,
    /// What a shell completes.
    Completions,
    /// A script that root runs.
    Helpers,
}

/// The shells that have completions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Shell {
    /// GNU bash.
    Bash,
    /// The Z shell.
    Zsh,
    /// fish.
    Fish,
}

/// Print the man page, completions, or how to install the helpers
///
/// man: the man page. completions: what SHELL completes. helpers: a shell script for root that
/// installs what mount(8) and umount(8) run, as `boltfs generate helpers | sudo sh`.
#[derive(Debug, Args)]
#[command(after_help = "Example: boltfs generate completions bash > boltfs.bash")]
pub struct GenerateArgs {
    /// What to print
    #[arg(value_name = "WHAT")]
    kind: Kind,

    /// The shell to complete for
    #[arg(value_name = "SHELL", required_if_eq("kind", "completions"))]
    shell: Option<Shell>,
}

impl GenerateArgs {
    /// Writes what was asked for to standard output. `command` is the command line.
    ///
    /// # Errors
    /// Standard output cannot be written, or the path of this program is unknown.
    pub fn run(self, mut command: Command) -> Result<u8> {
        if self.shell.is_some() && self.kind != Kind::Completions {
            let e = "only completions are made for a shell";
            return Ok(usage(command.error(ErrorKind::ArgumentConflict, e)));
        }
        let text = generate(self.kind, self.shell, command).map_err(|e| {
            let what = format!("cannot find the path of this program: {e}");
            Failure::new(what, "Mount /proc, and try again.")
        })?;
        let mut out = io::stdout().lock();
        printed(out.write_all(&text).and_then(|()| out.flush()))?;
        Ok(SUCCESS)
    }
}

/// Returns the text to print. Only the search for this program's path can fail.
fn generate(kind: Kind, shell: Option<Shell>, command: Command) -> io::Result<Vec<u8>> {
    let mut text = Vec::new();
    // The help leaves some options out, to stay on one screen.
    let command = command.mut_args(|arg| {
        let is_operand = arg.is_positional();
        arg.hide(is_operand)
    });
    match (kind, shell) {
        (Kind::Man, _) => manual::write(command, &mut text)?,
        (Kind::Semantics, _) => manual::write_semantics(VERSION, &mut text)?,
        (Kind::Helpers, _) => text = helpers(&std::env::current_exe()?).into_bytes(),
        (Kind::Completions, Some(Shell::Bash) | None) => {
            complete(clap_complete::Shell::Bash, command, &mut text);
            text.extend(include_bytes!("completions/paths.bash"));
        }
        (Kind::Completions, Some(Shell::Fish)) => {
            complete(clap_complete::Shell::Fish, command, &mut text);
            text.extend(include_bytes!("completions/paths.fish"));
        }
        (Kind::Completions, Some(Shell::Zsh)) => {
            let command = without_operands(&command);
            complete(clap_complete::Shell::Zsh, command, &mut text);
            let script = with_files(&String::from_utf8_lossy(&text));
            text = with_paths(&script).into_bytes();
        }
    }
    Ok(text)
}

/// The names of the helpers.
pub const HELPERS: [&str; 2] = ["mount.fuse.boltfs", "umount.fuse.boltfs"];

/// Directories that only root can write to. A helper may link to a program there. If it linked to a
/// program elsewhere, root would run what an ordinary user can replace.
const OF_ROOT: [&str; 2] = ["/usr", "/opt"];

/// Where the script installs this program if it is elsewhere.
const INSTALLED: &str = "/usr/local/bin/boltfs";

/// Returns a shell script that installs the helpers of mount(8) and umount(8).
fn helpers(program: &Path) -> String {
    let mut script = "set -e\n".to_owned();
    let mut of_root = program;
    if !OF_ROOT.iter().any(|root| program.starts_with(root)) {
        of_root = Path::new(INSTALLED);
        let (from, to) = (program.maybe_quote(), of_root.maybe_quote());
        script.push_str(&format!("install -D -m 755 {from} {to}\n"));
    }
    let of_root = of_root.maybe_quote();
    for name in HELPERS {
        script.push_str(&format!("ln -sfn {of_root} /sbin/{name}\n"));
    }
    script
}

fn complete(shell: clap_complete::Shell, command: Command, out: &mut dyn Write) {
    let mut command = command;
    clap_complete::generate(shell, &mut command, "boltfs", out);
}

/// Returns the command without its own operands. With operands and commands, zsh would complete
/// commands only after the operands.
fn without_operands(command: &Command) -> Command {
    let options = command.get_arguments().filter(|arg| !arg.is_positional());
    Command::new("boltfs")
        .version(VERSION)
        .disable_help_subcommand(true)
        .args(options.cloned())
        .subcommands(command.get_subcommands().cloned())
}

/// Makes zsh complete files as well as commands in the first place, and files after a database.
fn with_files(script: &str) -> String {
    let commands = "_describe -t commands 'boltfs commands' commands \"$@\"\n";
    let script = script.replacen(commands, &format!("{commands}    _files\n"), 1);
    // The outermost case is the last one that ends. Nested commands have cases of their own.
    let last_case = "        esac\n    ;;\nesac\n";
    let Some((before, after)) = script.rsplit_once(last_case) else {
        return script;
    };
    format!("{before}            (*)\n_files && ret=0\n;;\n{last_case}{after}")
}

/// Makes zsh complete paths inside of a database for the operands that are such.
fn with_paths(script: &str) -> String {
    const MARKS: [&str; 3] = ["as a mount names", "Its new path", "Which keys"];
    let (head, rest) = script.split_once("\n_boltfs() {").unwrap_or((script, ""));
    let mut text = format!(
        "{head}\n{}_boltfs() {{",
        include_str!("completions/paths.zsh")
    );
    for line in rest.split_inclusive('\n') {
        match MARKS.iter().any(|mark| line.contains(mark)) {
            true => text.push_str(&line.replace(":_default'", ":_boltfs_paths'")),
            false => text.push_str(line),
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn helpers_are_links_to_a_program_of_roots() {
        let links = "ln -sfn /usr/local/bin/boltfs /sbin/mount.fuse.boltfs\n\
                     ln -sfn /usr/local/bin/boltfs /sbin/umount.fuse.boltfs\n";
        let of = |program| helpers(Path::new(program));
        assert_eq!(of(INSTALLED), format!("set -e\n{links}"));
        assert_eq!(
            of("/home/o'neill/.cargo/bin/boltfs"),
            format!(
                "set -e\ninstall -D -m 755 \"/home/o'neill/.cargo/bin/boltfs\" \
                 /usr/local/bin/boltfs\n{links}"
            )
        );
    }
}
