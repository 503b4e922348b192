//! Decodes the text files that people edit.
//!
//! A file is UTF-8, unless a byte-order mark says that it is UTF-16. No other encoding is guessed,
//! because a wrong guess would silently change a name or a password. Bytes that cannot be decoded
//! are therefore an error in a value. In a comment they are harmless.

/// A value that cannot be decoded. The message never shows the value, which may be a secret.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EncodingError {
    /// The value has a byte that is invalid in the file's encoding.
    #[error("the line has a byte that is not valid UTF-8. Save the file as UTF-8")]
    InvalidByte {
        /// The 1-based number of the line on which the value starts.
        line: usize,
    },
    /// The value has a NUL character.
    #[error(
        "the line has a NUL byte, as in UTF-16 without a byte-order mark. Save the file as UTF-8"
    )]
    NulByte {
        /// The 1-based number of the line on which the value starts.
        line: usize,
    },
}

impl EncodingError {
    /// Returns the 1-based line number of the error.
    #[must_use]
    pub fn line(&self) -> usize {
        let (Self::InvalidByte { line } | Self::NulByte { line }) = self;
        *line
    }
}

/// Decodes the bytes of a text file. `values` returns the parts of a text that are not comments,
/// each with its line number.
///
/// # Errors
/// Fails if one of these parts has an invalid byte or a NUL character.
pub fn decode_text(
    bytes: &[u8],
    values: impl FnOnce(&str) -> Vec<(usize, String)>,
) -> Result<String, EncodingError> {
    let (text, _, has_invalid_bytes) = encoding_rs::UTF_8.decode(bytes);
    for (line, value) in values(&text) {
        if value.contains('\0') {
            return Err(EncodingError::NulByte { line });
        }
        // A valid file may contain this character too, for example in a stored user name.
        if has_invalid_bytes && value.contains(char::REPLACEMENT_CHARACTER) {
            return Err(EncodingError::InvalidByte { line });
        }
    }
    Ok(text.into_owned())
}

/// Decodes a PEM file, whose text outside of the blocks is a comment.
///
/// # Errors
/// Fails if the first line of a block cannot be decoded. Damage inside of a block is left to the
/// PEM parser.
pub fn decode_pem(bytes: &[u8]) -> Result<String, EncodingError> {
    let block_starts = |text: &str| {
        let text = with_lf_line_endings(text);
        let lines = (1..).zip(text.lines().map(str::to_owned));
        lines
            .filter(|(_, line)| line.replace('\0', "").starts_with("-----BEGIN "))
            .collect()
    };
    decode_text(bytes, block_starts).map(|text| with_lf_line_endings(&text))
}

/// Replaces the line endings CRLF and CR with LF. Lines that end in CR would otherwise form a
/// single line, which one comment could hide.
#[must_use]
pub fn with_lf_line_endings(text: &str) -> String {
    text.replace("\r\n", "\n").replace('\r', "\n")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{PropertiesError, decode_properties};

    fn utf16(text: &str, to_bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(to_bytes).collect()
    }

    fn refusal(bytes: &[u8]) -> EncodingError {
        match decode_properties(bytes) {
            Err(PropertiesError::Encoding(error)) => error,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn text_is_the_same_in_utf8_and_marked_utf16_with_any_line_ending() {
        let marked = "\u{feff}# a\rname=Jürgen\r\nb\n";
        for bytes in [
            marked.as_bytes()[3..].to_vec(),
            marked.as_bytes().to_vec(),
            utf16(marked, u16::to_le_bytes),
            utf16(marked, u16::to_be_bytes),
        ] {
            assert_eq!(decode_properties(&bytes).unwrap(), "# a\nname=Jürgen\nb\n");
        }
    }

    #[test]
    fn invalid_byte_in_a_comment_leaves_the_values_intact() {
        let text = decode_properties(b"# J\xfcrgen\n! \xe9\nname=J\xc3\xbcrgen").unwrap();
        assert!(text.ends_with("\nname=Jürgen"), "{text}");
    }

    #[test]
    fn invalid_byte_in_a_key_or_value_is_refused_with_its_line() {
        let lines: [&[u8]; 3] = [b"a=\xfc", b"\xfc=a", b"a=b\\\n#\xfc"];
        for line in lines {
            let bytes = [b"# one\r", line].concat();
            assert_eq!(refusal(&bytes), EncodingError::InvalidByte { line: 2 });
        }
    }

    #[test]
    fn replacement_character_in_a_valid_file_is_kept() {
        assert_eq!(
            decode_properties("a=\u{fffd}".as_bytes()).unwrap(),
            "a=\u{fffd}"
        );
    }

    #[test]
    fn utf16_without_a_mark_is_refused_with_that_cause() {
        for to_bytes in [u16::to_le_bytes, u16::to_be_bytes] {
            for text in ["a=ü", "# comment\r\na=b"] {
                let error = refusal(&utf16(text, to_bytes));
                assert!(error.to_string().contains("UTF-16"), "{error}");
            }
            let error = decode_pem(&utf16("-----BEGIN A-----\n", to_bytes));
            assert_eq!(error, Err(EncodingError::NulByte { line: 1 }));
        }
    }

    #[test]
    fn pem_file_may_have_any_bytes_outside_of_its_blocks() {
        let text = decode_pem(b"J\xfcrgen\r\n-----BEGIN A-----\r\n-----END A-----\0").unwrap();
        assert!(
            text.contains("\n-----BEGIN A-----\n-----END A-----"),
            "{text}"
        );
    }
}
