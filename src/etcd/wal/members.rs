//! The members of a cluster: their numbers, how the database holds them, and what entries of the
//! log change of them.

use serde_json::{Map, Value, json};
use sha1::{Digest, Sha1};

use super::buckets::Buckets;
use crate::bolt::Snapshot;
use crate::etcd::meta::Member;
use crate::etcd::wire::Fields;

pub(super) const MEMBERS: &[u8] = b"members";
pub(super) const REMOVED: &[u8] = b"members_removed";
const CLUSTER: &[u8] = b"cluster";

/// The number of a member with these addresses for other members. `token` is that of its cluster.
pub fn member_id(peer_urls: &[String], token: &str) -> u64 {
    let mut sorted: Vec<&str> = peer_urls.iter().map(String::as_str).collect();
    sorted.sort_unstable();
    first_bytes(&(sorted.concat() + token).into_bytes())
}

/// The number of the cluster that starts with these members.
pub fn cluster_id(members: &[Member]) -> u64 {
    let mut ids: Vec<u64> = members.iter().map(|member| member.id).collect();
    ids.sort_unstable();
    let bytes: Vec<u8> = ids.into_iter().flat_map(u64::to_be_bytes).collect();
    first_bytes(&bytes)
}

fn first_bytes(hashed: &[u8]) -> u64 {
    let hash: [u8; 20] = Sha1::digest(hashed).into();
    hash.first_chunk().copied().map_or(0, u64::from_be_bytes)
}

/// A value in the form in which Go's `encoding/json` writes it.
pub(super) fn go_json(value: &Value) -> String {
    let mut text = String::new();
    for c in value.to_string().chars() {
        match c {
            '<' | '>' | '&' | '\u{2028}' | '\u{2029}' => {
                text.push_str(&format!("\\u{:04x}", u32::from(c)));
            }
            c => text.push(c),
        }
    }
    text
}

/// A member as bucket `members` has it.
pub(super) fn member_json(member: &Member) -> String {
    let mut json = Map::new();
    json.insert("id".to_owned(), json!(member.id));
    json.insert("peerURLs".to_owned(), json!(member.peer_urls));
    if member.is_learner {
        json.insert("isLearner".to_owned(), json!(true));
    }
    if !member.name.is_empty() {
        json.insert("name".to_owned(), json!(member.name));
    }
    if !member.client_urls.is_empty() {
        json.insert("clientURLs".to_owned(), json!(member.client_urls));
    }
    go_json(&Value::Object(json))
}

/// The key of a member in the buckets `members` and `members_removed`.
pub(super) fn member_key(id: u64) -> Vec<u8> {
    format!("{id:x}").into_bytes()
}

fn find(id: u64, base: &Snapshot, buckets: &Buckets) -> Option<Member> {
    Member::from_json(id, buckets.get(base, MEMBERS, &member_key(id))?)
}

fn save(member: &Member, buckets: &mut Buckets) {
    let value = member_json(member).into_bytes();
    buckets.set(MEMBERS, &member_key(member.id), Some(value));
}

/// Applies a change of the members: ConfChange {2 kind, 3 number, 4 the member in JSON}. etcd
/// refuses what does not fit the members that there are. `None` if it cannot be read.
pub(super) fn change(data: &[u8], base: &Snapshot, buckets: &mut Buckets) -> Option<()> {
    let (mut kind, mut id, mut context) = (0, 0, &[][..]);
    for field in Fields::new(data) {
        let field = field.ok()?;
        match field.number {
            2 => kind = field.number().ok()?,
            3 => id = field.number().ok()?,
            4 => context = field.bytes().ok()?,
            _ => {}
        }
    }
    let there = find(id, base, buckets);
    let was_removed = buckets.get(base, REMOVED, &member_key(id)).is_some();
    let given = || Member::from_json(id, context);
    let is_promotion = || {
        let context: Option<Value> = serde_json::from_slice(context).ok();
        context.is_some_and(|context| context["isPromote"] == true)
    };
    match (kind, there) {
        (0..=3, _) if was_removed => {}
        (0 | 3, Some(member)) if is_promotion() => {
            let is_learner = false;
            save(
                &Member {
                    is_learner,
                    ..member
                },
                buckets,
            );
        }
        (0 | 3, None) => save(&given()?, buckets),
        (1, Some(_)) => {
            buckets.set(MEMBERS, &member_key(id), None);
            buckets.set(REMOVED, &member_key(id), Some(b"removed".to_vec()));
        }
        (2, Some(member)) => {
            let Member {
                peer_urls,
                is_learner,
                ..
            } = given()?;
            let member = Member {
                peer_urls,
                is_learner,
                ..member
            };
            save(&member, buckets);
        }
        (0..=3, _) => {}
        _ => return None,
    }
    Some(())
}

/// A member tells its name and addresses, as etcd 3.6 writes it: {1 number, 2 {1 name, 2 addresses
/// for clients}}.
pub(super) fn named(data: &[u8], base: &Snapshot, buckets: &mut Buckets) {
    let (mut id, mut name, mut client_urls) = (0, String::new(), Vec::new());
    let text = |bytes| String::from_utf8_lossy(bytes).into_owned();
    for field in Fields::new(data).flatten() {
        match (field.number, field.number(), field.bytes()) {
            (1, Ok(number), _) => id = number,
            (2, _, Ok(attributes)) => {
                for field in Fields::new(attributes).flatten() {
                    match (field.number, field.bytes()) {
                        (1, Ok(bytes)) => name = text(bytes),
                        (2, Ok(bytes)) => client_urls.push(text(bytes)),
                        _ => {}
                    }
                }
            }
            _ => {}
        }
    }
    set_names(id, name, client_urls, base, buckets);
}

fn set_names(
    id: u64,
    name: String,
    client_urls: Vec<String>,
    base: &Snapshot,
    buckets: &mut Buckets,
) {
    if let Some(member) = find(id, base, buckets) {
        let member = Member {
            name,
            client_urls,
            ..member
        };
        save(&member, buckets);
    }
}

/// The same and the version of the cluster, as etcd 3.4 and 3.5 write them to their old store.
pub(super) fn v2store(path: &[u8], value: &[u8], base: &Snapshot, buckets: &mut Buckets) {
    if path == b"/0/version" {
        return set_version(value, buckets);
    }
    let member = path
        .strip_prefix(b"/0/members/")
        .and_then(|rest| rest.strip_suffix(b"/attributes"));
    let id = member
        .and_then(|hex| std::str::from_utf8(hex).ok())
        .and_then(|hex| u64::from_str_radix(hex, 16).ok());
    if let Some(id) = id
        && let Some(given) = Member::from_json(id, value)
    {
        set_names(id, given.name, given.client_urls, base, buckets);
    }
}

pub(super) fn set_version(version: &[u8], buckets: &mut Buckets) {
    buckets.set(CLUSTER, b"clusterVersion", Some(version.to_vec()));
}
