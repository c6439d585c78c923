//! File names: each key has exactly one name, and each name stands for at most one key.
//!
//! The rest of the input is tried as a key, as two keys, as a name, as a pattern and as a list of
//! paths. The first byte selects the parent directory, and whether the key is repeated.

use boltfs::bolt::meta::fnv1a;
use boltfs::value::glob::KeyGlob;
use boltfs::value::name::{Decoded, MAX_NAME, NameError, NameStyle, Parent, decode, encode, path};
use boltfs::value::path_list;

use super::input::Input;

/// The maximum length of a key in bbolt.
const MAX_KEY: usize = 32_768;
/// The length of the end of a hashed name: `%~` and 16 hex digits.
const HASH_SUFFIX: usize = 18;

pub fn run(input: &[u8]) {
    let mut input = Input::new(input);
    let mode = input.byte();
    let parent = Parent::root_if(mode & 1 != 0);
    let repeat = if mode & 2 != 0 { input.u16() } else { 1 };
    let bytes = input.rest();
    let mut key = bytes.repeat(repeat.min(MAX_KEY / bytes.len().max(1)).max(1));
    key.truncate(MAX_KEY);
    verify_as_key(&key, parent);
    verify_as_name(bytes, parent);
    verify_as_pattern(bytes, parent);
    for path in path_list::parse(bytes, b'\n').unwrap_or_default() {
        assert!(!path.is_empty() && !path.contains(char::is_control), "{path:?}");
    }
    // Different keys have different names, unless their hashes collide.
    let (one, other) = key.split_at(key.len() / 2);
    let same = encode(one, parent) == encode(other, parent);
    assert!(
        !same || one == other || (NameStyle::default().is_cut(one) && fnv1a(one) == fnv1a(other))
    );
    let name = encode(&key, parent);
    if let Some(last) = key.last_mut() {
        *last ^= 1 << (mode >> 5);
        assert_ne!(name, encode(&key, parent), "{key:?}");
    }
}

/// Splits `bytes` into a pattern and a key, and verifies that a seek cannot miss the key.
fn verify_as_pattern(bytes: &[u8], parent: Parent) {
    let (typed, key) = bytes.split_at((bytes.len() / 2).min(16));
    if let Ok(Some(pattern)) = KeyGlob::new(typed, NameStyle::default())
        && let Some(prefixes) = pattern.key_prefixes()
        && pattern.matches(&encode(key, parent), || Some(key.to_vec()))
    {
        assert!(prefixes.iter().any(|prefix| key.starts_with(prefix)), "{typed:?} {key:?}");
    }
}

fn verify_as_key(key: &[u8], parent: Parent) {
    let name = encode(key, parent);
    assert_file_name(&name);
    assert_eq!(
        NameStyle::default().is_cut(key),
        encode(key, Parent::Other).len() > MAX_NAME - HASH_SUFFIX
            && is_hashed(&encode(key, Parent::Other))
    );
    let text = path([key, key].into_iter());
    assert!(!text.chars().any(char::is_control), "{text:?}");
    match decode(&name, parent) {
        Ok(Decoded::Key(found)) => assert_eq!(found, key),
        Ok(Decoded::Hashed { prefix, hash }) => {
            assert!(key.len() > prefix.len() && key.starts_with(&prefix), "{key:?}");
            assert_eq!(hash, fnv1a(key));
        }
        Err(e) => assert!(key.is_empty(), "{key:?}: {e}"),
    }
}

/// Asserts that a name that decodes to a key is the canonical name of that key.
fn verify_as_name(name: &[u8], parent: Parent) {
    match decode(name, parent) {
        Ok(Decoded::Key(key)) => {
            assert!(!key.is_empty());
            assert_eq!(encode(&key, parent), name, "{key:?}");
            assert_file_name(name);
        }
        Ok(Decoded::Hashed { prefix, .. }) => {
            assert!(prefix.len() <= MAX_NAME && is_hashed(name));
            assert_file_name(name);
        }
        Err(NameError::TooLong) => assert!(name.len() > MAX_NAME),
        Err(NameError::NotCanonical) => assert!(name.len() <= MAX_NAME),
    }
}

fn is_hashed(name: &[u8]) -> bool {
    let start = name.len().saturating_sub(HASH_SUFFIX);
    name.get(start..start + 2) == Some(b"%~")
}

fn assert_file_name(name: &[u8]) {
    assert!((1..=MAX_NAME).contains(&name.len()), "{name:?}");
    assert!(name != b"." && name != b"..");
    assert!(!name.contains(&b'/') && !name.contains(&0), "{name:?}");
    let text = std::str::from_utf8(name);
    assert!(text.is_ok_and(|text| !text.chars().any(char::is_control)), "{name:?}");
}
