//! The ways in which the stress test reads and writes a file.

use std::fs::{self, File, OpenOptions};
use std::io::{Read, Seek, Write};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;

use rustix::fs::{MemfdFlags, OFlags, memfd_create, sendfile};

use super::{PAGE, RECORD, content};
use crate::common::rng::Rng;

/// Makes one random kind of write, and returns the expected content.
pub fn random_write(path: &Path, file: usize, write: u64, old: Vec<u8>, rng: &mut Rng) -> Vec<u8> {
    let open = || {
        let mut options = OpenOptions::new();
        options.read(true).write(true).open(path).unwrap()
    };
    let patched = |mut all: Vec<u8>, at: usize, bytes: &[u8]| {
        all.resize(all.len().max(at + bytes.len()), 0);
        all[at..at + bytes.len()].copy_from_slice(bytes);
        all
    };
    let records = old.len() / RECORD;
    match rng.below(8) {
        0 => {
            let bytes = content(file, write, old.len());
            open().write_all_at(&bytes, 0).unwrap();
            bytes
        }
        1 => {
            let at = rng.below(records + 1) * RECORD;
            let bytes = content(file, write, RECORD);
            open().write_all_at(&bytes, at as u64).unwrap();
            patched(old, at, &bytes)
        }
        2 | 3 => {
            let bytes = content(file, write, PAGE);
            open().write_all_at(&bytes, 0).unwrap();
            patched(old, 0, &bytes)
        }
        4 => {
            let len = rng.below(records + 1) * RECORD;
            open().set_len(len as u64).unwrap();
            old[..len].to_vec()
        }
        5 => {
            let bytes = content(file, write, rng.below(40) * RECORD);
            fs::write(path, &bytes).unwrap();
            bytes
        }
        6 => {
            let bytes = content(file, write, rng.range(1, 10) * RECORD);
            let mut options = OpenOptions::new();
            let mut end = options.append(true).open(path).unwrap();
            end.write_all(&bytes).unwrap();
            let at = old.len();
            patched(old, at, &bytes)
        }
        _ => {
            if old.is_empty() {
                return old;
            }
            let bytes = content(file, write, old.len());
            // SAFETY: only this thread writes to the file, so it is not truncated while it is
            // mapped.
            #[allow(unsafe_code)]
            let mut map = unsafe { memmap2::MmapMut::map_mut(&open()) }.unwrap();
            map.copy_from_slice(&bytes);
            map.flush().unwrap();
            bytes
        }
    }
}

pub fn read_plain(path: &Path) -> Vec<u8> {
    fs::read(path).unwrap()
}

pub fn read_mapped(path: &Path) -> Vec<u8> {
    let file = File::open(path).unwrap();
    let len = file.metadata().unwrap().len();
    if len == 0 {
        return Vec::new();
    }
    // SAFETY: the mapping is never dereferenced, which could raise SIGBUS after a truncation. It is
    // read through /proc/self/mem instead.
    #[allow(unsafe_code)]
    let map = unsafe { memmap2::Mmap::map(&file) }.unwrap();
    let memory = File::open("/proc/self/mem").unwrap();
    let mut all = vec![0; map.len()];
    match memory.read_exact_at(&mut all, map.as_ptr() as u64) {
        Ok(()) => all,
        // The file was truncated meanwhile, so read its current content.
        Err(_) => read_plain(path),
    }
}

/// Reads from the page cache with sendfile(2).
pub fn read_by_sendfile(path: &Path) -> Vec<u8> {
    let from = File::open(path).unwrap();
    // FUSE unlocks a page before it sends the WRITE, so a concurrent reader can refill the page
    // with the previous content. read(2) and fstat(2) revalidate it; sendfile(2) does not.
    from.metadata().unwrap();
    let to = memfd_create("copy", MemfdFlags::empty()).unwrap();
    while sendfile(&to, &from, None, 1 << 16).unwrap() > 0 {}
    let mut to = File::from(to);
    let mut all = Vec::new();
    to.rewind().unwrap();
    to.read_to_end(&mut all).unwrap();
    all
}

/// Reads with O_DIRECT, bypassing the page cache.
pub fn read_direct(path: &Path) -> Vec<u8> {
    let mut options = OpenOptions::new();
    options.read(true).custom_flags(OFlags::DIRECT.bits() as i32);
    let mut file = options.open(path).unwrap();
    let mut all = Vec::new();
    file.read_to_end(&mut all).unwrap();
    all
}
