//! Quotes the words of printed commands, so that they can be pasted into a shell.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;

/// Quotes `word`, if necessary, so that a shell reads it as one argument with exactly these bytes.
pub(crate) fn shell_word(word: impl AsRef<OsStr>) -> String {
    let bytes = word.as_ref().as_bytes();
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "/.,:_-".contains(c);
    match str::from_utf8(bytes) {
        Ok(text) if !text.is_empty() && text.chars().all(is_plain) => text.to_owned(),
        Ok(text) if !text.contains(char::is_control) => {
            format!("'{}'", text.replace('\'', r"'\''"))
        }
        _ => format!("$'{}'", bytes.escape_ascii()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shell_reads_a_quoted_word_back_unchanged() {
        for word in [&b"jobs/a"[..], b"", b"it's $HOME; *", b"a\n'\\\xff0\""] {
            let script = format!("printf %s. {}", shell_word(OsStr::from_bytes(word)));
            let printed = std::process::Command::new("bash")
                .args(["-c", &script])
                .output();
            assert_eq!(printed.unwrap().stdout, [word, b"."].concat(), "{script}");
        }
    }
}
