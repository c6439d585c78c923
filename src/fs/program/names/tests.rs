use super::*;
use crate::splitmix::Rng;

// Proves K8.
#[test]
fn table_of_paths() {
    let table: [(&[u8], &str); 15] = [
        (b"/registry/pods/shop/web", "registry/pods/shop/web"),
        (b"/a", "a"),
        (b"/", "%"),
        (b"//", "%/%"),
        (b"/a//x", "a/%/x"),
        (b"/a/", "a/%"),
        (b"a", "%noslash/a"),
        (b"a/b", "%noslash/a/b"),
        (b"a/", "%noslash/a/%"),
        (b"/%noslash/a", "%25noslash/a"),
        (b"/a%", "a%25"),
        (b"/.boltfs/.boltfs", "%2Eboltfs/.boltfs"),
        (b"/../.", "%2E%2E/%2E"),
        (b"/a/\xff", "a/0xff"),
        (b"/a/%key", "a/%25key"),
    ];
    for (bytes, expected) in table {
        assert_eq!(String::from_utf8(path(bytes, KeyKind::Leaf)).unwrap(), expected);
        assert_eq!(key(expected.as_bytes()).as_deref(), Ok(bytes), "{expected}");
    }
}

// Proves K8.
#[test]
fn a_key_that_is_also_a_directory_is_next_to_it() {
    assert_eq!(path(b"/a", KeyKind::Prefix), b"a%");
    assert_eq!(path(b"/a/", KeyKind::Prefix), b"a/%%");
    assert_eq!(path(b"a/b", KeyKind::Prefix), b"%noslash/a/b%");
    assert_eq!(key(b"a%").as_deref(), Ok(&b"/a"[..]));
    assert_eq!(key(b"a/%%").as_deref(), Ok(&b"/a/"[..]));
    let long = [b"/", &[b'x'; MAX_NAME][..]].concat();
    let inside = [&long[1..], b"/%key"].concat();
    assert_eq!(path(&long, KeyKind::Prefix), inside);
    assert_eq!(key(&inside).as_deref(), Ok(&long[..]));
}

#[test]
fn invalid_paths_are_rejected() {
    for bad in [
        "",
        "/a",
        "a//b",
        "%noslash",
        "%noslash/%",
        "%noslash/%/a",
        "a%/b",
        "a/%key",
        "%41",
        "a%2Fb",
        "%%%",
        "a/%noslash",
        ".",
        "a/..",
    ] {
        assert_eq!(key(bad.as_bytes()), Err(NameError::NotCanonical), "{bad}");
    }
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn random_keys_round_trip_through_their_paths() {
    let mut rng = Rng::new(1);
    for _ in 0..200_000 {
        let len = 1 + rng.below(12);
        let bytes: Vec<u8> = (0..len).map(|_| *rng.pick(b"/%/a0x.\xff\0k")).collect();
        for kind in [KeyKind::Leaf, KeyKind::Prefix] {
            let path = path(&bytes, kind);
            let found = key(&path);
            assert_eq!(found.as_ref(), Ok(&bytes), "{}", String::from_utf8_lossy(&path));
        }
    }
}

#[test]
fn random_paths_stand_for_one_key_or_none() {
    let mut rng = Rng::new(2);
    let mut keys = 0;
    for _ in 0..200_000 {
        let len = 1 + rng.below(8);
        let name: Vec<u8> = (0..len).map(|_| *rng.pick(b"/%/%a2F5x")).collect();
        if let Ok(key) = key(&name) {
            keys += 1;
            let names = [path(&key, KeyKind::Leaf), path(&key, KeyKind::Prefix)];
            assert!(names.contains(&name), "{}", String::from_utf8_lossy(&name));
        }
    }
    assert!(keys > 1000);
}
