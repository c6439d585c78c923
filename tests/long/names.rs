//! The names of all short keys.

use boltfs::value::name::{Decoded, NameStyle, Parent, decode};

/// If every name decodes to its key, no two keys share a name.
// Proves N3.
#[test]
fn every_key_of_three_bytes_comes_back_from_its_name() {
    let mut name = Vec::new();
    for number in 0..1_u32 << 24 {
        let key = &number.to_be_bytes()[1..];
        name.clear();
        NameStyle::default().encode_into(&mut name, key, Parent::Other);
        assert!(name.len() >= 3 && !name.contains(&b'/') && !name.contains(&0));
        let found = decode(&name, Parent::Other);
        assert_eq!(found, Ok(Decoded::Key(key.to_vec())), "{key:?}");
    }
}
