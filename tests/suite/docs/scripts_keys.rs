//! The recipes of docs/scripts.md for keys from variables, run over generated keys.

use std::collections::BTreeSet;

use crate::common::Etcd;
use crate::common::case::Case;
use crate::common::etcd::restore;
use crate::common::process::free_url;
use crate::common::rng::{Rng, seeded};
use crate::etcd::support::keys::served_keys;

/// Returns the first command of the page that contains `words`.
fn command_with(words: &str) -> &'static str {
    let lines = include_str!("../../../docs/scripts.md").lines();
    lines.filter_map(|line| line.strip_prefix("$ ")).find(|line| line.contains(words)).expect(words)
}

/// Returns text that a shell takes literally in single quotes.
fn odd_text(rng: &mut Rng) -> String {
    let parts = [
        "/", "/", "a", "key", "%", "%2F", "*", " ", "\n", ".", "..", "0x61", "-", "é", "7",
        "%noslash",
    ];
    (0..rng.range(1, 5)).map(|_| *rng.pick(&parts)).collect()
}

// Proves N9.
#[test]
fn the_index_recipe_stores_each_byte_of_its_key() {
    seeded(0x1d10, 4, |_, rng| {
        let mut script = String::from("boltfs --int db mnt; mkdir mnt/posts_by_author\n");
        let mut expected = BTreeSet::new();
        let random_ids = [0, 8, 32, 48].map(|shift| rng.next() >> shift);
        for id in [0, 10, 0x0a00, 0x2f0a, 0x2020_2020_2020_2a20].into_iter().chain(random_ids) {
            let author = odd_text(rng);
            let hex = command_with("hex=$(")
                .replace("--int 4", &format!("--int {id}"))
                .replace("bob", &format!("%s '{author}'"));
            script.extend([&hex, "\n", command_with("name --hex"), "\n"]);
            expected.insert([author.as_bytes(), &id.to_be_bytes()].concat());
        }
        let case = Case::new();
        case.sh_ok(&format!("{script}boltfs umount mnt"));
        let content = case.content();
        let index = content.bucket(&[b"posts_by_author".to_vec()]).unwrap();
        assert_eq!(index.nodes.keys().cloned().collect::<BTreeSet<_>>(), expected);
    });
}

// Proves U354.
#[test]
#[ignore = "slow: scripts/test --all"]
fn the_etcd_recipe_writes_keys_with_and_without_a_leading_slash() {
    seeded(0x5a54, 4, |_, rng| {
        let case = Case::with(|_| {});
        let mut keys = BTreeSet::from(["a", "/a", "a/b", "/", "members"].map(str::to_owned));
        keys.extend((0..12).map(|_| odd_text(rng)));
        let etcd = Etcd::start_new(&case.join("old"), "m");
        for key in keys.iter().step_by(2) {
            etcd.ask(&["put", "--", key, "off"]);
        }
        etcd.ask(&["snapshot", "save", case.join("etcd.db").to_str().unwrap()]);
        etcd.kill();

        let recipe = ["name=$(", "%noslash"].map(command_with).join("\n");
        for key in &keys {
            case.sh_ok(&format!("key='{key}'\n{recipe}"));
        }
        let peer = free_url();
        restore(&case.join("etcd.db"), &case.join("new"), "m", &peer);
        let served = served_keys(&Etcd::start_existing(&case.join("new"), "m", &peer));
        let served: Vec<_> = served.into_iter().map(|(key, state)| (key, state.value)).collect();
        let expected: Vec<_> =
            keys.into_iter().map(|key| (key.into_bytes(), b"on".to_vec())).collect();
        assert_eq!(served, expected);
    });
}
