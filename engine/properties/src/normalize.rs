//! Lenient handling of user-supplied text and paths: encoding detection, line endings and `~`
//! expansion.

use std::path::{Path, PathBuf};

/// Expands a leading `~` in `path` to `$HOME`, as a shell does.
///
/// A path that exists literally is left unchanged, because release 0.2.0 stored data in a directory
/// named `~`.
#[must_use]
pub fn with_home(path: &Path) -> PathBuf {
    let home = std::env::var_os("HOME").filter(|home| !home.is_empty());
    match (path.strip_prefix("~"), home) {
        (Ok(rest), Some(home)) if !path.exists() => Path::new(&home).join(rest),
        _ => path.to_owned(),
    }
}

/// Decodes UTF-8, Latin-1, or UTF-16 with a byte-order mark, and normalizes line endings to LF.
#[must_use]
pub fn text_of(bytes: &[u8]) -> String {
    let text = decode_text(bytes);
    // Otherwise CR-terminated lines would form a single line, which one comment could hide.
    if text.contains('\r') {
        text.replace("\r\n", "\n").replace('\r', "\n")
    } else {
        text
    }
}

fn decode_text(bytes: &[u8]) -> String {
    let units = |bytes: &[u8], unit: fn([u8; 2]) -> u16| {
        let units: Vec<u16> = bytes.as_chunks().0.iter().copied().map(unit).collect();
        String::from_utf16_lossy(&units)
    };
    match bytes {
        [0xff, 0xfe, rest @ ..] => units(rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => units(rest, u16::from_be_bytes),
        _ => {
            let bytes = bytes.strip_prefix(b"\xef\xbb\xbf").unwrap_or(bytes);
            match std::str::from_utf8(bytes) {
                Ok(text) => text.to_owned(),
                // Latin-1: each byte is a character.
                Err(_) => bytes.iter().map(|byte| char::from(*byte)).collect(),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_normalized_regardless_of_encoding_and_line_endings() {
        let utf16: Vec<u8> = "\u{feff}Jürgen"
            .encode_utf16()
            .flat_map(u16::to_le_bytes)
            .collect();
        let saved: [&[u8]; 4] = [
            "Jürgen".as_bytes(),
            "\u{feff}Jürgen".as_bytes(),
            b"J\xfcrgen",
            &utf16,
        ];
        for bytes in saved {
            assert_eq!(text_of(bytes), "Jürgen");
        }
        assert_eq!(text_of(b"# a\rb\r\nc\n"), "# a\nb\nc\n");
    }
}
