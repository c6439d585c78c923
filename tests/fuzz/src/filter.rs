//! Filters: any value can be decoded, and the text of an update is the JSON that the filter has given.
//! The target `json` calls this.

use std::sync::LazyLock;

use boltfs::value::filter::{Encoding, Inputs, Layout, Place, Program, Record, Val};

struct Nowhere;

impl Place for Nowhere {
    fn path(&self) -> String {
        String::new()
    }

    fn key(&self) -> Val {
        Val::Null
    }
}

pub fn verify(value: &[u8]) {
    static FILTERS: LazyLock<[Program; 2]> = LazyLock::new(|| {
        let edit = "if type == \"array\" then reverse + [1] else del(.[keys[0] // empty]) | .x = [.[]][:2] end";
        [edit, "."].map(|code| Program::compile(code, &[], Inputs::Each).unwrap())
    });
    let [edit, identity] = &*FILTERS;
    let record = Record::decode(value, false);
    assert!(record.update(identity, &Nowhere).unwrap().is_none());
    if record.encoding != Encoding::Json {
        return;
    }
    // A repeated name is an error, and so is a result that is nested too deeply.
    let Ok(Some(update)) = record.update(edit, &Nowhere) else {
        return;
    };
    let mut expected = Vec::new();
    record
        .print(edit, &Nowhere, Layout { is_raw: false, is_compact: true }, &mut expected)
        .unwrap();
    let [updated, expected] = [&update.content, &expected].map(|text| Record::decode(text, false));
    assert_eq!(updated.encoding, expected.encoding);
    assert!(updated.encoding != Encoding::Json || updated.value == expected.value);
}
