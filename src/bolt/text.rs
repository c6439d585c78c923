//! Rendering of keys as text. Most keys are text, and many others are text except for a few bytes.

/// Returns the number of leading bytes to escape so that the key is not mistaken for a special
/// directory name or for hex.
pub fn escaped_head(key: &[u8]) -> usize {
    match key {
        b".." => 2,
        b"." | [b'0', b'x', ..] => 1,
        _ => 0,
    }
}

/// Returns true if the whole key is text.
pub fn is_text(key: &[u8]) -> bool {
    // The loop is branchless. The only control characters outside ASCII are C1: 0xC2 followed by a
    // byte below 0xA0.
    let mut has_control = false;
    let mut previous = 0;
    for &b in key {
        has_control |= (b < 0x20) | (b == 0x7f) | ((previous == 0xc2) & (b < 0xa0));
        previous = b;
    }
    !has_control && !key.is_empty() && std::str::from_utf8(key).is_ok()
}

/// Returns true if at least three quarters of the key's bytes are text. Keys with the length of an
/// integer or ID never qualify: some would look like text by chance, next to others in hex.
pub fn is_mostly_text(key: &[u8]) -> bool {
    if matches!(key.len(), 0..=4 | 8 | 12 | 16) {
        return false;
    }
    let characters = key.utf8_chunks().flat_map(|chunk| chunk.valid().chars());
    let text_bytes: usize = characters.filter(|c| !c.is_control()).map(char::len_utf8).sum();
    text_bytes > 0 && text_bytes >= key.len() - key.len() / 4
}

/// Appends a key, escaping its first `head` bytes, bytes that are always escaped, and non-text
/// bytes. Writes at most `max_len` bytes and never splits a character or an escape. Returns true if
/// the whole key fit.
pub fn push_escaped(out: &mut Vec<u8>, key: &[u8], head: usize, max_len: usize) -> bool {
    let end = out.len().saturating_add(max_len);
    let mut at = 0;
    for chunk in key.utf8_chunks() {
        for c in chunk.valid().chars() {
            let is_escaped = at < head || c == '/' || c == '%' || c.is_control();
            let push = if is_escaped { push_escapes } else { push_plain };
            if !push(out, c.encode_utf8(&mut [0; 4]).as_bytes(), end) {
                return false;
            }
            at += c.len_utf8();
        }
        if !push_escapes(out, chunk.invalid(), end) {
            return false;
        }
        at += chunk.invalid().len();
    }
    true
}

/// Appends `bytes`, unless `out` would grow past `end`. Returns true if they fit.
fn push_plain(out: &mut Vec<u8>, bytes: &[u8], end: usize) -> bool {
    let fits = out.len() + bytes.len() <= end;
    if fits {
        out.extend_from_slice(bytes);
    }
    fits
}

/// Appends `%XX` for each of `bytes`, as many as fit before `end`. Returns true if all fit.
fn push_escapes(out: &mut Vec<u8>, bytes: &[u8], end: usize) -> bool {
    let digit = |nibble: u8| b"0123456789ABCDEF"[usize::from(nibble)];
    bytes.iter().all(|&b| push_plain(out, &[b'%', digit(b >> 4), digit(b & 15)], end))
}
