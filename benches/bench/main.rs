//! Measures boltfs next to the same files on tmpfs and behind bindfs, the real bbolt, and etcd's
//! tools.
//!
//! Run by `scripts/bench`, which builds what this needs. Each row measures its contestants in turn,
//! several rounds in one run, and prints the medians and their ratio. Nothing here passes or fails.

mod bindfs;
#[path = "../../tests/common/cgroup.rs"]
mod cgroup;
mod cold;
mod commands;
mod commits;
mod data;
mod datadir;
mod etcd;
mod etcd_server;
mod filters;
mod live;
mod measure;
mod micro;
mod migrations;
mod mount;
mod mounts;
mod page;
mod records;
mod report;
mod runner;
#[allow(dead_code)]
#[path = "../../tests/common/splitmix.rs"]
mod splitmix;

use std::num::NonZeroU16;
use std::path::PathBuf;
use std::time::Instant;

/// Groups of rows that share their data.
const GROUPS: &[fn(&data::Place, &mut runner::Runner<'_>)] = &[
    mounts::searching,
    mounts::ripgrep,
    mounts::listing,
    mounts::looking,
    mounts::removing,
    mounts::copying,
    mounts::replacing,
    mounts::keeping,
    mounts::large_value,
    mounts::json,
    mounts::gob,
    mounts::mounting,
    mounts::memory,
    commits::committing,
    commits::putting,
    commits::sparse,
    commits::checking,
    commits::copying,
    cold::reading,
    live::copying,
    commands::searching,
    commands::walking,
    records::searching,
    records::beside_go,
    records::searching_a_mount,
    migrations::migrating,
    filters::filtering,
    commands::whole_buckets,
    commands::dump_and_load,
    commands::applying,
    commands::redacting,
    etcd::indexing,
    etcd::printing,
    etcd::editing,
    etcd::looking,
    etcd::committing,
    datadir::checking,
    datadir::mounting,
    datadir::editing,
    datadir::repairing,
    datadir::maintaining,
    micro::finding,
    micro::merging,
    micro::rendering,
];

const USAGE: &str = "usage: scripts/bench [--quick] [--page] [--rounds N] [--only TEXT]… \
                     [--dir DIR] [--etcd-size MIB] [--markdown FILE] [--svg FILE]

  --quick        a tenth of the keys and three rounds: to try it out
  --page         only the rows that benches/README.md shows
  --rounds N     measure each contestant N times (default: 7)
  --only TEXT    only the rows whose name has TEXT in it
  --dir DIR      the directory for the databases (default: target/bench); needs 25 GB
  --etcd-size MIB
                 the size of the database in the etcd data directory (default: 4096)
  --markdown FILE, --svg FILE
                 write the table and the plot there as well";

struct Options {
    quick: bool,
    page: bool,
    rounds: usize,
    only: Vec<String>,
    dir: PathBuf,
    etcd_mib: Option<u32>,
    markdown: Option<PathBuf>,
    svg: Option<PathBuf>,
}

fn options() -> Option<Options> {
    let mut options = Options {
        quick: false,
        page: false,
        rounds: 0,
        only: Vec::new(),
        dir: PathBuf::from("target/bench"),
        etcd_mib: None,
        markdown: None,
        svg: None,
    };
    let mut args = std::env::args().skip(1);
    while let Some(arg) = args.next() {
        match arg.as_str() {
            "--bench" => {} // cargo's own
            "--quick" => options.quick = true,
            "--page" => options.page = true,
            "--rounds" => options.rounds = args.next()?.parse().ok()?,
            "--only" => options.only.push(args.next()?),
            "--dir" => options.dir = args.next()?.into(),
            "--etcd-size" => {
                options.etcd_mib = Some(args.next()?.parse::<NonZeroU16>().ok()?.get().into())
            }
            "--markdown" => options.markdown = Some(args.next()?.into()),
            "--svg" => options.svg = Some(args.next()?.into()),
            _ => return None,
        }
    }
    if options.rounds == 0 {
        options.rounds = if options.quick { 3 } else { 7 };
    }
    Some(options)
}

fn main() {
    let Some(options) = options() else {
        eprintln!("{USAGE}");
        std::process::exit(2);
    };
    let started = Instant::now();
    std::fs::create_dir_all(&options.dir).expect("the directory of the databases can be made");
    let dir = options.dir.canonicalize().unwrap();
    let place = data::Place::new(dir, options.quick, options.etcd_mib);
    let mut results = Vec::new();
    let wanted = |name: &str| {
        let is_named = options.only.iter().any(|only| name.contains(only.as_str()));
        (options.only.is_empty() || is_named) && (!options.page || page::shows(name))
    };
    for group in GROUPS {
        let mut runner = runner::Runner::new(options.rounds, &wanted, &mut results);
        group(&place, &mut runner);
    }
    if options.page {
        // A row of time can bring a row of memory or of bytes read with it.
        results.retain(|outcome| page::shows(&outcome.name));
        for row in page::rows().filter(|row| wanted(row)) {
            if !results.iter().any(|outcome| page::is_same_row(row, &outcome.name)) {
                eprintln!("scripts/bench: this row of the page was not measured: {row}");
            }
        }
    }
    let table = report::markdown(&results, options.rounds);
    println!("\n{table}");
    let write = |path: &Option<PathBuf>, text: &str| {
        if let Some(path) = path {
            std::fs::write(path, text).unwrap_or_else(|e| panic!("{}: {e}", path.display()));
        }
    };
    write(&options.markdown, &table);
    write(&options.svg, &report::svg(&results));
    eprintln!("scripts/bench: {} s", started.elapsed().as_secs());
}
