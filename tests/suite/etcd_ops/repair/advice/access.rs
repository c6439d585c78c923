//! Paths that are nearly right, and files that boltfs or etcd may not open.

use super::printed_command;
use crate::common::etcd::QUICK_ELECTION;
use crate::common::process::{as_ordinary_user, failure_status, needs_root};
use crate::etcd::support::assert_contains;
use crate::etcd::support::data_dirs::DataDirs;
use crate::etcd::support::gateway::Gateway;
use crate::etcd_ops::repair::{exits_unchanged, fill, quoted, save};

/// Creates Debian's layout: the data directory `lib/default`, and `old.db` next to `lib`.
fn debian_layout() -> DataDirs {
    let dirs = DataDirs::new();
    let etcd = dirs.start_with("d", &["--snapshot-count=5"]);
    fill(&Gateway::new(&etcd), 0..10);
    save(&etcd, "old.db");
    fill(&Gateway::new(&etcd), 10..20);
    etcd.stop();
    dirs.sh("mkdir lib
         mv d lib/default
         cp \"$boltfs\" .
         # An ordinary user may not be able to reach the directory of etcd.
         cp \"$(command -v etcd)\" etcd-program
         chmod 755 . lib boltfs etcd-program");
    dirs
}

/// Returns the number of keys that etcd serves from `lib/default` as an ordinary user; `None` if
/// it exits.
fn count_keys_served_to_user(dirs: &DataDirs) -> Option<usize> {
    let client = format!("http://127.0.0.1:{}", crate::common::process::free_port());
    let report = dirs.sh(&format!(
        r"export ETCD_UNSUPPORTED_ARCH=$(dpkg --print-architecture) ETCDCTL_API=3
         rm -f user.log
         {as_user} ./etcd-program --name one --data-dir lib/default {election} \
             --listen-peer-urls {peer} --listen-client-urls {client} \
             --advertise-client-urls {client} >user.log 2>&1 &
         etcd=$!
         trap 'kill -KILL $etcd 2>/dev/null || true; wait' EXIT

         # Ask until etcd answers or exits.
         while kill -0 $etcd 2>/dev/null; do
             # An etcdctl that starts before etcd listens would wait for its whole timeout.
             if ! grep -qs 'ready to serve client requests' user.log; then
                 sleep 0.02
                 continue
             fi
             etcdctl --endpoints {client} --command-timeout 1s get /app --prefix \
                 --keys-only >keys 2>/dev/null || continue
             echo served $(grep -c /app keys)
             break
         done",
        as_user = as_ordinary_user(),
        election = QUICK_ELECTION.join(" "),
        peer = dirs.peer
    ));
    let (_, count) = report.split_once("served ")?;
    count.lines().next()?.parse().ok()
}

const COMMANDS: [&str; 8] = [
    "check {}",
    "repair {}",
    "salvage {} out",
    "ls {}",
    "-r {} mnt",
    "snapshot {} out",
    "etcd get {}",
    "etcd restore {} out",
];

#[test]
#[ignore = "slow: scripts/test --all"]
fn commands_on_the_parent_of_a_data_directory_suggest_the_right_path() {
    let dirs = debian_layout();
    for command in COMMANDS.into_iter().chain(["etcd restore old.db {}"]) {
        let status = failure_status(command);
        let report = dirs.sh(&format!("not {status} boltfs {}", command.replace("{}", "lib")));
        assert_contains(&report, "lib/default\n");
    }
    assert_eq!(dirs.sh("ls lib"), "default\n");
    dirs.exits(0, "etcd restore old.db lib --force");
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn an_unreadable_directory_is_reported_as_permission_denied() {
    let dirs = debian_layout();
    for closed in ["lib", "lib/default", "lib/default/member"] {
        for command in COMMANDS {
            let (user, status) = (as_ordinary_user(), failure_status(command));
            let command = command.replace("{}", "lib/default");
            let report = dirs.sh(&format!(
                "chmod -R a+rX lib
                 chmod 0 {closed}
                 trap 'chmod 755 {closed}' EXIT
                 not {status} {user} ./boltfs {command}"
            ));
            assert_contains(&report, "permission denied");
        }
    }
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn files_that_etcds_user_cannot_open_are_found_and_repaired_as_root() {
    needs_root!();
    let dirs = debian_layout();
    dirs.sh("chown -R 65534:65534 lib; cp -a lib sound");
    dirs.exits(0, "check lib/default");
    for mistake in [
        "chown 0:0 member/snap/db",
        "chmod 400 member/snap/db",
        "chown 0:0 member/wal/*.wal",
        "chown -R 0:0 member",
        "chown -R 0:0 .",
    ] {
        println!("{mistake}");
        dirs.sh(&format!(
            "rm -r lib
             cp -a sound lib
             cd lib/default
             {mistake}"
        ));
        let report = exits_unchanged(&dirs.case, "lib", 1, "check lib/default");
        exits_unchanged(&dirs.case, "lib", 0, "repair lib/default --dry-run");
        assert_eq!(count_keys_served_to_user(&dirs), None);
        let log = dirs.sh("cat user.log");
        assert!(quoted(&report).iter().any(|quote| log.contains(quote)), "{log}");
        dirs.sh(printed_command(&report, "boltfs repair"));
        dirs.exits(0, "check lib/default");
        assert_eq!(count_keys_served_to_user(&dirs), Some(20));
    }
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn a_new_member_belongs_to_etcds_user_as_root() {
    needs_root!();
    let dirs = debian_layout();
    dirs.sh("chown -R 65534:65534 lib; cp -a lib sound");
    for (lines, keys) in [
        (
            "rm $d/member/snap/db
             cp old.db $d/member/snap/db
             boltfs repair $d",
            20,
        ),
        ("chown -R 0:0 $d/member; boltfs rm $d .etcd/app/k000", 19),
        ("rm -r $d; boltfs etcd restore old.db $d", 10),
    ] {
        dirs.sh(&format!(
            "rm -r lib
             cp -a sound lib
             d=lib/default
             {lines}"
        ));
        assert_eq!(count_keys_served_to_user(&dirs), Some(keys), "{lines}");
    }
}

// Proves K320.
#[test]
#[ignore = "slow: scripts/test --all"]
fn etcd_starts_from_a_new_directory_after_the_printed_chown_as_root() {
    needs_root!();
    let dirs = debian_layout();
    dirs.sh("chown -R 65534:65534 lib; mv lib/default damaged; rm damaged/member/snap/db");
    for (lines, keys) in [
        ("umask 077; boltfs etcd restore old.db lib/default", 10),
        ("chown 1234 old.db; boltfs etcd restore old.db lib/default", 10),
        ("install -d lib lib/default; boltfs repair damaged --output lib/default", 20),
    ] {
        let report = dirs.sh(&format!("rm -r lib; {lines}"));
        assert_eq!(count_keys_served_to_user(&dirs), None, "{lines}");
        dirs.sh(&printed_command(&report, "chown").replace("USER:", "nobody:"));
        assert_eq!(count_keys_served_to_user(&dirs), Some(keys), "{lines}");
    }
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn the_printed_chown_corrects_a_file_with_hard_links_as_root() {
    needs_root!();
    let dirs = debian_layout();
    dirs.sh("chown -R 65534:65534 lib; ln lib/default/member/snap/db link; chown 0:0 link");
    dirs.sh(printed_command(&dirs.exits(1, "repair lib/default"), "chown"));
    assert_eq!(count_keys_served_to_user(&dirs), Some(20));
}

#[test]
fn repair_does_not_change_the_owner_of_a_link_target_as_root() {
    needs_root!();
    let dirs = debian_layout();
    dirs.sh("chown -R 65534:65534 lib
         touch private
         chmod 600 private");
    for option in ["-s", ""] {
        dirs.sh(&format!(
            "ln -f {option} $PWD/private lib/default/member/snap/planted.snap
             not boltfs repair lib/default
             test $(stat -c %u private) = 0"
        ));
    }
    // A container that runs as root, with a user's directory as its volume, is no error.
    dirs.sh("rm lib/default/member/snap/planted.snap
         chown -R 0:0 lib
         chown 1000 lib/default");
    dirs.exits(0, "check lib/default");
}
