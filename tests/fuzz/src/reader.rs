//! Opens any bytes as a database, with each set of options, and then checks, walks and reads it.

use std::ops::ControlFlow;
use std::time::UNIX_EPOCH;

use boltfs::bolt::check::{Options as CheckOptions, Severity, check};
use boltfs::bolt::salvage::{self, Salvage, Start};
use boltfs::bolt::{Map, OpenOptions, Snapshot};
use boltfs::etcd::program::Etcd;
use boltfs::fs::overlay::{Ino, NodeKind};
use boltfs::fs::vfs::{Error, Vfs, VfsOptions};

use super::common::read::{read_at_most, show};
use super::input::Input;
use super::mutant;

/// The limit on the entries that are read. Corruption can make a database endless.
const MAX_ENTRIES: usize = 4000;

pub fn run(input: &[u8]) {
    read_database(mutant::database(&mut Input::new(input)));
}

/// Runs all read-only operations on `file`.
pub fn read_database(file: Vec<u8>) {
    let map = Map::from(file);
    let mut seen = None;
    for (meta, allow_truncated) in [(None, false), (None, true), (Some(0), true), (Some(1), true)] {
        let options = OpenOptions { meta, allow_truncated };
        match Snapshot::open(map.clone(), options) {
            Ok(snapshot) if seen != Some(snapshot.slot()) => {
                seen = Some(snapshot.slot());
                read_state(&snapshot);
            }
            Ok(_) => {}
            Err(e) => assert_printable(&e.to_string()),
        }
    }
    // Without a root page, this searches all states of the file.
    if let Ok(start) = Start::find(&map, salvage::Options::default()) {
        Salvage::plan(&map, &start, &|| ());
    }
    let _ = Snapshot::open(map, OpenOptions { meta: Some(7), allow_truncated: true });
}

fn read_state(snapshot: &Snapshot) {
    let report = check(
        snapshot,
        CheckOptions { threads: 1, other_meta: true, ..CheckOptions::default() },
        &mut |_| {},
    );
    let hwm = snapshot.meta().hwm;
    assert!(report.reachable.iter().all(|pgid| (2..hwm).contains(&pgid)));
    if let Some(free) = &report.free {
        assert!(!free.intersects(&report.reachable));
        assert!(free.iter().all(|pgid| (2..hwm).contains(&pgid)));
    }
    assert!(report.dangling.iter().all(|pgid| pgid >= hwm));
    report.findings.iter().for_each(|finding| assert_printable(&finding.to_string()));
    let errors = report.findings.count(Severity::Error);
    let _ = snapshot.freelist().map(|ids| ids.map(|ids| ids.count()));

    if let Some(reading) = read_at_most(snapshot, MAX_ENTRIES) {
        for (path, error) in &reading.errors {
            assert_printable(&error.to_string());
            assert!(errors > 0, "{}: reading fails ({error}), the check does not", show(path));
        }
        let hidden = reading.lost.iter().chain(&reading.doubled).next();
        assert!(
            hidden.is_none() || errors > 0,
            "lookup and walk differ, but the check passes: {hidden:?}"
        );
    }
    let mut options = VfsOptions::of_file(0, 0, 0o644, UNIX_EPOCH);
    std::sync::Arc::make_mut(&mut options.view).program = Etcd::of(snapshot);
    Walk { vfs: Vfs::new(snapshot.clone(), options), left: MAX_ENTRIES }.visit_all();
}

/// Asserts that a message has no control characters, since it is printed to a terminal.
fn assert_printable(text: &str) {
    assert!(!text.chars().any(char::is_control), "{text:?}");
}

/// A walk with the requests of `find`, `ls -l` and `grep -r`.
struct Walk {
    vfs: Vfs,
    /// The number of entries that the walk may still visit.
    left: usize,
}

impl Walk {
    fn visit_all(&mut self) {
        let mut dirs = vec![(Ino::ROOT, 0)];
        while let Some((dir, depth)) = dirs.pop() {
            let batch_size = [1000, 7, 1][depth % 3];
            for (name, ino) in self.list(dir, batch_size) {
                self.visit_node(dir, &name, ino);
                if self.vfs.getattr(ino).is_ok_and(|attr| attr.kind == NodeKind::Directory) {
                    dirs.push((ino, depth + 1));
                }
            }
            if self.left == 0 {
                return;
            }
        }
    }

    /// Lists a directory in batches of `batch_size`, and asserts that no inode appears twice.
    fn list(&mut self, dir: Ino, batch_size: usize) -> Vec<(Vec<u8>, Ino)> {
        let mut entries: Vec<(Vec<u8>, Ino)> = Vec::new();
        let mut cookie = 0;
        loop {
            let before = cookie;
            let mut left = batch_size;
            let _ = self.vfs.readdir(dir, cookie, &mut |entry| {
                if left == 0 || self.left == 0 {
                    return ControlFlow::Break(());
                }
                left -= 1;
                self.left -= 1;
                cookie = entry.cookie;
                if entry.name != b"." && entry.name != b".." {
                    entries.push((entry.name.to_vec(), entry.attr.ino));
                }
                ControlFlow::Continue(())
            });
            if cookie == before || self.left == 0 {
                break;
            }
        }
        let mut inos: Vec<_> = entries.iter().map(|(_, ino)| ino).collect();
        inos.sort_unstable();
        assert!(inos.windows(2).all(|pair| pair[0] != pair[1]), "an element is listed twice");
        entries
    }

    fn visit_node(&mut self, dir: Ino, name: &[u8], ino: Ino) {
        let vfs = &self.vfs;
        match vfs.lookup(dir, name) {
            Ok(attr) => {
                let _ = vfs.getattr(attr.ino);
            }
            Err(Error::NotFound | Error::Damaged(_)) => {}
            Err(e) => panic!("{}: {e}", name.escape_ascii()),
        }
        let _ = (vfs.lookup(ino, b"name"), vfs.listxattr(ino));
        let _ = (vfs.getxattr(ino, b"user.bbolt.key"), vfs.getxattr(ino, b"user.bbolt.sequence"));
        let Ok(attr) = vfs.getattr(ino) else { return };
        let read = |offset, size| vfs.read(ino, offset, size, |bytes| bytes.len());
        match attr.kind {
            NodeKind::File => {
                let len = read(0, 1 << 17).unwrap();
                assert_eq!(len as u64, attr.size.min(1 << 17));
                assert_eq!(read(attr.size, 100).ok(), Some(0));
                assert_eq!(read(u64::MAX, 100).ok(), Some(0));
            }
            NodeKind::Directory => assert!(read(0, 10).is_err()),
        }
    }
}
