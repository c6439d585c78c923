//! `boltfs generate`: the man page, the completions of shells, and a script that installs the
//! helpers of mount(8) and umount(8).

use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use clap::error::ErrorKind;
use clap::{Args, Command, ValueEnum};

use super::exit::{SUCCESS, usage};
use super::manual;
use super::version::VERSION;
use crate::host::failure::{Failure, Result};
use crate::host::terminal::stdout::printed;
use crate::host::text::quote::Quotable;

/// The kinds of output that `boltfs generate` can print.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum OutputKind {
    /// The man page boltfs(1).
    Man,
    /// The man page boltfs-semantics(7).
    Semantics,
    /// Shell completions.
    Completions,
    /// A script for root that installs the mount helpers.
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

/// Print man pages, shell completions or a helper installer
///
/// man, semantics: the man pages boltfs(1) and boltfs-semantics(7); man --dir also writes the page
/// of each command. completions: completions for SHELL. helpers: a shell script that installs the
/// helpers of mount(8) and umount(8); run it as `boltfs generate helpers | sudo sh`.
#[derive(Debug, Args)]
#[command(after_help = "Example: boltfs generate completions bash > boltfs.bash")]
pub struct GenerateArgs {
    /// The output to print
    #[arg(value_name = "WHAT")]
    kind: OutputKind,

    /// The shell to complete for
    #[arg(value_name = "SHELL", required_if_eq("kind", "completions"))]
    shell: Option<Shell>,

    /// With man: write all pages into DIR/man1 and DIR/man7, and print nothing
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
}

impl GenerateArgs {
    /// Writes the requested text to standard output. `command` is the command-line definition.
    pub fn run(self, mut command: Command) -> Result<u8> {
        if self.shell.is_some() && self.kind != OutputKind::Completions {
            let e = "SHELL is only valid with `completions`";
            return Ok(usage(command.error(ErrorKind::ArgumentConflict, e)));
        }
        if self.dir.is_some() && self.kind != OutputKind::Man {
            let e = "--dir is only valid with `man`";
            return Ok(usage(command.error(ErrorKind::ArgumentConflict, e)));
        }
        // The help hides some options to fit on one screen. Show them all here.
        let command = command.mut_args(|arg| {
            let is_operand = arg.is_positional();
            arg.hide(is_operand)
        });
        if let Some(directory) = &self.dir {
            write_pages(command, directory).map_err(|e| {
                let what = format!("cannot write to {}: {e}", directory.maybe_quote());
                Failure::new(what, "give a directory that you can write to")
            })?;
            return Ok(SUCCESS);
        }
        let text = generate(self.kind, self.shell, command).map_err(|e| {
            let what = format!("cannot find the path of this program: {e}");
            Failure::new(what, "mount /proc, and try again")
        })?;
        let mut out = io::stdout().lock();
        printed(out.write_all(&text).and_then(|()| out.flush()))?;
        Ok(SUCCESS)
    }
}

/// Writes every man page below `directory`, in the layout that man(1) searches.
fn write_pages(command: Command, directory: &Path) -> io::Result<()> {
    for page in manual::all_pages(command)? {
        let section = directory.join(format!("man{}", page.section));
        fs::create_dir_all(&section)?;
        let file = section.join(format!("{}.{}", page.name, page.section));
        fs::write(file, page.text)?;
    }
    Ok(())
}

/// Returns the text to print. Only the search for this program's path can fail.
fn generate(kind: OutputKind, shell: Option<Shell>, command: Command) -> io::Result<Vec<u8>> {
    let mut text = Vec::new();
    match (kind, shell) {
        (OutputKind::Man, _) => text = manual::overview(command)?.text,
        (OutputKind::Semantics, _) => text = manual::semantics()?.text,
        (OutputKind::Helpers, _) => {
            text = helper_install_script(&std::env::current_exe()?).into_bytes()
        }
        (OutputKind::Completions, Some(Shell::Bash) | None) => {
            write_completions(clap_complete::Shell::Bash, command, &mut text);
            text.extend(include_bytes!("completions/paths.bash"));
        }
        (OutputKind::Completions, Some(Shell::Fish)) => {
            write_completions(clap_complete::Shell::Fish, command, &mut text);
            text.extend(include_bytes!("completions/paths.fish"));
        }
        (OutputKind::Completions, Some(Shell::Zsh)) => {
            let command = without_operands(&command);
            write_completions(clap_complete::Shell::Zsh, command, &mut text);
            let script = add_file_completion(&String::from_utf8_lossy(&text));
            text = add_path_completion(&script).into_bytes();
        }
    }
    Ok(text)
}

/// The file names of the mount and unmount helpers.
pub const HELPERS: [&str; 2] = ["mount.fuse.boltfs", "umount.fuse.boltfs"];

/// Directories that only root can write to. A helper may link to a program there. If it linked to a
/// program elsewhere, root would run what an ordinary user can replace.
const ROOT_OWNED_DIRS: [&str; 2] = ["/usr", "/opt"];

/// Where the script installs this program if it is elsewhere.
const INSTALL_PATH: &str = "/usr/local/bin/boltfs";

/// Returns a shell script that installs the helpers of mount(8) and umount(8).
fn helper_install_script(program: &Path) -> String {
    let mut script = "set -e\n".to_owned();
    let mut target = program;
    if !ROOT_OWNED_DIRS.iter().any(|root| program.starts_with(root)) {
        target = Path::new(INSTALL_PATH);
        let from = program.maybe_quote();
        let to = target.maybe_quote();
        script.push_str(&format!("install -D -m 755 {from} {to}\n"));
    }
    let target = target.maybe_quote();
    for name in HELPERS {
        script.push_str(&format!("ln -sfn {target} /sbin/{name}\n"));
    }
    script
}

fn write_completions(shell: clap_complete::Shell, mut command: Command, out: &mut dyn Write) {
    clap_complete::generate(shell, &mut command, "boltfs", out);
}

/// Returns the command without its own operands. With operands and commands, zsh would complete
/// commands only after the operands.
fn without_operands(command: &Command) -> Command {
    let options = command.get_arguments().filter(|arg| !arg.is_hide_set());
    Command::new("boltfs")
        .version(VERSION)
        .disable_help_subcommand(true)
        .args(options.cloned())
        .subcommands(command.get_subcommands().cloned())
}

/// Makes zsh complete files as well as commands for the first word, and files after a database.
fn add_file_completion(script: &str) -> String {
    let commands = "_describe -t commands 'boltfs commands' commands \"$@\"\n";
    let script = script.replacen(commands, &format!("{commands}    _files\n"), 1);
    // The outermost case is the last one that ends. Nested commands have cases of their own.
    let last_case = "        esac\n    ;;\nesac\n";
    let Some((before, after)) = script.rsplit_once(last_case) else {
        return script;
    };
    format!("{before}            (*)\n_files && ret=0\n;;\n{last_case}{after}")
}

/// Makes zsh complete paths inside the database for the operands that take such a path.
fn add_path_completion(script: &str) -> String {
    let function = include_str!("completions/paths.zsh");
    let start = format!("\n{function}_boltfs() {{\n    _boltfs_paths && return");
    script.replacen("\n_boltfs() {", &start, 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn helpers_link_to_a_root_owned_program() {
        let links = "ln -sfn /usr/local/bin/boltfs /sbin/mount.fuse.boltfs\n\
                     ln -sfn /usr/local/bin/boltfs /sbin/umount.fuse.boltfs\n";
        let script_for = |program| helper_install_script(Path::new(program));
        assert_eq!(script_for(INSTALL_PATH), format!("set -e\n{links}"));
        assert_eq!(
            script_for("/home/o'neill/.cargo/bin/boltfs"),
            format!(
                "set -e\ninstall -D -m 755 \"/home/o'neill/.cargo/bin/boltfs\" \
                 /usr/local/bin/boltfs\n{links}"
            )
        );
    }
}
