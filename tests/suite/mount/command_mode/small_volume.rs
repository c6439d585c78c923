//! Periodic jobs on a small volume. The model is the promise: no correct run is refused, no only copy
//! vanishes without a warning, and the application keeps a part of the volume.

use crate::common::case::Case;
use crate::common::process::needs_root;
use crate::common::rng::seeded;

/// Defines `job KIND KIB`, which moves a new file into the database `$db`, and verifies the promises.
/// The application must then still have `$reserve` KiB. `kept/` has a note for each uncommitted file.
const JOB: &str = r#"
mkdir kept; touch warnings; run=0
job() {
    run=$((run + 1)); { printf '\0run %s' $run; head -c $2K noise; } >part; sum=$(cksum <part)
    move='mv part mnt/b/part'
    case $1 in
        correct) boltfs $db mnt -- $move ;;
        refused) not 125 boltfs $db mnt -- sh -c "$move; : >mnt/b/k" ;;
        failing) not boltfs $db mnt -- sh -c "$move; false" ;;
        dry) boltfs --dry-run $db mnt -- $move ;;
    esac 2>report || { cat report >&2; exit 1; }
    if [ $1 = correct ]; then
        [ "$(boltfs cat $db b/part | cksum)" = "$sum" ]
        not grep -E 'no undo record|deleted the uncommitted' report
    else
        echo "$(sed -nE 's/^hint: .*(boltfs journal|mv -n) ([^ ]+) .*/\2/p' report) $sum" >kept/$run
        grep '^warning: deleted the uncommitted' report >>warnings || true
    fi
    (($(df -k --output=avail vol | tail -n 1) >= reserve))
}
verify_only_copies() {
    for note in kept/*; do
        read -r file sum <$note
        if [ ! -e $file ]; then grep -F " $file " warnings; continue; fi
        boltfs journal $file --save saved; [ "$(cksum <saved/b/part)" = "$sum" ]; rm -r saved
    done
    not compgen -G "$db.boltfs-journal.refused-*"
}"#;

/// The two ways to reach `vol/app/db`. No file can be renamed out of the bind mount.
const PATHS: [&str; 2] =
    ["db=vol/app/db", "mkdir vol/bound; mount --bind vol/app vol/bound; db=vol/bound/db"];

fn run_jobs(mount: &str, path: &str, jobs: &str) {
    Case::new()
        .with_undo_records()
        .sh_in_namespace(&format!(
            "mkdir vol; {mount}; mkdir vol/app; cp db vol/app; {path}
             {JOB}
             {jobs}
             verify_only_copies"
        ))
        .expect_success();
}

// Proves U1711, T1712.
#[test]
#[ignore = "slow: scripts/test --all"]
fn periodic_jobs_neither_fill_a_small_volume_nor_lose_a_file_as_root() {
    needs_root!();
    const KINDS: [&str; 6] = ["correct", "correct", "correct", "refused", "failing", "dry"];
    seeded(0x171a, 4, |_, rng| {
        for path in PATHS {
            // The runs write about twice the size of the volume.
            let mut jobs = "head -c 400K /dev/urandom >noise; reserve=512\n".to_owned();
            for _ in 0..36 {
                let kind = KINDS[rng.next() as usize % KINDS.len()];
                jobs += &format!("job {kind} {}\n", 200 + rng.next() % 200);
            }
            jobs += "for _ in {1..5}; do job failing 400; done; test -s warnings";
            run_jobs("mount -t tmpfs -o size=6M,mode=755 none vol", path, &jobs);
        }
    });
}

// Proves U1711, T1712.
#[test]
#[ignore = "slow: scripts/test --all"]
fn periodic_jobs_with_large_records_leave_room_as_root() {
    needs_root!();
    let mount = "truncate -s 640M image; /sbin/mkfs.ext4 -q -m0 -N 64 -O ^has_journal image
                 mount -o loop image vol";
    let jobs = "truncate -s 65M noise; reserve=$((100 << 10))
                for _ in {1..5}; do job correct 66560; done
                [ $(find vol -name '*.undo' -size +64M | wc -l) = 2 ]
                job refused 66560; job failing 66560; job correct 66560";
    run_jobs(mount, PATHS[1], jobs);
}
