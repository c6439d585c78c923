//! Computes member IDs and cluster IDs as etcd does.

use sha1::{Digest, Sha1};

use crate::etcd::meta::Member;

/// Computes a member ID as etcd does: a SHA-1 of the sorted peer URLs and the cluster token.
pub fn member_id(peer_urls: &[String], token: &str) -> u64 {
    let mut sorted: Vec<&str> = peer_urls.iter().map(String::as_str).collect();
    sorted.sort_unstable();
    sha1_prefix(&(sorted.concat() + token).into_bytes())
}

/// Computes the cluster ID as etcd does: a SHA-1 of the sorted IDs of the initial members.
pub fn cluster_id(members: &[Member]) -> u64 {
    let mut ids: Vec<u64> = members.iter().map(|member| member.id).collect();
    ids.sort_unstable();
    let bytes: Vec<u8> = ids.into_iter().flat_map(u64::to_be_bytes).collect();
    sha1_prefix(&bytes)
}

/// Returns the first eight bytes of the SHA-1 of `hashed`, as a big-endian number.
fn sha1_prefix(hashed: &[u8]) -> u64 {
    let hash: [u8; 20] = Sha1::digest(hashed).into();
    hash.first_chunk().copied().map_or(0, u64::from_be_bytes)
}
