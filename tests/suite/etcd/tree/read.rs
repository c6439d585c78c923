//! `.etcd/` in a mount, compared with the keys that a real etcd serves.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs;
use std::io::ErrorKind;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

use crate::common::mount::boltfs;
use crate::common::{Etcd, Mount, Rng, TempDir, process};
use crate::etcd::support::keys::{
    KeyState, Keys, live_values, save_snapshot, send_random_changes, served_keys_at,
    served_revision, served_state, unpack,
};

/// Returns an extended attribute of a file, or `None` if it is not set.
fn attribute(file: &Path, name: &str) -> Option<Vec<u8>> {
    let mut value = vec![0; 64 << 10];
    let len = rustix::fs::getxattr(file, name, &mut value).ok()?;
    value.truncate(len);
    Some(value)
}

/// Returns the files below a directory of a mount as etcd keys.
#[track_caller]
pub fn mounted_keys(root: &Path) -> Keys {
    let mut keys = Keys::new();
    let mut directories = vec![root.to_path_buf()];
    while let Some(directory) = directories.pop() {
        for entry in fs::read_dir(&directory).expect("a directory can be listed") {
            let path = entry.expect("an entry can be read").path();
            if path.is_dir() {
                directories.push(path);
                continue;
            }
            let number = |name: &str, radix| {
                let value = attribute(&path, &format!("user.etcd.{name}")).unwrap_or_default();
                let text = String::from_utf8(value).expect("a number is text");
                i64::from_str_radix(&text, radix).unwrap_or(0)
            };
            let key_state = KeyState {
                value: fs::read(&path).expect("a file can be read"),
                create_revision: number("create_revision", 10),
                mod_revision: number("mod_revision", 10),
                version: number("version", 10),
                lease: number("lease", 16),
            };
            let key = attribute(&path, "user.etcd.key")
                .expect("each file has the attribute user.etcd.key");
            let twice = keys.insert(key, key_state);
            assert_eq!(twice, None, "{} is there twice", path.display());
        }
    }
    keys
}

// Proves K7.
#[test]
#[ignore = "slow: scripts/test --all"]
fn the_mounted_tree_matches_etcd_at_every_revision() {
    let dir = TempDir::new("etcd-mounted");
    let mut rng = Rng::new(13);
    let etcd = Etcd::start_new(&dir.join("data"), "one");
    send_random_changes(&etcd, &mut rng, 60);
    let middle = served_revision(&etcd);
    etcd.ask(&["compact", &(middle - 10).to_string()]);
    send_random_changes(&etcd, &mut rng, 20);
    let file = dir.join("snapshot.db");
    save_snapshot(&etcd, &file);
    let mount = Mount::new(&file, &["-r"]);

    let mut listed = fs::read_dir(mount.path()).unwrap().map(|entry| entry.unwrap().file_name());
    assert!(!listed.any(|name| name.as_bytes().starts_with(b".etcd")));
    let (keys, latest) = served_state(&etcd);
    assert_eq!(mounted_keys(&mount.join(".etcd")), keys);
    assert_eq!(mounted_keys(&mount.join(".boltfs/base/.etcd")), keys);
    for revision in (middle - 10..=latest).step_by(9).chain([latest]) {
        let keys = served_keys_at(&etcd, revision);
        let root = mount.join(&format!(".etcd@{revision}"));
        assert_eq!(mounted_keys(&root), keys, "at revision {revision}");
    }
    for gone in [middle - 11, latest + 1] {
        assert!(fs::read_dir(mount.join(&format!(".etcd@{gone}"))).is_err());
    }
    let error = fs::write(mount.join(".etcd/new"), "").unwrap_err();
    assert_eq!(error.kind(), ErrorKind::ReadOnlyFilesystem);
}

// Proves K140.
#[test]
fn the_apply_form_shows_read_only_manifests() {
    let dir = TempDir::new("etcd-mounted-apply");
    let file = unpack("k136.snap.db", &dir);
    let mount = Mount::new(&file, &["-o", "k8s=apply"]);
    let config = mount.join(".etcd/registry/configmaps/default");
    let listed = fs::read_dir(&config).unwrap();
    let names: BTreeSet<_> = listed.map(|entry| entry.unwrap().file_name()).collect();
    assert_eq!(names, ["cm-1.yaml", "immutable.yaml"].map(OsString::from).into());
    let text = fs::read_to_string(config.join("cm-1.yaml")).unwrap();
    assert!(text.contains("\n  name: cm-1\n") && !text.contains("uid"), "{text}");
    let error = fs::write(config.join("cm-1.yaml"), "").unwrap_err();
    assert_eq!(error.kind(), ErrorKind::ReadOnlyFilesystem);
}

// Proves K7.
#[test]
fn the_root_of_the_tree_cannot_be_moved_or_removed() {
    let dir = TempDir::new("etcd-mounted-root");
    let file = unpack("k136.snap.db", &dir);
    let mount = Mount::new(&file, &[]);
    assert!(mount.join(".etcd").is_dir());
    let assert_fails =
        |line: &str| assert!(!process::sh(mount.path(), line).is_success(), "{line}");
    for line in ["mv .etcd etcd", "rmdir .etcd", "mkdir .etcd"] {
        assert_fails(line);
    }
    // Nor can it be removed once it is empty.
    mount.sh("rm -r .etcd/registry");
    assert_fails("rmdir .etcd");
    assert!(mount.join(".etcd").is_dir());
    mount.umount_with(&["--discard"]).expect_success();
}

// Proves K7.
#[test]
fn a_compacted_or_future_revision_gives_erange() {
    let dir = TempDir::new("etcd-mounted-revision");
    let file = unpack("k136.snap.db", &dir);
    boltfs().args(&["etcd", "compact"]).arg(&file).run().expect_success();
    for (revision, why) in [
        ("1", "revision 1 has been compacted; the oldest that is left is "),
        ("99999", "there is no revision 99999; the latest is "),
    ] {
        let look = format!("ls \"$BOLTFS_MOUNT\"/.etcd@{revision}");
        let mount = boltfs().arg("-r").arg(&file);
        let output = mount.args(&["--", "sh", "-c", &look]).run().expect_failure();
        assert!(output.stderr.contains(why), "{output}");
        let range = "Numerical result out of range";
        assert!(output.stderr.contains(range), "{output}");
    }
}

/// Page 53 of the fixture, which belongs to the bucket `key`, is zeroed.
// Proves K2.
#[test]
fn listing_a_damaged_database_fails_instead_of_omitting_keys() {
    let dir = TempDir::new("etcd-mount-damaged");
    let file = unpack("k136.snap.db", &dir);
    let mut bytes = fs::read(&file).unwrap();
    bytes[53 * 4096..54 * 4096].fill(0);
    fs::write(&file, bytes).unwrap();
    let get = boltfs().args(&["etcd", "get", "-o", "keys"]).arg(&file).run().expect_failure();
    assert!(get.stderr.contains("keys may be missing"), "{get}");
    assert!(get.stdout.len() > 1000, "{get}");
    let mount = Mount::new(&file, &["-r"]);
    let listed = mount.sh("ls .etcd/registry >/dev/null 2>&1 || echo $?");
    assert_eq!(listed, "2\n");
    mount.umount_with(&[]).expect_success();
}

// Proves K11.
#[test]
fn editing_one_member_of_several_gives_a_warning() {
    let dir = TempDir::new("etcd-mount-members");
    let sample = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/etcd-sample.db");
    // A member without a name has never started, and serves nothing.
    let second = "printf '{\"id\":1,\"name\":\"second\"}' > members/1 && ";
    for (line, has_warning) in [("", false), (second, true)] {
        let file = dir.join("db");
        fs::copy(&sample, &file).unwrap();
        let mount = Mount::new(&file, &[]);
        mount.sh(&format!("{line}printf 1 > .etcd/new"));
        let report = mount.umount();
        assert_eq!(report.contains("the database names 2 members"), has_warning, "{report}");
    }
}

// Proves K7.
#[test]
fn objects_are_shown_as_json_or_as_stored() {
    let dir = TempDir::new("etcd-mounted-formats");
    let file = unpack("k136.snap.db", &dir);
    let key = "/registry/configmaps/default/cm-1";
    let shown = |option: &str| {
        let mount = Mount::new(&file, &["-r", "-o", option]);
        fs::read(mount.join(&format!(".etcd{key}"))).unwrap()
    };
    let json: serde_json::Value = serde_json::from_slice(&shown("k8s=json")).unwrap();
    assert_eq!(json["metadata"]["name"], "cm-1");
    assert_eq!(shown("k8s=raw"), live_values(&file)[key]);
}

// Proves K7.
#[test]
fn earlier_states_of_the_tree_are_read_only() {
    let dir = TempDir::new("etcd-mounted-earlier");
    let mount = Mount::new(&unpack("k136.snap.db", &dir), &[]);
    for root in [".etcd@100", ".boltfs/base/.etcd"] {
        let error = fs::write(mount.join(&format!("{root}/new")), "").unwrap_err();
        assert_eq!(error.kind(), ErrorKind::ReadOnlyFilesystem, "{root}");
    }
}

fn mod_revision(file: &Path) -> u64 {
    let digits = attribute(file, "user.etcd.mod_revision").unwrap();
    str::from_utf8(&digits).unwrap().parse().unwrap()
}

// Proves K449.
#[test]
#[ignore = "slow: scripts/test --all"]
fn rsync_restores_values_of_equal_length_from_any_revision() {
    let dir = TempDir::new("etcd-rsync");
    let file = unpack("k136.snap.db", &dir);
    let mount = Mount::new(&file, &[]);
    mount.sh("mkdir .etcd/app; printf 3 >.etcd/app/replicas; echo commit >.boltfs/control
              printf 2 >.etcd/app/replicas; echo commit >.boltfs/control
              printf 0 >.etcd/app/replicas");
    mount.umount();

    let mount = Mount::new(&file, &[]);
    let latest = mod_revision(&mount.join(".etcd/app/replicas"));
    let restore = |revision| {
        mount.sh(&format!("rsync -a .etcd@{revision}/app/ .etcd/app/; cat .etcd/app/replicas"))
    };
    assert_eq!([latest - 1, latest, latest - 2].map(restore), ["2", "0", "3"]);
    mount.umount();
    assert_eq!(live_values(&file)["/app/replicas"], b"3");
}

// Proves K449.
#[test]
fn the_files_of_a_revision_are_older_but_not_from_before_1970() {
    let dir = TempDir::new("etcd-times");
    let file = unpack("k136.snap.db", &dir);
    boltfs().arg("put").arg(&file).args(&["/last", "/dev/null"]).run().expect_success();
    let time = UNIX_EPOCH + Duration::from_secs(3);
    fs::File::options().write(true).open(&file).unwrap().set_modified(time).unwrap();
    let mount = Mount::new(&file, &["-r"]);
    let latest = mod_revision(&mount.join(".etcd/last"));
    let mtime = |tree: String| {
        fs::metadata(mount.join(&format!("{tree}/registry/namespaces/default"))).unwrap().mtime()
    };
    assert_eq!(mtime(".etcd".to_owned()), 3);
    assert_eq!([0, 1, 2, 3].map(|back| mtime(format!(".etcd@{}", latest - back))), [2, 1, 0, 0]);
}
