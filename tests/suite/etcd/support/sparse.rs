//! Copies and checksums that skip holes. etcd preallocates 64 MB for each WAL segment, which `cp`
//! and `cksum` would read.

use std::fmt::Write;
use std::fs::{self, File};
use std::os::unix::fs::{FileExt, MetadataExt, lchown, symlink};
use std::path::{Path, PathBuf};

use rustix::fs::{SeekFrom, seek};
use rustix::io::Errno;

const BLOCK: usize = 4096;

/// Calls `each` with the offset and the bytes of every block that is not all zeros.
fn for_each_block(path: &Path, mut each: impl FnMut(u64, &[u8])) {
    let file = File::open(path).unwrap();
    let len = file.metadata().unwrap().len();
    let mut buffer = vec![0; 64 * BLOCK];
    let mut at = 0;
    while at < len {
        at = match seek(&file, SeekFrom::Data(at)) {
            Ok(data) => data - data % BLOCK as u64,
            Err(Errno::NXIO) => return,
            Err(e) => panic!("cannot seek in {}: {e}", path.display()),
        };
        let wanted = buffer.len().min((len - at) as usize);
        file.read_exact_at(&mut buffer[..wanted], at).unwrap();
        for block in buffer[..wanted].chunks(BLOCK) {
            if block != &[0; BLOCK][..block.len()] {
                each(at, block);
            }
            at += block.len() as u64;
        }
    }
}

fn sorted_entries(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).unwrap();
    let mut paths: Vec<_> = entries.map(|entry| entry.unwrap().path()).collect();
    paths.sort();
    paths
}

/// Copies a file or a tree with its owners, modes and modification times. `to` must not exist.
pub fn copy(from: &Path, to: &Path) {
    let metadata = fs::symlink_metadata(from).unwrap();
    if metadata.is_symlink() {
        return symlink(fs::read_link(from).unwrap(), to).unwrap();
    }
    let copied = if metadata.is_dir() {
        fs::create_dir(to).unwrap();
        for path in sorted_entries(from) {
            copy(&path, &to.join(path.file_name().unwrap()));
        }
        File::open(to).unwrap()
    } else {
        let file = File::create_new(to).unwrap();
        file.set_len(metadata.len()).unwrap();
        for_each_block(from, |at, block| file.write_all_at(block, at).unwrap());
        file
    };
    copied.set_modified(metadata.modified().unwrap()).unwrap();
    copied.set_permissions(metadata.permissions()).unwrap();
    // As with `cp -a`, an ordinary user keeps the files that only root could give away.
    let _ = lchown(to, Some(metadata.uid()), Some(metadata.gid()));
}

/// Returns a line for each path in a tree: its name and mode and, for a file, its length and
/// checksum.
pub fn fingerprint(path: &Path) -> String {
    let metadata = fs::symlink_metadata(path).unwrap();
    let mut text = format!("{} {:o}", path.display(), metadata.mode());
    if metadata.is_file() {
        let mut checksum = crc32fast::Hasher::new();
        for_each_block(path, |at, block| {
            checksum.update(&at.to_le_bytes());
            checksum.update(block);
        });
        write!(text, " {} {:08x}", metadata.len(), checksum.finalize()).unwrap();
    }
    text.push('\n');
    if metadata.is_dir() {
        text.extend(sorted_entries(path).iter().map(|path| fingerprint(path)));
    }
    text
}
