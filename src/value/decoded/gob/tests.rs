//! Values that Go 1.19 has written, with every kind of type.

use crate::value::codec::hex;
use crate::value::decoded::decoded;
use crate::value::gob;
use crate::value::object::json;

#[track_caller]
fn assert_decodes_to(value: &str, expected: &str) {
    let value = hex::decode(value).expect("hex");
    let shown = decoded(&value);
    let shown = String::from_utf8_lossy(&shown);
    assert_eq!(shown, expected, "{shown}");
    // No truncation or damage causes a panic.
    for at in 0..value.len() {
        decoded(&value[..at]);
        for change in [1, 0x80, 0xff] {
            let mut other = value.clone();
            other[at] ^= change;
            decoded(&other);
            assert_tree_equals_text(&other);
        }
    }
    assert_tree_equals_text(&value);
}

/// Asserts that the tree which an edit of `value` starts from is the JSON that a user sees.
#[track_caller]
fn assert_tree_equals_text(value: &[u8]) {
    if let Some((gob, text)) = gob::json::compact(value) {
        assert_eq!(gob::node::of_short(&gob), Some(json::read(&text).unwrap()), "{text}");
    }
}

// Proves C9.
#[test]
fn a_struct_names_its_fields() {
    assert_decodes_to(
        "ffb1ff8103010103416c6c01ff820001120104466c616701020001054d696e7573010400010155010600010146\
         010800010143010e00010454657874010c000103526177010a0001044c69737401ff84000105466978656401ff\
         860001034d617001ff880001044279494401ff8c0001034f646401ff8e000102417401ff900001054c65616673\
         01ff920001044e6f6e6501ff8a000105456d70747901ff92000103416e7901100001044c617374010c00000016\
         ff83020101085b5d737472696e6701ff8400010c000016ff85010101065b325d696e7401ff8600010401040000\
         1eff870401010e6d61705b737472696e675d696e7401ff8800010c0104000022ff8b040101116d61705b696e74\
         5d6d61696e2e4c65616601ff8c00010401ff8a00001bff89030102ff8a00010201044e616d65010c0001014e01\
         0400000023ff8d040101126d61705b6d61696e2e4c6561665d626f6f6c01ff8e0001ff8a0102000010ff8f0501\
         010454696d6501ff900000001aff910201010b5b5d6d61696e2e4c65616601ff920001ff8a0000ff82ff820101\
         01fe025701fa01000000000001fef8bf01fef03fffc0010668c3a96c6c6f01030001ff010201610001020e1001\
         0101780201010901016c010600010101016b01020001010f010000000edd25742500000006ffff010201036f6e\
         650102000003096d61696e2e4c656166ff8a0b0106696e20616e790112000103656e6400",
        "can be gob, Go type All:
  Flag: true
  Minus: -300
  U: 1099511627776
  F: -1.5
  C: 1 + -2i
  Text: \"héllo\"
  Raw: 0x0001ff
  List:
    - \"a\"
    - \"\"
  Fixed:
    - 7
    - 8
  Map:
    x: 1
  ByID:
    -5:
      Name: \"l\"
      N: 3
  Odd:
    - key:
        Name: \"k\"
        N: 1
      value: true
  At: 2024-01-02T03:04:05.000000006Z
  Leafs:
    - Name: \"one\"
      N: 1
    - {}
  Any:
    Name: \"in any\"
    N: 9
  Last: \"end\"
",
    );
}

/// A type is defined inline at its first value, in the middle of other values.
#[test]
fn interfaces_in_interfaces() {
    assert_decodes_to(
        "1fff9303010105496e6e657201ff94000102010141011000010142011000000075ff94010a6d61696e2e496e6e\
         6572ff942601096d61696e2e4c656166ff89030102ff8a00010201044e616d65010c0001014e010400000016ff\
         8a090104646565700102000103696e740402000a0001176d61705b737472696e675d696e74657266616365207b\
         7dff95040102ff9600010c01100000ff82ff961f0001016b0e5b5d696e74657266616365207b7dff97020102ff\
         9800011000005eff985b000306737472696e670c030001730a6d61696e2e496e6e6572ff941b010974696d652e\
         54696d65ff8f0501010454696d6501ff9000000015ff9011000f010000000edd25742500000006ffff0007666c\
         6f61743634080400fe044000",
        "can be gob, Go type Inner:
  A:
    A:
      Name: \"deep\"
      N: 1
    B: 5
  B:
    k:
      - \"s\"
      - A: 2024-01-02T03:04:05.000000006Z
      - 2.5
",
    );
}

#[test]
fn values_without_fields() {
    assert_decodes_to(
        "110c000e796f406578616d706c652e636f6d",
        "can be gob:\n  \"yo@example.com\"\n",
    );
    assert_decodes_to(
        "16ff83020101085b5d737472696e6701ff8400010c000008ff84000201610162",
        "can be gob:\n  - \"a\"\n  - \"b\"\n",
    );
}

/// A recursive type can nest as deep as the value is long.
#[test]
fn decoding_of_deeply_nested_values_terminates() {
    // type L struct { L []L }, and a slice of it.
    let struct_type = "16ff81030101014c01ff8200010101014c01ff84000000";
    let slice_type = "11ff83020101025b5d01ff840001ff820000";
    let types = hex::decode([struct_type, slice_type].concat()).expect("hex");
    for depth in [3, 15, 40, 100_000] {
        // The type ID of L; a slice of one item for each level; the end of each struct.
        let mut value = vec![0xff, 0x82];
        value.extend([1, 1].repeat(depth));
        value.extend(vec![0; depth + 1]);
        let mut whole = types.clone();
        let len = (value.len() as u32).to_be_bytes();
        whole.push(0xfc); // a length of four bytes follows
        whole.extend(len);
        whole.extend(value);
        // Each level nests a struct and a slice.
        let is_within_limit = 2 * depth < crate::value::gob::MAX_NESTING;
        assert_eq!(super::is_structure(&whole), is_within_limit, "{depth}");
        decoded(&whole);
    }
}
