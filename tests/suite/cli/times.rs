//! `--names times`: keys that are Unix times, as operands, as bounds, and in a mount.

use crate::common::case::{Case, assert_failed};

/// 2025-01-01 in Unix seconds.
const NEW_YEAR: u64 = 1_735_689_600;
const DAY: u64 = 86_400;
const NANOS: u64 = 1_000_000_000;

/// Returns a database whose buckets `s`, `ms` and `ns` have the times at which January 1, January 31
/// and February 1 of 2025 start. The values are the days since New Year.
fn events() -> Case {
    let case = Case::new();
    let mut lines = String::new();
    for (bucket, per_second) in [("s", 1), ("ms", 1000), ("ns", NANOS)] {
        for day in [0, 30, 31] {
            let time = (NEW_YEAR + day * DAY) * per_second;
            lines += &format!("{{\"path\":\"{bucket}/{time:#018x}\",\"text\":\"{day}\"}}\n");
        }
    }
    std::fs::write(case.join("lines"), lines).unwrap();
    case.sh_ok("boltfs load db lines");
    case
}

/// Returns the days since New Year of the keys that bbolt finds in the bucket `s`.
fn stored_days(case: &Case) -> Vec<u64> {
    let content = case.content();
    let keys = content.bucket(&[b"s".to_vec()]).unwrap().nodes.keys();
    keys.map(|key| (u64::from_be_bytes(key[..].try_into().unwrap()) - NEW_YEAR) / DAY).collect()
}

/// Returns the bucket, month and day of each path that `ls --names times` prints for `arguments`.
fn listed(case: &Case, arguments: &str) -> String {
    let output = case.sh_ok(&format!("boltfs ls --names times db {arguments}")).text();
    let days = output.lines().map(|path| path.split('T').next().unwrap().replace("2025-", ""));
    days.collect::<Vec<_>>().join(" ")
}

// Proves N24.
#[test]
fn a_date_as_a_bound_covers_its_period_in_the_unit_of_the_keys() {
    let case = events();
    for option in ["", "--int", "--force", "--exact", "--exact --int", "--snapshot"] {
        for bucket in ["s", "ns"] {
            let found = listed(&case, &format!("{bucket} --from 2025-01-02 --to 2025-01 {option}"));
            assert_eq!(found, format!("{bucket}/01-31"), "{option}");
        }
        assert_eq!(listed(&case, &format!("ms --to 2024 {option}")), "", "{option}");
    }
    for (arguments, expected) in [
        ("s --to 1969 --force", ""),
        ("ns --from 0001 --to 9999", "ns/01-01 ns/01-31 ns/02-01"),
        ("s --to 2025-01-01T00:00:00.000000000Z%", "s/01-01"),
        ("s --from 2025-01-31T00:00:00.001", "s/02-01"),
        ("ms ns --from ms/2025-02 --limit 2", "ms/02-01 ns/01-01"),
        ("'s/2025*' --to s/2025-01 --force", "s/01-01 s/01-31"),
    ] {
        assert_eq!(listed(&case, arguments), expected, "{arguments}");
    }
}

// Proves N24.
#[test]
fn a_date_that_cannot_be_compared_with_the_keys_is_refused() {
    events().sh_ok(
        "printf v | boltfs put -p db text/2025-01-01
         for bad in 's ms --to 2025-01' 's ms --int --from 2025' 's text --to 2025-01' \
             's --to 2025-02-30' 's ms --to 2025-01-01T00:00:00.000Z%' 'text --to 2025-02-01T00:00:00Z%'; do
             not boltfs ls --names times db $bad >out; test ! -s out
         done
         not boltfs ls db s --to 2025-01-01T00:00:00.000Z%",
    );
}

// Proves N24.
#[test]
fn a_page_can_start_at_a_text_key_that_looks_like_a_date() {
    let case = events();
    case.sh_ok("printf v | boltfs put --exact db s/2025");
    assert_eq!(listed(&case, "s --from s/2025 --limit 2"), "s/2025");
}

// Proves N23.
#[test]
fn a_wildcard_matches_the_date_of_a_time() {
    let case = events();
    for option in ["", "--snapshot", "--int"] {
        let found = listed(&case, &format!("'*s/2025-01-3*' {option}"));
        assert_eq!(found, "ms/01-31 ns/01-31 s/01-31", "{option}");
    }
    assert_eq!(listed(&case, "'s/*-0[2-9]-*' 's/0x0000000067748*'"), "s/02-01 s/01-01");
    // Each key of `s` has the byte of `g`.
    case.sh_ok("boltfs ls db 's/*g*'; not boltfs ls --names times db 's/*g*'");
    for option in ["--names times", "--names=times", "-o names=times"] {
        let completed = case.sh_ok(&format!("boltfs --complete cat {option} db s/2025-02"));
        assert_eq!(completed.text(), "s/2025-02-01T00:00:00Z%\n", "{option}");
    }
}

// Proves N21.
#[test]
fn a_printed_path_works_without_the_option() {
    let case = events();
    case.sh_ok(
        r#"test "$(boltfs cat db s/2025-01-31T00:00:00Z%)" = 30
           boltfs ls --names times db s --to 2025-01 | boltfs rm db --files-from -
           printf v | boltfs put --exact db s/2025-01-02T00:00:00Z%
           echo '{"path":"s/2025-01-03T00:00:00Z%","text":"v"}' | boltfs load db
           printf v | boltfs put --names times db s/$(boltfs name --int 1735948800)
           boltfs dump db s >dump; not grep 2025 dump"#,
    );
    assert_eq!(stored_days(&case), [1, 2, 3, 31]);
}

// Proves N21.
#[test]
fn a_time_without_its_mark_fails_with_its_name() {
    let case = events();
    let path = "s/2025-01-31T00:00:00Z";
    for option in ["", "--names times"] {
        for line in [
            format!("boltfs cat --snapshot {option} db {path}"),
            format!("boltfs rm -f {option} db {path}"),
            format!("echo {path} | boltfs rm -f {option} db --files-from -"),
            format!("boltfs put --no-strict {option} db {path} lines"),
            format!("boltfs mv {option} db b/k {path}"),
        ] {
            assert_failed(&case.sh(&line), 1, &format!("{path}%"));
        }
    }
    case.sh_ok(&format!("boltfs rm -f --exact db {path}; boltfs rm -f db s/2025-03-01T00:00:00Z"));
    assert_eq!(stored_days(&case), [0, 30, 31]);
}

#[test]
fn a_new_time_by_another_name_gets_advice_that_creates_it() {
    let case = events();
    let put = "boltfs put db s/2025-01-02T00:00:00Z% lines";
    let refused = case.sh(put);
    assert_failed(&refused, 1, "--names times");
    assert!(!refused.stderr.contains("%25"), "{refused}");
    let decimal = case.sh("boltfs put --int --names times db s/1735776000 lines");
    assert_failed(&decimal, 1, "s/2025-01-02T00:00:00Z%");
    let invalid = case.sh("boltfs put --names times db s/2025-02-30T00:00:00Z% lines");
    assert_failed(&invalid, 1, "valid date");
    case.sh_ok(&format!("{put} --names times"));
    assert_eq!(stored_days(&case), [0, 1, 30, 31]);
}

// Proves N22.
#[test]
fn a_new_key_that_is_unlike_the_times_is_unsafe() {
    let case = events();
    // One key is too few for the check of the width.
    case.sh_ok("boltfs rm --glob --names times db 's/2025-01*'");
    for name in ["2025-01-02T00:00:00Z", "2025-01-02T00:00:00.000Z%", "2025-01-02", "2026"] {
        case.sh_ok(&format!("not boltfs put --int --names times db s/{name} lines"));
    }
    case.sh_ok("not boltfs mkdir --int --names times db s/2025");
    assert_eq!(stored_days(&case), [31]);
    case.sh_ok("boltfs put --names times db s/last lines; boltfs mkdir --names times db s/2025");
}

#[test]
fn a_database_of_etcd_ignores_the_option() {
    let case = Case::cluster();
    let list = |option| case.sh_ok(&format!("boltfs ls {option} db b")).text();
    case.sh_ok("printf v | boltfs put -p --force db b/0x17f0000000000001");
    assert!(list("").contains("b/0x17f0000000000001"));
    assert_eq!(list("--names times"), list(""));
}

// Proves N21.
#[cfg(feature = "mount")]
#[test]
fn tools_edit_times_only_in_a_mount_with_the_option() {
    let case = events();
    case.sh_ok(
        "boltfs -o names=times db mnt
         cp mnt/s/2025-02* .; sed -i.bak s/30/x/ mnt/s/2025-01-31*
         not boltfs commit mnt; rm mnt/s/*.bak mnt/s/2025-02*
         mv mnt/s/2025-01-{01,05}T00:00:00Z%; boltfs umount mnt
         boltfs db mnt; not cp 2025-02* mnt/s; boltfs umount mnt",
    );
    assert_eq!(stored_days(&case), [4, 30]);
}

// Proves N25.
#[cfg(feature = "mount")]
#[test]
fn the_advised_recovery_has_the_names_of_the_killed_mount() {
    for (killed, later, names) in [
        ("--names times", "-o names=hex", "2025-01-01T00:00:00Z%"),
        ("", "-o names=times", "0x0000000067748580"),
    ] {
        let case = events();
        case.sh_ok(&format!("boltfs {killed} db mnt; rm mnt/b/k"));
        case.kill();
        if killed.is_empty() {
            case.sh_ok("not boltfs --recover --names times db mnt 2>msgs; grep -e --recover msgs | not grep times");
        }
        case.sh_ok(&format!(
            "boltfs ls {later} db 2>msgs
             $(sed -n 's/MOUNTPOINT/mnt/; s/.*to recover them: //p' msgs)
             test -e mnt/s/{names}; boltfs umount mnt"
        ));
        assert_eq!(case.value("b", "k"), None);
    }
}

#[test]
fn a_date_without_the_option_gets_a_hint_and_a_refused_date_no_force() {
    events().sh_ok(
        "not boltfs ls db s --from 2025-01-31 2>said; grep -F -e '--names times' said
         not boltfs ls db 's/2025-01*' 2>said; grep -F -e '--names times' said
         not boltfs ls --names times db s ms --to 2024 2>said; not grep -e --force said",
    );
}
