//! The kernels whose page cache is verified to behave as [`prefetch`](super::prefetch) requires.

use std::fs;
use std::ops::RangeInclusive;

/// The version of a kernel or of the FUSE protocol.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Version {
    major: u32,
    minor: u32,
}

impl Version {
    pub const fn new(major: u32, minor: u32) -> Version {
        Version { major, minor }
    }

    /// Parses the first two numbers of a kernel release, such as `5.10.0-32-amd64`.
    fn parse_release(release: &str) -> Option<Version> {
        let mut numbers = release.split(|c: char| !c.is_ascii_digit());
        let major = numbers.next()?.parse().ok()?;
        let minor = numbers.next()?.parse().ok()?;
        Some(Version { major, minor })
    }
}

/// Releases whose sources were read, and on which `scripts/test-kernels` has passed. An older
/// number may stand for a newer FUSE, as in the kernels of Red Hat, so the protocol counts too.
const RELEASES: RangeInclusive<Version> = Version::new(4, 18)..=Version::new(7, 3);

/// Versions of the protocol that these kernels speak.
const PROTOCOLS: RangeInclusive<Version> = Version::new(7, 31)..=Version::new(7, 46);

/// Returns the reason why this kernel, with FUSE version `protocol`, is not verified; `None` if it
/// is.
pub(super) fn unverified_reason(protocol: Version) -> Option<String> {
    // Unlike uname(2), this file is not affected by `setarch`.
    let release = fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
    unverified_reason_for(release.trim_end(), protocol)
}

fn unverified_reason_for(release: &str, protocol: Version) -> Option<String> {
    let is_known_release = Version::parse_release(release).is_some_and(|v| RELEASES.contains(&v));
    if is_known_release && PROTOCOLS.contains(&protocol) {
        return None;
    }
    let Version { major, minor } = protocol;
    Some(format!(
        "this boltfs was not tried with Linux {release} (FUSE {major}.{minor}), so only \
         read-only mounts have it: add -r, or use a newer boltfs"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kernels_are_known_by_release_and_protocol() {
        let known = [
            ("4.18.0-553.el8_10.x86_64", 33),
            ("5.2.0", 31),
            ("5.10.0-32-cloud-amd64", 32),
            ("6.18.44", 45),
            ("7.2.13+deb14-arm64", 45),
            ("7.3-rc7", 46),
            ("7.3.4+deb13-amd64", 46),
        ];
        for (release, minor) in known {
            assert_eq!(
                unverified_reason_for(release, Version::new(7, minor)),
                None,
                "{release}"
            );
        }
        let unknown = [
            // Newer releases with a known protocol.
            ("7.4.0", 46),
            ("7.10.1", 45),
            ("8.0.0", 46),
            ("10.1", 46),
            // A known release with a backport of a newer FUSE.
            ("6.12.0-900.el10", 47),
            ("5.1.0", 29),
            ("", 45),
            ("7", 45),
        ];
        for (release, minor) in unknown {
            let reason = unverified_reason_for(release, Version::new(7, minor)).expect(release);
            assert!(reason.contains(&format!("Linux {release} (FUSE 7.{minor})")));
        }
    }
}
