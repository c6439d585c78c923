//! The ciphers of kube-apiserver: what follows the name of the key in a stored value.
//!
//! | provider | data |
//! | --- | --- |
//! | aescbc | IV (16 bytes), AES-CBC with PKCS#7; nothing proves that it is whole |
//! | aesgcm | nonce (12), text, tag (16); it belongs to one key of etcd |
//! | secretbox | nonce (24), tag (16), text |

use aes::cipher::block_padding::{NoPadding, Pkcs7};
use aes::cipher::consts::{U12, U16};
use aes::cipher::{BlockCipher, BlockDecryptMut, BlockEncrypt, BlockEncryptMut};
use aes::cipher::{KeyInit, KeyIvInit, StreamCipher, StreamCipherSeek};
use aes::{Aes128, Aes192, Aes256};
use aes_gcm::aead::{Aead, Payload};
use aes_gcm::{AesGcm, Nonce};
use crypto_secretbox::XSalsa20Poly1305;
use hmac::{Hmac, Mac};
use salsa20::XSalsa20;
use sha2::Sha256;

const BLOCK: usize = 16;
const GCM_NONCE: usize = 12;
const BOX_NONCE: usize = 24;
const TAG: usize = 16;

/// A way to encrypt with a key that the key file has.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Provider {
    /// `aescbc`
    AesCbc,
    /// `aesgcm`
    AesGcm,
    /// `secretbox`
    SecretBox,
}

impl Provider {
    /// All of them.
    pub const ALL: [Provider; 3] = [Provider::AesCbc, Provider::AesGcm, Provider::SecretBox];

    /// Its name in values and key files.
    pub fn name(self) -> &'static str {
        match self {
            Provider::AesCbc => "aescbc",
            Provider::AesGcm => "aesgcm",
            Provider::SecretBox => "secretbox",
        }
    }

    /// How long a secret can be, in bytes.
    pub fn secret_lengths(self) -> &'static [usize] {
        match self {
            Provider::AesCbc | Provider::AesGcm => &[16, 24, 32],
            Provider::SecretBox => &[32],
        }
    }

    /// The length in bytes of the shortest data that holds any text.
    pub fn least(self) -> usize {
        match self {
            Provider::AesCbc => 2 * BLOCK,
            Provider::AesGcm => GCM_NONCE + TAG + 1,
            Provider::SecretBox => BOX_NONCE + TAG + 1,
        }
    }
}

/// Decrypts `data`, which was stored at `etcd_key`. `None` if it was encrypted with another secret
/// or is damaged; for aesgcm, also if it belongs to another key of etcd.
pub fn decrypt(provider: Provider, secret: &[u8], etcd_key: &[u8], data: &[u8]) -> Option<Vec<u8>> {
    match (provider, secret.len()) {
        (Provider::AesCbc, 16) => decrypt_cbc::<Aes128>(secret, data),
        (Provider::AesCbc, 24) => decrypt_cbc::<Aes192>(secret, data),
        (Provider::AesCbc, _) => decrypt_cbc::<Aes256>(secret, data),
        (Provider::AesGcm, 16) => decrypt_gcm::<Aes128>(secret, etcd_key, data),
        (Provider::AesGcm, 24) => decrypt_gcm::<Aes192>(secret, etcd_key, data),
        (Provider::AesGcm, _) => decrypt_gcm::<Aes256>(secret, etcd_key, data),
        (Provider::SecretBox, _) => {
            let (nonce, sealed) = data.split_at_checked(BOX_NONCE)?;
            let cipher = XSalsa20Poly1305::new_from_slice(secret).ok()?;
            cipher.decrypt(nonce.into(), sealed).ok()
        }
    }
}

/// Encrypts `text` to be stored at `etcd_key`. The same text gets the same bytes there. `None` only
/// for a secret of a length that the provider does not have.
pub fn encrypt(provider: Provider, secret: &[u8], etcd_key: &[u8], text: &[u8]) -> Option<Vec<u8>> {
    let nonce = nonce(secret, etcd_key, text)?;
    match (provider, secret.len()) {
        (Provider::AesCbc, 16) => encrypt_cbc::<Aes128>(secret, &nonce, text),
        (Provider::AesCbc, 24) => encrypt_cbc::<Aes192>(secret, &nonce, text),
        (Provider::AesCbc, _) => encrypt_cbc::<Aes256>(secret, &nonce, text),
        (Provider::AesGcm, 16) => encrypt_gcm::<Aes128>(secret, &nonce, etcd_key, text),
        (Provider::AesGcm, 24) => encrypt_gcm::<Aes192>(secret, &nonce, etcd_key, text),
        (Provider::AesGcm, _) => encrypt_gcm::<Aes256>(secret, &nonce, etcd_key, text),
        (Provider::SecretBox, _) => {
            let nonce = nonce.get(..BOX_NONCE)?;
            let cipher = XSalsa20Poly1305::new_from_slice(secret).ok()?;
            let sealed = cipher.encrypt(nonce.into(), text).ok()?;
            Some([nonce, &sealed].concat())
        }
    }
}

/// The text of `data` without a proof that it is right, as far as it goes; for aescbc in whole
/// blocks.
pub fn unproven(provider: Provider, secret: &[u8], data: &[u8]) -> Option<Vec<u8>> {
    match (provider, secret.len()) {
        (Provider::AesCbc, 16) => blocks_of_cbc::<Aes128>(secret, data),
        (Provider::AesCbc, 24) => blocks_of_cbc::<Aes192>(secret, data),
        (Provider::AesCbc, _) => blocks_of_cbc::<Aes256>(secret, data),
        (Provider::AesGcm, 16) => stream_of_gcm::<Aes128>(secret, data),
        (Provider::AesGcm, 24) => stream_of_gcm::<Aes192>(secret, data),
        (Provider::AesGcm, _) => stream_of_gcm::<Aes256>(secret, data),
        (Provider::SecretBox, _) => {
            let (nonce, sealed) = data.split_at_checked(BOX_NONCE)?;
            let mut text = sealed.get(TAG..)?.to_vec();
            let mut stream = XSalsa20::new_from_slices(secret, nonce).ok()?;
            stream.try_seek(32).ok()?; // what comes before has made the tag
            stream.try_apply_keystream(&mut text).ok()?;
            Some(text)
        }
    }
}

/// The nonce for a text at a key of etcd: nobody can foresee it without the secret, and different
/// texts get different ones.
fn nonce(secret: &[u8], etcd_key: &[u8], text: &[u8]) -> Option<[u8; 32]> {
    let len = (etcd_key.len() as u64).to_le_bytes();
    mac(secret, &[b"boltfs nonce", &len, etcd_key, text])
}

/// A secret for another purpose than values, which does not tell `secret`.
pub fn derived(secret: &[u8], purpose: &[u8]) -> Option<[u8; 32]> {
    mac(secret, &[b"boltfs secret", purpose])
}

fn mac(secret: &[u8], parts: &[&[u8]]) -> Option<[u8; 32]> {
    let mut mac = <Hmac<Sha256> as Mac>::new_from_slice(secret).ok()?;
    parts.iter().for_each(|part| mac.update(part));
    Some(mac.finalize().into_bytes().into())
}

fn decrypt_cbc<C>(secret: &[u8], data: &[u8]) -> Option<Vec<u8>>
where
    C: BlockDecryptMut + BlockCipher + KeyInit,
    cbc::Decryptor<C>: KeyIvInit,
{
    let (iv, sealed) = data.split_at_checked(BLOCK)?;
    let cipher = cbc::Decryptor::<C>::new_from_slices(secret, iv).ok()?;
    cipher.decrypt_padded_vec_mut::<Pkcs7>(sealed).ok()
}

fn encrypt_cbc<C>(secret: &[u8], nonce: &[u8], text: &[u8]) -> Option<Vec<u8>>
where
    C: BlockEncryptMut + BlockCipher + KeyInit,
    cbc::Encryptor<C>: KeyIvInit,
{
    let iv = nonce.get(..BLOCK)?;
    let cipher = cbc::Encryptor::<C>::new_from_slices(secret, iv).ok()?;
    Some([iv, &cipher.encrypt_padded_vec_mut::<Pkcs7>(text)].concat())
}

fn decrypt_gcm<C>(secret: &[u8], etcd_key: &[u8], data: &[u8]) -> Option<Vec<u8>>
where
    C: BlockCipher<BlockSize = U16> + BlockEncrypt + KeyInit,
{
    let (nonce, msg) = data.split_at_checked(GCM_NONCE)?;
    let cipher = AesGcm::<C, U12>::new_from_slice(secret).ok()?;
    let payload = Payload { msg, aad: etcd_key };
    cipher.decrypt(Nonce::from_slice(nonce), payload).ok()
}

fn encrypt_gcm<C>(secret: &[u8], nonce: &[u8], etcd_key: &[u8], text: &[u8]) -> Option<Vec<u8>>
where
    C: BlockCipher<BlockSize = U16> + BlockEncrypt + KeyInit,
{
    let nonce = nonce.get(..GCM_NONCE)?;
    let cipher = AesGcm::<C, U12>::new_from_slice(secret).ok()?;
    let (msg, aad) = (text, etcd_key);
    let sealed = cipher.encrypt(Nonce::from_slice(nonce), Payload { msg, aad });
    Some([nonce, &sealed.ok()?].concat())
}

fn blocks_of_cbc<C>(secret: &[u8], data: &[u8]) -> Option<Vec<u8>>
where
    C: BlockDecryptMut + BlockCipher + KeyInit,
    cbc::Decryptor<C>: KeyIvInit,
{
    let (iv, sealed) = data.split_at_checked(BLOCK)?;
    let whole = sealed.get(..sealed.len() - sealed.len() % BLOCK)?;
    let cipher = cbc::Decryptor::<C>::new_from_slices(secret, iv).ok()?;
    cipher.decrypt_padded_vec_mut::<NoPadding>(whole).ok()
}

fn stream_of_gcm<C>(secret: &[u8], data: &[u8]) -> Option<Vec<u8>>
where
    C: BlockCipher<BlockSize = U16> + BlockEncrypt + KeyInit,
    ctr::Ctr32BE<C>: KeyIvInit + StreamCipher,
{
    let (nonce, sealed) = data.split_at_checked(GCM_NONCE)?;
    // The first block of the stream is for the tag.
    let block = [nonce, &[0, 0, 0, 2]].concat();
    let mut text = sealed.get(..sealed.len().checked_sub(TAG)?)?.to_vec();
    let mut stream = ctr::Ctr32BE::<C>::new_from_slices(secret, &block).ok()?;
    stream.try_apply_keystream(&mut text).ok()?;
    Some(text)
}
