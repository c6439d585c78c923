//! The memory that the page cache of this process can use: the least of what the machine and each
//! enclosing cgroup have left.
//!
//! Only Linux reports these figures. A limit above the root of a cgroup v2 namespace is invisible.

use std::fs;
use std::path::{Path, PathBuf};

/// The files of a cgroup that hold a limit in bytes: two of cgroup v2, and one of v1.
const LIMIT_FILES: [&str; 3] = ["memory.max", "memory.high", "memory.limit_in_bytes"];
/// The fields of `memory.stat` that count memory which cannot be evicted without swap: two of
/// cgroup v2, and two of v1. Both kinds include the descendants of the cgroup.
const V2_USAGE: [&str; 2] = ["anon", "shmem"];
const V1_USAGE: [&str; 2] = ["total_rss", "total_shmem"];

/// Returns the bytes that are available for caching files; `None` if the system does not tell.
/// `root` is the directory that contains `proc` and the mount points of the cgroups.
pub(crate) fn available(root: &Path) -> Option<u64> {
    let meminfo = read(&root.join("proc/meminfo"));
    let mut available = field(&meminfo, "MemAvailable:")?.saturating_mul(1024);
    let total = field(&meminfo, "MemTotal:")?.saturating_mul(1024);
    for (level, cgroup) in enclosing_cgroups(root).iter().enumerate() {
        let limits = LIMIT_FILES.iter().flat_map(|name| read(&cgroup.join(name)).trim().parse());
        let limit: u64 = limits.min().unwrap_or(u64::MAX);
        // The statistics of a large cgroup take long to collect.
        if level > 0 && limit >= total {
            continue;
        }
        let stat = read(&cgroup.join("memory.stat"));
        // In cgroup v1 this field includes the limits above the root of the mount.
        let limit = limit.min(field(&stat, "hierarchical_memory_limit").unwrap_or(u64::MAX));
        let sum = |names: [&str; 2]| names.iter().map(|name| field(&stat, name)).sum();
        let used: Option<u64> = sum(V1_USAGE);
        available = available.min(limit.saturating_sub(used.or(sum(V2_USAGE)).unwrap_or(0)));
    }
    Some(available)
}

/// Returns the bytes of swap space that this process can still use. `root` is as for [`available`].
#[cfg(feature = "cli")]
pub(crate) fn free_swap(root: &Path) -> u64 {
    let meminfo = read(&root.join("proc/meminfo"));
    let free = field(&meminfo, "SwapFree:").unwrap_or(0).saturating_mul(1024);
    if free == 0 {
        return 0;
    }
    let left_in = |cgroup: &PathBuf| {
        let number = |name| read(&cgroup.join(name)).trim().parse::<u64>().ok();
        if let Some(limit) = number("memory.swap.max") {
            return Some(limit.saturating_sub(number("memory.swap.current")?));
        }
        // cgroup v1 limits the sum of memory and swap. Without a limit, it shows nearly 2^63.
        let sum = number("memory.memsw.limit_in_bytes").filter(|&sum| sum < 1 << 62)?;
        let used = field(&read(&cgroup.join("memory.stat")), "total_swap")?;
        Some(sum.saturating_sub(number("memory.limit_in_bytes")?).saturating_sub(used))
    };
    enclosing_cgroups(root).iter().filter_map(left_in).fold(free, u64::min)
}

/// Returns the directories of the memory cgroup of this process and of its visible ancestors,
/// innermost first.
fn enclosing_cgroups(root: &Path) -> Vec<PathBuf> {
    let has_memory = |list: &str| list.split(',').any(|name| name == "memory");
    // A line reads `ID:CONTROLLERS:PATH`. The line of cgroup v2 names no controller.
    let memberships = read(&root.join("proc/self/cgroup"));
    let memberships = || memberships.lines().filter_map(|l| l.split_once(':')?.1.split_once(':'));
    let Some((controllers, path)) = memberships()
        .find(|(controllers, _)| has_memory(controllers))
        .or_else(|| memberships().find(|(controllers, _)| controllers.is_empty()))
    else {
        return Vec::new();
    };
    // A line reads `ID PARENT DEVICE ROOT POINT … - TYPE SOURCE OPTIONS`.
    let mountinfo = read(&root.join("proc/self/mountinfo"));
    let mounts = mountinfo.lines().filter_map(|line| {
        let (place, file_system) = line.split_once(" - ")?;
        let is_hierarchy = match file_system.split(' ').collect::<Vec<_>>()[..] {
            ["cgroup", _, options] => has_memory(controllers) && has_memory(options),
            ["cgroup2", ..] => controllers.is_empty(),
            _ => false,
        };
        let mut fields = place.split(' ').skip(3).map(unescape);
        let (top, point) = is_hierarchy.then(|| fields.next().zip(fields.next()))??;
        let point = root.join(point.trim_start_matches('/'));
        let below = Path::new(path).strip_prefix(top).ok()?;
        Some(below.ancestors().map(|ancestor| point.join(ancestor)).collect::<Vec<_>>())
    });
    mounts.max_by_key(Vec::len).unwrap_or_default()
}

/// Decodes a path of `mountinfo`. The names of systemd's units often contain backslashes.
fn unescape(path: &str) -> String {
    path.replace("\\040", " ").replace("\\134", "\\")
}

/// Returns the text of a file; empty if it is unreadable.
fn read(path: &Path) -> String {
    String::from_utf8_lossy(&fs::read(path).unwrap_or_default()).into_owned()
}

/// Returns the number that follows `name` at the start of a line.
fn field(text: &str, name: &str) -> Option<u64> {
    text.lines().find_map(|line| {
        let mut words = line.split_whitespace();
        (words.next()? == name).then(|| words.next()?.parse().ok())?
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const MEMINFO: &str = "MemTotal: 8000 kB\nMemFree: 10 kB\nMemAvailable:    4000 kB\n";
    const V2_MOUNT: &str = "30 24 0:26 / /sys/fs/cgroup rw shared:4 - cgroup2 cgroup2 rw\n";
    const V1_UNLIMITED: &str = "9223372036854771712\n";

    fn available_with(cgroup: &str, mountinfo: &str, files: &[(&str, &str)]) -> Option<u64> {
        let root = tempfile::tempdir().unwrap();
        let write = |path: String, text: &str| {
            let path = root.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        };
        write("proc/meminfo".into(), MEMINFO);
        write("proc/self/cgroup".into(), cgroup);
        write("proc/self/mountinfo".into(), mountinfo);
        for (name, text) in files {
            write(format!("sys/fs/cgroup/{name}"), text);
        }
        available(root.path())
    }

    #[test]
    fn without_a_limit_the_machine_decides() {
        let files = [("a/memory.max", "max\n"), ("a/memory.stat", "anon 5\nshmem 0\n")];
        assert_eq!(available_with("0::/a\n", V2_MOUNT, &files), Some(4_096_000));
        assert_eq!(available_with("", "", &[]), Some(4_096_000));
        assert_eq!(available(Path::new("/nonexistent")), None);
    }

    // Proves T460.
    #[test]
    fn the_cgroup_v2_with_the_least_room_decides() {
        let with_pod_usage = |stat| {
            let files = [
                ("pod/box/memory.max", "9000\n"),
                ("pod/box/memory.high", "6000\n"),
                ("pod/box/memory.stat", "anon 1000\nfile 4000\nshmem 0\n"),
                ("pod/memory.max", "20000\n"),
                ("pod/memory.stat", stat),
            ];
            available_with("0::/pod/box\n", V2_MOUNT, &files)
        };
        assert_eq!(with_pod_usage("anon 1000\nshmem 0\n"), Some(5000));
        assert_eq!(with_pod_usage("anon 15000\nshmem 3000\n"), Some(2000));
        assert_eq!(with_pod_usage("anon 21000\nshmem 0\n"), Some(0));
    }

    #[test]
    fn a_cgroup_v2_namespace_has_its_limit_at_the_root() {
        assert_eq!(available_with("0::/\n", V2_MOUNT, &[("memory.max", "7000\n")]), Some(7000));
    }

    #[test]
    fn a_container_with_cgroup_v1_sees_the_limit_above_its_mount() {
        let cgroup = "5:cpu:/other\n4:memory:/pods/a\\x2db\n0::/\n";
        let mountinfo = "1 0 0:1 / /sys/fs/cgroup/unified rw - cgroup2 cgroup2 rw\n\
            2 0 0:2 / /sys/fs/cgroup/cpu rw - cgroup cgroup rw,cpu\n\
            3 0 0:3 /pods/a\\134x2db /sys/fs/cgroup/memory ro - cgroup cgroup rw,memory\n";
        let stat = "shmem 1\nhierarchical_memory_limit 9000\ntotal_rss 1000\ntotal_shmem 500\n";
        let files = [("memory/memory.limit_in_bytes", V1_UNLIMITED), ("memory/memory.stat", stat)];
        assert_eq!(available_with(cgroup, mountinfo, &files), Some(7500));
    }
}
