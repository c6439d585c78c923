//! etcd's keys with `--exact`: an operand names a key or a prefix, whichever other keys exist.

use std::collections::BTreeMap;

use crate::common::case::Case;
use crate::common::rng::seeded;
use crate::common::{Etcd, Rng, TempDir};
use crate::etcd::support::keys::{live_values, save_snapshot, served_keys, start_restored};

/// Keys that are prefixes of each other, with their paths below `.etcd/`.
const KEYS: [(&str, &str); 8] = [
    ("/a", "a"),
    ("/a/a", "a/a"),
    ("/a/a/a", "a/a/a"),
    ("/a/*", "a/*"),
    ("/*", "*"),
    ("/*/a", "*/a"),
    ("/members", "members"),
    ("a", "%noslash/a"),
];

type Model = BTreeMap<String, Vec<u8>>;

/// Returns a random key, and one of its two operands.
fn random_key(rng: &mut Rng) -> (&'static str, String) {
    let (key, path) = rng.pick(&KEYS);
    (key, format!(".etcd/{path}{}", rng.pick(&["", "%"])))
}

/// Returns a random prefix, and its operand.
fn random_prefix(rng: &mut Rng) -> (String, String) {
    let (key, path) = rng.pick(&KEYS);
    (format!("{key}/"), format!(".etcd/{path}/"))
}

fn has_prefix(model: &Model, prefix: &str) -> bool {
    model.keys().any(|key| key.starts_with(prefix))
}

/// Runs a random command, and changes `model` as the promise says.
fn run_random_command(case: &Case, rng: &mut Rng, model: &mut Model, value: &str) {
    let (key, operand) = random_key(rng);
    let (prefix, prefix_operand) = random_prefix(rng);
    let run = |args: &[&str], succeeds: bool| {
        let output = case.boltfs(&[&args[..1], &["--exact", "db"], &args[1..]].concat());
        assert_eq!(output.code(), Some(i32::from(!succeeds)), "{output}");
        output.stdout
    };
    match rng.below(9) {
        0..=2 => {
            std::fs::write(case.join("value"), value).unwrap();
            run(&["put", "--strict", &operand, "value"], true);
            model.insert(key.to_owned(), value.into());
        }
        3 => {
            let printed = run(&["cat", &operand], model.contains_key(key));
            assert_eq!(printed, model.get(key).cloned().unwrap_or_default());
        }
        4 => drop(run(&["rm", "-r", "--strict", &operand], model.remove(key).is_some())),
        5 => {
            run(&["rm", "-r", "--strict", &prefix_operand], has_prefix(model, &prefix));
            model.retain(|key, _| !key.starts_with(&prefix));
        }
        6 | 7 => {
            let (to, to_operand) = random_key(rng);
            let in_prefix = format!("{prefix}{}", key.rsplit('/').next().unwrap());
            let (to, to_operand) = if rng.one_in(2) {
                (to.to_owned(), to_operand)
            } else {
                (in_prefix, prefix_operand)
            };
            run(&["mv", "--strict", &operand, &to_operand], model.contains_key(key));
            let moved = model.remove(key).map(|value| (to, value));
            model.extend(moved);
        }
        _ => {
            let (to, to_operand) = random_prefix(rng);
            if has_prefix(model, &to) || to.starts_with(&prefix) {
                return;
            }
            run(&["mv", "--strict", &prefix_operand, &to_operand], has_prefix(model, &prefix));
            let rename = |key: String| {
                key.strip_prefix(&prefix).map_or(key.clone(), |rest| format!("{to}{rest}"))
            };
            *model = std::mem::take(model)
                .into_iter()
                .map(|(key, value)| (rename(key), value))
                .collect();
        }
    }
}

// Proves U354.
#[test]
#[ignore = "slow: scripts/test --all"]
fn etcd_serves_the_keys_that_the_operands_name() {
    let dir = TempDir::new("etcd-exact");
    let file = dir.join("snapshot.db");
    save_snapshot(&Etcd::start_new(&dir.join("data"), "one"), &file);
    let case = Case::copy_of(&file);
    let mut model = Model::new();
    seeded(0xe8ac_7e7c, 8, |seed, rng| {
        for step in 0..80 {
            run_random_command(&case, rng, &mut model, &format!("value {seed} {step}"));
            assert_eq!(live_values(&case.db()), model);
        }
    });
    let served = served_keys(&start_restored(&dir, "restored", &case.db()));
    let served =
        served.into_iter().map(|(key, state)| (String::from_utf8(key).unwrap(), state.value));
    assert_eq!(served.collect::<Model>(), model);
}

// Proves U354.
#[test]
fn a_leading_slash_and_a_prefix_without_its_slash_are_refused() {
    let case = Case::cluster();
    for (path, advice) in [("/registry/", ".etcd/"), (".etcd/registry", "add a final slash")] {
        let refusal = case.refuses(&["rm", "-r", "--exact", "db", path]);
        assert!(refusal.stderr.contains(advice), "{refusal}");
    }
    case.refuses(&["mv", "--exact", "db", ".etcd/registry/", ".etcd/other"]);
}

// Proves U354.
#[test]
fn a_whole_key_is_one_name_after_its_leading_slash() {
    const NAME: &str = r#"boltfs name -- "${key#/}""#;
    let case = Case::cluster();
    let mut expected = live_values(&case.db());
    for key in ["/a/b", "/a", "/a/*", "/50%/x y", "/0x12"] {
        case.sh_ok(&format!(r#"key='{key}'; printf v | boltfs put --exact db ".etcd/$({NAME})""#));
        expected.insert(key.to_owned(), b"v".to_vec());
        assert_eq!(live_values(&case.db()), expected);
    }
}
