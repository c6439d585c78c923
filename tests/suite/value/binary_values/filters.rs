//! `boltfs update` of binary records. The result must be what the real encoder writes.

use serde_json::json;

use super::judges::{self, Format, Type, gob};
use crate::common::case::Case;
use crate::common::tree::to_hex;

// Proves Q1, Q4.
#[test]
fn a_long_integer_is_a_number_and_a_string_of_digits_is_a_string() {
    const LONG: u64 = (1 << 53) + 1;
    let server = Type { format: Format::Protobuf, name: "server" };
    let task = Type { format: Format::MessagePack, name: "task" };
    for (it, [name, number, tags]) in [
        (gob("task"), ["Name", "N", "Tags"]),
        (task, ["Name", "N", "Tags"]),
        (server, ["1", "2", "3"]),
    ] {
        let record = |n: u64, tag: &str| {
            (it, json!({name: LONG.to_string(), number: n, tags: ["first tag", tag]}))
        };
        let stages =
            judges::encode(&[record(LONG, "old"), record(LONG, "new"), record(LONG + 2, "new")]);
        let case = Case::with(|_| {});
        for (index, value) in stages.iter().enumerate() {
            std::fs::write(case.join(&index.to_string()), value).unwrap();
        }
        let output = case.sh(&format!(
            r#"boltfs create db; boltfs put -p --raw db b/k 0
               [ "$(boltfs query -c db '[."{name}", ."{number}"]' b)" = '["{LONG}",{LONG}]' ]
               boltfs update db '."{tags}"[1] = "new"' b; boltfs cat db b/k | cmp - 1
               boltfs update db '."{number}" += 2' b --where '."{number}" == {LONG}'
               boltfs cat db b/k | cmp - 2"#
        ));
        assert!(output.is_success(), "{it:?}, from {}: {output}", to_hex(&stages[0]));
    }
}
