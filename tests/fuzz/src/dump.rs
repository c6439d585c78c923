//! The lines of a dump: any key and value are parsed back as they were written, and any line is
//! either refused or means something that a dump can hold.

use boltfs::value::dump::parse::{DumpContent, DumpEntry, Line, parse};
use boltfs::value::dump::shown::{LineValue, Listing};
use boltfs::value::dump::{path, write};
use boltfs::value::editable::Values;
use boltfs::value::name::Parent;

pub fn run(input: &[u8]) {
    as_line(input);
    // The first byte is the length of the key, and the value follows the key.
    if let Some((&len, rest)) = input.split_first()
        && let Some((key, value)) = rest.split_at_checked(usize::from(len).max(1))
    {
        round_trip(&DumpEntry {
            path: vec![key.to_vec(), key.to_vec()],
            content: DumpContent::Value(LineValue::stored(value.to_vec())),
        });
    }
}

/// Parses arbitrary bytes. An accepted entry must be JSON by serde_json's judgement as well.
/// Returns true if the line is accepted as an entry.
pub fn as_line(line: &[u8]) -> bool {
    // With these options, any result is right, except a panic.
    let _ = parse(line, Listing { values: Values::All, int: true });
    let Ok(Line::Entry(entry)) = parse(line, Listing::default()) else {
        return false;
    };
    let text = str::from_utf8(line).expect("an accepted line is UTF-8");
    // Unlike JSON, `load` takes a form feed between members for white space. A tab is valid in the
    // same places, and not in a string, so the replacement must not change the entry.
    let text = text.replace('\x0c', "\t");
    assert_eq!(
        parse(text.as_bytes(), Listing::default()),
        Ok(Line::Entry(entry.clone())),
        "{text}"
    );
    if let Err(e) = serde_json::from_str::<serde_json::Value>(text.trim_matches('\u{feff}')) {
        // Valid JSON for which serde_json has no tree.
        let limits = ["out of range", "recursion limit", "surrogate", "hex escape"];
        let why = e.to_string();
        assert!(limits.iter().any(|limit| why.contains(limit)), "{why}: {text}");
    }
    assert!(entry.path.iter().all(|key| !key.is_empty()));
    round_trip(&entry);
    true
}

/// Writes `entry`, and parses the line.
pub fn round_trip(entry: &DumpEntry) {
    let mut names = Vec::new();
    let mut line = Vec::new();
    for (depth, key) in entry.path.iter().enumerate() {
        if depth > 0 {
            names.push(b'/');
        }
        path::push_name(&mut names, key, Parent::at_depth(depth));
    }
    let written = match &entry.content {
        DumpContent::Bucket { sequence: None } => return,
        DumpContent::Bucket { sequence: Some(n) } => write::bucket(&mut line, &names, *n),
        DumpContent::Value(value) => write::key(&mut line, &names, &value.bytes),
    };
    written.unwrap();
    let text = str::from_utf8(&line).expect("a line is UTF-8");
    let text = text.strip_suffix('\n').expect("a line ends");
    assert!(!text.chars().any(char::is_control), "{text:?}");
    assert_eq!(parse(&line, Listing::default()), Ok(Line::Entry(entry.clone())), "{text}");
}
