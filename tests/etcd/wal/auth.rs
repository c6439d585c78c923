//! Replay with authentication enabled permits and denies what etcd did.

use boltfs::codec::protobuf::Fields;
use serde_json::{Value, json};

use super::recovery::{
    Content, accepts, bucket, crash_back_to, database, recover, snapshot, status,
};
use crate::common::mount::boltfs;
use crate::common::rng::seeded;
use crate::common::{Etcd, Rng, TempDir};
use crate::support::gateway::{Gateway, text};
use crate::support::traffic::Random;

const ROOT: &[&str] = &["--user", "root:pw"];
const FAST: &[&str] = &["--bcrypt-cost=4"];

fn enable(etcd: &Etcd) {
    etcd.ask(&["user", "add", "root:pw"]);
    etcd.ask(&["user", "grant-role", "root", "root"]);
    etcd.ask(&["auth", "enable"]);
}

fn key(rng: &mut Rng) -> Value {
    text(format!("k{:02}", rng.below(5) * 10))
}

/// Returns a random change of users and roles, which etcd may refuse.
fn auth_change(rng: &mut Rng) -> (&'static str, Value) {
    let (user, role) = (*rng.pick(&["u", "v"]), *rng.pick(&["q", "r", "s"]));
    let start = rng.below(4);
    let end = match rng.below(5) {
        0 => text(""),
        1 => text([0]),
        _ => text(format!("k{:02}", rng.range(start + 1, 5) * 10)),
    };
    let start = text(format!("k{:02}", start * 10));
    match rng.below(20) {
        0 => ("auth/user/add", json!({"name": user, "password": "pw"})),
        1 => (
            "auth/user/changepw",
            json!({"name": user, "password": "pw"}),
        ),
        2 => ("auth/user/revoke", json!({"name": user, "role": role})),
        3 => ("auth/role/delete", json!({"role": role})),
        4 | 5 => ("auth/role/add", json!({"name": role})),
        6..10 => ("auth/user/grant", json!({"user": user, "role": role})),
        10 | 11 => (
            "auth/role/revoke",
            json!({"role": role, "key": start, "range_end": end}),
        ),
        _ => {
            let kind = *rng.pick(&["READ", "WRITE", "READWRITE", "READWRITE"]);
            let permission = json!({"permType": kind, "key": start, "range_end": end});
            ("auth/role/grant", json!({"name": role, "perm": permission}))
        }
    }
}

/// Bucket `authUsers` without the password hashes, for which each member of 3.4 draws its own salt.
fn without_hashes(mut users: Content) -> Content {
    for user in users.values_mut() {
        let fields = Fields::new(user).map(|field| field.expect("a user"));
        let kept = fields.filter(|field| field.number != 2);
        *user = kept.flat_map(|field| field.raw).copied().collect();
    }
    users
}

// Proves K30, K211.
#[test]
fn replay_enforces_the_permissions_of_changing_roles() {
    seeded(2, |_, rng| {
        let dir = TempDir::new("etcd-wal-auth");
        let etcd = Etcd::start_new_with(&dir.join("data"), "one", FAST);
        let backup = snapshot(&dir, &etcd, "backup.db", &[]);
        for (user, role) in [("u", "q"), ("v", "r")] {
            etcd.ask(&["user", "add", &format!("{user}:pw")]);
            etcd.ask(&["role", "add", role]);
            etcd.ask(&["user", "grant-role", user, role]);
        }
        enable(&etcd);
        let nobody = Gateway::new(&etcd);
        let root = nobody.log_in("root", "pw").expect("root logs in");
        let (mut middle, mut outcomes) = (None, [0, 0]);
        for round in 0..30 {
            for _ in 0..3 {
                let (path, request) = auth_change(rng);
                accepts(&root, path, request);
            }
            let name = *rng.pick(&["u", "u", "v", "v", "root"]);
            let user = nobody.log_in(name, "pw").expect("the user logs in");
            let mut traffic = Random::new(user.clone(), rng).without_reversed_ranges();
            traffic.send(25).unwrap();
            let put = json!({"key": key(rng), "prev_kv": rng.one_in(2)});
            outcomes[usize::from(accepts(&user, "kv/put", put))] += 1;
            let is_added = accepts(&user, "auth/role/add", json!({"name": format!("x{round}")}));
            assert_eq!(is_added, name == "root");
            assert!(!accepts(&nobody, "kv/put", json!({"key": key(rng)})));
            if round == 15 {
                middle = Some(snapshot(&dir, &etcd, "middle.db", ROOT));
            }
        }
        assert!(!outcomes.contains(&0), "denied and permitted: {outcomes:?}");
        assert!(accepts(&root, "kv/put", json!({"key": text("last")})));
        assert!(accepts(&root, "auth/disable", json!({})));
        let wanted = snapshot(&dir, &etcd, "wanted.db", &[]);
        let peer = etcd.peer().to_owned();
        let data = crash_back_to(etcd, &wanted);

        for (name, backup) in [("new", backup), ("newer", middle.unwrap())] {
            recover(&backup, &data, &dir.join(name), &[]).expect_success();
            let found = database(&dir.join(name));
            for name in ["auth", "authRoles", "lease"] {
                assert_eq!(bucket(&found, name), bucket(&wanted, name), "{name}");
            }
            let users = [&found, &wanted].map(|file| without_hashes(bucket(file, "authUsers")));
            assert_eq!(users[0], users[1]);
            let (found, wanted) = (bucket(&found, "key"), bucket(&wanted, "key"));
            // A replay leaves compactions to etcd, so it keeps more records.
            assert_eq!(found.last_key_value(), wanted.last_key_value());
            assert!(wanted.iter().all(|(key, kv)| found.get(key) == Some(kv)));
        }
        let etcd = Etcd::start_existing(&dir.join("new"), "one", &peer);
        etcd.ask(&["auth", "enable"]);
        let gateway = Gateway::new(&etcd);
        assert!(gateway.log_in("v", "pw").is_some() && gateway.log_in("v", "other").is_none());
    });
}

// Proves K30.
#[test]
fn a_lease_needs_permission_for_its_keys() {
    let dir = TempDir::new("etcd-wal-auth-lease");
    let etcd = Etcd::start_new_with(&dir.join("data"), "one", FAST);
    etcd.ask(&["user", "add", "u:pw"]);
    etcd.ask(&["role", "add", "r"]);
    etcd.ask(&["role", "grant-permission", "r", "write", "mine"]);
    etcd.ask(&["user", "grant-role", "u", "r"]);
    enable(&etcd);
    let root = Gateway::new(&etcd).log_in("root", "pw").unwrap();
    let user = Gateway::new(&etcd).log_in("u", "pw").unwrap();
    let put = |key, lease| json!({"key": text(key), "lease": lease});
    assert!(accepts(&user, "lease/grant", json!({"ID": 1, "TTL": 9000})));
    assert!(accepts(&root, "kv/put", put("secret", 1)));
    let backup = snapshot(&dir, &etcd, "backup.db", ROOT);
    assert!(!accepts(&user, "kv/put", put("mine", 1)));
    assert!(accepts(&user, "lease/grant", json!({"ID": 2, "TTL": 9000})));
    assert!(accepts(&user, "kv/put", put("mine", 2)));
    assert!(accepts(&root, "kv/put", put("other", 2)));
    assert!(!accepts(&user, "lease/revoke", json!({"ID": 2})));
    let wanted = snapshot(&dir, &etcd, "wanted.db", ROOT);
    let data = crash_back_to(etcd, &backup);

    let keys = boltfs().args(&["etcd", "get", "-o", "keys"]).arg(&data);
    assert_eq!(keys.run().expect_success().text(), "mine\nother\nsecret\n");
    assert_eq!(status(&data)["revision"], status(&wanted)["revision"]);
}

#[cfg(mounts)]
#[test]
fn a_denied_last_write_does_not_block_the_recipe_for_a_lost_password() {
    let dir = TempDir::new("etcd-wal-auth-denied");
    let etcd = Etcd::start_new_with(&dir.join("data"), "one", FAST);
    etcd.ask(&["put", "a", "1"]);
    etcd.ask(&["user", "add", "u:pw"]);
    enable(&etcd);
    let before = snapshot(&dir, &etcd, "before.db", ROOT);
    let denied = etcd.ctl(&["--user", "u:pw", "put", "denied", "1"]);
    denied.expect_failure();
    let peer = etcd.peer().to_owned();
    let data = crash_back_to(etcd, &before);

    let recipe = ["--", "sh", "-c", "rm \"$BOLTFS_MOUNT\"/auth/authEnabled"];
    boltfs().arg(&data).args(&recipe).run().expect_success();
    let etcd = Etcd::start_existing(&data, "one", &peer);
    assert_eq!(etcd.ask(&["get", "", "--prefix"]), "a\n1\n");
}
