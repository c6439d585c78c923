use super::*;
use crate::bolt::{
    BucketEdit, Changes, CommitOptions, Db, Edit, Edits, OpenOptions, Source, check, commit,
    survive_lost_bytes,
};
use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;

struct Files(PathBuf);

impl Files {
    fn new(name: &str) -> Files {
        let name = format!("boltfs-layer-{name}-{}", std::process::id());
        let directory = std::env::temp_dir().join(name);
        fs::create_dir_all(&directory).unwrap();
        Files(directory)
    }

    fn empty(&self, name: &str) -> File {
        let mut options = File::options();
        let options = options.read(true).write(true).create_new(true);
        options.open(self.0.join(name)).unwrap()
    }

    /// A database with some megabytes of values.
    fn database(&self) -> PathBuf {
        let path = self.0.join("db");
        drop(self.empty("db"));
        fs::write(&path, crate::bolt::empty_database(4096)).unwrap();
        let mut db = Db::open(&path).unwrap();
        db.update(|root| {
            let mut bucket = root.create_bucket(b"bucket")?;
            for n in 0..4000_u32 {
                bucket.put(&n.to_be_bytes(), &[n as u8; 1000])?;
            }
            Ok(())
        })
        .unwrap();
        path
    }
}

impl Drop for Files {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

fn open(file: &DbFile) -> Snapshot {
    Snapshot::open(file.map().unwrap(), OpenOptions::default()).unwrap()
}

/// Changes every 400th key from `first` on, and adds one.
fn write(disk: &dyn Disk, base: &Snapshot, first: u32) {
    let keys = (first..4000).step_by(400).chain([5000 + first]);
    let edits: Edits<'_> = Box::new(keys.map(|n| {
        let value = vec![first as u8; 3000];
        Ok((n.to_be_bytes().to_vec().into(), Edit::Put(value.into())))
    }));
    let edit = Edit::Bucket(BucketEdit {
        source: Source::Existing,
        sequence: None,
        edits,
    });
    let changes = Changes {
        edits: Box::new([Ok((b"bucket"[..].into(), edit))].into_iter()),
        moved: Default::default(),
    };
    commit(disk, base, None, changes, &CommitOptions::default()).unwrap();
}

#[test]
fn what_is_written_to_a_layer_is_what_would_be_in_a_copy() {
    let files = Files::new("copy");
    let path = files.database();
    let before = fs::read(&path).unwrap();
    fs::write(files.0.join("copy"), &before).unwrap();
    let copy = DbFile::open(&files.0.join("copy"), true).unwrap();
    let mut file = DbFile::open(&path, true).unwrap();
    // The second one lies over the first.
    for step in [1, 2] {
        write(&copy, &open(&copy), step);
        let base = open(&file);
        let layer = Layered::new(&file, &base, files.empty(&step.to_string())).unwrap();
        write(&layer, &base, step);
        file = layer.finish();
        let now = open(&file);
        let wanted = fs::read(copy.path()).unwrap();
        assert!(now.map()[..] == wanted[..], "{step}");
        let mut read = vec![0; wanted.len()];
        file.read_exact_at(&mut read, 0).unwrap();
        assert!(read == wanted, "{step}");
        let found = check::check(&now, Default::default(), &mut |_| ());
        assert_eq!(found.findings.count(check::Severity::Error), 0);
        // The layer takes only as much space as was written.
        let blocks = file.layer().unwrap().0.metadata().unwrap().blocks() * 512;
        assert!(blocks < before.len() as u64 / 10, "{blocks}");
    }
    assert!(file.write_all_at(&[0], 0).is_err() && file.set_len(0).is_err());
    assert!(fs::read(&path).unwrap() == before);
}

#[test]
fn nothing_hides_a_page_that_is_in_use() {
    let files = Files::new("hide");
    let file = DbFile::open(&files.database(), true).unwrap();
    let base = open(&file);
    let layer = Layered::new(&file, &base, files.empty("layer")).unwrap();
    let (below, size) = (layer.layer.below.clone(), file.size().unwrap());
    for (offset, len, is_right) in [
        (0, 4096, true),
        (below.start - 1, 2, false),
        (below.end - 1, 1, false),
        (below.end, 1, true),
        (size, 4096, true),
    ] {
        let written = layer.write_all_at(&vec![0; len], offset);
        assert_eq!(written.is_ok(), is_right, "{offset}");
    }
    assert!(layer.set_len(below.end - 1).is_err());
    assert!(layer.set_len(below.end).is_ok());
}

#[test]
fn a_database_that_is_cut_below_its_layer_has_lost_pages() {
    survive_lost_bytes();
    let files = Files::new("cut");
    let path = files.database();
    let file = DbFile::open(&path, true).unwrap();
    let base = open(&file);
    let layer = Layered::new(&file, &base, files.empty("layer")).unwrap();
    write(&layer, &base, 1);
    let file = layer.finish();
    let now = open(&file);
    let all = || -> crate::bolt::Result<usize> {
        let root = now.root();
        let bucket = root.bucket(b"bucket")?.unwrap();
        bucket.iter().map(|element| Ok(element?.value.len())).sum()
    };
    let sum = now.map().steady(all).unwrap();
    assert!(sum > 4_000_000, "{sum}");
    assert!(!now.map().has_lost_since(0));
    File::options()
        .write(true)
        .open(&path)
        .unwrap()
        .set_len(1 << 20)
        .unwrap();
    let lost = now.map().steady(all);
    assert!(lost.is_err());
    assert_eq!(now.map().cut(), Some(1 << 20));
}
