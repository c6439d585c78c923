//! `boltfs stats`, compared with `du` in a mount.

use serde_json::Value;

use crate::common::case::Case;

/// A file system shows only the sizes of values, not those of keys and pages.
#[test]
fn du_in_a_mount_agrees() {
    let case = Case::rich();
    let stats = case.boltfs(&["stats", "--json", "db"]).expect_success();
    let stats: Value = serde_json::from_slice(&stats.stdout).unwrap();
    // Without `--raw`, JSON would be indented and so longer.
    case.boltfs(&["-r", "--raw", "db", "mnt"]).expect_success();
    let du = case
        .sh_ok(
            "
            cd mnt
            du -s --apparent-size -B1 -- *
            du -s --apparent-size -B1 .
        ",
        )
        .text();
    let mut lines = 0;
    for line in du.lines() {
        let (bytes, name) = line.split_once('\t').unwrap();
        let buckets = stats["buckets"].as_array().unwrap();
        let bucket = match name {
            "." => &stats["total"],
            name => &buckets.iter().find(|b| b["name"] == name).expect(name)["total"],
        };
        assert_eq!(bucket["value_bytes"].to_string(), bytes, "{line}");
        lines += 1;
    }
    assert_eq!(lines, 4);
    case.boltfs(&["umount", "mnt"]).expect_success();
}
