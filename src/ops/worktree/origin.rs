//! What an exported directory says of its database, in `DIRECTORY/.boltfs/origin`. Beside it lies
//! a copy of what was exported.
//!
//! Format 1 has no `format`, no `base` and no `written`: there the last state of the copy counts,
//! and the meta alone says which state of the database was exported.

use std::ffi::OsString;
use std::fs::File;
use std::io;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::{Path, PathBuf};
use std::time::Duration;

use os_display::Quotable;
use serde_json::{Value, json};

use super::metadata_dir::{MetadataDir, ORIGIN};
use crate::host::failure::{Failure, Result};
use crate::ops::direct::Source;
use crate::overlay::ViewOptions;
use crate::store::last_write::LastWrite;
use crate::store::open_store::Store;

/// Number of the format that is written.
const FORMAT: u64 = 2;

/// The state of a database that a directory was made from, and how it is shown there.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Origin {
    database: PathBuf,
    txid: u64,
    /// Checksum of the meta. 0: the database also has what the directory has not.
    checksum: u64,
    /// When it was written, where that could be noted.
    written: Option<LastWrite>,
    /// Format 1 has noted the meta alone.
    is_first_format: bool,
    /// Transaction of the copy that the directory was made from. The copy can have a newer one, of
    /// a `boltfs apply` that has not come to its end.
    pub base: Option<u64>,
    /// How the directory shows it.
    pub view: ViewOptions,
    /// Paths of the buckets that were exported; none stands for all.
    pub buckets: Vec<String>,
    /// The copy of the database lacks what the last `boltfs apply` has committed, or was about to.
    pub is_behind: bool,
}

impl Origin {
    /// The state that `store` was opened with, and its exported `buckets`. `base` is the
    /// transaction of the copy.
    pub fn of(store: &Store, source: &Source, buckets: &[String], base: u64) -> Origin {
        let meta = *store.vfs().snapshot().meta();
        Origin {
            database: store.path().to_owned(),
            txid: meta.txid,
            checksum: meta.checksum(),
            written: LastWrite::to_note(store.file()),
            is_first_format: false,
            base: Some(base),
            view: ViewOptions {
                key_files: whole(&source.view.key_files),
                ..source.view.clone()
            },
            buckets: buckets.to_vec(),
            is_behind: false,
        }
    }

    /// Whether the database is certainly in the state that was exported.
    pub fn is_current(&self, store: &Store) -> bool {
        let meta = store.vfs().snapshot().meta().to_owned();
        let is_same_meta = (meta.txid, meta.checksum()) == (self.txid, self.checksum);
        // Two histories can come to the same meta. What a log adds is not in the file.
        let is_all = store.base().layer().is_none();
        let is_same_file = self.written.is_some() && self.written == LastWrite::of(store.file());
        is_same_meta && (is_all && is_same_file || self.is_first_format)
    }

    /// The database.
    pub fn database(&self) -> &Path {
        &self.database
    }

    /// The same directory if `store`, after its last commit, has nothing else.
    pub fn at(&self, store: &Store) -> Origin {
        let meta = store.last_commit();
        let meta = meta.unwrap_or(*store.vfs().snapshot().meta());
        // A saved snapshot of etcd was replaced.
        let file = File::open(store.path()).ok();
        Origin {
            txid: meta.txid,
            checksum: meta.checksum(),
            written: file.and_then(|file| LastWrite::to_note(&file)),
            is_first_format: false,
            ..self.clone()
        }
    }

    /// The same directory when no state of the database is known to have just what it has.
    pub fn at_none(&self) -> Origin {
        Origin {
            checksum: 0,
            is_first_format: false,
            ..self.clone()
        }
    }

    /// The same directory with transaction `base` of the copy; `None` stands for its last one.
    pub fn with_base(&self, base: Option<u64>) -> Origin {
        Origin {
            base,
            is_behind: false,
            ..self.clone()
        }
    }

    /// The same directory whose copy lacks something.
    pub fn behind(&self) -> Origin {
        Origin {
            is_behind: true,
            ..self.clone()
        }
    }

    /// How the database is to be opened for this directory.
    pub fn source(&self, wait: Duration) -> Source {
        Source {
            database: self.database.clone(),
            view: self.view.clone(),
            wait,
        }
    }

    /// Number of the transaction that the directory shows.
    pub fn txid(&self) -> u64 {
        self.txid
    }

    /// Reads what a directory says.
    ///
    /// # Errors
    /// It cannot be read, or `boltfs export` has not made it.
    pub fn read(place: &MetadataDir) -> io::Result<Origin> {
        let origin = Origin::from_json(&serde_json::from_slice(&place.read(ORIGIN)?)?);
        origin.ok_or_else(|| io::ErrorKind::InvalidData.into())
    }

    /// The database that it was made from now has this path.
    pub fn move_database(&mut self, path: PathBuf) {
        self.database = path;
    }

    /// Writes it, whole or not at all.
    ///
    /// # Errors
    /// It cannot be written.
    pub fn write(&self, place: &MetadataDir) -> Result<()> {
        let text = format!("{:#}\n", self.to_json());
        let written = place.replace_or_overwrite(ORIGIN, text.as_bytes());
        written.map_err(|e| {
            let file = place.path().join(ORIGIN);
            Failure::new(
                format!("cannot write {}: {e}", file.maybe_quote()),
                "Make room on its disk, and try again.",
            )
        })
    }

    fn to_json(&self) -> Value {
        let key_files = self.view.key_files.iter().map(|file| path_to_json(file));
        json!({
            "format": FORMAT,
            "database": path_to_json(&self.database),
            "txid": self.txid,
            "meta": format!("{:016x}", self.checksum),
            "raw": self.view.raw,
            "etcd": self.view.keys_alone,
            "encryption-config": Vec::from_iter(key_files),
            "buckets": self.buckets,
            "behind": self.is_behind,
            "base": self.base,
            "written": self.written.map(|written| written.to_string()),
        })
    }

    fn from_json(value: &Value) -> Option<Origin> {
        Some(Origin {
            database: path_from_json(&value["database"])?,
            txid: value["txid"].as_u64()?,
            checksum: u64::from_str_radix(value["meta"].as_str()?, 16).ok()?,
            view: ViewOptions {
                raw: value["raw"].as_bool()?,
                keys_alone: value["etcd"].as_bool()?,
                key_files: paths(&value["encryption-config"]),
                ..ViewOptions::default()
            },
            buckets: {
                let buckets = value["buckets"].as_array()?.iter();
                buckets
                    .map(|bucket| bucket.as_str().map(str::to_owned))
                    .collect::<Option<_>>()?
            },
            is_behind: value["behind"].as_bool().unwrap_or(false),
            base: value["base"].as_u64(),
            written: value["written"].as_str().and_then(|text| text.parse().ok()),
            is_first_format: value["format"].as_u64().unwrap_or(1) == 1,
        })
    }
}

/// The paths of these files from the root: the directory will be applied from another one.
fn whole(files: &[PathBuf]) -> Vec<PathBuf> {
    let whole = |file: &PathBuf| std::path::absolute(file).unwrap_or_else(|_| file.clone());
    files.iter().map(whole).collect()
}

/// The paths in a list; none if there is no list, as in what earlier versions wrote.
fn paths(list: &Value) -> Vec<PathBuf> {
    let paths = list.as_array().into_iter().flatten();
    paths.filter_map(path_from_json).collect()
}

/// Encodes a path as a string, or as an array of bytes if it is not UTF-8.
fn path_to_json(path: &Path) -> Value {
    match path.to_str() {
        Some(text) => text.into(),
        None => path.as_os_str().as_bytes().into(),
    }
}

fn path_from_json(value: &Value) -> Option<PathBuf> {
    let Some(bytes) = value.as_array() else {
        return value.as_str().map(PathBuf::from);
    };
    let bytes = bytes.iter().map(|byte| u8::try_from(byte.as_u64()?).ok());
    Some(OsString::from_vec(bytes.collect::<Option<_>>()?).into())
}
