//! Writes etcd's v2 store as JSON, for a raft snapshot. In a new cluster it holds only the members,
//! which etcd 3.4 and 3.5 load from it.

use serde_json::{Map, Value, json};

use super::members::go_json;
use crate::etcd::meta::Member;

/// The capacity of the store's event history.
const HISTORY: usize = 1000;

/// The names of the store's statistics.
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

/// Returns the store after these members were added in order. Fields are in etcd's order.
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
    // Go sorts the keys of a map.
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
