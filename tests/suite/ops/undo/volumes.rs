//! The place of undo records if the database is not on the volume of the state directory. Each test
//! mounts a file system of its own on `vol`, because root's records go to the top of that.

use super::records::RECORDS;
use crate::common::case::Case;
use crate::common::oracle;
use crate::common::process::{Output, as_ordinary_user, needs_root};

/// Runs `lines` in a mount namespace, after `mount` has put a file system on `vol`. `$user` runs a
/// command as an ordinary user, and `$db` has the key `b/secret`. The next commit is transaction 4.
#[track_caller]
fn on_volume(case: &Case, mount: &str, lines: &str) -> Output {
    let (user, bbolt) = (as_ordinary_user(), oracle::program().display());
    case.sh_in_namespace(&format!(
        r#"touch boltfs; mount --bind "$boltfs" boltfs; mkdir vol; {mount}
           user='{user}' db=vol/lib/app/db; mkdir -p vol/lib/app; cp db $db
           printf hunter2 | BOLTFS_UNDO=0 boltfs put $db b/secret
           has_secret() {{ [ "$(boltfs cat $db b/secret)" = hunter2 ]; }}
           {lines}
           rm db; if [ -e $db ]; then "{bbolt}" compact $db db; fi"#
    ))
    .expect_success()
}

const TMPFS: &str = "mount -t tmpfs -o mode=755 none vol";

fn case() -> Case {
    Case::new().with_undo_records()
}

// Proves U920.
#[test]
fn a_record_goes_to_the_top_of_the_volume_and_is_used_from_there_as_root() {
    needs_root!();
    let case = case();
    on_volume(
        &case,
        TMPFS,
        r#"git init -q vol; git -C vol add -A
           boltfs rm $db b/secret 2>out; grep 'deleted data in vol/.boltfs-undo-0 ' out
           test ! -e .local; [ "$(ls -A vol/lib/app)" = db ]
           git -C vol status --porcelain | not grep undo
           tar cf archive --exclude-caches vol; tar tf archive | not grep '\.undo$'
           printf x | BOLTFS_UNDO=0 boltfs put $db b/later
           mv $db vol/db; db=vol/db; boltfs undo $db 4"#,
    );
    assert_eq!(case.value("b", "secret").as_deref(), Some("hunter2"));
    assert_eq!(case.value("b", "later").as_deref(), Some("x"));
}

// Proves U922.
#[test]
fn a_bind_mount_hides_no_record_from_undo_and_wipe_as_root() {
    needs_root!();
    on_volume(
        &case(),
        TMPFS,
        "mkdir bound; mount --bind vol/lib/app bound
         boltfs rm $db b/secret; boltfs undo bound/db 4; has_secret
         boltfs rm $db b/secret; boltfs wipe bound/db; not grep -r hunter2 vol",
    );
}

// Proves U920.
#[test]
fn a_user_gets_the_highest_writable_directory_as_root() {
    needs_root!();
    on_volume(
        &case(),
        TMPFS,
        "chown -R 65534 vol/lib; $user ./boltfs rm $db b/secret
         ls vol/lib/.boltfs-undo-65534/4-*.undo; $user ./boltfs undo $db 4; has_secret",
    );
}

// Proves U920.
#[test]
fn a_file_system_that_is_not_known_to_be_local_gets_records_next_to_the_database_as_root() {
    needs_root!();
    // Like many FUSE file systems, ramfs also reports no size.
    on_volume(
        &case(),
        "mount -t ramfs none vol",
        "boltfs rm $db b/secret; ls vol/lib/app/.boltfs-undo-0/4-*.undo; test ! -e vol/.boltfs-undo-0",
    );
}

// Proves U920.
#[test]
fn a_file_on_an_overlay_has_the_volume_of_its_directory_as_root() {
    needs_root!();
    // With layers on two file systems, a file has another device number than its directory.
    on_volume(
        &case(),
        "mkdir lower layers; mount -t tmpfs none layers; mkdir layers/{upper,work}
         mount -t overlay -o lowerdir=lower,upperdir=layers/upper,workdir=layers/work,xino=off none vol",
        r#"[ $(stat -c %d $db) != $(stat -c %d vol) ]
           XDG_STATE_HOME=$PWD/vol/state boltfs rm $db b/secret; ls vol/state/boltfs/4-*.undo
           boltfs rm $db b/k; ls vol/.boltfs-undo-0/5-*.undo"#,
    );
}

// Proves U920.
#[test]
fn a_record_stays_in_a_directory_that_fscrypt_encrypts_as_root() {
    needs_root!();
    // The calls are FS_IOC_ADD_ENCRYPTION_KEY and FS_IOC_SET_ENCRYPTION_POLICY.
    let mount = r#"truncate -s 16M image; /sbin/mkfs.ext4 -q -b 4096 -O encrypt,^has_journal image
        mount -o loop image vol; mkdir vol/lib
        perl -e 'open my $dir, "<", "vol/lib" or die $!;
            my $key = pack "L L x32 L L x32 a64", 2, 0, 64, 0, "k" x 64;
            ioctl $dir, 0xC0506617, $key or die $!;
            my $policy = pack "C4 x4 a16", 2, 1, 4, 0, substr $key, 8, 16;
            ioctl $dir, 0x800C6613, $policy or die $!'"#;
    on_volume(
        &case(),
        mount,
        "export XDG_STATE_HOME=$PWD/vol/state
         boltfs rm $db b/secret; ls vol/lib/.boltfs-undo-0/4-*.undo; boltfs undo $db 4; has_secret
         umount vol; not grep -qa hunter2 image",
    );
}

// Proves U920.
#[test]
fn without_a_place_the_report_names_the_way_to_get_records_as_root() {
    needs_root!();
    for (obstacle, run) in [
        // A container often gets only the file.
        ("touch single; mount --bind $db single; db=single", "boltfs"),
        ("chown 65534 . $db", "$user ./boltfs"),
        #[cfg(feature = "mount")]
        ("boltfs put --raw db b/inner $db; boltfs db mnt; db=mnt/b/inner", "boltfs"),
    ] {
        on_volume(
            &case(),
            TMPFS,
            &format!(
                r#"export BOLTFS_UNDO=0; {obstacle}; unset BOLTFS_UNDO
                   {run} rm $db b/k 2>out; grep 'no undo record was saved' out
                   find . -name '*undo*' | not grep .
                   export "$(grep -o 'BOLTFS_UNDO=[a-z]*' out)"
                   {run} rm $db b/secret; ls {RECORDS}/5-*.undo; {run} undo $db 5; has_secret
                   if mountpoint -q mnt; then boltfs umount --discard mnt; fi"#
            ),
        );
    }
}

// Proves U921.
#[test]
fn root_leaves_the_volume_to_its_owner_but_not_the_data_of_other_users_as_root() {
    needs_root!();
    on_volume(
        &case(),
        TMPFS,
        r#"cp $db private; chown -R 65534:65534 vol
           boltfs rm $db b/secret; $user touch vol/.boltfs-undo-0/{10..200}-0-0-0-0-0.undo
           boltfs rm $db b/k; test -e vol/.boltfs-undo-0/.index; $user tar cf - vol | wc -c

           sed s/hunter2/of-root/ private >vol/private; chmod 600 vol/private
           boltfs rm vol/private b/secret; grep -rq of-root vol/.boltfs-undo-0
           not 2 $user grep -rqs of-root vol

           chown -R 1234:1234 vol; boltfs undo $db 4; has_secret"#,
    );
}

// Proves U921.
#[test]
fn a_link_or_the_directory_of_a_third_user_is_not_used_as_root() {
    needs_root!();
    for plant in ["mv vol/planted vol/.boltfs-undo-0", "ln -s planted vol/.boltfs-undo-0"] {
        on_volume(
            &case(),
            TMPFS,
            &format!(
                r#"chmod 1777 vol; boltfs rm $db b/k; mv vol/.boltfs-undo-0 vol/planted
                   chown -R 65534 vol/planted; {plant}
                   boltfs rm $db b/secret; ls vol/lib/.boltfs-undo-0/5-*.undo
                   not grep -Rq hunter2 vol/.boltfs-undo-0/; not boltfs undo $db 4"#
            ),
        );
    }
}

/// Root is stopped after each of these system calls in turn, and the owner of the volume then
/// replaces the directory by a link to a directory of root.
// Proves U921.
#[test]
fn a_directory_that_is_swapped_for_a_link_during_a_commit_leads_nowhere_as_root() {
    needs_root!();
    let output = on_volume(
        &case(),
        TMPFS,
        r#"chown -R 65534:65534 vol; cp $db original; mkdir -m 755 vol/victim
           touch -d '20 days ago' vol/victim/{1-0-0-0-0-0.undo,.index}
           describe() { stat -c '%n %u %a %s %y' vol/victim vol/victim/{*,.[a-z]*}; }
           describe >before
           for call in /^mkdir fchown getdents64 fdatasync /^rename; do
               for ((number = 1; ; number++)); do
                   rm -rf vol/.boltfs-undo-0 vol/moved trace; cp original $db
                   strace -D -o trace -e trace=$call -e inject=$call:signal=STOP:when=$number \
                       boltfs rm $db b/secret &
                   until grep -qs 'stopped by\|exited with' trace; do sleep 0.01; done
                   grep -q 'stopped by' trace || { wait $!; break; }
                   if [ -e vol/.boltfs-undo-0 ]; then $user mv vol/.boltfs-undo-0 vol/moved; fi
                   $user ln -s victim vol/.boltfs-undo-0
                   kill -CONT $!; wait $!
                   describe | diff before -; not has_secret; echo "swapped after $call"
               done
           done"#,
    );
    for call in ["mkdir", "fchown", "getdents64", "fdatasync", "rename"] {
        assert!(output.text().contains(call), "{call}: {output}");
    }
}

// Proves U921.
#[test]
fn root_follows_no_link_among_the_records_as_root() {
    needs_root!();
    on_volume(
        &case(),
        TMPFS,
        r#"chown -R 65534:65534 vol; boltfs rm $db b/secret; echo precious >vol/victim
           $user touch vol/.boltfs-undo-0/{10..200}-0-0-0-0-0.undo
           for link in 'ln -s ../victim' 'ln vol/victim' mkfifo; do
               rm -f vol/.boltfs-undo-0/.index; $link vol/.boltfs-undo-0/.index
               echo $link | boltfs put $db b/k
               [ "$(stat -c %u vol/victim) $(cat vol/victim)" = '0 precious' ]
           done
           record=$(echo vol/.boltfs-undo-0/4-*); mv $record vol/record; $user ln -s ../record $record
           not boltfs undo $db 4"#,
    );
}

// Proves U922.
#[test]
fn records_in_the_state_directory_and_on_the_volume_work_together_as_root() {
    needs_root!();
    on_volume(
        &case(),
        TMPFS,
        r#"records() { find .local vol -name '*.undo' "$@"; }
           cp $db original; BOLTFS_UNDO=anywhere boltfs rm $db b/secret; boltfs rm $db b/k
           boltfs undo $db 2>&1 | grep '2 recorded commits'
           boltfs compact $db vol/new; mv vol/new $db
           boltfs undo $db 4..5; boltfs diff $db original

           records -exec touch -d '15 days ago' {} +
           boltfs rm $db b/k; [ $(records | wc -l) = 1 ]
           BOLTFS_UNDO=anywhere boltfs rm $db b/secret; boltfs wipe $db
           records | not grep .; not grep -rqa hunter2 .local vol"#,
    );
}

// Proves U922.
#[test]
fn a_restore_makes_the_records_in_both_directories_stale_as_root() {
    needs_root!();
    // With 200 records, a directory has an index.
    for others in ["{10..11}", "{10..210}"] {
        on_volume(
            &case(),
            TMPFS,
            &format!(
                r#"BOLTFS_UNDO=anywhere boltfs rm $db b/secret; cp $db backup
                   touch {RECORDS}/{others}-0-0-0-0-0.undo; boltfs rm $db b/k; cp backup $db
                   for n in 1 2 3; do echo $n | boltfs put $db b/later; done
                   not boltfs undo $db 4 2>out; grep 'went back' out"#
            ),
        );
    }
}

// Proves U924.
#[test]
fn wipe_removes_the_records_of_a_database_that_is_gone_as_root() {
    needs_root!();
    on_volume(
        &case(),
        TMPFS,
        r#"boltfs rm $db b/secret; boltfs undo $db 4; BOLTFS_UNDO=anywhere boltfs rm $db b/secret
           cp db vol/other; boltfs rm vol/other b/k; rm -r vol/lib
           not boltfs wipe vol/lib/app/bd; boltfs wipe -n $db
           grep -rqa hunter2 vol; grep -rqa hunter2 .local
           boltfs wipe $db; not grep -rqa hunter2 vol .local
           not boltfs wipe $db; ls vol/.boltfs-undo-0/3-*.undo"#,
    );
}

// Proves U924.
#[cfg(feature = "mount")]
#[test]
fn wipe_removes_the_kept_journals_of_a_database_that_is_gone() {
    Case::rich().sh_ok(
        r#"not 125 boltfs db mnt -- sh -c 'echo "{hunter2" >mnt/b/json'
           cp db.boltfs-journal.refused db.boltfs-journal.committed; rm db
           boltfs wipe -n db; test -e db.boltfs-journal.refused
           boltfs wipe db; not grep -rqa hunter2 .; not boltfs wipe db"#,
    );
}

// Proves U924.
#[cfg(feature = "mount")]
#[test]
fn wipe_refuses_a_database_that_is_gone_until_its_journal_is_discarded() {
    Case::rich().with_undo_records().sh_ok(
        r#"printf hunter2 | boltfs put db b/secret; boltfs rm db b/secret
           not 125 boltfs db mnt -- sh -c 'echo "{hunter2" >mnt/b/json'
           mv db.boltfs-journal.refused db.boltfs-journal; rm db
           grep -rla hunter2 . >before; test "$(wc -l <before)" -ge 2

           not boltfs wipe -n db; not boltfs wipe db 2>out; grep -rla hunter2 . | cmp - before
           $(sed -n 's/^hint: to drop the edits: //p' out)
           boltfs wipe db; not grep -rqa hunter2 ."#,
    );
}

const SMALL: &str = "mount -t tmpfs -o size=4M,mode=755 none vol";
/// Leaves room for commits, but not for the record of `b/large`.
const FILL: &str = "head -c 1M /dev/urandom | BOLTFS_UNDO=0 boltfs put $db b/large; cp $db original
    fallocate -l $(($(df -k --output=avail vol | tail -n 1) - 1536))K vol/other
    has_large() { boltfs cat $db b/large >/dev/null; }";

// Proves U1712.
#[test]
fn a_commit_without_room_for_its_record_is_not_refused_as_root() {
    needs_root!();
    on_volume(
        &case(),
        SMALL,
        &format!(
            r#"{FILL}
               boltfs rm -n $db b/large 2>out; grep 'too large for an undo record' out
               echo n | not script -qec "boltfs rm $db b/large" /dev/null | grep y/N; cmp $db original
               for options in '' --strict; do
                   boltfs rm $db b/large $options 2>out; grep 'warning: no undo record' out
                   not has_large; cp original $db
               done
               test ! -e .local

               env "$(grep -o 'BOLTFS_UNDO=[a-z]*' out)" boltfs rm $db b/large
               printf x | BOLTFS_UNDO=0 boltfs put $db b/later; boltfs undo $db 5; has_large"#
        ),
    );
}

// Proves U1712.
#[cfg(feature = "mount")]
#[test]
fn every_end_of_a_mount_commits_without_room_for_the_record_as_root() {
    needs_root!();
    on_volume(
        &case(),
        SMALL,
        &format!(
            r#"{FILL}
               for end in 'fusermount3 -u' 'boltfs umount'; do
                   cp original $db; boltfs $db mnt; rm mnt/b/large; $end mnt; flock $db true
                   not has_large; test ! -e $db.boltfs-journal
               done"#
        ),
    );
}

// Proves U1711.
#[test]
fn records_keep_to_their_share_and_spare_that_of_a_mass_deletion_as_root() {
    needs_root!();
    on_volume(
        &case(),
        "mount -t tmpfs -o size=12M,mode=755 none vol",
        r#"records() { cat vol/.boltfs-undo-0/*.undo | wc -c; }
           room() { echo $(($(df -B1 --output=avail vol | tail -n 1) + $(records))); }
           cp db vol/noisy; head -c 3300K /dev/urandom >photo; boltfs put $db b/photo photo
           for run in {1..9}; do head -c 300K /dev/urandom | boltfs put --no-strict vol/noisy b/k; done
           (($(records) > 1500000 && $(records) <= $(room) / 4 + 310000))

           boltfs rm $db b/photo
           for run in 1 2; do head -c 300K /dev/urandom | boltfs put --no-strict vol/noisy b/k; done
           (($(records) <= $(room) / 2)); largest=$(find vol/.boltfs-undo-0 -size +3M)
           boltfs journal $largest --save saved; cmp saved/b/photo photo

           # The application fills the volume. A commit then gets its space from the records.
           not dd if=/dev/zero bs=4K of=vol/other; before=$(ls vol/.boltfs-undo-0)
           boltfs rm -n $db b/secret; [ "$(ls vol/.boltfs-undo-0)" = "$before" ]
           head -c 900K /dev/urandom | boltfs put vol/noisy b/new"#,
    );
}

// Proves U1711.
#[test]
fn an_index_hides_no_large_record_from_the_share_as_root() {
    needs_root!();
    on_volume(
        &case(),
        "mount -t tmpfs -o size=200M,mode=755 none vol",
        r#"boltfs rm $db b/secret; records=vol/.boltfs-undo-0
           truncate -s 65M $records/9-0-0-0-0-0.undo; touch -d yesterday $records/9-*
           touch $records/{10..200}-0-0-0-0-0.undo
           boltfs mkdir $db one; ls $records/.index $records/9-*
           mount -o remount,size=40M vol; boltfs mkdir $db two
           not 2 ls $records/9-*; ls $records/10-* $records/4-*"#,
    );
}

// Proves U1710.
#[test]
fn another_user_can_archive_the_volume_but_read_no_record_as_root() {
    needs_root!();
    on_volume(
        &case(),
        TMPFS,
        r#"chown -R 65534 vol/lib; umask 077; records=vol/.boltfs-undo-0
           verify() {
               $user tar cf - --exclude-caches vol | wc -c
               grep -rq hunter2 $records; $user grep -rls hunter2 $records >found || true; test ! -s found
           }
           boltfs rm $db b/secret; verify
           # These are the modes of release 2.0.
           chmod -R go= $records; boltfs mkdir $db one; verify
           chmod -R go+rw $records; boltfs mkdir $db two; [ $(stat -c %a $records) = 700 ]"#,
    );
}

// Proves U1713.
#[test]
fn wipe_names_the_records_of_another_user_as_root() {
    needs_root!();
    on_volume(
        &case(),
        TMPFS,
        r#"chown -R 65534 vol; cp -p db vol/other; chown 65534 vol/other
           $user ./boltfs rm $db b/secret; $user ./boltfs rm vol/other b/k
           not boltfs wipe $db 2>out; grep vol/.boltfs-undo-65534 out; not grep hunter2 $db
           $user ./boltfs wipe $db; boltfs wipe $db; not grep -r hunter2 vol

           mkdir -m 700 vol/.boltfs-undo-7
           $user ./boltfs wipe $db 2>out; grep 'cannot read .*vol/.boltfs-undo-7' out"#,
    );
}
