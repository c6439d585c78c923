//! The kernel's page cache agrees with the content of a file.

use crate::common::case::Case;
use crate::common::process::needs_root;

/// Linux 7.3 keeps the data of a failed write in its cache.
#[test]
fn a_failed_write_is_not_read_from_the_cache_as_root() {
    needs_root!();
    let case = Case::new();
    let output = case.sh(
        "mkdir full; mount -t tmpfs -o size=400k tmpfs full; mv db full/db; boltfs full/db mnt
         cat mnt/b/k > /dev/null; dd if=/dev/zero of=full/fill bs=4k status=none || true
         printf other > new; not dd if=new of=mnt/b/k conv=notrunc status=none
         [ $(cat mnt/b/k) = value ]
         python3 -c '
import os
file = os.open(\"mnt/b/k\", os.O_RDWR)
for _ in range(3000):
    try: os.pwrite(file, b\"other\", 0)
    except OSError: pass
    assert os.pread(file, 9, 0) == b\"value\"'
         boltfs umount --discard mnt; umount full",
    );
    output.expect_success();
}
