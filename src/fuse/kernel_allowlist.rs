//! The kernels whose page cache is verified to behave as [`prefetch`](super::prefetch) requires.

use std::fs;
use std::ops::RangeInclusive;

/// Releases whose sources were read, and on which `scripts/test-kernels` has passed. An older
/// number may stand for a newer FUSE, as in the kernels of Red Hat, so the protocol counts too.
const RELEASES: RangeInclusive<(u32, u32)> = (4, 18)..=(7, 3);

/// Versions of the protocol that these kernels speak.
const PROTOCOLS: RangeInclusive<(u32, u32)> = (7, 31)..=(7, 46);

/// Returns the reason why this kernel, with FUSE version `protocol`, is not verified; `None` if it
/// is.
pub(super) fn doubt(protocol: (u32, u32)) -> Option<String> {
    // Unlike uname(2), this file is not affected by `setarch`.
    let release = fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
    doubt_of(release.trim_end(), protocol)
}

fn doubt_of(release: &str, protocol: (u32, u32)) -> Option<String> {
    let mut numbers = release.split(|c: char| !c.is_ascii_digit());
    let mut number = || numbers.next()?.parse().ok();
    let is_known = number()
        .zip(number())
        .is_some_and(|version| RELEASES.contains(&version))
        && PROTOCOLS.contains(&protocol);
    (!is_known).then(|| {
        let (major, minor) = protocol;
        format!(
            "this boltfs was not tried with Linux {release} (FUSE {major}.{minor}), so only \
             read-only mounts have it: add -r, or use a newer boltfs"
        )
    })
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
            assert_eq!(doubt_of(release, (7, minor)), None, "{release}");
        }
        let unknown = [
            // Speaks what an older one speaks.
            ("7.4.0", 46),
            ("7.10.1", 45),
            ("8.0.0", 46),
            ("10.1", 46),
            // An older one that got the FUSE of a newer one.
            ("6.12.0-900.el10", 47),
            ("5.1.0", 29),
            ("", 45),
            ("7", 45),
        ];
        for (release, minor) in unknown {
            let doubt = doubt_of(release, (7, minor)).expect(release);
            assert!(doubt.contains(&format!("Linux {release} (FUSE 7.{minor})")));
        }
    }
}
