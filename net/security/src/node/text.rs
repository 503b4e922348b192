//! Reads the users file and the ACL file as text.

use super::rules::{is_comment, parse_rule_line};
use crate::{Files, SecurityError};
use quorate_properties::{decode_text, with_home, with_lf_line_endings};
use std::path::Path;

/// Decodes the bytes of a users or ACL file. The lines of the result end in LF.
///
/// # Errors
/// Fails with the number of the first line whose entry cannot be decoded.
pub fn decode_access_file(bytes: &[u8]) -> Result<String, SecurityError> {
    match decode_text(bytes, entries_without_comments) {
        Ok(text) => Ok(with_lf_line_endings(&text)),
        Err(error) => Err(SecurityError::new(format!(
            "line {}: {error}",
            error.line()
        ))),
    }
}

fn entries_without_comments(text: &str) -> Vec<(usize, String)> {
    // A comment may follow a rule, but not a user, whose name is the rest of the line.
    let entry = |line: &str| match parse_rule_line(line) {
        Ok(rules) => rules.iter().map(ToString::to_string).collect(),
        Err(_) => line.to_owned(),
    };
    (1..)
        .zip(with_lf_line_endings(text).lines())
        .filter(|(_, line)| !is_comment(line))
        .map(|(number, line)| (number, entry(line)))
        .collect()
}

impl Files {
    /// Returns the text of a users or ACL file.
    ///
    /// # Errors
    /// Fails like [`Self::bytes`], or if an entry cannot be decoded.
    pub fn text(&self, path: &Path) -> Result<String, SecurityError> {
        decode_access_file(&self.bytes(path)?).map_err(|error| error.at(path.display()))
    }

    /// Works like [`Self::text`], but returns `None` if the file does not exist.
    ///
    /// # Errors
    /// See [`Self::text`].
    pub fn text_if_any(&self, path: &Path) -> Result<Option<String>, SecurityError> {
        match self.text(path) {
            Err(_) if matches!(with_home(path).try_exists(), Ok(false)) => Ok(None),
            text => text.map(Some),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::parse_rules;

    #[test]
    fn invalid_byte_is_harmless_in_a_comment_line_and_after_a_rule() {
        let text = decode_access_file(b"# J\xfcrgen\rdeny READ topic * bob # f\xfcr Bob\r");
        assert_eq!(
            parse_rules(&text.unwrap()),
            parse_rules("deny READ topic * bob")
        );
    }

    #[test]
    fn invalid_byte_in_a_name_is_refused_without_showing_the_line() {
        let lines: [&[u8]; 3] = [
            b"deny READ topic * J\xfcrgen",
            b"deny READ topic * \"CN=a #J\xfcrgen\"",
            b"SCRAM-SHA-256 salt=abc team #J\xfcrgen",
        ];
        for line in lines {
            let error = decode_access_file(&[b"\n", line].concat()).unwrap_err();
            assert_eq!(
                error.to_string(),
                "line 2: the line has a byte that is not valid UTF-8. Save the file as UTF-8"
            );
        }
    }

    #[test]
    fn missing_file_has_no_text() {
        let text = Files::default().text_if_any(Path::new("no/such/users.txt"));
        assert_eq!(text, Ok(None));
    }
}
