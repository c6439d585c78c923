//! Masks the parts of boltfs's output that differ between runs, for tests that compare all of it.

/// Messages that appear only on a slow machine or an unknown kernel.
const OPTIONAL_MESSAGES: [&str; 4] = [
    ": still at work on ",
    ": waiting for boltfs (pid ",
    " is still in use elsewhere; ",
    " are not read ahead: ",
];

/// Returns `text` with `N` for each PID, and without the lines and words that depend on the machine
/// or the user. The last line of the result ends in a newline.
pub fn deterministic(text: &str) -> String {
    // The advice depends on the user, and the list of mounts on other tests.
    let text = text.replace("fusermount3 -u ", "umount ");
    let text =
        text.replace("no database is mounted by boltfs at the moment", "mounted by boltfs: ");
    let text = mask(&text, "mounted by boltfs: ", |c| c != '\n', "…");
    let text = mask(&text, ".rescued-", |c| c.is_ascii_digit(), "N");
    let is_in_record_name = |c: char| c.is_ascii_hexdigit() || c == '-';
    let text = mask(&text, "/state/boltfs/", is_in_record_name, "NAME");
    let text = mask(&text, "etcdctl member update ", |c| c.is_ascii_hexdigit(), "ID");
    let text = mask(&text, "pid ", |c| c.is_ascii_digit(), "N");
    let text = mask(&text, ", since 20", |c| c != ',', "…");
    let mut text = without_optional_messages(&text);
    if !text.is_empty() && !text.ends_with('\n') {
        text += "\n";
    }
    text
}

/// Removes each of the [`OPTIONAL_MESSAGES`], with the notes that follow it.
fn without_optional_messages(text: &str) -> String {
    let mut is_optional = false;
    let lines = text.split_inclusive('\n').filter(|line| {
        is_optional = OPTIONAL_MESSAGES.iter().any(|words| line.contains(words))
            || (is_optional && line.starts_with("note: "));
        !is_optional
    });
    lines.collect()
}

/// Replaces the run of characters that match `is_variable` after each `mark` by `placeholder`.
pub fn mask(text: &str, mark: &str, is_variable: fn(char) -> bool, placeholder: &str) -> String {
    let mut parts = text.split(mark);
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |text, part| text + mark + placeholder + part.trim_start_matches(is_variable))
}
