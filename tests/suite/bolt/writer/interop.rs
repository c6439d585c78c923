//! Our writer and the real bbolt take turns at random edits of one file. After each commit, the
//! other implementation must find the file sound and read the content of the model.

use std::fs;

use crate::common::commits::{Db, Leaks, assert_content};
use crate::common::disk::MemDisk;
use crate::common::rng::{Rng, seeded};
use crate::common::staged::{Item, Staged};
use crate::common::{Options, Oracle, TempDir, Tree};
use boltfs::bolt::empty_database;
use boltfs::bolt::meta::NO_FREELIST;

const PAGE_SIZES: [usize; 10] = [512, 512, 1024, 1024, 1024, 2048, 4096, 4096, 16384, 65536];

fn random_options(rng: &mut Rng) -> Options {
    Options {
        hashmap: rng.one_in(2),
        no_freelist_sync: rng.one_in(4),
        fill_percent: Some(0.1 + rng.below(10) as f64 / 10.0),
        no_sync: true,
        patient: false,
        page_size: None,
    }
}

// Proves D10.
#[test]
fn our_writer_and_bbolt_commit_in_turn() {
    let oracle = Oracle::shared();
    let dir = TempDir::new("writer");
    seeded(0x7a4b_cbde_63b2, 200, |seed, rng| {
        let page_size = *rng.pick(&PAGE_SIZES);
        let file = dir.join(&format!("{seed}.db"));
        let mut db = Db {
            disk: MemDisk::new(empty_database(page_size as u32)),
            tree: Tree::default(),
            page_size,
            root_keys: false,
        };
        for round in 0..rng.range(3, 16) {
            let is_our_turn = round == 0 || !rng.one_in(3);
            let before = db.tree.clone();
            if is_our_turn {
                db.mount(rng);
                fs::write(&file, db.disk.bytes()).unwrap();
                oracle.assert_sound(&file);
                // boltdb/bolt, bbolt's ancestor, needs a stored freelist.
                if rng.one_in(4) && db.disk.snapshot().meta().freelist != NO_FREELIST {
                    oracle.assert_sound_for_original(&file);
                }
            } else {
                let mut staged = Staged::new(&db.tree, vec![]);
                staged.mutate(rng, page_size);
                staged.nodes.retain(|_, item| matches!(item, Item::Bucket(_)));
                let target = staged.tree();
                let script = [before.edits_to(&target)];
                oracle
                    .edit(&file, &script, random_options(rng))
                    .unwrap_or_else(|e| panic!("{}: {e}", file.display()));
                db.tree = target;
                db.disk = MemDisk::new(fs::read(&file).unwrap());
                assert_content(&db.disk.snapshot(), &db.tree, Leaks::Forbidden);
            }
            let found = oracle.dump(&file).unwrap_or_else(|e| panic!("{}: {e}", file.display()));
            db.tree.assert_same(&found, "bbolt's dump");
        }
        fs::remove_file(&file).unwrap();
    });
}
