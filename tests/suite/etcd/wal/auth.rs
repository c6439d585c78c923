//! Replay with authentication enabled permits and denies what etcd did.

use std::path::Path;

use boltfs::value::codec::protobuf::Fields;
use serde_json::{Value, json};

use super::recovery::{
    Content, crash_back_to, database_path, read_bucket, read_status, recover, save_backup,
    try_request,
};
use crate::common::mount::boltfs;
use crate::common::rng::seeded;
use crate::common::{Etcd, Rng, TempDir};
use crate::etcd::support::gateway::{Gateway, text};
use crate::etcd::support::traffic::Random;

const ROOT: &[&str] = &["--user", "root:pw"];
const FAST: &[&str] = &["--bcrypt-cost=4"];

fn enable_auth(etcd: &Etcd) {
    etcd.ask(&["user", "add", "root:pw"]);
    etcd.ask(&["user", "grant-role", "root", "root"]);
    etcd.ask(&["auth", "enable"]);
}

fn random_key(rng: &mut Rng) -> Value {
    text(format!("k{:02}", rng.below(5) * 10))
}

/// Returns a random change of users and roles, which etcd may refuse.
fn random_auth_change(rng: &mut Rng) -> (&'static str, Value) {
    let user = *rng.pick(&["u", "v"]);
    let role = *rng.pick(&["q", "r", "s"]);
    let start = rng.below(4);
    let end = match rng.below(5) {
        0 => text(""),
        1 => text([0]),
        _ => text(format!("k{:02}", rng.range(start + 1, 5) * 10)),
    };
    let start = text(format!("k{:02}", start * 10));
    match rng.below(20) {
        0 => ("auth/user/add", json!({"name": user, "password": "pw"})),
        1 => ("auth/user/changepw", json!({"name": user, "password": "pw"})),
        2 => ("auth/user/revoke", json!({"name": user, "role": role})),
        3 => ("auth/role/delete", json!({"role": role})),
        4 | 5 => ("auth/role/add", json!({"name": role})),
        6..10 => ("auth/user/grant", json!({"user": user, "role": role})),
        10 | 11 => ("auth/role/revoke", json!({"role": role, "key": start, "range_end": end})),
        _ => {
            let kind = *rng.pick(&["READ", "WRITE", "READWRITE", "READWRITE"]);
            let permission = json!({"permType": kind, "key": start, "range_end": end});
            ("auth/role/grant", json!({"name": role, "perm": permission}))
        }
    }
}

/// Bucket `authUsers` without the password hashes, for which each member of 3.4 draws its own salt.
fn without_hashes(mut users: Content) -> Content {
    const PASSWORD_FIELD: u32 = 2;
    for user in users.values_mut() {
        let fields = Fields::new(user).map(|field| field.expect("a user"));
        let kept = fields.filter(|field| field.number != PASSWORD_FIELD);
        *user = kept.flat_map(|field| field.raw).copied().collect();
    }
    users
}

/// Asserts that the replayed database `found` has the users, roles, leases and keys of `expected`.
fn assert_same_state(found: &Path, expected: &Path) {
    for name in ["auth", "authRoles", "lease"] {
        assert_eq!(read_bucket(found, name), read_bucket(expected, name), "{name}");
    }
    let users = |file: &Path| without_hashes(read_bucket(file, "authUsers"));
    assert_eq!(users(found), users(expected));
    let found = read_bucket(found, "key");
    let expected = read_bucket(expected, "key");
    // A replay leaves compactions to etcd, so it keeps more records.
    assert_eq!(found.last_key_value(), expected.last_key_value());
    assert!(expected.iter().all(|(key, kv)| found.get(key) == Some(kv)));
}

// Proves K18.
#[test]
#[ignore = "slow: scripts/test --all"]
fn replay_enforces_the_permissions_of_changing_roles() {
    seeded(0x5576_d729_f76f, 2, |_, rng| {
        let dir = TempDir::new("etcd-wal-auth");
        let etcd = Etcd::start_new_with(&dir.join("data"), "one", FAST);
        let backup = save_backup(&dir, &etcd, "backup.db", &[]);
        for (user, role) in [("u", "q"), ("v", "r")] {
            etcd.ask(&["user", "add", &format!("{user}:pw")]);
            etcd.ask(&["role", "add", role]);
            etcd.ask(&["user", "grant-role", user, role]);
        }
        enable_auth(&etcd);
        let nobody = Gateway::new(&etcd);
        let root = nobody.log_in("root", "pw").expect("root logs in");
        let mut middle = None;
        let mut permitted = 0;
        let mut denied = 0;
        for round in 0..30 {
            for _ in 0..3 {
                let (path, request) = random_auth_change(rng);
                try_request(&root, path, request);
            }
            let name = *rng.pick(&["u", "u", "v", "v", "root"]);
            let user = nobody.log_in(name, "pw").expect("the user logs in");
            let mut traffic = Random::new(user.clone(), rng).without_reversed_ranges();
            traffic.send(25).unwrap();
            let put = json!({"key": random_key(rng), "prev_kv": rng.one_in(2)});
            if try_request(&user, "kv/put", put) {
                permitted += 1;
            } else {
                denied += 1;
            }
            let is_added =
                try_request(&user, "auth/role/add", json!({"name": format!("x{round}")}));
            assert_eq!(is_added, name == "root");
            assert!(!try_request(&nobody, "kv/put", json!({"key": random_key(rng)})));
            if round == 15 {
                middle = Some(save_backup(&dir, &etcd, "middle.db", ROOT));
            }
        }
        assert!(permitted > 0 && denied > 0, "{permitted}, {denied}");
        assert!(try_request(&root, "kv/put", json!({"key": text("last")})));
        assert!(try_request(&root, "auth/disable", json!({})));
        let expected = save_backup(&dir, &etcd, "wanted.db", &[]);
        let peer = etcd.peer().to_owned();
        let data = crash_back_to(etcd, &expected);

        for (name, backup) in [("new", backup), ("newer", middle.unwrap())] {
            recover(&backup, &data, &dir.join(name), &[]).expect_success();
            assert_same_state(&database_path(&dir.join(name)), &expected);
        }
        let etcd = Etcd::start_existing(&dir.join("new"), "one", &peer);
        etcd.ask(&["auth", "enable"]);
        let gateway = Gateway::new(&etcd);
        assert!(gateway.log_in("v", "pw").is_some() && gateway.log_in("v", "other").is_none());
    });
}

// Proves K18.
#[test]
fn a_lease_needs_permission_for_its_keys() {
    let dir = TempDir::new("etcd-wal-auth-lease");
    let etcd = Etcd::start_new_with(&dir.join("data"), "one", FAST);
    etcd.ask(&["user", "add", "u:pw"]);
    etcd.ask(&["role", "add", "r"]);
    etcd.ask(&["role", "grant-permission", "r", "write", "mine"]);
    etcd.ask(&["user", "grant-role", "u", "r"]);
    enable_auth(&etcd);
    let root = Gateway::new(&etcd).log_in("root", "pw").unwrap();
    let user = Gateway::new(&etcd).log_in("u", "pw").unwrap();
    let put = |key, lease| json!({"key": text(key), "lease": lease});
    assert!(try_request(&user, "lease/grant", json!({"ID": 1, "TTL": 9000})));
    assert!(try_request(&root, "kv/put", put("secret", 1)));
    let backup = save_backup(&dir, &etcd, "backup.db", ROOT);
    assert!(!try_request(&user, "kv/put", put("mine", 1)));
    assert!(try_request(&user, "lease/grant", json!({"ID": 2, "TTL": 9000})));
    assert!(try_request(&user, "kv/put", put("mine", 2)));
    assert!(try_request(&root, "kv/put", put("other", 2)));
    assert!(!try_request(&user, "lease/revoke", json!({"ID": 2})));
    let expected = save_backup(&dir, &etcd, "wanted.db", ROOT);
    let data = crash_back_to(etcd, &backup);

    let keys = boltfs().args(&["etcd", "get", "-o", "keys"]).arg(&data);
    assert_eq!(keys.run().expect_success().text(), "mine\nother\nsecret\n");
    assert_eq!(read_status(&data)["revision"], read_status(&expected)["revision"]);
}

#[cfg(mounts)]
#[test]
fn a_denied_last_write_does_not_block_the_recipe_for_a_lost_password() {
    let dir = TempDir::new("etcd-wal-auth-denied");
    let etcd = Etcd::start_new_with(&dir.join("data"), "one", FAST);
    etcd.ask(&["put", "a", "1"]);
    etcd.ask(&["user", "add", "u:pw"]);
    enable_auth(&etcd);
    let before = save_backup(&dir, &etcd, "before.db", ROOT);
    etcd.ctl(&["--user", "u:pw", "put", "denied", "1"]).expect_failure();
    let peer = etcd.peer().to_owned();
    let data = crash_back_to(etcd, &before);

    let recipe = ["--", "sh", "-c", "rm \"$BOLTFS_MOUNT\"/auth/authEnabled"];
    boltfs().arg(&data).args(&recipe).run().expect_success();
    let etcd = Etcd::start_existing(&data, "one", &peer);
    assert_eq!(etcd.ask(&["get", "", "--prefix"]), "a\n1\n");
}
