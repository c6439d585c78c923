//! Copies on a tmpfs that has more free space than the machine or the cgroup has memory.

use crate::common::case::{Case, while_in_use};
use crate::common::cgroup::MemoryLimit;
use crate::common::process::{Output, needs_root};

/// Returns a case whose `db` and `db.gz` have `mib` values of 1 MiB.
fn case_with_size(mib: u32) -> Case {
    let case = Case::new();
    case.sh_ok(&format!(
        r"mkdir memory; boltfs export db files; head -c 1M /dev/zero | tr '\0' '\1' >value
        for n in $(seq {mib}); do cp value files/b/$n; done
        boltfs apply files; gzip -1k db"
    ));
    case
}

/// Runs `lines` with a large tmpfs on `memory`, which is also the temporary directory.
fn on_tmpfs(case: &Case, lines: &str) -> Output {
    let setup = "mount -t tmpfs -o size=1g tmpfs memory; export TMPDIR=$PWD/memory";
    case.sh_in_namespace(&format!("{setup}; {lines}"))
}

#[track_caller]
fn assert_refused(output: &Output) {
    assert!(matches!(output.code(), Some(1 | 2 | 125)), "{output}");
    assert!(output.stderr.contains("take memory") && output.stderr.contains("TMPDIR"), "{output}");
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn no_copy_exceeds_the_limit_of_the_cgroup_as_root() {
    needs_root!();
    let case = case_with_size(80);
    let limit = MemoryLimit::new(64 << 20).expect("a memory cgroup can be created");
    let no_swap = "grep -v Swap /proc/meminfo >meminfo; mount --bind meminfo /proc/meminfo";
    let run = |line: &str| on_tmpfs(&case, &format!("{no_swap}; {}; {line}", limit.enter()));
    for command in [
        "check --snapshot db",
        "check --snapshot --force db",
        "ls db.gz",
        "-o salvage db mnt -- true",
        "snapshot db memory/copy",
        "compact db memory/copy",
        "redact db memory/copy b/k",
        "rm db b/k --output memory/copy",
        "export db memory/files",
    ] {
        assert_refused(&run(&format!("boltfs {command}")));
    }
    // A copy of one key fits.
    while_in_use(&case.db(), || run("boltfs cat --snapshot db b/k").expect_success());
}

#[test]
fn an_application_keeps_a_reserve_of_the_available_memory_as_root() {
    needs_root!();
    let case = case_with_size(8);
    let run = |available_mib: u32, swap_mib: u32, option: &str| {
        let lines = format!(
            r"printf '%s: %d kB\n' MemTotal 999999 MemAvailable {} SwapFree {} >meminfo
            mount --bind meminfo /proc/meminfo; mount -t tmpfs tmpfs /sys/fs/cgroup
            boltfs check --snapshot db {option}",
            available_mib << 10,
            swap_mib << 10
        );
        on_tmpfs(&case, &lines)
    };
    assert_refused(&run(6, 0, ""));
    run(6, 100, "").expect_success();
    run(10, 0, "").expect_success();
    while_in_use(&case.db(), || {
        assert_refused(&run(10, 100, ""));
        run(10, 0, "--force").expect_success();
        run(16, 0, "").expect_success();
    });
}
