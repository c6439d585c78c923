//! Parses the `-o` options: boltfs's own, and the generic ones that mount(8) and /etc/fstab pass to
//! every file system.
//!
//! Options are separated by commas. A comma in a value is written `\,`, as for fusermount3, or the
//! whole value is put in double quotes, as for mount(8). `\\` is a backslash.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::PathBuf;

use crate::host::mount::syscall::Allow;
use crate::host::process::accounts::{group, user};
use crate::keyspace::objects::ObjectFormat;
use crate::overlay::{Values, ViewOptions};
use crate::store::commit::policy::CommitPolicy;
use crate::view::name::NameStyle;

/// The list of boltfs's own options, for an error message.
const OWN_OPTIONS: &str = "ro, rw, noexec, allow_other, allow_root, raw, etcd, k8s=FORM, strict, \
                           force, noprefetch, salvage, names=hex|text, values=json, meta=N, \
                           backup=FILE, encryption-config=FILE, wal-dir=DIR, uid=USER, gid=GROUP, \
                           umask=MODE";

/// The options of a mount after `-o`. A later one overrides an earlier one.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct MountOptions {
    /// `ro`, `raw`, `values=`, `etcd`, `k8s=`, `names=`, `uid=`, `gid=` and `umask=`.
    pub view: ViewOptions,
    /// `strict`, `force`.
    pub policy: CommitPolicy,
    /// `noexec`.
    pub no_exec: bool,
    /// `allow_other`, `allow_root`.
    pub allow: Allow,
    /// `meta=0`, `meta=1`: mount the state of this meta page.
    pub meta: Option<u8>,
    /// `salvage`: mount a salvaged copy of a damaged database.
    pub salvage: bool,
    /// `noprefetch`: do not load files into the page cache before they are read.
    pub no_prefetch: bool,
    /// `backup=FILE`: keep a copy of the database from before the commit.
    pub backup: Option<PathBuf>,
}

/// An invalid mount option.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum OptionError {
    /// There is no such option.
    #[error("unknown mount option '{0}'; there are {OWN_OPTIONS}, and those of mount(8)")]
    Unknown(String),
    /// The option has an invalid value.
    #[error("mount option '{option}': {wanted}")]
    Value {
        /// The option with its value.
        option: String,
        /// A description of the valid values.
        wanted: &'static str,
    },
    /// `remount`, which is not supported.
    #[error("remount is not supported: unmount (which commits) and mount again")]
    Remount,
}

impl MountOptions {
    /// Adds the options of one `-o`.
    ///
    /// # Errors
    /// An option is unknown or invalid. The first such option is returned.
    pub fn add(&mut self, list: &OsStr) -> Result<(), OptionError> {
        split(list.as_bytes())
            .into_iter()
            .try_for_each(|option| self.set(&option))
    }

    /// Returns `list` without unknown options, as `mount -s` asks for.
    pub fn without_unknown(list: &OsStr) -> OsString {
        let mut known = Vec::new();
        for option in split(list.as_bytes()) {
            if let Err(OptionError::Unknown(_)) = MountOptions::default().set(&option) {
                continue;
            }
            if !known.is_empty() {
                known.push(b',');
            }
            for byte in option {
                if needs_escape(byte) {
                    known.push(b'\\');
                }
                known.push(byte);
            }
        }
        OsString::from_vec(known)
    }

    fn set(&mut self, option: &[u8]) -> Result<(), OptionError> {
        let shown = || String::from_utf8_lossy(option).into_owned();
        let invalid = |wanted| OptionError::Value {
            option: shown(),
            wanted,
        };
        let equals = option.iter().position(|&byte| byte == b'=');
        let (name, value) = match equals.and_then(|at| option.split_at_checked(at)) {
            Some((name, value)) => (name, value.get(1..)),
            None => (option, None),
        };
        let text = || value.and_then(|value| std::str::from_utf8(value).ok());
        match (name, value) {
            (b"ro", None) => self.view.read_only = true,
            (b"rw", None) => self.view.read_only = false,
            (b"noexec", None) => self.no_exec = true,
            (b"exec", None) => self.no_exec = false,
            (b"allow_other", None) => self.allow = Allow::Other,
            (b"allow_root", None) => self.allow = Allow::Root,
            (b"raw", None) => self.view.raw = true,
            (b"noraw", None) => self.view.raw = false,
            (b"values", _) => {
                let values = text().and_then(Values::of_name);
                self.view.values = values.ok_or_else(|| invalid("give json or binary"))?;
            }
            (b"etcd", None) => self.view.keys_only = true,
            (b"noetcd", None) => self.view.keys_only = false,
            (b"k8s", _) => {
                let objects = value.and_then(ObjectFormat::of_name);
                self.view.objects =
                    objects.ok_or_else(|| invalid("give yaml, json, raw or apply"))?;
            }
            (b"names", _) => {
                let names = value.and_then(NameStyle::of_option);
                self.view.names = names.ok_or_else(|| invalid("give names=hex or names=text"))?;
            }
            (b"strict", None) => self.policy.strict = true,
            (b"nostrict", None) => self.policy.strict = false,
            (b"force", None) => self.policy.force = true,
            (b"noforce", None) => self.policy.force = false,
            (b"salvage", None) => self.salvage = true,
            (b"nosalvage", None) => self.salvage = false,
            (b"noprefetch", None) => self.no_prefetch = true,
            (b"prefetch", None) => self.no_prefetch = false,
            (b"meta", Some(b"0")) => self.meta = Some(0),
            (b"meta", Some(b"1")) => self.meta = Some(1),
            (b"meta", _) => return Err(invalid("give the meta page: meta=0 or meta=1")),
            (b"backup", Some(file)) if !file.is_empty() => {
                self.backup = Some(PathBuf::from(OsString::from_vec(file.to_vec())));
            }
            (b"backup", _) => return Err(invalid("give the file: backup=FILE")),
            (b"encryption-config", Some(file)) if !file.is_empty() => {
                self.view.key_files.push(OsStr::from_bytes(file).into());
            }
            (b"encryption-config", _) => {
                return Err(invalid(
                    "give the cluster's key file: encryption-config=FILE",
                ));
            }
            (b"wal-dir", Some(dir)) if !dir.is_empty() => {
                self.view.wal.dir = Some(OsStr::from_bytes(dir).into());
            }
            (b"wal-dir", _) => return Err(invalid("give etcd's WAL directory: wal-dir=DIR")),
            (b"uid" | b"gid" | b"umask", _) => self.set_owner(name, text()).map_err(invalid)?,
            (b"remount", None) => return Err(OptionError::Remount),
            (name, _) if is_generic_option(name) => {}
            _ => return Err(OptionError::Unknown(shown())),
        }
        Ok(())
    }

    /// Sets `uid`, `gid` or `umask`. The error describes the valid values.
    fn set_owner(&mut self, name: &[u8], value: Option<&str>) -> Result<(), &'static str> {
        let owner = &mut self.view.owner;
        match name {
            b"uid" => owner.uid = Some(value.and_then(user).ok_or("there is no such user")?),
            b"gid" => owner.gid = Some(value.and_then(group).ok_or("there is no such group")?),
            _ => {
                let mask = value
                    .and_then(|text| u16::from_str_radix(text, 8).ok())
                    .filter(|&mask| mask <= 0o777);
                owner.umask = Some(mask.ok_or("give three octal digits, such as 022")?);
            }
        }
        Ok(())
    }
}

/// Returns true for a byte that has a meaning in an option list, unless a backslash precedes it.
fn needs_escape(byte: u8) -> bool {
    matches!(byte, b',' | b'\\' | b'"')
}

/// Splits a list into options, and removes the backslashes and quotes that protect commas.
fn split(list: &[u8]) -> Vec<Vec<u8>> {
    let mut options = Vec::new();
    let mut option = Vec::new();
    let mut quoted = false;
    let mut bytes = list.iter().copied().peekable();
    while let Some(byte) = bytes.next() {
        if byte == b'\\'
            && let Some(escaped) = bytes.next_if(|&next| needs_escape(next))
        {
            option.push(escaped);
            continue;
        }
        match byte {
            b',' if !quoted => options.push(std::mem::take(&mut option)),
            b'"' if quoted => quoted = false,
            // Quotes count only around a whole value. Elsewhere they are part of a file name.
            b'"' if option.ends_with(b"=") => quoted = true,
            _ => option.push(byte),
        }
    }
    options.push(option);
    options.retain(|option| !option.is_empty());
    options
}

/// Options for mount(8), systemd or the kernel, which boltfs ignores. Its mounts are always
/// `nosuid` and `nodev`, and permissions are always checked.
const GENERIC_OPTIONS: &str = "\
    defaults dev nodev suid nosuid default_permissions sync async dirsync atime noatime diratime \
    nodiratime relatime norelatime strictatime nostrictatime lazytime nolazytime auto noauto \
    nofail _netdev user nouser users nousers owner noowner group nogroup comment silent loud \
    iversion noiversion mand nomand fsname subtype";

fn is_generic_option(name: &[u8]) -> bool {
    name.starts_with(b"x-")
        || name.starts_with(b"X-")
        || GENERIC_OPTIONS
            .split_whitespace()
            .any(|word| word.as_bytes() == name)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::overlay::Owner;

    fn parse(list: &str) -> Result<MountOptions, OptionError> {
        let mut options = MountOptions::default();
        options.add(OsStr::new(list)).map(|()| options)
    }

    #[test]
    fn generic_mount_options_are_accepted() {
        let options = parse("ro,allow_other,dev,suid,nofail,_netdev,x-systemd.automount,user=bob");
        let expected = MountOptions {
            view: ViewOptions {
                read_only: true,
                ..ViewOptions::default()
            },
            allow: Allow::Other,
            ..MountOptions::default()
        };
        assert_eq!(options, Ok(expected));
        assert_eq!(parse("ro,rw,noexec,exec,,"), Ok(MountOptions::default()));
        assert!(parse("noprefetch").is_ok_and(|options| options.no_prefetch));
        assert_eq!(parse("noprefetch,prefetch"), Ok(MountOptions::default()));
        assert_eq!(parse("meta=0,meta=1").unwrap().meta, Some(1));
        assert!(parse("etcd").is_ok_and(|options| options.view.keys_only));
        assert_eq!(parse("etcd,noetcd"), Ok(MountOptions::default()));
        assert_eq!(parse("k8s=json").unwrap().view.objects, ObjectFormat::Json);
        assert!(matches!(parse("k8s=xml"), Err(OptionError::Value { .. })));
        for invalid in ["meta", "meta=", "meta=2", "meta=01"] {
            assert!(matches!(parse(invalid), Err(OptionError::Value { .. })));
        }
    }

    #[test]
    fn owner_and_permissions() {
        let owner = |list| parse(list).map(|options| options.view.owner);
        let expected = Owner {
            uid: Some(12),
            gid: Some(0),
            umask: Some(0o27),
        };
        assert_eq!(owner("uid=12,gid=root,umask=027"), Ok(expected));
        assert_eq!(owner("uid=root").unwrap().uid, Some(0));
        for invalid in [
            "uid=",
            "uid",
            "uid=nobody-of-this-name",
            "gid=-1",
            "umask=8",
            "umask=1777",
            "umask",
        ] {
            let refused = parse(invalid);
            assert!(
                matches!(&refused, Err(OptionError::Value { option, .. }) if option == invalid),
                "{refused:?}"
            );
        }
    }

    #[test]
    fn a_value_may_hold_commas() {
        let backup = |list| parse(list).unwrap().backup.unwrap();
        assert_eq!(backup(r"ro,backup=/a\,b\\c,raw"), PathBuf::from(r"/a,b\c"));
        assert_eq!(backup(r#"backup="/a,b",ro"#), PathBuf::from("/a,b"));
        assert_eq!(backup(r#"backup=/a"b,ro"#), PathBuf::from(r#"/a"b"#));
        assert_eq!(backup(r"backup=/a\b=c"), PathBuf::from(r"/a\b=c"));
        let both = parse(r#"backup="/a,b",ro"#).unwrap();
        assert!(both.view.read_only);
        assert!(parse("backup=").is_err() && parse("backup").is_err());
        let mut options = MountOptions::default();
        options.add(OsStr::from_bytes(b"backup=/\xff")).unwrap();
        assert_eq!(
            options.backup.unwrap().as_os_str(),
            OsStr::from_bytes(b"/\xff")
        );
    }

    #[test]
    fn unknown_options_are_refused() {
        assert_eq!(
            parse("ro,alow_other"),
            Err(OptionError::Unknown("alow_other".to_owned()))
        );
        assert!(matches!(parse("ro=1"), Err(OptionError::Unknown(_))));
        assert_eq!(parse("remount,ro"), Err(OptionError::Remount));
        let known = |list: &str| MountOptions::without_unknown(OsStr::new(list));
        assert_eq!(known("ro,alow_other,raw,uid="), "ro,raw,uid=");
        assert_eq!(known(r#"backup=/a\,b\\"c,hm"#), r#"backup=/a\,b\\\"c"#);
    }
}
