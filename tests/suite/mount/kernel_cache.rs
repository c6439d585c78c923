//! The kernel's page cache agrees with the content of a file.

use crate::common::case::Case;
use crate::common::process::needs_root;

/// Reads the key after each of many writes that fail.
const READ_AFTER_FAILED_WRITES: &str = r#"
import contextlib, os
file = os.open("mnt/b/k", os.O_RDWR)
for _ in range(3000):
    with contextlib.suppress(OSError):
        os.pwrite(file, b"other", 0)
    assert os.pread(file, 9, 0) == b"value"
"#;

/// Linux 7.3 keeps the data of a failed write in its cache.
#[test]
fn a_failed_write_is_not_read_from_the_cache_as_root() {
    needs_root!();
    let case = Case::new();
    let output = case.sh(&format!(
        "mkdir full
         mount -t tmpfs -o size=400k tmpfs full
         mv db full/db
         boltfs full/db mnt
         # Cache the value, and fill the journal's disk.
         cat mnt/b/k > /dev/null
         dd if=/dev/zero of=full/fill bs=4k status=none || true
         printf other > new
         not dd if=new of=mnt/b/k conv=notrunc status=none
         cat mnt/b/k
         python3 -c '{READ_AFTER_FAILED_WRITES}'
         boltfs umount --discard mnt
         umount full"
    ));
    assert_eq!(output.expect_success().text(), "value");
}
