//! The database that the tools work on.

use crate::common::Rng;
use crate::common::tree::{Edit, Tree};

use super::path_keys;

/// A member as etcd stores it. Its ID does not fit in a double.
pub const MEMBER_A: &str = r#"{"id":9223940723929199765,"peerURLs":["https://10.0.0.12:2380"]}"#;

/// A member that has been started, and so has all fields.
pub const MEMBER_B: &str = concat!(
    r#"{"id":14897328164050071356,"peerURLs":["https://10.0.0.11:2380"],"#,
    r#""name":"control-plane-1","clientURLs":["https://10.0.0.11:2379"]}"#
);

/// Returns the sample content: etcd's buckets, several JSON styles, unusual names, binary keys and
/// values, multi-page values, nested buckets and a sequence.
pub fn sample() -> Tree {
    let mut tree = Tree::default();
    let mut put = |path: &[&[u8]], key: &[u8], value: &[u8]| {
        for depth in 1..=path.len() {
            let path: Vec<_> = path[..depth].iter().map(|name| name.to_vec()).collect();
            if tree.bucket(&path).is_none() {
                tree.apply(&Edit::CreateBucket { path }).unwrap();
            }
        }
        if !key.is_empty() {
            let path = path.iter().map(|name| name.to_vec()).collect();
            tree.apply(&Edit::Put { path, key: key.to_vec(), value: value.to_vec() }).unwrap();
        }
    };
    put(&[b"members"], b"80020537c70f3495", MEMBER_A.as_bytes());
    put(&[b"members"], b"cebdf10928a06f3c", MEMBER_B.as_bytes());
    put(&[b"cluster"], b"clusterVersion", b"3.5.0");
    put(&[b"config"], b"python", br#"{"log": "debug", "ports": [80, 443]}"#);
    put(&[b"config"], b"with-newline", b"{\"log\":\"debug\"}\n");
    put(&[b"config"], b"lines", b"one\ntwo\nthree\n");
    put(&[b"config"], b"empty", b"");
    put(&[b"config"], b"two words", b"words\n");
    put(&[b"config"], "schlüssel".as_bytes(), "wörter\n".as_bytes());
    put(&[b"config"], b"a/b", b"slash\n");
    put(&[b"config", b"nested"], b"deep", b"one level\n");
    put(&[b"config", b"nested", b"deeper"], b"deepest", b"two levels\n");
    put(&[b"hollow"], b"", b"");
    let mut rng = Rng::new(1);
    for number in 0..20u64 {
        put(&[b"key"], &(number << 8).to_be_bytes(), &rng.bytes(number as usize * 97));
    }
    put(&[b"large"], b"blob", &rng.bytes(300_000));
    for number in 0..300 {
        put(
            &[b"rows"],
            format!("row-{number:03}").as_bytes(),
            format!("this is row {number}\n").repeat(8).as_bytes(),
        );
    }
    tree.bucket_mut(&path_keys("config/nested")).unwrap().seq = 7;
    tree
}
