//! The number of READ requests that searches send, and the number of files that one read loads.

use std::fs;

use crate::common::case::Case;
use crate::common::mount::lock_kernel_caches;
use crate::common::oracle::{Options, Oracle};
use crate::common::tree::Tree;

const FILES: usize = 10_000;

/// Returns a case whose bucket `b` has many small files.
fn many_files() -> Case {
    load_many_files(Case::with(|_| {}))
}

fn load_many_files(case: Case) -> Case {
    let lines = (0..FILES).map(|n| format!(r#"{{"path":"b/{n:05}","text":"{n:0200}"}}"#) + "\n");
    fs::write(case.join("dump"), lines.collect::<String>()).unwrap();
    case.sh_ok("boltfs load db < dump");
    case
}

/// The numbers of READ requests in one mount.
#[derive(Debug)]
struct Reads {
    all: usize,
    /// The requests that prefetching has failed to foresee. The others depend on the machine's
    /// load: the kernel has evicted a prefetched file, or the prefetch thread got no CPU time.
    misses: usize,
}

impl Reads {
    /// Asserts that prefetching has saved requests, with fewer than `limit` misses.
    #[track_caller]
    fn assert_misses_below(&self, limit: usize, command: &str) {
        println!("{command}: {self:?}");
        assert!((1..limit).contains(&self.misses) && self.all < FILES, "{command}: {self:?}");
    }
}

/// Runs `command` in a new mount. Returns its output and its requests.
fn count_reads(case: &Case, options: &str, command: &str) -> (String, Reads) {
    fs::write(case.join("command"), command).unwrap();
    // The mount is read-only, since only then is prefetching on with every kernel.
    let line = format!("boltfs -r -vv {options} db mnt -- bash -euo pipefail command 2> log");
    let _caches = lock_kernel_caches();
    let output = case.sh_ok(&line).text();
    let log = fs::read_to_string(case.join("log")).unwrap();
    let count = |text| log.matches(text).count();
    (output, Reads { all: count(" READ fh "), misses: count("prefetch miss: ") })
}

#[test]
fn few_files_are_read_by_request_in_any_order() {
    let case = many_files();
    let values: Vec<_> = (0..FILES).map(|n| format!("{n:0200}")).collect();
    let search = |options, command| {
        let (output, reads) = count_reads(&case, options, command);
        let mut lines: Vec<_> = output.lines().collect();
        lines.sort_unstable();
        assert!(lines == values, "{command} printed other values");
        reads
    };
    assert_eq!(search("-o noprefetch", "grep -rh . mnt").all, FILES);
    for command in [
        "grep -rh . mnt",
        "rg --no-config -IN . mnt",
        "rg --no-config -IN -j1 . mnt",
        "rg --no-config -IN -j8 . mnt",
        "rg --no-config -IN --sortr path . mnt",
        "find mnt -type f | shuf --random-source dump | xargs grep -h .",
    ] {
        search("", command).assert_misses_below(FILES / 20, command);
    }
}

#[test]
fn reading_one_file_loads_only_its_neighbours() {
    // A window grows by the files of a leaf page at a time. With the system's page size, which may
    // be 16 KiB, the window could be full before it has files on both sides.
    let options = Options { page_size: Some(4096), ..Options::default() };
    let case = load_many_files(Case::with(|db| {
        Oracle::shared().create(db, &Tree::default(), options).unwrap();
    }));
    // The READ is answered after the whole first window.
    let command = "ls mnt/b > /dev/null
                   cat mnt/b/05000 > /dev/null
                   fincore --noheadings --raw --output pages,file mnt/b/* | grep ^1";
    let (output, _) = count_reads(&case, "", command);
    let cached: Vec<_> = output.lines().collect();
    assert!(cached.len() <= 128, "{output}");
    for neighbour in ["1 mnt/b/04990", "1 mnt/b/05010"] {
        assert!(cached.contains(&neighbour), "{output}");
    }
}

#[test]
fn only_a_bucket_with_enough_keys_is_prefetched() {
    let case = Case::with(|_| {});
    case.sh_ok(
        r#"for n in 3 12; do seq -f '{"path":"'$n'/%g","text":"v"}' $n; done | boltfs load db"#,
    );
    assert_eq!(count_reads(&case, "", "grep -r v mnt/3").1.misses, 3);
    assert_eq!(count_reads(&case, "", "grep -r v mnt/12").1.misses, 1);
}

#[test]
fn scattered_reads_do_not_grow_the_window() {
    const READS: usize = 12;
    let case = many_files();
    // The order jumps back and forth, and the files are at least 800 apart.
    let files = (0..READS).map(|n| format!("mnt/b/{:05} ", n * 5 % READS * 800 + 400));
    let command = format!(
        "ls mnt/b > /dev/null
         cat {} > /dev/null
         fincore --noheadings --raw --output pages mnt/b/* | grep -c ^1",
        files.collect::<String>()
    );
    let (output, reads) = count_reads(&case, "", &command);
    let cached: usize = output.trim().parse().unwrap();
    assert!(cached <= READS * 128, "{cached} files are cached");
    assert_eq!(reads.all, READS);
}

#[test]
fn the_window_grows_for_a_reader_that_uses_it() {
    let case = many_files();
    for order in ["", "-r"] {
        let command = format!("ls {order} mnt/b | sed s,^,mnt/b/, | xargs cat | wc -c");
        let (bytes, reads) = count_reads(&case, "", &command);
        assert_eq!(bytes.trim().parse(), Ok(FILES * 200));
        // Windows of 64 files would need more than 130.
        reads.assert_misses_below(FILES / 100, &command);
    }
}
