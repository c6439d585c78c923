//! The errors and warnings of commands without a mount are accurate, and their advice is safe.

use std::fs;

use boltfs::bolt::meta::{META_LEN, Metas};
use boltfs::bolt::page::HEADER;

use crate::common::case::{Case, assert_failed};
use crate::common::commands::LIST_COMMANDS;

/// Adds the bucket `users`, with the IDs 1 to 3 and the sequence 20.
fn case_with_users() -> Case {
    let case = Case::new();
    case.sh_ok(
        "for id in 1 2 3; do
             printf old | boltfs put -p db users/$(boltfs name --int $id)
         done
         boltfs sequence db users 20",
    );
    case
}

#[test]
fn cat_reports_a_bucket_and_prints_the_later_keys() {
    let case = Case::new();
    case.sh_ok(
        "for key in x1/a x1/m/k x1/z x2/y; do
             printf $key, | boltfs put -p db $key
         done",
    );
    let output = case.sh("boltfs cat db 'x?/*' 2>errors || echo $?; grep -c 'x1/m/ is a' errors");
    assert_eq!(output.expect_success().text(), "x1/a,x1/z,x2/y,1\n1\n");
}

// Proves V44.
#[test]
fn the_advice_for_a_decimal_id_never_overwrites_a_record() {
    let case = case_with_users();
    case.sh_ok(
        "printf new | boltfs put --no-strict db users/14 2>stderr
         boltfs mv db users/14 $(grep -o 'rename it to [^ ,]*' stderr | cut -d ' ' -f 4)
         [ $(boltfs cat db users/0x000000000000000e) = new ]",
    );
    let printed = case.sh(r#"echo '{"path":"users/2","text":"new"}' | boltfs load db"#).to_string();
    assert!(printed.contains("exists already as users/0x0000000000000002"), "{printed}");
    assert!(!printed.contains("rename it to"), "{printed}");
}

#[test]
fn sequence_shows_every_refusal_that_force_overrides() {
    let case = case_with_users();
    case.sh_ok("printf last | boltfs put -p db notes/last");
    let mut bytes = fs::read(case.db()).unwrap();
    let metas = Metas::find(&bytes).unwrap();
    let newer = usize::from(metas.current().unwrap()) * metas.page_size as usize;
    let checksum = newer + HEADER + META_LEN - size_of::<u64>();
    bytes[checksum] ^= 1;
    fs::write(case.db(), bytes).unwrap();
    let refused = case.boltfs(&["sequence", "db", "users", "3"]);
    assert_failed(&refused, 1, "give 20");
    assert_failed(&refused, 1, "may destroy");
    let forced = case.boltfs(&["sequence", "db", "users", "3", "--force"]);
    assert!(forced.expect_success().to_string().contains("the last commit may be missing"));
}

#[test]
fn the_man_page_names_every_refusal_that_force_overrides() {
    let case = Case::new();
    case.sh_ok("boltfs generate man --dir man");
    for command in ["put", "mv", "rm", "apply", "sequence"] {
        let page = fs::read_to_string(case.join(&format!("man/man1/boltfs-{command}.1"))).unwrap();
        for refusal in ["apiserver could", "meta page", "v2 store", "edits of members"] {
            assert!(page.contains(refusal), "{command}: {refusal}");
        }
    }
}

#[test]
fn messages_about_invalid_names_are_accurate() {
    let case = case_with_users();
    let long = format!("users/{}", "n".repeat(300));
    assert_failed(&case.boltfs(&["put", "db", &long, "/dev/null"]), 1, "255 bytes");
    let dots = case.boltfs(&["rm", "-n", "-r", "db", "users/.."]);
    assert_failed(&dots, 1, "has no users/..");
    assert_failed(&dots, 1, "cannot contain");
}

#[test]
fn empty_json_is_stored_without_its_newline() {
    let case = Case::new();
    let printed = case.sh("echo {} | boltfs put -p db notes/empty").to_string();
    assert!(printed.contains("without its final newline"), "{printed}");
    assert_eq!(case.value("notes", "empty").as_deref(), Some("{}"));
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn every_dry_run_has_the_short_option_unless_that_is_taken() {
    let case = Case::new();
    let mut dry_runs = 0;
    // The empty name stands for a mount.
    for name in case.sh_ok(LIST_COMMANDS).text().lines().chain([""]) {
        let help = case.sh_ok(&format!("boltfs {name} --help")).text();
        let has_option = |start| help.lines().any(|line| line.trim().starts_with(start));
        dry_runs += usize::from(has_option("-n, --dry-run") || help.contains("-n/--dry-run"));
        let has_only_long_form = has_option("--dry-run") || help.contains(", --dry-run,");
        assert!(!has_only_long_form || has_option("-n, "), "{name}");
    }
    assert!(dry_runs >= 10, "{dry_runs}");
    let before = fs::read(case.db()).unwrap();
    case.sh_ok("boltfs wipe -n db; boltfs repair -n db");
    assert!(fs::read(case.db()).unwrap() == before);
}

#[test]
fn only_a_raft_store_with_a_hole_gets_advice_on_raft() {
    for (bucket, is_raft) in [("posts", false), ("logs", true)] {
        let case = Case::with(|_| {});
        let report = case.sh_ok(&format!(
            r#"for id in $(seq 900); do
                   printf '{{"path":"{bucket}/0x%016x","text":"entry %d."}}\n' $id $id
               done | boltfs load db
               boltfs put -p db conf/term /dev/null
               offset=$(grep -abo 'entry 450[.]' db | cut -d: -f1) size=$(getconf PAGESIZE)
               dd if=/dev/zero of=db bs=$size seek=$((offset / size)) count=1 conv=notrunc
               not boltfs salvage db saved"#
        ));
        let report = report.text() + &report.stderr;
        assert!(report.contains("missing ID"), "{report}");
        assert_eq!(report.contains("empty data directory"), is_raft, "{report}");
    }
}

#[cfg(feature = "mount")]
#[test]
fn no_hint_after_a_strict_unmount_commits_the_refused_edit() {
    for (mount, umount) in [("--strict", ""), ("", "--strict")] {
        let case = Case::new();
        case.sh_ok(&format!(
            "boltfs {mount} db mnt
             : >mnt/b/k
             not boltfs umount {umount} mnt 2>said
             sed -n 's/^hint: to [^:]*: //p' said | sed -n 1p | sh
             flock db true"
        ));
        assert_eq!(case.value("b", "k").as_deref(), Some("value"), "{mount} {umount}");
    }
}
