//! `boltfs snapshot --rescue` of a file, and the salvage of its copy.

use std::fs;

use super::{MARK, PAGE, attach, case_with_photo, find, mark, rescue_advice, said, sector};
use crate::common::case::Case;
use crate::common::rng::{Floor, assert_floor, seeded};
use crate::common::{Node, Options, Oracle, Rng, Tree};
use crate::corruption::values_by_path;

#[test]
fn the_advised_copy_keeps_the_attributes_and_replaces_nothing() {
    let (case, bad) = case_with_photo();
    case.sh_ok("echo tail >>db; chmod 640 db");
    let disk = attach(&case, "db");
    case.sh_ok("boltfs snapshot --rescue disk/db whole; cmp db whole");
    disk.fail("db", sector(bad));
    let rescue = rescue_advice(&case.sh("boltfs dump disk/db"), "disk/db");
    let output = case.sh_ok(&format!("not {rescue}"));
    assert!(
        output.stderr.contains(&format!("4 KiB cannot be read, first at byte {bad}")),
        "{output}"
    );
    assert_eq!(output.advice("with the copy"), "boltfs check COPY");
    case.sh_ok(&format!(
        "test $(stat -c %s.%a.%u COPY) = $(stat -c %s.%a.%u db)
         not boltfs check COPY >said; grep -q '\"photo\"' said; not grep -e stale -e --rescue said
         echo mine >COPY; not {rescue}; test $(cat COPY) = mine"
    ));
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn the_copy_of_an_archive_is_unpacked_only_up_to_its_first_mark() {
    let case = Case::new();
    // A compressor stores random bytes as they are, so a decompressor would copy the mark.
    fs::write(case.join("noise"), Rng::new(1).bytes(200 * PAGE)).unwrap();
    case.sh_ok("boltfs put db b/noise noise; mv db original");
    let original = fs::read(case.join("original")).unwrap();
    for (name, pack, bad_block, result) in [
        ("a.gz", "gzip <original", 150, "unpacked/db"),
        // In a database, this block would be a meta page, which gets no mark.
        ("b.gz", "gzip <original", 1, "unpacked/db"),
        ("a.tar.gz", "tar -cz original", 150, "unpacked/original"),
        ("a.zst", "zstd --no-check <original", 150, "unpacked/db"),
        ("a.zip", "zip -q - original", 150, "unpacked/db"),
        ("a.tar", "tar -c original", 150, "original"),
        ("a.xz", "xz <original", 150, "copy.db"),
        ("a.bz2", "bzip2 -1 <original", 150, "copy.db"),
    ] {
        case.sh_ok(&format!("{pack} >{name}; rm -rf new; mkdir new"));
        let disk = attach(&case, name);
        disk.fail(name, sector(bad_block * PAGE));
        let copied =
            case.sh_ok(&format!("cd new; not boltfs snapshot --rescue ../disk/{name} {name}"));
        assert!(!copied.stderr.contains("plain database"), "{copied}");
        let checked = case.sh(&format!("cd new; {}", copied.advice("with the copy")));
        let report = said(&checked.expect_failure());
        let hint = report.lines().find_map(|line| line.strip_prefix("hint: unpack"));
        let (_, unpack) = hint.and_then(|hint| hint.split_once(": ")).expect(&report);
        case.sh(&format!("cd new; {unpack}"));
        let unpacked = fs::read(case.join("new").join(result)).expect(unpack);
        assert!(original.starts_with(&unpacked), "{unpack}");
        assert!(unpacked.len() > bad_block * PAGE / 2, "{unpack}: {}", unpacked.len());
    }
}

/// Returns buckets with small values, and a few that take several pages.
fn random_content(rng: &mut Rng, page_size: usize) -> Tree {
    let mut content = Tree::default();
    for name in ["one", "two"] {
        let mut bucket = Tree::default();
        for number in 0..rng.range(10, 40) {
            let len = if rng.one_in(3) { rng.range(page_size, 6 * page_size) } else { 60 };
            let key = format!("{name}-{number:03}").into_bytes();
            bucket.nodes.insert(key, Node::Value(rng.bytes(len)));
        }
        content.nodes.insert(name.into(), Node::Bucket(bucket));
    }
    content
}

/// Returns true if `block` lies behind the last element of the branch or leaf page that it is in.
fn is_unused_end(bytes: &[u8], page_size: usize, block: usize) -> bool {
    let id = block / page_size;
    let page = &bytes[id * page_size..];
    let field = |at: usize, len: usize| {
        page[at..at + len].iter().rev().fold(0, |number, &byte| number << 8 | usize::from(byte))
    };
    let (flags, count) = (field(8, 2), field(10, 2));
    if field(0, 8) != id || !matches!(flags, 1 | 2) {
        return false;
    }
    let last = 16 * count;
    let end = match (count, flags) {
        (0, _) => 16,
        (_, 1) => last + field(last, 4) + field(last + 4, 4),
        _ => last + field(last + 4, 4) + field(last + 8, 4) + field(last + 12, 4),
    };
    end <= block % page_size
}

/// Returns the rescue copy of `bytes` as the format describes it, after the loss of `block`.
fn expected_copy(bytes: &[u8], page_size: usize, block: usize) -> Vec<u8> {
    let mut copy = bytes.to_vec();
    copy[block..block + PAGE].fill(0);
    if is_unused_end(bytes, page_size, block) {
        return copy;
    }
    for (number, page) in copy.chunks_mut(page_size).enumerate().skip(2) {
        let start = number * page_size;
        if start < block + PAGE && block < start + page_size {
            page.copy_from_slice(&mark(start, page.len()));
        }
    }
    copy
}

// Proves R701, D703, R702.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_bad_sector_costs_only_the_values_on_its_pages() {
    let mut with_lost_value = 0;
    seeded(700, 160, |_, rng| {
        let page_size = *rng.pick(&[1024, 4096, 4096, 16384]);
        let content = random_content(rng, page_size);
        let options = Options { page_size: Some(page_size as u32), ..Options::default() };
        let case = Case::with(|db| Oracle::shared().create(db, &content, options).unwrap());
        let bytes = fs::read(case.db()).unwrap();
        let pages = Oracle::shared().pages(&case.db()).unwrap();
        let in_use = pages.iter().map(|page| page.id + page.overflow + 1).max().unwrap() as usize;
        let bad = if rng.one_in(10) { 0 } else { rng.below(in_use * page_size / 512) * 512 };
        let disk = attach(&case, "db");
        disk.fail("db", sector(bad));
        case.sh_ok("not boltfs snapshot --rescue disk/db copy");
        let copy = fs::read(case.join("copy")).unwrap();
        assert!(copy == expected_copy(&bytes, page_size, bad / PAGE * PAGE), "{page_size}, {bad}");

        if is_unused_end(&bytes, page_size, bad / PAGE * PAGE) {
            assert!(Oracle::shared().dump(&case.join("copy")).unwrap() == case.content());
            return;
        }
        // The promise about single values is for a leaf whose first page is intact.
        let is_intact = |id: u64| {
            copy[id as usize * page_size..][..16] == bytes[id as usize * page_size..][..16]
        };
        if !pages.iter().all(|page| is_intact(page.id)) {
            case.sh("boltfs salvage copy saved");
            assert_eq!(find(&fs::read(case.join("saved")).unwrap_or_default(), MARK), None);
            return;
        }
        let mut expected = values_by_path(&content);
        let mut named = Vec::new();
        expected.retain(|path, value| {
            let key = path.rsplit('/').next().unwrap();
            let start = find(&bytes, &[key.as_bytes(), &value[..32]].concat()).unwrap();
            let is_same = |len| copy[start..start + len] == bytes[start..start + len];
            let is_whole = is_same(key.len() + value.len());
            if !is_whole && is_same(key.len()) {
                named.push(key.to_owned());
            }
            is_whole
        });
        let report = case.sh_ok("not boltfs check -v copy").text();
        assert!(named.iter().all(|key| report.contains(key)), "{named:?}: {report}");
        case.sh_ok("not boltfs salvage copy saved");
        let saved = values_by_path(&Oracle::shared().dump(&case.join("saved")).unwrap());
        assert!(saved == expected, "{:?}, not {:?}", saved.keys(), expected.keys());
        with_lost_value += 1;
    });
    assert_floor("lost values", with_lost_value, Floor { quick: 3, full: 50 });
}

// Proves R1003.
#[test]
fn a_bad_sector_in_the_unused_end_of_a_large_page_costs_no_key() {
    const PAGE_SIZE: usize = 4 * PAGE;
    // The elements of the only leaf end in its second block.
    let mut data = Tree::default();
    for number in 0..40 {
        data.nodes.insert(format!("key{number:02}").into_bytes(), Node::Value(vec![b'v'; 150]));
    }
    let mut content = Tree::default();
    content.nodes.insert("data".into(), Node::Bucket(data));
    let options = Options { page_size: Some(PAGE_SIZE as u32), ..Options::default() };
    let case = Case::with(|db| Oracle::shared().create(db, &content, options).unwrap());
    let leaf = find(&fs::read(case.db()).unwrap(), b"key39").unwrap() / PAGE_SIZE * PAGE_SIZE;
    for (blocks, is_marked) in
        [(&[2, 3][..], false), (&[1], true), (&[0, 3], true), (&[1, 2], true)]
    {
        let disk = attach(&case, "db");
        blocks.iter().for_each(|block| disk.fail("db", sector(leaf + block * PAGE)));
        case.sh_ok("rm -f copy; not boltfs snapshot --rescue disk/db copy");
        if is_marked {
            let copy = fs::read(case.join("copy")).unwrap();
            assert!(copy[leaf..leaf + PAGE_SIZE] == mark(leaf, PAGE_SIZE), "{blocks:?}");
        } else {
            case.sh_ok("cmp db copy");
            assert!(Oracle::shared().dump(&case.join("copy")).unwrap() == content);
        }
    }
}

// Proves D704, R702.
#[test]
fn a_backup_supplies_only_the_marked_value_and_must_be_readable_itself() {
    let (case, bad) = case_with_photo();
    case.sh_ok("cp db backup; printf older | boltfs put backup files/z");
    let disk = attach(&case, "db");
    disk.fail("db", sector(bad));
    case.sh_ok(
        "not boltfs snapshot --rescue disk/db copy; not boltfs salvage copy saved --from backup",
    );
    let saved = Oracle::shared().dump(&case.join("saved")).unwrap();
    assert!(values_by_path(&saved) == values_by_path(&case.content()));

    let unreadable = case.sh_ok("not 2 boltfs salvage copy out --from disk/db");
    assert!(rescue_advice(&unreadable, "/db").ends_with("/db COPY --rescue"), "{unreadable}");
    let marked = case.sh_ok("not 2 boltfs salvage db out --from copy --force; test ! -e out");
    assert!(marked.stderr.contains("copy is damaged"), "{marked}");
}
