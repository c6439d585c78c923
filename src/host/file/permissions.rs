//! The effective permissions of a database file, as a mode.
//!
//! A mount has no ACLs. In the mode of a file with an ACL, the group bits are the ACL's mask: taken
//! as they are, they would give the group the rights of a named user.

use std::fs::File;
use std::io;
use std::os::unix::fs::MetadataExt;

use super::xattr;
use crate::host::file::xattr::POSIX_ACL;

/// The first bytes of an ACL: its version.
const ACL_HEADER: [u8; 4] = 2_u32.to_le_bytes();
/// The length of an ACL entry, in bytes.
const ENTRY_LEN: usize = 8;

// The tags of ACL entries.
const NAMED_USER: u16 = 0x02;
const GROUP: u16 = 0x04;
const NAMED_GROUP: u16 = 0x08;

/// Returns the mode of `file`, without the permissions that its ACL denies.
pub fn mode(file: &File) -> io::Result<u32> {
    let mode = file.metadata()?.mode();
    match xattr::read(file, POSIX_ACL) {
        Ok(Some(acl)) => Ok(restrict_to_acl(mode, &acl)),
        Ok(None) => Ok(mode),
        Err(e) if xattr::is_unsupported(e) => Ok(mode),
        Err(e) => Err(e.into()),
    }
}

/// Removes from `mode` what the ACL `acl` denies. An ACL is a version, 2, and entries of a tag
/// (u16), permissions (u16) and a user or group (u32), little-endian (linux/posix_acl_xattr.h).
fn restrict_to_acl(mode: u32, acl: &[u8]) -> u32 {
    let mut group = (mode >> 3) & 0o7;
    let mut other = mode & 0o7;
    // With an ACL, the group bits of the mode are its mask.
    let mask = group;
    let Some((&ACL_HEADER, entries)) = acl.split_first_chunk() else {
        // An ACL of an unknown version may deny anything, so only the owner keeps access.
        return mode & !0o077;
    };
    for entry in entries.chunks_exact(ENTRY_LEN) {
        let &[tag_low, tag_high, low, high, ..] = entry else {
            continue;
        };
        let allowed = u32::from(u16::from_le_bytes([low, high])) & mask;
        match u16::from_le_bytes([tag_low, tag_high]) {
            GROUP => group &= allowed,
            // The user may be a member of the group.
            NAMED_USER => {
                group &= allowed;
                other &= allowed;
            }
            NAMED_GROUP => other &= allowed,
            _ => {}
        }
    }
    (mode & !0o077) | (group << 3) | other
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Builds an ACL of these tags and permissions.
    fn acl(entries: &[(u16, u16)]) -> Vec<u8> {
        let mut acl = vec![2, 0, 0, 0];
        for (tag, allowed) in entries {
            acl.extend(tag.to_le_bytes());
            acl.extend(allowed.to_le_bytes());
            acl.extend(7u32.to_le_bytes());
        }
        acl
    }

    #[test]
    fn a_mode_says_no_more_than_the_list() {
        const USER: u16 = 0x01;
        const MASK: u16 = 0x10;
        const OTHER: u16 = 0x20;
        let restrict = |mode, named: (u16, u16), group| {
            let entries = [(USER, 6), named, (GROUP, group), (MASK, 6), (OTHER, 4)];
            restrict_to_acl(mode, &acl(&entries))
        };
        // One user may read: nobody else may.
        assert_eq!(restrict(0o100_660, (NAMED_USER, 4), 0), 0o100_600);
        // One user is kept out, regardless of their groups.
        assert_eq!(restrict(0o664, (NAMED_USER, 0), 6), 0o600);
        // A group is kept out: somebody in the file's own group as well may read.
        assert_eq!(restrict(0o664, (NAMED_GROUP, 0), 6), 0o660);
        assert_eq!(restrict(0o664, (NAMED_GROUP, 6), 4), 0o644);
        // The mask counts for those who are named.
        assert_eq!(restrict(0o604, (NAMED_USER, 6), 6), 0o600);
        for unknown in [&b""[..], &[3, 0, 0, 0], &[2, 0]] {
            assert_eq!(restrict_to_acl(0o666, unknown), 0o600);
        }
        assert_eq!(restrict_to_acl(0o666, &[2, 0, 0, 0, 4, 0]), 0o666);
    }
}
