//! Freelist lengths, meta page slots, and change sets that a commit refuses.

use super::*;

/// The lengths surround a page boundary, and the limit of the 16-bit count.
#[test]
#[ignore = "slow: scripts/test --all"]
fn freelists_of_every_length() {
    let dir = TempDir::new("freelist");
    let file = dir.join("db");
    let mut lengths = HashSet::new();
    for (page_size, targets, rounds) in
        [(512, 58..=74, 4), (512, 122..=138, 4), (1024, 120..=136, 4), (512, 65_548..=65_557, 1)]
    {
        for target in targets {
            let disk = empty_disk(page_size);
            let value = vec![b'v'; (target - 3) * page_size - 32];
            commit_all(&disk, vec![new_bucket("b", vec![put("k", value)])]);
            commit_all(&disk, vec![edit_bucket("b", vec![delete("k")])]);
            for n in 0..rounds {
                let done = commit_all(&disk, vec![edit_bucket("b", vec![put("k", vec![n; 200])])]);
                let now = disk.snapshot();
                let ids = now.freelist().unwrap().unwrap().len() as u64;
                lengths.insert(ids);
                let (report, _) = findings(&now);
                assert_eq!(
                    (ids, report.counts.leaked),
                    (report.counts.free, 0),
                    "{:?}",
                    done.stats
                );
            }
            if target % 3 == 0 {
                fs::write(&file, disk.bytes()).unwrap();
                Oracle::shared().assert_sound(&file);
            }
        }
    }
    for length in [62, 63, 126, 65_533, 65_534, 65_535, 65_536, 65_537] {
        assert!(lengths.contains(&length), "no list of {length}: {lengths:?}");
    }
}

/// In a copy by bbolt's `Tx.WriteTo`, the current meta is in slot 0 whatever its transaction ID.
/// Both metas can also have the same ID.
#[test]
fn the_current_meta_is_never_overwritten() {
    let built = empty_disk(1024);
    for n in 0..3 {
        commit_all(&built, vec![new_bucket(format!("b{n}"), vec![put("k", "v")])]);
    }
    let now = built.snapshot();
    let meta = *now.meta();
    let disk_with_txids = |slots: [u64; 2]| {
        let mut bytes = built.bytes();
        for (slot, txid) in slots.into_iter().enumerate() {
            let page = boltfs::bolt::Meta { txid, ..meta }.to_page(slot as u8);
            bytes[slot * 1024..slot * 1024 + page.len()].copy_from_slice(&page);
        }
        MemDisk::new(bytes)
    };
    // The next ID is the lowest one above both, whose parity selects the slot that is not current.
    for (slots, expected) in [
        ([7, 6], 9),
        ([8, 7], 9),
        ([6, 7], 8),
        ([7, 8], 10),
        ([7, 7], 9),
        ([8, 8], 9),
        ([0, 0], 1),
        ([u64::MAX - 1, 3], u64::MAX),
    ] {
        let disk = disk_with_txids(slots);
        let base = disk.snapshot();
        let mut live = pages(&base, &findings(&base).0);
        live.insert(u64::from(base.slot()));
        disk.guard(&live, 1024);
        let list = [put("new", "v")];
        let changes = Changes { edits: borrow_edits(&base, &list), moved: HashSet::new() };
        let done = commit(&disk, &base, None, changes, &CommitOptions::default()).unwrap();
        assert_eq!(done.meta.txid, expected, "{slots:?}");
        assert_eq!(u64::from(done.slot), expected % 2);
        assert_eq!(verified_content(&disk).count(), (4, 3));
    }
    let disk = disk_with_txids([3, u64::MAX]);
    let before = disk.bytes();
    assert!(matches!(
        try_commit(&disk, vec![put("new", "v")], HashSet::new()),
        Err(CommitError::NotCommitted(_))
    ));
    assert!(disk.bytes() == before);
}

/// A commit can be based on the older meta. Until it is durable, the newer state must stay intact.
#[test]
fn a_commit_on_the_older_meta() {
    let disk = empty_disk(1024);
    for n in 0..6 {
        let value = vec![b'v'; 3000];
        commit_all(&disk, vec![new_bucket(format!("b{n}"), vec![put("k", value)])]);
        commit_all(&disk, vec![edit_bucket(format!("b{n}"), vec![put("k", "small")])]);
    }
    let newer = disk.snapshot();
    let meta = Some(1 - newer.slot());
    let options = OpenOptions { meta, ..OpenOptions::default() };
    let base = Snapshot::open(Map::from(disk.bytes()), options).unwrap();
    let tree = read(&base).tree;
    let report = findings(&base).0;
    let mut live = pages(&newer, &findings(&newer).0);
    live.extend(pages(&base, &report).iter());
    live.insert(u64::from(base.slot()));
    disk.reset();
    disk.guard(&live, 1024);
    let mut staged = Staged::new(&tree, vec![]);
    let add = |staged: &mut Staged, n: u8| {
        let item = crate::common::staged::Item::Value(vec![n; 700]);
        staged.bucket_mut(&[b"b1".to_vec()]).nodes.insert(vec![n], item);
    };
    add(&mut staged, 1);
    let options = CommitOptions { free: report.free.as_ref(), ..CommitOptions::default() };
    let first = commit(&disk, &base, None, staged.changes(&base, &tree), &options).unwrap();
    assert!(first.meta.txid > newer.meta().txid && first.slot != base.slot());
    assert_content(&disk.snapshot(), &staged.tree(), Leaks::Forbidden);

    // A second commit of the same mount may use what only the newer state had.
    disk.reset();
    let mut live: PageSet = pages(&base, &report);
    live.extend(first.pages().iter());
    live.insert(u64::from(first.slot));
    disk.guard(&live, 1024);
    add(&mut staged, 2);
    let changes = staged.changes(&base, &tree);
    let second = commit(&disk, &base, Some(&first), changes, &options).unwrap();
    assert_eq!(second.meta.txid, first.meta.txid + 1);
    assert_content(&disk.snapshot(), &staged.tree(), Leaks::Forbidden);
}

/// The pages of a commit are not reused while a reader holds them, or while it is the last commit.
#[test]
fn pages_held_by_a_reader_are_not_reused() {
    let disk = empty_disk(1024);
    commit_all(&disk, vec![new_bucket("b1", vec![put("k", vec![1; 3000])])]);
    let base = disk.snapshot();
    let tree = read(&base).tree;
    let report = findings(&base).0;
    let options = CommitOptions::proven_by(&report);
    let mut staged = Staged::new(&tree, vec![]);
    let mut prior: Option<boltfs::bolt::Committed> = None;
    let mut reused = 0;
    let mut held = None;
    for n in 0..12u8 {
        let item = crate::common::staged::Item::Value(vec![n; 700]);
        let bucket = staged.bucket_mut(&[b"b1".to_vec()]);
        bucket.nodes.insert(b"n".to_vec(), item);
        let mut live = pages(&base, &report);
        for pages in prior.iter().map(|p| p.pages()).chain(&held) {
            live.extend(pages.iter());
        }
        disk.reset();
        disk.guard(&live, 1024);
        let changes = staged.changes(&base, &tree);
        let done = commit(&disk, &base, prior.as_ref(), changes, &options).unwrap();
        assert_content(&disk.snapshot(), &staged.tree(), Leaks::Forbidden);
        match n {
            // A reader holds the pages of the fourth commit until the ninth.
            3 => held = Some(std::sync::Arc::clone(done.pages())),
            8 => held = None,
            _ => {}
        }
        let before = prior.as_ref().map(|p| p.meta.hwm);
        reused += usize::from(before.is_some_and(|hwm| done.meta.hwm <= hwm));
        prior = Some(done);
    }
    assert!(reused > 3, "pages of earlier commits are used again");
}

/// An inconsistent change set is refused, and nothing is written.
#[test]
fn contradictions_are_refused() {
    let disk = empty_disk(1024);
    let inner = vec![new_bucket("sub", vec![put("k", vec![1; 600])])];
    commit_all(&disk, vec![new_bucket("a", inner), new_bucket("b", vec![]), put("key", "v")]);
    let before = disk.bytes();
    let base = disk.snapshot();
    let a = base.root().get(b"a").unwrap().unwrap();
    let key = base.root().get(b"key").unwrap().unwrap();
    let moved = || HashSet::from([a.offset]);
    let none = HashSet::new;
    let cases: Vec<(&str, Vec<KeyEdit>, HashSet<u64>)> = vec![
        ("descending", vec![put("z", "v"), put("y", "v")], none()),
        ("twice", vec![put("y", "v"), put("y", "v")], none()),
        ("absent", vec![edit_bucket("c", vec![])], none()),
        ("a key", vec![edit_bucket("key", vec![])], none()),
        ("unannounced", vec![bucket("c", Origin::Moved(a.offset), vec![])], none()),
        ("moved and kept", vec![bucket("c", Origin::Moved(a.offset), vec![])], moved()),
        ("nowhere", vec![delete("a")], moved()),
        (
            "two places",
            vec![
                delete("a"),
                bucket("c", Origin::Moved(a.offset), vec![]),
                bucket("d", Origin::Moved(a.offset), vec![]),
            ],
            moved(),
        ),
        (
            "no bucket",
            vec![bucket("c", Origin::Moved(key.offset), vec![])],
            HashSet::from([key.offset]),
        ),
    ];
    for (case, list, moved) in cases {
        let done = try_commit(&disk, list, moved);
        let is_refused = matches!(done, Err(CommitError::NotCommitted(Error::Contradiction(_))));
        assert!(is_refused, "{case}");
        assert!(disk.bytes() == before, "{case}: the file was changed");
    }
}

/// Pages that were free in an earlier state can be in use now, so its free set must be refused.
#[test]
fn the_free_pages_of_another_state_are_refused() {
    let disk = empty_disk(1024);
    let before = findings(&disk.snapshot()).0.free;
    commit_all(&disk, vec![new_bucket("a", vec![put("k", "v")])]);
    let base = disk.snapshot();
    let bytes = disk.bytes();
    let list = [put("key", "v")];
    let commit_with = |free| {
        let changes = Changes { edits: borrow_edits(&base, &list), moved: HashSet::new() };
        let options = CommitOptions { free, ..CommitOptions::default() };
        commit(&disk, &base, None, changes, &options)
    };
    let refused = commit_with(before.as_ref());
    assert!(
        matches!(refused, Err(CommitError::NotCommitted(Error::Contradiction(_)))),
        "{refused:?}"
    );
    assert!(disk.bytes() == bytes, "the file was changed");
    let now = findings(&base).0.free;
    commit_with(now.as_ref()).expect("the proof is of this state");
}

/// A process that ignores the lock has written to the file, or truncated it, since it was opened.
#[test]
fn an_externally_modified_file_is_not_written() {
    let disk = empty_disk(1024);
    commit_all(&disk, vec![new_bucket("a", vec![put("k", vec![1; 600])])]);
    let base = disk.snapshot();
    let others = MemDisk::new(disk.bytes());
    commit_all(&others, vec![put("other", "v")]);
    let mut cut = disk.bytes();
    cut.truncate(cut.len() - 1024);
    for now in [others.bytes(), cut] {
        let disk = MemDisk::new(now.clone());
        let list = [put("mine", "v")];
        let changes = Changes { edits: borrow_edits(&base, &list), moved: HashSet::new() };
        let done = commit(&disk, &base, None, changes, &CommitOptions::default());
        assert!(matches!(done, Err(CommitError::Changed { .. })));
        assert!(disk.bytes() == now);
    }
}
