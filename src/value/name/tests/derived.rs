//! Names with a suffix.

use crate::splitmix::Rng;
use crate::value::name::{Decoded, NameStyle, Parent, TextKeys};

// Proves N3, N7.
#[test]
fn every_name_takes_a_suffix_and_no_key_gets_two_names() {
    let mut rng = Rng::new(5);
    for _ in 0..20_000 {
        let key: Vec<u8> = (0..=rng.below(17)).map(|_| *rng.pick(b"aaaa77770x./%\0\xff")).collect();
        let style = NameStyle { text: *rng.pick(&TextKeys::EACH), int: rng.below(2) == 0 };
        let parent = Parent::root_if(rng.below(2) == 0);
        let suffix = *rng.pick(&["~", ".tmp", ".orig", ".oAb3dEf", ".bak.1", ".~1~"]);
        let name = [&style.encode(&key, parent), suffix.as_bytes()].concat();
        let Ok(Decoded::Key(key)) = style.decode(&name, parent) else {
            panic!("{style:?}: {}", name.escape_ascii());
        };
        assert_eq!(style.encode(&key, parent), name);
    }
    let style = NameStyle::default();
    assert!(style.decode(b"%30x00ff.bak%00boltfs", Parent::Other).is_err());
}

// Proves N7.
#[test]
fn the_leftovers_of_a_time_are_derived_in_every_style() {
    for style in TextKeys::EACH.map(NameStyle::from) {
        let decode = |form: &str| {
            let name = form.replace("NAME", "2025-01-02T03:04:05.000Z%");
            (style.decode(name.as_bytes(), Parent::Other), name)
        };
        for form in [".NAME.swp", "NAME.bak", "NAME~", "#NAME#", ".#NAME", "NAMExYz123"] {
            let (Ok(Decoded::Key(key)), name) = decode(form) else { panic!("{style:?}: {form}") };
            assert!(style.is_derived(&key), "{style:?}: {form}");
            assert_eq!(style.encode(&key, Parent::Other), name.as_bytes());
        }
        for form in ["NAME%", "NAME ", "NAME\n", "aNAME"] {
            assert!(decode(form).0.is_err(), "{style:?}: {form}");
        }
        let text = b"2025-01-02T03:04:05.000Z%".to_vec();
        assert_eq!(decode("NAME25").0, Ok(Decoded::Key(text)));
    }
}

// Proves N7.
#[test]
fn similar_keys_keep_their_names() {
    let name = |key: &[u8]| NameStyle::default().encode(key, Parent::Other);
    assert_eq!(name(b"0x00ff.bak"), b"%30x00ff.bak");
    assert_eq!(name(b"\0\xff.bak"), b"0x00ff2e62616b");
    assert_eq!(name(b"a.bak\0boltfs"), b"0x612e62616b00626f6c746673");
}
