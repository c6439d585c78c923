//! Tests the names of times and the periods of dates at their limits.

use super::*;
use crate::splitmix::Rng;

fn name_of(count: u64) -> Option<String> {
    name(&count.to_be_bytes())
}

// Proves N20.
#[test]
fn only_four_counts_of_digits_are_times() {
    for (count, expected) in [
        (1_000_000_000, "2001-09-09T01:46:40Z%"),
        (9_999_999_999, "2286-11-20T17:46:39Z%"),
        (1_000_000_000_000, "2001-09-09T01:46:40.000Z%"),
        (9_999_999_999_999, "2286-11-20T17:46:39.999Z%"),
        (1_000_000_000_000_000, "2001-09-09T01:46:40.000000Z%"),
        (9_999_999_999_999_999, "2286-11-20T17:46:39.999999Z%"),
        (1_000_000_000_000_000_000, "2001-09-09T01:46:40.000000000Z%"),
        (i64::MAX.cast_unsigned(), "2262-04-11T23:47:16.854775807Z%"),
    ] {
        assert_eq!(name_of(count).as_deref(), Some(expected));
        assert_eq!(date(&count.to_be_bytes()).as_deref(), expected.strip_suffix('%'));
        assert_eq!(key(expected.as_bytes()), Some(count.to_be_bytes()));
    }
    for exponent in [9, 12, 15] {
        assert_eq!(name_of(10_u64.pow(exponent) - 1), None);
        assert_eq!(name_of(10_u64.pow(exponent + 1)), None);
    }
    for count in [0, 10_u64.pow(18) - 1, 1 << 63, u64::MAX, u64::from_be_bytes(*b"settings")] {
        assert_eq!(name_of(count), None, "{count}");
    }
    assert_eq!(name(&1_735_776_000_u32.to_be_bytes()), None);
    assert_eq!(name(&[&1_735_776_000_u64.to_be_bytes()[..], b"\x01"].concat()), None);
}

#[test]
fn no_other_spelling_is_a_name() {
    for text in [
        "2025-01-02T03:04:05Z",
        "2025-01-02T03:04:05%",
        "2025-01-02 03:04:05Z%",
        "2025-01-02T03:04:05Z%%",
        "2025-01-02T03:04:05.0Z%",
        "2025-01-02T03:04:05+00:00%",
        "2025-01-02%",
        "2025-02-30T00:00:00Z%",
        "2016-12-31T23:59:60Z%",
        "2001-09-09T01:46:39Z%",
        "1970-01-12T13:46:40.000Z%",
        "2286-11-20T17:46:40Z%",
        "2262-04-11T23:47:16.854775808Z%",
        "9999-12-31T23:59:59.999999999Z%",
        "%",
    ] {
        assert_eq!(key(text.as_bytes()), None, "{text}");
    }
}

#[test]
fn a_period_covers_whole_units() {
    let counts = |text: &str, unit| {
        let period = Period::parse(text.as_bytes()).unwrap();
        let last = period.last_key(unit).try_into().ok().map(u64::from_be_bytes);
        (u64::from_be_bytes(period.first_key(unit)), last)
    };
    let new_year = 1_704_067_200;
    for (text, seconds) in [
        ("2024", 366 * 86_400),
        ("2024-01", 31 * 86_400),
        ("2024-01-01", 86_400),
        ("2024-01-01T00", 3600),
        ("2024-01-01 00:00", 60),
        ("2024-01-01T00:00:00Z%", 1),
    ] {
        let end = new_year + seconds;
        assert_eq!(counts(text, Unit::Seconds), (new_year, Some(end - 1)));
        assert_eq!(counts(text, Unit::Milliseconds), (new_year * 1000, Some(end * 1000 - 1)));
    }
    let half = "2024-01-01T00:00:00.5";
    assert_eq!(counts(half, Unit::Seconds), (new_year + 1, Some(new_year)));
    assert_eq!(counts(half, Unit::Milliseconds).1, Some(new_year * 1000 + 599));
    assert_eq!(counts("1969", Unit::Nanoseconds), (0, None));
    assert_eq!(counts("9999", Unit::Nanoseconds), (u64::MAX, Some(u64::MAX)));
    for text in ["", "202", "2025-", "2025-1-5", "2025-13", "2025-01-31T23:00+01", "+025", "null"] {
        assert_eq!(Period::parse(text.as_bytes()), None, "{text}");
    }
}

#[test]
fn each_start_of_a_name_has_a_prefix_of_the_key() {
    let mut rng = Rng::new(7);
    for _ in 0..300 {
        let lowest = u64::from_be_bytes(rng.pick(&Unit::EACH).lowest_key());
        let key = (lowest + rng.below(lowest as usize) as u64).to_be_bytes();
        let name = name(&key).unwrap().into_bytes();
        for len in 1..=name.len() {
            let prefixes = key_prefixes(&name[..len]);
            assert!(prefixes.iter().any(|prefix| key.starts_with(prefix)), "{key:?} {len}");
        }
    }
    assert!(key_prefixes(b"2025-01-02").iter().all(|prefix| !prefix.is_empty()));
    assert!(key_prefixes(b"user").is_empty());
}
