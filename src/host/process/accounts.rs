//! Resolves user and group names.

use std::fs;
use std::path::PathBuf;

#[cfg(not(target_feature = "crt-static"))]
use nix::unistd::{Group, User};

/// Returns the UID for a user name or number.
pub fn user(text: &str) -> Option<u32> {
    find(text, "/etc/passwd", user_from_nss)
}

/// Returns the GID for a group name or number.
pub fn group(text: &str) -> Option<u32> {
    find(text, "/etc/group", group_from_nss)
}

/// Returns the home directory of the user `uid`.
pub fn home(uid: u32) -> Option<PathBuf> {
    let lines = fs::read_to_string("/etc/passwd").unwrap_or_default();
    let listed = lines.lines().find_map(|line| match line.split(':').collect::<Vec<_>>()[..] {
        [_, _, number, _, _, home, ..] if number.parse() == Ok(uid) => Some(PathBuf::from(home)),
        _ => None,
    });
    #[cfg(not(target_feature = "crt-static"))]
    let listed = listed.or_else(|| Some(User::from_uid(uid.into()).ok()??.dir));
    listed.filter(|home| home.is_absolute())
}

fn find(text: &str, file: &str, from_nss: fn(&str) -> Option<u32>) -> Option<u32> {
    if let Ok(number) = text.parse() {
        return Some(number);
    }
    let lines = fs::read_to_string(file).unwrap_or_default();
    find_in_lines(&lines, text).or_else(|| from_nss(text))
}

/// Finds a number in the lines of passwd(5) or group(5): `NAME:PASSWORD:NUMBER:…`.
fn find_in_lines(lines: &str, name: &str) -> Option<u32> {
    lines.lines().find_map(|line| {
        let mut fields = line.split(':');
        if fields.next()? != name {
            return None;
        }
        fields.nth(1)?.parse().ok()
    })
}

/// Asks NSS, which may know more names than the file.
#[cfg(not(target_feature = "crt-static"))]
fn user_from_nss(name: &str) -> Option<u32> {
    let user = User::from_name(name).ok().flatten()?;
    Some(user.uid.as_raw())
}

#[cfg(not(target_feature = "crt-static"))]
fn group_from_nss(name: &str) -> Option<u32> {
    let group = Group::from_name(name).ok().flatten()?;
    Some(group.gid.as_raw())
}

/// A statically linked binary cannot load NSS modules, which need the system's C library.
#[cfg(target_feature = "crt-static")]
fn user_from_nss(_name: &str) -> Option<u32> {
    None
}

#[cfg(target_feature = "crt-static")]
fn group_from_nss(_name: &str) -> Option<u32> {
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_found_in_its_file() {
        let lines =
            "root:x:0:0:root:/root:/bin/bash\n\n# a:b\ndaemon:x:1:1::/:\nbroken:x\nlast:*:77";
        for (name, number) in [
            ("root", Some(0)),
            ("daemon", Some(1)),
            ("last", Some(77)),
            ("broken", None),
            ("x", None),
            ("", None),
        ] {
            assert_eq!(find_in_lines(lines, name), number, "{name}");
        }
    }

    #[test]
    fn a_number_is_itself() {
        assert_eq!((user("4321"), group("0")), (Some(4321), Some(0)));
        assert_eq!(user("root"), Some(0));
        assert_eq!(group("no-such-group"), None);
    }
}
