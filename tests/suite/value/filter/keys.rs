//! Generated conditions on `$key`. The user means an ID, a time or a day, whatever its stored form. So
//! `rm --where` and `update` must change exactly the keys that the user means, or fail and change nothing.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use jiff::tz::Offset;

use super::with_values;
use crate::common::rng::{Floor, Rng, assert_floor, seeded};

/// The first of March, 2025, in seconds.
const MARCH: i64 = 1_740_787_200;

/// The way in which an application stores a point on a scale as a key.
#[derive(Debug, Clone, Copy)]
enum KeyForm {
    /// A big-endian uint64.
    Id,
    /// A big-endian Unix time with this many decimal places.
    BinaryTime(u32),
    /// Milliseconds in RFC 3339, without trailing zeros, as Go writes them.
    TextTime,
    /// A day as text, and then a binary ID.
    DayAndId,
}

impl KeyForm {
    const ALL: [KeyForm; 7] = [
        KeyForm::Id,
        KeyForm::BinaryTime(0),
        KeyForm::BinaryTime(3),
        KeyForm::BinaryTime(6),
        KeyForm::BinaryTime(9),
        KeyForm::TextTime,
        KeyForm::DayAndId,
    ];

    /// Returns the time of `point`. If the form has fractions, four points share a second.
    fn time(self, point: i64) -> Timestamp {
        let step = if matches!(self, KeyForm::BinaryTime(0)) { 1000 } else { 250 };
        Timestamp::from_millisecond(MARCH * 1000 + (point - 8) * step).unwrap()
    }

    fn key(self, point: i64) -> Vec<u8> {
        match self {
            KeyForm::Id => point.to_be_bytes().to_vec(),
            KeyForm::BinaryTime(places) => {
                let number = self.time(point).as_nanosecond() / 10_i128.pow(9 - places);
                i64::try_from(number).unwrap().to_be_bytes().to_vec()
            }
            KeyForm::TextTime => self.time(point).to_string().into_bytes(),
            KeyForm::DayAndId => {
                [format!("202503{point:02}").as_bytes(), &(point * 37).to_be_bytes()].concat()
            }
        }
    }

    /// Returns the options with which the manual compares such keys.
    fn options(self) -> &'static [&'static str] {
        match self {
            KeyForm::Id => &["--int"],
            KeyForm::BinaryTime(_) => &["--names", "times"],
            KeyForm::TextTime => &[],
            KeyForm::DayAndId => &["--names", "text"],
        }
    }

    fn is_time(self) -> bool {
        matches!(self, KeyForm::BinaryTime(_) | KeyForm::TextTime)
    }

    /// Returns the two sides of a comparison of the key with `point`.
    fn sides(self, point: i64, rng: &mut Rng) -> (&'static str, String) {
        match self {
            KeyForm::Id => ("$key", point.to_string()),
            KeyForm::DayAndId => ("$key[0:8]", format!(r#""202503{point:02}""#)),
            KeyForm::BinaryTime(_) | KeyForm::TextTime => {
                let time = self.time(point);
                let text = match rng.below(4) {
                    0 => time.to_string(),
                    1 => format!("{time:.6}"),
                    2 => format!("{time:.3}%"),
                    _ => time.display_with_offset(Offset::constant(-5)).to_string(),
                };
                ("$key", format!(r#""{text}""#))
            }
        }
    }
}

/// An operator, the same one with its sides exchanged, and its meaning.
type Operator = (&'static str, &'static str, fn(&i64, &i64) -> bool);

const OPERATORS: [Operator; 6] = [
    ("<", ">", i64::lt),
    ("<=", ">=", i64::le),
    (">", "<", i64::gt),
    (">=", "<=", i64::ge),
    ("==", "==", i64::eq),
    ("!=", "!=", i64::ne),
];

// Proves Q5, Q6.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_condition_changes_the_keys_that_it_means_or_nothing() {
    let (mut committed, mut refused) = (0, 0);
    seeded(0x6b65, 240, |_, rng| {
        let form = *rng.pick(&KeyForm::ALL);
        let random_point = |rng: &mut Rng| rng.range(1, 16) as i64;
        let points: BTreeSet<_> = (0..8).map(|_| random_point(rng)).collect();
        let keys: BTreeMap<_, _> = points.iter().map(|&point| (form.key(point), point)).collect();
        let hex = |key: &[u8]| key.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
        let paths: Vec<_> = keys.keys().map(|key| format!("b/0x{}", hex(key))).collect();
        let case = with_values(&Vec::from_iter(paths.iter().map(|path| (path.as_str(), "{}"))));

        let cutoff = random_point(rng);
        let (operator, mirrored, selects) = *rng.pick(&OPERATORS);
        let (key, literal) = form.sides(cutoff, rng);
        let condition = match (rng.below(3), operator) {
            (0, "==") => format!("{key} | IN({literal})"),
            (0, "!=") => format!("{key} | IN({literal}) | not"),
            (1, _) => format!("{literal} {mirrored} {key}"),
            _ => format!("{key} {operator} {literal}"),
        };
        let options = if rng.one_in(2) { form.options() } else { &[] };
        let filter = match rng.below(4) {
            0 => Some(format!("select({condition}) | .selected = true")),
            1 => Some(format!("if {condition} then .selected = true else . end")),
            _ => None,
        };
        let command: &[&str] = match &filter {
            Some(filter) => &["update", "db", filter, "b"],
            None => &["rm", "db", "b", "--where", &condition],
        };
        let output = case.boltfs(&[command, options].concat());

        let mut expected = keys;
        if output.is_success() {
            committed += 1;
            expected.retain(|_, point| !selects(point, &cutoff));
        } else {
            refused += 1;
            let may_be_two_spellings =
                form.is_time() && matches!(operator, "==" | "!=") && points.contains(&cutoff);
            assert!(options != form.options() || may_be_two_spellings, "{form:?}: {output}");
        }
        let content = case.content();
        let bucket = [b"b".to_vec()];
        let found = content.bucket(&bucket).unwrap().nodes.keys();
        let unchanged = found.filter(|key| content.value(&bucket, key).unwrap() == b"{}");
        assert!(unchanged.eq(expected.keys()), "{form:?}, {points:?}: {command:?}: {output}");
    });
    assert_floor("commits", committed, Floor { quick: 8, full: 120 });
    assert_floor("refusals", refused, Floor { quick: 3, full: 50 });
}
