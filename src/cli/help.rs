//! The top-level help: an example and the commands by task, on one screen (`-h`) or in full
//! (`--help`).

use clap::{Command, CommandFactory};

use super::args::Cli;
use super::{commands, mount_options};

/// The introduction of `-h`, which must fit on one screen.
const SHORT_INTRO: &str = "\
Mount, edit, unmount: all edits are committed in one transaction, or none.
    boltfs db mnt                mount it on a directory; edit it with any tool
    boltfs umount mnt            commit all edits in one transaction
    boltfs db --shell            both, with a shell in between
    boltfs edit db BUCKET/KEY    both, with $EDITOR in between
    boltfs cat db BUCKET/KEY     a single read or change needs no mount";

/// The introduction of `--help`.
const LONG_INTRO: &str = "\
Mount, edit, unmount: all edits are committed in one transaction, or none.
Buckets are directories, keys are files, and JSON values are indented:
    boltfs db mnt/
    cat mnt/users/alice
    grep -r example.org mnt/
    rm mnt/users/bob
    boltfs umount mnt";

/// The name of a command and its one-line description.
struct Entry {
    name: String,
    about: String,
}

/// Returns the definition of the command line, including its help.
pub fn definition() -> Command {
    let boltfs = Cli::command();
    let groups = groups(&boltfs);
    let mut short_list = String::new();
    let mut long_list = String::new();
    for (group, entries) in &groups {
        let names: Vec<_> = entries.iter().map(|entry| &*entry.name).collect();
        // Print the shared first word only once: `etcd status|get|…`.
        let names = names.join(", ").replace(&format!(", {group} "), "|");
        short_list.push_str(&format!("\n{group:8}{names}"));
        long_list.push_str(&format!("\n\n{group}:"));
        for Entry { name, about } in entries {
            long_list.push_str(&format!("\n  {name:13}  {about}"));
        }
    }
    let options_help = format!(
        "Mount options, comma-separated\n\n{}. Each is the same as its flag. See MOUNT OPTIONS in \
         the man page.",
        mount_options::list(&boltfs)
    );
    boltfs
        .mut_arg("options", |options| options.long_help(options_help))
        .before_help(format!("{SHORT_INTRO}\n{short_list}"))
        .before_long_help(format!("{LONG_INTRO}{long_list}"))
}

/// Returns the commands, grouped by task.
fn groups(boltfs: &Command) -> Vec<(&'static str, Vec<Entry>)> {
    // clap keeps the order of the table in `commands.rs`, in which each group is contiguous.
    let mut remaining = boltfs.get_subcommands();
    let mut groups = Vec::new();
    for &(group, count) in commands::Command::GROUPS {
        let entries: Vec<_> = remaining.by_ref().take(count).flat_map(entries).collect();
        groups.push((group, entries));
    }
    // Commands defined in `cli` itself (`generate`) join the last group.
    let others: Vec<_> = remaining.flat_map(entries).collect();
    if let Some((_, last)) = groups.last_mut() {
        last.extend(others);
    }
    groups
}

/// Returns the entry for a command, or the entries for its subcommands.
fn entries(command: &Command) -> Vec<Entry> {
    let name = command.get_name();
    if !command.has_subcommands() {
        let about = command.get_about().map(ToString::to_string);
        return vec![Entry { name: name.to_owned(), about: about.unwrap_or_default() }];
    }
    command
        .get_subcommands()
        .flat_map(entries)
        .map(|entry| Entry { name: format!("{name} {}", entry.name), about: entry.about })
        .collect()
}
