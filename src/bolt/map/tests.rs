use super::*;
use crate::splitmix::Rng;
use std::os::unix::fs::FileExt;
use std::os::unix::process::ExitStatusExt;
use std::process::Command;
use std::sync::atomic::AtomicBool;

/// Returns the 8 bytes that a numbered file has at `offset`.
fn word(offset: usize) -> [u8; 8] {
    (offset as u64 + 1).to_le_bytes()
}

/// Creates a temporary file in which each word encodes its offset, and installs the handler.
fn numbered_file(len: usize) -> File {
    survive_lost_bytes();
    let file = tempfile::tempfile().unwrap();
    let bytes: Vec<u8> = (0..len).step_by(8).flat_map(word).collect();
    file.write_all_at(&bytes, 0).unwrap();
    file
}

/// Reads words as a reader of a database does. Returns `None` if the map reports them as lost.
fn read_words(map: &Map, start: usize, words: usize) -> Option<Vec<u8>> {
    let range = start..start + 8 * words;
    map.steady(|| {
        let is_intact = !map.has_lost(range.clone());
        is_intact.then(|| map[range.clone()].to_vec())
    })
}

fn has_expected_words(start: usize, bytes: &[u8]) -> bool {
    bytes.chunks(8).enumerate().all(|(n, chunk)| chunk == word(start + 8 * n))
}

#[test]
fn a_map_detects_truncation_after_its_file_is_closed() {
    const LEN: usize = 40_960;
    let file = numbered_file(LEN);
    let mut map = Map::of(&file).unwrap();
    let copy = map.clone();
    assert!(!map.close_file(), "there is a copy");
    drop(copy);
    assert!(map.close_file());
    assert!(has_expected_words(0, &read_words(&map, 0, LEN / 8).unwrap()));
    file.set_len(20_480).unwrap();
    assert!(has_expected_words(0, &read_words(&map, 0, 20_480 / 8).unwrap()));
    assert_eq!(read_words(&map, 20_480, 1), None);
    assert!(map.has_lost(20_480..LEN) && !map.has_lost(0..20_480));
}

#[test]
fn a_truncation_is_survived_in_the_second_mapping() {
    const PAGE: usize = 64 << 10;
    let file = numbered_file(4 * PAGE);
    let map = Map::of(&file).unwrap();
    let Bytes::Mapped(mapped) = &map.0 else {
        panic!("a non-empty file is mapped");
    };
    mapped.paging_or(|| Paging::random(mapped.map_again().unwrap(), 0));
    let page = |pgid: usize| map.pager(PAGE).read(pgid * PAGE..(pgid + 1) * PAGE).unwrap();
    assert_ne!(page(0).as_ptr(), map.as_ptr());
    assert!((0..4).all(|pgid| has_expected_words(pgid * PAGE, page(pgid))));
    file.set_len(2 * PAGE as u64).unwrap();
    assert!(page(3).iter().all(|&byte| byte == 0));
    assert!(map.has_lost(2 * PAGE..2 * PAGE + 1) && !map.has_lost(0..2 * PAGE));
    assert!(has_expected_words(PAGE, page(1)));
    assert!(map[2 * PAGE..].iter().all(|&byte| byte == 0));
}

/// Data returned to a reader of one map can come from another map of the same open file.
#[test]
fn an_unreadable_page_counts_as_a_loss_on_all_maps_of_the_file() {
    let file = numbered_file(8192);
    let shared = Arc::new(file.try_clone().unwrap());
    let maps = [0, 1].map(|_| Map::shared(Arc::clone(&shared)).unwrap());
    let other = Map::of(&file).unwrap();
    let Bytes::Mapped(mapped) = &maps[0].0 else {
        panic!("a non-empty file is mapped");
    };
    assert!(mapped.watch.record_unreadable(4096));
    assert!(maps.iter().all(|map| map.has_lost_any()));
    assert!(maps[0].has_lost(4096..4097) && !maps[1].has_lost(0..8192));
    assert!(!other.has_lost_any());
}

#[test]
fn truncated_bytes_are_lost_and_the_rest_stays_readable() {
    for (len, cut) in [
        (40_960, 20_480),
        (40_960, 20_488),
        (40_960, 24_568),
        (40_960, 0),
        (40_952, 8),
        (40_952, 40_944),
    ] {
        let file = numbered_file(len);
        let map = Map::of(&file).unwrap();
        assert_eq!((map.len(), map.cut(), map.losses()), (len, None, 0));
        file.set_len(cut as u64).unwrap();
        for round in 0..2 {
            for start in (0..len).step_by(8) {
                let found = read_words(&map, start, 1);
                assert_eq!(found.is_some(), start + 8 <= cut, "{start} of {cut}, {round}");
                assert!(found.is_none_or(|bytes| has_expected_words(start, &bytes)));
            }
            // Lost bytes stay lost, even if the file grows again.
            file.set_len(len as u64).unwrap();
        }
        assert_eq!(map.cut(), Some(cut as u64));
    }
}

#[test]
fn truncation_inside_a_page_is_detected_by_the_file_length() {
    let file = numbered_file(4096);
    let map = Map::of(&file).unwrap();
    let before = map.losses();
    assert!(!map.has_lost_since(before));
    file.set_len(100).unwrap();
    assert_eq!(map[104..112], [0; 8]); // without a signal
    assert!(map.has_lost_since(before));
    assert!(map.has_lost(96..104) && !map.has_lost(80..96));
}

#[test]
fn many_readers_while_the_file_shrinks() {
    const LEN: usize = 4 << 20;
    for _ in 0..4 {
        let file = numbered_file(LEN);
        let map = Map::of(&file).unwrap();
        let others: Vec<_> = (0..40).map(|_| Map::of(&file).unwrap()).collect();
        let stop = AtomicBool::default();
        std::thread::scope(|scope| {
            for reader in 1..4_u64 {
                let map = &map;
                let stop = &stop;
                scope.spawn(move || {
                    let mut rng = Rng::new(reader);
                    while !stop.load(Ordering::Relaxed) {
                        let start = rng.below(LEN - 8192) / 8 * 8;
                        if let Some(bytes) = read_words(map, start, 1 + rng.below(16) * 60) {
                            assert!(has_expected_words(start, &bytes), "{start}");
                        }
                    }
                });
            }
            for step in 0..200 {
                file.set_len((LEN - step * 20_004) as u64).unwrap();
                std::thread::sleep(std::time::Duration::from_micros(300));
            }
            stop.store(true, Ordering::Relaxed);
        });
        assert_eq!(read_words(&map, 8, 1).unwrap(), word(8));
        assert_eq!(read_words(&map, LEN - 16, 1), None);
        drop(others);
    }
}

/// Reruns itself in a child process, which a fault in a foreign map or a sent signal must kill.
#[test]
fn faults_that_are_not_ours_are_not_hidden() {
    const MODE: &str = "BOLTFS_TEST_SIGBUS";
    let file = numbered_file(4096);
    match std::env::var(MODE).as_deref() {
        Ok("fault") => {
            let ours = Map::of(&file).unwrap();
            // SAFETY: the file is private to this test, which needs the fault.
            #[allow(unsafe_code)]
            let theirs = unsafe { memmap2::Mmap::map(&file).unwrap() };
            file.set_len(0).unwrap();
            assert_eq!(ours[0], 0);
            std::process::exit(theirs[0].into());
        }
        Ok(_) => {
            let _ours = Map::of(&file).unwrap();
            // Rust's own handler lets the first one pass.
            for _ in 0..2 {
                // SAFETY: `raise` takes a plain integer, and this process exists for the signal.
                #[allow(unsafe_code)]
                unsafe {
                    libc::raise(libc::SIGBUS)
                };
            }
            std::process::exit(0);
        }
        Err(_) => {}
    }
    for mode in ["fault", "signal"] {
        let test = "bolt::map::tests::faults_that_are_not_ours_are_not_hidden";
        let mut command = Command::new(std::env::current_exe().unwrap());
        let output = command.args([test, "--exact"]).env(MODE, mode).output().unwrap();
        assert_eq!(output.status.signal(), Some(libc::SIGBUS), "{mode}: {output:?}");
    }
}

#[test]
#[cfg(feature = "cli")]
fn a_batch_of_reads_fails_after_a_truncation_without_a_signal() {
    let file = tempfile::tempfile().unwrap();
    std::io::Write::write_all(&mut &file, &[7; 1000]).unwrap();
    let map = Map::of(&file).unwrap();
    assert_eq!(map.as_one_read(|| map[999]), Some(7));
    let read_after_truncation = || {
        file.set_len(500).unwrap();
        map.steady(|| map[999])
    };
    assert_eq!(map.as_one_read(read_after_truncation), None);
    // After the batch, each read queries the length again.
    let losses = map.losses();
    file.set_len(100).unwrap();
    assert!(map.has_lost_since(losses));
}
