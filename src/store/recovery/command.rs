//! The mount that recovers the edits of an earlier one.

use std::path::Path;

use super::journal_state::open_to_read;
use crate::bolt::Map;
use crate::fs::journal::{JournalReader, Origin};
use crate::fs::overlay::Values;
use crate::fs::program::ObjectFormat;
use crate::fs::vfs::ENCRYPTS;
use crate::host::command_line::CommandLine;
use crate::host::invocation::{self, OpeningOption, Word};

/// The option that recovers all edits.
pub const RECOVER: &str = "--recover";
/// The option that recovers the edits that still fit the database.
pub const RECOVER_PARTIAL: &str = "--recover-partial";

/// Returns the mount of `database` with the option `how`, which recovers the edits in `journal`.
pub fn recover_command(how: &'static str, database: &Path, journal: &Path) -> CommandLine {
    recover_command_for(how, database, origin_of(journal), None)
}

/// Returns the state that the edits in `journal` start from; `None` if it cannot be read.
pub fn origin_of(journal: &Path) -> Option<Origin> {
    let bytes = open_to_read(journal).and_then(|file| Map::of(&file)).ok()?;
    Some(JournalReader::new(&bytes)?.origin())
}

/// Like [`recover_command`], for edits that start from `origin`, and on `point` if that is known.
/// The mount shows values as the earlier one did, whatever the options of this command are.
pub fn recover_command_for(
    how: &'static str,
    database: &Path,
    origin: Option<Origin>,
    point: Option<&Path>,
) -> CommandLine {
    let mount = CommandLine::mount().flag(how).database(database).mount_point(point);
    // `--output` selects another journal, so only the caller knows whether that option belongs here.
    let mut command = mount.without("--output");
    let Some(origin) = origin else {
        return command;
    };
    command = command.without("--raw").without("--values").flag_if(origin.raw, "--raw");
    command = command.without("--int").flag_if(origin.int, "--int");
    if origin.times || is_opened_with_times(database) {
        command = command.without("--names").without("-o");
    }
    if origin.times {
        command = command.option("--names", "times");
    }
    if origin.values != Values::Binary {
        command = command.option("--values", origin.values.name());
    }
    let objects = ObjectFormat::of_number(origin.objects & !ENCRYPTS);
    if let Some(objects) = objects.filter(|&objects| objects != ObjectFormat::default()) {
        command = command.option("--k8s", objects.name());
    }
    if origin.objects & ENCRYPTS == 0 { command.without("--encryption-config") } else { command }
}

/// Returns true if this command has `--names times` for `database`. Any other style suits every journal.
fn is_opened_with_times(database: &Path) -> bool {
    let selects_times = |option: &OpeningOption| match (option.flag, &option.value) {
        ("--names", Some(Word::Text(style))) => style == "times",
        ("-o", Some(Word::Text(word))) => word == "names=times",
        _ => false,
    };
    let named = invocation::current().and_then(|typed| typed.database_at(database));
    named.is_some_and(|named| named.options.iter().any(selects_times))
}
