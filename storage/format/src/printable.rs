//! Tells whether a key or a value can be printed as it is.

/// Returns `bytes` as text if they are UTF-8 without control characters.
#[must_use]
pub fn printable_text(bytes: &[u8]) -> Option<&str> {
    let text = str::from_utf8(bytes).ok()?;
    // Without an early exit, the compiler checks many bytes at once.
    let is_plain_ascii = (bytes.iter()).fold(true, |all, byte| all & matches!(byte, b' '..=b'~'));
    (is_plain_ascii || !text.contains(char::is_control)).then_some(text)
}
