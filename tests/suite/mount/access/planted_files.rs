//! Another user plants files and links under predictable names in a world-writable directory.
//! boltfs must neither write to them nor trust them.

use crate::common::case::Case;
use crate::common::process::{Output, needs_root};
use crate::mount::access::{case, run_script};

/// Defines `plant KIND NAME`, which plants a file, and `untouched`, which fails if the target of a
/// planted link has changed.
const PLANT: &str = r#"
mkdir -m 1777 open
echo victim > victim
chmod 600 victim
stat -c %a:%s:%Y:%u:%g victim > was
plant() {
    case $1 in
        dangling) nobody ln -s "$PWD/open/nowhere" $2 ;;
        link) nobody ln -s "$PWD/victim" $2 ;;
        hard) ln victim $2 ;;
        file) nobody cp orig-for-all $2 ;;
        fifo) nobody mkfifo -m 666 $2 ;;
        socket) nobody python3 -c 'import socket, sys
socket.socket(socket.AF_UNIX).bind(sys.argv[1])' $2 ;;
        directory) nobody mkdir $2 ;;
    esac
}
untouched() {
    not [ -e open/nowhere ]; [ "$(cat victim)" = victim ]
    stat -c %a:%s:%Y:%u:%g victim | cmp - was
}
cp orig orig-for-all; chmod 644 orig-for-all
fresh() {
    rm -rf open/* open/.db*
    cp "${1:-orig}" open/db
    chmod 600 open/db
}
"#;

const KINDS: [&str; 7] = ["dangling", "link", "hard", "file", "fifo", "socket", "directory"];

/// Runs a bash script after [`PLANT`] in a new directory, with `$kind` set to `kind`.
#[track_caller]
fn run_with_plant(kind: &str, lines: &str) -> Output {
    run_script(&case(), &format!("kind={kind}\n{PLANT}{lines}"))
}

const SNAPSHOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures/etcd-snapshot.db");

// Proves S4.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_planted_journal_is_left_alone_as_root() {
    needs_root!();
    for kind in KINDS {
        let output = run_with_plant(
            kind,
            r#"
            fresh
            plant $kind open/db.boltfs-journal
            ls -lR open > listed
            for option in '' --recover --discard; do
                not boltfs $option open/db mnt 2>&1
            done
            boltfs -r open/db mnt 2> looked
            cat mnt/b/k > /dev/null
            boltfs umount mnt
            grep -q 'uncommitted edits' looked
            ls -lR open | cmp - listed
            untouched
            # If it is planted before the first edit, edits stay in memory and are committed.
            fresh
            boltfs open/db mnt
            plant $kind open/db.boltfs-journal
            echo new > mnt/b/k
            grep -q '"journal": null' mnt/.boltfs/info
            boltfs umount mnt 2>&1
            ls -d open/db.boltfs-journal
            untouched
            "#,
        );
        let text = output.expect_success().text();
        let refused = "open/db.boltfs-journal is not a boltfs journal";
        assert_eq!(text.matches(refused).count(), 3, "{kind}: {text}");
        assert!(text.contains("committed transaction 3 to "), "{kind}: {text}");
        assert!(text.ends_with("\nopen/db.boltfs-journal\n"), "{kind}: {text}");
    }
}

/// Otherwise another user could have root commit arbitrary edits.
// Proves S4.
#[test]
fn a_journal_of_another_user_is_refused_as_root() {
    needs_root!();
    let case = case();
    let output = run_script(
        &case,
        "
        mkdir -m 1777 open
        cp orig open/db
        boltfs open/db mnt
        echo planted > mnt/b/k
        cp open/db.boltfs-journal journal
        boltfs umount --discard mnt 2> /dev/null
        # The arguments are the owners of the journal and of the database.
        try() {
            cp journal open/db.boltfs-journal
            chown $1 open/db.boltfs-journal
            chown $2 open/db
            boltfs --recover open/db mnt && { cat mnt/b/k; boltfs umount --discard mnt; }
            rm -f open/db.boltfs-journal
        }
        echo stranger
        try 65534 0 2> msgs
        grep -c 'is not a boltfs journal' msgs
        echo stranger
        try 65534 1 2> msgs
        grep -c 'is not a boltfs journal' msgs
        echo root
        try 0 0 2> /dev/null
        echo owner
        try 65534 65534 2> /dev/null
        ",
    );
    let text = output.expect_success().text();
    assert_eq!(text, "stranger\n1\nstranger\n1\nroot\nplanted\nowner\nplanted\n");
}

/// The commit creates the backup or output. It leaves a file that has appeared there alone, and can
/// be retried.
// Proves S4.
#[test]
#[ignore = "slow: scripts/test --all"]
fn backup_and_output_follow_no_link_as_root() {
    needs_root!();
    for kind in KINDS {
        for option in ["--backup", "--output"] {
            let lines = "
                fresh
                plant $kind open/new
                not boltfs $option open/new open/db mnt 2>&1
                rm -rf open/new
                boltfs $option open/new open/db mnt
                echo new > mnt/b/k
                plant $kind open/new
                ls -ld open/new > listed
                not bash -c 'echo commit > mnt/.boltfs/control'
                cat mnt/.boltfs/control
                ls -ld open/new | cmp - listed
                untouched
                cmp open/db orig
                rm -rf open/new
                boltfs umount mnt 2>&1
                [ -f open/new ]
                untouched
            ";
            let output = run_with_plant(kind, &format!("option={option}{lines}"));
            let text = output.expect_success().text();
            assert!(text.starts_with("boltfs: error: the "), "{kind}: {text}");
            assert!(text.contains("exists already"), "{kind}: {text}");
            assert!(text.contains("\nNOT COMMITTED: "), "{kind}: {text}");
            assert!(text.contains("File exists"), "{kind}: {text}");
            assert!(text.contains("committed transaction 3 to "), "{kind}: {text}");
        }
    }
}

/// A new file has a temporary name before it replaces the old one.
// Proves S4.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_planted_temporary_name_is_not_followed_as_root() {
    needs_root!();
    for kind in KINDS {
        let plant = "plant $kind open/.db.boltfs-new";
        let mount = "boltfs open/db mnt 2> /dev/null";
        for [first, then] in [[plant, mount], [mount, plant]] {
            let lines = "
                mkdir mnt/new
                status=0
                boltfs umount mnt 2>&1 || status=$?
                if [ $status != 0 ]; then
                    echo $status
                    rm -r open/.db.boltfs-new
                    boltfs --recover open/db mnt
                    boltfs umount mnt
                fi
                untouched
                ls -A open
                stat -c %a open/db
                boltfs check open/db > /dev/null
            ";
            let output =
                run_with_plant(kind, &format!("fresh '{SNAPSHOT}'; {first}; {then}{lines}"))
                    .expect_success();
            let text = output.text();
            assert!(text.ends_with("\ndb\n600\n"), "{kind}: {output}");
            if kind == "directory" {
                let obstacle = "open/.db.boltfs-new is in the way: Is a directory";
                assert!(text.contains(obstacle) && text.contains("\n1\n"), "{kind}: {output}");
                assert!(text.contains("your edits are safe in "), "{kind}: {output}");
            } else {
                assert!(text.contains("boltfs: committed transaction"), "{kind}: {output}");
            }
        }
    }
}

// Proves S4.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_rescue_file_avoids_a_planted_name_as_root() {
    needs_root!();
    for kind in KINDS {
        let output = run_with_plant(
            kind,
            "
            fresh
            mkdir -m 700 tmp
            export TMPDIR=$PWD/tmp
            boltfs open/db mnt
            echo new > mnt/b/k
            pid=$(jq .pid mnt/.boltfs/info)
            plant $kind open/db.rescued-$pid
            mv open/db open/old
            not boltfs umount mnt 2>&1
            untouched
            stat -c '%a %n' tmp/*/*
            ",
        )
        .expect_success();
        let text = output.text();
        assert!(text.contains("/tmp/boltfs-rescue-"), "{kind}: {output}");
        assert!(text.contains("\n600 tmp/boltfs-rescue-"), "{kind}: {output}");
    }
}

#[test]
fn a_rescue_file_in_the_temporary_directory_is_private_as_root() {
    needs_root!();
    let case = Case::new();
    case.sh_ok(
        r#"mkdir -m 700 private; mkdir -m 1777 tmp; export TMPDIR=$PWD/tmp
           install -m 644 db private; boltfs private/db mnt; printf new >mnt/b/k
           rm -r private; not boltfs umount mnt
           [ $(stat -c %a tmp/*/db.rescued-*) = 644 ]
           not 2 setpriv --reuid=65534 --regid=65534 --clear-groups grep -rqs new tmp
           mv tmp/*/db.rescued-* db"#,
    );
    assert_eq!(case.value("b", "k").as_deref(), Some("new"));
}

// Proves S4.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_new_database_follows_no_link_as_root() {
    needs_root!();
    for kind in KINDS {
        let output = run_with_plant(
            kind,
            "
            plant $kind open/new
            ls -ld open/* > listed
            not boltfs --create open/new mnt 2>&1
            untouched
            ls -ld open/* | cmp - listed
            rm -rf open/new
            umask 000
            boltfs --create open/new mnt
            boltfs umount mnt 2> /dev/null
            stat -c %a open/new
            ",
        );
        let text = output.expect_success().text();
        assert!(text.contains("without --create"), "{kind}: {text}");
        assert!(text.ends_with("\n600\n"), "{kind}: {text}");
    }
}
