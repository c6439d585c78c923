//! Every command with file names that are not UTF-8, and with names of 250 bytes. Also a
//! terminal or a closed pipe as standard output.

use std::collections::BTreeSet;
use std::fs;

use crate::cli::help::listed_commands;
use crate::common::case::Case;

/// One or more scripts for each command, and for the mount. A script runs in a directory with an
/// unusual name, where `$db` is the sample, `$mnt` is an empty directory, `$keys` is an encryption
/// configuration, and `$new` and `$other` do not exist. `mounted` mounts with one edit, and
/// `edited` checks for that edit.
#[rustfmt::skip]
const SCRIPTS: &[(&str, &str)] = &[
    ("", "mounted; crash; boltfs --recover $db $mnt; boltfs umount $mnt; edited $db"),
    ("", "mounted
          crash
          mv $db $new
          boltfs --recover $new $mnt
          boltfs umount $mnt
          edited $new"),
    ("", "mounted; crash; ln $db $new; boltfs --recover $new $mnt; boltfs umount $mnt; edited $db"),
    ("", "mounted --backup $new --output $other; boltfs umount $mnt; edited $other"),
    ("", "boltfs --create $new -- sh -c 'mkdir \"$BOLTFS_MOUNT\"/b'; boltfs ls $new b"),
    ("", "boltfs -r --snapshot $db $mnt; ls $mnt/members; boltfs umount $mnt"),
    ("", "boltfs -o salvage $db $mnt; ls $mnt/members; boltfs umount $mnt"),
    ("ls", "boltfs ls -R --json $db | jq ."),
    ("cat", "boltfs cat --encryption-config $keys $db 'members/*'"),
    ("grep", "boltfs grep $db 10.0.0 members"),
    ("query", "boltfs query $db . members"),
    ("update", r#"printf 0 | boltfs put $db cluster/note; boltfs update $db '"1"' cluster/note; edited $db"#),
    ("diff", "cp $db $new; boltfs diff $db $new; mounted; boltfs diff $mnt || [ $? = 1 ]"),
    ("dump", "boltfs dump $db | jq .; boltfs dump --snapshot $db >$new"),
    ("load", r#"boltfs dump $db >$other
                boltfs load $new $other
                boltfs diff $db $new
                echo '{"path":"cluster/note","text":"1"}' | boltfs load $db
                edited $db"#),
    ("stats", "boltfs stats $db; boltfs stats --json $db | jq ."),
    ("status", "mounted; boltfs status $mnt; boltfs status --json $mnt | jq -e '.[0].journal'"),
    ("status", "boltfs export $db $new; boltfs status $new; boltfs status --json $new | jq ."),
    ("journal", "mounted; crash; boltfs journal *.boltfs-journal"),
    ("du", "boltfs du $db"),
    ("info", "boltfs info $db"),
    ("tree", "boltfs tree $db"),
    ("buckets", "boltfs buckets $db"),
    ("keys", "boltfs keys $db members"),
    ("get", "boltfs get $db cluster clusterVersion"),
    ("edit", "EDITOR='printf 1 >' boltfs edit $db cluster/note; edited $db"),
    ("put", "printf 1 >$new; boltfs put --backup $other $db cluster/note $new; edited $db"),
    ("mv", "printf 1 | boltfs put $db cluster/old
            boltfs mv --output $new $db cluster/{old,note}
            edited $new"),
    ("rm", "printf 1 | boltfs put $db cluster/note; boltfs rm $db cluster/note"),
    ("mkdir", "boltfs mkdir --no-strict $db notes"),
    ("create", "boltfs create $new; boltfs check $new"),
    ("sequence", "boltfs sequence $db cluster 7"),
    ("export", "boltfs export --etcd --encryption-config $keys $db $new; boltfs apply $new"),
    ("apply", "boltfs export $db $new; printf 1 >$new/cluster/note; boltfs apply $new; edited $db"),
    ("apply", "boltfs export $db $new
               mv $db $other
               boltfs apply --database $other $new
               printf 1 >$new/cluster/note
               boltfs apply $new
               edited $other"),
    ("commit", "mounted; boltfs commit $mnt; boltfs umount --discard $mnt; edited $db"),
    ("discard", "mounted; boltfs discard $mnt; [ ! -e $mnt/cluster/note ]"),
    ("discard", "mounted; crash; boltfs discard $db; boltfs rm $db cluster/clusterVersion"),
    ("undo", r#"printf 1 | boltfs put $db cluster/note
                boltfs undo $db
                eval "$(boltfs undo $db 2>&1 | sed -n 's/.*to undo them: //p')"
                not boltfs cat $db cluster/note"#),
    ("umount", "mounted; boltfs umount $mnt; edited $db"),
    ("check", "boltfs check $db; boltfs check --json $db | jq ."),
    ("repair", "boltfs repair --backup $new $db"),
    ("salvage", "boltfs salvage $db $new --report $other; jq . <$other; boltfs check $new"),
    ("snapshot", "boltfs snapshot $db $new; boltfs check $new"),
    ("compact", "boltfs compact $db $new; boltfs compact --in-place $db"),
    ("wipe", "boltfs wipe $db"),
    ("redact", "boltfs redact $db $new; boltfs check $new"),
    ("etcd status", "boltfs etcd status $db; boltfs etcd status --json $db | jq ."),
    ("etcd get", "boltfs etcd get $db cm/app -n shop"),
    ("etcd log", "boltfs etcd log $db"),
    ("etcd put", "boltfs etcd get $db cm/app -n shop | sed s/0.99/0.11/ >$new
                  boltfs etcd put $db $new"),
    ("etcd undelete", "cp $db $new; boltfs etcd undelete $db cm/notes --from $new"),
    ("etcd compact", "boltfs etcd compact $db --output $new; boltfs check $new"),
    ("etcd restore", "for run in 1 2; do boltfs etcd restore $db $new --name control-plane-1; done
                      printf 1 | boltfs put $new cluster/note; edited $new"),
    ("etcd shell", "boltfs etcd shell $db -- true"),
    ("etcd du", "boltfs etcd du $db; boltfs etcd du --json $db | jq ."),
    ("etcd decode", "boltfs etcd get $db -o raw cm/app -n shop >$new; boltfs etcd decode $new"),
    ("etcd encode", "boltfs etcd get $db cm/app -n shop >$new; boltfs etcd encode $new >$other"),
    ("name", "boltfs name $db"),
    ("key", "boltfs key a%2Fb"),
    ("value", "boltfs value --int 1"),
    ("generate", "boltfs generate man"),
];

/// Runs all scripts with file names that consist of the bash word `stem` and one more letter.
/// `wrap` adds redirections to a script.
fn run_all(stem: &str, wrap: fn(&str) -> String) {
    let examples = concat!(env!("CARGO_MANIFEST_DIR"), "/examples");
    let mut failures = Vec::new();
    for (_, script) in SCRIPTS {
        let wrapped = wrap(script);
        let output = Case::with(|_| ()).sh(&format!(
            r#"s={stem}
               mkdir $s
               cd $s
               db=${{s}}d mnt=${{s}}m new=${{s}}n other=${{s}}o keys=${{s}}k
               cp '{examples}/cluster.db' $db
               cp '{examples}/encryption.yaml' $keys
               mkdir $mnt
               trap 'boltfs umount --discard $mnt 2>/dev/null || true' EXIT
               mounted() {{ boltfs "$@" $db $mnt; printf 1 >$mnt/cluster/note; }}
               crash() {{
                   kill -9 $(jq .pid <$mnt/.boltfs/info)
                   flock $db true
                   fusermount3 -u $mnt
               }}
               edited() {{ [ "$(boltfs cat $1 cluster/note)" = 1 ]; }}
               {wrapped}"#
        ));
        if !output.is_success() {
            failures.push(format!("{script}: {output}"));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
}

fn discard_stdout(script: &str) -> String {
    format!("{{ {script}; }} >/dev/null")
}

#[test]
fn every_command_has_a_script() {
    let named: BTreeSet<_> = SCRIPTS
        .iter()
        .filter(|(command, _)| !command.is_empty())
        .map(|(command, _)| command.to_string())
        .collect();
    assert_eq!(named, listed_commands());
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn every_command_takes_paths_that_are_not_utf8() {
    run_all("$'caf\\xe9'", discard_stdout);
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn every_command_takes_names_of_250_bytes() {
    run_all(&"n".repeat(249), discard_stdout);
}

// Proves S6.
#[test]
#[ignore = "slow: scripts/test --all"]
fn no_escape_sequence_of_the_data_reaches_a_terminal() {
    let case = Case::new();
    fs::write(case.join("value"), "\x1b[2Jy").unwrap();
    fs::write(case.join("long"), "é".repeat(1 << 20) + "\x1b[2J").unwrap();
    case.sh_ok("boltfs put db b/0x1b5b324a value; boltfs put db b/long long");
    for (line, status) in [
        ("etcd decode value", 1),
        ("key 0x1b5b324a", 1),
        ("key %1B[2Jtexts", 1),
        ("value --int 458961482 --bytes 4", 1),
        ("cat --raw db b/0x1b5b324a", 1),
        ("cat --raw db b/long", 1),
        ("cat db b/0x1b5b324a", 0),
        ("cat db b/long", 0),
    ] {
        let output = case.sh(&format!("script -qec 'boltfs {line}' /dev/null </dev/null"));
        assert_eq!(output.code(), Some(status), "{output}");
        assert!(!output.text().contains("\x1b[2J"), "{line}");
        let piped = case.sh_ok(&format!("boltfs {line}"));
        assert!(piped.text().contains("\x1b[2J"), "{line}");
    }
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn no_command_complains_of_a_closed_pipe() {
    run_all("plain", |script| {
        format!(
            "mkfifo ../pipe
             # Descriptor 3 is a pipe whose only reader is closed.
             exec 4<>../pipe 3>../pipe 4<&-
             rm ../pipe
             # The script succeeds, or ends with the status of SIGPIPE.
             {{ {script}; }} >&3 2>../msgs || [ $? = 141 ]
             not grep -E 'Broken pipe|cannot write|panicked' ../msgs >&2"
        )
    });
}
