//! The snapshot of etcd's old store, in JSON. In a new cluster it holds the members alone. etcd 3.4
//! and 3.5 take them from there.

use serde_json::{Map, Value, json};

use super::members::go_json;
use crate::etcd::meta::Member;

/// Events that the store remembers.
const HISTORY: usize = 1000;

/// What the store counts.
const COUNTS: [&str; 16] = [
    "getsSuccess",
    "getsFail",
    "setsSuccess",
    "setsFail",
    "deleteSuccess",
    "deleteFail",
    "updateSuccess",
    "updateFail",
    "createSuccess",
    "createFail",
    "compareAndSwapSuccess",
    "compareAndSwapFail",
    "compareAndDeleteSuccess",
    "compareAndDeleteFail",
    "expireCount",
    "watchers",
];

/// The store in which these members were made, in their order. The order of the fields is etcd's.
pub(in crate::etcd) fn json(members: &[Member]) -> String {
    let count = members.len();
    let mut nodes: Vec<(String, Value)> = Vec::new();
    let mut events = Vec::new();
    for (index, member) in (1..).zip(members) {
        let path = format!("/0/members/{:x}", member.id);
        let urls = go_json(&json!({"peerURLs": member.peer_urls}));
        let attributes = format!("{path}/raftAttributes");
        let leaf = node(&attributes, index, &urls, Value::Null);
        let below = node(&path, index, "", json!({"raftAttributes": leaf}));
        nodes.push((format!("{:x}", member.id), below));
        events.push(json!({"action": "create", "node": {
            "key": attributes,
            "value": urls,
            "modifiedIndex": index,
            "createdIndex": index,
        }}));
    }
    // Go writes the keys of a map in their order.
    nodes.sort_by(|(one, _), (other, _)| one.cmp(other));
    let members = node(
        "/0/members",
        1,
        "",
        Value::Object(nodes.into_iter().collect()),
    );
    let root = json!({
        "0": node("/0", 0, "", json!({"members": members})),
        "1": node("/1", 0, "", json!({})),
    });
    events.resize(HISTORY.max(count), Value::Null);
    let counts = COUNTS.map(|name| {
        let number = if name == "createSuccess" { count } else { 0 };
        (name.to_owned(), json!(number))
    });
    let history = json!({
        "Queue": {"Events": events, "Size": count, "Front": 0, "Back": count, "Capacity": HISTORY},
        "StartIndex": 1,
        "LastIndex": count,
    });
    go_json(&json!({
        "Root": node("/", 0, "", root),
        "WatcherHub": {"EventHistory": history},
        "CurrentIndex": count,
        "Stats": Map::from_iter(counts),
        "CurrentVersion": 2,
    }))
}

fn node(path: &str, index: u64, value: &str, children: Value) -> Value {
    json!({
        "Path": path,
        "CreatedIndex": index,
        "ModifiedIndex": index,
        "ExpireTime": "0001-01-01T00:00:00Z",
        "Value": value,
        "Children": children,
    })
}
