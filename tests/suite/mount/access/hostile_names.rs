//! Keys and values are untrusted: no key leads out of the mount, and no output of boltfs contains
//! their terminal control sequences.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use crate::common::case::Case;
use crate::common::environment::commit_unsafe_edits;
use crate::common::process::Output;
use crate::common::{Node, Options, Oracle, Tree};

/// Keys that would be dangerous as unescaped file names.
const KEYS: [&[u8]; 22] = [
    b"..",
    b".",
    b"../../etc/passwd",
    b"a/../../etc",
    b"/etc/passwd",
    b"/",
    b"//",
    b"nul\0nul",
    b"\0",
    b"\x1b[2J",
    b"\x1b]0;title\x07",
    b"line\nline",
    b"\r",
    b"\x08\x08",
    b"\x7f",
    b"\xc2\x9b2J",
    b"\x9b2J",
    b"\xff\xfe",
    b".boltfs",
    b"%2F..",
    b"-rf",
    b"0x2e2e",
];

/// Returns a database with all [`KEYS`] as top-level buckets and as keys in each. The values
/// contain control sequences too.
fn hostile_content() -> Tree {
    let mut bucket = Tree::default();
    for key in KEYS {
        let value = [b"\x1b[2J\x1b]0;owned\x07 ".as_slice(), key].concat();
        bucket.nodes.insert(key.to_vec(), Node::Value(value));
    }
    let json = "{\"a\":\"\\u001b[2J\",\"n\":9223940723929199765,\"\u{7f}\u{9b}2J\":1}";
    bucket.nodes.insert(b"json".to_vec(), Node::Value(json.into()));
    // Add enough keys that the bucket is not inline.
    for n in 0..200 {
        let key = format!("\x1b[2J{n:03}").into_bytes();
        bucket.nodes.insert(key, Node::Value(vec![b'v'; 60]));
    }
    let mut tree = Tree::default();
    for key in KEYS {
        tree.nodes.insert(key.to_vec(), Node::Bucket(bucket.clone()));
    }
    tree
}

fn case() -> Case {
    Case::with(|db| {
        Oracle::shared().create(db, &hostile_content(), Options::default()).unwrap();
    })
}

fn is_terminal_control(c: char) -> bool {
    c.is_control() && !matches!(c, '\n' | '\t')
}

/// Returns the keys at each of the `depth` levels below `dir`. Asserts that every file name is a
/// single, harmless path component.
fn keys_by_level(dir: &Path, depth: usize) -> Vec<BTreeSet<String>> {
    let mut found = vec![BTreeSet::new(); depth];
    for entry in fs::read_dir(dir).unwrap() {
        let entry = entry.unwrap();
        let name = entry.file_name().into_string().expect("a name is text");
        assert!(!name.contains(['/', '\0']) && !name.contains(is_terminal_control), "{name:?}");
        assert!(name != "." && name != "..", "{name:?}");
        let path = entry.path();
        let mut key = [0; 1000];
        let len = rustix::fs::getxattr(&path, "user.bbolt.key", &mut key).unwrap();
        let key = String::from_utf8(key[..len].to_vec()).unwrap();
        assert!(found[0].insert(key), "{name:?} is listed twice");
        let found_by_name = fs::symlink_metadata(dir.join(&name)).unwrap();
        assert_eq!(found_by_name.file_type(), entry.file_type().unwrap());
        if found_by_name.is_dir() {
            let below = keys_by_level(&path, depth - 1);
            for (all, new) in found[1..].iter_mut().zip(below) {
                assert!(all.is_empty() || *all == new, "{name:?} differs from its siblings");
                *all = new;
            }
        }
    }
    found
}

// Proves S6.
#[test]
#[ignore = "slow: scripts/test --all"]
fn no_name_leads_out_of_the_mount() {
    let case = case();
    case.sh_ok(
        "
        echo mine > passwd
        mkdir etc
        echo mine > etc/passwd
        mkdir out
        boltfs db mnt
    ",
    );
    let found = keys_by_level(&case.join("mnt"), 2);
    let hex = |key: &[u8]| key.iter().map(|b| format!("{b:02x}")).collect::<String>();
    assert_eq!(found[0], KEYS.map(hex).into());
    let all: BTreeSet<String> = match &hostile_content().nodes[KEYS[0]] {
        Node::Bucket(bucket) => bucket.nodes.keys().map(|key| hex(key)).collect(),
        Node::Value(_) => unreachable!("it is a bucket"),
    };
    assert_eq!(found[1], all);
    // Copy and delete with the usual tools and options.
    let output = case.sh("
        cp -a mnt/. out/cp
        tar -C mnt -cf t .
        mkdir out/tar
        tar -C out/tar -xf t
        rsync -a mnt/ out/rsync
        diff -r out/cp mnt
        diff -r out/tar mnt
        diff -r out/rsync mnt
        cd mnt
        rm -rf -- * ..?*
        ls -A
        cd ..
        cat passwd etc/passwd
        ls -A
    ");
    assert_eq!(
        output.expect_success().text(),
        "mine\nmine\ndb\ndb.boltfs-journal\netc\nmnt\nout\npasswd\nt\n"
    );
    case.boltfs(&["umount", "--no-strict", "mnt"]).expect_success();
    assert!(case.content().nodes.is_empty());
}

/// Asserts that the output has no control characters, and contains `expected`.
#[track_caller]
fn assert_harmless(output: &Output, expected: &str) {
    for text in [&output.text(), &output.stderr] {
        assert!(!text.contains(is_terminal_control), "{text:?}");
    }
    let printed = format!("{}{}", output.text(), output.stderr);
    assert!(printed.contains(expected), "{expected}: {output}");
}

/// The file name of the key that would clear the screen.
const CLEAR: &str = "0x1b5b324a";

// Proves S6.
#[test]
#[ignore = "slow: scripts/test --all"]
fn pending_changes_do_not_control_the_terminal() {
    commit_unsafe_edits();
    let case = case();
    case.sh_ok(&format!(
        r#"
        boltfs db mnt
        cd mnt/{CLEAR}
        rm {CLEAR}
        printf '{{"a": "\e[2J", "n": 9223940723929200000}}' > json
        echo $'\e[2J' > '%2F'
        echo $'\e[2J' > .$'\302\240'.swp
        mv '../%1B]0;title%07' ../moved
        rmdir ../0xc29b324a 2> /dev/null || true
        "#
    ));
    for line in [
        "cat mnt/.boltfs/pending",
        "boltfs status mnt",
        "boltfs status || true",
        "boltfs diff mnt || true",
        "boltfs journal db.boltfs-journal",
        "ls -lR mnt",
        "boltfs db 2>&1 || true; boltfs --recover db mnt 2>&1 || true; ls mnt",
    ] {
        assert_harmless(&case.sh_ok(line), "0x1b");
    }
    // The prompt about an existing journal summarizes its edits.
    let daemon = case.daemon().to_string();
    crate::common::case::signal("KILL", &daemon);
    case.await_unlocked();
    let asked = case.sh("boltfs umount mnt || true; boltfs db mnt").expect_failure();
    assert_harmless(&asked, "\n  %1B]0;title%07\n");
    let mut report = case.sh_ok("boltfs --recover db mnt; boltfs umount mnt");
    assert_harmless(&report, "1 key added");
    assert_harmless(&report, "json: was JSON and is not any more");
    // The control file echoes an unknown command.
    report = case.sh(r"
        boltfs -f db mnt 2> msgs &
        until [ -e mnt/.boltfs ]; do sleep 0.05; done
        printf 'x\e[2J\n\r\302\2332J' > mnt/.boltfs/control || true
        cat mnt/.boltfs/control
        boltfs umount mnt
        wait
        cat msgs
    ");
    assert_harmless(&report, "unknown command \"x\\u{1b}[2J");
}

/// Reports of corruption name the bucket: in `check`, at the mount, and on access.
// Proves S6.
#[test]
fn reports_of_damage_do_not_control_the_terminal() {
    let case = case();
    let mut bytes = fs::read(case.db()).unwrap();
    let mut broken = 0;
    for page in bytes.chunks_mut(4096).skip(4) {
        let has_hostile_keys = page.windows(5).any(|w| w == b"\x1b[2J1");
        // Clear the flags of leaf pages only.
        if has_hostile_keys && page[8..10] == [2, 0] {
            page[8..10].copy_from_slice(&[0, 0]);
            broken += 1;
        }
    }
    assert!(broken > 3, "{broken} pages broken");
    fs::write(case.db(), bytes).unwrap();
    assert_harmless(&case.sh("boltfs check db || true"), "%1B[2J");
    assert_harmless(&case.sh("boltfs check -v db || true"), CLEAR);
    let output = case.sh("
        boltfs -f db mnt 2> msgs &
        until [ -e mnt/.boltfs ]; do sleep 0.05; done
        ls -R mnt > /dev/null 2>&1 || true
        boltfs status mnt
        cat mnt/.boltfs/damage
        boltfs umount mnt
        wait
        cat msgs
    ");
    assert_harmless(&output, "  damage: bucket ");
    assert_harmless(&output, "of this bucket cannot be read\nbucket ");
    assert_harmless(&output, CLEAR);
}

/// The names of files and processes are untrusted too.
// Proves S6.
#[test]
fn names_of_processes_do_not_control_the_terminal() {
    let case = case();
    case.sh_ok(
        r"
        cp $(which sleep) $'s\e[2J\302\2332J'
        cp db $'d\e[2J\302\2332J'
        mkdir $'m\e[2J'
    ",
    );
    let shown = "s^[[2J<U+009B>2J (pid ";
    let holder = case.start("flock --no-fork db ./s$'\\e'[2J$'\\302\\233'2J 600");
    case.await_locked();
    crate::common::process::wait_until(
        "the process has its new name",
        std::time::Duration::from_secs(30),
        || fs::read(format!("/proc/{}/comm", holder.id())).is_ok_and(|comm| comm[0] == b's'),
    );
    assert_harmless(&case.boltfs(&["db", "mnt"]), shown);
    drop(holder);
    let output = case.sh_ok(
        r#"
            db=$'d\e[2J\302\2332J'
            mnt=$'m\e[2J'
            boltfs "$db" "$mnt"
            boltfs status || true
            not boltfs "$db" mnt 2>&1

            # Keep the mount busy with the renamed sleep.
            cd "$mnt"
            ../s* 600 > /dev/null 2>&1 &
            sleeper=$!
            cd ..
            until [ "$(head -c 2 /proc/$sleeper/comm)" = $'s\e' ]; do sleep 0.05; done
            not boltfs umount "$mnt" 2>&1
            kill $sleeper
            wait $sleeper || true
            boltfs umount "$mnt"
            boltfs check "$db"
        "#,
    );
    assert_harmless(&output, r"/d\x1B[2J\xC2\x9B'$'2J' is mounted on ");
    assert_harmless(&output, r"$'m\x1B[2J' is in use: s^[[2J<U+009B>2J (pid ");
    let bytes = std::ffi::OsStr::from_bytes(b"no\x1b[2J");
    let output = crate::common::process::run(case.command("boltfs").arg(bytes).arg("mnt"));
    assert_harmless(&output, r"$'no\x1B[2J' does not exist");
}
