//! Tests that each key has one name, and each name one key or none, on generated keys and names.

use crate::splitmix::Rng;
use crate::value::name::*;

/// Asserts that the name of `key` is a valid file name and decodes back to the key.
fn check_round_trip(key: &[u8], parent: Parent) -> Vec<u8> {
    let name = encode(key, parent);
    assert!(!name.is_empty() && name.len() <= MAX_NAME && name != b"." && name != b"..");
    assert!(!name.contains(&b'/') && !name.contains(&0));
    assert!(!std::str::from_utf8(&name).expect("UTF-8").chars().any(char::is_control));
    assert!(!(parent == Parent::Root && name == CONTROL_DIR));
    let mut appended = b"before".to_vec();
    NameStyle::default().encode_into(&mut appended, key, parent);
    assert_eq!(appended.strip_prefix(b"before"), Some(&name[..]));
    match decode(&name, parent) {
        Ok(Decoded::Key(k)) => assert_eq!(k, key),
        Ok(Decoded::Hashed { prefix, hash }) => {
            assert!(key.starts_with(&prefix) && key.len() > prefix.len());
            assert_eq!(hash, fnv1a(key));
        }
        Err(error) => panic!("{key:?} is named {name:?}, which is refused: {error}"),
    }
    name
}

// Proves N3.
#[test]
fn every_short_key_has_a_name_of_its_own() {
    let mut seen = std::collections::HashMap::new();
    let mut keys: Vec<Vec<u8>> = (0..=255).map(|b| vec![b]).collect();
    keys.extend((0..=65535_u16).map(|n| n.to_be_bytes().to_vec()));
    for key in keys {
        for parent in [Parent::Other, Parent::Root] {
            let n = check_round_trip(&key, parent);
            assert_eq!(seen.entry(n).or_insert_with(|| key.clone()), &key);
        }
    }
}

// Proves N2.
#[test]
#[ignore = "slow: scripts/test --all"]
fn names_round_trip_in_each_style() {
    let mut rng = Rng::new(4);
    let mut compared = 0;
    for _ in 0..10_000 {
        let key = if rng.below(4) == 0 { random_number(&mut rng) } else { random_key(&mut rng) };
        for style in TextKeys::EACH.map(NameStyle::from) {
            if is_its_own_name(&key, Parent::Other, style) {
                continue;
            }
            let mut name = Vec::new();
            encode_slow(&mut name, &key, Parent::Other, style);
            let round_trips = match decode_slow(&name, Parent::Other, style) {
                Ok(Decoded::Key(found)) => found == key,
                Ok(Decoded::Hashed { prefix, hash }) => {
                    key.starts_with(&prefix) && hash == fnv1a(&key)
                }
                Err(_) => false,
            };
            assert!(round_trips, "{style:?}: {key:?}");
            let is_hex = name.starts_with(b"0x");
            let wanted = match style.text {
                TextKeys::Hex => !is_text(&key),
                TextKeys::Text => false,
                TextKeys::Mostly => is_hex,
                TextKeys::Times if is_time(&key) => false,
                TextKeys::Times => encode(&key, Parent::Other).starts_with(b"0x"),
            };
            assert_eq!(is_hex, wanted, "{style:?}: {key:?}");
            assert_eq!(name.ends_with(b"%"), style.has_times() && is_time(&key), "{key:?}");
            compared += 1;
        }
    }
    assert!(compared > 10_000, "{compared}");
}

// Proves N3.
#[test]
#[ignore = "slow: scripts/test --all"]
fn every_short_name_is_canonical_or_refused() {
    let alphabet = b"%0123456789EFefx.~/aA\0\n\x80\xc2\xc3\xa9";
    let mut names = vec![vec![]];
    for _ in 0..4 {
        let longer: Vec<Vec<u8>> = names
            .iter()
            .flat_map(|n: &Vec<u8>| alphabet.iter().map(|&b| [n.as_slice(), &[b]].concat()))
            .collect();
        names = longer;
        let mut accepted = 0;
        for n in &names {
            if let Ok(decoded) = decode(n, Parent::Other) {
                let Decoded::Key(key) = decoded else { panic!("{n:?}") };
                assert_eq!(&encode(&key, Parent::Other), n);
                accepted += 1;
            }
        }
        assert!(accepted > 10 && accepted < names.len());
    }
}

// Proves N3, N8.
#[test]
fn with_int_each_key_has_one_name_and_each_name_one_key() {
    let mut rng = Rng::new(6);
    let pieces: [&[u8]; 12] = [
        b"0",
        b"7",
        b"42",
        b"72057594037927935",
        b"-",
        b"%3",
        b"%00",
        b".",
        b".swp",
        b"aB3xYz",
        b"0x00000000000000",
        b"\0\0\0\0",
    ];
    let mut numbers = 0;
    for _ in 0..20_000 {
        let style = NameStyle { text: *rng.pick(&TextKeys::EACH), int: true };
        let bytes: Vec<u8> = (0..=rng.below(4)).flat_map(|_| rng.pick(&pieces).to_vec()).collect();
        let name = style.encode(&bytes, Parent::Other);
        assert_eq!(style.decode(&name, Parent::Other), Ok(Decoded::Key(bytes.clone())));
        if let Ok(Decoded::Key(key)) = style.decode(&bytes, Parent::Other) {
            assert_eq!(style.encode(&key, Parent::Other), bytes);
            numbers += usize::from(key.len() == 8 && key[0] == 0);
        }
    }
    assert!(numbers > 1000, "{numbers}");
}

// Proves N3, N20.
#[test]
fn a_time_has_one_name_in_each_style_and_other_keys_keep_theirs() {
    let mut rng = Rng::new(8);
    let mut times = 0;
    for _ in 0..3000 {
        let key = random_number(&mut rng);
        let plain = NameStyle { int: rng.below(2) == 0, ..NameStyle::default() };
        let dated = NameStyle { text: TextKeys::Times, ..plain };
        let [plain_name, name] = [plain, dated].map(|style| style.encode(&key, Parent::Other));
        assert_eq!(dated.decode(&name, Parent::Other), Ok(Decoded::Key(key.clone())));
        assert_eq!(name != plain_name, is_time(&key), "{key:?}");
        if is_time(&key) {
            assert!(dated.decode(&plain_name, Parent::Other).is_err());
            assert!(plain.decode(&name, Parent::Other).is_err());
            for text in [&name[..], &name[..name.len() - 1], &plain_name] {
                assert_eq!(dated.encode(text, Parent::Other), plain.encode(text, Parent::Other));
            }
            times += 1;
        }
    }
    assert!(times > 300, "{times}");
}

/// Returns a big-endian number of 8 bytes, of any magnitude.
fn random_number(rng: &mut Rng) -> Vec<u8> {
    let bytes = std::array::from_fn(|_| rng.below(256) as u8);
    (u64::from_be_bytes(bytes) >> rng.below(40)).to_be_bytes().to_vec()
}

/// Returns true if the manual calls `key` a time.
fn is_time(key: &[u8]) -> bool {
    let number = key.try_into().map_or(0, i64::from_be_bytes);
    number > 0 && [10, 13, 16, 19].contains(&number.to_string().len()) && !is_text(key)
}

/// Returns a key of pieces that exercise every rule, with a length near one of the limits.
fn random_key(rng: &mut Rng) -> Vec<u8> {
    let pieces: &[&[u8]] = &[
        b"a",
        b"k",
        b"0x",
        b"0",
        b"x",
        b".",
        b"..",
        b"/",
        b"%",
        b"%2F",
        b"%~",
        b"%30",
        b"0123456789abcdef",
        b".boltfs",
        b" ",
        "é".as_bytes(),
        "日".as_bytes(),
        "💩".as_bytes(),
        "\u{202e}".as_bytes(),
        b"\0",
        b"\n",
        b"\xff",
        b"\xc3",
        "\u{85}".as_bytes(),
    ];
    // The last five pieces are binary. Most keys omit them, or hardly any key would be text.
    let usable_pieces = if rng.below(3) == 0 { pieces.len() } else { pieces.len() - 5 };
    let len = *rng.pick(&[1, 2, 3, 8, 84, 117, 126, 127, 234, 237, 254, 255, 256, 300, 1000]);
    let mut key = Vec::new();
    let is_repetitive = rng.below(2) == 0;
    let repeated_piece = rng.below(usable_pieces);
    while key.len() < len {
        let i = if is_repetitive && rng.below(50) != 0 {
            repeated_piece
        } else {
            rng.below(usable_pieces)
        };
        key.extend_from_slice(pieces[i]);
    }
    key
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn random_keys_round_trip() {
    let mut rng = Rng::new(1);
    let mut whole = 0;
    let mut hashed = 0;
    for _ in 0..30_000 {
        let key = random_key(&mut rng);
        let parent = Parent::root_if(rng.below(2) == 0);
        match decode(&check_round_trip(&key, parent), parent) {
            Ok(Decoded::Key(_)) => whole += 1,
            _ => hashed += 1,
        }
    }
    assert!(whole > 5_000 && hashed > 5_000, "{whole} {hashed}");
}

// Proves N3.
#[test]
#[ignore = "slow: scripts/test --all"]
fn mutated_names_are_canonical_or_refused() {
    let mut rng = Rng::new(2);
    let mut accepted = 0;
    for _ in 0..30_000 {
        let key = random_key(&mut rng);
        let mut name = encode(&key, Parent::Other);
        // Change one byte in most names. A name that is still accepted must be the canonical name
        // of its key.
        let at = rng.below(name.len());
        match rng.below(4) {
            0 => name[at] = *rng.pick(b"%0123456789abcdefABCDEF~x./\0\xc3"),
            1 => {
                name.remove(at);
            }
            2 => name.insert(at, *rng.pick(b"%0123456789abcdef~x./")),
            _ => {}
        }
        match decode(&name, Parent::Other) {
            Ok(Decoded::Key(k)) => {
                assert_eq!(encode(&k, Parent::Other), name);
                accepted += 1;
            }
            Ok(Decoded::Hashed { prefix, .. }) => {
                let tail = name.len() - HASH_LEN;
                assert!(
                    name.len() > MIN_TEXT_CUT
                        && &name[tail..tail + 2] == b"%~"
                        && prefix.len() <= MAX_CUT
                );
            }
            Err(NameError::TooLong) => assert!(name.len() > MAX_NAME),
            Err(NameError::NotCanonical) => {}
        }
    }
    assert!(accepted > 3_000, "{accepted}");
}
