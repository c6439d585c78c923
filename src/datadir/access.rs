//! The user that etcd runs as, and the files of a data directory that this user cannot open.
//!
//! A data directory does not record etcd's user, so the owner of the directory stands for it.

use std::fs::{self, File, Metadata, Permissions};
use std::io;
use std::ops::Range;
use std::os::unix::fs::{MetadataExt, PermissionsExt, fchown};
use std::path::{Path, PathBuf};

use rustix::fs::{Mode, OFlags, openat};

use crate::etcd::directory::{DEBIAN_NAME, DataDir};
use crate::host::failure::{Failure, FailureKind, Result};
use crate::host::file::resolve;
use crate::host::file::volume::is_housekeeping;
use crate::host::file::xattr::{self, POSIX_ACL};
use crate::host::terminal::message::Note;
use crate::host::text::plural;
use crate::host::text::quote::Quotable;

/// The UIDs of people, as opposed to system accounts: `UID_MIN` to `UID_MAX` of login.defs(5).
const LOGIN_UIDS: Range<u32> = 1000..60001;

/// The position of the owner's `rwx` bits in a file mode.
const OWNER_SHIFT: u32 = 6;
/// The position of the group's bits.
const GROUP_SHIFT: u32 = 3;
/// The position of everyone else's bits.
const OTHERS_SHIFT: u32 = 0;
/// The bits of a file mode that a repair keeps: all permission bits except set-user-ID.
pub(super) const KEPT_MODE_BITS: u32 = 0o3777;

/// The account that etcd runs as, if that is not root.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EtcdUser {
    /// The user ID.
    pub uid: u32,
    /// The group ID.
    pub gid: u32,
}

impl EtcdUser {
    /// Finds the user of the directory `member`, which need not exist. Returns `None` for root.
    ///
    /// After a restore or a copy by root, root owns all of `member`, or all of Debian's `default`.
    /// The owner of the parent directory then counts, if that is a system account. A parent that
    /// belongs to a login user is usually the volume of a container in which etcd runs as root.
    pub fn of(member: &Path) -> Option<EtcdUser> {
        let non_root_owner = |path: &Path| {
            let metadata = fs::metadata(path).ok()?;
            let uid = metadata.uid();
            let gid = metadata.gid();
            (uid != 0).then_some(EtcdUser { uid, gid })
        };
        let root = member.parent();
        let debian_parent = root.filter(|root| root.ends_with(DEBIAN_NAME)).and_then(Path::parent);
        let mut parent_owners =
            [root, debian_parent].into_iter().flatten().filter_map(non_root_owner);
        non_root_owner(member)
            .or_else(|| parent_owners.find(|user| !LOGIN_UIDS.contains(&user.uid)))
    }

    /// Returns true unless the owner and mode of `path` keep this user from using it as etcd does.
    pub fn can_open(self, path: &Path) -> bool {
        let Ok(metadata) = fs::metadata(path) else {
            return true;
        };
        let needed = needed_bits(path, &metadata);
        let allows = |shift: u32| (metadata.mode() >> shift) & needed == needed;
        if metadata.uid() == self.uid {
            return allows(OWNER_SHIFT);
        }
        // The supplementary groups of the service are unknown, and can include any but root's.
        let may_be_in_group = metadata.gid() == self.gid || metadata.gid() != 0;
        allows(OTHERS_SHIFT) || (allows(GROUP_SHIFT) && (may_be_in_group || has_acl(path)))
    }
}

/// Returns the permissions that etcd needs, as the three bits `rwx`.
fn needed_bits(path: &Path, metadata: &Metadata) -> u32 {
    if metadata.is_dir() {
        0o7
    } else if path.extension() == Some("snap".as_ref()) {
        0o4
    } else {
        0o6
    }
}

fn has_acl(path: &Path) -> bool {
    File::open(path).is_ok_and(|file| matches!(xattr::read(&file, POSIX_ACL), Ok(Some(_))))
}

/// The files and directories that etcd's user cannot open.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Inaccessible {
    /// etcd's user.
    pub user: EtcdUser,
    /// The paths, each directory before its files. Never empty.
    pub paths: Vec<PathBuf>,
}

impl Inaccessible {
    /// Examines everything in `directory` that etcd opens at its start.
    pub fn find(directory: &DataDir) -> Option<Inaccessible> {
        let user = EtcdUser::of(directory.member())?;
        let mut paths = paths_opened_by_etcd(directory);
        paths.retain(|path| !user.can_open(path));
        (!paths.is_empty()).then_some(Inaccessible { user, paths })
    }

    /// Gives the paths to etcd's user, with the permissions that etcd needs.
    ///
    /// # Errors
    /// Some paths are unchanged. The message has the command for them.
    fn repair_all(&self) -> Result<()> {
        let mut unrepaired = Vec::new();
        for path in &self.paths {
            if let Err(error) = self.repair_path(path) {
                unrepaired.push((path, error));
            }
        }
        let Some((first, error)) = unrepaired.first() else {
            return Ok(());
        };

        let EtcdUser { uid, gid } = self.user;
        let arguments = unrepaired
            .iter()
            .map(|(path, _)| path.maybe_quote().to_string())
            .collect::<Vec<_>>()
            .join(" ");
        let files = plural::count(unrepaired.len() as u64, "file");
        let what =
            format!("etcd's user (UID {uid}) cannot open {files}, and boltfs cannot change that");
        let command = format!("chown {uid}:{gid} {arguments} && chmod u+rwX {arguments}");
        Err(Failure::of(what)
            .with(Note::detail(format!("{}: {error}", first.maybe_quote())))
            .with(Note::hint("if these are etcd's files, run as root").run(command))
            .with_kind(FailureKind::PermissionDenied))
    }

    /// Returns the note on the repair of these paths, which starts with `action`.
    fn note(&self, action: &str) -> String {
        format!(
            "{action} the owner and mode of {} that etcd (UID {}) could not open",
            plural::count(self.paths.len() as u64, "file"),
            self.user.uid
        )
    }

    /// Gives one path to etcd's user.
    ///
    /// etcd's user can create links in the directory, and root runs the repair. So a path with a
    /// symbolic link is refused, and so is a file with hard links.
    fn repair_path(&self, path: &Path) -> io::Result<()> {
        let file = open_without_links(path)?;
        let metadata = file.metadata()?;
        if !metadata.is_dir() && metadata.nlink() > 1 {
            return Err(io::Error::other("the file has hard links"));
        }
        if metadata.uid() != self.user.uid {
            fchown(&file, Some(self.user.uid), Some(self.user.gid))?;
        }
        let mode =
            (metadata.mode() & KEPT_MODE_BITS) | (needed_bits(path, &metadata) << OWNER_SHIFT);
        file.set_permissions(Permissions::from_mode(mode))?;
        file.sync_all()
    }
}

impl DataDir {
    /// Gives etcd's user the files that it cannot open. Returns a note, if there are any.
    ///
    /// # Errors
    /// Some files are unchanged. The message has the command for them.
    pub fn repair_access(&self) -> Result<Option<String>> {
        let Some(inaccessible) = Inaccessible::find(self) else {
            return Ok(None);
        };
        inaccessible.repair_all()?;
        Ok(Some(inaccessible.note("corrected")))
    }

    /// Returns the note on what [`repair_access`](Self::repair_access) would do, for a dry run.
    pub fn preview_access_repair(&self) -> Option<String> {
        Some(Inaccessible::find(self)?.note("dry run: would correct"))
    }
}

fn open_without_links(path: &Path) -> io::Result<File> {
    let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
    let (root, rest) = resolve::split_at_root(path);
    let mut file = File::open(root)?;
    for component in rest.components() {
        file = openat(&file, component.as_os_str(), flags, Mode::empty())?.into();
    }
    Ok(file)
}

/// Lists the paths that etcd opens at its start, each directory before its files.
fn paths_opened_by_etcd(directory: &DataDir) -> Vec<PathBuf> {
    let root = directory.root();
    let member = directory.member();
    let mut paths = Vec::new();
    // `member` may have been copied into a directory that has other purposes.
    if root != member && sorted_entries(root).iter().all(|path| belongs_in_data_dir(path)) {
        paths.push(root.to_owned());
    }
    paths.push(member.to_owned());

    // Only the links that the user has typed as --wal-dir are resolved.
    let wal = match resolve::canonical(directory.wal()) {
        Ok(resolved) if !directory.wal().starts_with(member) => resolved,
        _ => directory.wal().to_owned(),
    };
    for subdirectory in [directory.snap(), wal] {
        let entries = sorted_entries(&subdirectory);
        paths.push(subdirectory);
        paths.extend(entries.into_iter().filter(|path| is_data_file(path)));
    }
    paths
}

fn sorted_entries(directory: &Path) -> Vec<PathBuf> {
    let Ok(entries) = fs::read_dir(directory) else {
        return Vec::new();
    };
    let mut paths: Vec<_> = entries.flatten().map(|entry| entry.path()).collect();
    paths.sort_unstable();
    paths
}

fn belongs_in_data_dir(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default();
    name.as_encoded_bytes().starts_with(b"member") || is_housekeeping(name)
}

/// Returns true for a database, a raft snapshot or a WAL segment.
fn is_data_file(path: &Path) -> bool {
    let extension = path.extension().unwrap_or_default();
    path.is_file()
        && (path.ends_with("db") || ["db", "snap", "wal"].iter().any(|e| extension == *e))
}
