//! Databases are opened only through `open`, and commands write none by themselves.

use std::collections::BTreeSet;

use super::{SOURCES, top_module};

/// The functions that open a database file without regard to a WAL next to it.
const RAW_OPENERS: [&str; 9] = [
    "Db::open",
    "DbFile::open",
    "database::lock",
    "database::open",
    "database::open_file",
    "in_use::open_copy",
    "in_use::take",
    "salvaged::open_copy",
    "salvaged::salvage",
];

/// The files outside of `open` that may call them: those that define them, and those that only
/// compare meta pages with a journal.
const MAY_OPEN: [&str; 8] = [
    "store/database.rs",
    "store/copy/in_use.rs",
    "store/copy/limits.rs",
    "store/copy/original.rs",
    "store/copy/salvaged.rs",
    "store.rs",
    "store/recovery/uncommitted.rs",
    "store/recovery/journal_state.rs",
];

/// A command that opened its database by itself would lose the writes in etcd's WAL.
#[test]
fn databases_are_opened_in_one_place() {
    let mut callers = Vec::new();
    let mut used = BTreeSet::new();
    for source in SOURCES.0.values() {
        for path in source.paths.iter().map(|path| path.join("::")) {
            let is_opener = |opener: &&str| path.ends_with(&format!("::{opener}"));
            let Some(opener) = RAW_OPENERS.into_iter().find(is_opener) else {
                continue;
            };
            if top_module(&source.file) == "open" {
                used.insert(opener);
            } else if top_module(&source.file) != "bolt" && !MAY_OPEN.contains(&&*source.file) {
                callers.push(format!("{} calls {opener}", source.file));
            }
        }
    }
    assert!(callers.is_empty(), "use open::open:\n{}", callers.join("\n"));
    // The list names functions that exist, and the search finds them.
    assert!(used.into_iter().eq(RAW_OPENERS.into_iter().skip(2)));
}

/// The files with the primitives that lock an output, and write, verify or name a database.
const WRITING_FILES: [&str; 8] = [
    "bolt/compact.rs",
    "bolt/wipe.rs",
    "bolt/writer.rs",
    "host/file/new_file.rs",
    "store/commit/output_lock.rs",
    "store/copy.rs",
    "store/proof.rs",
    "store/write.rs",
];

/// The functions that write, in files that also serve readers.
const WRITING_FUNCTIONS: [&str; 1] = ["datadir::recovered::save"];

/// A command parses, opens, calls and prints. The steps that write belong in `ops` or `etcd_ops`.
#[test]
fn commands_name_no_writing_primitive() {
    let sources = &*SOURCES;
    let mut in_commands = BTreeSet::new();
    let mut in_ops = BTreeSet::new();
    for source in sources.0.values() {
        for path in &source.paths {
            let name = path.join("::");
            let file = sources.definition(path).map(|defining| &*defining.file);
            let primitive = WRITING_FILES
                .into_iter()
                .chain(WRITING_FUNCTIONS)
                .find(|&primitive| primitive == name || Some(primitive) == file);
            let Some(primitive) = primitive else {
                continue;
            };
            if source.file.starts_with("cli/commands") {
                in_commands.insert(format!("{} names {name}", source.file));
            } else if ["ops", "etcd_ops"].contains(&top_module(&source.file)) {
                in_ops.insert(primitive);
            }
        }
    }
    assert!(in_commands.is_empty(), "move these steps to ops: {in_commands:#?}");
    // The lists name items that exist, and the search finds them.
    for primitive in WRITING_FILES.into_iter().chain(WRITING_FUNCTIONS) {
        assert!(in_ops.contains(primitive), "ops does not use {primitive}");
    }
}
