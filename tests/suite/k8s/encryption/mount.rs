//! Encrypted objects in a mount and in the commands without one.

use std::fs;
use std::path::{Path, PathBuf};

use super::{read_fixture, read_key_file};
use crate::common::case::signal;
use crate::common::mount::{Boltfs, boltfs};
use crate::common::process;
use crate::common::{Mount, TempDir};
use crate::etcd::support::keys::{live_values, unpack};

const SECRET: &str = "/registry/secrets/shop/db-password";
/// The password of [`SECRET`], in base64.
const PASSWORD: &str = "Y29ycmVjdCBob3JzZQpiYXR0ZXJ5";
/// Another value of [`SECRET`] and its replacement: `shop` and `shop2` in base64.
const OLD_VALUE: &str = "c2hvcA==";
const NEW_VALUE: &str = "c2hvcDI=";

struct Cluster {
    dir: TempDir,
    database: PathBuf,
    keys: PathBuf,
}

/// Unpacks a database and copies its key file.
fn unpack_cluster(name: &str, keys: &str) -> Cluster {
    let dir = TempDir::new("sealed-mount");
    fs::create_dir(dir.join("sealed")).expect("the directory can be created");
    let database = unpack(&format!("sealed/{name}.db"), &dir);
    let file = dir.join("keys");
    fs::write(&file, read_fixture(keys)).expect("a file can be written");
    Cluster { dir, database, keys: file }
}

impl Cluster {
    fn providers() -> Cluster {
        unpack_cluster("providers", "providers.keys.yaml")
    }

    fn option(&self) -> String {
        format!("--encryption-config={}", self.keys.display())
    }

    fn mount(&self) -> Mount {
        Mount::new(&self.database, &[&self.option()])
    }
}

// Proves K21.
#[test]
fn encrypted_objects_are_edited_as_yaml_and_encrypted_again() {
    let cluster = Cluster::providers();
    let before = live_values(&cluster.database);
    let mount = cluster.mount();
    let text = mount.sh(&format!("cat .etcd{SECRET}"));
    assert!(text.contains(&format!("\n  password: {PASSWORD}\n")), "{text}");
    // Objects are saved unchanged, edited, copied and moved.
    mount.sh(&format!(
        "cd .etcd/registry
         for file in $(find . -type f); do
             cp $file ../copy
             cat ../copy >$file
         done
         rm ../copy
         sed -i s/{OLD_VALUE}/{NEW_VALUE}/ secrets/shop/db-password
         sed 's/name: app/name: new/; /^  uid/d' configmaps/shop/app >configmaps/shop/new
         mv configmaps/shop/app configmaps/shop/moved
         sed -i 's/name: app/name: moved/' configmaps/shop/moved"
    ));
    let pending = mount.sh("cut -f 1,2 .boltfs/pending");
    assert_eq!(
        pending,
        "deleted\t.etcd/registry/configmaps/shop/app\n\
         added\t.etcd/registry/configmaps/shop/moved\n\
         added\t.etcd/registry/configmaps/shop/new\n\
         changed\t.etcd/registry/secrets/shop/db-password\n"
    );
    mount.umount();
    let after = live_values(&cluster.database);
    let keys = read_key_file("providers.keys.yaml");
    let text = |key: &str| {
        let text = keys.decrypt(key.as_bytes(), &after[key]).expect("the value can be decrypted");
        String::from_utf8_lossy(&text).into_owned()
    };
    assert!(after[SECRET].starts_with(b"k8s:enc:aescbc:v1:cbc32:"));
    assert!(text(SECRET).contains("shop2"));
    for name in ["new", "moved"] {
        let key = format!("/registry/configmaps/shop/{name}");
        assert!(after[&key].starts_with(b"k8s:enc:aesgcm:v1:gcm32:"), "{key}");
        assert!(text(&key).contains("10.0.0.99"), "{key}");
    }
    // Of the old keys, only the Secret and the moved ConfigMap differ.
    let same = before.iter().filter(|(key, value)| after.get(*key) == Some(value));
    assert_eq!(same.count(), before.len() - 2);
}

// Proves K22.
#[test]
fn the_journal_has_no_plaintext_and_is_recovered_with_the_key_file() {
    let cluster = Cluster::providers();
    let mount = cluster.mount();
    mount.sh(&format!("sed -i s/{OLD_VALUE}/{NEW_VALUE}/ .etcd{SECRET}"));
    mount.sh(&format!("echo '# {PASSWORD}' >>.etcd{SECRET}~"));
    mount.sh(&format!("dd if=/dev/zero bs=1k count=100 >>.etcd{SECRET}~"));
    mount.sh(&format!("rm .etcd{SECRET}~"));
    let [process] = mount.processes()[..] else {
        panic!("one process serves the mount");
    };
    signal("KILL", &process.to_string());
    drop(mount);

    let journal = cluster.dir.join("sealed/providers.db.boltfs-journal");
    let bytes = fs::read(&journal).expect("there is a journal");
    let contains = |text: &str| bytes.windows(text.len()).any(|part| part == text.as_bytes());
    assert!(contains("db-password"), "the journal lacks the key name");
    for text in [PASSWORD, NEW_VALUE, "kind: Secret", "password:"] {
        assert!(!contains(text), "{text}");
    }

    let refused = Mount::try_new(&cluster.database, &["--recover"]);
    let refused = refused.err().expect("recovery needs the key file");
    assert!(refused.stderr.contains("give the same key file"), "{refused}");
    let other = cluster.dir.join("other");
    fs::write(&other, read_fixture("providers.wrong.keys.yaml")).expect("a file can be written");
    let option = format!("-oencryption-config={}", other.display());
    let refused = Mount::try_new(&cluster.database, &["--recover", &option]);
    let refused = refused.err().expect("recovery needs the same key file");
    assert!(refused.stderr.contains("was encrypted with keys that"), "{refused}");

    let saved = cluster.dir.join("saved");
    let save = || boltfs().arg("journal").arg(&journal).arg("--save").arg(&saved);
    let refused = save().run().expect_failure();
    assert!(refused.stderr.contains("--encryption-config"), "{refused}");
    save().arg(cluster.option()).run().expect_success();
    let text =
        fs::read_to_string(saved.join(format!(".etcd{SECRET}"))).expect("the edit was saved");
    assert!(text.contains(NEW_VALUE), "{text}");

    let mount = Mount::new(&cluster.database, &["--recover", &cluster.option()]);
    let text = mount.sh(&format!("cat .etcd{SECRET}"));
    assert!(text.contains(NEW_VALUE) && text.contains(PASSWORD), "{text}");
    let report = mount.umount();
    assert!(report.contains("1 changed"), "{report}");
}

// Proves K21, K22.
#[test]
fn commands_without_a_mount_accept_the_key_file() {
    let cluster = Cluster::providers();
    let database = &cluster.database;
    let option = cluster.option();
    let path = format!(".etcd{SECRET}");
    let cat = |boltfs: Boltfs| {
        let output = boltfs.arg(database).arg(&path).run().expect_success();
        output.stdout
    };
    let result = boltfs().arg("cat").arg(database).arg(&path).run();
    assert!(result.stderr.contains("aescbc key \"cbc32\""), "{result}");
    let ciphertext = cat(boltfs().arg("cat"));
    assert!(ciphertext.starts_with(b"k8s:enc:"), "as it is stored");
    let text = cat(boltfs().args(&["cat", &option]));
    let text = String::from_utf8(text).expect("text");
    assert!(text.contains(PASSWORD), "{text}");

    let mut command = boltfs().arg("cat").arg(database).arg(&path).command();
    let output = process::run(command.env("BOLTFS_ENCRYPTION_CONFIG", &cluster.keys));
    assert_eq!(output.text(), text);

    // An exported directory knows its key file.
    let files = cluster.dir.join("files");
    let edited = text.replace(OLD_VALUE, NEW_VALUE);
    let export = boltfs().args(&["export", "--etcd", &option]);
    export.arg(database).arg(&files).run().expect_success();
    let file = files.join(SECRET.trim_start_matches('/'));
    assert_eq!(fs::read_to_string(&file).expect("a file"), text);
    let kept = fs::read(files.join(".boltfs/base")).expect("a copy of the database");
    let contains = |text: &str| kept.windows(text.len()).any(|part| part == text.as_bytes());
    assert!(!contains("correct horse"), "the copy has plaintext");
    fs::write(&file, &edited).expect("a file can be written");
    boltfs().arg("apply").arg(&files).run().expect_success();
    assert_eq!(cat(boltfs().args(&["cat", &option])), edited.as_bytes());
    assert!(live_values(database)[SECRET].starts_with(b"k8s:enc:aescbc:v1:cbc32:"));
}

#[test]
fn an_edit_without_the_key_file_is_refused_and_names_the_option() {
    let cluster = Cluster::providers();
    let mount = Mount::new(&cluster.database, &[]);
    mount.sh(&format!("echo 'kind: Secret' >.etcd{SECRET}"));
    let refused = mount.umount_with(&[]).expect_failure();
    assert!(refused.stderr.contains("--encryption-config FILE"), "{refused}");
    mount.umount_with(&["--discard"]).expect_success();
}

// Proves K202.
#[test]
fn an_object_that_only_a_plugin_could_encrypt_is_refused() {
    let cluster = unpack_cluster("kms", "kms.keys.yaml");
    let key_file = String::from_utf8(read_fixture("kms.keys.yaml")).expect("text");
    let kms_only = key_file.replace("  - identity: {}\n", "");
    fs::write(&cluster.keys, kms_only).expect("the file can be written");
    let mount = cluster.mount();
    let manifest = r"apiVersion: v1
kind: Secret
metadata:
  name: new
  namespace: shop
";
    mount.sh(&format!("printf '{manifest}' >.etcd/registry/secrets/shop/new"));
    let refused = mount.umount_with(&[]).expect_failure();
    assert!(refused.stderr.contains("KMS plugin \"vault-kms\""), "{refused}");
    mount.umount_with(&["--discard"]).expect_success();
}

// Proves K6.
#[test]
fn check_finds_values_that_the_server_cannot_decrypt() {
    let cluster = unpack_cluster("damaged", "providers.keys.yaml");
    let check = |options: &[&str]| boltfs().arg("check").args(options).arg(&cluster.database).run();
    let output = check(&[]);
    assert!(output.text().contains("--encryption-config FILE"), "{output}");
    let output = check(&[&cluster.option(), "-v"]);
    assert_eq!(output.code(), Some(1), "{output}");
    let text = output.text();
    for (name, why) in [
        ("configmaps/shop/copied", "encrypted for the key /registry/configmaps/shop/app"),
        ("secrets/shop/cut16", "damaged or truncated"),
        ("secrets/shop/other", "a different secret"),
        ("secrets/shop/noname", "the aescbc key \"gone\""),
    ] {
        let line =
            text.lines().find(|line| line.contains(name)).unwrap_or_else(|| panic!("{output}"));
        assert!(line.starts_with("error: ") && line.contains(why), "{line}");
    }
    let sound = Cluster::providers();
    let output = boltfs().args(&["check", &sound.option()]).arg(&sound.database).run();
    assert_eq!(output.code(), Some(0), "{output}");
}

// Proves K6.
#[test]
fn check_advises_no_deletion_if_the_key_file_decrypts_nothing() {
    let cluster = Cluster::providers();
    let foreign =
        concat!("--encryption-config=", env!("CARGO_MANIFEST_DIR"), "/examples/encryption.yaml");
    let output = boltfs().args(&["check", foreign]).arg(&cluster.database).run();
    let text = output.expect_failure().text();
    let hints: Vec<_> = text.lines().filter(|line| line.starts_with("hint: ")).collect();
    assert!(matches!(hints[..], [hint] if hint.contains("find the key file")), "{text}");
}

// Proves K21.
#[test]
fn a_secret_is_changed_and_compared_without_a_mount() {
    let cluster = Cluster::providers();
    let database = &cluster.database;
    let before = cluster.dir.join("before");
    fs::copy(database, &before).expect("the database can be copied");
    let run = |command: &str, files: &[&Path]| {
        let line = boltfs().args(&[command, &cluster.option()]);
        files.iter().fold(line, |line, file| line.arg(file)).run()
    };
    let key = Path::new(SECRET);
    let text = run("cat", &[database, key]).expect_success().text();
    assert!(text.contains(PASSWORD), "{text}");
    let new = cluster.dir.join("new");
    let new_password = "bmV3"; // `new` in base64
    fs::write(&new, text.replace(PASSWORD, new_password)).expect("a file can be written");
    run("put", &[database, key, &new]).expect_success();
    let report = run("diff", &[&before, database]).text();
    let changed: Vec<_> = report
        .lines()
        .filter(|line| line.starts_with(['+', '-']) && !line.contains("/registry/"))
        .collect();
    let expected = [format!("-  password: {PASSWORD}"), format!("+  password: {new_password}")];
    assert_eq!(changed, expected, "{report}");
    let stored = fs::read(database).expect("the database can be read");
    assert!(!String::from_utf8_lossy(&stored).contains(new_password));
}
