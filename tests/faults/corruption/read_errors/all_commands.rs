//! Every command, on a database with two large values of which one page each is unreadable or marked.
//! A new command fails these tests until it has a row.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use super::{MARK, PAGE, attach, find, mark, said, sector};
use crate::common::case::Case;
use crate::common::commands::LIST_COMMANDS;
use crate::common::{Node, Oracle, Tree};

/// The last bytes of a value before its lost page.
const EDGE: &[u8] = b"EDGE";

/// The relation of a command line to the lost pages.
#[derive(Clone, Copy, PartialEq)]
enum Need {
    /// Its result needs a lost page, so it cannot succeed.
    Lost,
    /// It may or may not read a lost page.
    Other,
}

use Need::{Lost, Other};

/// The commands that read no database, or only through a mount.
const WITHOUT_DATABASE: &str =
    "status,journal,discard,etcd decode,etcd encode,create,name,key,value,generate";

/// The command, and lines that use it on `$db`. Outputs go to `out`.
const TABLE: &[(&str, &str, Need)] = &[
    ("ls", "boltfs ls -R --json $db files", Lost),
    ("tree", "boltfs tree $db", Other),
    ("cat", "boltfs cat $db files/photo", Lost),
    ("cat", "boltfs cat --snapshot $db files/photo", Lost),
    ("cat", "boltfs cat $db .etcd/photo >out", Lost),
    ("get", "boltfs get $db files photo", Lost),
    ("buckets", "boltfs buckets $db", Other),
    ("keys", "boltfs keys $db files", Other),
    ("grep", "boltfs grep -a $db EDGE files", Lost),
    ("query", "boltfs query $db length files", Lost),
    ("query", "boltfs query -n $db '[inputs | length] | add' files", Lost),
    ("update", "boltfs update --force $db 'ascii_downcase' files", Lost),
    ("diff", "boltfs diff $db intact", Lost),
    ("stats", "boltfs stats $db", Other),
    ("du", "boltfs du $db", Other),
    ("info", "boltfs info $db", Other),
    ("edit", "EDITOR='echo x >>' boltfs edit --force $db files/photo", Lost),
    ("put", "echo x | boltfs put --force $db files/readme", Other),
    ("put", "echo x | boltfs put --force $db files/readme --output out", Lost),
    ("mv", "boltfs mv --force $db files/photo cluster/photo", Lost),
    ("mv", "boltfs mv --force $db .etcd/photo .etcd/moved", Lost),
    ("mv", "boltfs mv --force $db files moved", Other),
    ("rm", "boltfs rm --force $db files/a --backup out", Lost),
    ("mkdir", "boltfs mkdir --force $db files/sub", Other),
    ("sequence", "boltfs sequence --force $db files 7", Other),
    ("export", "boltfs export $db out", Lost),
    ("export", "boltfs export $db out files", Lost),
    (
        "apply",
        "boltfs export $db out files; mv out/files/photo out/files/z; boltfs apply --force out",
        Lost,
    ),
    (
        "commit",
        "boltfs $db mnt; trap 'boltfs umount --discard mnt' EXIT
         cp mnt/files/photo mnt/cluster/; boltfs commit --force mnt",
        Other,
    ),
    (
        "umount",
        "boltfs $db mnt; trap 'boltfs umount --discard mnt || true' EXIT
         echo x >>mnt/files/photo; boltfs umount --force mnt",
        Other,
    ),
    ("undo", "boltfs rm --force $db files/photo; boltfs undo --force $db", Other),
    ("snapshot", "boltfs snapshot $db out", Lost),
    ("compact", "boltfs compact --force $db out", Lost),
    ("compact", "boltfs compact --force --in-place $db", Lost),
    ("redact", "boltfs redact $db out cluster", Lost),
    ("dump", "boltfs dump $db | boltfs load out", Lost),
    ("load", r#"echo '{"path":"files/b","text":""}' | boltfs load --force $db"#, Other),
    ("check", "boltfs check $db", Lost),
    ("repair", "boltfs repair --force $db --output out", Lost),
    ("salvage", "boltfs salvage $db out", Lost),
    ("salvage", "boltfs salvage --likely $db out", Lost),
    ("wipe", "boltfs wipe --force $db", Lost),
    ("etcd status", "boltfs etcd status $db", Other),
    ("etcd get", "boltfs etcd get $db /photo", Lost),
    ("etcd shell", "boltfs etcd shell $db -- true", Other),
    ("etcd log", "boltfs etcd log -p $db /photo", Other),
    (
        "etcd put",
        "echo '{apiVersion: v1, kind: Node, metadata: {name: a}}' | boltfs etcd put --force $db -",
        Other,
    ),
    (
        "etcd undelete",
        "boltfs rm --force $db .etcd/photo; boltfs etcd undelete --force $db /photo",
        Lost,
    ),
    ("etcd compact", "boltfs etcd compact --force $db --output out", Lost),
    ("etcd restore", "boltfs etcd restore --force $db out", Lost),
    ("etcd du", "boltfs etcd du $db", Other),
];

/// Returns each command that reads a database, with lines that use the command.
pub fn command_lines() -> impl Iterator<Item = (&'static str, &'static str)> {
    TABLE.iter().map(|&(command, lines, _)| (command, lines))
}

/// A database with the two values, which are large enough to be written straight from the map.
struct Subject {
    /// The case. Its file or directory `intact` has the database.
    case: Case,
    /// The path of the database file below `intact`, or below its copy `db`.
    file: &'static str,
    /// The offsets of the pages to lose.
    pages: Vec<usize>,
}

/// Returns a database of etcd as a file, and as a data directory whose WAL lacks the values.
fn subjects() -> [Subject; 2] {
    [("compact", ""), ("etcd restore", "/member/snap/db")].map(|(command, file)| {
        let case = Case::cluster().with_undo_records();
        fs::write(case.join("photo"), [&b"START"[..], &[b'v'; 70 * PAGE]].concat()).unwrap();
        case.sh_ok(&format!(
            "boltfs mkdir --no-strict db files; echo 1 | boltfs put db files/a; boltfs put db files/photo photo
             boltfs put db .etcd/photo photo; boltfs compact db packed
             boltfs {command} packed intact
             find intact -name '*.wal' -exec truncate -s 64K {{}} +"
        ));
        let path = case.join(&format!("intact{file}"));
        let mut bytes = fs::read(&path).unwrap();
        let starts = memchr::memmem::find_iter(&bytes, b"STARTvvv");
        let pages: Vec<_> = starts.map(|start| (start / PAGE + 40) * PAGE).collect();
        // A free page can have another copy.
        assert!(pages.len() >= 2);
        for &page in &pages {
            bytes[page - EDGE.len()..page].copy_from_slice(EDGE);
        }
        fs::write(path, bytes).unwrap();
        Subject { case, file, pages }
    })
}

/// Returns the files at or below `path`.
fn files_below(path: &Path) -> Vec<PathBuf> {
    match fs::read_dir(path) {
        Ok(entries) => entries.flat_map(|entry| files_below(&entry.unwrap().path())).collect(),
        Err(_) => Vec::from_iter(path.is_file().then(|| path.to_owned())),
    }
}

/// Returns true if `bytes` have a value with zeros in place of its lost page, raw or as text.
fn has_zeroed_value(bytes: &[u8]) -> bool {
    let forms =
        [[EDGE, &[0]].concat(), br"EDGE\u0000".to_vec(), vec![b'A'; PAGE], vec![b'0'; PAGE]];
    forms.iter().any(|form| find(bytes, form).is_some())
}

#[test]
fn each_command_has_a_row() {
    let listed = Case::new().sh_ok(LIST_COMMANDS).text();
    let rows = TABLE.iter().map(|row| row.0).chain(WITHOUT_DATABASE.split(','));
    assert_eq!(rows.collect::<BTreeSet<_>>(), listed.lines().collect());
}

// Proves D706.
#[test]
#[ignore = "slow: scripts/test --all"]
fn no_command_passes_unreadable_bytes_off_as_data() {
    let mut faults = Vec::new();
    for Subject { case, file, pages } in subjects() {
        for (_, lines, need) in TABLE {
            case.sh_ok("rm -rf out db* .local; cp -a intact db");
            let disk = attach(&case, "db");
            pages.iter().for_each(|&page| disk.fail(&format!("db{file}"), sector(page)));
            let output = case.sh(&format!("db=disk/db; {lines}"));
            let files = [files_below(&case.join("out")), files_below(disk.content())].concat();
            let has_zeros = has_zeroed_value(&output.stdout)
                || files.iter().any(|file| has_zeroed_value(&fs::read(file).unwrap()));
            // The state that is recovered from a directory lacks the values, so more lines succeed.
            let must_fail = *need == Lost && file.is_empty();
            let lacks_advice = *need == Lost && !said(&output).contains(" COPY --rescue");
            if has_zeros || lacks_advice || (must_fail && output.is_success()) {
                let status = output.code();
                faults
                    .push(format!("db{file}: {lines}: {status:?}, {has_zeros}\n{}", output.stderr));
            }
        }
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}

// Proves D704.
#[test]
#[ignore = "slow: scripts/test --all"]
fn no_command_turns_a_mark_into_data() {
    let mut faults = Vec::new();
    for Subject { case, file, pages } in subjects() {
        let mut marked = fs::read(case.join(&format!("intact{file}"))).unwrap();
        for &page in &pages {
            marked[page..page + PAGE].copy_from_slice(&mark(page, PAGE));
        }
        for (_, lines, _) in TABLE {
            case.sh_ok("rm -rf out db* .local; cp -a intact db");
            fs::write(case.join(&format!("db{file}")), &marked).unwrap();
            let output = case.sh(&format!("db=db; {lines}"));
            for name in ["db", "out", "db/member/snap/db", "out/member/snap/db"] {
                let mut bytes = fs::read(case.join(name)).unwrap_or_default();
                let is_database = bytes.get(16..20) == marked.get(16..20);
                if bytes == marked || !is_database {
                    continue;
                }
                // A mark at its own offset is no data. Without those, bbolt must find none.
                for (number, page) in bytes.chunks_mut(PAGE).enumerate() {
                    if *page == mark(number * PAGE, PAGE) {
                        page.fill(b'v');
                    }
                }
                fs::write(case.join("cleared"), bytes).unwrap();
                if has_mark(&Oracle::shared().dump(&case.join("cleared")).unwrap()) {
                    faults.push(format!("db{file}: {lines}: {name}\n{}", output.stderr));
                }
            }
        }
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}

fn has_mark(bucket: &Tree) -> bool {
    bucket.nodes.values().any(|node| match node {
        Node::Value(value) => find(value, MARK).is_some(),
        Node::Bucket(below) => has_mark(below),
    })
}
