//! `cat`, `put`, `mv`, `rm` and `load` take etcd's keys as etcdctl does.

use std::collections::BTreeMap;

use crate::common::Etcd;
use crate::common::case::{Case, assert_failed};
use crate::common::environment::commit_unsafe_edits;
use crate::common::rng::{Floor, Rng, assert_floor, seeded};
use crate::common::temp::TempDir;
use crate::etcd::support::keys::{save_snapshot, served_keys, start_restored};

/// The value and the lease ID of each key.
type State = BTreeMap<String, (String, i64)>;

fn state_of(etcd: &Etcd) -> State {
    let text = |bytes| String::from_utf8(bytes).expect("UTF-8 text");
    served_keys(etcd).into_iter().map(|(key, kv)| (text(key), (text(kv.value), kv.lease))).collect()
}

fn random_key(rng: &mut Rng, segments: &[&str]) -> String {
    let path: Vec<_> = (0..rng.range(1, 3)).map(|_| *rng.pick(segments)).collect();
    format!("/{}", path.join("/"))
}

/// Starts an etcd with keys that no path spells, a third of them with a lease.
fn start_with_random_keys(dir: &TempDir, rng: &mut Rng) -> Etcd {
    let etcd = Etcd::start_new(&dir.join("data"), "one");
    let granted = etcd.ask(&["lease", "grant", "3600"]);
    let lease = granted.split(' ').nth(1).expect("lease ID granted");
    let long = "l".repeat(300);
    let segments =
        ["a", "a", "b", "", "", "%", "a%", "%41", "%25", "0x61", "0x00", "*", ".", &long];
    etcd.ask(&["put", "--lease", lease, "/a/lock/holder", "held"]);
    for number in 0..24 {
        let key = random_key(rng, &segments);
        let key = if rng.one_in(8) { format!("bare{key}") } else { key };
        let lease = if rng.one_in(3) { lease } else { "0" };
        etcd.ask(&["put", "--lease", lease, &key, &format!("value {number}")]);
    }
    etcd
}

/// Runs one random command on `db`, and the same with etcdctl. Returns false if boltfs has refused
/// an ambiguous operand.
fn edit_both(case: &Case, etcd: &Etcd, rng: &mut Rng) -> bool {
    let state = state_of(etcd);
    let live = rng.pick(&state.keys().collect::<Vec<_>>()).to_string();
    let (value, lease) = &state[&live];
    assert_eq!(case.sh_ok(&format!("boltfs cat db '{live}'")).text(), *value, "{live}");
    // An escape in a new key keeps its meaning in a path.
    let new = random_key(rng, &["a", "b", "c", "", "50%off", "0xyz"]) + "/b";
    let new = if rng.one_in(3) { new.replacen("/b", "", 1).replace("/a", "/a/c") } else { new };
    let new = if new.is_empty() || new.ends_with('/') { new + "/a" } else { new };
    let is_prefix = |key: &str| {
        let prefix = format!("{}/", key.strip_suffix('/').unwrap_or(key));
        state.keys().any(|other| other != key && other.starts_with(&prefix))
            || state.keys().any(|other| other.starts_with(&format!("{key}/")))
    };
    let has_empty_segment = new.contains("//") && !state.contains_key(&new);
    let lease = format!("--lease={lease:x}");
    let put = |key| {
        vec![
            "put",
            if state.contains_key(key) { "--ignore-lease" } else { "--lease=0" },
            key,
            "new",
        ]
    };
    let uses_load = rng.one_in(2);
    let write = |key: &str| {
        if uses_load {
            format!(r#"echo '{{"path":"{key}","text":"new"}}' | boltfs load db"#)
        } else {
            format!("printf new | boltfs put db '{key}'")
        }
    };
    let (line, requests, is_ambiguous) = match rng.below(5) {
        0 if live.starts_with('/') => (write(&live), vec![put(&*live)], false),
        0 => (format!("printf new | boltfs put db '{live}'"), vec![put(&*live)], false),
        1 => (write(&new), vec![put(&*new)], has_empty_segment),
        2 => (format!("boltfs rm -r db '{live}'"), vec![vec!["del", &live]], is_prefix(&live)),
        // As with mv(1), a prefix as the destination receives the source.
        3 if !state.contains_key(&new) && !is_prefix(&new) => (
            format!("boltfs mv db '{live}' '{new}'"),
            vec![vec!["put", &lease, &new, value], vec!["del", &live]],
            is_prefix(&live) || has_empty_segment,
        ),
        _ => (format!("boltfs rm db '{live}'"), vec![vec!["del", &live]], false),
    };
    let output = case.sh(&format!("{line} --strict"));
    assert_eq!(output.is_success(), !is_ambiguous, "{line}: {output}");
    for request in requests.iter().filter(|_| !is_ambiguous) {
        etcd.ask(request);
    }
    !is_ambiguous
}

/// Moves all keys below `/a/` in `db` and with etcdctl. Returns the number of those with a lease.
fn move_prefix_in_both(case: &Case, etcd: &Etcd) -> usize {
    let mut moved = state_of(etcd);
    moved.retain(|key, _| key.starts_with("/a/"));
    // As in a mount, a prefix cannot move with a segment that is longer than a file name.
    for key in moved.keys().filter(|key| key.len() > 255) {
        case.sh_ok(&format!("boltfs rm db '{key}'"));
        etcd.ask(&["del", key]);
    }
    moved.retain(|key, _| key.len() <= 255);
    if !moved.is_empty() {
        case.sh_ok("boltfs mv --strict db .etcd/a/ /moved");
    }
    for (key, (value, lease)) in &moved {
        etcd.ask(&["put", &format!("--lease={lease:x}"), &key.replacen("/a", "/moved", 1), value]);
        etcd.ask(&["del", key]);
    }
    moved.values().filter(|(_, lease)| *lease != 0).count()
}

// Proves K16.
#[test]
fn edits_of_literal_keys_give_the_keys_of_etcdctl() {
    let (mut edits, mut moved_leases) = (0, 0);
    seeded(0x11e7, 10, |_, rng| {
        let dir = TempDir::new("literal-keys");
        let etcd = start_with_random_keys(&dir, rng);
        let case = Case::with(|db| drop(save_snapshot(&etcd, db)));
        edits += (0..14).filter(|_| edit_both(&case, &etcd, rng)).count();
        moved_leases += move_prefix_in_both(&case, &etcd);
        assert_eq!(state_of(&start_restored(&dir, "restored", &case.db())), state_of(&etcd));
    });
    assert_floor("edits that were not ambiguous", edits, Floor { quick: 6, full: 90 });
    assert_floor("leases in moved prefixes", moved_leases, Floor { quick: 1, full: 10 });
}

// Proves U105.
#[test]
fn a_listing_of_all_keys_loads_with_its_leases() {
    seeded(0x11e8, 4, |_, rng| {
        let dir = TempDir::new("listed-keys");
        let etcd = start_with_random_keys(&dir, rng);
        let expected = state_of(&etcd);
        let case = Case::with(|db| drop(save_snapshot(&etcd, db)));
        case.sh_ok("boltfs ls -R --json db .etcd >lines");
        etcd.ask(&["del", "", "--from-key"]);
        etcd.ask(&["put", "/a", "a key where the listing may have a prefix"]);
        save_snapshot(&etcd, &case.join("emptied"));
        case.sh_ok(
            "boltfs rm --output without-a emptied /a
             boltfs load --strict without-a lines
             boltfs load --strict without-a lines 2>&1 | grep 'nothing to commit'
             boltfs load --no-strict emptied lines
             boltfs ls -R db .etcd | grep -v '/$' | xargs -d '\\n' boltfs cat emptied",
        );
        assert_eq!(state_of(&start_restored(&dir, "loaded", &case.join("without-a"))), expected);
    });
}

// Proves U105.
#[test]
fn a_key_that_cannot_get_its_lease_is_an_unsafe_edit() {
    let case = Case::cluster();
    case.sh_ok(
        r#"echo '{"path":".etcd/lock","text":"me","lease":"00000000000000ff"}' >lines
           boltfs ls -R --json db /registry/configmaps >plain"#,
    );
    assert_failed(&case.sh("boltfs load --strict db lines"), 1, "/lock would never expire");
    assert_failed(&case.sh("boltfs load new lines"), 1, "is a key of etcd");
    let output = case.sh_ok("boltfs load new plain");
    assert!(output.stderr.contains("is an ordinary bucket"), "{output}");
}

// Proves U502.
#[test]
fn an_ambiguous_write_keeps_its_meaning_as_a_path_and_names_both() {
    commit_unsafe_edits();
    let case = Case::cluster();
    case.sh_ok(
        "for key in /dns/zone /dns/zone/www /t/node; do printf old | boltfs put db $key; done",
    );
    case.sh_ok("EDITOR='sed -i s/old/new/' boltfs edit db /dns/zone");
    for (operands, meanings) in [
        ("-r db /dns/zone", "takes the path .etcd/dns/zone, not the key .etcd/dns/zone%"),
        ("db /t//node", "takes the path .etcd/t/node, not the key .etcd/t/%/node"),
    ] {
        assert_failed(&case.sh(&format!("boltfs rm --strict {operands}")), 1, meanings);
        assert!(case.sh_ok(&format!("boltfs rm {operands}")).stderr.contains(meanings));
    }
    let rest =
        case.sh_ok("boltfs etcd get db -o keys | grep -v ^/registry; boltfs cat db /dns/zone");
    assert!(rest.text().ends_with("/dns/zone\nnew") && !rest.text().contains("/t/"), "{rest}");
}

#[test]
fn a_write_to_another_key_than_was_spelled_names_that_key() {
    let case = Case::cluster();
    case.sh_ok("printf old | boltfs put db /p/from");
    for (line, key) in [
        ("printf new | boltfs put db /p/50%", "/p/50"),
        ("boltfs mv db /p/from /p/a%25", "/p/a%"),
        ("printf new | boltfs put db /p/%/b", "/p//b"),
    ] {
        let output = case.sh_ok(&format!("{line} --strict"));
        assert!(output.stderr.contains(&format!("it means the key {key}\n")), "{output}");
        assert!(!case.sh_ok(&format!("boltfs rm db {key}")).stderr.contains("warning"));
    }
    let lines = "printf new | boltfs put db .etcd/p/50%25; boltfs cat db /p/50%";
    assert_eq!(case.sh_ok(lines).text(), "new");
}

// Proves U105.
#[test]
fn a_long_key_loads_with_the_keys_below_it() {
    let lines = r#"key=/$(printf 'l%.0s' {1..300})
        printf '{"path":".etcd%s","text":"%s"}\n' $key/%key above $key/% below | boltfs load db
        boltfs cat db $key $key/"#;
    assert_eq!(Case::cluster().sh_ok(lines).text(), "abovebelow");
}

// Proves K340.
#[test]
fn a_new_top_level_bucket_is_unsafe_and_never_advised() {
    let case = Case::cluster();
    for line in [
        "printf v | boltfs put -p db app/b",
        r#"echo '{"path":"app/b","text":"v"}' | boltfs load db"#,
        "boltfs mkdir db app",
        "boltfs mv db /registry/configmaps app",
        "boltfs export db out; mkdir out/app; boltfs apply out",
    ] {
        assert_failed(&case.sh(&format!("{line} --strict")), 1, ".etcd/%noslash/app/");
    }
    for line in
        ["put db app/b /dev/null", "mkdir db app/b", "mv db cluster/* app/b", "set db app/b v"]
    {
        let output = case.sh(&format!("boltfs {line}")).expect_failure();
        assert!(!output.stderr.contains("-p"), "{output}");
    }
    case.sh_ok(
        "not boltfs put db app/b /dev/null 2>advice
         printf v | boltfs put --strict db $(grep -o '[.]etcd/.*' advice)
         boltfs etcd get db -o keys | grep -x app/b
         boltfs rm -r db alarm; boltfs mkdir --strict db alarm
         boltfs mkdir --no-strict db notes; printf v | boltfs put --strict -p db notes/a/b",
    );
}

// Proves U122.
#[test]
fn load_refuses_a_leading_slash_that_is_no_new_key_of_etcd() {
    let case = Case::cluster();
    for (paths, database, message) in [
        ("/key/x", "db", ".etcd/key/x"),
        ("/app/", "db", ".etcd/app/%"),
        ("/app/x .etcd/app/x", "db", "on line 1 already"),
        ("/app/x", "new", "leave out the leading slash"),
    ] {
        let line =
            format!(r#"printf '{{"path":"%s","text":""}}\n' {paths} | boltfs load {database}"#);
        assert_failed(&case.sh(&line), 1, message);
    }
}

// Proves U122.
#[test]
fn load_accepts_the_ciphertext_that_the_keys_decrypt() {
    let case = Case::cluster();
    let keys = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/encryption.yaml");
    std::fs::copy(keys, case.join("keys")).unwrap();
    case.sh_ok(
        r#"key=/registry/secrets/shop/db-password
           boltfs ls --json db $key >lines
           boltfs rm --output target db $key; boltfs etcd compact target; cp target second
           sed "s/secret: .*/secret: $(printf %032d 1 | base64)/" keys >other
           not boltfs load target lines
           not boltfs load --encryption-config other target lines
           sed s,/shop/,/default/, lines | not boltfs load --encryption-config keys target
           boltfs load --strict --encryption-config keys target lines
           cmp <(boltfs cat --raw db $key) <(boltfs cat --raw target $key)
           boltfs load --encryption-config keys target lines 2>&1 | grep 'nothing to commit'

           boltfs cat --encryption-config keys db $key >secret.yaml
           printf '{"path":"%s","base64":"%s"}' $key $(boltfs etcd encode secret.yaml | base64 -w0) |
               boltfs load --encryption-config keys second
           boltfs cat --raw second $key | grep -a ^k8s:enc:
           boltfs cat --encryption-config keys second $key | cmp - secret.yaml"#,
    );
}

#[test]
fn a_built_in_object_that_is_stored_as_json_needs_valid_fields() {
    let case = Case::cluster();
    let load = |fields: &str, option: &str| {
        let head =
            r#""apiVersion":"v1","kind":"ConfigMap","metadata":{"name":"x","namespace":"shop"}"#;
        let line =
            format!(r#"{{"path":"/registry/configmaps/shop/x","json":{{{head},{fields}}}}}"#);
        case.sh(&format!("echo '{line}' | boltfs load -n {option} db"))
    };
    load(r#""binaryData":{"p":"eA=="},"fieldOfALaterRelease":1"#, "").expect_success();
    for fields in [r#""binaryData":{"p":"!!"}"#, r#""data":{"p":8080}"#] {
        assert_failed(&load(fields, ""), 1, "could not use");
        load(fields, "--force").expect_success();
    }
}

// Proves K16.
#[test]
fn a_move_onto_a_key_with_another_lease_is_unsafe() {
    let case = Case::cluster();
    case.sh_ok(
        r#"lease=$(boltfs keys --format hex db lease)
           printf '{"path":"/%s","text":"v","lease":"%s"}\n' a $lease b $lease c 0 | boltfs load db"#,
    );
    for operands in ["/a /c", "/c /a"] {
        assert_failed(&case.sh(&format!("boltfs mv --strict db {operands}")), 1, "its own expiry");
    }
    case.sh_ok(
        "boltfs mv --strict db /a /b
         boltfs rm db /c; boltfs mv --strict db /b /c
         boltfs ls --json db /c | grep lease",
    );
}

// Proves K1735.
#[cfg(feature = "mount")]
#[test]
fn a_move_onto_another_lease_is_unsafe_in_a_mount_but_a_saved_file_is_not() {
    let case = Case::cluster();
    case.sh_ok(
        r#"lease=$(boltfs keys --format hex db lease)
           printf '{"path":"/%s","text":"%s","lease":"%s"}\n' leased old $lease lasting v 0 equal old 0 |
               boltfs load db"#,
    );
    let in_mount = |line: &str| case.sh(&format!("boltfs db mnt -- sh -c 'cd mnt/.etcd; {line}'"));
    for line in ["mv lasting leased", "mv leased lasting", "mv equal leased"] {
        let refused = in_mount(line);
        assert!(!refused.is_success() && refused.stderr.contains("its own expiry"), "{refused}");
        case.sh_ok("boltfs discard db");
    }
    in_mount("sed -i s/old/new/ leased; mv lasting equal").expect_success();
    case.sh_ok("boltfs ls --json db /leased | grep lease; test $(boltfs cat db /leased) = new");
}

#[cfg(feature = "mount")]
#[test]
fn the_hint_for_a_move_onto_another_lease_moves_the_value_and_its_lease() {
    for (from, to) in [("leased", "lasting"), ("lasting", "leased")] {
        Case::cluster().sh_ok(&format!(
            r#"lease=$(boltfs keys --format hex db lease)
               printf '{{"path":"/%s","text":"%s","lease":"%s"}}\n' leased leased $lease lasting lasting 0 |
                   boltfs load db
               lease_of() {{ boltfs ls --json db /$1 | jq .lease; }}
               moved=$(lease_of {from})
               boltfs db mnt
               mv mnt/.etcd/{from} mnt/.etcd/{to}
               not boltfs commit mnt 2>refusal
               grep -q 'undo the move, delete its target, commit, and move again' refusal
               mv mnt/.etcd/{to} mnt/.etcd/{from}
               rm -f mnt/.etcd/{to}
               boltfs commit mnt
               mv mnt/.etcd/{from} mnt/.etcd/{to}
               boltfs umount mnt
               test $(boltfs cat db /{to}) = {from}
               test $(lease_of {to}) = $moved"#
        ));
    }
}

// Proves K1735.
#[cfg(feature = "mount")]
#[test]
fn a_move_onto_another_lease_is_judged_by_the_last_commit_of_a_mount() {
    Case::cluster().sh_ok(
        r#"lease=$(boltfs keys --format hex db lease)
           printf '{"path":"/%s","text":"v","lease":"%s"}\n' leased $lease | boltfs load db
           boltfs db mnt
           printf new >mnt/.etcd/new
           boltfs commit mnt
           mv mnt/.etcd/new mnt/.etcd/leased
           not boltfs commit mnt 2>refusal
           grep -q 'its own expiry' refusal
           boltfs commit --no-strict mnt

           printf lasting >mnt/.etcd/lasting
           boltfs umount mnt
           boltfs db mnt
           mv mnt/.etcd/lasting mnt/.etcd/leased
           boltfs commit --no-strict mnt
           printf edited >mnt/.etcd/leased
           boltfs umount mnt
           test $(boltfs cat db /leased) = edited"#,
    );
}
