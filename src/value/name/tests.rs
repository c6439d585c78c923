//! Tests each naming rule with a table of keys and their names.

mod derived;
mod round_trip;

use super::*;
use crate::splitmix::Rng;

fn name(key: impl AsRef<[u8]>) -> String {
    String::from_utf8(encode(key.as_ref(), Parent::Other)).expect("names are UTF-8")
}

#[track_caller]
fn check_table(table: &[(&[u8], &str)]) {
    for (key, want) in table {
        assert_eq!(name(key), *want, "{key:?}");
        assert_eq!(
            decode(want.as_bytes(), Parent::Other),
            Ok(Decoded::Key(key.to_vec())),
            "{want}"
        );
    }
}

// Proves N1.
#[test]
fn table_of_names() {
    check_table(&[
        (b"a", "a"),
        (b"920c1b791dddb17e", "920c1b791dddb17e"),
        (b" ", " "),
        (b"-rf", "-rf"),
        (b"a b\\c\"'*", "a b\\c\"'*"),
        (b"/", "%2F"),
        (b"/registry/pods/x", "%2Fregistry%2Fpods%2Fx"),
        (b"a/../b", "a%2F..%2Fb"),
        (b"%", "%25"),
        (b"%2F", "%252F"),
        (b"%~0123456789abcdef", "%25~0123456789abcdef"),
        (b".", "%2E"),
        (b"..", "%2E%2E"),
        (b"...", "..."),
        (b"./", ".%2F"),
        (b".boltfs", ".boltfs"),
        (b".boltfs2", ".boltfs2"),
        (b"0", "0"),
        (b"0x", "%30x"),
        (b"0x10", "%30x10"),
        (b"0x/", "%30x%2F"),
        (b"0X10", "0X10"),
        (b"a0x", "a0x"),
        ("日本".as_bytes(), "日本"),
        ("café".as_bytes(), "café"),
        ("cafe\u{301}".as_bytes(), "cafe\u{301}"),
        ("0x日本".as_bytes(), "%30x日本"),
        ("\u{202e}".as_bytes(), "\u{202e}"),
        ("\u{feff}".as_bytes(), "\u{feff}"),
        ("💩".as_bytes(), "💩"),
    ]);
}

// Proves N2.
#[test]
fn table_of_names_of_keys_that_are_not_all_text() {
    check_table(&[
        (b"\0", "0x00"),
        (b"a\0", "0x6100"),
        (b"\n", "0x0a"),
        (b"a\tb", "0x610962"),
        (b"\x1b[31m", "%1B[31m"),
        (b"\x1b[3m", "0x1b5b336d"),
        (b"\x1b[m", "0x1b5b6d"),
        (b"fake/6be8/a\0\x01", "fake%2F6be8%2Fa%00%01"),
        (b"0\xe9\xa2\x85)\xff\xe8l", "0x30e9a28529ffe86c"),
        (b"caf\xe9/menu", "caf%E9%2Fmenu"),
        (b"\0.boltfs2", "%00.boltfs2"),
        (b"0x12\0", "%30x12%00"),
        (b"%00%\0", "%2500%25%00"),
        (b"\0\0\0\x01abcdefgh", "0x000000016162636465666768"),
        ("\u{85}abcdefg".as_bytes(), "%C2%85abcdefg"),
        (b"\x7f", "0x7f"),
        ("\u{80}".as_bytes(), "0xc280"),
        ("\u{85}".as_bytes(), "0xc285"),
        ("\u{9b}31m".as_bytes(), "0xc29b33316d"),
        ("\u{9f}".as_bytes(), "0xc29f"),
        ("\u{a0}".as_bytes(), "\u{a0}"),
        (b"\xff", "0xff"),
        (b"\xc3(", "0xc328"),
        (b"\xe2\x82", "0xe282"),
        (b"\xed\xa0\x80", "0xeda080"),
        (b"0x\xff", "0x3078ff"),
        (b"\0\0\0\0\0\0\0\x05_\0\0\0\0\0\0\0\0", "0x00000000000000055f0000000000000000"),
    ]);
}

#[test]
fn the_control_directory_is_reserved_at_the_root_alone() {
    assert_eq!(encode(b".boltfs", Parent::Root), b"%2Eboltfs");
    assert_eq!(decode(b"%2Eboltfs", Parent::Root), Ok(Decoded::Key(b".boltfs".to_vec())));
    assert_eq!(decode(b".boltfs", Parent::Root), Err(NameError::NotCanonical));
    assert_eq!(decode(b"%2Eboltfs", Parent::Other), Err(NameError::NotCanonical));
    assert_eq!(encode(b".boltfsx", Parent::Root), b".boltfsx");
}

#[test]
fn names_of_no_key() {
    #[rustfmt::skip]
    let table: &[&[u8]] = &[
        b"", b".", b"..", b"/", b"a/b", b"%", b"a%", b"%2", b"%4", b"%41", b"%2f", b"%00", b"%00a",
        b"abc%0", b"abcd%0a", b"abcd%41", b"0x1b5b33316d", b"abc%FF%", b"%2E.", b".%2E",
        b"%2E%2E%2E", b"%2Ea", b"%30", b"%30X", b"%300", b"a%2E", b"a%30x", b"%30%78", b"%7E",
        b"%%", b"%~", b"0x", b"0x0", b"0x000", b"0xZZ", b"0xAB", b"0xFF", b"0xfF", b"0x61", b"0x2f",
        b"0x2e", b"0xe697a5", b"0xff ", b"a\nb", b"\0", b"\x7f", b"\x1b[31m", b"\xff", b"\xc3(",
        b"\xc2\x85", b"a%~0123456789abcdef", b"%~0123456789abcdef", b"0xff%~0123456789abcdef",
    ];
    for &n in table {
        assert_eq!(
            decode(n, Parent::Other),
            Err(NameError::NotCanonical),
            "{:?}",
            String::from_utf8_lossy(n)
        );
        assert_eq!(
            decode(n, Parent::Root),
            Err(NameError::NotCanonical),
            "{:?}",
            String::from_utf8_lossy(n)
        );
    }
    assert_eq!(decode(&[b'a'; 256], Parent::Other), Err(NameError::TooLong));
    assert_eq!(decode(&[0xff; 256], Parent::Other), Err(NameError::TooLong));
    assert!(decode(&[b'a'; 255], Parent::Other).is_ok());
    assert_eq!(encode(b"", Parent::Other), b"0x");
    assert_eq!(encode(b"", Parent::Root), b"0x");
}

#[test]
fn fnv1a_is_the_published_one() {
    assert_eq!(fnv1a(b""), 0xcbf2_9ce4_8422_2325);
    assert_eq!(fnv1a(b"a"), 0xaf63_dc4c_8601_ec8c);
    assert_eq!(fnv1a(b"foobar"), 0x8594_4171_f739_67e8);
}

/// Asserts that the name of the long `key` is `shown` and a hash, and decodes to `prefix`.
#[track_caller]
fn assert_shortened(key: Vec<u8>, shown: String, prefix: &[u8]) {
    let hash = fnv1a(&key);
    let want = format!("{shown}%~{hash:016x}");
    assert_eq!(name(&key), want);
    assert!(want.len() <= MAX_NAME);
    let decoded = decode(want.as_bytes(), Parent::Other);
    let prefix = prefix.to_vec();
    assert!(key.starts_with(&prefix) && key.len() > prefix.len());
    assert_eq!(decoded, Ok(Decoded::Hashed { prefix, hash }));
}

/// The shown part of each long key below, at the exact length where it starts to be cut.
// Proves N5.
#[test]
fn long_keys_are_cut_at_a_boundary() {
    assert_eq!(name("k".repeat(255)), "k".repeat(255));
    assert_shortened(vec![b'k'; 256], "k".repeat(237), &[b'k'; 237]);
    assert_shortened(vec![b'k'; 32768], "k".repeat(237), &[b'k'; 237]);
    assert_eq!(name("/".repeat(85)), "%2F".repeat(85));
    assert_shortened(vec![b'/'; 86], "%2F".repeat(79), &[b'/'; 79]);
    // A name of 256 to 258 bytes, the cut falling inside an escape.
    assert_shortened([b"x".repeat(236), vec![b'/'; 7]].concat(), "x".repeat(236), &[b'x'; 236]);
    assert_shortened([b"x".repeat(235), vec![b'/'; 7]].concat(), "x".repeat(235), &[b'x'; 235]);
    assert_shortened(
        [b"x".repeat(234), vec![b'/'; 8]].concat(),
        format!("{}%2F", "x".repeat(234)),
        &[&[b'x'; 234][..], b"/"].concat(),
    );
    assert_eq!(name("é".repeat(127)), "é".repeat(127));
    assert_shortened("é".repeat(128).into(), "é".repeat(118), "é".repeat(118).as_bytes());
    assert_shortened("日".repeat(86).into(), "日".repeat(79), "日".repeat(79).as_bytes());
    assert_shortened("💩".repeat(64).into(), "💩".repeat(59), "💩".repeat(59).as_bytes());
    assert_shortened(
        format!("xx{}", "💩".repeat(64)).into(),
        format!("xx{}", "💩".repeat(58)),
        format!("xx{}", "💩".repeat(58)).as_bytes(),
    );
}

// Proves N5.
#[test]
fn long_keys_with_escapes_and_in_hex_are_cut_too() {
    // The escaped head counts like any other escape.
    assert_eq!(name(format!("0x{}", "k".repeat(251))), format!("%30x{}", "k".repeat(251)));
    assert_shortened(
        [b"0x".to_vec(), vec![b'k'; 252]].concat(),
        format!("%30x{}", "k".repeat(233)),
        &[b"0x".to_vec(), vec![b'k'; 233]].concat(),
    );
    assert_eq!(name([0xff; 126]), format!("0x{}", "ff".repeat(126)));
    assert_shortened(vec![0xff; 127], format!("0x{}", "ff".repeat(117)), &[0xff; 117]);
    // Text up to the cut, binary behind it; and the other way round.
    assert_shortened(
        [vec![b'a'; 300], vec![0; 200]].concat(),
        format!("0x{}", "61".repeat(117)),
        &[b'a'; 117],
    );
    assert_shortened([vec![0; 100], vec![b'a'; 300]].concat(), "%00".repeat(79), &[0; 79]);
}

#[test]
fn hashed_names_of_a_wrong_form() {
    let hash = "%~0123456789abcdef";
    let ok = |shown: String| decode(format!("{shown}{hash}").as_bytes(), Parent::Other).is_ok();
    assert!(ok("k".repeat(237)) && ok("k".repeat(234)) && ok(format!("0x{}", "61".repeat(117))));
    assert!(!ok("k".repeat(233)));
    assert!(!ok(format!("0x{}", "61".repeat(116))));
    assert!(!ok(format!("0x{}6", "61".repeat(117))));
    assert!(!ok(format!("0x{}", "6A".repeat(117))));
    assert!(!ok(format!("{}%2", "k".repeat(235))));
    assert!(!ok(format!("{}%41", "k".repeat(234))));
    assert!(!ok(format!("{}\n", "k".repeat(236))));
    for tail in ["%~0123456789ABCDEF", "%~0123456789abcde", "%~0123456789abcdeg"] {
        let n = format!("{}{tail}", "k".repeat(236));
        assert_eq!(decode(n.as_bytes(), Parent::Other), Err(NameError::NotCanonical), "{n}");
    }
}

// Proves N2.
#[test]
fn binary_keys_list_in_key_order() {
    let mut rng = Rng::new(3);
    let mut keys: Vec<[u8; 8]> = (0..1000).map(|_| rng.next().to_be_bytes()).collect();
    keys.sort_unstable();
    let hex = |k: &[u8; 8]| {
        let mut n = Vec::new();
        encode_hex(&mut n, k);
        n
    };
    assert!(keys.is_sorted_by_key(hex));
}

// Proves C2.
#[test]
fn an_overlong_path_is_shown_by_its_end() {
    let shown = |keys: &[&[u8]]| path(keys.iter().copied());
    assert_eq!(shown(&[]), "");
    assert_eq!(shown(&[b"a/b", b"\xff", b".boltfs"]), "a%2Fb/0xff/.boltfs");
    // 4,095 bytes can be opened, 4,097 cannot.
    let n: &[u8] = b"n";
    assert_eq!(shown(&vec![n; 2048]), format!("{}n", "n/".repeat(2047)));
    let long = shown(&vec![n; 2049]);
    let wide: &[u8] = &[b'w'; 255];
    assert_eq!(shown(&[wide; 16]).len(), 16 * 256 - 1);
    assert_eq!(shown(&[wide; 17]).len(), "…/".len() + 3 * 256 - 1);
    assert_eq!(long, format!("…/{}n", "n/".repeat(499)));
    let mut keys = vec![n; 100_000];
    assert_eq!(shown(&keys), long);
    keys.push(&[0xff; 100]);
    assert_eq!(shown(&keys).len(), "…/".len() + 998);
    assert!(shown(&keys).ends_with(&format!("/n/0x{}", "ff".repeat(100))));
}
