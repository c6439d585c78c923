//! Salvage of a damaged file.

// The released API includes `Log`.
#![allow(deprecated)]

use std::fs;

use boltfs::bolt::salvage::{
    About, Candidate, Doubt, Found, Kind, Log, Missing, Options, Path, Rule, Salvage, Start, Stray,
};
use boltfs::bolt::{DbFile, Map};

use super::{create_database, open_snapshot};

#[test]
fn a_database_without_metas_is_salvaged() {
    let (_directory, path) = create_database();
    let mut bytes = fs::read(&path).unwrap();
    bytes[..2 * 4096].fill(0);
    let map = Map::from(bytes);
    let options = Options { meta: None, root: None, likely: false };
    let start = Start::find(&map, options).unwrap();
    check_start(&start);
    let log = Log {
        bucket: b"key".to_vec(),
        about: |element| Some(About { subject: element.key, is_end: false }),
        kept_from: None,
        has_only_grown: true,
        likely: false,
    };
    let salvage = Salvage::plan(&map, &start, Some(&log), &|| ());
    assert!(salvage.is_whole() && salvage.elements > 0 && salvage.likely == 0);
    let missing: &[Missing] = &salvage.missing;
    missing.iter().for_each(check_hole);
    salvage.strays.iter().for_each(check_stray);
    assert!(!salvage.lost_and_found.is_empty());
    let copy = path.with_extension("copy");
    fs::write(&copy, "").unwrap();
    let write = true;
    let file = DbFile::open(&copy, write).unwrap();
    salvage.write(&file, &mut || ()).unwrap();
    let saved = open_snapshot(&copy);
    assert!(saved.root().bucket(b"b").unwrap().unwrap().value(b"two").unwrap().is_some());
}

fn check_start(start: &Start) {
    let Start { page_size: 4096, root: _, txid: _, slot: None, candidates, doubt, .. } = start
    else {
        panic!("unexpected start");
    };
    match doubt {
        Some(Doubt::NoMeta) => {}
        None | Some(Doubt::NoRoot | Doubt::Older(_) | Doubt::OneMeta(_)) => panic!("{doubt:?}"),
    }
    let Candidate { page: _, elements, holes } = &candidates[0];
    assert!(*elements > 0 && *holes == 0);
}

fn check_hole(missing: &Missing) {
    let Missing { bucket, from: _, to: _, page: _, keys: _, why: _, found, records: _ } = missing;
    let _: &Path = bucket;
    if let Some(Found { pages: _, rule }) = found {
        match rule {
            Rule::Before
            | Rule::Grown
            | Rule::Other
            | Rule::FirstKey
            | Rule::Neighbours
            | Rule::Order => {}
        }
    }
}

fn check_stray(stray: &Stray) {
    let Stray { name: _, page: _, keys: (_, _), kind } = stray;
    match kind {
        Kind::InUse | Kind::Doubtful | Kind::Misplaced | Kind::Free => {}
    }
    assert!(!kind.why().is_empty());
}
