//! New files on a file system that has neither rename flags nor hard links.

use crate::common::case::Case;
use crate::common::oracle::Oracle;
use crate::common::process::needs_root;

// Proves R182.
#[test]
#[ignore = "slow: scripts/test --all"]
fn a_copy_gets_its_name_in_a_mount_of_rclone_as_root() {
    needs_root!();
    let case = Case::rich();
    let content = case.content();
    case.sh_ok(
        "mkdir store remote; : >conf
         rclone --config conf --cache-dir cache mount store remote --vfs-cache-mode writes &
         trap 'fusermount3 -uz remote; wait' EXIT
         until mountpoint -q remote; do sleep 0.05; done
         echo other >remote/taken; not ln remote/taken remote/link
         for command in snapshot compact salvage; do
             boltfs $command db remote/$command; cp remote/$command $command
         done
         not boltfs snapshot db remote/taken; grep other remote/taken
         boltfs rm db b/text --backup remote/backup; cp remote/backup backup
         test $(ls -A remote | wc -l) = 5",
    );
    for copy in ["snapshot", "compact", "salvage", "backup"] {
        Oracle::shared().assert_sound(&case.join(copy));
        content.assert_same(&Oracle::shared().dump(&case.join(copy)).unwrap(), copy);
    }
}
