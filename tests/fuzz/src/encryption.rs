//! Arbitrary key files and encrypted values. The first byte of the input selects which of the two
//! follows.

use boltfs::k8s::encryption::EncryptionKeys;

const KEYS: &[u8] = include_bytes!("../../fixtures/etcd/sealed/providers.keys.yaml");
const KEY: &[u8] = b"/registry/configmaps/shop/app";

pub fn run(input: &[u8]) {
    let Some((&kind, rest)) = input.split_first() else {
        return;
    };
    if kind == b'f' {
        // Keys that are accepted must be able to encrypt and decrypt.
        if let Ok(keys) = EncryptionKeys::read(rest) {
            let text = b"{\"kind\":\"ConfigMap\"}";
            if let Ok(ciphertext) = keys.encrypt(KEY, text, None) {
                assert_eq!(keys.decrypt(KEY, &ciphertext).as_deref(), Ok(&text[..]));
            }
        }
        return;
    }
    let keys = EncryptionKeys::read(KEYS).unwrap();
    match keys.decrypt(KEY, rest) {
        Ok(text) => assert_eq!(keys.encrypt(KEY, &text, Some(rest)).as_deref(), Ok(rest)),
        Err(error) => assert!(!error.to_string().is_empty()),
    }
    let _ = keys.decrypt_anywhere(rest);
}
