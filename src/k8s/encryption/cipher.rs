//! The ciphers of kube-apiserver, and the data that follows the key name in a stored value.
//!
//! | provider | data |
//! | --- | --- |
//! | aescbc | IV (16 bytes), AES-CBC ciphertext with PKCS#7 padding; not authenticated |
//! | aesgcm | nonce (12), ciphertext, tag (16); the etcd key is the associated data |
//! | secretbox | nonce (24), tag (16), ciphertext |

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

const BLOCK_LEN: usize = 16;
const GCM_NONCE_LEN: usize = 12;
const SECRETBOX_NONCE_LEN: usize = 24;
const TAG_LEN: usize = 16;

/// An encryption provider whose keys are in the key file.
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
    /// All providers.
    pub const ALL: [Provider; 3] = [Provider::AesCbc, Provider::AesGcm, Provider::SecretBox];

    /// Returns the name that values and key files use.
    pub fn name(self) -> &'static str {
        match self {
            Provider::AesCbc => "aescbc",
            Provider::AesGcm => "aesgcm",
            Provider::SecretBox => "secretbox",
        }
    }

    /// Returns the valid lengths of a secret, in bytes.
    pub fn secret_lengths(self) -> &'static [usize] {
        match self {
            Provider::AesCbc | Provider::AesGcm => &[16, 24, 32],
            Provider::SecretBox => &[32],
        }
    }

    /// Returns the length in bytes of the shortest data that holds any plaintext.
    pub fn min_data_len(self) -> usize {
        match self {
            Provider::AesCbc => 2 * BLOCK_LEN,
            Provider::AesGcm => GCM_NONCE_LEN + TAG_LEN + 1,
            Provider::SecretBox => SECRETBOX_NONCE_LEN + TAG_LEN + 1,
        }
    }
}

/// Decrypts `data`, which was stored at `etcd_key`. Returns `None` if it was encrypted with another
/// secret or is damaged; for aesgcm, also if it was encrypted for another etcd key.
pub fn decrypt(provider: Provider, secret: &[u8], etcd_key: &[u8], data: &[u8]) -> Option<Vec<u8>> {
    match (provider, secret.len()) {
        (Provider::AesCbc, 16) => decrypt_cbc::<Aes128>(secret, data),
        (Provider::AesCbc, 24) => decrypt_cbc::<Aes192>(secret, data),
        (Provider::AesCbc, _) => decrypt_cbc::<Aes256>(secret, data),
        (Provider::AesGcm, 16) => decrypt_gcm::<Aes128>(secret, etcd_key, data),
        (Provider::AesGcm, 24) => decrypt_gcm::<Aes192>(secret, etcd_key, data),
        (Provider::AesGcm, _) => decrypt_gcm::<Aes256>(secret, etcd_key, data),
        (Provider::SecretBox, _) => {
            let (nonce, ciphertext) = data.split_at_checked(SECRETBOX_NONCE_LEN)?;
            let cipher = XSalsa20Poly1305::new_from_slice(secret).ok()?;
            cipher.decrypt(nonce.into(), ciphertext).ok()
        }
    }
}

/// Encrypts `plaintext` for `etcd_key`, deterministically. Returns `None` only if the secret has an
/// invalid length.
pub fn encrypt(
    provider: Provider,
    secret: &[u8],
    etcd_key: &[u8],
    plaintext: &[u8],
) -> Option<Vec<u8>> {
    let nonce = derive_nonce(secret, etcd_key, plaintext)?;
    match (provider, secret.len()) {
        (Provider::AesCbc, 16) => encrypt_cbc::<Aes128>(secret, &nonce, plaintext),
        (Provider::AesCbc, 24) => encrypt_cbc::<Aes192>(secret, &nonce, plaintext),
        (Provider::AesCbc, _) => encrypt_cbc::<Aes256>(secret, &nonce, plaintext),
        (Provider::AesGcm, 16) => encrypt_gcm::<Aes128>(secret, &nonce, etcd_key, plaintext),
        (Provider::AesGcm, 24) => encrypt_gcm::<Aes192>(secret, &nonce, etcd_key, plaintext),
        (Provider::AesGcm, _) => encrypt_gcm::<Aes256>(secret, &nonce, etcd_key, plaintext),
        (Provider::SecretBox, _) => {
            let nonce = nonce.get(..SECRETBOX_NONCE_LEN)?;
            let cipher = XSalsa20Poly1305::new_from_slice(secret).ok()?;
            let ciphertext = cipher.encrypt(nonce.into(), plaintext).ok()?;
            Some([nonce, &ciphertext].concat())
        }
    }
}

/// Decrypts as much of `data` as there is, without checking its tag or padding. For aescbc, only
/// whole blocks are decrypted.
pub fn decrypt_unverified(provider: Provider, secret: &[u8], data: &[u8]) -> Option<Vec<u8>> {
    match (provider, secret.len()) {
        (Provider::AesCbc, 16) => decrypt_cbc_unverified::<Aes128>(secret, data),
        (Provider::AesCbc, 24) => decrypt_cbc_unverified::<Aes192>(secret, data),
        (Provider::AesCbc, _) => decrypt_cbc_unverified::<Aes256>(secret, data),
        (Provider::AesGcm, 16) => decrypt_gcm_unverified::<Aes128>(secret, data),
        (Provider::AesGcm, 24) => decrypt_gcm_unverified::<Aes192>(secret, data),
        (Provider::AesGcm, _) => decrypt_gcm_unverified::<Aes256>(secret, data),
        (Provider::SecretBox, _) => {
            let (nonce, ciphertext) = data.split_at_checked(SECRETBOX_NONCE_LEN)?;
            let mut plaintext = ciphertext.get(TAG_LEN..)?.to_vec();
            let mut stream = XSalsa20::new_from_slices(secret, nonce).ok()?;
            stream.try_seek(32).ok()?; // the first 32 bytes are the Poly1305 key
            stream.try_apply_keystream(&mut plaintext).ok()?;
            Some(plaintext)
        }
    }
}

/// Derives the nonce from the plaintext and the etcd key. The nonce is unpredictable without the
/// secret, and differs for different plaintexts.
fn derive_nonce(secret: &[u8], etcd_key: &[u8], plaintext: &[u8]) -> Option<[u8; 32]> {
    let len = (etcd_key.len() as u64).to_le_bytes();
    mac(secret, &[b"boltfs nonce", &len, etcd_key, plaintext])
}

/// Derives a secret for another purpose. The result does not reveal `secret`.
pub fn derive_secret(secret: &[u8], purpose: &[u8]) -> Option<[u8; 32]> {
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
    let (iv, ciphertext) = data.split_at_checked(BLOCK_LEN)?;
    let cipher = cbc::Decryptor::<C>::new_from_slices(secret, iv).ok()?;
    cipher.decrypt_padded_vec_mut::<Pkcs7>(ciphertext).ok()
}

fn encrypt_cbc<C>(secret: &[u8], nonce: &[u8], plaintext: &[u8]) -> Option<Vec<u8>>
where
    C: BlockEncryptMut + BlockCipher + KeyInit,
    cbc::Encryptor<C>: KeyIvInit,
{
    let iv = nonce.get(..BLOCK_LEN)?;
    let cipher = cbc::Encryptor::<C>::new_from_slices(secret, iv).ok()?;
    Some([iv, &cipher.encrypt_padded_vec_mut::<Pkcs7>(plaintext)].concat())
}

fn decrypt_gcm<C>(secret: &[u8], etcd_key: &[u8], data: &[u8]) -> Option<Vec<u8>>
where
    C: BlockCipher<BlockSize = U16> + BlockEncrypt + KeyInit,
{
    let (nonce, msg) = data.split_at_checked(GCM_NONCE_LEN)?;
    let cipher = AesGcm::<C, U12>::new_from_slice(secret).ok()?;
    let payload = Payload { msg, aad: etcd_key };
    cipher.decrypt(Nonce::from_slice(nonce), payload).ok()
}

fn encrypt_gcm<C>(secret: &[u8], nonce: &[u8], etcd_key: &[u8], plaintext: &[u8]) -> Option<Vec<u8>>
where
    C: BlockCipher<BlockSize = U16> + BlockEncrypt + KeyInit,
{
    let nonce = nonce.get(..GCM_NONCE_LEN)?;
    let cipher = AesGcm::<C, U12>::new_from_slice(secret).ok()?;
    let payload = Payload { msg: plaintext, aad: etcd_key };
    let ciphertext = cipher.encrypt(Nonce::from_slice(nonce), payload).ok()?;
    Some([nonce, &ciphertext].concat())
}

fn decrypt_cbc_unverified<C>(secret: &[u8], data: &[u8]) -> Option<Vec<u8>>
where
    C: BlockDecryptMut + BlockCipher + KeyInit,
    cbc::Decryptor<C>: KeyIvInit,
{
    let (iv, ciphertext) = data.split_at_checked(BLOCK_LEN)?;
    let whole = ciphertext.get(..ciphertext.len() - ciphertext.len() % BLOCK_LEN)?;
    let cipher = cbc::Decryptor::<C>::new_from_slices(secret, iv).ok()?;
    cipher.decrypt_padded_vec_mut::<NoPadding>(whole).ok()
}

fn decrypt_gcm_unverified<C>(secret: &[u8], data: &[u8]) -> Option<Vec<u8>>
where
    C: BlockCipher<BlockSize = U16> + BlockEncrypt + KeyInit,
    ctr::Ctr32BE<C>: KeyIvInit + StreamCipher,
{
    let (nonce, ciphertext) = data.split_at_checked(GCM_NONCE_LEN)?;
    // Counter block 1 is reserved for the tag.
    let block = [nonce, &[0, 0, 0, 2]].concat();
    let len = ciphertext.len().checked_sub(TAG_LEN)?;
    let mut plaintext = ciphertext.get(..len)?.to_vec();
    let mut stream = ctr::Ctr32BE::<C>::new_from_slices(secret, &block).ok()?;
    stream.try_apply_keystream(&mut plaintext).ok()?;
    Some(plaintext)
}
