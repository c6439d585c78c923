//! Crosses the forms of keys and values with commands and views. Each row knows the bytes that the
//! user means, and bbolt reads the result. No row may store other bytes without a warning.

use super::{bucket, case_of, id, number};
use crate::common::fs::{tree, value};
use crate::common::tree::{Node, Tree};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum EditTreatment {
    Silent,
    Warned,
    /// Only `--strict` refuses the edit.
    Unsafe,
    Refused,
}

/// Runs `line` on a database with `content`. Returns the verdict, and the content with `--no-strict`.
fn run(content: &Tree, line: &str) -> (EditTreatment, Tree) {
    let case = case_of(content);
    let strict = case.sh(&format!("export BOLTFS_STRICT=1; {line}"));
    if strict.code() == Some(0) {
        let has_warned = strict.stderr.contains("warning:");
        return (
            if has_warned { EditTreatment::Warned } else { EditTreatment::Silent },
            case.content(),
        );
    }
    content.assert_same(&case.content(), line);
    let is_refused = case.sh(&format!("export BOLTFS_STRICT=0; {line}")).code() != Some(0);
    (if is_refused { EditTreatment::Refused } else { EditTreatment::Unsafe }, case.content())
}

/// Returns the typed text and the stored bytes for a small number.
type Form = fn(u8) -> (String, Vec<u8>);

fn text(text: String) -> (String, Vec<u8>) {
    (text.clone(), text.into())
}

const KEYS: [Form; 6] = [
    |n| (n.to_string(), id(n.into())),
    |n| (n.to_string(), vec![0, 0, 0, n]),
    |n| text(n.to_string()),
    |n| (format!("abababab-abab-abab-abab-ababababab{n:02x}"), [&[0xab; 15][..], &[n]].concat()),
    |n| text(format!("https://example.org/p%20{n}")),
    |n| text(format!("/p{n}")),
];

const VALUES: [Form; 7] = [
    |n| (n.to_string(), id(n.into())),
    |n| (format!("100,00{n}"), id(100_000 + u64::from(n))),
    |n| (n.to_string(), vec![0, 0, 0, n]),
    |n| ((256 * u64::from(n)).to_string(), vec![0, n, 0, 0, 0, 0, 0, 0]),
    |n| (format!("{n}.5"), (f64::from(n) + 0.5).to_be_bytes().into()),
    |n| (format!("30720{n}"), vec![0x80 + 2 * n, 0xc0, 0x25]),
    |n| text(format!("1011{n}")),
];

fn keyed(form: Form, ids: &[u8], node: &Node) -> Node {
    let nodes = ids.iter().map(|&n| (form(n).1, node.clone())).collect();
    Node::Bucket(Tree { seq: 200, nodes })
}

// Proves V334.
#[test]
fn a_typed_value_is_stored_as_meant_or_its_model_stops_it() {
    for form in VALUES {
        let stored = |n| Node::Value(form(n).1);
        let record = |field: Option<u8>| {
            bucket(field.map(|n| ("k", stored(n))).into_iter().chain([("name", value("x"))]))
        };
        let among =
            |ids: &[u8]| bucket(["a", "b", "k"].into_iter().zip(ids.iter().map(|&n| stored(n))));
        let none = || among(&[]);
        for (sibling, before, meant) in [
            (none(), record(Some(1)), record(Some(5))),
            (record(Some(1)), record(None), record(Some(5))),
            (record(Some(1)), none(), bucket([("k", stored(5))])),
            (none(), among(&[1, 2]), among(&[1, 2, 5])),
        ] {
            let with = |own: &Node| {
                tree([("b", bucket([("own", own.clone()), ("sibling", sibling.clone())]))])
            };
            for view in ["", "--int"] {
                let line = format!("printf {} | boltfs put {view} db b/own/k", form(5).0);
                let (verdict, after) = run(&with(&before), &line);
                let is_right = after == with(&meant);
                assert!(
                    if is_right {
                        verdict == EditTreatment::Silent
                    } else {
                        verdict >= EditTreatment::Unsafe
                    },
                    "{line} in {before:?}: {verdict:?}"
                );
            }
        }
    }
}

// Proves U341.
#[test]
fn a_typed_key_is_written_as_meant_or_reported() {
    for form in KEYS {
        let with = |b: &[u8], c: &[u8]| {
            tree([("b", keyed(form, b, &value("v"))), ("c", keyed(form, c, &value("v")))])
        };
        let (old, new) = (form(7).0, form(9).0);
        for (command, meant, least) in [
            (
                format!("printf v | boltfs put db b/{new}"),
                with(&[1, 2, 7, 9], &[]),
                EditTreatment::Unsafe,
            ),
            (format!("boltfs mv db b/{old} b/{new}"), with(&[1, 2, 9], &[]), EditTreatment::Unsafe),
            (format!("boltfs mv db b/{old} c/{old}"), with(&[1, 2], &[7]), EditTreatment::Unsafe),
            (
                format!("boltfs rm -f --glob db 'b/{old}*'"),
                with(&[1, 2], &[]),
                EditTreatment::Warned,
            ),
            (
                "boltfs ls --int db b | boltfs rm -f db --files-from -".into(),
                with(&[], &[]),
                EditTreatment::Warned,
            ),
        ] {
            for line in [format!("{command} --int"), command] {
                let (verdict, after) = run(&with(&[1, 2, 7], &[]), &line);
                assert!(
                    if after == meant {
                        verdict == EditTreatment::Silent
                    } else {
                        verdict >= least
                    },
                    "{line}: {verdict:?}"
                );
            }
        }
    }
}

// Proves V334.
#[test]
fn the_verdict_follows_the_evidence() {
    let float = |x: f64| Node::Value(x.to_le_bytes().into());
    let counts = || [("a", number(1)), ("b", number(2)), ("c", number(3))];
    let content = tree([
        ("empty", Node::Bucket(Tree { seq: 9, ..Tree::default() })),
        (
            "misc",
            bucket([
                ("varint", value([0x80, 0xc0, 0x25])),
                ("token", value([0xab; 16])),
                ("/tmp", value("v")),
            ]),
        ),
        ("orgs", bucket([("one", bucket([("zip", value("10115"))])), ("two", bucket(counts()))])),
        (
            "sizes",
            bucket(counts().into_iter().chain([("round", number(1 << 32)), ("unset", value(""))])),
        ),
        ("few", bucket([("k", number(7)), ("x", float(19.3)), ("y", float(20.3))])),
        (
            "temp",
            bucket([("k", float(21.5)), ("x", float(19.3)), ("y", float(20.3)), ("z", float(1.1))]),
        ),
        ("users", bucket([(id(1), value("v")), (b"3".into(), value("v"))])),
        ("pages", bucket([("/", bucket(counts())), ("/about", bucket(counts()))])),
    ]);
    let copy = "cp db backup; mkdir -p old; boltfs -r --int backup old -- boltfs db mnt";
    for (line, expected) in [
        ("echo 5 | boltfs put --int db misc/varint", EditTreatment::Refused),
        ("echo 5 | boltfs put --int --force db misc/varint", EditTreatment::Unsafe),
        ("echo 5 | boltfs put --int db misc/token", EditTreatment::Unsafe),
        ("echo 5 | boltfs put --int db orgs/two/zip", EditTreatment::Warned),
        ("printf 5 | boltfs put --int db empty/k", EditTreatment::Warned),
        ("echo 5 | boltfs put --int db empty/k", EditTreatment::Silent),
        ("echo 5 | boltfs put --int db sizes/round", EditTreatment::Silent),
        ("echo 5 | boltfs put --int db few/k", EditTreatment::Silent),
        ("echo 5 | boltfs put --int db temp/k", EditTreatment::Unsafe),
        ("boltfs cat --int db temp/k", EditTreatment::Warned),
        ("boltfs cat --int db 'sizes/*' few/k", EditTreatment::Silent),
        ("printf w | boltfs put --int db users/3", EditTreatment::Unsafe),
        (
            "boltfs mv --int db users/%33 users/3; printf w | boltfs put --int db users/3",
            EditTreatment::Silent,
        ),
        ("printf v | boltfs put db empty//k", EditTreatment::Warned),
        ("printf v | boltfs put db misc//k", EditTreatment::Warned),
        ("printf v | boltfs put db /users//k", EditTreatment::Silent),
        ("boltfs rm -r db pages//", EditTreatment::Refused),
        ("echo pages// | boltfs rm -rf db --files-from -", EditTreatment::Refused),
        ("boltfs mv db pages// moved", EditTreatment::Refused),
        ("boltfs rm -r --force db pages//", EditTreatment::Unsafe),
        ("boltfs rm -r db pages//%2Fabout", EditTreatment::Silent),
        ("printf 5 | boltfs put --raw db orgs/one/a", EditTreatment::Warned),
        ("printf 5 | boltfs put db sizes/x", EditTreatment::Unsafe),
        ("boltfs rm -r db pages//about", EditTreatment::Silent),
        (&format!("{copy} -- cp -a old/users/1 mnt/empty"), EditTreatment::Unsafe),
        (&format!("{copy} --int -- cp -a old/users/1 mnt/empty"), EditTreatment::Silent),
    ] {
        assert_eq!(run(&content, line).0, expected, "{line}");
    }
}

#[test]
fn a_spelled_bound_selects_the_keys_of_its_encoded_form() {
    let days = bucket([("2026-01", value("v")), ("2026-06", value("v"))]);
    for (index, form) in KEYS.into_iter().enumerate() {
        let case = case_of(&tree([("b", keyed(form, &[1, 2, 7], &days))]));
        let (old, missing) = (form(2).0, form(5).0);
        // The first two forms are binary numbers, for which a final decimal is refused.
        let up_to_two = (index >= 2).then_some(2);
        for (range, expected) in [
            (format!("'b/{old}/2026*' --to b/{old}/2026-03"), Some(1)),
            (format!("'b/*/2026*' --to b/{old}/2026-03"), Some(3)),
            (format!("b/{old} --from b/{old}/2026-03"), Some(1)),
            (format!("b --to b/{old}"), up_to_two),
            (format!("b --to b/{missing}"), up_to_two),
            (format!("b --to {missing}"), up_to_two),
        ] {
            let listed = case.sh(&format!("boltfs ls db {range}"));
            let lines = (listed.code() == Some(0)).then(|| listed.text().lines().count());
            assert_eq!(lines, expected, "{range}: {listed}");
        }
    }
}

#[test]
fn a_range_of_decimal_text_is_refused_if_the_numbers_give_another() {
    let of = |keys: Vec<u32>| bucket(keys.iter().map(|n| (n.to_string(), value("v"))));
    let case = case_of(&tree([
        ("jobs", of((1..=120).collect())),
        ("days", of(vec![2025, 202_512, 2026, 202_601])),
        ("zip", of(vec![10115, 20095, 80331])),
        ("queue", of((1000..1100).collect())),
        ("padded", bucket((0..120).map(|n| (format!("{n:06}"), value("v"))))),
    ]));
    for (range, count) in [
        ("jobs --to 50", 50),
        ("jobs --to 10", 10),
        ("padded --to 100", 101),
        ("padded --from 100", 20),
        ("jobs --from 50", 71),
        ("jobs --from jobs/50 --reverse", 71),
        ("jobs --from jobs/50 --to 99", 50),
        ("jobs --to 50 --limit 1000", 50),
        ("jobs --to 50 --limit 3 --snapshot", 50),
        ("jobs --from 50 --reverse --limit 1000", 71),
        ("'jobs/*' --to jobs/50 --limit 3", 50),
        ("'jobs/*' --to jobs/50", 50),
    ] {
        let refused = case.sh(&format!("boltfs ls db {range}")).expect_failure();
        assert_eq!(refused.text(), "");
        assert_eq!(case.sh_ok(refused.advice("to select by number")).text().lines().count(), count);
    }
    for (range, count, warns) in [
        ("jobs --to 50 --force", 67, false),
        ("jobs --from 50 --limit 2", 2, false),
        ("jobs --from jobs/50", 54, true),
        ("jobs --to jobs/50 --reverse", 67, true),
        ("jobs --to 50 --limit 2", 2, false),
        ("jobs --to 50 --limit 3 --force", 3, false),
        ("jobs --to jobs/5 --reverse --limit 3", 3, false),
        ("zip jobs --to 50000 --limit 2", 2, false),
        ("days jobs --to 50 --limit 6", 6, false),
        ("jobs --from 101 --to 103 --limit 10", 3, false),
        ("jobs --from 101 --to 103", 3, false),
        ("days --from 2026", 2, false),
        ("padded --from 0 --to 000010", 11, false),
        ("padded --from 0001 --to 999999", 20, false),
        ("zip --from 1 --to 3", 2, true),
        ("queue --to 900", 100, true),
    ] {
        let listed = case.sh_ok(&format!("boltfs ls db {range}"));
        assert_eq!(listed.text().lines().count(), count, "{range}");
        assert_eq!(listed.stderr.contains("warning"), warns, "{listed}");
    }
}
