//! A refusal is complete, and the option that it advises passes only what it has shown.

use std::fs;
use std::path::Path;

use crate::common::case::{Case, assert_failed};
use crate::common::oracle::Oracle;
use crate::common::process::Output;
use crate::common::rng::seeded;

const FUNCTIONS: &str = include_str!("consent.sh");

/// The mistakes of [`FUNCTIONS`]. Each has a bucket of that name.
const MISTAKES: [&str; 11] = [
    "emptied",
    "json",
    "quoted",
    "rounded",
    "leftover",
    "ids",
    "format",
    "compressed",
    "resized",
    "replaced",
    NEEDS_FORCE,
];
const NEEDS_FORCE: &str = "guessed";

/// Returns a case whose database has the buckets of `mistakes`.
fn case_for(mistakes: &[&str]) -> Case {
    let case = Case::with(|_| {});
    fs::write(case.join("functions"), FUNCTIONS).unwrap();
    case.sh_ok(&format!("source functions; create {}", mistakes.join(" ")));
    case
}

/// Runs a command that makes the `mistakes`, each in a number of keys, with the `options` of boltfs.
fn make(case: &Case, options: &str, mistakes: &[(&str, usize)]) -> Output {
    let words: Vec<_> = mistakes.iter().map(|(name, count)| format!("{name} {count}")).collect();
    let script = format!("source functions; make {}", words.join(" "));
    case.sh(&format!("boltfs --values all {options} db mnt -- bash -ec '{script}'"))
}

/// Returns the number of edits in `bucket` that `refusal` names or counts.
fn count_shown(refusal: &str, bucket: &str) -> usize {
    let mut shown = 0;
    let mut is_in_bucket = false;
    for line in refusal.lines().filter_map(|line| line.strip_prefix("  ")) {
        if let Some((path, _)) = line.split_once(": ").filter(|(path, _)| path.contains('/')) {
            is_in_bucket = path.starts_with(&format!("{bucket}/"));
            shown += usize::from(is_in_bucket);
        } else if let Some(rest) = line.strip_prefix("and ").filter(|_| is_in_bucket) {
            shown += rest.split(' ').next().unwrap().parse::<usize>().unwrap();
        }
    }
    shown
}

// Proves V1750, V1751.
#[test]
#[ignore = "slow: scripts/test --all"]
fn the_advised_option_commits_nothing_that_the_refusal_has_not_shown() {
    seeded(0x1750, 100, |_, rng| {
        let mut unused = MISTAKES.to_vec();
        let [first, second, later] = [(); 3].map(|()| unused.remove(rng.below(unused.len())));
        let mistakes = [first, second].map(|name| (name, *rng.pick(&[1, 2, 13])));
        let case = case_for(&[first, second, later]);
        let before = case.content();

        let mode = if rng.one_in(2) { "--dry-run" } else { "" };
        let refusal = make(&case, mode, &mistakes).expect_failure().stderr;
        for (name, count) in mistakes {
            assert_eq!(count_shown(&refusal, name), count, "{name}: {refusal}");
        }
        let options = if [first, second].contains(&NEEDS_FORCE) {
            assert!(refusal.contains("--force would override all"), "{refusal}");
            "--force"
        } else {
            let hint = refusal.lines().find_map(|line| line.split_once("give boltfs "));
            let (_, options) = hint.expect(&refusal);
            let with_another = [&mistakes[..], &[(later, 1)]].concat();
            let again = make(&case, options, &with_another).expect_failure().stderr;
            let shown = [first, second, later].map(|name| count_shown(&again, name));
            assert_eq!(shown, [0, 0, 1], "{again}");
            options
        };
        before.assert_same(&case.content(), "after the refusals");

        make(&case, options, &mistakes).expect_success();
        let edits = before.edits_to(&case.content());
        assert_eq!(
            edits.len(),
            mistakes.iter().map(|(_, count)| count).sum::<usize>(),
            "{edits:?}"
        );
    });
}

// Proves V1751.
#[test]
fn allow_covers_whole_names_on_every_route() {
    let case = case_for(&["emptied"]);
    case.sh_ok(
        "cp db original
         empty() { cp original db; : >empty; \"$@\"; test -z \"$(boltfs cat db emptied/k1)\"; }
         not boltfs put --allow emptied/k1 db emptied/k10 /dev/null
         for everything in '' /; do not 2 boltfs put --allow \"$everything\" db emptied/k1 /dev/null; done
         cmp db original

         empty boltfs put --strict --allow unused --allow /emptied/ db emptied/k1 empty
         empty boltfs -o allow=emptied/k1 db mnt -- cp empty mnt/emptied/k1
         empty boltfs db mnt -- sh -ec ': >mnt/emptied/k1; boltfs commit --allow emptied/k1 mnt'
         empty boltfs db mnt -- sh -ec ': >mnt/emptied/k1; echo commit --allow emptied >mnt/.boltfs/control'
         empty bash -ec 'boltfs db mnt; : >mnt/emptied/k1; boltfs umount --allow emptied/k1 mnt'
         empty bash -ec 'boltfs export db files; : >files/emptied/k1; boltfs apply --allow emptied files'",
    );
}

// Proves V1751.
#[test]
fn allow_says_what_it_does_not_cover() {
    let case = case_for(&["emptied", NEEDS_FORCE]);
    let options = "--allow emptied --allow guessed";
    assert_failed(&make(&case, options, &[(NEEDS_FORCE, 1)]), 125, "that needs --force");
    let delete_all = format!("boltfs {options} db mnt -- rm -r mnt/emptied mnt/guessed");
    assert_failed(&case.sh(&delete_all), 125, "that has no path");
}

// Proves V1750.
#[test]
fn what_a_failed_inspection_has_found_is_refused() {
    let case = case_for(&["emptied"]);
    // The leaf of the second edit is destroyed after that edit.
    let output = case.sh(
        r#"source functions
        for number in {1..200}; do line last/k$number '"text":"marker marker marker"'; done | boltfs load db
        boltfs db mnt
        : >mnt/emptied/k1
        printf other >mnt/last/k1
        offset=$(grep -abo k1marker db | cut -d: -f1) size=$(getconf PAGESIZE)
        touch -r db time
        dd if=/dev/zero of=db bs=$size seek=$((offset / size)) count=1 conv=notrunc status=none
        touch -r time db
        boltfs umount mnt"#,
    );
    for words in ["refused 1 unsafe edit", "emptied/k1", "the check for unsafe edits failed"] {
        assert_failed(&output, 1, words);
    }
}

// Proves V1752.
#[test]
fn commit_output_writes_what_a_commit_stores_and_changes_nothing() {
    let case = Case::copy_of(&Path::new(env!("CARGO_MANIFEST_DIR")).join("examples/app.db"));
    case.sh_ok(
        "cp db original
         boltfs --int db mnt
         cp mnt/posts/3 mnt/posts/9; cp mnt/posts/3 mnt/posts/4
         boltfs commit --output abandoned.db mnt
         rm mnt/posts/9 mnt/users/carol; : >mnt/users/bob
         not boltfs commit --output refused.db mnt
         not boltfs commit --output abandoned.db --allow users mnt
         not boltfs commit --output mnt/users/new --allow users mnt
         boltfs commit --output preview.db --allow users/bob mnt
         test ! -e refused.db; cmp db original
         boltfs umount --allow users/bob mnt
         test $(boltfs sequence db posts) = 4",
    );
    let preview = case.join("preview.db");
    Oracle::shared().assert_sound(&preview);
    case.content().assert_same(&Oracle::shared().dump(&preview).unwrap(), "the file of --output");
}

// Proves V1752.
#[test]
fn the_edits_of_a_killed_mount_are_recovered_after_commit_output() {
    let case = Case::new();
    case.sh_ok("boltfs db mnt; printf new >mnt/b/k; boltfs commit --output preview.db mnt");
    case.kill();
    case.sh_ok("boltfs umount mnt || true; boltfs --recover db mnt -- true");
    assert_eq!(case.value("b", "k").as_deref(), Some("new"));
}
