//! The files that hold certificates, users and rules, as they were when they were read.

use crate::SecurityError;
use quorate_properties::{text_of, with_home};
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

#[cfg(test)]
mod tests {
    use super::*;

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
