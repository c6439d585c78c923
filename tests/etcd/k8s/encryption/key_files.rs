//! Parsing of encryption key files in the forms that users have.

use boltfs::k8s::encryption::{EncryptionKeys, KeyFileError};

use super::{read_fixture, read_key_file};
use crate::common::rng::seeded;

const SECRET: &str = "dGVzdCBrZXksIG5vdCBzZWNyZXQ6IGJveCAuLi4uLi4=";

fn key_names(keys: &EncryptionKeys) -> Vec<String> {
    keys.all().iter().map(|key| format!("{key:?}")).collect()
}

fn parse_key_names(text: &str) -> Result<Vec<String>, String> {
    let keys = EncryptionKeys::read(text.as_bytes());
    keys.map(|keys| key_names(&keys)).map_err(|e| e.to_string())
}

#[test]
fn text_encoding_and_formatting_do_not_change_the_keys() {
    let file = String::from_utf8(read_fixture("providers.keys.yaml")).expect("text");
    let expected = read_key_file("providers.keys.yaml");
    let utf16 = |of: fn(u16) -> [u8; 2]| {
        let text = format!("\u{feff}{file}");
        text.encode_utf16().flat_map(of).collect::<Vec<u8>>()
    };
    let broken = file.replace("IGNiYzMyIC4uLi4=", "\n          IGNiYzMyIC4uLi4=");
    for saved in [
        format!("\u{feff}{file}").into_bytes(),
        file.replace('\n', "\r\n").into_bytes(),
        utf16(u16::to_le_bytes),
        utf16(u16::to_be_bytes),
        format!("# of the cluster\n---\n{file}\n---\n# nothing\n").into_bytes(),
        broken.into_bytes(),
        file.replace("Li4=", "Li4").into_bytes(),
    ] {
        let read = EncryptionKeys::read(&saved);
        assert_eq!(
            read.as_ref(),
            Ok(&expected),
            "{}",
            String::from_utf8_lossy(&saved)
        );
    }
}

#[test]
fn keys_are_read_from_talos_configurations() {
    let expected = Ok(vec!["secretbox \"key2\"".to_owned()]);
    let machine = format!(
        "version: v1alpha1\nmachine:\n  type: controlplane\ncluster:\n  secretboxEncryptionSecret: \
         {SECRET}\n  aescbcEncryptionSecret: \"\"\n---\napiVersion: v1alpha1\nkind: \
         HostnameConfig\nhostname: a\n"
    );
    assert_eq!(parse_key_names(&machine), expected);
    let bundle = format!("secrets:\n    secretboxencryptionsecret: {SECRET}\n");
    assert_eq!(parse_key_names(&bundle), expected);
    let own = format!(
        "version: v1alpha1\n---\napiVersion: v1alpha1\nkind: KubeEtcdEncryptionConfig\nconfig:\n  \
         resources:\n  - resources: [secrets]\n    providers:\n    - secretbox: {{keys: [{{name: \
         key2, secret: {SECRET}}}]}}\n"
    );
    assert_eq!(parse_key_names(&own), expected);
    // The server's EncryptionConfiguration in such a cluster has the same keys.
    let old = machine.replace("\"\"", "dGVzdCBrZXksIG5vdCBzZWNyZXQ6IHRhbG9zIDEgLi4=");
    let old = old.replace(SECRET, "dGVzdCBrZXksIG5vdCBzZWNyZXQ6IHRhbG9zIDIgLi4=");
    assert_eq!(
        EncryptionKeys::read(old.as_bytes()),
        Ok(read_key_file("talos.keys.yaml"))
    );
}

// Proves K21.
#[test]
fn several_files_are_one_set_of_keys() {
    let mut all = read_key_file("providers.wrong.keys.yaml");
    all.add(read_key_file("providers.keys.yaml"));
    all.add(read_key_file("providers.keys.yaml"));
    assert_eq!(
        all.all().len(),
        2 * read_key_file("providers.keys.yaml").all().len()
    );
    assert!(
        !format!("{all:?}").contains("116, 101, 115, 116"),
        "{all:?}"
    );
}

#[test]
fn a_file_without_keys_is_refused_with_the_cause() {
    let manifest = "kind: Pod\nspec:\n  containers:\n  - command:\n    - kube-apiserver\n    - \
                    --encryption-provider-config=/etc/kubernetes/enc.yaml\n    - --v=1\n";
    let path = "/etc/kubernetes/enc.yaml".to_owned();
    assert_eq!(
        EncryptionKeys::read(manifest.as_bytes()),
        Err(KeyFileError::Manifest(path))
    );
    for (text, expected) in [
        ("", "not an EncryptionConfiguration"),
        ("kind: Pod\n", "not an EncryptionConfiguration"),
        ("a: [\n", "line 1: a: this is not YAML"),
        (
            "kind: EncryptionConfiguration\n",
            "line 1: it lists no resources",
        ),
    ] {
        let report = parse_key_names(text).unwrap_err();
        assert!(report.contains(expected), "{text:?}: {report}");
    }
    assert_eq!(
        EncryptionKeys::read(b"\x80\x81"),
        Err(KeyFileError::NotText)
    );
    let file = String::from_utf8(read_fixture("providers.keys.yaml")).expect("text");
    for (from, to, expected) in [
        (
            "dGVzdCBrZXkgY2JjMTYgLg==",
            "dGVz",
            "line 30: the secret has 3 bytes",
        ),
        (
            "dGVzdCBrZXkgY2JjMTYgLg==",
            "-dGVz",
            "line 30: the secret is not base64",
        ),
        (
            "- secretbox",
            "- future",
            "line 21: there is no provider \"future\"",
        ),
    ] {
        let report = parse_key_names(&file.replace(from, to)).unwrap_err();
        assert!(report.contains(expected), "{report}");
    }
}

#[test]
fn a_damaged_key_file_never_causes_a_panic() {
    let files = ["providers.keys.yaml", "k3s.keys.json", "kms.keys.yaml"].map(read_fixture);
    let mut accepted = 0;
    seeded(1000, |_, rng| {
        let mut file = files[rng.below(files.len())].clone();
        for _ in 0..rng.range(1, 4) {
            let at = rng.below(file.len());
            match rng.below(4) {
                0 => file.truncate(at + 1),
                1 => {
                    file.remove(at);
                }
                2 => file[at] = b":-{}[]\"' \n#&*!|>%@"[rng.below(18)],
                _ => file[at] = rng.next() as u8,
            }
        }
        accepted += usize::from(EncryptionKeys::read(&file).is_ok());
    });
    assert!(accepted > 10, "{accepted}");
}
