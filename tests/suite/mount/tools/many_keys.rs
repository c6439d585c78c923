//! Tools on buckets with up to 100,000 keys.

use crate::common::Node;
use crate::common::environment::commit_unsafe_edits;
use crate::common::tier::scaled;
use crate::mount::tools::harness::{TestMount, User};

const KEYS: u32 = 100_000;

/// The length of each value of [`TestMount::large`].
const VALUE_LEN: u32 = 100;

// Proves B2.
#[test]
#[ignore = "slow: scripts/test --all"]
fn rm_of_a_bucket_with_100_000_keys() {
    commit_unsafe_edits();
    let mut mount = TestMount::large(User::Caller, KEYS);
    mount.sh("rm -r bucket-000000");
    assert_eq!(mount.sh("ls -A"), "");
    mount.assert_pending(&["deleted bucket-000000/"]);
    mount.expect_bucket_deleted("bucket-000000");
    mount.commit();
}

// Proves B4.
#[test]
#[ignore = "slow: scripts/test --all"]
fn mv_of_a_bucket_with_100_000_keys() {
    let mut mount = TestMount::large(User::Caller, KEYS);
    mount.sh("mv bucket-000000 renamed");
    mount.assert_pending(&["moved renamed/ from bucket-000000/"]);
    mount.expect_moved("bucket-000000", "renamed");
    mount.commit();
}

/// Covers globs, completion, deletions during a listing, and parallel processes.
// Proves B10.
#[test]
#[ignore = "slow: scripts/test --all"]
fn listing_and_deleting_among_100_000_keys() {
    commit_unsafe_edits();
    let mut mount = TestMount::large(User::Caller, KEYS);
    let counted = mount.sh("
        cd bucket-000000
        set -- *
        echo $#
        ls -U | wc -l
        ls -f | sort | uniq -d | wc -l
        find . -type f | wc -l
    ");
    assert_eq!(counted, "100000\n100000\n0\n100000\n");
    assert_eq!(mount.sh("compgen -f bucket-000000/key-000999 | wc -l"), "100\n");
    assert_eq!(
        mount.sh("
            cd bucket-000000
            ls -l key-0000001? | wc -l
            du -s --apparent-size . | cut -f1
        "),
        format!("10\n{}\n", (KEYS * VALUE_LEN).div_ceil(1024))
    );
    mount.sh("cd bucket-000000; find . -name 'key-*[1-9]' -delete");
    assert_eq!(mount.sh("ls bucket-000000 | wc -l"), "10000\n");
    mount.sh("cd bucket-000000; ls -f | grep 00$ | xargs -P 4 -n 50 rm");
    mount.sh("cd bucket-000000; seq -f new-%06g 2000 | xargs -P 4 -n 100 touch");
    mount.sh("cd bucket-000000; ls | grep ^key | sed -n 1,400p | xargs -P 4 -n 20 sed -i 's/^/x/'");
    assert_eq!(mount.sh("ls bucket-000000 | wc -l"), "11000\n");
    let nodes = &mut mount.expected("bucket-000000").nodes;
    nodes.retain(|key, _| key.ends_with(b"0") && !key.ends_with(b"00"));
    let first: Vec<_> = nodes.keys().take(400).cloned().collect();
    for key in first {
        let Some(Node::Value(value)) = nodes.get_mut(&key) else { panic!("no key") };
        *value = with_x_before_each_line(value);
    }
    for number in 1..=2000 {
        mount.expect_value(&format!("bucket-000000/new-{number:06}"), "");
    }
    mount.commit();
}

/// Returns the output of `sed s/^/x/` for `value`.
fn with_x_before_each_line(value: &[u8]) -> Vec<u8> {
    value.split_inclusive(|&byte| byte == b'\n').flat_map(|line| [b"x", line].concat()).collect()
}

/// Each copied key is a separate create request.
#[test]
fn cp_of_a_bucket_with_many_keys() {
    let mut mount = TestMount::large(User::Caller, scaled(20_000) as u32);
    mount.sh("cp -r bucket-000000 copy");
    let content = mount.expected("bucket-000000").clone();
    mount.expect_bucket("copy");
    *mount.expected("copy") = content;
    mount.commit();
}
