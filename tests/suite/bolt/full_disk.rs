//! Commands that create a file on a full disk report ENOSPC and leave nothing behind. Readers take no
//! space.

use std::fs;

use super::wipe::with_deleted_secret;
use crate::common::case::{Case, assert_failed};
use crate::common::process::needs_root;
use crate::common::read::read_all;

#[test]
fn nothing_is_left_on_a_full_disk_as_root() {
    let case = Case::with(with_deleted_secret);
    let content = read_all(&case.db());
    let bytes = fs::read(case.db()).unwrap();
    case.sh_ok("mkdir full; $as_root mount -t tmpfs -o size=64k,mode=777 tmpfs full");
    for (line, status) in [
        ("boltfs compact db full/out", 1),
        ("boltfs snapshot db full/out", 1),
        ("boltfs salvage db full/out", 2),
        ("boltfs wipe db --backup full/out", 1),
    ] {
        assert_failed(&case.sh(line), status, "hint: make room on its disk");
        let left = case.sh_ok("ls -A full").text();
        assert_eq!(left, "", "{line}");
        assert!(bytes == fs::read(case.db()).unwrap(), "{line}");
    }
    // A wipe only overwrites existing blocks, so it needs no free space.
    let lines = "$as_root mount -o remount,size=4m full
        cp --sparse=never db full/db
        dd if=/dev/zero bs=4K of=full/filler 2> /dev/null || true
        boltfs wipe full/db
        cp full/db wiped
        $as_root umount full";
    case.sh_ok(lines);
    content.assert_same(&read_all(&case.join("wiped")), "wiped");
}

#[test]
fn no_command_fills_the_holes_of_a_database_on_a_tmpfs_as_root() {
    needs_root!();
    Case::rich()
        .sh_in_namespace(
            r#"mkdir vol; mount -t tmpfs -o size=32M none vol; cp db vol; truncate -s 16M vol/db
               for command in 'check vol/db' 'ls vol/db' 'dump vol/db' 'compact vol/db copy' 'salvage vol/db saved' \
                       'wipe vol/db' 'rm vol/db b/text' 'undo vol/db 4'; do
                   boltfs $command >out; (($(du -k vol/db | cut -f1) < 256))
               done
               # Data between the holes is still seen.
               printf stray | dd of=vol/db bs=1M seek=8 conv=notrunc
               boltfs check vol/db 2>&1 | grep 'data after the pages in use'"#,
        )
        .expect_success();
}
