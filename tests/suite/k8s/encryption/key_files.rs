//! Parsing of encryption key files in the forms that users have.

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use boltfs::k8s::encryption::{EncryptionKeys, KeyFileError};

use super::{read_fixture, read_key_file};
use crate::common::rng::{Floor, assert_floor, seeded};
use crate::etcd::support::assert_contains;

// Secrets of the fixtures `providers.keys.yaml` and `talos.keys.yaml`, which hold them in base64.
const CBC16_SECRET: &str = "test key cbc16 .";
const CBC32_SECRET: &str = "test key, not secret: cbc32 ....";
const TALOS_AESCBC_SECRET: &str = "test key, not secret: talos 1 ..";
const TALOS_SECRETBOX_SECRET: &str = "test key, not secret: talos 2 ..";

fn providers_file() -> String {
    String::from_utf8(read_fixture("providers.keys.yaml")).expect("text")
}

fn key_names(keys: &EncryptionKeys) -> Vec<String> {
    keys.all().iter().map(|key| format!("{key:?}")).collect()
}

fn parse_key_names(text: &str) -> Result<Vec<String>, String> {
    let keys = EncryptionKeys::read(text.as_bytes());
    keys.map(|keys| key_names(&keys)).map_err(|e| e.to_string())
}

#[test]
fn text_encoding_and_formatting_do_not_change_the_keys() {
    let file = providers_file();
    let expected = read_key_file("providers.keys.yaml");
    let with_bom = format!("\u{feff}{file}");
    let utf16 = |to_bytes: fn(u16) -> [u8; 2]| -> Vec<u8> {
        with_bom.encode_utf16().flat_map(to_bytes).collect()
    };
    let commented = format!("# of the cluster\n---\n{file}\n---\n# nothing\n");
    let secret = BASE64.encode(CBC32_SECRET);
    let (start, end) = secret.split_at(secret.len() / 2);
    let wrapped = file.replace(&secret, &format!("{start}\n          {end}"));

    for (variant, saved) in [
        ("UTF-16LE", utf16(u16::to_le_bytes)),
        ("UTF-16BE", utf16(u16::to_be_bytes)),
        ("a byte order mark", with_bom.into_bytes()),
        ("CRLF", file.replace('\n', "\r\n").into_bytes()),
        ("comments and an empty document", commented.into_bytes()),
        ("a secret on two lines", wrapped.into_bytes()),
        ("base64 without padding", file.replace('=', "").into_bytes()),
    ] {
        assert_ne!(saved, file.as_bytes(), "{variant}");
        let keys = EncryptionKeys::read(&saved);
        assert_eq!(keys.as_ref(), Ok(&expected), "{variant}");
    }
}

/// Returns the machine configuration of a Talos node. Its aescbc secret may be empty.
fn talos_machine_config(aescbc_secret: &str) -> String {
    let secretbox = BASE64.encode(TALOS_SECRETBOX_SECRET);
    let aescbc = BASE64.encode(aescbc_secret);
    format!(
        r#"
version: v1alpha1
machine:
  type: controlplane
cluster:
  secretboxEncryptionSecret: {secretbox}
  aescbcEncryptionSecret: "{aescbc}"
---
apiVersion: v1alpha1
kind: HostnameConfig
hostname: a
"#
    )
}

#[test]
fn keys_are_read_from_talos_configurations() {
    let secret = BASE64.encode(TALOS_SECRETBOX_SECRET);
    let secrets_bundle = format!(
        r"
secrets:
    secretboxencryptionsecret: {secret}
"
    );
    let encryption_document = format!(
        r"
version: v1alpha1
---
apiVersion: v1alpha1
kind: KubeEtcdEncryptionConfig
config:
  resources:
  - resources: [secrets]
    providers:
    - secretbox: {{keys: [{{name: key2, secret: {secret}}}]}}
"
    );
    for text in [talos_machine_config(""), secrets_bundle, encryption_document] {
        let names = parse_key_names(&text).expect(&text);
        assert_eq!(names, [r#"secretbox "key2""#], "{text}");
    }
}

#[test]
fn a_talos_machine_configuration_has_the_keys_of_its_kube_apiserver() {
    let machine = talos_machine_config(TALOS_AESCBC_SECRET);
    assert_eq!(EncryptionKeys::read(machine.as_bytes()), Ok(read_key_file("talos.keys.yaml")));
}

// Proves K21.
#[test]
fn several_files_are_one_set_of_keys() {
    let keys_per_file = read_key_file("providers.keys.yaml").all().len();
    // The first file has the same names with other secrets. A repeated file adds nothing.
    let mut keys = read_key_file("providers.wrong.keys.yaml");
    keys.add(read_key_file("providers.keys.yaml"));
    keys.add(read_key_file("providers.keys.yaml"));
    assert_eq!(keys.all().len(), 2 * keys_per_file);
}

#[test]
fn debug_output_reveals_no_secret() {
    let output = format!("{:?}", read_key_file("providers.keys.yaml"));
    // Every secret starts with `test`. A derived `Debug` would print its bytes in decimal.
    let secret_start = b"test".map(|byte| byte.to_string()).join(", ");
    assert!(!output.contains(&secret_start), "{output}");
}

#[test]
fn the_manifest_of_kube_apiserver_is_refused_with_the_path_of_its_key_file() {
    let manifest = r"
kind: Pod
spec:
  containers:
  - command:
    - kube-apiserver
    - --encryption-provider-config=/etc/kubernetes/enc.yaml
    - --v=1
";
    let path = "/etc/kubernetes/enc.yaml".to_owned();
    assert_eq!(EncryptionKeys::read(manifest.as_bytes()), Err(KeyFileError::Manifest(path)));
}

#[test]
fn the_flag_of_kube_apiserver_in_a_key_file_does_not_make_it_a_manifest() {
    let flag = "--encryption-provider-config=/etc/kubernetes/enc.yaml";
    let file = providers_file();
    let expected = parse_key_names(&file).unwrap();
    for text in
        [format!("# Used with {flag}\n{file}"), format!("{file}\n---\nkind: Pod\nargs: [{flag}]\n")]
    {
        assert_eq!(parse_key_names(&text).as_ref(), Ok(&expected));
    }
    let error = parse_key_names(&format!("# Used with {flag}\na: [\n")).unwrap_err();
    assert_contains(&error, "this is not YAML");
}

#[test]
fn a_file_without_keys_is_refused_with_the_cause() {
    for (text, expected) in [
        ("", "not an EncryptionConfiguration"),
        ("kind: Pod\n", "not an EncryptionConfiguration"),
        ("a: [\n", "line 1: a: this is not YAML"),
        ("kind: EncryptionConfiguration\n", "line 1: it lists no resources"),
    ] {
        let report = parse_key_names(text).unwrap_err();
        assert!(report.contains(expected), "{text:?}: {report}");
    }
    let invalid_utf8 = b"\x80\x81";
    assert_eq!(EncryptionKeys::read(invalid_utf8), Err(KeyFileError::NotText));
}

#[test]
fn an_invalid_secret_or_provider_is_refused_with_its_line() {
    let error_after_replacing =
        |old: &str, new: &str| parse_key_names(&providers_file().replace(old, new)).unwrap_err();
    let secret = BASE64.encode(CBC16_SECRET);

    let error = error_after_replacing(&secret, &BASE64.encode("abc"));
    assert_contains(&error, "line 30: the secret has 3 bytes");
    let error = error_after_replacing(&secret, "-oops");
    assert_contains(&error, "line 30: the secret is not base64");
    let error = error_after_replacing("- secretbox", "- future");
    assert_contains(&error, r#"line 21: there is no provider "future""#);
}

#[test]
fn a_damaged_key_file_never_causes_a_panic() {
    const YAML_SYNTAX: &[u8] = b":-{}[]\"' \n#&*!|>%@";
    let files = ["providers.keys.yaml", "k3s.keys.json", "kms.keys.yaml"].map(read_fixture);
    let mut accepted = 0;
    seeded(0x4cde_e790_b900, 1000, |_, rng| {
        let mut file = files[rng.below(files.len())].clone();
        for _ in 0..rng.range(1, 4) {
            let at = rng.below(file.len());
            match rng.below(4) {
                0 => file.truncate(at + 1),
                1 => {
                    file.remove(at);
                }
                2 => file[at] = *rng.pick(YAML_SYNTAX),
                _ => file[at] = rng.next() as u8,
            }
        }
        accepted += usize::from(EncryptionKeys::read(&file).is_ok());
    });
    assert_floor("accepted key files", accepted, Floor { quick: 2, full: 11 });
}
