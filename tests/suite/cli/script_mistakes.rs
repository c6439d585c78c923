//! Common mistakes in scripts are refused or reported. Correct commands that resemble them are not.

use crate::common::case::Case;

/// Returns a case with the keys at `paths`, which bash expands.
fn with_keys(paths: &str) -> Case {
    let case = Case::with(|_| {});
    case.sh_ok(&format!(r#"printf '{{"path":"%s","text":"x"}}\n' {paths} | boltfs load db"#));
    case
}

/// Asserts that `boltfs ls db ARGUMENTS` prints `count` paths, and no message.
#[track_caller]
fn assert_lists(case: &Case, arguments: &str, count: usize) {
    let output = case.sh_ok(&format!("boltfs ls db {arguments}"));
    assert_eq!((output.text().lines().count(), &*output.stderr), (count, ""), "{arguments}");
}

/// Asserts that `boltfs ls db ARGUMENTS` prints its `count` paths only with `--force`.
#[track_caller]
fn assert_needs_force(case: &Case, arguments: &str, count: usize) {
    let refusal = case.sh(&format!("boltfs ls db {arguments}")).expect_failure();
    assert!(refusal.stdout.is_empty() && refusal.stderr.contains("--force"), "{refusal}");
    assert_lists(case, &format!("{arguments} --force"), count);
}

#[test]
fn an_exact_text_bound_does_not_select_every_binary_id() {
    let case = with_keys(
        "{ids,mixed}/0x00000000000000{01,0a,1e} mixed/50 short/0x000000{01,1e} times/0x6553f100 \
         log/2026-01-0{1,2} years/2026%00%00%00%01 round/0x00010000",
    );
    for (arguments, count) in [
        ("ids --to 29", 3),
        ("ids --to 10 --snapshot", 3),
        ("ids --to 10 --reverse --limit 1", 1),
        ("ids --to null --int", 3),
        ("ids --to 1970-01-01 --int", 3),
        ("short --to 10", 2),
        ("round --to 10", 1),
        ("mixed --to 10", 3),
        ("times --to null", 1),
    ] {
        assert_needs_force(&case, &format!("--exact {arguments}"), count);
    }
    for (arguments, count) in [
        ("ids --to 30", 3),
        ("ids --to 99999999999999999999999", 3),
        ("ids --to 10 --int", 2),
        ("ids --to 0x000000000000000a", 2),
        ("ids --to '~'", 3),
        ("ids --to ids/10", 3),
        ("ids log --from 2026-01 --to 2026-02", 2),
        ("ids log --from log/2026-01-02 --to 2026-02", 1),
        ("mixed --to 6", 4),
        ("years --to 2027", 1),
    ] {
        assert_lists(&case, &format!("--exact {arguments}"), count);
    }
}

#[test]
fn an_upper_bound_without_its_last_name_is_refused() {
    let case = with_keys("{log,t/log,u/0x0000000000000007}/2026-01-0{1,2} users/{a,users%2Fal}");
    for mode in ["", "--exact", "--snapshot"] {
        assert_needs_force(&case, &format!("log --to log/ {mode}"), 2);
        assert_needs_force(&case, &format!("t/log --to t/log/ {mode}"), 2);
        assert_lists(&case, &format!("log --to log/ --reverse --limit 1 {mode}"), 1);
        assert_lists(&case, &format!("users --to users/ {mode}"), 1);
        assert_lists(&case, &format!("t t/log --to t/log/ {mode}"), 1);
    }
    for bucket in ["log", "t/log", "u/7"] {
        for keys in ["", "/", "/\\*", "/2026-\\*", "/2026-01-0\\?", "/2026-01-0{1,2}"] {
            assert_needs_force(&case, &format!("{bucket}{keys} --to {bucket}/"), 2);
            assert_lists(&case, &format!("{bucket}{keys} --to {bucket}/2026-01-01"), 1);
        }
    }
    assert_needs_force(&case, "'t/l*' --to t/", 2);
    assert_lists(&case, "'users/*' --to users/", 1);
}

#[test]
fn a_range_without_the_zeros_of_its_keys_gets_a_warning() {
    let case = with_keys("padded/{0001..0120}");
    let output = case.sh_ok("boltfs ls db padded --from 10 --to 20");
    assert!(output.stdout.is_empty() && output.stderr.contains("0010"), "{output}");
    assert_lists(&case, "padded --from 10 --to 20 --exact", 0);
    assert_lists(&case, "padded --from 200 --to 300", 0);
    assert_lists(&case, "padded --from 0010 --to 0020", 11);
}

#[test]
fn a_range_of_numbers_after_a_prefix_gets_one_warning() {
    let case = with_keys("h/H:{1..1200} day/2026-03-{01..28}");
    for (range, key) in [
        ("--to H:500", "H:1000"),
        ("--to h/H:500 --limit 900", "H:1000"),
        ("--from H:500", "H:51"),
        ("--from H:100 --to H:500 --reverse", "H:50"),
    ] {
        let output = case.sh_ok(&format!("boltfs ls db h {range}"));
        assert_eq!(output.stderr.matches("warning").count(), 1, "{output}");
        assert!(output.stderr.contains(&format!("includes {key}:")), "{output}");
        let forced = case.sh_ok(&format!("boltfs ls db h {range} --force"));
        assert_eq!((forced.stdout, forced.stderr), (output.stdout, String::new()));
    }
    for range in [
        "h --to H:500 --exact",
        "h --from H:500 --limit 200",
        "h --from h/H:189",
        "h --reverse --to h/H:189",
        "day --from 2026-03-1 --to 2026-03-2",
        "day --from 2026-03-05 --to 2026-03-20",
    ] {
        assert_eq!(case.sh_ok(&format!("boltfs ls db {range}")).stderr, "", "{range}");
    }
}

// Proves N9.
#[test]
fn name_warns_if_it_cuts_a_binary_key() {
    let case = Case::with(|_| {});
    let cut = case.sh_ok("boltfs value --int 10 | boltfs name");
    let whole = case.sh_ok(&format!("boltfs value --int 10 | {}", cut.advice("pipe it to")));
    assert_eq!(whole.text(), "0x000000000000000a\n");
    assert_eq!(case.sh_ok("boltfs value --int 4 | boltfs name; seq 2 | boltfs name").stderr, "");
}

// Proves U353.
#[test]
fn the_binary_twin_of_a_text_key_gets_a_hint_once() {
    let case = with_keys("quota/1001");
    for (name, has_hint) in [("1001", true), ("1001", false), ("1002", false)] {
        let output =
            case.sh_ok(&format!("echo 5 | boltfs put --int --exact --strict db quota/{name}"));
        assert_eq!(output.stderr.contains("quota/%3100"), has_hint, "{output}");
    }
    assert_eq!(case.sh_ok("boltfs cat --int --exact db quota/%31001").text(), "x");
}

// Proves V17.
#[test]
fn a_backup_with_the_sequence_0_is_loaded_into_an_emptied_bucket() {
    let case = with_keys("relations/0x0000000000000003");
    case.sh_ok("boltfs sequence --force db relations 0");
    let before = case.content();
    case.sh_ok(
        "boltfs dump db >backup; boltfs rm --glob db 'relations/*'; cp db emptied
         boltfs dump emptied | boltfs load db; cmp db emptied
         grep -v sequence backup | boltfs load --strict emptied
         test $(boltfs sequence emptied relations) = 3
         boltfs load --strict db backup",
    );
    before.assert_same(&case.content(), "the restored database");
}
