//! Key files and encrypted values, whatever they are. The first byte says which of them the rest
//! is.

use boltfs::k8s::encryption::EncryptionKeys;

const KEYS: &[u8] = include_bytes!("../../fixtures/etcd/sealed/providers.keys.yaml");
const KEY: &[u8] = b"/registry/configmaps/shop/app";

pub fn run(input: &[u8]) {
    let Some((&kind, rest)) = input.split_first() else {
        return;
    };
    if kind == b'f' {
        // What is read can be used.
        if let Ok(keys) = EncryptionKeys::read(rest) {
            let text = b"{\"kind\":\"ConfigMap\"}";
            if let Ok(sealed) = keys.encrypt(KEY, text, None) {
                assert_eq!(keys.decrypt(KEY, &sealed).as_deref(), Ok(&text[..]));
            }
        }
        return;
    }
    let keys = EncryptionKeys::read(KEYS).expect("a key file");
    match keys.decrypt(KEY, rest) {
        Ok(text) => assert_eq!(keys.encrypt(KEY, &text, Some(rest)).as_deref(), Ok(rest)),
        Err(closed) => assert!(!closed.to_string().is_empty()),
    }
    let _ = keys.decrypt_anywhere(rest);
}
