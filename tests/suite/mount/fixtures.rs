//! Mounts every database of tests/fixtures. Names and values must match the manifest, corruption
//! must cause EIO only on the affected path, and reading must not modify the file.

use std::collections::BTreeMap;
use std::fs::{self, Metadata};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use rustix::io::Errno;
use serde_json::Value;
use sha2::{Digest, Sha256};

use crate::common::tree::{from_hex, to_hex};
use crate::common::{Fixture, Mount};

/// The content of a directory, by file name.
type Listing = BTreeMap<Vec<u8>, Entry>;

#[derive(Debug, PartialEq)]
enum Entry {
    /// The length and the SHA-256 of a file.
    File(u64, String),
    Directory(Listing),
}

/// Splits a key into printable characters and other bytes.
fn split_characters(key: &[u8]) -> Vec<Result<char, u8>> {
    let mut parts = Vec::new();
    let mut rest = key;
    while let Some(&first) = rest.first() {
        let character = (1..=4).find_map(|len| {
            let text = std::str::from_utf8(rest.get(..len)?).ok()?;
            text.chars().next().filter(|c| !c.is_control())
        });
        rest = &rest[character.map_or(1, char::len_utf8)..];
        parts.push(character.ok_or(first));
    }
    parts
}

fn is_like_an_id(key: &[u8]) -> bool {
    key.len() <= 4 || [8, 12, 16].contains(&key.len())
}

/// The position of a bucket, which decides whether the name `.boltfs` is reserved in it.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Level {
    Root,
    Nested,
}

/// Returns the file name of a key. Implements the documented rules independently of boltfs.
fn name_of(key: &[u8], level: Level) -> Vec<u8> {
    let characters = split_characters(key);
    let text_len = characters.iter().flatten().map(|c| c.len_utf8()).sum::<usize>();
    let escape = |byte: u8| format!("%{byte:02X}").into_bytes();
    let parts: Vec<Vec<u8>> = if key == b"." || key == b".." {
        vec![b"%2E".repeat(key.len())]
    } else if text_len == key.len() || (4 * text_len >= 3 * key.len() && !is_like_an_id(key)) {
        let is_first_escaped =
            key.starts_with(b"0x") || (level == Level::Root && key == b".boltfs");
        let parts = characters.iter().enumerate().map(|(at, part)| match *part {
            Ok(c) if at == 0 && is_first_escaped => escape(c as u8),
            Ok(c @ ('/' | '%')) => escape(c as u8),
            Ok(c) => c.to_string().into_bytes(),
            Err(byte) => escape(byte),
        });
        parts.collect()
    } else {
        std::iter::once(b"0x".to_vec())
            .chain(key.iter().map(|byte| to_hex(&[*byte]).into_bytes()))
            .collect()
    };
    let whole = parts.concat();
    if whole.len() <= 255 {
        return whole;
    }
    let mut name = Vec::new();
    for part in parts {
        if name.len() + part.len() > 255 - "%~0123456789abcdef".len() {
            break;
        }
        name.extend(part);
    }
    // FNV-1a with 64 bits.
    let hash = key.iter().fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
        (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3)
    });
    name.extend(format!("%~{hash:016x}").bytes());
    name
}

/// Returns the listing that the manifest's `bucket` must have.
fn expected_listing(bucket: &Value, level: Level) -> Listing {
    let empty = serde_json::Map::new();
    let entries = |field: &str| bucket[field].as_object().unwrap_or(&empty).clone();
    let files = entries("keys").into_iter().map(|(key, value)| {
        let sum = value["sha256"].as_str().unwrap().to_string();
        (name_of(&from_hex(&key), level), Entry::File(value["len"].as_u64().unwrap(), sum))
    });
    let directories = entries("buckets").into_iter().map(|(key, sub)| {
        (name_of(&from_hex(&key), level), Entry::Directory(expected_listing(&sub, Level::Nested)))
    });
    files.chain(directories).collect()
}

/// Reads a directory recursively, and collects the errors with their paths. Asserts that no name is
/// listed twice.
fn read_listing(directory: &Path, errors: &mut Vec<(PathBuf, io::Error)>) -> Listing {
    let mut listing = Listing::new();
    let entries = match fs::read_dir(directory) {
        Ok(entries) => entries,
        Err(error) => {
            errors.push((directory.to_path_buf(), error));
            return listing;
        }
    };
    for entry in entries {
        let entry = match entry {
            Ok(entry) => entry,
            Err(error) => {
                errors.push((directory.to_path_buf(), error));
                continue;
            }
        };
        let path = entry.path();
        let is_directory = entry.file_type().unwrap().is_dir();
        let node = if is_directory {
            Some(Entry::Directory(read_listing(&path, errors)))
        } else {
            match fs::read(&path).and_then(|bytes| Ok((bytes, fs::metadata(&path)?))) {
                Ok((bytes, metadata)) => {
                    assert_eq!(bytes.len() as u64, metadata.len(), "{}", path.display());
                    Some(Entry::File(metadata.len(), to_hex(&Sha256::digest(&bytes))))
                }
                Err(error) => {
                    errors.push((path.clone(), error));
                    None
                }
            }
        };
        if let Some(node) = node {
            let before = listing.insert(entry.file_name().as_bytes().to_vec(), node);
            assert!(before.is_none(), "{} is listed twice", path.display());
        }
    }
    listing
}

/// Returns the content and the modification time of a file.
fn content_and_mtime(file: &Path) -> (Vec<u8>, std::time::SystemTime) {
    let metadata: Metadata = fs::metadata(file).unwrap();
    (fs::read(file).unwrap(), metadata.modified().unwrap())
}

// Proves N1, T3, V2.
#[test]
#[ignore = "slow: scripts/test --all"]
fn readable_fixtures_show_their_content_and_are_not_modified() {
    for class in ["healthy", "quirk", "recoverable"] {
        for fixture in Fixture::of_class(class).filter(|f| f.text("byte_order") != "big") {
            let name = fixture.name();
            let (_dir, file) = fixture.copy();
            let before = content_and_mtime(&file);
            let mount = Mount::new(&file, &["--raw"]);
            let mut errors = Vec::new();
            let listing = read_listing(mount.path(), &mut errors);
            assert!(errors.is_empty(), "{name}: {errors:?}");
            assert!(
                listing == expected_listing(&fixture.entry["content"], Level::Root),
                "{name}: {listing:?}"
            );
            let report = mount.umount();
            assert!(report.contains("nothing to commit"), "{name}: {report}");
            assert!(content_and_mtime(&file) == before, "{name}: the file was modified");
        }
    }
}

// Proves D1.
#[test]
#[ignore = "slow: scripts/test --all"]
fn corruption_causes_eio_only_on_the_affected_path() {
    for fixture in Fixture::of_class("corrupt").filter(|f| f.entry["content"].is_object()) {
        let name = fixture.name();
        let (_dir, file) = fixture.copy();
        let before = content_and_mtime(&file);
        let mount = Mount::new(&file, &["--raw"]);
        let mut errors = Vec::new();
        let mut listing = read_listing(mount.path(), &mut errors);
        for (key, node) in expected_listing(&fixture.entry["content"], Level::Root) {
            assert_eq!(listing.remove(&key), Some(node), "{name}: {}", key.escape_ascii());
        }
        let bad: PathBuf = match fixture.entry["bad_path"].as_array() {
            Some(path) => {
                let names = path
                    .iter()
                    .map(|key| String::from_utf8(from_hex(key.as_str().unwrap())).unwrap());
                std::iter::once(mount.path().to_path_buf())
                    .chain(names.map(PathBuf::from))
                    .collect()
            }
            None => mount.join("bad"),
        };
        for (path, error) in &errors {
            assert!(path.starts_with(&bad), "{name}: {}: {error}", path.display());
            assert_eq!(
                error.raw_os_error(),
                Some(Errno::IO.raw_os_error()),
                "{name}: {}: {error}",
                path.display()
            );
        }
        if fixture.text("expect").starts_with("error")
            && !fixture.text("expect").contains("or an empty")
        {
            assert!(!errors.is_empty(), "{name}: no error occurred");
        }
        mount.umount();
        assert!(content_and_mtime(&file) == before, "{name}: the file was modified");
    }
}

// Proves D5.
#[test]
fn unusable_fixtures_are_refused_with_advice() {
    let unusable = Fixture::of_class("corrupt").filter(|f| !f.entry["content"].is_object());
    let foreign = Fixture::all().filter(|f| f.text("byte_order") == "big");
    let mut count = 0;
    for fixture in unusable.chain(foreign) {
        let (_dir, file) = fixture.copy();
        let before = content_and_mtime(&file);
        // A truncated file can be mounted read-only, which the tests of faults cover.
        let is_truncated = fixture.name().starts_with("truncated");
        let option_sets: &[&[&str]] = if is_truncated { &[&[]] } else { &[&[], &["-r"]] };
        for options in option_sets {
            let refused = Mount::try_new(&file, options).err();
            let refused = refused.unwrap_or_else(|| panic!("{} is mounted", fixture.name()));
            assert_eq!(refused.code(), Some(1), "{refused}");
            // One message names the file, the problem and the next step.
            assert!(refused.stderr.starts_with("boltfs: error: "), "{refused}");
            assert!(refused.stderr.contains(file.to_str().unwrap()), "{refused}");
            assert!(refused.stderr.contains("\nhint: "), "no advice: {refused}");
        }
        assert!(content_and_mtime(&file) == before, "{}: the file was modified", fixture.name());
        count += 1;
    }
    assert_eq!(count, 10);
}

#[test]
fn corruption_is_reported_when_mounting() {
    let (_dir, file) = Fixture::named("page-zeroed.db").copy();
    let mount = Mount::new(&file, &[]);
    for words in [
        " is damaged; ",
        "bucket bad: ",
        "all zeros",
        "if this is a copy",
        "boltfs salvage",
        "/.boltfs/damage",
    ] {
        assert!(mount.stderr.contains(words), "{}", mount.stderr);
    }
    mount.umount();
    let (_dir, file) = Fixture::named("ps-4096.db").copy();
    let mount = Mount::new(&file, &[]);
    assert_eq!(mount.stderr, "");
    mount.umount();
}
