//! A parser and writer for Java's `.properties` format, which is used by configuration files and
//! `meta.properties`.
//!
//! This crate is internal to Quorate, and its API may change in any release.
//!
//! The parser accepts the syntax of `java.util.Properties.load`: comments, line continuations,
//! escapes, and `=`, `:` or whitespace as the separator. The writer matches `store`. The crate does
//! not know which keys exist.
//!
//! There are two deliberate differences from Java. The text is UTF-8, and a duplicate key is an
//! error, because with "last one wins" an operator could read one line while the node uses another.
//!
//! The crate also has [`decode_text`], which decodes every kind of text file that people edit.
#![forbid(unsafe_code)]

mod home;
mod text;

pub use home::with_home;
pub use text::{EncodingError, decode_pem, decode_text, with_lf_line_endings};

use std::collections::BTreeMap;
use std::fmt::Write as _;

/// A key-value pair from a properties file, with its line number.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Property {
    /// The property's key, with escape sequences decoded.
    pub key: String,
    /// The property's value, with escape sequences decoded. Trailing whitespace is preserved, as in
    /// Java.
    pub value: String,
    /// The 1-based number of the line on which the property starts.
    pub line: usize,
}

/// A syntax error in a properties file.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PropertiesError {
    /// A key or a value cannot be decoded.
    #[error(transparent)]
    Encoding(#[from] EncodingError),
    /// A `\u` escape lacks four hexadecimal digits or is an unpaired surrogate.
    #[error("\\u needs four hexadecimal digits of a Unicode character")]
    BadUnicodeEscape {
        /// The line on which the invalid property starts.
        line: usize,
    },
    /// A line with a value but no key.
    #[error("the line has a value but no key")]
    EmptyKey {
        /// The number of the line that has no key.
        line: usize,
    },
    /// A key is defined more than once.
    #[error("{key} is already set on line {first_line}. Remove one of the lines")]
    DuplicateKey {
        /// The duplicated key.
        key: String,
        /// The line of the key's earlier definition.
        first_line: usize,
        /// The line of the key's repeated definition.
        line: usize,
    },
}

impl PropertiesError {
    /// Returns the 1-based line number of the error.
    #[must_use]
    pub fn line(&self) -> usize {
        match self {
            Self::Encoding(error) => error.line(),
            Self::BadUnicodeEscape { line }
            | Self::EmptyKey { line }
            | Self::DuplicateKey { line, .. } => *line,
        }
    }
}

/// Decodes the bytes of a properties file. The lines of the result end in LF.
///
/// # Errors
/// Fails if a key or a value cannot be decoded.
pub fn decode_properties(bytes: &[u8]) -> Result<String, PropertiesError> {
    Ok(with_lf_line_endings(&decode_text(bytes, logical_lines)?))
}

/// Parses all properties in `text`, in file order.
///
/// # Errors
/// Returns the first syntax error. No input causes a panic.
pub fn parse(text: &str) -> Result<Vec<Property>, PropertiesError> {
    entries(text).collect()
}

/// Returns an iterator over the properties and syntax errors in `text`. Parsing continues after an
/// error.
pub fn entries(text: &str) -> impl Iterator<Item = Result<Property, PropertiesError>> {
    let mut seen: BTreeMap<String, usize> = BTreeMap::new();
    logical_lines(text).into_iter().map(move |(line, logical)| {
        let property = parse_entry(line, &logical)?;
        if let Some(first_line) = seen.insert(property.key.clone(), line) {
            let key = property.key;
            return Err(PropertiesError::DuplicateKey {
                key,
                first_line,
                line,
            });
        }
        Ok(property)
    })
}

/// Serializes `comments` and then `entries`, one per line, in a form that both [`parse`] and Java
/// can read.
#[must_use]
pub fn write(comments: &[&str], entries: &[(&str, &str)]) -> String {
    let mut text = String::new();
    for comment in comments {
        text.push('#');
        text.push_str(comment);
        text.push('\n');
    }
    for (key, value) in entries {
        escape(key, true, &mut text);
        text.push('=');
        escape(value, false, &mut text);
        text.push('\n');
    }
    text
}

/// Splits `text` into numbered logical lines, joining continuations and skipping blank lines and
/// comments.
fn logical_lines(text: &str) -> Vec<(usize, String)> {
    let text = with_lf_line_endings(text);
    let mut lines = Vec::new();
    let mut open: Option<(usize, String)> = None;
    for (index, natural) in text.split('\n').enumerate() {
        let content = natural.trim_start_matches(is_blank);
        let (line, mut logical) = match open.take() {
            Some(open) => open,
            None if content.is_empty() || content.starts_with(['#', '!']) => continue,
            None => (index + 1, String::new()),
        };
        if let Some(head) = strip_continuation(content) {
            logical.push_str(head);
            open = Some((line, logical));
        } else {
            logical.push_str(content);
            lines.push((line, logical));
        }
    }
    lines.extend(open.filter(|(_, logical)| !logical.is_empty()));
    lines
}

/// Strips the line continuation backslash. Returns `None` if the line does not end with an
/// unescaped backslash.
fn strip_continuation(content: &str) -> Option<&str> {
    let backslashes = content.len() - content.trim_end_matches('\\').len();
    (backslashes % 2 == 1).then(|| &content[..content.len() - 1])
}

fn is_blank(c: char) -> bool {
    matches!(c, ' ' | '\t' | '\u{c}')
}

/// Splits a logical line into key and value at the first unescaped separator, which is whitespace,
/// or `=` or `:` with optional surrounding whitespace.
fn parse_entry(line: usize, logical: &str) -> Result<Property, PropertiesError> {
    let key_end = find_key_end(logical);
    let rest = logical[key_end..].trim_start_matches(is_blank);
    let rest = rest.strip_prefix(['=', ':']).unwrap_or(rest);
    let key = unescape(line, &logical[..key_end])?;
    if key.is_empty() {
        return Err(PropertiesError::EmptyKey { line });
    }
    let value = unescape(line, rest.trim_start_matches(is_blank))?;
    Ok(Property { key, value, line })
}

fn find_key_end(logical: &str) -> usize {
    let mut escaped = false;
    for (at, c) in logical.char_indices() {
        if !escaped && (is_blank(c) || c == '=' || c == ':') {
            return at;
        }
        escaped = c == '\\' && !escaped;
    }
    logical.len()
}

fn unescape(line: usize, raw: &str) -> Result<String, PropertiesError> {
    let mut text = String::with_capacity(raw.len());
    let mut rest = raw;
    while let Some(at) = rest.find('\\') {
        text.push_str(&rest[..at]);
        rest = &rest[at + 1..];
        let Some(c) = rest.chars().next() else { break };
        rest = &rest[c.len_utf8()..];
        match c {
            't' => text.push('\t'),
            'n' => text.push('\n'),
            'r' => text.push('\r'),
            'f' => text.push('\u{c}'),
            'u' => {
                let (c, after) =
                    parse_unicode_escape(rest).ok_or(PropertiesError::BadUnicodeEscape { line })?;
                text.push(c);
                rest = after;
            }
            other => text.push(other),
        }
    }
    text.push_str(rest);
    Ok(text)
}

/// Decodes the four hex digits (or `hhhh\uhhhh` for a surrogate pair) at the start of `text`.
/// Returns the character and the remaining text.
fn parse_unicode_escape(text: &str) -> Option<(char, &str)> {
    let (unit, rest) = parse_hex_code_unit(text)?;
    if let Some(c) = char::from_u32(unit) {
        return Some((c, rest));
    }
    let (low, after) = parse_hex_code_unit(rest.strip_prefix("\\u")?)?;
    let units = [u16::try_from(unit).ok()?, u16::try_from(low).ok()?];
    let c = char::decode_utf16(units).next()?.ok()?;
    Some((c, after))
}

fn parse_hex_code_unit(text: &str) -> Option<(u32, &str)> {
    let digits = text.get(..4)?;
    if !digits.bytes().all(|b| b.is_ascii_hexdigit()) {
        return None;
    }
    Some((u32::from_str_radix(digits, 16).ok()?, &text[4..]))
}

/// Escapes `text` like `java.util.Properties.store`. All spaces are escaped in keys, but only a
/// leading space in values.
fn escape(text: &str, is_key: bool, out: &mut String) {
    for (at, c) in text.char_indices() {
        match c {
            ' ' if is_key || at == 0 => out.push_str("\\ "),
            '\t' => out.push_str("\\t"),
            '\n' => out.push_str("\\n"),
            '\r' => out.push_str("\\r"),
            '\u{c}' => out.push_str("\\f"),
            '=' | ':' | '#' | '!' | '\\' => {
                out.push('\\');
                out.push(c);
            }
            ' '..='~' => out.push(c),
            other => {
                for unit in other.encode_utf16(&mut [0; 2]) {
                    write!(out, "\\u{unit:04X}").expect("a String takes everything");
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pairs(text: &str) -> Vec<(String, String, usize)> {
        let entry = |p: Property| (p.key, p.value, p.line);
        parse(text).unwrap().into_iter().map(entry).collect()
    }

    fn parse_single_entry(text: &str) -> (String, String) {
        let mut all = pairs(text);
        assert_eq!(all.len(), 1, "{all:?}");
        let (key, value, _) = all.remove(0);
        (key, value)
    }

    #[test]
    fn key_and_value_are_separated_by_equals_sign_colon_or_whitespace() {
        for text in [
            "a=b c",
            "a:b c",
            "a b c",
            "a\tb c",
            "  a \t=  b c",
            "a : b c",
        ] {
            assert_eq!(
                parse_single_entry(text),
                ("a".into(), "b c".into()),
                "{text:?}"
            );
        }
    }

    #[test]
    fn only_the_first_separator_splits_key_from_value() {
        assert_eq!(
            parse_single_entry("listeners=CONTROLLER://h:1"),
            ("listeners".into(), "CONTROLLER://h:1".into())
        );
        assert_eq!(parse_single_entry("a==b"), ("a".into(), "=b".into()));
        assert_eq!(parse_single_entry("a"), ("a".into(), String::new()));
    }

    #[test]
    fn line_numbers_include_comments_and_blank_lines() {
        let text = "# one\n\n  ! two=2\nkey=value\r\n\rlast:1";
        assert_eq!(
            pairs(text),
            [
                ("key".into(), "value".into(), 4),
                ("last".into(), "1".into(), 6)
            ]
        );
    }

    #[test]
    fn trailing_backslash_joins_the_next_line_and_strips_its_indent() {
        let text = "voters=1@a:1,\\\n    2@b:2,\\\n    3@c:3\nnext=1";
        assert_eq!(
            pairs(text),
            [
                ("voters".into(), "1@a:1,2@b:2,3@c:3".into(), 1),
                ("next".into(), "1".into(), 4)
            ]
        );
    }

    #[test]
    fn escaped_trailing_backslash_does_not_continue_the_line() {
        assert_eq!(
            pairs("path=c\\\\\nnext=1"),
            [
                ("path".into(), "c\\".into(), 1),
                ("next".into(), "1".into(), 2)
            ]
        );
    }

    #[test]
    fn continuation_line_starting_with_a_comment_marker_is_not_a_comment() {
        assert_eq!(parse_single_entry("a=1\\\n#2"), ("a".into(), "1#2".into()));
    }

    #[test]
    fn a_comment_cannot_be_continued() {
        assert_eq!(
            parse_single_entry("# comment \\\na=1"),
            ("a".into(), "1".into())
        );
    }

    #[test]
    fn escape_sequences_are_decoded() {
        assert_eq!(
            parse_single_entry("a\\ b\\=c=\\t\\u00e4\\z\\\\"),
            ("a b=c".into(), "\täz\\".into())
        );
        assert_eq!(
            parse_single_entry("a=\\uD83D\\uDE00"),
            ("a".into(), "😀".into())
        );
    }

    #[test]
    fn invalid_unicode_escape_error_reports_the_line_number() {
        for text in [
            "\na=\\u12",
            "\na=\\u12g4",
            "\na=\\uD83D",
            "\na=\\uD83Dx",
            "\na=\\u+123",
        ] {
            let fault = PropertiesError::BadUnicodeEscape { line: 2 };
            assert_eq!(parse(text), Err(fault), "{text:?}");
        }
    }

    #[test]
    fn duplicate_key_error_reports_both_line_numbers() {
        let fault = PropertiesError::DuplicateKey {
            key: "node.id".into(),
            first_line: 1,
            line: 3,
        };
        assert_eq!(parse("node.id=1\n\nnode.id: 1"), Err(fault));
    }

    #[test]
    fn a_value_without_key_is_an_error() {
        assert_eq!(parse(" = 5"), Err(PropertiesError::EmptyKey { line: 1 }));
    }

    #[test]
    fn written_properties_round_trip() {
        let entries = [
            ("plain", "value"),
            ("with space", " leading and trailing "),
            ("a=b:c#d!e\\", "x=y:z\t\n\r\u{c}ä😀"),
            ("empty", ""),
        ];
        let text = write(&["comment"], &entries);
        assert!(text.is_ascii());
        let read: Vec<_> = parse(&text).unwrap();
        let read: Vec<_> = read
            .iter()
            .map(|p| (p.key.as_str(), p.value.as_str()))
            .collect();
        assert_eq!(read, entries);
    }
}
