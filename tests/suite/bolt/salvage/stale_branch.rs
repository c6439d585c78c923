//! A branch page holds the content of another page, as after `cp` of a database in use. The real
//! bbolt writes the database, and reads the result of the salvage.

use std::fs;
use std::path::Path;

use boltfs::bolt::Snapshot;
use boltfs::bolt::page::Page;

use super::{Content, Salvaged, elements, salvage};
use crate::bolt::assertions::assert_output;
use crate::common::read::open;
use crate::common::rng::seeded;
use crate::common::{Edit, Options, Oracle, Rng, TempDir};

const PAGE_SIZE: usize = 1024;

/// Creates a database whose bucket `data` has three levels of pages.
fn create(file: &Path, rng: &mut Rng) {
    let path = vec![b"data".to_vec()];
    let puts = (0..rng.range(400, 900)).map(|number| Edit::Put {
        path: path.clone(),
        key: format!("key-{number:05}").into_bytes(),
        value: rng.bytes(80),
    });
    let edits = [Edit::CreateBucket { path: path.clone() }].into_iter().chain(puts).collect();
    let options = Options { page_size: Some(PAGE_SIZE as _), no_sync: true, ..Options::default() };
    Oracle::shared().edit(file, &[edits], options).unwrap();
}

fn top_page(state: &Snapshot) -> Page<'_> {
    state.page(state.root().bucket(b"data").unwrap().unwrap().at().root).unwrap()
}

fn children<'a>(state: &'a Snapshot, branch: &Page<'_>) -> Vec<Page<'a>> {
    (0..branch.count()).map(|at| state.page(branch.child(at).unwrap().pgid).unwrap()).collect()
}

#[test]
fn a_stale_branch_page_loses_no_key() {
    seeded(0x51a1_e0b2_a9c4, 10, |_, rng| {
        let directory = TempDir::new("stale-branch");
        let path = directory.join("db");
        create(&path, rng);
        let original = Oracle::shared().dump(&path).unwrap();
        let state = open(&path).unwrap();
        let top = top_page(&state);
        let mut branches = children(&state, &top);
        let lost = branches.swap_remove(rng.below(branches.len()));
        let other = *rng.pick(&branches);
        let own_leaves = children(&state, &lost);
        let sources = [
            ("zeros", None),
            ("its first leaf", Some(own_leaves[0].pgid())),
            ("one of its leaves", Some(rng.pick(&own_leaves).pgid())),
            ("another branch", Some(other.pgid())),
            ("a leaf of another branch", Some(rng.pick(&children(&state, &other)).pgid())),
            ("its parent", Some(top.pgid())),
            ("the root page", Some(state.meta().root)),
            ("the freelist", Some(state.meta().freelist)),
        ];
        for (name, source) in sources {
            let mut bytes = fs::read(&path).unwrap();
            let at = lost.pgid() as usize * PAGE_SIZE;
            // A stale page has its own ID, which is in the first 8 bytes.
            match source.map(|pgid| pgid as usize * PAGE_SIZE) {
                Some(from) => bytes.copy_within(from + 8..from + PAGE_SIZE, at + 8),
                None => bytes[at..at + PAGE_SIZE].fill(0),
            }
            let (damaged, out) = (directory.join("damaged"), directory.join(name));
            fs::write(&damaged, bytes).unwrap();
            let output = salvage(&[&damaged, &out]);
            println!("{name}: {output}");
            Oracle::shared().assert_sound(&out);
            let salvaged = Salvaged::split(Oracle::shared().dump(&out).unwrap());
            original.assert_same(&salvaged.in_place, name);
            assert_output(&output, 1, "  1 gap was refilled\n");
        }
    });
}

#[test]
fn the_summary_counts_the_keys_in_lost_and_found() {
    let directory = TempDir::new("stray-keys");
    let (path, out) = (directory.join("db"), directory.join("out"));
    create(&path, &mut Rng::new(1));
    let state = open(&path).unwrap();
    let top = top_page(&state);
    let mut bytes = fs::read(&path).unwrap();
    // The remaining subtrees differ in height, so their place cannot be proved.
    for page in [top, children(&state, &top)[0]] {
        bytes[page.pgid() as usize * PAGE_SIZE..][..PAGE_SIZE].fill(0);
    }
    let damaged = directory.join("damaged");
    fs::write(&damaged, bytes).unwrap();
    let output = salvage(&[&damaged, &out]);
    let orphans = elements(&Salvaged::split(Oracle::shared().dump(&out).unwrap()).orphans);
    let keys = orphans.values().filter(|content| matches!(content, Content::Value(_))).count();
    assert_output(&output, 1, &format!(" and {keys} in lost+found"));
}
