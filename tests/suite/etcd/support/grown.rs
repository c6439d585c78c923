//! Clusters that have grown member by member on etcd 3.5.16, whose database has neither the name nor
//! the promotion of a member that has joined. See `tests/fixtures/etcd/accidents/README.md`.

use std::path::Path;

use serde_json::Value;

use crate::common::case::Case;
use crate::common::{Node, Oracle};

/// The recorded clusters. Each name starts with the number of members.
pub const HISTORIES: [&str; 4] = ["2-voter", "2-learner", "3-whole", "3-purged"];

/// Returns a case with the data directories `m0`, `m1`, … of `history` after a `kill -9`, and with
/// its snapshot `fresh.db`.
pub fn grown_cluster(history: &str) -> Case {
    let archive =
        concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures/etcd/accidents/grown.tar.xz");
    let case = Case::with(|_| {});
    case.sh_ok(&format!(
        "tar --no-same-owner -xSf '{archive}' {history}/last {history}/fresh.db
         mv {history}/last/* {history}/fresh.db ."
    ));
    case
}

/// Returns the peer URL with which the member `m{number}` was recorded.
pub fn peer_url(number: usize) -> String {
    format!("http://127.0.0.1:{}", 24001 + 2 * number)
}

/// Returns the key and the JSON of each member in `database`, as bbolt reads them.
pub fn stored_members(database: &Path) -> Vec<(String, Value)> {
    let tree = Oracle::shared().dump(database).unwrap();
    let members = tree.bucket(&[b"members".to_vec()]).expect("etcd has a bucket members");
    let parse = |(key, node): (&Vec<u8>, &Node)| match node {
        Node::Value(json) => {
            (String::from_utf8(key.clone()).unwrap(), serde_json::from_slice(json).unwrap())
        }
        Node::Bucket(_) => panic!("a bucket in members"),
    };
    members.nodes.iter().map(parse).collect()
}

/// Returns the ID of the member `m{number}`, in hex.
pub fn member_id(case: &Case, number: usize) -> String {
    let mut members = stored_members(&case.join("fresh.db")).into_iter();
    members.find(|(_, json)| json["peerURLs"][0] == peer_url(number)).expect("the member").0
}

/// Returns the name and the peer URL of the only member of the data `directory`.
#[track_caller]
pub fn only_member(case: &Case, directory: &str) -> (String, String) {
    let members = stored_members(&case.join(directory).join("member/snap/db"));
    let [(_, json)] = &members[..] else {
        panic!("{directory} has the members {members:?}");
    };
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    (text(&json["name"]), text(&json["peerURLs"][0]))
}

/// Returns the name and the peer URL of the member `m{number}`.
pub fn identity(number: usize) -> (String, String) {
    (format!("m{number}"), peer_url(number))
}

/// Returns the peer URLs of the members that `report` lists as last recorded, in ascending order.
pub fn recorded_urls(report: &str) -> Vec<&str> {
    let list = report.lines().find_map(|line| line.split_once("were last recorded as "));
    let members = list.into_iter().flat_map(|(_, members)| members.split(", "));
    let mut urls: Vec<_> = members.filter_map(|member| member.split(['(', ')']).nth(1)).collect();
    urls.sort_unstable();
    urls
}
