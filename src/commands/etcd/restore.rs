//! `boltfs etcd restore SNAPSHOT DIR`: a data directory that etcd starts from, made from a snapshot
//! or a copy of a database.

use std::collections::{BTreeMap, HashSet};
use std::fs::{DirBuilder, File};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, chown};
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use os_display::Quotable;

use super::opened::{index, verify_etcd};
use crate::bolt::check::{Report, Severity};
use crate::bolt::{
    Changes, CommitError, CommitOptions, DbFile, Disk, Edits, Error, OpenOptions, Snapshot, commit,
};
use crate::commands::args::Lock;
use crate::commands::exit::SUCCESS;
use crate::datadir::member::NewMember;
use crate::datadir::replay::{ReplayOptions, replay_over_snapshot};
use crate::datadir::state::{BUMP, warn_of_damage};
use crate::datadir::wal_files::WalFiles;
use crate::etcd::directory::DataDir;
use crate::etcd::edit::{self, Appended, append};
use crate::etcd::meta::Cluster;
use crate::etcd::wal::new_cluster::NewCluster;
use crate::etcd::wal::replay::Replayed;
use crate::host::failure::{Failure, Result};
use crate::host::lock;
use crate::host::logging::say;
use crate::host::progress::Progress;
use crate::host::signals;
use crate::store::database;
use crate::store::trailer::{self, Trailer};
use crate::view::plural;

/// Make a data directory that etcd starts from
///
/// From a snapshot or a copy of etcd's database: a cluster of one, unless you name more members.
/// Revisions are raised, and older ones count as compacted, so that clients notice what is gone.
#[derive(Debug, Args)]
#[command(after_help = "Example: boltfs etcd restore db new --name control-plane-1")]
pub struct RestoreArgs {
    /// A snapshot, or a copy of etcd's database
    #[arg(value_name = "SNAPSHOT")]
    source: PathBuf,

    /// The data directory. What is there is kept beside it, under another name
    #[arg(value_name = "DIR")]
    directory: PathBuf,

    /// Whose directory it is (default: the only member that the database has)
    #[arg(long, value_name = "NAME")]
    name: Option<String>,

    /// Where other members reach it (default: as the database has it)
    #[arg(
        long,
        value_name = "URL",
        value_delimiter = ',',
        conflicts_with = "cluster"
    )]
    peer_url: Vec<String>,

    /// All members of a cluster of several. Run this for each of them, with its --name
    #[arg(
        long = "initial-cluster",
        value_name = "NAME=URL",
        value_delimiter = ','
    )]
    cluster: Vec<String>,

    /// Tells the cluster from others that had the same URLs
    #[arg(long, value_name = "TEXT", default_value = "etcd-cluster")]
    token: String,

    /// Go on from the last revision. Only if no client saw a later one
    #[arg(long)]
    keep_revisions: bool,

    /// Take a snapshot whose hash is wrong
    #[arg(long)]
    skip_hash_check: bool,

    /// An old data directory, whose log goes on where SNAPSHOT ends
    #[arg(long, value_name = "OLDDIR")]
    log: Option<PathBuf>,

    /// Go on in that log up to this revision only
    #[arg(long, value_name = "REV", requires = "log")]
    #[arg(value_parser = clap::value_parser!(i64).range(1..))]
    revision: Option<i64>,

    #[command(flatten)]
    lock: Lock,
}

impl RestoreArgs {
    /// Makes the directory, and says what to start. Returns the exit status.
    ///
    /// # Errors
    /// Nothing was changed.
    pub fn run(self) -> Result<u8> {
        signals::survive_limits();
        let path = database::find(&self.source, false)?;
        let old = self.directory.canonicalize().ok();
        let old = old.and_then(|directory| DataDir::at(&directory));
        // It may be the database of that very directory.
        let is_own = old.as_ref().is_some_and(|old| old.database() == path);
        let (file, base) = database::open(&path, is_own, OpenOptions::default(), self.lock.wait)?;
        let _lock = match &old {
            Some(old) if !is_own => Some(lock(&old.database(), self.lock.wait)?),
            _ => None,
        };
        verify_etcd(&path, &base)?;
        let progress = Progress::shown(&path);
        let report = self.check(&path, &base, &progress)?;
        let cluster = self.new_cluster(&path, &base)?;
        let index = index(&base, None)?;
        let old_log = self.log.as_deref().map(open_wal).transpose()?;
        let log = old_log.as_ref().map(WalFiles::read).transpose()?;
        let added = match &log {
            None => None,
            Some(log) => Some(replay_over_snapshot(
                &path,
                &base,
                &index,
                log,
                ReplayOptions {
                    revision: self.revision,
                    ..ReplayOptions::default()
                },
            )?),
        };

        let place = match old {
            Some(old) => old.member().to_owned(),
            None => directory(&self.directory, file.file())?.join("member"),
        };
        let new = NewMember::start(&place, &file, 0, &progress).map_err(|e| failed(&e))?;
        let disk = new.database();
        let cut = disk.set_len(length(&base));
        cut.map_err(|e| failed(&Error::io("cut the copy", e).into()))?;
        if let Some(added) = &added {
            // The same pages, without the hash at the end of a snapshot.
            let options = CommitOptions::proven_by(&report);
            write(disk, &open(disk)?, added.edits(), &options)?;
        }
        if let Some(files) = &old_log {
            files.verify()?;
        }
        let compacted = raise(disk, self.keep_revisions)?;
        let now = open(disk)?;
        let in_database = cluster.in_database(&now);
        write(
            disk,
            &now,
            in_database.edits(&now),
            &CommitOptions::default(),
        )?;
        let old = new.finish(&cluster, now.meta()).map_err(|e| failed(&e))?;
        drop(progress);
        let damage = log.iter().flat_map(|log| &log.damage);
        damage.for_each(warn_of_damage);
        tell(&place, &cluster, added.as_ref(), compacted, old.as_deref());
        Ok(SUCCESS)
    }

    /// Refuses a source whose hash is wrong, or that is damaged.
    fn check(&self, path: &Path, base: &Snapshot, progress: &Progress) -> Result<Report> {
        let shown = path.maybe_quote();
        if !self.skip_hash_check && trailer::of(base, progress) == Trailer::Wrong {
            return Err(Failure::new(
                format!("{shown}: {}", trailer::WRONG_HASH),
                "It was changed or damaged after it was taken. Take another snapshot, or take this \
                 one as it is: --skip-hash-check",
            ));
        }
        let report = trailer::check(base, progress);
        match report.findings.count(Severity::Error) {
            0 => Ok(report),
            _ => Err(Failure::new(
                format!("{shown} is damaged"),
                format!("See where, and what can be saved: boltfs check {shown}"),
            )),
        }
    }

    /// The members of the new cluster. Without options it is the one member that the database has.
    fn new_cluster(&self, path: &Path, base: &Snapshot) -> Result<NewCluster> {
        let wanted = self.name.as_deref();
        let (name, members) = if self.cluster.is_empty() {
            let (name, urls) = self.known_member(path, base)?;
            (name.clone(), vec![(name, urls)])
        } else {
            let members = given_members(&self.cluster)?;
            let name = match (wanted, &members[..]) {
                (Some(name), _) => name.to_owned(),
                (None, [(name, _)]) => name.clone(),
                (None, all) => return Err(no_name(path, all.iter().map(|(name, _)| &name[..]))),
            };
            (name, members)
        };
        NewCluster::new(members, &name, &self.token).map_err(|e| {
            let next = "Give each member as NAME=URL: --initial-cluster a=https://10.0.0.1:2380,…";
            Failure::new(e.to_string(), next)
        })
    }

    /// Name and peer URLs of the member that goes on, from the database as far as not given.
    fn known_member(&self, path: &Path, base: &Snapshot) -> Result<(String, Vec<String>)> {
        let known = Cluster::read(base).members;
        let started = known.iter().filter(|member| !member.name.is_empty());
        let started: Vec<_> = started.collect();
        let found = match (&self.name, &started[..]) {
            (None, [one]) => Some(one),
            (None, _) => None,
            (Some(name), all) => all.iter().find(|member| member.name == *name),
        };
        let name = self
            .name
            .clone()
            .or(found.map(|member| member.name.clone()));
        let Some(name) = name else {
            return Err(no_name(path, started.iter().map(|member| &member.name[..])));
        };
        let urls = match &self.peer_url[..] {
            [] => found.map_or(Vec::new(), |member| member.peer_urls.clone()),
            given => given.to_vec(),
        };
        if urls.is_empty() {
            let path = path.maybe_quote();
            return Err(Failure::new(
                format!("{path} does not say where {name} is reached by other members"),
                "Give it as etcd has it in --initial-advertise-peer-urls: --peer-url URL",
            ));
        }
        Ok((name, urls))
    }
}

/// Length of the database, without the hash of a snapshot.
fn length(base: &Snapshot) -> u64 {
    match trailer::is_there(base) {
        true => base.file_len() - trailer::LEN as u64,
        false => base.file_len(),
    }
}

/// Locks the database that etcd would work on.
fn lock(database: &Path, wait: Duration) -> Result<DbFile> {
    let file = database::open_file(database, true)?;
    lock::take(&file, wait)?;
    Ok(file)
}

fn no_name<'a>(path: &Path, names: impl Iterator<Item = &'a str>) -> Failure {
    let names: Vec<_> = names.collect();
    let what = match names.is_empty() {
        true => format!("{} has no member that ever started", path.maybe_quote()),
        false => format!("the cluster has several members: {}", names.join(", ")),
    };
    Failure::new(what, "Say whose directory this is: --name NAME")
}

fn given_members(given: &[String]) -> Result<Vec<(String, Vec<String>)>> {
    let mut members: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for member in given {
        let Some((name, url)) = member.split_once('=').filter(|(name, _)| !name.is_empty()) else {
            return Err(Failure::new(
                format!("{} is no member", member.quote()),
                "Give NAME=URL, as etcd has it in --initial-cluster.",
            ));
        };
        members
            .entry(name.to_owned())
            .or_default()
            .push(url.to_owned());
    }
    Ok(members.into_iter().collect())
}

/// The data directory, without links. It is made if there is none, with the owner of `source`.
fn directory(given: &Path, source: &File) -> Result<PathBuf> {
    let shown = given.maybe_quote();
    let cannot = |e: io::Error| {
        let what = format!("{shown} cannot be made: {e}");
        Failure::new(what, "Give a directory that you can write to.")
    };
    if given.symlink_metadata().is_err() {
        let made = DirBuilder::new().recursive(true).mode(0o700).create(given);
        made.map_err(cannot)?;
        let owner = source.metadata().map_err(cannot)?;
        if let Err(e) = chown(given, Some(owner.uid()), Some(owner.gid())) {
            log::debug!("{shown} keeps its owner: {e}");
        }
    }
    let directory = given.canonicalize().map_err(cannot)?;
    if directory.is_dir() {
        return Ok(directory);
    }
    Err(Failure::new(
        format!("{shown} is a file"),
        "Give the data directory of etcd, or a new one.",
    ))
}

fn open_wal(directory: &Path) -> Result<WalFiles> {
    match DataDir::at(directory) {
        Some(directory) => directory.open_wal(),
        None => Err(Failure::new(
            format!("{} is no data directory of etcd", directory.maybe_quote()),
            "Give the directory that has member/wal in it.",
        )),
    }
}

/// Raises the revision, and has all older ones compacted. Returns that revision.
fn raise(disk: &DbFile, is_kept: bool) -> Result<Option<i64>> {
    if is_kept {
        return Ok(None);
    }
    let base = open(disk)?;
    let index = index(&base, None)?;
    let options = edit::Options { bump: Some(BUMP) };
    let raised = append(
        &base,
        &index,
        &BTreeMap::new(),
        options,
        &Appended::default(),
    );
    let raised = raised.map_err(|e| Failure::new(e.to_string(), "Keep them: --keep-revisions"))?;
    write(disk, &base, raised.edits(), &CommitOptions::default())?;
    Ok(raised.compact_at)
}

fn open(disk: &DbFile) -> Result<Snapshot> {
    let map = disk.map().map_err(|e| Error::io("map the new database", e));
    map.and_then(|map| Snapshot::open(map, OpenOptions::default()))
        .map_err(|e| failed(&e.into()))
}

fn write<'a>(
    disk: &'a DbFile,
    base: &'a Snapshot,
    edits: Edits<'a>,
    options: &'a CommitOptions<'a>,
) -> Result<()> {
    let changes = Changes {
        edits,
        moved: HashSet::new(),
    };
    let done = commit(disk, base, None, changes, options);
    done.map(drop).map_err(|e| failed(&e))
}

fn failed(e: &CommitError) -> Failure {
    Failure::new(
        format!("the new database cannot be written: {e}"),
        "Nothing was changed. Make room on the disk, or give a directory on another one.",
    )
}

fn tell(
    place: &Path,
    cluster: &NewCluster,
    replayed: Option<&Replayed<'_>>,
    compacted: Option<i64>,
    old: Option<&Path>,
) {
    let directory = place.parent().unwrap_or(place).maybe_quote();
    let own = cluster.own();
    let name = own.map_or("", |member| &member.name);
    let urls = own.map_or(String::new(), |member| member.peer_urls.join(","));
    let others = match cluster.members().len() {
        1 => "a cluster of one".to_owned(),
        n => format!("one of {n} members"),
    };
    let mut text = format!("{directory} is the data directory of {name} ({urls}), {others}");
    let mut note = |line: String| {
        text.push_str("\nboltfs: note: ");
        text.push_str(&line);
    };
    if let Some(replayed) = replayed {
        let writes = plural::count(replayed.writes() as u64, "write");
        let (from, to) = replayed.revisions;
        note(format!(
            "the log added {writes}: revision {from} became {to}"
        ));
    }
    if let Some(revision) = compacted {
        note(format!(
            "revisions go on after {revision}, and older ones are compacted: so clients notice \
             what is gone"
        ));
    }
    if let Some(old) = old {
        note(format!(
            "what was there before is in {}: remove it when all is well",
            old.maybe_quote()
        ));
    }
    text.push_str(
        "\nStart etcd as before, and then restart kube-apiserver: it remembers what it read.",
    );
    say(&text);
}
