//! Any value decodes to text of bounded length, without terminal control characters. A search gets
//! the same text. The test for an edit that breaks an encoding never panics.

use boltfs::value::decoded::searched::{Searched, searched};
use boltfs::value::decoded::{broken, decoded};
use boltfs::value::text::is_text;

/// The maximum length of the decoded text, in bytes.
const MAX_LEN: usize = 16 << 20;

pub fn run(value: &[u8]) {
    let shown = decoded(value);
    assert!(shown.len() <= MAX_LEN, "{} bytes", shown.len());
    assert!(Searched::split(&searched(value)).text == &*shown);
    if !is_text(value) {
        assert!(is_text(&shown), "{:?}", String::from_utf8_lossy(&shown));
        assert!(shown.ends_with(b"\n"));
    }
    assert_eq!(broken(value, value), None);
    for at in [value.len() / 3, value.len() / 2, value.len()] {
        let (start, end) = value.split_at(at);
        for edited in [[start, b"text", end].concat(), end.to_vec()] {
            if let Some(found) = broken(value, &edited) {
                assert!(!found.place.is_empty() && is_text(found.place.as_bytes()));
            }
        }
    }
}
