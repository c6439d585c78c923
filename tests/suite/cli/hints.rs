//! Hints whose commands write are run as printed, and bbolt judges the result. These are the hints
//! that no test of their own subject runs; `etcd_ops::repair::accidents::hints` has those for etcd.

use crate::common::case::Case;
#[cfg(feature = "mount")]
use crate::common::environment::commit_unsafe_edits;
use crate::common::oracle::Oracle;

const FUNCTIONS: &str = include_str!("hints.sh");

/// Runs each script on a new database. Each must leave the value `new` in `b/k`.
fn follow_each(scripts: &[&str]) {
    for script in scripts {
        let case = Case::new().with_undo_records();
        let output = case.sh(&format!("{FUNCTIONS}{script}"));
        assert!(output.is_success(), "{script}\n{output}");
        assert_eq!(case.value("b", "k").as_deref(), Some("new"), "{script}\n{output}");
    }
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn the_hints_for_an_export_commit_its_edits() {
    follow_each(&[
        "boltfs export db out 2>said; printf new >out/b/k; follow 'commit with'",
        "boltfs export db out; printf new >out/b/k
         ask boltfs status out; follow 'to commit'",
        "boltfs export db out; printf new >out/b/k; mv db moved
         ask boltfs apply out; follow 'give its path' s/DB/moved/; mv moved db",
        "boltfs export db out; printf new >out/b/k; boltfs put db b/other /dev/null
         ask boltfs apply out; follow 'to merge'; boltfs cat db b/other",
        "boltfs export db out; printf own >out/b/k; put_new
         ask boltfs apply out; follow 'export it again'; diff NEW/b/k <(printf new)",
        "boltfs export db out; printf new >out/b/k
         setfattr -n user.bbolt.sequence -v x out/b
         ask boltfs apply out; follow 'set it' s/NUMBER/7/; boltfs apply out
         test $(boltfs sequence db b) = 7",
        "put_new; add_ids; boltfs export db out; setfattr -n user.bbolt.sequence -v 1 out/ids
         ask boltfs apply out --strict; follow 'raise the sequence' 's, ids, out/ids,'
         boltfs apply out --strict; test $(boltfs sequence db ids) = 2",
    ]);
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn the_hints_of_single_commands_keep_the_data() {
    follow_each(&[
        r#"put_new; printf 1 | boltfs put db b/other
         printf '{"path":"b/%s","text":"2"}\n' k other | boltfs load db
         printf 3 | boltfs put db b/other
         ask boltfs undo db 5; follow 'to undo the rest' || test $? = 1
         test $(boltfs cat db b/other) = 3"#,
        "put_new; printf 1 | boltfs put db b/k; boltfs put db b/other /dev/null; cp db copy
         mv copy db
         ask boltfs undo db 4; follow 'are right'",
        "head -c 99999 /dev/zero | boltfs put db b/k; put_new
         ask boltfs stats db; follow 'a compaction saves'
         test $(wc -c <OUT) -lt $(wc -c <db); mv OUT db",
        "put_new; gzip db
         ask boltfs rm db.gz b/k; follow 'a plain copy'; mv copy.db db",
        "put_new; boltfs put db b/secret <<<hunter2
         ask boltfs redact db out; follow 'what is secret' s,PATH,b/secret,
         not grep -q hunter2 out; follow 'all values' 's/ out/ all/'; not grep -q hunter2 all
         mv out db",
        "put_new; offset=$(grep -abo knew db | tail -1 | cut -d: -f1)
         printf hunter2 | dd of=db bs=1 seek=$((offset + 99)) conv=notrunc
         ask boltfs wipe db; follow 'all pages'; not grep -q hunter2 db",
        "put_new; exec 9<db; flock 9
         ask boltfs rm db b/k; follow 'work on a copy'; exec 9<&-; mv COPY db",
    ]);
}

#[cfg(feature = "mount")]
#[test]
#[ignore = "slow: scripts/test --all"]
fn the_hints_for_a_journal_recover_its_edits() {
    follow_each(&[
        "leave_journal db
         ask boltfs cat db b/k; follow 'to recover them' s/MOUNTPOINT/mnt/; boltfs umount mnt",
        "leave_journal db
         ask boltfs rm db b/k; follow 'mount and unmount' s/MOUNTPOINT/mnt/
         boltfs umount mnt",
        "leave_journal db
         ask boltfs db mnt; follow 'pending again'; boltfs umount mnt",
        "leave_journal db --raw
         ask boltfs --recover db mnt; follow 'to recover them'; boltfs umount mnt",
        "leave_journal db; commit_behind b/other
         ask boltfs --recover db mnt; follow 'that still fit'; boltfs umount mnt
         boltfs cat db b/other",
        "leave_journal db; commit_behind b/other
         ask boltfs cat db b/k; follow 'that still fit' s/MOUNTPOINT/mnt/; boltfs umount mnt
         boltfs cat db b/other",
        "leave_journal db; commit_behind b/other
         ask boltfs --recover db mnt; follow 'all of them'; boltfs umount mnt
         not boltfs cat db b/other",
        "leave_journal db
         ask boltfs --recover --meta 1 db mnt; follow 'without --meta'; boltfs umount mnt",
        "leave_journal db --values all
         ask boltfs journal db.boltfs-journal --save DIR; boltfs discard db
         follow 'to store one' 's,DB PATH,db b/k,; s,FILE,DIR/b/k,'",
        "leave_journal db; commit_behind b/k
         ask boltfs --recover-partial db mnt; boltfs umount mnt; follow 'as files'
         boltfs put db b/k DIR/b/k",
    ]);
}

#[cfg(feature = "mount")]
#[test]
#[ignore = "slow: scripts/test --all"]
fn the_hints_for_the_journal_of_another_file_recover_to_that_file() {
    follow_each(&[
        "leave_journal db; mv db moved
         ask boltfs moved mnt; boltfs umount mnt; follow 'was renamed'; boltfs umount mnt
         mv moved db",
        "leave_journal out --output out
         ask boltfs db mnt; boltfs umount mnt; follow 'for a copy'; boltfs umount mnt
         test $(boltfs cat db b/k) = value; mv out db",
        "leave_journal out --output out
         ask boltfs --recover db mnt; follow 'for a copy' s/MOUNTPOINT/mnt/g
         boltfs umount mnt; test $(boltfs cat db b/k) = value; mv out db",
        "leave_journal out --output out
         ask boltfs --recover --output other db mnt; boltfs umount --discard mnt
         follow 'to recover them'; boltfs umount mnt; mv out db",
        "leave_journal out --output out; cp db out
         ask boltfs --output out db mnt; follow 'as it is' s/MOUNTPOINT/mnt/
         boltfs umount mnt; mv out db",
        "leave_journal out --output out; echo other >out
         ask boltfs --output out db mnt; mv out away; follow 'mount again'; boltfs umount mnt
         mv out db",
    ]);
}

#[cfg(feature = "mount")]
#[test]
#[ignore = "slow: scripts/test --all"]
fn the_hints_for_a_mount_commit_or_drop_its_edits() {
    follow_each(&[
        "boltfs export db out; printf new >out/b/k
         ask boltfs commit out; follow 'to commit it'",
        "boltfs db mnt; printf new >mnt/b/k
         ask boltfs status mnt; follow 'to commit'",
        "put_new; boltfs db mnt; rm mnt/b/k
         ask boltfs status mnt; follow 'to drop'",
        "put_new; boltfs db mnt; rm mnt/b/k
         ask boltfs undo mnt; follow 'to discard'; boltfs umount mnt",
        "put_new; boltfs --strict db mnt; : >mnt/b/k
         ask boltfs umount mnt; follow 'to drop the edits'",
        r#"export -f ask follow
         boltfs db mnt -- bash -c 'printf new >mnt/b/k; ask boltfs umount mnt; follow "to commit now"; exit 7' || test $? = 7"#,
        "put_new; add_ids; boltfs db mnt; setfattr -n user.bbolt.sequence -v 1 mnt/ids
         ask boltfs commit --no-strict mnt; follow 'while mounted'; boltfs umount mnt
         test $(boltfs sequence db ids) = 2",
    ]);
}

#[test]
fn each_advised_salvage_saves_the_readable_keys() {
    let zeroed = || Case::of_fixture("page-zeroed.db");
    let etcd = Case::cluster();
    etcd.sh_ok(
        "offset=$(grep -abo /registry/configmaps/shop/app db | tail -1 | cut -d: -f1)
         dd if=/dev/zero of=db bs=4096 seek=$((offset / 4096)) count=1 conv=notrunc",
    );
    for (case, command, words) in [
        (zeroed(), "dump db", "salvage it"),
        (zeroed(), "export db out", "salvage it"),
        (zeroed(), "compact db out", "can be read"),
        (zeroed(), "repair db", "can be read"),
        (Case::of_fixture("meta-active-torn.db"), "ls db", "recover that commit"),
        (etcd, "etcd get db -o keys", "save the rest"),
    ] {
        case.sh_ok(&format!(
            "{FUNCTIONS}
             cp db before
             ask boltfs {command}
             follow '{words}' 's/[^ ]*$/saved/' || test $? = 1
             cmp db before
             {{ boltfs ls -R db || true; }} | sort >readable
             test -s readable
             test -z \"$(boltfs ls -R saved | sort | comm -23 readable -)\""
        ));
        Oracle::shared().assert_sound(&case.join("saved"));
    }
}

#[test]
fn the_advised_salvage_of_a_file_without_meta_pages_saves_its_keys() {
    follow_each(&["put_new; boltfs compact --in-place db
         dd if=/dev/zero of=db bs=$(getconf PAGESIZE) count=2 conv=notrunc
         ask boltfs ls db; follow 'its data pages' || test $? = 1; mv OUT db"]);
}

#[cfg(feature = "mount")]
#[test]
#[ignore = "slow: scripts/test --all"]
fn the_hints_after_a_lost_sequence_raise_it() {
    follow_each(&["put_new; add_ids
         ask boltfs --strict db mnt -- setfattr -n user.bbolt.sequence -v 1 mnt/ids
         follow 'mount again'; follow 'raise the sequence'
         boltfs umount --strict mnt; test $(boltfs sequence db ids) = 2"]);
}

#[cfg(feature = "mount")]
#[test]
fn the_hint_for_an_encrypted_journal_recovers_its_edits() {
    commit_unsafe_edits();
    let case = Case::cluster();
    let keys = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/encryption.yaml");
    std::fs::copy(keys, case.join("FILE")).unwrap();
    case.sh_ok(&format!(
        "{FUNCTIONS}
         printf value | boltfs put -p db b/k
         leave_journal db --encryption-config FILE
         ask boltfs --recover db mnt; follow 'the same key file'; boltfs umount mnt"
    ));
    assert_eq!(case.value("b", "k").as_deref(), Some("new"));
}

#[test]
fn the_advised_freelist_satisfies_boltdb_and_keeps_the_content() {
    let case = Case::of_fixture("nofreelistsync.db");
    let before = case.content();
    case.sh_ok(&format!("{FUNCTIONS}ask boltfs repair db; follow 'to add one'; mv OUT db"));
    Oracle::shared().assert_sound_for_original(&case.db());
    assert!(case.content() == before);
}

#[cfg(feature = "mount")]
#[test]
fn the_repair_that_a_mount_advises_keeps_the_content() {
    let case = Case::of_fixture("freelist-zeroed.db");
    let before = Oracle::shared().dump(&case.db()).unwrap();
    case.sh_ok(&format!(
        "{FUNCTIONS}ask boltfs db mnt -- true; follow 'to repair the file' || test $? = 1"
    ));
    assert!(case.content() == before);
}

/// A mount keeps its options, so each hint that names another option must say "mount".
#[cfg(feature = "mount")]
#[test]
fn the_hints_of_an_unmount_work_in_this_mount_or_ask_for_a_new_one() {
    let case = Case::copy_of("examples/app.db".as_ref());
    for (options, edit, option) in [
        ("", "echo 0 >settings/schema", "--int"),
        ("", "printf {} >posts/7", "--int"),
        ("", "printf {} >posts/1", "--int"),
        ("", "sed -i s/mail/smtp.mail/ settings/smtp", "--values"),
        ("", "printf text >jobs/0x0000000000000002", "--values"),
        ("--int", "printf {} >posts/-1", "without --int"),
    ] {
        let mount = format!("boltfs {options} db mnt; (cd mnt; {edit})");
        let refusal = case.sh(&format!("{mount}; boltfs umount --strict mnt")).expect_failure();
        let report = case.sh_ok("boltfs umount --no-strict mnt");
        for output in [refusal, report] {
            let names_option = |line: &&str| line.starts_with("hint: ") && line.contains(option);
            let hint = output.stderr.lines().find(names_option);
            assert!(hint.is_some_and(|hint| hint.contains("mount ")), "{edit}: {output}");
        }
        std::fs::copy("examples/app.db", case.db()).unwrap();
    }
    case.sh_ok(&format!(
        "{FUNCTIONS}boltfs db mnt; echo 9 >mnt/settings/schema
         ask boltfs umount --strict mnt; follow 'now write' >mnt/settings/schema
         boltfs umount --strict mnt"
    ));
    assert_eq!(case.value("settings", "schema").as_deref(), Some("\0\0\0\0\0\0\0\t"));
}

#[test]
fn the_hints_of_apply_ask_for_a_new_export_with_their_option() {
    let case = Case::copy_of("examples/app.db".as_ref());
    case.sh_ok("boltfs export db out; echo 8 >out/settings/schema");
    let refusal = case.refuses(&["apply", "--strict", "out"]);
    assert!(refusal.stderr.contains("next time, export with --int"), "{refusal}");
    case.sh_ok(
        "boltfs export --int db again; echo 8 >again/settings/schema; boltfs apply --strict again",
    );
    let stored = case.content();
    assert_eq!(stored.value(&[b"settings".to_vec()], b"schema"), Some(&8_u64.to_be_bytes()[..]));
}

#[cfg(feature = "mount")]
#[test]
fn the_hint_on_a_sequence_works_after_a_commit_that_keeps_the_mount() {
    let case = Case::new();
    case.sh_ok(&format!(
        "{FUNCTIONS}add_ids; boltfs --int db mnt; setfattr -n user.bbolt.sequence -v 1 mnt/ids
         ask boltfs commit mnt; follow 'raise the sequence'; boltfs umount --strict mnt"
    ));
    assert_eq!(case.content().bucket(&[b"ids".to_vec()]).unwrap().seq, 2);
}

// Proves T461.
#[cfg(feature = "mount")]
#[test]
fn the_hint_to_recover_keeps_strict_and_an_unwritten_backup() {
    follow_each(&[
        "ask boltfs --strict --backup before db mnt -- touch mnt/b/k~
         follow 'mount again'; not boltfs umount mnt
         rm mnt/b/k~; printf new >mnt/b/k; boltfs umount mnt
         test $(boltfs cat before b/k) = value",
        "ask boltfs --strict --backup before db mnt -- sh -c '
             printf new >mnt/b/k; boltfs commit mnt; touch mnt/b/k~'
         follow 'mount again'; not boltfs umount mnt; boltfs umount --discard mnt
         test $(boltfs cat before b/k) = value",
        "leave_journal db; ask boltfs --strict --backup before db mnt
         follow 'pending again'; touch mnt/b/k~; not boltfs umount mnt
         rm mnt/b/k~; boltfs umount mnt; test $(boltfs cat before b/k) = value",
    ]);
}

// Proves T461.
#[cfg(feature = "mount")]
#[test]
fn a_dead_read_only_mount_is_given_no_journal() {
    const DEAD: &str = "boltfs -r db mnt; kill -9 $(jq .pid mnt/.boltfs/info); flock db true";
    follow_each(&[
        &format!(
            "leave_journal db; {DEAD}; boltfs umount --discard mnt
             boltfs --recover db mnt; boltfs umount mnt"
        ),
        &format!(
            "leave_journal out --output out; {DEAD}; boltfs umount --discard mnt
             {DEAD}; ask boltfs umount mnt; not grep boltfs-journal said
             boltfs --recover db mnt --output out; boltfs umount mnt; mv out db"
        ),
    ]);
}

// Proves S6.
#[test]
fn an_interactive_shell_reads_each_word_of_a_hint_back() {
    let mut words = Vec::new();
    for c in ' '..='~' {
        words.extend([format!("{c}"), format!("{c}b"), format!("a{c}b"), format!("a{c}")]);
        // An apostrophe, a `!` and a control character each select another form of quotes.
        words.extend([format!("a'{c}b"), format!("a{c}!b"), format!("a\t'{c}b")]);
    }
    let case = Case::new();
    let mut lines = String::from("boltfs() { shift 4; printf '%s\\n' \"$@\" >>words; }\n");
    for chunk in words.chunks(70) {
        // The hint for `db/b` repeats the other arguments after `ls db b --`.
        let mut args = vec!["ls", "db/b", "--"];
        args.extend(chunk.iter().map(String::as_str));
        lines.extend([case.boltfs(&args).advice("try"), "\n"]);
    }
    std::fs::write(case.join("pasted"), lines).unwrap();
    for shell in ["bash --norc", "zsh -f"] {
        let script =
            format!(": >words; HISTFILE=history setsid -w {shell} -i <pasted >log 2>&1; cat words");
        assert_eq!(case.sh_ok(&script).text().lines().collect::<Vec<_>>(), words, "{shell}");
    }
}
