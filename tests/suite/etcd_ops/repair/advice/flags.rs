//! A printed command repeats the path and the `--wal-dir` of the command that printed it.

use crate::common::tier::{sampled, scaled};
use crate::etcd::support::data_dirs::DataDirs;
use crate::etcd::support::gateway::Gateway;
use crate::etcd_ops::repair::damage::MemberFiles;
use crate::etcd_ops::repair::{fill, put};

const DATA: &str = "'the data'";
const WAL: &str = "--wal-dir 'the wal'";

const COMMANDS: [&str; 19] = [
    "check {}",
    "repair {} --dry-run",
    "salvage {} out",
    "snapshot {} out",
    "compact {} out",
    "compact --in-place {}",
    "wipe {}",
    "stats {}",
    "ls {}",
    "rm {} .etcd/app/k001",
    "export {} out",
    "-r {} -- true",
    "etcd get {} -o keys",
    "etcd du {}",
    "etcd log {}",
    "etcd status {}",
    "etcd compact {}",
    "etcd undelete {} /never",
    "etcd restore {} 'the data'",
];

/// Lists the printed commands whose first path is the data directory or its database, each to the
/// end of its line.
fn commands_on_directory(report: &str) -> impl Iterator<Item = &str> {
    let commands = report.lines().flat_map(|line| line.split("boltfs ").skip(1));
    commands.filter(|command| {
        let quoted = command.split('\'').nth(1);
        quoted.is_some_and(|path| path.trim_end_matches("/member/snap/db").ends_with("the data"))
    })
}

#[test]
fn every_printed_command_names_the_separate_wal() {
    let dirs = DataDirs::new();
    let flag = format!("--wal-dir={}", dirs.case.join("the wal").display());
    let etcd = dirs.start_with("the data", &[&flag]);
    fill(&Gateway::new(&etcd), 0..40);
    put(&Gateway::new(&etcd), "/app/k000", "second");
    etcd.stop();
    dirs.sh("rm *.log
         mkdir saved
         cp -a --sparse=always the* saved");
    let files = MemberFiles(dirs.case.join("the data"));
    let damages: [&dyn Fn(); 4] =
        [&|| {}, &|| files.zero_meta_pages(), &|| files.zero_pages_with("value020-"), &|| {
            dirs.sh(&format!("rm {DATA}/member/snap/db"));
        }];
    let mut seen = 0;
    let mut wrong = Vec::new();
    for damage in damages {
        for command in sampled(COMMANDS) {
            dirs.sh("rm -rf out the*
                 cp -a --sparse=always saved/* .
                 touch 'the wal'/*");
            damage();
            let command = command.replace("{}", &format!("{DATA} {WAL}"));
            let report = dirs.sh(&format!("boltfs {command} || true"));
            for printed in commands_on_directory(&report) {
                seen += 1;
                if !printed.contains("--wal-dir '") {
                    wrong.push(format!("{command}: {printed}"));
                }
            }
        }
    }
    assert!(seen >= scaled(21) && wrong.is_empty(), "{seen}: {wrong:#?}");
}
