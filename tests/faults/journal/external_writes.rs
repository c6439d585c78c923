//! Another program modifies or truncates the journal of a running mount.

use std::fs;

use crate::common::case::{Case, assert_failed};
use crate::common::environment::commit_unsafe_edits;
use crate::create_database;

/// Commands that damage the journal, each with the reason that boltfs must then give.
const DAMAGES: [(&str, &str); 2] = [
    ("truncate -s 1000 db.boltfs-journal", "the journal was truncated by another program"),
    (
        "printf harm | dd of=db.boltfs-journal bs=1 seek=5000 conv=notrunc status=none",
        "the journal was changed by another program, or its disk fails",
    ),
];

/// Drops the page cache, so that reads of written files reach the journal.
const DROP_CACHES: &str = "$as_root sh -c 'echo 1 > /proc/sys/vm/drop_caches'";

// Proves T98.
#[test]
fn lost_content_stops_the_commit_as_root() {
    for (damage, cause) in DAMAGES {
        let case = Case::with(create_database);
        let before = fs::read(case.db()).unwrap();
        let output = case.sh_ok(&format!(
            r"boltfs db mnt
                  echo short > mnt/b/k
                  head -c 10000 /dev/zero | tr '\0' x > mnt/b/long
                  {damage}
                  {DROP_CACHES}
                  not cat mnt/b/long > read 2> error
                  cat error
                  cat mnt/b/k
                  not cat mnt/.boltfs/pending 2> /dev/null
                  not bash -c 'echo commit > mnt/.boltfs/control'
                  cat mnt/.boltfs/control"
        ));
        let text = output.text();
        let lines: Vec<_> = text.splitn(3, '\n').collect();
        let [read_error, short, refusal] = lines[..] else {
            panic!("{damage}: {text}");
        };
        assert_eq!(read_error, "cat: mnt/b/long: Input/output error", "{damage}");
        assert_eq!(short, "short", "{damage}");
        assert!(refusal.starts_with("NOT COMMITTED: "), "{damage}: {refusal}");
        let unchanged = format!("{} is as it was", case.db().display());
        for part in ["b/long", cause, &unchanged, ".boltfs/base", "still pending"] {
            assert!(refusal.contains(part), "{damage}: {refusal}");
        }
        assert!(fs::read(case.db()).unwrap() == before, "{damage}");
        case.sh_ok("head -c 20000 /dev/zero | tr '\\0' y > mnt/b/long; boltfs umount mnt");
        assert_eq!(case.value("b", "k").as_deref(), Some("short"));
        assert_eq!(case.value("b", "long"), Some("y".repeat(20_000)), "{damage}");
        assert_eq!(case.sh("ls -A | grep journal || true").text(), "", "{damage}");
    }
}

// Proves T84, T98.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_journal_damaged_at_the_end_is_kept() {
    commit_unsafe_edits();
    for (damage, _) in DAMAGES {
        let case = Case::with(create_database);
        let before = fs::read(case.db()).unwrap();
        case.sh_ok(&format!(
            r"boltfs db mnt
              echo first > mnt/b/first
              head -c 10000 /dev/zero | tr '\0' x > mnt/b/k
              cp mnt/b/k mnt/b/long
              for n in $(seq 100); do
                  echo $n > mnt/b/$n
              done
              {damage}"
        ));
        let ended = case.boltfs(&["umount", "mnt"]);
        let journal = format!("{}.boltfs-journal", case.db().display());
        assert_failed(
            &ended,
            1,
            "boltfs: error: NOT COMMITTED: cannot read what was written to b/k back from the journal: ",
        );
        // The truncation removes the content of both keys.
        let lost = if damage.starts_with("truncate") { "b/k, b/long" } else { "b/k" };
        for part in [
            format!("warning: the content written to {lost} is lost"),
            format!("in place of {}", case.db().display()),
            format!("boltfs journal {journal}\n"),
            "--recover".to_owned(),
        ] {
            assert_failed(&ended, 1, &part);
        }
        assert!(fs::read(case.db()).unwrap() == before, "{damage}");
        // The rescued file also has the edits that follow the damage.
        case.sh_ok(
            "mkdir rescued
             boltfs -r db.rescued-* rescued
             cat rescued/b/first > all
             for n in $(seq 100); do
                 cat rescued/b/$n >> all
             done
             { echo first; seq 100; } | cmp - all
             cat rescued/b/k > k
             ls rescued/b > names
             boltfs umount rescued",
        );
        assert_eq!(fs::read(case.join("k")).unwrap(), b"value", "{damage}");
        let names = fs::read_to_string(case.join("names")).unwrap();
        let has_long = names.lines().any(|name| name == "long");
        assert_eq!(has_long, lost == "b/k", "{damage}: {names}");

        case.sh_ok(
            "boltfs --recover db mnt
             cat mnt/.boltfs/pending > was
             boltfs umount mnt",
        );
        assert_eq!(case.value("b", "first").as_deref(), Some("first\n"), "{damage}");
    }
}

/// A rewritten key is not lost, but a new mount can no longer replay the whole journal.
// Proves T84.
#[test]
fn edits_after_lost_content_are_not_safe() {
    let (damage, _) = DAMAGES[1];
    let case = Case::with(create_database);
    case.sh_ok(&format!(
        r"boltfs db mnt
          head -c 10000 /dev/zero | tr '\0' x > mnt/b/long
          {damage}
          head -c 20000 /dev/zero | tr '\0' y > mnt/b/long
          echo behind > mnt/b/k
          touch db"
    ));
    let ended = case.boltfs(&["umount", "mnt"]);
    assert_failed(&ended, 1, "NOT COMMITTED: another program wrote to ");
    let replace = format!("in place of {}", case.db().display());
    for part in ["plus your edits\n", &replace, "journal is also kept"] {
        assert_failed(&ended, 1, part);
    }
    case.sh_ok("mv db.rescued-* db");
    assert_eq!(case.value("b", "k").as_deref(), Some("behind"));
    assert_eq!(case.value("b", "long"), Some("y".repeat(20_000)));
}

/// Neither repeated reads nor reads of `pending` repeat the warning.
// Proves T98.
#[test]
#[ignore = "slow: scripts/test --all"]
fn each_lost_key_is_named_once_as_root() {
    for (damage, cause) in DAMAGES {
        let case = Case::with(create_database);
        let output = case.sh(&format!(
            r"boltfs -f db mnt 2> log &
              until mountpoint -q mnt; do kill -0 $!; sleep 0.01; done
              echo short > mnt/b/k
              for key in one two; do
                  head -c 10000 /dev/zero | tr '\0' x > mnt/b/$key
              done
              truncate -s 16000 db.boltfs-journal
              {damage}
              {DROP_CACHES}
              for n in 1 2 3; do
                  for key in one two; do
                      not cat mnt/b/$key
                  done
                  cat mnt/.boltfs/pending || true
              done 2> tried
              for key in one two; do
                  echo again > mnt/b/$key
              done
              boltfs status mnt > status
              boltfs umount mnt
              wait
              grep -c lost status || true"
        ));
        let second = "the journal was truncated by another program";
        assert_eq!(output.expect_success().text(), "0\n", "{damage}: status reports a loss");
        let log = fs::read_to_string(case.join("log")).unwrap();
        let errors: Vec<_> =
            log.split("boltfs: ").filter(|message| message.contains("the data written")).collect();
        let [one, two] = errors[..] else {
            panic!("{damage}: {log}");
        };
        for (error, key, reason) in [(one, "b/one", cause), (two, "b/two", second)] {
            for part in [key, reason, "nothing is committed", ".boltfs/base"] {
                assert!(error.contains(part), "{damage}: {error}");
            }
        }
        assert_eq!(case.value("b", "two").as_deref(), Some("again\n"));
    }
}

// Proves T98.
#[test]
fn lost_content_can_be_discarded() {
    for (damage, _) in DAMAGES {
        let case = Case::with(create_database);
        let output = case.sh_ok(&format!(
            r"boltfs db mnt
                  head -c 10000 /dev/zero | tr '\0' x > mnt/b/k
                  {damage}
                  echo discard > mnt/.boltfs/control
                  cat mnt/.boltfs/control mnt/b/k
                  boltfs umount mnt"
        ));
        assert_eq!(output.text(), "discarded all changes\nvalue", "{damage}");
        assert_eq!(case.value("b", "k").as_deref(), Some("value"), "{damage}");
    }
}
