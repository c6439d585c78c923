//! A commit raises a sequence to the highest new or moved ID. bbolt reads the result.

use crate::common::case::Case;
use crate::common::rng::seeded;

/// Returns a case whose bucket `users` has the IDs 1 to 3 and the sequence 3.
fn with_users() -> Case {
    let case = Case::with(|_| {}).with_undo_records();
    case.sh_ok(r#"printf '{"path":"users/0x%016x","json":{}}\n' 1 2 3 | boltfs load db"#);
    assert_eq!(sequence(&case, "users"), 3);
    case
}

fn sequence(case: &Case, bucket: &str) -> u64 {
    let path: Vec<_> = bucket.split('/').map(|name| name.as_bytes().to_vec()).collect();
    case.content().bucket(&path).unwrap_or_else(|| panic!("no bucket {bucket}")).seq
}

#[test]
fn the_next_id_raises_the_sequence_on_every_route() {
    for script in [
        "printf {} | boltfs put --int db users/4",
        "printf {} | boltfs put --exact db users/0x0000000000000004",
        "boltfs mv --int db users/1 users/4",
        r#"printf '{"path":"users/0x%016x","json":{}}\n' 4 | boltfs load db"#,
        "boltfs --int db mnt -- cp mnt/users/3 mnt/users/4",
        "boltfs --int db mnt; cp mnt/users/{3,4}; boltfs umount mnt",
        "boltfs export --int db files; cp files/users/{3,4}; boltfs apply files",
    ] {
        let case = with_users();
        let output = case.sh_ok(script);
        assert!(output.stderr.contains("users to 4"), "{script}: {output}");
        assert_eq!(sequence(&case, "users"), 4, "{script}");
        case.sh_ok("boltfs undo db 2");
        assert_eq!(sequence(&case, "users"), 3, "{script}");
    }
}

#[test]
fn later_commits_and_recoveries_continue_from_the_raised_sequence() {
    let case = with_users();
    case.sh_ok(
        "boltfs --int db mnt; cp mnt/users/{3,4}; boltfs commit mnt
         [ $(boltfs sequence mnt/users) = 4 ]; cp mnt/users/{3,5}; cp mnt/users/{3,6}",
    );
    case.kill();
    assert_eq!(sequence(&case, "users"), 4);
    case.sh_ok("boltfs --recover db mnt; fusermount3 -u mnt");
    case.await_end();
    assert_eq!(sequence(&case, "users"), 6);
    case.sh_ok(
        "boltfs export --int db files
         for id in 7 8; do cp files/users/{3,$id}; boltfs apply files; done
         cp -a files/users files/people; boltfs apply files",
    );
    assert_eq!((sequence(&case, "users"), sequence(&case, "people")), (8, 8));
}

#[test]
fn a_refusal_and_a_dry_run_raise_nothing() {
    let case = with_users();
    case.sh_ok(
        "cp db before; printf {} | boltfs put -n --int db users/4
         boltfs --int db mnt; cp mnt/users/{3,4}; cp mnt/users/{3,3~}; not boltfs commit mnt
         rm mnt/users/{4,3~}; boltfs umount mnt; cmp db before",
    );
}

// Proves V17.
#[test]
fn a_new_bucket_starts_from_its_original_or_from_its_stated_sequence() {
    for (edit, bucket, expected) in [
        ("cp -r users people", "people", 3),
        ("cp -r users people; cp users/3 people/4", "people", 4),
        ("cp -a users people; cp users/3 people/40", "people", 40),
        ("rm -r users; mkdir users", "users", 3),
        ("mkdir new; echo 1 >new/1; echo 2 >new/7", "new", 7),
        ("mkdir new; mv users/2 new/", "new", 2),
        ("mkdir new; echo 1 >new/1736928000", "new", 0),
        ("mkdir new; boltfs sequence new 6; echo 2 >new/7", "new", 7),
        ("mkdir new; boltfs sequence new 0; echo 1 >new/1; echo 2 >new/7", "new", 0),
        ("boltfs sequence users 100; cp users/3 users/4", "users", 100),
    ] {
        let case = with_users();
        let output = case.sh_ok(&format!("boltfs --int db mnt -- sh -ec 'cd mnt; {edit}'"));
        assert_eq!(sequence(&case, bucket), expected, "{edit}: {output}");
    }
}

#[test]
fn moved_ids_raise_the_sequence_of_an_empty_bucket() {
    let case = with_users();
    case.sh_ok("boltfs mkdir db people; boltfs db mnt -- sh -c 'mv mnt/users/* mnt/people/'");
    assert_eq!(sequence(&case, "people"), 3);
}

#[test]
fn a_recreated_copy_gets_the_higher_sequence_unless_the_bucket_used_none() {
    for (replaced, expected) in [(2, 50), (70, 70), (0, 0)] {
        let case = with_users();
        case.sh_ok(&format!(
            "boltfs sequence db users 50; printf {{}} | boltfs put -p --int db live/1
             boltfs sequence --force db live {replaced}
             boltfs db mnt -- sh -ec 'rm -r mnt/live; cp -r mnt/users mnt/live'"
        ));
        assert_eq!(sequence(&case, "live"), expected, "in place of the sequence {replaced}");
    }
}

#[test]
fn only_a_raise_that_skips_ids_passes_a_reserved_one() {
    let case = with_users();
    case.sh_ok(
        "printf {} | boltfs put --int db users/9001; boltfs sequence --force db users 3
         printf {} | boltfs put --int db users/4",
    );
    assert_eq!(sequence(&case, "users"), 4);
    case.sh_ok("printf {} | boltfs put --int db users/9000");
    assert_eq!(sequence(&case, "users"), 9001);
}

#[test]
fn a_warning_changes_no_sequence() {
    let case = with_users();
    case.sh_ok(
        "boltfs --int db mnt; cp -r mnt/users mnt/users~; printf {} >mnt/users/21; : >mnt/users/22
         grep -c 'raises the sequence to 22' mnt/.boltfs/pending | grep -x 2
         grep 'gets the sequence 3.*leftover' mnt/.boltfs/pending
         boltfs umount --no-strict mnt",
    );
    assert_eq!((sequence(&case, "users"), sequence(&case, "users~")), (22, 3));
}

#[test]
fn a_copy_keeps_a_sequence_that_is_above_its_ids() {
    let case = with_users();
    case.sh_ok("boltfs sequence db users 9; boltfs db mnt -- cp -r mnt/users mnt/people");
    assert_eq!(sequence(&case, "people"), 9);
}

#[test]
fn a_dump_is_loaded_into_a_new_file_with_the_sequences_that_it_states() {
    let case = with_users();
    case.sh_ok(
        "printf {} | boltfs put --int db users/500; boltfs sequence --force db users 3
         printf {} | boltfs put -p --int db profiles/7; boltfs sequence --force db profiles 0
         printf {} | boltfs put --int db profiles/19",
    );
    let original = case.content();
    assert_eq!((sequence(&case, "users"), sequence(&case, "profiles")), (3, 0));
    case.sh_ok("boltfs dump db >dump; rm db; boltfs load db dump");
    original.assert_same(&case.content(), "the copy");
}

/// The promise: a script needs no option for a new ID, and the application never assigns that ID again.
#[test]
fn generated_ids_raise_the_sequence_to_the_highest_one() {
    seeded(0x1d5, 80, |_, rng| {
        let key = *rng.pick(&["0x%016x", "0x%08x", "%d", "%06d"]);
        let start = 2 + rng.below(300) as u64;
        let run = rng.below(5) as u64;
        let stray = rng.one_in(2).then(|| start + run + 2 + rng.below(1000) as u64);
        let ids: Vec<_> = (start + 1..=start + run).chain(stray).map(|id| id.to_string()).collect();
        let case = Case::with(|_| {});
        let lines = format!(r#"printf '{{"path":"b/{key}","json":{{}}}}\n'"#);
        case.sh_ok(&format!(
            r#"{{ echo '{{"path":"b","sequence":{start}}}'; {lines} 1 2; }} | boltfs load db
               {lines} 1 {} >new"#,
            ids.join(" ")
        ));
        case.sh_ok("boltfs load --strict db new");
        assert_eq!(sequence(&case, "b"), stray.unwrap_or(start + run), "{ids:?}");
    });
}
