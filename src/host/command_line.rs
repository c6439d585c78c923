//! A `boltfs` command that a message advises.
//!
//! Every such command is built here. A database that the user has named is printed as it was
//! typed, with each of its opening options that the advised command takes. After the user has given
//! `--output`, an advised command gets that option too, so that it spares the original.
//!
//! A command with the user's own subcommand is a retry. It keeps the user's precautions: `--dry-run`,
//! `--strict`, and a `--backup` that is not written yet. The next step after a success is no retry,
//! and its caller says so.

use std::ffi::{OsStr, OsString};
use std::fmt;
use std::path::{Path, PathBuf};

use super::invocation::{self, Audience, NamedDatabase, Precautions, ProcessInvocation, Word};
use super::text::quote::Quotable;

/// The tests set this variable, so that advice which the argument parser refuses is a panic.
const CHECK_VARIABLE: &str = "BOLTFS_CHECK_ADVICE";

const OUTPUT: &str = "--output";
const SNAPSHOT: &str = "--snapshot";

/// A `boltfs` command. `Display` gives the line for a shell.
#[derive(Debug, Clone, PartialEq, Eq)]
#[must_use]
pub struct CommandLine {
    /// The subcommand, such as `etcd get`; empty for a mount.
    name: &'static str,
    args: Vec<Argument>,
    /// The user's options that the command must not get.
    left_out: Vec<&'static str>,
    role: Role,
}

/// The relation of an advised command to the user's command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Role {
    /// The command is a retry if it has the user's subcommand, and may write.
    BySubcommand,
    /// The command does the work that the user's command has not done.
    Retry,
    /// The command does other work, or follows a success.
    NextStep,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Argument {
    Database(PathBuf),
    Operand(Word),
    Option {
        flag: &'static str,
        value: Option<Word>,
    },
    /// An argument of the user's own command line.
    Repeated(OsString),
}

impl Argument {
    /// Returns the path of an operand that names a file or a directory.
    fn path(&self) -> Option<&Path> {
        match self {
            Argument::Database(path) | Argument::Operand(Word::Path(path)) => Some(path),
            _ => None,
        }
    }

    /// Returns true for an operand such as the key `-x`. A lone `-` is no option.
    fn looks_like_option(&self) -> bool {
        let Argument::Operand(Word::Text(text)) = self else { return false };
        text.len() > 1 && text.as_encoded_bytes().starts_with(b"-")
    }
}

impl CommandLine {
    /// Starts the subcommand `name`, such as `umount` or `etcd restore`.
    pub fn new(name: &'static str) -> Self {
        CommandLine { name, args: Vec::new(), left_out: Vec::new(), role: Role::BySubcommand }
    }

    /// Starts the subcommand `name` with `database` as its first operand.
    pub fn on(name: &'static str, database: impl AsRef<Path>) -> Self {
        CommandLine::new(name).database(database)
    }

    /// Starts a mount, which has no subcommand.
    pub fn mount() -> Self {
        CommandLine::new("")
    }

    /// Starts with the user's own command line, to which options can be added.
    pub fn again() -> Self {
        let args = invocation::current().iter().flat_map(|typed| &typed.args).cloned().collect();
        CommandLine::of_args(args)
    }

    /// Returns the user's own command line with `--snapshot`, if the command takes that option, and
    /// is not meant to edit.
    pub fn again_on_snapshot() -> Option<Self> {
        if invocation::current().is_some_and(|typed| typed.is_for_editing) {
            return None;
        }
        Some(CommandLine::again().flag(SNAPSHOT)).filter(CommandLine::is_valid)
    }

    /// Starts with complete arguments, such as a corrected form of the user's.
    pub fn of_args(args: Vec<OsString>) -> Self {
        CommandLine { args: args.into_iter().map(Argument::Repeated).collect(), ..Self::new("") }
    }

    /// Adds a database, which brings its opening options if the user has named it.
    pub fn database(self, path: impl AsRef<Path>) -> Self {
        self.with(Argument::Database(path.as_ref().to_owned()))
    }

    /// Adds an operand that is a path in the file system, but not a database to open.
    pub fn path(self, path: impl AsRef<Path>) -> Self {
        self.with(Argument::Operand(Word::Path(path.as_ref().to_owned())))
    }

    /// Adds any other operand, such as the path of a key.
    pub fn arg(self, text: impl AsRef<OsStr>) -> Self {
        self.with(Argument::Operand(Word::Text(text.as_ref().to_owned())))
    }

    /// Adds an operand such as `OUT`, which the user replaces.
    pub fn placeholder(self, name: &'static str) -> Self {
        self.with(Argument::Operand(Word::Placeholder(name)))
    }

    /// Adds the directory to mount on: `known`, else the one that the user has named, else a
    /// placeholder.
    pub fn mount_point(self, known: Option<&Path>) -> Self {
        match known.or_else(|| invocation::current()?.mount_point.as_deref()) {
            Some(point) => self.path(point),
            None => self.placeholder("MOUNTPOINT"),
        }
    }

    /// Adds an option without a value.
    pub fn flag(self, flag: &'static str) -> Self {
        self.with(Argument::Option { flag, value: None })
    }

    /// Adds an option without a value if `is_needed`.
    pub fn flag_if(self, is_needed: bool, flag: &'static str) -> Self {
        if is_needed { self.flag(flag) } else { self }
    }

    /// Adds an option with a value.
    pub fn option(self, flag: &'static str, value: impl fmt::Display) -> Self {
        self.with(Argument::Option { flag, value: Some(Word::Text(value.to_string().into())) })
    }

    /// Adds an option whose value is a path.
    pub fn path_option(self, flag: &'static str, path: impl AsRef<Path>) -> Self {
        self.with(Argument::Option { flag, value: Some(Word::Path(path.as_ref().to_owned())) })
    }

    /// Adds an option whose value the user replaces.
    pub fn placeholder_option(self, flag: &'static str, name: &'static str) -> Self {
        self.with(Argument::Option { flag, value: Some(Word::Placeholder(name)) })
    }

    /// Leaves out an opening option, a precaution, or the `--output` that the user has given.
    pub fn without(mut self, flag: &'static str) -> Self {
        self.left_out.push(flag);
        self
    }

    /// Makes the command keep the user's precautions, whatever its subcommand is.
    pub fn retry(self) -> Self {
        CommandLine { role: Role::Retry, ..self }
    }

    /// Makes the command drop the user's precautions, although it may have the same subcommand.
    pub fn next_step(self) -> Self {
        CommandLine { role: Role::NextStep, ..self }
    }

    /// Returns true if the argument parser accepts the command.
    pub fn is_valid(&self) -> bool {
        invocation::current().is_none_or(|typed| self.is_valid_for(typed))
    }

    /// Returns true if the command shows or commits edits that a journal or an export keeps.
    pub fn leads_to_kept_edits(&self) -> bool {
        matches!(self.name, "journal" | "apply")
            || self.has_flag("--recover")
            || self.has_flag("--recover-partial")
    }

    /// Returns the line for a shell of `reader`.
    pub fn line_for(&self, reader: Audience) -> String {
        let command =
            invocation::current().map_or_else(|| self.clone(), |it| self.completed(it, reader));
        if cfg!(debug_assertions) && std::env::var_os(CHECK_VARIABLE).is_some() {
            assert!(command.is_valid(), "the argument parser refuses this advice: {command:?}");
        }
        let words = command.words().into_iter().map(|word| match word {
            Word::Text(text) => format!(" {}", text.maybe_quote()),
            Word::Path(path) => format!(" {}", reader.path(&path).as_os_str().maybe_quote()),
            Word::Placeholder(name) => format!(" {name}"),
        });
        format!("boltfs{}", words.collect::<String>())
    }

    /// Adds `argument`, before the `--` of a repeated command line.
    fn with(mut self, argument: Argument) -> Self {
        let end =
            self.args.iter().position(|arg| matches!(arg, Argument::Repeated(w) if w == "--"));
        self.args.insert(end.unwrap_or(self.args.len()), argument);
        self
    }

    fn is_valid_for(&self, invocation: &ProcessInvocation) -> bool {
        let args = self.words().into_iter().map(|word| match word {
            Word::Text(text) => text,
            Word::Path(path) => path.into(),
            // Valid as a path, a name and a number.
            Word::Placeholder(_) => "1".into(),
        });
        (invocation.is_valid)(&args.collect::<Vec<_>>())
    }

    fn has_flag(&self, wanted: &str) -> bool {
        self.args.iter().any(|arg| matches!(arg, Argument::Option { flag, .. } if *flag == wanted))
    }

    /// Returns the command with the typed name and the opening options of its databases, and with
    /// the user's destination and precautions. The argument parser decides which options fit, so
    /// that no list has to be kept up to date.
    fn completed(&self, invocation: &ProcessInvocation, reader: Audience) -> CommandLine {
        let mut command = self.clone();
        let mut named = Vec::new();
        for arg in &mut command.args {
            if let Argument::Database(path) = arg
                && let Some(database) = invocation.database_at(path)
            {
                *path = name_for_reader(database, path, reader);
                named.push(database);
            }
        }
        // Without `./`, a mount of the directory `etcd` would be the subcommand of that name.
        if self.name.is_empty()
            && let Some(Argument::Database(path)) = command.args.first_mut()
            && reader.path(path) == Path::new("etcd")
        {
            *path = "./etcd".into();
        }
        let opening = match named[..] {
            [database] => &database.options[..],
            // The options of one database may be wrong for another.
            _ => &[],
        };
        let opening = opening.iter().map(|option| (option.flag, option.value.clone()));
        let output = self.destination(invocation).map(|file| (OUTPUT, Some(Word::Path(file))));
        for (flag, value) in opening.chain(output).chain(self.precautions(invocation)) {
            let prevents_edits = flag == SNAPSHOT && self.name.is_empty() && !self.has_flag("-r");
            if self.has_flag(flag) || self.left_out.contains(&flag) || prevents_edits {
                continue;
            }
            let longer = command.clone().with(Argument::Option { flag, value });
            if longer.is_valid_for(invocation) {
                command = longer;
            }
        }
        command
    }

    /// Returns the user's precautions as options, if this command is a retry.
    fn precautions(&self, invocation: &ProcessInvocation) -> Vec<(&'static str, Option<Word>)> {
        if !self.is_retry(invocation) {
            return Vec::new();
        }
        let Precautions { is_dry_run, is_strict, backup } = &invocation.precautions;
        // A backup never lies inside the mount, so a mount daemon does not wait for itself here.
        let unwritten = backup.clone().filter(|file| file.symlink_metadata().is_err());
        let options = [
            is_dry_run.then_some(("--dry-run", None)),
            is_strict.then_some(("--strict", None)),
            unwritten.map(|file| ("--backup", Some(Word::Path(file)))),
        ];
        options.into_iter().flatten().collect()
    }

    fn is_retry(&self, invocation: &ProcessInvocation) -> bool {
        match self.role {
            Role::Retry => true,
            Role::NextStep => false,
            Role::BySubcommand => {
                // `--help` works on no file, and a repeated command line has its options already.
                let has_file = self.args.iter().any(|arg| arg.path().is_some());
                let is_repeated = self.args.iter().any(|arg| matches!(arg, Argument::Repeated(_)));
                let is_read_only_mount = self.name.is_empty() && self.has_flag("-r");
                self.name == invocation.subcommand
                    && has_file
                    && !is_repeated
                    && !is_read_only_mount
            }
        }
    }

    /// Returns the user's `--output`, unless this command works on that file or on no file.
    fn destination(&self, invocation: &ProcessInvocation) -> Option<PathBuf> {
        let output = invocation.output.as_ref()?;
        let operand = self.args.iter().find_map(Argument::path)?;
        let is_on_output = output.is_at(operand) || operand.starts_with(&output.resolved);
        (!is_on_output).then(|| output.resolved.clone())
    }

    /// Returns the words after `boltfs`. If an operand looks like an option, all follow a `--`.
    fn words(&self) -> Vec<Word> {
        let needs_separator = self.args.iter().any(Argument::looks_like_option);
        let mut words: Vec<_> =
            self.name.split_whitespace().map(|w| Word::Text(w.into())).collect();
        let mut separated = vec![Word::Text("--".into())];
        for arg in &self.args {
            let operands = if needs_separator { &mut separated } else { &mut words };
            match arg {
                Argument::Database(path) => operands.push(Word::Path(path.clone())),
                Argument::Operand(word) => operands.push(word.clone()),
                Argument::Repeated(text) => words.push(Word::Text(text.clone())),
                Argument::Option { flag, value } => {
                    words.push(Word::Text(flag.into()));
                    words.extend(value.clone());
                }
            }
        }
        if needs_separator {
            words.extend(separated);
        }
        words
    }
}

/// Returns the name of `database`, which a message has called `path`.
fn name_for_reader(database: &NamedDatabase, path: &Path, reader: Audience) -> PathBuf {
    match reader {
        Audience::Elsewhere => path.to_owned(),
        // The user has named a file, and the command needs the directory around it.
        Audience::Here if path != database.resolved && database.resolved.starts_with(path) => {
            path.to_owned()
        }
        Audience::Here => database.resolved.clone(),
    }
}

impl fmt::Display for CommandLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.line_for(invocation::reader()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::invocation::OpeningOption;

    /// Returns `command` after the user has named /d with two options, of which `rm` takes one.
    fn completed(command: &CommandLine) -> String {
        completed_with_output(command, None)
    }

    /// Like [`completed`], after `--output`, which `ls` does not take.
    fn completed_with_output(command: &CommandLine, output: Option<&str>) -> String {
        let options = vec![
            OpeningOption { flag: "--wal-dir", value: Some(Word::Path("/my wal".into())) },
            OpeningOption { flag: "--snapshot", value: None },
        ];
        let invocation = ProcessInvocation {
            args: Vec::new(),
            subcommand: String::new(),
            precautions: Precautions::default(),
            directory: None,
            paths: Vec::new(),
            databases: vec![NamedDatabase {
                typed: "/d".into(),
                resolved: "/d".into(),
                other_paths: vec!["/d/file".into()],
                options,
            }],
            output: output.map(|path| NamedDatabase {
                typed: path.into(),
                resolved: path.into(),
                other_paths: Vec::new(),
                options: Vec::new(),
            }),
            mount_point: None,
            is_for_editing: false,
            reader: Audience::Here,
            is_valid: |args| {
                let refused = if args[0] == "ls" || args[0] == "-r" || args[0] == "/d" {
                    OUTPUT
                } else {
                    "--snapshot"
                };
                !args.contains(&refused.into())
            },
        };
        command.completed(&invocation, Audience::Here).to_string()
    }

    #[test]
    fn a_named_database_brings_the_options_that_fit() {
        let ls = CommandLine::on("ls", "/d/file");
        assert_eq!(completed(&ls), "boltfs ls /d --wal-dir '/my wal' --snapshot");
        assert_eq!(completed(&ls.clone().without("--wal-dir")), "boltfs ls /d --snapshot");
        assert_eq!(
            completed(&ls.path_option("--wal-dir", "/w")),
            "boltfs ls /d --wal-dir /w --snapshot"
        );
        assert_eq!(completed(&CommandLine::on("rm", "/d")), "boltfs rm /d --wal-dir '/my wal'");
        assert_eq!(completed(&CommandLine::on("ls", "/other")), "boltfs ls /other");
    }

    #[test]
    fn only_a_read_only_mount_keeps_the_snapshot() {
        let mount = |command: CommandLine| completed(&command.database("/d").without("--wal-dir"));
        assert_eq!(mount(CommandLine::mount()), "boltfs /d");
        assert_eq!(mount(CommandLine::mount().flag("-r")), "boltfs -r /d --snapshot");
    }

    #[test]
    fn a_command_that_could_write_the_original_gets_the_output() {
        for (command, expected) in [
            (CommandLine::on("rm", "/d"), "rm /d --wal-dir '/my wal' --output /o"),
            (CommandLine::new("apply").path("/x"), "apply /x --output /o"),
            (CommandLine::new("apply").path("/x").without(OUTPUT), "apply /x"),
            (CommandLine::on("rm", "/x").path_option(OUTPUT, "/p"), "rm /x --output /p"),
            (CommandLine::on("rm", "/o"), "rm /o"),
            (CommandLine::on("rm", "/o/member"), "rm /o/member"),
            (CommandLine::on("ls", "/x"), "ls /x"),
            (CommandLine::new("rm").flag("--help"), "rm --help"),
        ] {
            assert_eq!(completed_with_output(&command, Some("/o")), format!("boltfs {expected}"));
        }
    }

    #[test]
    fn a_double_dash_follows_the_options() {
        let rm = CommandLine::on("rm", "/other").arg("-x").flag("-r");
        assert_eq!(rm.to_string(), "boltfs rm -r -- /other -x");
        let mount = CommandLine::of_args(["db", "--", "true"].map(OsString::from).to_vec());
        assert_eq!(mount.flag("-r").to_string(), "boltfs db -r -- true");
    }
}
