//! The order in which `export` and `apply` sync, on which the recovery from a power cut depends.

use std::fs;

use crate::common::case::Case;

/// Runs `boltfs` with `args`, and returns its syncs and renames, each with the name of its file.
fn syncs_and_renames(case: &Case, args: &str) -> Vec<String> {
    case.sh_ok(&format!(
        "strace -f -qq -y -o trace -e trace=fsync,fdatasync,syncfs,/^rename boltfs {args}"
    ));
    let describe = |line: &str| {
        let (call, arguments) = line.split_once(' ')?.1.trim_start().split_once('(')?;
        let (word, path) = match call {
            "syncfs" => return Some("syncfs".to_owned()),
            "fsync" | "fdatasync" => ("sync", arguments.split_once('>')?.0),
            _ => ("rename", arguments.rsplit('"').nth(1)?),
        };
        let is_parent = path.ends_with(case.dir().to_str()?);
        let name = if is_parent { "." } else { path.rsplit('/').next()? };
        Some(format!("{word} {name}"))
    };
    let trace = fs::read_to_string(case.join("trace")).unwrap();
    let mut steps: Vec<_> = trace.lines().filter_map(describe).collect();
    steps.dedup();
    steps
}

// Proves U3.
#[test]
fn each_step_is_on_disk_before_the_next_one() {
    let case = Case::rich();
    let export = syncs_and_renames(&case, "export db out").join(", ");
    assert!(export.ends_with("syncfs, rename out, sync ."), "{export}");

    case.sh_ok("printf new >out/b/text");
    let apply = syncs_and_renames(&case, "apply out").join(", ");
    let replace = |name: &str| format!("sync {name}.new, rename {name}, sync .boltfs");
    let expected = format!(
        "syncfs, sync base, {}, sync db, {}, sync base",
        replace("buckets"),
        replace("origin")
    );
    assert_eq!(apply, expected);
}
