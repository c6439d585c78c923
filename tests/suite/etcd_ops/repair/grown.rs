//! Damaged members of clusters that have grown on etcd 3.5.16. All their members have started, and
//! all vote, whatever bucket `members` says.

use std::fs;

use serde_json::Value;

use super::damage::{MemberFiles, flip, truncate};
use super::{boltfs, exits, exits_unchanged, fill};
use crate::common::Rng;
use crate::common::case::Case;
use crate::common::process::free_url;
use crate::common::rng::{Floor, assert_floor, seeded};
use crate::etcd::support::assert_contains;
use crate::etcd::support::data_dirs::DataDirs;
use crate::etcd::support::gateway::Gateway;
use crate::etcd::support::grown::{
    HISTORIES, grown_cluster, identity, member_id, only_member, peer_url, stored_members,
};

/// The words with which boltfs would rule out that a member has data, or votes.
const FALSE_CLAIMS: [&str; 2] = ["never started", "a learner"];

/// Damages the WAL of `files`, and perhaps removes the raft snapshots. Returns a description.
fn damage_wal(files: &MemberFiles, rng: &mut Rng) -> String {
    let records = files.records();
    let mut done = match rng.below(5) {
        0 => {
            fs::remove_dir_all(files.0.join("member/wal")).unwrap();
            "no WAL".to_owned()
        }
        1 => {
            let at = rng.pick(&records).middle();
            truncate(&files.wal(), at);
            format!("cut at {at}")
        }
        _ => {
            let count = rng.range(1, 4);
            let offsets: Vec<_> = (0..count).map(|_| rng.pick(&records).middle()).collect();
            offsets.iter().for_each(|&at| flip(&files.wal(), at));
            format!("flips at {offsets:?}")
        }
    };
    if rng.one_in(3) {
        files.remove_snaps();
        done += ", no .snap file";
    }
    done
}

fn is_replaced(case: &Case, directory: &str) -> bool {
    let mut entries = fs::read_dir(case.join(directory)).unwrap();
    entries.any(|entry| entry.unwrap().file_name().to_string_lossy().starts_with("member.old-"))
}

#[test]
fn the_recorded_databases_lack_the_names_and_the_promotions() {
    let members = stored_members(&grown_cluster("3-purged").join("fresh.db"));
    let is_outdated = |json: &Value| json["isLearner"] == true && json["name"].is_null();
    assert_eq!(members.iter().filter(|(_, json)| is_outdated(json)).count(), 2, "{members:?}");
}

// Proves K722.
#[test]
fn generated_wal_damage_neither_splits_a_cluster_nor_swaps_its_members() {
    let (mut kept, mut asked) = (0, 0);
    seeded(0x134, 80, |_, rng| {
        let history = *rng.pick(&HISTORIES);
        let number = rng.below(history[..1].parse().unwrap());
        let (case, own) = (grown_cluster(history), format!("m{number}"));
        let damage = damage_wal(&MemberFiles(case.join(&own)), rng);
        let what = format!("{own} of {history}, {damage}");

        for command in ["check", "etcd status", "repair --force"] {
            let output = boltfs(&case, &format!("{command} {own}")).to_string();
            assert!(!FALSE_CLAIMS.iter().any(|claim| output.contains(claim)), "{what}: {output}");
            assert!(!is_replaced(&case, &own), "{what}: {output}");
        }

        let commands = [
            format!("repair {own} --force --force-new-cluster"),
            format!("etcd restore {own} {own} --force --ignore-wal"),
            format!("etcd restore fresh.db {own} --force"),
        ];
        let command = rng.pick(&commands);
        let mut output = boltfs(&case, command).to_string();
        if is_replaced(&case, &own) {
            kept += 1;
        } else {
            assert!(output.contains("--name NAME"), "{what}: {output}");
            let mut options = format!("--name {own}");
            if output.contains("--peer-url URL") {
                options += &format!(" --peer-url {}", peer_url(number));
            }
            output += &boltfs(&case, &format!("{command} {options}")).to_string();
            assert!(is_replaced(&case, &own), "{what}: {output}");
            asked += 1;
        }
        assert_eq!(only_member(&case, &own), identity(number), "{what}: {output}");
        assert!(output.contains("on each other member, stop etcd"), "{what}: {output}");
        assert!(output.contains("member add NAME --peer-urls=URL"), "{what}: {output}");
    });
    assert_floor("members that the files identify", kept, Floor { quick: 2, full: 40 });
    assert_floor("members that the user must name", asked, Floor { quick: 0, full: 8 });
}

#[test]
fn a_file_alone_has_the_quorum_of_its_cluster() {
    for history in HISTORIES {
        let case = grown_cluster(history);
        let report: Value =
            serde_json::from_str(&exits(&case, 0, "check fresh.db --json")).unwrap();
        assert_eq!(report["etcd"]["quorum"], 2, "{history}: {report}");
        let status = exits(&case, 0, "etcd status fresh.db");
        assert_contains(
            &status,
            &format!("{} (name unknown) {}\n", member_id(&case, 1), peer_url(1)),
        );
        assert_contains(&exits(&case, 0, "etcd status m0"), &format!(" m1 {}\n", peer_url(1)));
    }
}

#[test]
fn a_stale_conf_state_adds_no_voter_and_only_a_readable_one_shows_a_learner() {
    let case = grown_cluster("2-learner");
    let quorum_after = |edit: &str| {
        let script = format!("cp fresh.db s; {edit}; boltfs check s --json | jq .etcd.quorum");
        case.sh_ok(&script).text()
    };
    assert_eq!(quorum_after(&format!("boltfs rm s members/{}", member_id(&case, 1))), "1\n");
    let first = u64::from_str_radix(&member_id(&case, 0), 16).unwrap();
    let conf_state = format!(r#"printf '{{"voters":[{first}]}}' | boltfs put s meta/confState"#);
    assert_eq!(quorum_after(&conf_state), "1\n");
    assert_eq!(quorum_after("boltfs rm --force s meta/confState"), "2\n");
}

#[test]
fn a_lost_wal_asks_for_the_name_despite_force_and_makes_the_other_steps_conditional() {
    let case = grown_cluster("2-learner");
    case.sh_ok("rm -r m0/member/wal");
    let repair = "repair m0 --force --force-new-cluster";
    assert_contains(&exits_unchanged(&case, "m0", 1, repair), "--name NAME --peer-url URL");
    let report = exits(&case, 1, &format!("{repair} --name m0 --peer-url {}", peer_url(0)));
    assert_contains(&report, "if the cluster had no other members, skip");
    assert_eq!(only_member(&case, "m0"), identity(0));
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_member_that_is_added_behind_the_damage_is_still_known_never_to_have_started() {
    let dirs = DataDirs::stopped_after(&[], |etcd| {
        fill(&Gateway::new(etcd), 0..10);
        etcd.add_member("mistake", &free_url(), &[]);
    });
    MemberFiles(dirs.case.join("d")).corrupt_record("value004-");
    let report = dirs.exits(0, "repair d");
    assert!(!report.contains("member add"), "{report}");
    assert_eq!(dirs.keys_served("d").len(), 10);
}
