//! `boltfs stats DB [BUCKET]`: shows the space usage of a database by bucket.

use std::path::{Path, PathBuf};

use clap::Args;
use os_display::Quotable;
use serde_json::{Value, json};

use super::source_args::SnapshotArgs;
use crate::bolt::stats::{Large, Row, Stats, Totals, stats};
use crate::bolt::{Bucket, Snapshot};
use crate::commands::args::{LockArgs, WalArgs};
use crate::etcd::buckets::{KEY_BUCKET, bucket};
use crate::etcd::is_etcd;
use crate::etcd::mvcc::record::{Record, Revision};
use crate::host::failure::{Failure, Result};
use crate::host::terminal::progress::{Phase, Progress};
use crate::host::terminal::stdout::print;
use crate::open::{self, Access, WalMode};
use crate::store::copy::snapshot_hash;
use crate::store::database;
use crate::store::recovery::warn_of_edits;
use crate::view::name::{self, Decoded, Parent};
use crate::view::plural::count;
use crate::view::size::size;
use crate::view::table::right_aligned;
use crate::view::visible::line;

/// Exit status: everything could be read.
const COMPLETE: u8 = 0;
/// Exit status: part of the database is unreadable, so the numbers are too low.
const INCOMPLETE: u8 = 1;

/// Maximum number of buckets in the table. JSON output has all of them.
const MAX_SHOWN_BUCKETS: usize = 40;

/// Show space usage: buckets, pages, large values
///
/// Prints one line per bucket, largest first, including its nested buckets. Exit status: 0 done; 1
/// part of the database is unreadable and was not counted; 2 the database or bucket cannot be read.
#[derive(Debug, Args)]
#[command(after_help = "Example: boltfs stats db members")]
pub struct StatsArgs {
    /// Database file, etcd snapshot or etcd data directory
    #[arg(value_name = "DB")]
    database: PathBuf,

    /// Only this bucket (its path in a mount)
    #[arg(value_name = "BUCKET")]
    bucket: Option<PathBuf>,

    /// Print JSON
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    snapshot: SnapshotArgs,

    #[command(flatten)]
    wal: WalArgs,

    #[command(flatten)]
    lock: LockArgs,
}

impl StatsArgs {
    /// Prints the space usage. Returns the exit status.
    ///
    /// # Errors
    /// The database cannot be read, or has no such bucket.
    pub fn run(self) -> Result<u8> {
        open::require_database(&self.database, &self.wal.options())?;
        let path = database::find(&self.database)?;
        let mut options = self.wal.open_options(&self.lock);
        options.state.allow_truncated = true;
        let opened = self
            .snapshot
            .open(&path, Access::Read, WalMode::Leave, &options)?;
        let snapshot = opened.snapshot;
        warn_of_edits(&path);
        let (bucket_keys, bucket) = match &self.bucket {
            Some(bucket) => find_bucket(&path, &snapshot, bucket)?,
            None => (Vec::new(), snapshot.root()),
        };
        let progress = Progress::shown(&path);
        let mut advance = progress.of(Phase::Reading);
        let stats = stats(bucket, &mut |read| advance(read, snapshot.meta().hwm));
        let losses_at_open = 0;
        if snapshot.map().has_lost_since(losses_at_open) && snapshot.map().cut().is_some() {
            let what = format!("{} was truncated by another program", path.maybe_quote());
            return Err(Failure::new(what, "Stop that program, and try again."));
        }
        let report = StatsReport {
            path: &path,
            snapshot: &snapshot,
            bucket_keys,
            stats: &stats,
        };
        let text = if self.json {
            format!("{:#}\n", report.json())
        } else {
            report.text()
        };
        print(&text)?;
        Ok(match stats.damaged {
            0 => COMPLETE,
            _ => INCOMPLETE,
        })
    }
}

/// Finds a bucket by its path in a mount. Also returns the keys along that path.
fn find_bucket<'a>(
    database: &Path,
    snapshot: &'a Snapshot,
    bucket_path: &Path,
) -> Result<(Vec<Vec<u8>>, Bucket<'a>)> {
    let shown = bucket_path.maybe_quote();
    let advice = format!("See its buckets: boltfs stats {}", database.maybe_quote());
    let failure =
        |what: &str| Failure::new(format!("{} {what}", database.maybe_quote()), advice.clone());
    let damage_failure = |e| failure(&format!("is damaged on the way to {shown}: {e}"));
    let mut bucket_keys = Vec::new();
    let mut current = snapshot.root();
    let bucket_path = bucket_path.as_os_str().as_encoded_bytes();
    for name in bucket_path
        .split(|&b| b == b'/')
        .filter(|name| !name.is_empty())
    {
        let missing_failure = || failure(&format!("has no bucket {shown}"));
        let key = key_of(current, name, Parent::root_if(bucket_keys.is_empty()))
            .ok_or_else(missing_failure)?;
        let element = current
            .get(&key)
            .map_err(damage_failure)?
            .ok_or_else(missing_failure)?;
        if !element.is_bucket() {
            return Err(failure(&format!(
                "has a key {shown}, which is not a bucket"
            )));
        }
        current = current.sub_bucket(&element).map_err(damage_failure)?;
        bucket_keys.push(key);
    }
    Ok((bucket_keys, current))
}

/// Returns the key in `bucket` whose file name is `name`.
fn key_of(bucket: Bucket<'_>, name: &[u8], parent: Parent) -> Option<Vec<u8>> {
    match name::decode(name, parent).ok()? {
        Decoded::Key(key) => Some(key),
        Decoded::Hashed { prefix, .. } => bucket
            .iter_from(&prefix)
            .flatten()
            .take_while(|element| element.key.starts_with(&prefix))
            .find(|element| name::encode(element.key, parent) == name)
            .map(|element| element.key.to_vec()),
    }
}

/// The statistics of a bucket or a whole database, ready to be formatted.
struct StatsReport<'a> {
    path: &'a Path,
    snapshot: &'a Snapshot,
    /// The keys from the root to the selected bucket.
    bucket_keys: Vec<Vec<u8>>,
    stats: &'a Stats<'a>,
}

/// The pages of a file that hold no content.
struct UnusedPages {
    /// Number of unreferenced pages.
    free: u64,
    /// Number of pages of the stored freelist.
    freelist: u64,
}

impl StatsReport<'_> {
    fn is_whole_file(&self) -> bool {
        self.bucket_keys.is_empty()
    }

    /// Returns the keys from the root to `relative_path`, which starts at the selected bucket.
    fn full_keys<'k>(&'k self, relative_path: &[&'k [u8]]) -> Vec<&'k [u8]> {
        self.bucket_keys
            .iter()
            .map(|name| &name[..])
            .chain(relative_path.iter().copied())
            .collect()
    }

    /// Converts `relative_path` to a path in a mount.
    fn mount_path(&self, relative_path: &[&[u8]]) -> String {
        name::path(self.full_keys(relative_path).into_iter())
    }

    /// Returns the etcd key and revision of `relative_path`, if that element is an MVCC record.
    fn etcd_key(&self, relative_path: &[&[u8]]) -> Option<(String, Revision)> {
        let [KEY_BUCKET, record] = self.full_keys(relative_path)[..] else {
            return None;
        };
        let records = bucket(self.snapshot, KEY_BUCKET).ok().flatten()?;
        let element = records.get(record).ok().flatten()?;
        if !is_etcd(self.snapshot) {
            return None;
        }
        let record = Record::read(&element).ok()?;
        let key = String::from_utf8_lossy(record.kv.key).into_owned();
        Some((key, record.key.revision))
    }

    fn unused_pages(&self) -> UnusedPages {
        const META_PAGES: u64 = 2;
        let meta = self.snapshot.meta();
        let freelist = self
            .snapshot
            .run(meta.freelist)
            .map_or(0, |(header, _)| u64::from(header.overflow) + 1);
        let in_use = self.stats.reached.len().saturating_add(freelist);
        let free = meta.hwm.saturating_sub(META_PAGES).saturating_sub(in_use);
        UnusedPages { free, freelist }
    }

    /// Returns the length that the file would have after compaction, in bytes.
    fn compacted_len(&self) -> Option<u64> {
        let len = self.stats.compacted(self.snapshot.page_size())?;
        let trailer = if snapshot_hash::is_snapshot(self.snapshot) {
            snapshot_hash::LEN as u64
        } else {
            0
        };
        self.is_whole_file().then_some(len + trailer)
    }

    /// Returns the buckets, largest first: by pages, then by bytes.
    fn rows(&self) -> Vec<&Row<'_>> {
        let mut rows: Vec<_> = self.stats.rows.iter().collect();
        let weight = |totals: &Totals| (totals.pages(), totals.key_bytes + totals.value_bytes);
        rows.sort_by_key(|row| std::cmp::Reverse(weight(&row.totals)));
        rows
    }

    fn text(&self) -> String {
        let rows = self.rows();
        let (shown_rows, omitted_rows) = rows.split_at(rows.len().min(MAX_SHOWN_BUCKETS));
        let head = ["keys", "in keys", "in values", "pages", "overflow", "full"];
        let mut table = vec![(head.map(str::to_owned), "bucket".to_owned())];
        for row in shown_rows {
            let name = self.mount_path(&[row.name]);
            let pages = if row.is_inline {
                "inline".to_owned()
            } else {
                row.totals.pages().to_string()
            };
            table.push((self.cells(&row.totals, pages), name));
        }
        let Stats { own, total, .. } = self.stats;
        if own.keys > 0 && !rows.is_empty() {
            table.push((
                self.cells(own, own.pages().to_string()),
                "(outside nested buckets)".to_owned(),
            ));
        }
        let total_label = if self.is_whole_file() {
            "(all)".to_owned()
        } else {
            format!("(all of {})", self.mount_path(&[]))
        };
        table.push((self.cells(total, total.pages().to_string()), total_label));
        let mut text = right_aligned(&table);
        if !omitted_rows.is_empty() {
            let more = count(omitted_rows.len() as u64, "smaller bucket");
            text.push_str(&format!("{more} not shown: --json has all\n"));
        }
        if !self.stats.largest.is_empty() {
            text.push_str("\nLargest values\n");
        }
        for Large { path, len } in &self.stats.largest {
            let name = match self.etcd_key(path) {
                Some((key, revision)) => format!("{} at revision {revision}", line(&key)),
                None => self.mount_path(path),
            };
            text.push_str(&format!("{:>10}  {name}\n", size(*len as u64)));
        }
        if self.is_whole_file() {
            text.push_str(&format!("\n{}\n", self.describe_file()));
        }
        text.push_str(&self.describe_damage());
        text
    }

    /// Returns the cells of a row of the table, with `pages` in the column of that name.
    fn cells(&self, totals: &Totals, pages: String) -> [String; 6] {
        let allocated = u128::from(totals.pages()) * self.snapshot.page_size() as u128;
        let fill = (u128::from(totals.used) * 100).checked_div(allocated);
        [
            totals.keys.to_string(),
            size(totals.key_bytes),
            size(totals.value_bytes),
            pages,
            totals.overflow.to_string(),
            fill.map_or("-".to_owned(), |fill| format!("{fill} %")),
        ]
    }

    /// Summarizes the pages of the whole file, and the space that compaction would save.
    fn describe_file(&self) -> String {
        let path = self.path.maybe_quote();
        let len = self.snapshot.file_len();
        let UnusedPages { free, freelist } = self.unused_pages();
        let page_size = self.snapshot.page_size();
        let at_most = match self.stats.damaged {
            0 => "",
            _ => "at most ",
        };
        let mut text = format!(
            "{path}: {} in {} pages of {page_size} bytes: {at_most}{free} free ({}), {freelist} \
             for the freelist.",
            size(len),
            self.snapshot.meta().hwm,
            size(free.saturating_mul(page_size as u64)),
        );
        match self.compacted_len() {
            Some(after) if after < len => text.push_str(&format!(
                " A compaction saves {}: boltfs compact {path} OUT",
                size(len - after)
            )),
            Some(_) => text.push_str(" A compaction saves nothing."),
            None => {}
        }
        text
    }

    fn describe_damage(&self) -> String {
        let stats = self.stats;
        if stats.damaged == 0 {
            return String::new();
        }
        let mut text = format!(
            "\nIncomplete: {} cannot be read; the data there is not counted.\n",
            count(stats.damaged, "place")
        );
        for e in &stats.damage {
            text.push_str(&format!("  {e}\n"));
        }
        let path = self.path.maybe_quote();
        text.push_str(&format!("See what to do: boltfs check {path}\n"));
        text
    }

    fn json(&self) -> Value {
        let stats = self.stats;
        let rows = self.rows().into_iter().map(|row| {
            let name = self.mount_path(&[row.name]);
            json!({"name": name, "inline": row.is_inline, "total": totals_json(&row.totals)})
        });
        let largest = stats.largest.iter().map(|large| {
            let name = self.mount_path(&large.path);
            let mut value = json!({"name": name, "bytes": large.len});
            if let Some((key, revision)) = self.etcd_key(&large.path) {
                value["etcd_key"] = key.into();
                value["revision"] = revision.main.into();
            }
            value
        });
        let mut value = json!({
            "database": self.path.display().to_string(),
            "txid": self.snapshot.meta().txid,
            "page_size": self.snapshot.page_size(),
            "bucket": self.mount_path(&[]),
            "total": totals_json(&stats.total),
            "own": totals_json(&stats.own),
            "buckets": rows.collect::<Vec<_>>(),
            "largest": largest.collect::<Vec<_>>(),
            "whole": stats.damaged == 0,
            "damaged": stats.damaged,
            "damage": stats.damage.iter().map(ToString::to_string).collect::<Vec<_>>(),
        });
        if self.is_whole_file() {
            let UnusedPages { free, freelist } = self.unused_pages();
            value["file"] = json!({
                "bytes": self.snapshot.file_len(),
                "pages": self.snapshot.meta().hwm,
                "free_pages": free,
                "freelist_pages": freelist,
                "compacted_bytes": self.compacted_len(),
            });
        }
        value
    }
}

fn totals_json(totals: &Totals) -> Value {
    json!({
        "keys": totals.keys,
        "key_bytes": totals.key_bytes,
        "value_bytes": totals.value_bytes,
        "buckets": totals.buckets,
        "inline_buckets": totals.inline_buckets,
        "inline_bytes": totals.inline_bytes,
        "pages": totals.pages(),
        "branch_pages": totals.branches,
        "leaf_pages": totals.leaves,
        "overflow_pages": totals.overflow,
        "used_bytes": totals.used,
    })
}
