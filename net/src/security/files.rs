//! The files that hold certificates, users and rules, as they were when they were read.
//!
//! People save text in many ways: with a byte-order mark, in UTF-16 or in Latin-1. All of them read
//! alike.

use super::SecurityError;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

/// The longest file that is read. Certificates, users and rules take much less.
const BYTES_MAX: u64 = 16 << 20;

/// Files that are being read.
#[derive(Debug, Default)]
pub struct Files(RefCell<Contents>);

/// What files hold, by their paths. One that is not there holds nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Contents(BTreeMap<PathBuf, Option<Vec<u8>>>);

impl Files {
    /// The bytes of a file. Each file is read once.
    ///
    /// # Errors
    /// It cannot be read, or it is too long.
    pub fn bytes(&self, path: &Path) -> Result<Vec<u8>, SecurityError> {
        let known = &mut self.0.borrow_mut().0;
        if let Some(Some(bytes)) = known.get(path) {
            return Ok(bytes.clone());
        }
        let bytes = read(path);
        known.insert(path.to_owned(), bytes.as_ref().ok().cloned());
        bytes
    }

    /// The text of a file.
    ///
    /// # Errors
    /// As [`Self::bytes`].
    pub fn text(&self, path: &Path) -> Result<String, SecurityError> {
        self.bytes(path).map(|bytes| text_of(&bytes))
    }

    /// The text of a file, if it is there.
    ///
    /// # Errors
    /// As [`Self::bytes`].
    pub fn text_if_any(&self, path: &Path) -> Result<Option<String>, SecurityError> {
        match self.text(path) {
            Err(_) if !with_home(path).exists() => Ok(None),
            text => text.map(Some),
        }
    }

    /// All that was read.
    #[must_use]
    pub fn contents(self) -> Contents {
        self.0.into_inner()
    }
}

impl Contents {
    /// What the same files hold now.
    #[must_use]
    pub fn again(&self) -> Self {
        let now = |path: &PathBuf| (path.clone(), read(path).ok());
        Self(self.0.keys().map(now).collect())
    }
}

/// The path with `$HOME` in the place of a leading `~`, as a shell reads it.
///
/// A path that exists as it is written stays: release 0.2.0 put data into a folder named `~`.
#[must_use]
pub fn with_home(path: &Path) -> PathBuf {
    let home = std::env::var_os("HOME").filter(|home| !home.is_empty());
    match (path.strip_prefix("~"), home) {
        (Ok(rest), Some(home)) if !path.exists() => Path::new(&home).join(rest),
        _ => path.to_owned(),
    }
}

fn read(path: &Path) -> Result<Vec<u8>, SecurityError> {
    let path = &with_home(path);
    let fault = |why: &dyn std::fmt::Display| {
        let path = std::path::absolute(path).unwrap_or_else(|_| path.clone());
        SecurityError::new(format!("cannot read {}: {why}", path.display()))
    };
    let length = fs::metadata(path).map_err(|error| fault(&error))?.len();
    if length > BYTES_MAX {
        return Err(fault(&format!("it has more than {BYTES_MAX} bytes")));
    }
    fs::read(path).map_err(|error| fault(&error))
}

/// Bytes as text, in the encoding that they have. Lines end with LF.
#[must_use]
pub fn text_of(bytes: &[u8]) -> String {
    let text = decoded(bytes);
    // Lines that end with CR alone would be one line, and a comment would hide them all.
    match text.contains('\r') {
        true => text.replace("\r\n", "\n").replace('\r', "\n"),
        false => text,
    }
}

fn decoded(bytes: &[u8]) -> String {
    let units = |bytes: &[u8], unit: fn([u8; 2]) -> u16| {
        let units: Vec<u16> = bytes
            .chunks_exact(2)
            .map(|two| unit([two[0], two[1]]))
            .collect();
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
    fn text_reads_alike_however_it_was_saved() {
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

    #[test]
    fn a_changed_file_is_noticed() {
        let dir = std::env::temp_dir().join(format!("quorate-files-{}", std::process::id()));
        fs::create_dir_all(&dir).unwrap();
        let (one, none) = (dir.join("one"), dir.join("none"));
        fs::write(&one, "1").unwrap();
        let files = Files::default();
        assert_eq!(files.text(&one).unwrap(), "1");
        assert!(files.text(&none).is_err());
        assert_eq!(files.text_if_any(&none).unwrap(), None);
        let contents = files.contents();
        assert_eq!(contents.again(), contents);
        fs::write(&one, "2").unwrap();
        let later = contents.again();
        assert_ne!(later, contents);
        fs::write(&none, "").unwrap();
        assert_ne!(contents.again(), later);
        fs::remove_dir_all(&dir).unwrap();
    }
}
