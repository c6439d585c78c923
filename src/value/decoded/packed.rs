//! Decompresses gzip, zlib, zstd and snappy values, and recognizes Vault's ciphertexts.

use std::io::Read;

use flate2::bufread::{DeflateDecoder, GzDecoder, ZlibDecoder};
use ruzstd::decoding::StreamingDecoder;

/// The limit for the decompressed size, in bytes.
const MAX_SIZE: usize = 4 << 20;

/// Returns the name of the compression format and the decompressed content.
pub(in crate::value) fn decompress(value: &[u8]) -> Option<(&'static str, Vec<u8>)> {
    match value {
        [0x1f, 0x8b, 8, ..] => decompress_gzip(value).map(|content| ("gzip", content)),
        [0x78, 0x01 | 0x5e | 0x9c | 0xda, ..] => {
            read_limited(ZlibDecoder::new(value)).map(|content| ("zlib", content))
        }
        [0x28, 0xb5, 0x2f, 0xfd, ..] => decompress_zstd(value).map(|content| ("zstd", content)),
        [0xff, 6, 0, 0, b's', b'N', b'a', b'P', b'p', b'Y', ..] => {
            let decoder = snap::read::FrameDecoder::new(value);
            read_limited(decoder).map(|content| ("snappy", content))
        }
        _ => decompress_snappy(value).map(|content| ("snappy", content)),
    }
}

fn read_limited(decoder: impl Read) -> Option<Vec<u8>> {
    let mut content = Vec::new();
    let limit = MAX_SIZE as u64 + 1;
    decoder.take(limit).read_to_end(&mut content).ok()?;
    (content.len() <= MAX_SIZE).then_some(content)
}

/// Decompresses the data after a gzip header. The checksum is ignored: the content of a damaged
/// value is still of use.
fn decompress_gzip(value: &[u8]) -> Option<Vec<u8>> {
    let gzip = GzDecoder::new(value);
    gzip.header()?;
    read_limited(DeflateDecoder::new(gzip.into_inner()))
}

fn decompress_zstd(value: &[u8]) -> Option<Vec<u8>> {
    let decoder = StreamingDecoder::new_with_max_window_size(value, MAX_SIZE as u64).ok()?;
    read_limited(decoder)
}

/// Decompresses raw snappy. It has no magic number, so a value counts as snappy only if it
/// decompresses to more bytes than it has.
fn decompress_snappy(value: &[u8]) -> Option<Vec<u8>> {
    /// One element of snappy yields at most this many bytes for each of its own.
    const MAX_RATIO: usize = 64;
    let len = snap::raw::decompress_len(value).ok()?;
    let is_likely = len > value.len() && len <= MAX_SIZE && len / MAX_RATIO <= value.len();
    if !is_likely {
        return None;
    }
    snap::raw::Decoder::new().decompress_vec(value).ok()
}

/// Returns the key term of a Vault ciphertext. The layout (Vault's `barrier_aes_gcm.go`) is: key
/// term (u32, big-endian), version, 12-byte nonce, ciphertext, 16-byte tag.
pub(in crate::value) fn vault_key(value: &[u8]) -> Option<u32> {
    const OVERHEAD_LEN: usize = 4 + 1 + 12 + 16;
    /// Keys are rotated a few times a year, so the term is small.
    const MAX_TERM: u32 = 10_000;
    let (term, rest) = value.split_first_chunk()?;
    let term = u32::from_be_bytes(*term);
    let has_known_version = matches!(rest.first(), Some(1 | 2));
    let is_likely = has_known_version && value.len() > OVERHEAD_LEN;
    (is_likely && (1..MAX_TERM).contains(&term)).then_some(term)
}
