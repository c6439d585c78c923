use super::*;
use crate::bolt::{
    BucketEdit, Changes, CommitOptions, Db, Edit, Edits, OpenOptions, Source, check, commit,
    survive_lost_bytes,
};
use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use tempfile::{TempDir, tempdir, tempfile};

/// Creates a database with four megabytes of values in `directory`.
fn create_database(directory: &TempDir) -> PathBuf {
    let path = directory.path().join("db");
    fs::write(&path, crate::bolt::empty_database(4096)).unwrap();
    let mut db = Db::open(&path).unwrap();
    let tx = db.begin_write().unwrap();
    let bucket = tx.create_bucket("bucket").unwrap();
    for n in 0..4000_u32 {
        bucket.put(n.to_be_bytes(), [n as u8; 1000]).unwrap();
    }
    tx.commit().unwrap();
    path
}

fn open_writable(path: &Path) -> DbFile {
    let write = true;
    DbFile::open(path, write).unwrap()
}

fn open(file: &DbFile) -> Snapshot {
    Snapshot::open(file.map().unwrap(), OpenOptions::default()).unwrap()
}

/// Changes every 400th key from `first` on, and adds one.
fn commit_edits(disk: &dyn Disk, base: &Snapshot, first: u32) {
    let keys = (first..4000).step_by(400).chain([5000 + first]);
    let edits: Edits<'_> = Box::new(keys.map(|n| {
        let value = vec![first as u8; 3000];
        Ok((n.to_be_bytes().to_vec().into(), Edit::Put(value.into())))
    }));
    let edit = Edit::Bucket(BucketEdit { source: Source::Existing, sequence: None, edits });
    let changes = Changes {
        edits: Box::new([Ok((b"bucket"[..].into(), edit))].into_iter()),
        moved: Default::default(),
    };
    commit(disk, base, None, changes, &CommitOptions::default()).unwrap();
}

#[test]
fn a_commit_to_a_layer_equals_a_commit_to_a_copy() {
    let directory = tempdir().unwrap();
    let path = create_database(&directory);
    let before = fs::read(&path).unwrap();
    fs::write(directory.path().join("copy"), &before).unwrap();
    let copy = open_writable(&directory.path().join("copy"));
    let mut file = open_writable(&path);
    // The second layer is created over the first.
    for step in [1, 2] {
        commit_edits(&copy, &open(&copy), step);
        let base = open(&file);
        let layer = Layered::new(&file, &base, tempfile().unwrap()).unwrap();
        commit_edits(&layer, &base, step);
        file = layer.finish();
        let now = open(&file);
        let expected = fs::read(copy.path()).unwrap();
        assert!(now.map()[..] == expected[..], "{step}");
        let mut read = vec![0; expected.len()];
        file.read_exact_at(&mut read, 0).unwrap();
        assert!(read == expected, "{step}");
        let report = check::check(&now, Default::default(), &mut |_| ());
        assert_eq!(report.findings.count(check::Severity::Error), 0);
        // The layer takes only as much space as was written.
        let (layer_file, _) = file.layer().unwrap();
        let blocks = layer_file.metadata().unwrap().blocks() * 512;
        assert!(blocks < before.len() as u64 / 10, "{blocks}");
    }
    assert!(file.write_all_at(&[0], 0).is_err() && file.set_len(0).is_err());
    assert!(fs::read(&path).unwrap() == before);
}

#[test]
fn a_write_over_a_page_in_use_is_refused() {
    let directory = tempdir().unwrap();
    let file = open_writable(&create_database(&directory));
    let base = open(&file);
    let layer = Layered::new(&file, &base, tempfile().unwrap()).unwrap();
    let below = layer.layer.below.clone();
    let size = file.size().unwrap();
    for (offset, len, is_accepted) in [
        (0, 4096, true),
        (below.start - 1, 2, false),
        (below.end - 1, 1, false),
        (below.end, 1, true),
        (size, 4096, true),
    ] {
        let written = layer.write_all_at(&vec![0; len], offset);
        assert_eq!(written.is_ok(), is_accepted, "{offset}");
    }
    assert!(layer.set_len(below.end - 1).is_err());
    assert!(layer.set_len(below.end).is_ok());
}

#[test]
fn truncation_below_the_layer_is_detected() {
    survive_lost_bytes();
    let directory = tempdir().unwrap();
    let path = create_database(&directory);
    let file = open_writable(&path);
    let base = open(&file);
    let layer = Layered::new(&file, &base, tempfile().unwrap()).unwrap();
    commit_edits(&layer, &base, 1);
    let file = layer.finish();
    let now = open(&file);
    let sum_value_lengths = || -> crate::bolt::Result<usize> {
        let bucket = now.root().bucket(b"bucket")?.unwrap();
        bucket.iter().map(|element| Ok(element?.value.len())).sum()
    };
    let sum = now.map().steady(sum_value_lengths).unwrap();
    assert!(sum > 4_000_000, "{sum}");
    assert!(!now.map().has_lost_any());
    File::options().write(true).open(&path).unwrap().set_len(1 << 20).unwrap();
    let lost = now.map().steady(sum_value_lengths);
    assert!(lost.is_err());
    assert_eq!(now.map().cut(), Some(1 << 20));
}

/// Creates the bucket `name` with one value of `len` bytes.
fn commit_value(disk: &dyn Disk, base: &Snapshot, name: u8, len: usize) {
    let put = Edit::Put(vec![name; len].into());
    let edits: Edits<'_> = Box::new([Ok((b"key"[..].into(), put))].into_iter());
    let edit = Edit::Bucket(BucketEdit { source: Source::New, sequence: None, edits });
    let changes = Changes {
        edits: Box::new([Ok((vec![name].into(), edit))].into_iter()),
        moved: Default::default(),
    };
    commit(disk, base, None, changes, &CommitOptions::default()).unwrap();
}

/// Covers databases and writes that end on either side of each OS page boundary. Most of these
/// databases have no whole OS page after their meta pages.
#[test]
fn a_layer_over_a_database_of_few_os_pages_equals_a_copy() {
    const PAGE_SIZE: usize = 512;
    let directory = tempdir().unwrap();
    let [path, copy_path] = ["db", "copy"].map(|name| directory.path().join(name));
    let in_use = |file: &DbFile| {
        let snapshot = open(file);
        assert!(!snapshot.map().has_lost_any());
        snapshot.map()[..snapshot.meta().bytes_in_use().unwrap() as usize].to_vec()
    };
    let lengths = || (0..3 * os_page_size()).step_by(os_page_size() / 4);
    for first_len in [None].into_iter().chain(lengths().map(Some)) {
        fs::write(&path, crate::bolt::empty_database(PAGE_SIZE as u32)).unwrap();
        let file = open_writable(&path);
        if let Some(len) = first_len {
            commit_value(&file, &open(&file), b'a', len);
        }
        // Only the pages in use, without the padding of a new file.
        let before = in_use(&file);
        file.set_len(before.len() as u64).unwrap();
        for len in lengths() {
            fs::write(&copy_path, &before).unwrap();
            let copy = open_writable(&copy_path);
            commit_value(&copy, &open(&copy), b'b', len);
            let base = open(&file);
            let layer = Layered::new(&file, &base, tempfile().unwrap()).unwrap();
            commit_value(&layer, &base, b'b', len);
            assert!(in_use(&layer.finish()) == in_use(&copy), "{first_len:?}, {len}");
        }
        assert!(fs::read(&path).unwrap() == before);
    }
}
