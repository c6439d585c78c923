use super::*;

const SAMPLE: &[u8] = b"\0\0\0\0\0\0\0\x07_\0\0\0\0\0\0\0\x02";

#[test]
fn a_record_key_is_a_revision_and_the_mark_of_a_tombstone() {
    let revision = Revision { main: 7, sub: 2 };
    assert_eq!(Revision::from_bytes(SAMPLE), Ok(revision));
    assert_eq!(revision.to_bytes(), SAMPLE);
    for is_tombstone in [false, true] {
        let key = RecordKey { revision, is_tombstone };
        assert_eq!(RecordKey::from_bytes(&key.to_bytes()), Ok(key));
    }
}

#[test]
fn each_defect_of_a_record_key_has_its_error() {
    let with = |at: usize, byte| {
        let mut bytes = [SAMPLE, b"t"].concat();
        bytes[at] = byte;
        RecordKey::from_bytes(&bytes)
    };
    assert_eq!(RecordKey::from_bytes(b""), Err(KeyError::Length(0)));
    assert_eq!(RecordKey::from_bytes(&SAMPLE[..16]), Err(KeyError::Length(16)));
    assert_eq!(RecordKey::from_bytes(&[SAMPLE, b"tt"].concat()), Err(KeyError::Length(19)));
    assert_eq!(with(8, b'-'), Err(KeyError::Separator(b'-')));
    assert_eq!(with(17, b'T'), Err(KeyError::Mark(b'T')));
    assert_eq!(with(0, 0x80), Err(KeyError::Negative));
    assert_eq!(with(9, 0x80), Err(KeyError::Negative));
}

/// The bytes are those that etcd 3.4 stored for `put foo bar` with a lease.
#[test]
fn a_value_is_as_etcd_stores_it() {
    let stored =
        b"\x0a\x03foo\x10\x02\x18\x05\x20\x04\x2a\x03bar\x30\x92\x8d\x90\xcb\xe9\xf1\xf3\xe8\x6e";
    let kv = KeyValue::from_bytes(stored).unwrap();
    let expected = KeyValue {
        key: b"foo",
        create_revision: 2,
        mod_revision: 5,
        version: 4,
        value: b"bar",
        lease: kv.lease,
    };
    assert_eq!(kv, expected);
    assert!(kv.lease > 0);
    assert_eq!(kv.to_bytes(), stored);
    assert_eq!(KeyValue::tombstone(b"foo").to_bytes(), b"\x0a\x03foo");
}

#[test]
fn a_value_that_cannot_be_decoded_is_refused() {
    let table: [(&[u8], WireError); 6] = [
        (b"\x0a\x04foo", WireError::CutOff),
        (b"\x10", WireError::CutOff),
        (b"\x10\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01", WireError::LongVarint),
        (b"\x08\x01", WireError::Type(1)),
        (b"\x00\x01", WireError::Number(0)),
        (b"\x0b", WireError::Kind(3)),
    ];
    for (bytes, error) in table {
        assert_eq!(KeyValue::from_bytes(bytes), Err(error), "{bytes:02x?}");
    }
    // Unknown fields are ignored.
    assert_eq!(KeyValue::from_bytes(b"\x38\x01").unwrap(), KeyValue::default());
}
